"""Measures how long nodes let a PING wait, apart from the time in which the machine gives them no processor."""

import multiprocessing
import socket
import time
from contextlib import ExitStack
from pathlib import Path

import launcher


def queued_seconds(pid: int | str) -> float:
    """How long the main thread of a process has waited for a processor. A node with one thread serves its connections there."""
    return int(Path(f"/proc/{pid}/schedstat").read_text().split()[1]) / 1e9


class Pings:
    """Pings a node from a process of its own, so that the work of the test delays no measurement."""

    def __init__(self, stack: ExitStack, port: int, pid: int) -> None:
        self._longest = multiprocessing.Value("d", 0.0)
        self._count = multiprocessing.Value("q", 0)
        self._process = multiprocessing.get_context("fork").Process(target=self._run, args=(port, pid), daemon=True)
        self._process.start()
        stack.callback(self._process.kill)

    def _run(self, port: int, pid: int) -> None:
        def clock() -> float:
            while True:
                # The readings belong together only if this process has not waited between them.
                own = queued_seconds("self")
                now = time.monotonic() - queued_seconds(pid)
                if queued_seconds("self") == own:
                    return now - own

        with socket.create_connection((launcher.HOST, port)) as connection, connection.makefile("rb") as replies:
            while True:
                began = clock()
                connection.sendall(b"PING\r\n")
                assert replies.readline() == b"+PONG\r\n"
                wait = clock() - began
                with self._longest.get_lock():
                    self._longest.value = max(self._longest.value, wait)
                self._count.value += 1
                time.sleep(0.01)

    def take_longest(self) -> float:
        """The longest wait since the last call, in seconds, including that of the PING in progress."""
        count = self._count.value
        while self._count.value == count:
            assert self._process.is_alive(), "a node does not answer PING"
            time.sleep(0.002)
        with self._longest.get_lock():
            longest, self._longest.value = self._longest.value, 0.0
        return longest
