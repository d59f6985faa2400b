"""redis-py's asyncio client for failover.py."""

import asyncio
import sys

from redis.asyncio import Redis, ResponseError
from redis.asyncio.retry import Retry
from redis.backoff import ExponentialBackoff
from support import RETRYABLE_CODES, RETRYABLE_ERRORS, STREAM, by_stream, settings


async def perform(client: Redis, words: list[str]) -> list[str]:
    match words:
        case "append", number:
            return [await client.xadd(STREAM, {"n": number})]
        case "read", group, consumer, block_ms:
            reply = await client.xreadgroup(group, consumer, {STREAM: ">"}, count=10, block=int(block_ms))
            return [entry for entry, _ in by_stream(reply).get(STREAM, [])]
        case "claim", group, consumer:
            return [entry for entry, _ in (await client.xautoclaim(STREAM, group, consumer, 1000))[1]]
        case "ack", group, *entries:
            await client.xack(STREAM, group, *entries)
    return []


async def main() -> None:
    retry = Retry(ExponentialBackoff(cap=0.5, base=0.02), retries=60)
    client = Redis(**settings(sys.argv[1], int(sys.argv[2])), retry=retry, retry_on_error=RETRYABLE_ERRORS)
    while line := await asyncio.to_thread(sys.stdin.readline):
        while True:
            try:
                print(*await perform(client, line.split()), flush=True)
                break
            except ResponseError as error:
                if not str(error).startswith(RETRYABLE_CODES):
                    raise
                await asyncio.sleep(0.05)


if __name__ == "__main__":
    asyncio.run(main())
