"""Litestar channels on streams: 30 messages reach a subscriber in order and stay in the history. The library has no retries."""

import asyncio

from litestar.channels import ChannelsPlugin
from litestar.channels.backends.redis import RedisChannelsStreamBackend
from redis.asyncio import Redis
from workload import TOTAL, URL, step, unique, until


async def main() -> None:
    expected = [str(number).encode() for number in range(TOTAL)]
    received: list[bytes] = []

    async def receive(event: bytes) -> None:
        step()
        received.append(event)

    async with Redis.from_url(URL) as redis:
        backend = RedisChannelsStreamBackend(
            history=TOTAL, redis=redis, key_prefix=unique("channels"), stream_sleep_no_subscriptions=100
        )
        async with (
            ChannelsPlugin(backend, channels=["numbers", "other"]) as channels,
            channels.start_subscription("numbers") as subscriber,
            subscriber.run_in_background(receive),
        ):
            for event in expected:
                await channels.wait_published(event, ["numbers", "other"])
            await until(lambda: len(received) >= TOTAL)
        assert received == expected, received
        assert await backend.get_history("other") == expected
        assert await backend.get_history("numbers", 5) == expected[-5:]
        # A script that deletes the keys that SCAN returns.
        assert await backend.flush_all() == 2
        assert await backend.get_history("numbers") == []
    print(f"ok: {len(received)} received")


asyncio.run(main())
