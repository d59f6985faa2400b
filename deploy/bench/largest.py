#!/usr/bin/env python3
"""Sends the largest request of each kind that the default limits accept, and prints the peak memory of the nodes.

Each case gets new nodes on loopback, with their data in TMPDIR. Afterwards they are killed and started again, so that they
replay the request. The exit code is 1 if a node exceeds the cap, or if a reply is not the expected one. Needs Linux.
The case script-arguments needs a release build.
"""

import argparse
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

HOST = "127.0.0.1"
MIB = 1 << 20
# The default of reply-max-bytes and of transaction-max-bytes, less room for the other commands of a case.
LIMIT = 384 * MIB - 4096
ARGUMENTS = (1 << 20) - 8
TIMEOUT_S = 300
# A debug build on a busy machine must get as far as a release build.
PATIENT_FLAGS = ["--script-time-ms=50000", "--resp-wait-ms=60000", "--election-ms=10000-15000"]


def command(words: str, *more: bytes) -> bytes:
    arguments = [*words.encode().split(), *more]
    return b"*%d\r\n" % len(arguments) + b"".join(b"$%d\r\n%b\r\n" % (len(it), it) for it in arguments)


def transaction(commands: bytes) -> bytes:
    """It has a write, so every node applies it."""
    return command("MULTI") + command("INCR n") + commands + command("EXEC")


def script(code: str) -> bytes:
    return command("EVAL", code.encode(), b"0")


@dataclass
class Case:
    request: Callable[[], bytes]
    setup: bytes = b""
    # The limit that must refuse the request.
    refused_by: str = ""


