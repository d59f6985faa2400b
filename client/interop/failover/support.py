"""Ports, processes and waiting."""

import itertools
import os
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import TypeVar

HOST = "127.0.0.1"
HERE = Path(__file__).resolve().parent
# Below the ports of outgoing connections, which could take the port of a node while it is down.
_ports = itertools.count(28_000 + os.getpid() % 20 * 200)

T = TypeVar("T")


class Failure(Exception):
    """A check has failed."""


def check(condition: object, message: str) -> None:
    if not condition:
        raise Failure(message)


def free_port() -> int:
    """Returns each port once."""
    while True:
        port = next(_ports)
        try:
            socket.create_server((HOST, port)).close()
        except OSError:
            continue
        return port


def wait_for(what: str, probe: Callable[[], T | None], seconds: float = 60) -> T:
    """Repeats `probe` until its result is true, and returns that result."""
    deadline = time.monotonic() + seconds
    while not (result := probe()):
        check(time.monotonic() < deadline, f"waited {seconds} s for {what}")
        time.sleep(0.1)
    return result


def start(
    stack: ExitStack, command: Sequence[str | Path], log: Path, variables: dict[str, str] | None = None
) -> subprocess.Popen[bytes]:
    """Starts a process that appends its output to `log`, and is killed when `stack` closes."""
    # The user's own settings of a node or an exporter must not apply.
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("MILLSTREAM_", "REDIS_"))}
    with log.open("ab") as output:
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=inherited | (variables or {})
        )
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process
