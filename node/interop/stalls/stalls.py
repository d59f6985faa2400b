"""Sends a pipeline of 100 for each command to the leader of three nodes with one thread each, on loopback. Needs Linux.

No node may let another client's PING wait for 0.3 s, and the leader must stay. The time in which the machine gives a node no
processor does not count. The test fails if a command has no case in cases.py.
"""

import argparse
import contextlib
import itertools
import socket
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import cases
import grpc
import launcher
import redis
from millstream.v1 import delivery_service_pb2 as delivery
from pings import Pings
from redis.backoff import NoBackoff
from redis.retry import Retry

WAIT_MAX = 0.3
ROUNDS = 100
# A node that does not interrupt a pipeline has exceeded the bound by then, so the rest need not be awaited.
OBSERVED_SECONDS = 0.4
TIMEOUT_SECONDS = 300
END = b"the end of the case"


def encode(request: Iterable[object]) -> bytes:
    words = [word if isinstance(word, bytes) else str(word).encode() for word in request]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def names_in(line: str, commands: set[str]) -> list[str]:
    """The names of the commands of a case, as the table of commands has them."""
    requests = [request.lower().split() for request in line.removeprefix("! ").split(" ; ")]
    return ["|".join(words[:2]) if "|".join(words[:2]) in commands else words[0] for words in requests]


def send(port: int, parts: Iterable[bytes], has_seen_enough: Callable[[], bool] = lambda: False) -> None:
    """Sends requests, and drops their replies, until the last one or until `has_seen_enough`."""
    connection = socket.create_connection((launcher.HOST, port))

    def write() -> None:
        with contextlib.suppress(OSError):
            for part in itertools.chain([encode(["HELLO", 3, "SETNAME", "case"])], parts, [encode(["ECHO", END])]):
                connection.sendall(part)

    def read() -> None:
        tail = b""
        with contextlib.suppress(OSError):
            while END not in tail and (data := connection.recv(1 << 20)):
                tail = tail[-len(END) :] + data

    with connection:
        writer, reader = threading.Thread(target=write), threading.Thread(target=read)
        writer.start()
        reader.start()
        end = time.monotonic() + TIMEOUT_SECONDS
        reader.join(OBSERVED_SECONDS)
        while reader.is_alive() and not has_seen_enough() and time.monotonic() < end:
            reader.join(0.05)
        with contextlib.suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)
        writer.join()
        reader.join()
        assert time.monotonic() < end, "the case takes too long"


class Cluster:
    def __init__(self, stack: ExitStack, folder: Path, items: int, is_complete: bool) -> None:
        self.items, self.is_complete = items, is_complete
        self.nodes = launcher.Cluster(stack, folder, 3)
        self.console_ports = {node: launcher.free_port() for node in self.nodes.ids}
        # A busy machine must cause neither an election nor a timeout.
        flags = ["--threads=1", "--election-ms=2000-3000", "--resp-wait-ms=120000", "--script-time-ms=50000"]
        pids = {
            node: self.nodes.start(node, *flags, f"--console-listen={launcher.HOST}:{port}").pid
            for node, port in self.console_ports.items()
        }
        self.leader = self.find_leader()
        self.follower = self.leader % 3 + 1
        self.admin = self.connect(self.leader)
        # The tenth item describes the subcommands.
        table = self.admin.execute_command("COMMAND INFO", *self.admin.command_list())
        self.commands = {row[0].decode() for command in table for row in [command, *command[9]]}
        self.pings = [Pings(stack, self.nodes.resp_ports[node], pid) for node, pid in pids.items()]

    def connect(self, node: int) -> redis.Redis:
        retry = Retry(NoBackoff(), 0)
        return redis.Redis(launcher.HOST, self.nodes.resp_ports[node], socket_timeout=TIMEOUT_SECONDS, protocol=2, retry=retry)

    def find_leader(self) -> int:
        for node in itertools.islice(itertools.cycle(self.nodes.ids), 3_000):
            with contextlib.suppress(redis.RedisError), self.connect(node) as client:
                if client.info("replication")["millstream_role"] == "leader":
                    return node
            time.sleep(0.05)
        sys.exit("the cluster has no leader")

    def errors(self, node: int) -> dict[str, int]:
        with self.connect(node) as client:
            return {name: value["count"] for name, value in client.info("errorstats").items()}

    def send_checked(self, node: int, parts: Iterable[bytes], *has_seen_enough: Callable[[], bool]) -> None:
        """Fails if a request gets an error, because the case would then not test its command."""
        before = self.errors(node)
        send(self.nodes.resp_ports[node], parts, *has_seen_enough)
        assert self.errors(node) == before, f"the errors were {before}, and now are {self.errors(node)}"

    def run_line(self, line: str) -> None:
        words, last = cases.placeholders(self.items), names_in(line, self.commands)[-1]
        requests = [request.split() for request in line.removeprefix("! ").split(" ; ")]
        one_round = b"".join(encode(it for word in request for it in words.get(word, [word])) for request in requests)

        def calls() -> int:
            counts = self.admin.info("commandstats").get(f"cmdstat_{last}", {})
            return counts.get("calls", 0) + counts.get("rejected_calls", 0)

        # Small rounds must arrive together.
        parts = [one_round * ROUNDS] if len(one_round) < 1 << 16 else [one_round] * ROUNDS
        goal = calls() + names_in(line, self.commands).count(last)

        def has_seen_enough() -> bool:
            return not self.is_complete and goal <= calls()

        if line.startswith("! "):
            send(self.nodes.resp_ports[self.leader], parts, has_seen_enough)
        else:
            self.send_checked(self.leader, parts, has_seen_enough)

    def measure(self, case: Callable[[], None]) -> float:
        """Returns the longest wait of a PING until all nodes have applied the writes of a case."""
        case()
        for client in self.admin.client_list():
            if client["name"] == "case" and "millstream-node" not in client:
                self.admin.client_kill_filter(_id=client["id"])
        self.admin.delete("t", "u")
        for node in self.nodes.ids:
            with self.connect(node) as client:
                while True:
                    # A follower that is behind refuses to read.
                    with contextlib.suppress(redis.ResponseError, redis.BusyLoadingError):
                        client.exists("t")
                        break
        assert self.admin.info("replication")["role"] == "master", "the leader has changed"
        return max(pings.take_longest() for pings in self.pings)


