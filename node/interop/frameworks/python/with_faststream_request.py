"""FastStream: 30 requests go through a stream; each reply comes back through a channel."""

import asyncio

from faststream.redis import RedisBroker, StreamSub
from workload import TOTAL, URL, step, unique


async def main() -> None:
    stream = unique("double")
    broker = RedisBroker(URL, logger=None)

    async def double(number: int) -> int:
        step()
        return 2 * number

    broker.subscriber(stream=StreamSub(stream, group="maths", consumer="one"))(double)
    async with broker:
        await broker.start()
        replies = [await (await broker.request(n, stream=stream, timeout=20)).decode() for n in range(TOTAL)]
    assert replies == [2 * n for n in range(TOTAL)], replies
    print(f"ok: {len(replies)} replies")


asyncio.run(main())
