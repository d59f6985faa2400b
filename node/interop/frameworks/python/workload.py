"""What all Python programs share: the server's address from the arguments HOST PORT, and the failure of the leader."""

import asyncio
import itertools
import os
import signal
import sys
import uuid
from collections import Counter
from collections.abc import Callable

HOST = sys.argv[1]
PORT = int(sys.argv[2])
URL = f"redis://{HOST}:{PORT}"
# The number of messages of a program.
TOTAL = 30
KILL_STEP = 12

_steps = itertools.count(1)


def unique(prefix: str) -> str:
    """Returns a new name, so that a program can be repeated on one server."""
    return f"{prefix}-{uuid.uuid4().hex}"


def step() -> None:
    """Counts a delivery. Delivery number KILL_STEP kills the process LEADER_PID, if run.sh has set that variable."""
    if next(_steps) == KILL_STEP and (pid := os.environ.get("LEADER_PID")):
        os.kill(int(pid), signal.SIGKILL)
        print(f"killed the leader at delivery {KILL_STEP}", flush=True)


class Attempts:
    """Counts the deliveries of each message. The first delivery of every third message is meant to fail."""

    def __init__(self) -> None:
        self.counts: Counter[int] = Counter()

    def should_fail(self, number: int) -> bool:
        """Records a delivery of the message `number`, which is also a step."""
        step()
        self.counts[number] += 1
        return number % 3 == 0 and self.counts[number] == 1

    def check(self, total: int = TOTAL) -> None:
        """Asserts that each of the messages 0 to `total` - 1 was delivered once, or twice if it failed."""
        assert self.counts == {number: 1 if number % 3 else 2 for number in range(total)}, self.counts

    def total(self) -> int:
        return self.counts.total()


async def until(condition: Callable[[], bool]) -> None:
    """Waits for the condition. Raises TimeoutError after 30 seconds."""
    async with asyncio.timeout(30):
        while not condition():
            await asyncio.sleep(0.05)
