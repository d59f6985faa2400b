#!/usr/bin/env python3
"""Measures the longest wait of another client while many schedules are due at once, and while a backlog expires.

Each case gets a new node on loopback, with its data in TMPDIR. The other client sends one INCR after the other. The exit code is
1 if it waits longer than the bound, or if an entry is missing. Needs Linux and a release build.
"""

import argparse
import socket
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import islice
from pathlib import Path

from largest import HOST, TIMEOUT_S, Cluster, command

BOUND_MS = 200
SCHEDULES = 100_000
EXPIRED = 1_000_000
# The time for declaring the schedules.
LEAD_S = 30
PIPELINE = 20_000


class Client:
    def __init__(self, cluster: Cluster) -> None:
        self.connection = socket.create_connection((HOST, cluster.redis[0]), TIMEOUT_S)
        self.replies = self.connection.makefile("rb")

    def number(self, request: str) -> int:
        self.connection.sendall(command(request))
        return int(self.replies.readline()[1:])

    def wait_for_length(self, stream: str, length: int) -> None:
        end = time.monotonic() + TIMEOUT_S
        while (found := self.number(f"XLEN {stream}")) < length and time.monotonic() < end:
            time.sleep(0.05)
        if found != length:
            raise RuntimeError(f"{stream} has {found} entries instead of {length}")


def send_all(cluster: Cluster, requests: Iterable[bytes]) -> None:
    remaining = iter(requests)
    while pipeline := b"".join(islice(remaining, PIPELINE)):
        if error := cluster.first_error(cluster.redis[0], pipeline):
            raise RuntimeError(error)


def schedules(cluster: Cluster, *, streams: int, are_equal: bool) -> Callable[[], None]:
    """Returns shortly before they are due. Expressions that differ in their days still have the same next tick."""
    due = int(time.time()) + LEAD_S
    at = time.gmtime(due)

    def declaration(n: int) -> bytes:
        days = [at.tm_mday] if are_equal else [at.tm_mday, *(1 + n // 28**digit % 28 for digit in range(4))]
        expression = f"{at.tm_sec} {at.tm_min} {at.tm_hour} {','.join(map(str, days))} * *"
        return command(f"XSCHEDULE REPEAT s{n % streams} name-{n} CRON", expression.encode(), b"job", b"report")

    send_all(cluster, map(declaration, range(SCHEDULES)))
    if due - 1 < time.time():
        raise RuntimeError("declaring the schedules has taken too long")
    time.sleep(due - 0.1 - time.time())
    # Timers fire in the order of their streams' names.
    last = max(f"s{n}" for n in range(streams))
    return partial(Client(cluster).wait_for_length, last, SCHEDULES // streams)


def expiry(cluster: Cluster, options: str) -> Callable[[], None]:
    """One blocking read must reach the live entry behind the backlog."""
    policy = command(f"XGROUP POLICY s g MAXWAIT 3600000 DEADLETTER dead {options}")
    send_all(cluster, [command("XGROUP CREATE s g 0 MKSTREAM"), policy])
    send_all(cluster, (command(f"XADD s {n} tenant a job send-a-login-code") for n in range(1, EXPIRED + 1)))
    send_all(cluster, [command("XADD s * tenant a job live")])

    def read() -> None:
        client = Client(cluster)
        client.connection.sendall(command("XREADGROUP GROUP g worker COUNT 1 BLOCK 0 STREAMS s >"))
        lines = [client.replies.readline() for _ in range(17)]
        if lines[-1] != b"live\r\n":
            raise RuntimeError(f"the read has returned {lines}")
        client.wait_for_length("dead", EXPIRED)

    return read


CASES: dict[str, Callable[[Cluster], Callable[[], None]]] = {
    "equal-schedules": partial(schedules, streams=1, are_equal=True),
    "different-schedules": partial(schedules, streams=1, are_equal=False),
    "a-stream-for-each-schedule": partial(schedules, streams=SCHEDULES, are_equal=True),
    "expiry": partial(expiry, options=""),
    "expiry-with-fairness": partial(expiry, options="FAIRBY tenant"),
    "expiry-with-one-ordering-key": partial(expiry, options="ORDERBY tenant"),
}


def measure(prepare: Callable[[Cluster], Callable[[], None]], cluster: Cluster) -> tuple[float, float]:
    """Returns the seconds until all is done, and the longest wait in milliseconds."""
    cluster.start()
    # The node refuses new commands until it has switched to the formats of its version.
    end = time.monotonic() + TIMEOUT_S
    while cluster.first_error(cluster.redis[0], command("XSCHEDULE DEL s none")) and time.monotonic() < end:
        time.sleep(0.2)
    work, other = prepare(cluster), Client(cluster)
    began, longest = time.monotonic(), 0.0
    with ThreadPoolExecutor(1) as thread:
        done = thread.submit(work)
        while not done.done():
            sent = time.monotonic()
            other.number("INCR other")
            longest = max(longest, time.monotonic() - sent)
            time.sleep(0.002)
        done.result()
    return time.monotonic() - began, 1_000 * longest


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the path of millstream-node")
    parser.add_argument("--case", action="append", choices=CASES, help="may be repeated; default: all")
    parser.set_defaults(nodes=1, cap_mib=4096, node_argument=[])
    options = parser.parse_args()
    has_failed = False
    print("| case | seconds until all is done | longest wait, ms |\n|---|--:|--:|")
    for name in options.case or CASES:
        with tempfile.TemporaryDirectory() as directory:
            cluster = Cluster(options, Path(directory))
            try:
                seconds, wait_ms = measure(CASES[name], cluster)
                cells, has_failed = f"{seconds:.1f} | {wait_ms:.0f}", has_failed or wait_ms > BOUND_MS
            except (RuntimeError, OSError) as error:
                cells, has_failed = f"FAILED: {error} |", True
            finally:
                cluster.kill()
        print(f"| {name} | {cells} |", flush=True)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
