"""Measures what many small keys cost an empty server, for keys.sh. Prints one line of numbers.

memory: bytes of resident memory for each key, in the process that has grown most: for the first keys, which also fill
        caches of a fixed size, and between twice and four times that number.
idle:   CPU time of all processes in ms per second, with keys that do not expire, and after they got a TTL of a day.
expiry: the longest latency of another client in ms, before keys expire together and while they do.
large:  the time of each of LARGE_COMMANDS in ms, on collections whose size is the argument `keys`.
stall:  the longest latency of another client in ms, during RENAME of a list of 800 MiB, and during FLUSHALL ASYNC of the keys.
backlog: CPU time of all processes in µs for one call of JOB, with 10,000 jobs waiting, and with `keys` jobs.
"""

import argparse
import itertools
import os
import socket
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PIPELINE = 1000
DAY_MS = 86_400_000
# The unions come last, because later commands would wait for the checkpoints of their results.
LARGE_COMMANDS = ["LREM list 0 absent", "DEL list", "SUNIONSTORE union set set", "ZUNIONSTORE union 2 sorted set"]
# Adds a job to a list and a sorted set, and takes the oldest one from both.
JOB = (
    "local id = 'new:' .. redis.call('INCR', 'id') redis.call('LPUSH', 'list', id) redis.call('ZADD', 'sorted', 2, id) "
    "return redis.call('ZREM', 'sorted', redis.call('RPOP', 'list'))"
)


