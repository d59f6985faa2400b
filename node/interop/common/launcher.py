"""Starts nodes and other processes on loopback, for suites that need other flags or programs for each node.

Other suites use dev.py. MILLSTREAM_NODE and MILLSTREAM_CLI name the programs, and FIRST_PORT the first port to try.
"""

import itertools
import os
import secrets
import socket
import subprocess
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

HOST = "127.0.0.1"
# The user's own settings of a node or an exporter must not apply.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("MILLSTREAM_", "REDIS_"))}
# Below the ports of outgoing connections, which could take the port of a node while it is down.
_ports = itertools.count(int(os.environ.get("FIRST_PORT", 28_000 + os.getpid() % 20 * 200)))


def free_port() -> int:
    """Returns each port once."""
    while True:
        port = next(_ports)
        try:
            socket.create_server((HOST, port)).close()
        except OSError:
            continue
        return port


def start(stack: ExitStack, command: Sequence[object], log: Path, **options: Any) -> subprocess.Popen[bytes]:
    """Starts a process that appends its output to `log`, and is killed when `stack` closes. `options` are those of `Popen`."""
    with log.open("ab") as output:
        defaults = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output, "env": ENVIRONMENT}
        process = subprocess.Popen([str(word) for word in command], **(defaults | options))
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def secure(certs: Path) -> tuple[list[str], dict[str, str]]:
    """Follows docs/operations/security.md. Returns the flags of the nodes, and the variables that log the administrator in."""
    subprocess.run([os.environ["MILLSTREAM_CLI"], "certs", certs, "--hosts", HOST], check=True, capture_output=True)
    password = secrets.token_hex(32)
    (certs / "admin").write_text(f"admin:{password}")
    files = {
        "tls-ca": "ca.pem",
        "peer-tls-ca": "ca.pem",
        "tls-cert": f"{HOST}.pem",
        "tls-key": f"{HOST}-key.pem",
        "admin-file": "admin",
    }
    login = {"MILLSTREAM_TLS_CA": str(certs / "ca.pem"), "MILLSTREAM_USER": "admin", "MILLSTREAM_PASSWORD": password}
    return [f"--{flag}={certs / name}" for flag, name in files.items()], login


class Cluster:
    """The ports of `count` nodes, by their ids from 1. Their data and logs are in `folder`."""

    def __init__(self, stack: ExitStack, folder: Path, count: int) -> None:
        self._stack = stack
        self._folder = folder
        self.ids = range(1, count + 1)
        self.grpc_ports = {node: free_port() for node in self.ids}
        self.resp_ports = {node: free_port() for node in self.ids}
        self.peer_ports = {node: free_port() for node in self.ids}
        self.initial_members = list(self.ids)
        # The nodes choose their ids, as in the Helm chart.
        self.has_automatic_ids = False

    def start(self, node: int, *flags: object, **options: Any) -> subprocess.Popen[bytes]:
        """Starts a node, with its earlier data if it has any. Does not wait until it serves. `options` are those of `Popen`."""
        members = ",".join(f"{member}={HOST}:{self.peer_ports[member]}" for member in self.initial_members)
        command = [
            os.environ["MILLSTREAM_NODE"],
            f"--node-id={'auto' if self.has_automatic_ids else node}",
            f"--data-dir={self._folder}/node-{node}",
            f"--listen={HOST}:{self.grpc_ports[node]}",
            f"--resp-listen={HOST}:{self.resp_ports[node]}",
            f"--peer-listen={HOST}:{self.peer_ports[node]}",
            f"--initial-members={members}",
            *flags,
        ]
        return start(self._stack, command, self._folder / f"node-{node}.log", **options)
