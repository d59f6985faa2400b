"""Three nodes on loopback, and their faults."""

import os
import secrets
import signal
import socket
import struct
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache, partial
from pathlib import Path

import redis
from cases import Case
from forwarder import Forwarder
from launcher import HOST, Cluster, free_port
from redis.backoff import NoBackoff
from redis.retry import Retry
from support import wait_for

PROGRAM = Path(os.environ["MILLSTREAM_NODE"])
IDS = (1, 2, 3)
# See sock_diag(7).
NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST = 4, 20, 1
INODE_OFFSET = 84


def socket_inode(source: int, destination: int) -> int:
    """Returns the inode of the TCP socket between these ports on loopback, or 0 if it is closed.

    /proc/net/tcp is no substitute: it can omit a socket while others close, and reading it for each connection can delay the
    healthy nodes until they time out and connect again.
    """
    host = socket.inet_aton(HOST)
    # In any state, at any interface, and without a cookie.
    request = struct.pack("=BBxxi", socket.AF_INET, socket.IPPROTO_TCP, -1)
    request += struct.pack("!HH16s16sIq", source, destination, host, host, 0, -1)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_SOCK_DIAG) as kernel:
        kernel.send(struct.pack("=IHHII", 16 + len(request), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST, 0, 0) + request)
        reply = kernel.recv(4096)
    is_found = struct.unpack_from("=IH", reply)[1] == SOCK_DIAG_BY_FAMILY
    return struct.unpack_from("=I", reply, INODE_OFFSET)[0] if is_found else 0


# Listing the files of a process is too slow for each packet.
@cache
def owns_connection(pid: int, source: int, destination: int) -> bool:
    """Returns true if the process has a TCP connection between these ports."""
    name = f"socket:[{socket_inode(source, destination)}]"
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            if os.readlink(descriptor) == name:
                return True
    return False


class Nodes:
    """A cluster that runs until `stack` closes. The nodes reach each other through forwarders."""

    def __init__(self, stack: ExitStack, folder: Path, case: Case) -> None:
        self._stack = stack
        self._folder = folder
        self._cluster = Cluster(stack, folder, len(IDS))
        self._cut_off: int | None = None
        self.ports = self._cluster.resp_ports
        self.http_ports = {node: free_port() for node in IDS}
        self.nat = {node: self._forward(Forwarder(port)) for node, port in self.ports.items() if case.has_nat}
        self.advertised = {node: ("localhost", self.nat[node].port) if self.nat else (HOST, self.ports[node]) for node in IDS}
        sentinel_ports = {node: free_port() for node in IDS if case.has_sentinel_port}
        # The addresses that clients of Sentinel get.
        self.sentinels = self.advertised | {
            node: ("localhost", self._forward(Forwarder(port)).port) if self.nat else (HOST, port)
            for node, port in sentinel_ports.items()
        }
        self.ca = folder / "certs/ca.pem" if case.is_secure else None
        self.password = secrets.token_hex(16) if case.is_secure else None

        self._peer_forwarders: dict[int, Forwarder] = {}
        for node, port in self._cluster.peer_ports.items():
            self._peer_forwarders[node] = self._forward(Forwarder(port, partial(self._is_blocked, node)))
            self._cluster.advertised_peer_ports[node] = self._peer_forwarders[node].port
        shared = [f"--resp-mode={case.mode}"]
        login = {}
        if case.is_secure:
            login = {"username": "admin", "password": self.password, "ssl": True, "ssl_ca_certs": str(self.ca)}
            shared += self._create_credentials(f"{login['username']}:{login['password']}")
        if case.sentinel_without_auth:
            shared.append("--sentinel-without-auth")
        self._flags = {
            node: [
                f"--http-listen={HOST}:{self.http_ports[node]}",
                *(["--resp-advertise={}:{}".format(*self.advertised[node])] if self.nat else []),
                *shared,
            ]
            for node in IDS
        }
        for node, port in sentinel_ports.items():
            self._flags[node].append(f"--sentinel-listen={HOST}:{port}")
            if self.nat:
                self._flags[node].append("--sentinel-advertise={}:{}".format(*self.sentinels[node]))
        self.processes = {node: self._start(node) for node in IDS}
        # Connections of the administrator.
        options = {"protocol": 2, "decode_responses": True, "socket_timeout": 20, "retry": Retry(NoBackoff(), 0), **login}
        self.admin = {node: stack.enter_context(redis.Redis(HOST, port, **options)) for node, port in self.ports.items()}

    def leader(self) -> int:
        """Waits until all nodes name the same leader and know the addresses of both replicas."""
        return wait_for("a leader that all nodes follow", self._agreed_leader)

    @contextmanager
    def fault(self, kind: str, node: int) -> Iterator[None]:
        """Applies one of `FAULTS` to a node, and repairs it at the end."""
        process = self.processes[node]
        match kind:
            case "killed":
                with self._peer_forwarders[node].refusing():
                    process.kill()
                    process.wait()
                    yield
                self.processes[node] = self._start(node)
            case "frozen":
                process.send_signal(signal.SIGSTOP)
                yield
                process.send_signal(signal.SIGCONT)
            case "cut off":
                owns_connection.cache_clear()
                self._cut_off = node
                try:
                    yield
                finally:
                    self._cut_off = None

    def _forward(self, forwarder: Forwarder) -> Forwarder:
        self._stack.callback(forwarder.close)
        return forwarder

    def _is_blocked(self, target: int, source: int, destination: int) -> bool:
        node = self._cut_off
        return node is not None and (node == target or owns_connection(self.processes[node].pid, source, destination))

    def _create_credentials(self, administrator: str) -> list[str]:
        """Follows docs/operations/security.md, and returns the flags of the nodes."""
        certs = self._folder / "certs"
        subprocess.run([PROGRAM.with_name("millstream"), "certs", certs, "--hosts", HOST], check=True, stdout=subprocess.DEVNULL)
        (certs / "admin").write_text(administrator)
        files = {
            "tls-ca": "ca.pem",
            "peer-tls-ca": "ca.pem",
            "tls-cert": f"{HOST}.pem",
            "tls-key": f"{HOST}-key.pem",
            "admin-file": "admin",
        }
        return [f"--{flag}={certs / name}" for flag, name in files.items()]

    def _start(self, node: int) -> subprocess.Popen[bytes]:
        return self._cluster.start(node, *self._flags[node])

    def _agreed_leader(self) -> int | None:
        leaders = set()
        try:
            for admin in self.admin.values():
                replicas = admin.execute_command("SENTINEL", "REPLICAS", "mymaster")
                if [fields[fields.index("flags") + 1] for fields in replicas] != ["slave", "slave"]:
                    return None
                leaders.add(admin.info("replication")["millstream_leader_id"])
        except redis.RedisError:
            return None
        return leaders.pop() if len(leaders) == 1 else None
