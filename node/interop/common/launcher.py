"""Starts nodes and other processes on loopback, for suites that need other flags or programs for each node.

Other suites use `millstream dev`. MILLSTREAM_NODE names the program of the nodes, and FIRST_PORT the first port to try.
"""

import itertools
import os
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


class Cluster:
    """The ports of `count` nodes, by their ids from 1. Their data and logs are in `folder`."""

    def __init__(self, stack: ExitStack, folder: Path, count: int) -> None:
        self._stack = stack
        self._folder = folder
        self.ids = range(1, count + 1)
        self.grpc_ports = {node: free_port() for node in self.ids}
        self.resp_ports = {node: free_port() for node in self.ids}
        self.peer_ports = {node: free_port() for node in self.ids}
        # The ports to which the other nodes connect. A suite may replace them by those of proxies before it starts the nodes.
        self.advertised_peer_ports = dict(self.peer_ports)
        # The nodes choose their ids, as in the Helm chart.
        self.has_automatic_ids = False

    def start(self, node: int, *flags: object, **options: Any) -> subprocess.Popen[bytes]:
        """Starts a node, with its earlier data if it has any. Does not wait until it serves. `options` are those of `Popen`."""
        members = ",".join(f"{member}={HOST}:{port}" for member, port in self.advertised_peer_ports.items())
        command = [
            os.environ["MILLSTREAM_NODE"],
            f"--node-id={'auto' if self.has_automatic_ids else node}",
            f"--data-dir={self._folder}/node-{node}",
            f"--listen={HOST}:{self.grpc_ports[node]}",
            f"--resp-listen={HOST}:{self.resp_ports[node]}",
            f"--peer-listen={HOST}:{self.peer_ports[node]}",
            f"--peer-advertise={HOST}:{self.advertised_peer_ports[node]}",
            f"--initial-members={members}",
            *flags,
        ]
        return start(self._stack, command, self._folder / f"node-{node}.log", **options)
