"""redis-py's blocking client for failover.py."""

import sys
import time

from redis import Redis, ResponseError
from redis.backoff import ExponentialBackoff
from redis.retry import Retry
from support import RETRYABLE_CODES, RETRYABLE_ERRORS, STREAM, by_stream, connect


def perform(client: Redis, words: list[str]) -> list[str]:
    match words:
        case "append", number:
            return [client.xadd(STREAM, {"n": number})]
        case "read", group, consumer, block_ms:
            reply = client.xreadgroup(group, consumer, {STREAM: ">"}, count=10, block=int(block_ms))
            return [entry for entry, _ in by_stream(reply).get(STREAM, [])]
        case "claim", group, consumer:
            return [entry for entry, _ in client.xautoclaim(STREAM, group, consumer, 1000)[1]]
        case "ack", group, *entries:
            client.xack(STREAM, group, *entries)
    return []


def main() -> None:
    retry = Retry(ExponentialBackoff(cap=0.5, base=0.02), retries=60)
    client = connect(sys.argv[1], int(sys.argv[2]), retry=retry, retry_on_error=RETRYABLE_ERRORS)
    for line in sys.stdin:
        while True:
            try:
                print(*perform(client, line.split()), flush=True)
                break
            except ResponseError as error:
                if not str(error).startswith(RETRYABLE_CODES):
                    raise
                time.sleep(0.05)


if __name__ == "__main__":
    main()