def large_transaction(cluster: Cluster, node: int) -> None:
    """With 500,000 items, it has about the default of transaction-max-bytes."""
    count = min(cluster.items, 500_000)
    requests = [encode(["XADD", "t", "*", "a", "b"]), encode(["RPUSH", "u", "a"])]
    cluster.send_checked(node, [encode(["MULTI"]), b"".join(requests) * (count // 2), encode(["EXEC"])])


def cron_over_grpc(cluster: Cluster) -> None:
    with grpc.insecure_channel(f"{launcher.HOST}:{cluster.nodes.grpc_ports[cluster.leader]}") as channel:
        recurrence = delivery.Recurrence(cron=cases.NO_SUCH_DAY, time_zone="Europe/Berlin")
        declaration = delivery.SetRecurringScheduleRequest(stream="t", name="a", recurrence=recurrence)
        listing = delivery.ListSchedulesRequest(stream="cron", count=1_000)
        for method, request, expected in [("SetRecurringSchedule", declaration, "never fires"), ("ListSchedules", listing, None)]:
            call = channel.unary_unary(f"/millstream.v1.DeliveryService/{method}")
            for result in [call.future(request.SerializeToString(), timeout=TIMEOUT_SECONDS) for _ in range(ROUNDS)]:
                assert expected in result.details() if expected else result.result(), result.details()


def cron_in_the_console(cluster: Cluster) -> None:
    def show(_: int) -> None:
        url = f"http://{launcher.HOST}:{cluster.console_ports[cluster.leader]}/stream/scheduled?stream=cron"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=TIMEOUT_SECONDS) as page:
            assert cases.RARE_DAY.split(" +")[0].encode() in page.read()

    with ThreadPoolExecutor(ROUNDS) as pool:
        list(pool.map(show, range(ROUNDS)))


def ticks(cluster: Cluster) -> None:
    """The leader computes the ticks of many different expressions at once."""
    expressions = (f"{n % 60} {n // 60 % 60} 0 29 2 +MON" for n in range(3_000))
    declare = (encode(["XSCHEDULE", "REPEAT", "t", n, "CRON", cron, "a", 1]) for n, cron in enumerate(expressions))
    cluster.send_checked(cluster.leader, [b"".join(declare)])
    # A new schedule is due at the next second.
    time.sleep(1.5)


def all_cases(cluster: Cluster) -> Iterator[tuple[str, Callable[[], None]]]:
    lines = [line for line in cases.CASES.splitlines() if line]
    constant = [f"! {line}" for line in cases.CONSTANT.splitlines() if line]
    helps = [name.replace("|", " ").upper() for name in sorted(cluster.commands) if name.endswith("|help")]
    constant.append(" ; ".join(helps))
    covered = {name for line in lines + constant for name in names_in(line, cluster.commands)}
    containers = {name.split("|")[0] for name in cluster.commands if "|" in name}
    if missing := cluster.commands - covered - containers:
        sys.exit(f"cases.py has no case for: {', '.join(sorted(missing))}")
    yield "a large transaction", partial(large_transaction, cluster, cluster.leader)
    yield "a large transaction at a follower", partial(large_transaction, cluster, cluster.follower)
    yield "cron over gRPC", partial(cron_over_grpc, cluster)
    yield "cron in the console", partial(cron_in_the_console, cluster)
    yield "cron at the leader", partial(ticks, cluster)
    for line in constant + lines:
        yield line, partial(cluster.run_line, line)


def attempt(cluster: Cluster, case: Callable[[], None]) -> tuple[float, str]:
    """Returns the longest wait, and why the case has failed, if it has."""
    try:
        wait = cluster.measure(case)
    except AssertionError as error:
        return cluster.measure(lambda: None), str(error) or "an unexpected reply"
    return wait, "too long" if wait >= WAIT_MAX else ""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", metavar="TEXT", help="run only the cases that contain this text")
    parser.add_argument("--items", type=int, default=200_000, help="the size of collections and requests, up to 1000000")
    parser.add_argument("--complete", action="store_true", help="wait for the end of each pipeline, which takes hours")
    options = parser.parse_args()
    failed = []
    with tempfile.TemporaryDirectory(prefix="millstream-stalls-") as folder, ExitStack() as stack:
        cluster = Cluster(stack, Path(folder), options.items, options.complete)
        selected = [it for it in all_cases(cluster) if any(text in it[0] for text in options.only or [""])]
        cluster.measure(partial(cluster.send_checked, cluster.leader, map(encode, cases.data(cluster.items))))
        for name, case in selected:
            began = time.monotonic()
            wait, problem = attempt(cluster, case)
            # A stall of the machine does not recur, and neither does an error from a late write of the previous case.
            if problem:
                wait, problem = attempt(cluster, case)
            print(f"{1000 * wait:5.0f} ms, in {time.monotonic() - began:4.1f} s  {name[:100]}  {problem}")
            if problem:
                failed.append(name)
    if failed:
        sys.exit("failed:\n" + "\n".join(failed))
    print("passed")


if __name__ == "__main__":
    main()
