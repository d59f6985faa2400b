"""Runs producers and consumers of two groups with one Redis client while the leader is killed, and judges the result.

Usage: failover.py ADDRESSES PROTOCOL FOLDER PROGRAM...     ADDRESSES: HOST:PORT with commas, the leader's first

run.sh kills the leader when the file `ready` appears in FOLDER, and starts it again. It writes both times, in milliseconds,
to the files `killed` and `restored`.

Each producer and consumer is a process of PROGRAM, with one node's address and the protocol as further arguments. The program
has the settings and retries of docs/reference/redis.md, and ends after any other error. It answers each line of its input
with a line of ids:

    append NUMBER                  XADD, with NUMBER in the field `n`
    read GROUP CONSUMER BLOCK_MS   XREADGROUP of at most 10 new entries
    claim GROUP CONSUMER           XAUTOCLAIM of the entries that have been idle for a second
    ack GROUP ID...                XACK; the answer is empty
"""

import itertools
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from redis import Redis
from support import STREAM, connect, equal, holds, now_ms

GROUPS = ("billing", "shipping")
FAILOVER_SECONDS = 60
# The appends of each producer before the kill, and after the restart.
APPENDS = 100
# By the place of the consumer's node: a short wait at the leader, and one longer than the failover at another node.
BLOCK_MS = {0: 300, 2: 2000}


class Append(NamedTuple):
    number: int
    id: str
    began_ms: int
    ended_ms: int


class Program:
    """A process of the client's program. It runs until `stack` closes."""

    def __init__(self, stack: ExitStack, command: list[str]) -> None:
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stack.callback(self._process.wait)
        stack.callback(self._process.kill)
        # The program must have its connection before the kill.
        self.call("claim", GROUPS[0], "nobody")

    def call(self, *words: object) -> list[str]:
        print(*words, file=self._process.stdin, flush=True)
        answer = self._process.stdout.readline()
        holds(answer, f"the program has ended during {words}")
        return answer.split()


def produce(program: Program, first: int, folder: Path) -> list[Append]:
    """Appends every second number."""
    appends: list[Append] = []
    since_restart = 0
    while since_restart < APPENDS:
        number, began = first + 2 * len(appends), now_ms()
        [entry] = program.call("append", number)
        appends.append(Append(number, entry, began, now_ms()))
        if len(appends) == APPENDS:
            (folder / "ready").touch()
        if (folder / "restored").exists():
            since_restart += 1
        time.sleep(0.003)
    return appends


def consume(program: Program, group: str, place: int, handled: set[str]) -> None:
    consumer = f"consumer-{place}"
    while True:
        # The claim gets the entries of replies that were lost, at this consumer or the other.
        entries = program.call("read", group, consumer, BLOCK_MS[place]) or program.call("claim", group, consumer)
        handled.update(entries)
        if entries:
            program.call("ack", group, *entries)


def is_drained(admin: Redis) -> bool:
    return all(group["pending"] == 0 and group["lag"] == 0 for group in admin.xinfo_groups(STREAM))


def judge(stored: dict[str, int], producers: list[list[Append]], handled: dict[str, set[str]], folder: Path) -> None:
    """`stored` has the number of each entry."""
    killed, restored = (int((folder / name).read_text()) for name in ("killed", "restored"))
    copies = Counter(stored.values())
    for node, appends in zip(("the leader", "another node"), producers, strict=True):
        holds(appends[0].began_ms < killed and restored < appends[-1].began_ms, "appends began before and after the fault")
        equal([it for it in appends if stored.get(it.id) != it.number], [], "acknowledged numbers that are not at their id")
        ids = [[int(part) for part in it.id.split("-")] for it in appends]
        holds(all(low < high for low, high in itertools.pairwise(ids)), "a producer's later append has a higher id")
        doubled = [it for it in appends if copies[it.number] > 1]
        unexplained = [it for it in doubled if it.ended_ms < killed - 100 or restored + 5000 < it.began_ms]
        equal(unexplained, [], "numbers that were doubled far from the fault")
        longest = max(it.ended_ms - it.began_ms for it in appends)
        print(f"by way of {node}: {len(appends)} acknowledged, {len(doubled)} doubled, the longest append took {longest} ms")
    equal(copies.keys() - {it.number for it in itertools.chain(*producers)}, set(), "numbers that nobody has appended")
    for group in GROUPS:
        equal(stored.keys() - handled[group], set(), f"entries that the group {group} has not handled")


def main() -> None:
    addresses, protocol, folder, command = sys.argv[1].split(","), sys.argv[2], Path(sys.argv[3]), sys.argv[4:]
    admin = connect(addresses[-1], int(protocol))
    admin.flushall()
    for group in GROUPS:
        admin.xgroup_create(STREAM, group, id="0", mkstream=True)
    handled: dict[str, set[str]] = {group: set() for group in GROUPS}

    # The stack closes first, and the end of its programs ends the threads.
    with ThreadPoolExecutor(6) as threads, ExitStack() as stack:

        def start(place: int) -> Program:
            return Program(stack, [*command, addresses[place % len(addresses)], protocol])

        consumers = [
            threads.submit(consume, start(place), group, place, handled[group]) for group in GROUPS for place in BLOCK_MS
        ]
        programs = [start(0), start(1)]
        producers = [threads.submit(produce, program, place, folder) for place, program in enumerate(programs)]
        deadline = time.monotonic() + FAILOVER_SECONDS
        while not (all(producer.done() for producer in producers) and is_drained(admin)):
            holds(time.monotonic() < deadline, f"the clients finish within {FAILOVER_SECONDS} s")
            time.sleep(0.1)
            for task in (*producers, *consumers):
                if task.done():
                    task.result()

    stored = {entry: int(fields["n"]) for entry, fields in admin.xrange(STREAM)}
    judge(stored, [producer.result() for producer in producers], handled, folder)


if __name__ == "__main__":
    main()
