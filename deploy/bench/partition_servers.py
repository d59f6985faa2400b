"""The two systems of partition.py. Each has three machines with a server and a Sentinel; the first has the primary."""

import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import redis
from dev import Dev, connect
from forwarder import Connection, Forwarder
from launcher import HOST, free_port, start
from support import wait_for

MASTER = "mymaster"
# The source addresses of the machines of Redis, by which the forwarders tell them apart. Clients have the address HOST.
MACHINES = ("127.0.0.2", "127.0.0.3", "127.0.0.4")


class Millstream:
    """Three nodes with their default settings."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        self._cluster = Dev(stack, folder, "--temporary", "--free-ports")
        self._leader = wait_for("a leader", self._cluster.leader)
        nodes = sorted(self._cluster.nodes.values(), key=lambda node: node["node"] != self._leader)
        self.servers: list[str] = [node["redis"] for node in nodes]
        self.sentinels: list[str] = [node["sentinel"] for node in nodes]
        self.is_partitioned = False

    def set_partitioned(self, is_partitioned: bool) -> None:
        """Cuts the first machine off, or heals the network."""
        self._cluster.do(f"dev isolate {self._leader}" if is_partitioned else "dev heal")
        self.is_partitioned = is_partitioned

    def primary(self) -> str | None:
        """The address of the primary, if both other servers follow it."""
        leader = self._cluster.leader()
        return self._cluster.nodes[leader]["redis"] if leader else None


class Link(Forwarder):  # type: ignore[misc]  # mypy does not see the folder of Forwarder
    """The way to a port of one machine."""

    def __init__(self, stack: ExitStack, machine: str, port: int, is_partitioned: Callable[[], bool]) -> None:
        self._other_side = MACHINES[1:] if machine == MACHINES[0] else MACHINES[:1]
        self._is_partitioned = is_partitioned
        super().__init__(stack, port)

    def relay(self, connection: Connection, is_request: bool, packet: bytes) -> None:
        # The data wait, as they do in TCP when packets are lost.
        while self._is_partitioned() and connection.client_host in self._other_side:
            time.sleep(0.05)
        super().relay(connection, is_request, packet)


class Redis:
    """A primary, two replicas and three Sentinels, which know each other only by the addresses of their links."""

    def __init__(self, stack: ExitStack, folder: Path, program: str, settings: tuple[str, ...] = ()) -> None:
        self._stack = stack
        self._folder = folder
        self._program = program
        self.is_partitioned = False
        server = ["appendonly yes", "appendfsync always", 'save ""', "repl-diskless-sync-delay 0", *settings]
        self.servers = [self._start(MACHINES[0], server)]
        primary = self.servers[0].replace(":", " ")
        self.servers += [self._start(machine, [*server, f"replicaof {primary}"]) for machine in MACHINES[1:]]
        wait_for("the replicas of Redis", self.primary)
        sentinel = [
            f"sentinel monitor {MASTER} {primary} 2",
            f"sentinel down-after-milliseconds {MASTER} 1000",
            f"sentinel failover-timeout {MASTER} 2000",
        ]
        self.sentinels = [self._start(machine, sentinel, is_sentinel=True) for machine in MACHINES]
        wait_for("Sentinels that know each other and the replicas", self._sentinels_are_ready)

    def set_partitioned(self, is_partitioned: bool) -> None:
        """Cuts the first machine off, or heals the network."""
        self.is_partitioned = is_partitioned

    def primary(self) -> str | None:
        """The address of the primary, if both other servers follow it."""
        try:
            states = {server: connect(server).info("replication") for server in self.servers}
        except redis.RedisError:
            return None
        followed = [f"{HOST}:{state['master_port']}" for state in states.values() if state.get("master_link_status") == "up"]
        return followed[0] if len(followed) == 2 and followed[0] == followed[1] else None

    def _sentinels_are_ready(self) -> bool:
        try:
            states = [connect(sentinel).sentinel_master(MASTER) for sentinel in self.sentinels]
        except redis.RedisError:
            return False
        return all(state["num-slaves"] == state["num-other-sentinels"] == 2 for state in states)

    def _start(self, machine: str, settings: list[str], is_sentinel: bool = False) -> str:
        port = free_port()
        link = Link(self._stack, machine, port, lambda: self.is_partitioned)
        folder = self._folder / str(port)
        folder.mkdir()
        announce = "sentinel announce" if is_sentinel else "replica-announce"
        lines = [f"bind {HOST}", f"port {port}", f"bind-source-addr {machine}", *settings]
        (folder / "redis.conf").write_text("\n".join([*lines, f"{announce}-ip {HOST}", f"{announce}-port {link.port}", ""]))
        start(self._stack, [self._program, "redis.conf", *(["--sentinel"] if is_sentinel else [])], folder / "log", cwd=folder)
        return f"{HOST}:{link.port}"