MEMBER = command("SADD s a")
STRING = command(f"SETRANGE k {MIB - 65} x")
WIDE_ENTRIES = command("XGROUP CREATE x g 0 MKSTREAM") + command("XADD x *", *[b""] * 32_768) * 32
FILL_LUA = "local s, t = string.rep('x', 2^20 - 99), {} for n = 1, 1000 do t[n] = s .. n end "
SHORT_WRITES = "local t = {} for n = 1, 7000 do t[n] = 'a' end for n = 1, 2490 do redis.call('RPUSH', 'l', unpack(t)) end"
CASES = {
    "huge-count": Case(lambda: transaction(command("SRANDMEMBER s -1000000000")), MEMBER, "reply-max-bytes"),
    "string": Case(lambda: command("SET k", bytes(64 * MIB))),
    "arguments": Case(lambda: command("SUNIONSTORE u", *[b"s"] * ARGUMENTS), MEMBER),
    "reply-short": Case(lambda: transaction(command(f"SRANDMEMBER s -{LIMIT // 65}")), MEMBER),
    "reply-long": Case(lambda: transaction(command("MGET" + " k" * 383)), STRING),
    "reply-entries": Case(lambda: transaction(command("XRANGE x - +") * 54), WIDE_ENTRIES),
    "transaction-long": Case(lambda: transaction(command("RPUSH l", bytes(MIB - 1024)) * 384)),
    "transaction-commands": Case(lambda: transaction(command("INCR n") * (LIMIT // 517))),
    "transaction-arguments": Case(lambda: transaction(command("MGET" + " m" * 10_000) * (LIMIT // 650_452))),
    "script-memory": Case(lambda: script(FILL_LUA + "return {unpack(t, 1, 383)}")),
    "script-json": Case(lambda: script(FILL_LUA + "return #cjson.encode(t)"), refused_by="script-max-memory"),
    "script-arguments": Case(lambda: script(SHORT_WRITES)),
    "script-all": Case(
        lambda: script(FILL_LUA + "for n = 1, 383 do redis.call('RPUSH', 'l', t[n]) end return {unpack(t, 1, 383)}")
    ),
}


def free_ports(count: int) -> list[int]:
    with ExitStack() as stack:
        return [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(count)]


def send(connection: socket.socket, requests: bytes) -> None:
    # The reader reports a closed connection.
    with suppress(OSError):
        connection.sendall(requests)
        connection.sendall(command("ECHO the-end"))


class Cluster:
    def __init__(self, options: argparse.Namespace, directory: Path) -> None:
        self.options = options
        self.directory = directory
        ports = free_ports(3 * options.nodes)
        self.redis, self.grpc, self.peers = ports[::3], ports[1::3], ports[2::3]
        self.processes: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        """Returns when all nodes have applied the log."""
        members = ",".join(f"{n + 1}={HOST}:{port}" for n, port in enumerate(self.peers))
        for n in range(self.options.nodes):
            flags = [f"--node-id={n + 1}", f"--data-dir={self.directory / str(n)}", f"--initial-members={members}"]
            flags += [f"--resp-listen={HOST}:{self.redis[n]}", f"--listen={HOST}:{self.grpc[n]}"]
            flags += [f"--peer-listen={HOST}:{self.peers[n]}", *PATIENT_FLAGS, *self.options.node_argument]
            with (self.directory / "log").open("ab") as log:
                self.processes.append(subprocess.Popen([self.options.program, *flags], stdout=log, stderr=log))
        self.wait_for_all()

    def wait_for_all(self) -> None:
        end = time.monotonic() + TIMEOUT_S
        for port in self.redis:
            while not self.is_current(port):
                self.peaks_mib()
                if end < time.monotonic():
                    raise RuntimeError("a node does not answer")
                time.sleep(0.2)

    def is_current(self, port: int) -> bool:
        with suppress(OSError):
            return not self.first_error(port, command("INCR probe") + command("TIME") + command("GET probe"))
        return False

    def kill(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
        self.processes.clear()

    def peaks_mib(self) -> list[int]:
        """Raises RuntimeError if a node has ended or has exceeded the cap."""
        if any(process.poll() is not None for process in self.processes):
            raise RuntimeError("a node has ended: " + (self.directory / "log").read_text()[-500:])
        statuses = [Path(f"/proc/{process.pid}/status").read_text() for process in self.processes]
        peaks = [int(status.split("VmHWM:")[1].split()[0]) >> 10 for status in statuses]
        if self.options.cap_mib < max(peaks):
            raise RuntimeError(f"the cap is exceeded: {peaks} MiB")
        return peaks

    def first_error(self, port: int, requests: bytes) -> str:
        """Sends requests, and returns the first error among the replies, or nothing. No value may begin with a minus sign."""
        end = time.monotonic() + TIMEOUT_S
        with socket.create_connection((HOST, port), TIMEOUT_S) as sending, sending.dup() as reading:
            threading.Thread(target=send, args=(sending, requests), daemon=True).start()
            reading.settimeout(0.05)
            error, tail = b"", b"\n"
            while not tail.endswith(b"the-end\r\n"):
                self.peaks_mib()
                if end < time.monotonic():
                    raise RuntimeError("no reply in time")
                with suppress(TimeoutError):
                    if not (received := reading.recv(MIB)):
                        raise ConnectionError("the node has closed the connection")
                    tail = tail[-512:] + received
                    line, is_complete, _ = tail.partition(b"\n-")[2].partition(b"\r")
                    error = error or (line if is_complete else b"")
            return error.decode()


def measure(case: Case, cluster: Cluster) -> str:
    """Returns the cells of a row. The first node creates the cluster and usually leads, and the last one has the client."""
    cluster.start()
    if error := cluster.first_error(cluster.redis[0], case.setup):
        raise RuntimeError(error)
    error = cluster.first_error(cluster.redis[-1], case.request())
    if bool(error) != bool(case.refused_by) or case.refused_by not in error:
        raise RuntimeError(f"{error or 'it was not refused'}; {cluster.peaks_mib()} MiB")
    cluster.wait_for_all()
    peaks = cluster.peaks_mib()
    cluster.kill()
    cluster.start()
    return f"{' / '.join(map(str, peaks))} | {max(cluster.peaks_mib())}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", help="the path of millstream-node")
    parser.add_argument("--case", action="append", choices=CASES, help="may be repeated; default: all")
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=3)
    parser.add_argument("--cap-mib", type=int, default=4096, help="for each node; default: the limit of the Helm chart")
    parser.add_argument("--node-argument", action="append", default=[], help="an additional flag for the nodes")
    options = parser.parse_args()
    has_failed = False
    print("| case | peak of each node, MiB | at the next start |\n|---|--:|--:|")
    for name in options.case or CASES:
        with tempfile.TemporaryDirectory() as directory:
            cluster = Cluster(options, Path(directory))
            try:
                cells = measure(CASES[name], cluster)
            except (RuntimeError, OSError) as error:
                cells, has_failed = f"FAILED: {error} |", True
            finally:
                cluster.kill()
        print(f"| {name} | {cells} |", flush=True)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
