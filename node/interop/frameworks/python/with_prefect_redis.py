"""prefect-redis: 30 messages are published twice and deduplicated; every third fails once. One more becomes a dead letter."""

import asyncio
import contextlib
import json
import logging
import os
from datetime import timedelta

from prefect.server.utilities.messaging import Message
from prefect_redis.messaging import Cache, Consumer, Publisher
from redis.asyncio import Redis
from workload import TOTAL, URL, Attempts, unique, until

POISON = -1
# The set of the keys of the dead letters of all topics.
DEAD_LETTERS = "dlq"


async def main() -> None:
    os.environ["PREFECT_REDIS_MESSAGING_URL"] = URL
    # The consumer logs the dead letter.
    logging.disable(logging.ERROR)
    topic = unique("events")
    attempts = Attempts()
    done: set[int] = set()

    async def handle(message: Message) -> None:
        number = int(message.data)
        if number == POISON or attempts.should_fail(number):
            raise RuntimeError("planned failure")
        done.add(number)

    async with Redis.from_url(URL) as redis:
        earlier = await redis.smembers(DEAD_LETTERS)
        wait = timedelta(milliseconds=200)
        consumer = Consumer(topic, group="group", block=wait, min_idle_time=wait, max_retries=2)
        consuming = asyncio.create_task(consumer.run(handle))
        async with Publisher(topic, Cache(topic), deduplicate_by="id") as publisher:
            for number in 2 * [POISON, *range(TOTAL)]:
                await publisher.publish_data(str(number).encode(), {"id": str(number)})
        await until(lambda: len(done) == TOTAL)
        async with asyncio.timeout(30):
            while (await redis.xpending(topic, "group"))["pending"]:
                await asyncio.sleep(0.1)
        consuming.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await consuming

        assert await redis.xlen(topic) == TOTAL + 1
        dead = [json.loads(await redis.hget(key, "data"))["data"] for key in await redis.smembers(DEAD_LETTERS) - earlier]
        assert dead == [str(POISON)], dead
    attempts.check()
    print(f"ok: {len(done)} handled in {attempts.total()} attempts, and a dead letter")


asyncio.run(main())
