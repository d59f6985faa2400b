"""Starts servers on loopback, and talks to them. Replies stay raw, because client libraries drop repeated field names."""

import os
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from launcher import HOST, Cluster, free_port, start

Word = bytes | str | int | float


class ReplyError(Exception):
    """An error reply."""


class Client:
    def __init__(self, port: int, ca: Path | None = None) -> None:
        self.socket = socket.create_connection((HOST, port), timeout=60)
        if ca:
            self.socket = ssl.create_default_context(cafile=ca).wrap_socket(self.socket, server_hostname=HOST)
        self.file = self.socket.makefile("rb")

    def __call__(self, *words: Word) -> Any:
        return self.pipeline([words])[0]

    def pipeline(self, commands: Iterable[Sequence[Word]]) -> list[Any]:
        """Returns the replies, or raises the first error after it has read them all."""
        encoded = [encode(words) for words in commands]
        self.socket.sendall(b"".join(encoded))
        replies = [self.read() for _ in encoded]
        for reply in replies:
            if isinstance(reply, ReplyError):
                raise reply
        return replies

    def read(self) -> Any:
        line = self.file.readline()
        kind = line[:1]
        text = line[1:-2]
        if kind == b"+":
            return text
        if kind == b"-":
            return ReplyError(text.decode(errors="replace"))
        if kind == b":":
            return int(text)
        if not kind:
            raise ConnectionError("closed")
        if text == b"-1":
            return None
        return self.file.read(int(text) + 2)[:-2] if kind == b"$" else [self.read() for _ in range(int(text))]

    def is_redis_6(self) -> bool:
        return self.info("server")["redis_version"].startswith("6.")

    def info(self, section: str) -> dict[str, str]:
        return dict(line.split(":", 1) for line in self("INFO", section).decode().splitlines() if ":" in line)


def encode(words: Sequence[Word]) -> bytes:
    strings = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(strings) + b"".join(b"$%d\r\n%s\r\n" % (len(string), string) for string in strings)


def wait_for(what: str, condition: Callable[[], object], seconds: float = 60) -> None:
    deadline = time.monotonic() + seconds
    problem: Exception | None = None
    while time.monotonic() < deadline:
        try:
            if condition():
                return
        except (OSError, ReplyError) as error:
            problem = error
        time.sleep(0.01)
    raise TimeoutError(f"{what}: {problem}")


class Server:
    def __init__(self, process: subprocess.Popen[bytes], port: int, grpc_port: int = 0) -> None:
        self.process = process
        self.port = port
        self.grpc_port = grpc_port
        self.url = f"redis://{HOST}:{port}"

    def client(self) -> Client:
        return Client(self.port)


def url_of(servers: Sequence[Server]) -> str:
    return "redis://" + ",".join(f"{HOST}:{server.port}" for server in servers)


def leader_first(nodes: Sequence[Server]) -> list[Server]:
    return sorted(nodes, key=lambda node: node.client().info("replication")["millstream_role"] != "leader")


class Servers(ExitStack):
    """Kills the processes that it has started, and removes their files."""

    def __init__(self) -> None:
        super().__init__()
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))

    def start(self, command: Sequence[object], **options: Any) -> subprocess.Popen[bytes]:
        return start(self, command, self.folder / "log", **options)

    def redis(self, *options: object, program: str = "SERVERS_REDIS") -> Server:
        """`program` is the environment variable with its path."""
        port = free_port()
        (folder := self.folder / str(port)).mkdir()
        command = [os.environ[program], "--port", port, "--bind", HOST, "--save", "", "--dir", folder, *options]
        server = Server(self.start(command), port)
        wait_for("Redis starts", lambda: server.client()("PING"))
        return server

    def redis_cluster(self, *options: object, program: str = "SERVERS_REDIS") -> list[Server]:
        bus_ports = [free_port() for _ in range(3)]
        options = ("--cluster-enabled", "yes", *options)
        primaries = [self.redis("--cluster-port", port, *options, program=program) for port in bus_ports]
        for index, (first, last) in enumerate([(0, 5000), (5001, 11000), (11001, 16383)]):
            client = primaries[index].client()
            client("CLUSTER", "ADDSLOTSRANGE", first, last)
            client("CLUSTER", "SET-CONFIG-EPOCH", index + 1)
        for primary, bus_port in zip(primaries[1:], bus_ports[1:], strict=True):
            primaries[0].client()("CLUSTER", "MEET", HOST, primary.port, bus_port)
        wait_for("the cluster forms", lambda: all(b"state:ok" in it.client()("CLUSTER", "INFO") for it in primaries))
        return primaries

    def nodes(self, count: int, *options: object, connect: Callable[[int], Client] = Client) -> list[Server]:
        cluster = Cluster(self, Path(tempfile.mkdtemp(dir=self.folder)), count)
        nodes = [Server(cluster.start(it, *options), cluster.resp_ports[it], cluster.grpc_ports[it]) for it in cluster.ids]
        wait_for("the nodes start", lambda: all(connect(it.port)("DBSIZE") is not None for it in nodes))
        return nodes

    def node(self) -> Server:
        return self.nodes(1)[0]
