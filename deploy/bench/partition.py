"""Appends on both sides of a partition, and counts the acknowledged entries that are lost: `partition.py REDIS-SERVER`.

Started by partition.sh. README.md beside this file describes the method.
"""

import itertools
import signal
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

import redis
from dev import connect
from partition_servers import MASTER, Millstream, Redis
from support import check, wait_for

STREAM = "orders"
CALM_SECONDS = 2
PARTITION_SECONDS = 10
INTERVAL_SECONDS = 0.01
TIMEOUT_SECONDS = 1

System = Millstream | Redis


class Client:
    """Appends unique values on one machine, and never repeats one."""

    def __init__(self, system: System, machine: int, waits_for_replica: bool) -> None:
        self._system = system
        self._machine = machine
        self._waits_for_replica = waits_for_replica
        self._sentinel = connect(system.sentinels[machine], TIMEOUT_SECONDS)
        self._servers = {address: connect(address, TIMEOUT_SECONDS) for address in system.servers}
        # The time of each acknowledgement, by value.
        self.acknowledged: dict[str, float] = {}

    def run(self, stop: threading.Event) -> None:
        """Appends until `stop` is set."""
        for number in itertools.count():
            due = time.monotonic() + INTERVAL_SECONDS
            value = f"{self._machine}-{number}"
            with suppress(redis.RedisError):
                if self._append(value):
                    self.acknowledged[value] = time.monotonic()
            if stop.wait(due - time.monotonic()):
                return

    def longest_pause(self, end: float) -> float:
        """In seconds, from the first acknowledgement until `end`."""
        return max(later - earlier for earlier, later in itertools.pairwise([*self.acknowledged.values(), end]))

    def _append(self, value: str) -> bool:
        # Libraries ask only when they connect, and would stay with a replaced primary for longer.
        primary = self._sentinel.execute_command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER)
        if not primary:
            return False
        address = ":".join(primary)
        is_on_other_side = (address == self._system.servers[0]) != (self._machine == 0)
        if self._system.is_partitioned and is_on_other_side:
            # Without a timeout, so that the pause is that of the servers.
            return False
        # WAITAOF covers only the writes of its own connection.
        commands = self._servers[address].pipeline(transaction=False).xadd(STREAM, {"value": value})
        if self._waits_for_replica:
            commands.waitaof(1, 1, TIMEOUT_SECONDS * 900)
        replies = commands.execute()
        return not self._waits_for_replica or 0 not in replies[1]


def measure(name: str, start: Callable[[ExitStack, Path], System], waits_for_replica: bool = False) -> int:
    """Prints a row of the table, and returns the number of lost entries."""
    with ExitStack() as stack:
        system = start(stack, Path(stack.enter_context(tempfile.TemporaryDirectory())))
        clients = [Client(system, machine, waits_for_replica) for machine in range(3)]
        pool = stack.enter_context(ThreadPoolExecutor(len(clients)))
        stop = threading.Event()
        stack.callback(stop.set)
        running = [pool.submit(client.run, stop) for client in clients]
        wait_for("an append of each client", lambda: all(client.acknowledged for client in clients))
        time.sleep(CALM_SECONDS)
        check(system.primary() == system.servers[0], "the primary has changed before the partition; is the machine busy?")
        system.set_partitioned(True)
        time.sleep(PARTITION_SECONDS)
        system.set_partitioned(False)
        time.sleep(2 * CALM_SECONDS)
        stop.set()
        end = time.monotonic()
        for future in running:
            future.result()

        primary = wait_for("a primary that both other servers follow", system.primary)
        check(primary != system.servers[0], "the primary was not replaced; is the machine busy?")
        stored = {fields["value"] for _, fields in connect(primary).xrange(STREAM)}
        acknowledged = {value for client in clients for value in client.acknowledged}
        lost = len(acknowledged - stored)
        minority, *majority = (client.longest_pause(end) for client in clients)
        print(f"| {name} | {len(acknowledged):,} | {lost:,} | {max(majority):.1f} s | {minority:.1f} s |")
        return lost


def main() -> None:
    # Stops the servers, as Ctrl-C does.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    plain = partial(Redis, program=sys.argv[1])
    print("| system | acknowledged | lost | longest pause: majority | minority |\n|---|--:|--:|--:|--:|")
    measure("Redis", plain)
    limits = ("min-replicas-to-write 1", "min-replicas-max-lag 1")
    measure(f"Redis, `{limits[0]}`, `{limits[1]}`", partial(plain, settings=limits))
    measure("Redis, `WAITAOF 1 1` after each append", plain, waits_for_replica=True)
    check(measure("Millstream", Millstream) == 0, "Millstream has lost acknowledged entries")


if __name__ == "__main__":
    main()
