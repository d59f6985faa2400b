"""What the Python backlog cases share: their size, a quick way to fill keys, and the line with the result."""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager

from redis import Redis
from redis.client import Pipeline
from workload import URL

# A large backlog may take longer than the default timeout of redis-py, which would then repeat the command.
PATIENT_URL = f"{URL}?socket_timeout=300"
KILOBYTE = "x" * 1000

client = Redis.from_url(PATIENT_URL)


def size(default: int) -> int:
    """Returns the size that run.sh has set in BACKLOG_SIZE, or else the default."""
    return int(os.environ.get("BACKLOG_SIZE") or default)


def batches(total: int, length: int = 1000) -> Iterator[range]:
    """Divides the numbers from 0 to `total` - 1."""
    return (range(first, min(first + length, total)) for first in range(0, total, length))


def pipelines(total: int) -> Iterator[tuple[Pipeline, range]]:
    """Yields a pipeline for each batch, and then sends it. They are small, so that only the framework can reach a limit."""
    for numbers in batches(total):
        pipeline = client.pipeline(transaction=False)
        yield pipeline, numbers
        pipeline.execute()


def delete(keys: list[str]) -> int:
    """Frees the memory for the next case. Returns the number of keys that existed."""
    return sum(client.delete(*keys[batch.start : batch.stop]) for batch in batches(len(keys)))


class Stopwatch:
    """Measures the framework's work, without the time for filling and checking the keys."""

    def __init__(self) -> None:
        self.seconds = 0.0

    @contextmanager
    def running(self) -> Iterator[None]:
        began = time.monotonic()
        yield
        self.seconds += time.monotonic() - began

    def report(self, result: str) -> None:
        print(f"ok: {result} in {self.seconds:.2f} s")
