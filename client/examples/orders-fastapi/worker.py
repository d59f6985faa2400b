"""The worker: it writes one invoice for each order, until SIGINT or SIGTERM."""

from millstream import Backoff, Client, Consumer, Delivery, Policy, Reject, Result
from streams import DEAD_LETTERS, INVOICES, ORDERS

GROUP = "billing"
POLICY = Policy(lease=30, backoff=Backoff(1, 60), max_deliveries=5, dead_letter_stream=DEAD_LETTERS)
PRICES_IN_CENTS = {"flour": 250, "oats": 180}


def bill(order: Delivery) -> Result:
    price = PRICES_IN_CENTS.get(order.text("article"))
    if price is None:
        raise Reject("unknown article")
    return Result().append(INVOICES, {"order": str(order.id), "cents": price * int(order.text("quantity"))})


if __name__ == "__main__":
    with Client() as client:
        client.create_group(ORDERS, GROUP, exist_ok=True)
        client.set_policy(ORDERS, GROUP, POLICY)
        Consumer(client, ORDERS, GROUP, bill, concurrency=8, handler_timeout=60).run()
