"""FastStream: a group handles 30 orders; every third fails once and is claimed by a second subscriber."""

import asyncio

from faststream import AckPolicy
from faststream.exceptions import NackMessage
from faststream.redis import RedisBroker, StreamSub
from redis.asyncio import Redis
from workload import TOTAL, URL, Attempts, unique, until


async def main() -> None:
    stream = unique("orders")
    broker = RedisBroker(URL, logger=None)
    attempts = Attempts()
    done: set[int] = set()
    batched: list[int] = []

    async def ship(number: int) -> None:
        if attempts.should_fail(number):
            raise NackMessage
        done.add(number)

    async def audit(numbers: list[int]) -> None:
        batched.extend(numbers)

    broker.subscriber(stream=StreamSub(stream, group="ship", consumer="new"), ack_policy=AckPolicy.NACK_ON_ERROR)(ship)
    late = StreamSub(stream, group="ship", consumer="late", min_idle_time=500)
    broker.subscriber(stream=late, ack_policy=AckPolicy.NACK_ON_ERROR)(ship)
    broker.subscriber(stream=StreamSub(stream, batch=True, last_id="0"))(audit)

    async with broker, Redis.from_url(URL) as redis:
        await broker.start()
        for number in range(TOTAL):
            await broker.publish(number, stream=stream, maxlen=1000)
        await until(lambda: len(done) == TOTAL and len(batched) >= TOTAL)
        async with asyncio.timeout(30):
            while (await redis.xpending(stream, "ship"))["pending"]:
                await asyncio.sleep(0.1)
    assert batched == list(range(TOTAL)), batched
    # A failover lasts longer than min_idle_time, so an order may be claimed although it did not fail.
    assert all(attempts.counts[number] >= 2 for number in range(0, TOTAL, 3)), attempts.counts
    print(f"ok: {len(done)} handled in {attempts.total()} attempts")


asyncio.run(main())
