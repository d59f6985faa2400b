"""The millstream library with a group policy; conditional appends of orders, and invoices as a handler's batch."""

import asyncio

from millstream import AsyncClient, AsyncConsumer, Backoff, Batch, MillstreamError, Policy

import shop

POLICY = Policy(lease=3, backoff=Backoff(0.05, 0.2), ordering_key="customer")


async def repeat(action):
    while True:
        try:
            return await action()
        except MillstreamError as error:
            shop.report(error)
            await asyncio.sleep(shop.RETRY_PAUSE)


async def produce(client):
    newest = await client.range("orders", count=1, reverse=True)
    number, last_id = (int(newest[0]["order"]), newest[0].id) if newest else (0, "0-0")
    while True:
        number += 1
        # After any error, the producer starts again from the stream. The condition refuses a late attempt.
        last_id = await client.append("orders", shop.new_order(number), if_last_id=last_id)
        await asyncio.sleep(shop.ORDER_INTERVAL)


async def bill(order):
    await asyncio.sleep(shop.INVOICE_TIME)
    return Batch().append("invoices", {"order": order.text("order"), "customer": order.text("customer")})


async def serve(policy):
    async with AsyncClient() as client:
        await repeat(lambda: client.create_group("orders", shop.GROUP, exist_ok=True))
        await repeat(lambda: client.set_policy("orders", shop.GROUP, policy))
        await asyncio.gather(
            repeat(lambda: produce(client)),
            repeat(lambda: AsyncConsumer(client, "orders", shop.GROUP, bill, concurrency=4).run()),
        )


def run(policy):
    shop.exit_on_sigterm()
    asyncio.run(serve(policy))


if __name__ == "__main__":
    run(POLICY)