class Connection:
    """A RESP2 connection for commands in the inline format that have a reply of one line."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.replies = self.socket.makefile("rb")

    def reply(self) -> str:
        """Returns the next reply without its type. Raises RuntimeError if it is an error or missing."""
        line = self.replies.readline().decode().rstrip()
        if not line.startswith(("+", ":")):
            raise RuntimeError(line or "the server closed the connection")
        return line[1:]

    def call(self, command: str) -> str:
        self.socket.sendall(f"{command}\r\n".encode())
        return self.reply()

    def call_all(self, commands: Iterable[str]) -> None:
        """Sends the commands in pipelines."""
        rest = iter(commands)
        while pipeline := list(itertools.islice(rest, PIPELINE)):
            self.socket.sendall("".join(f"{command}\r\n" for command in pipeline).encode())
            for _ in pipeline:
                self.reply()

    def check_size(self, expected: int) -> None:
        """Raises RuntimeError unless the server has this number of keys."""
        if (size := int(self.call("DBSIZE"))) != expected:
            raise RuntimeError(f"the server has {size} keys instead of {expected}")


def fill(connection: Connection, count: int, options: str = "", first: int = 0) -> None:
    """Creates keys whose names and values have 16 bytes each."""
    connection.call_all(f"SET key:{number:012} value:{number:010}{options}" for number in range(first, count))


def resident_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure_memory(connection: Connection, pids: list[int], count: int, settle: int) -> list[float]:
    growth = []
    for first, end in [(0, count), (count, 2 * count), (2 * count, 4 * count)]:
        before = [resident_bytes(pid) for pid in pids]
        fill(connection, end, first=first)
        connection.check_size(end)
        time.sleep(settle)
        growth.append(max(resident_bytes(pid) - size for pid, size in zip(pids, before, strict=True)) / (end - first))
    return [growth[0], growth[2]]


def idle_cpu(pids: list[int], seconds: int, settle: int) -> float:
    """Returns the CPU time of all processes in ms per second."""
    time.sleep(settle)
    before = sum(map(cpu_seconds, pids))
    time.sleep(seconds)
    return 1000 * (sum(map(cpu_seconds, pids)) - before) / seconds


def measure_idle(connection: Connection, pids: list[int], count: int, seconds: int, settle: int) -> list[float]:
    fill(connection, count)
    without_ttl = idle_cpu(pids, seconds, settle)
    fill(connection, count, f" PX {DAY_MS}")
    connection.check_size(count)
    return [without_ttl, idle_cpu(pids, seconds, settle)]


def longest_latency(connection: Connection, end: float) -> float:
    """Writes and reads one key every millisecond until the Unix time `end`. Returns the longest latency in ms."""
    longest = 0.0
    for command in itertools.cycle(["SET probe value", "STRLEN probe"]):
        started = time.perf_counter()
        connection.call(command)
        longest = max(longest, time.perf_counter() - started)
        if time.time() >= end:
            break
        time.sleep(0.001)
    return 1000 * longest


def measure_expiry(connection: Connection, count: int, seconds: int, settle: int) -> list[float]:
    started = time.time()
    fill(connection, count)
    # Setting the deadlines takes about as long as creating the keys.
    deadline = time.time() + 3 * (time.time() - started) + settle + seconds
    connection.call_all(f"PEXPIREAT key:{number:012} {int(1000 * deadline)}" for number in range(count))
    connection.check_size(count)
    quiet_end = deadline - 0.1
    if (pause := quiet_end - seconds - time.time()) < 0:
        raise RuntimeError("setting the deadlines took too long")
    time.sleep(pause)
    latencies = [longest_latency(connection, quiet_end), longest_latency(connection, deadline + seconds)]
    # The measurement is complete only if the server has removed the keys in that time.
    connection.check_size(1)
    return latencies


def fill_collections(connection: Connection, commands: list[str], count: int) -> None:
    for command in commands:
        score = "1 " if command.startswith("Z") else ""
        connection.call_all(
            f"{command} " + " ".join(f"{score}item:{number:011}" for number in range(first, min(first + 100, count)))
            for first in range(0, count, 100)
        )


def measure_large(connection: Connection, count: int, settle: int) -> list[float]:
    fill_collections(connection, ["RPUSH list", "SADD set", "ZADD sorted"], count)
    times = []
    for command in LARGE_COMMANDS:
        time.sleep(settle / 2)
        started = time.perf_counter()
        connection.call(command)
        times.append(1000 * (time.perf_counter() - started))
    return times


def measure_stall(connection: Connection, other: Connection, count: int, settle: int) -> list[float]:
    def latency_during(command: str) -> float:
        time.sleep(settle)
        with ThreadPoolExecutor() as threads:
            # This includes the checkpoint that follows the command.
            longest = threads.submit(longest_latency, other, time.time() + settle)
            time.sleep(0.1)
            connection.call(command)
            return longest.result()

    connection.call_all(itertools.repeat(f"RPUSH list {'x' * 8192}", 102_400))
    rename = latency_during("RENAME list renamed")
    connection.call("DEL renamed")
    fill(connection, count)
    return [rename, latency_during("FLUSHALL ASYNC")]


def measure_backlog(connection: Connection, pids: list[int], count: int, settle: int) -> list[float]:
    calls = 5_000
    costs = []
    for waiting in [10_000, count]:
        connection.call("FLUSHALL")
        fill_collections(connection, ["LPUSH list", "ZADD sorted"], waiting)
        time.sleep(settle)
        before = sum(map(cpu_seconds, pids))
        for _ in range(calls):
            connection.call(f'EVAL "{JOB}" 0')
        costs.append(1e6 * (sum(map(cpu_seconds, pids)) - before) / calls)
    return costs


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("measurement", choices=["memory", "idle", "expiry", "large", "stall", "backlog"])
    parser.add_argument("address", metavar="HOST:PORT")
    parser.add_argument("keys", type=int)
    parser.add_argument("seconds", type=int, help="duration of each observation")
    parser.add_argument("settle", type=int, help="seconds in which the server completes the work that a load has left behind")
    parser.add_argument("pids", type=int, nargs="+", help="the server's processes")
    args = parser.parse_args()
    connection = Connection(args.address)
    connection.check_size(0)
    if args.measurement == "memory":
        results = measure_memory(connection, args.pids, args.keys, args.settle)
    elif args.measurement == "idle":
        results = measure_idle(connection, args.pids, args.keys, args.seconds, args.settle)
    elif args.measurement == "large":
        results = measure_large(connection, args.keys, args.settle)
    elif args.measurement == "stall":
        results = measure_stall(connection, Connection(args.address), args.keys, args.settle)
    elif args.measurement == "backlog":
        results = measure_backlog(connection, args.pids, args.keys, args.settle)
    else:
        results = measure_expiry(connection, args.keys, args.seconds, args.settle)
    print(*(f"{result:.1f}" for result in results))


if __name__ == "__main__":
    main()
