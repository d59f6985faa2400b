"""Runs the program of a client and evaluates its output.

A program gets its settings as JSON in the variable SETTINGS. Its producer adds ten entries a second, and its consumer reads them
with XREADGROUP BLOCK. The consumer uses the addresses in reverse order, so that it asks another Sentinel. Both continue after
errors. The program prints a line for each event: the time in seconds since 1970, then `added ID`, `received ID` or `error TEXT`.
PHP has no threads, so its program runs twice, with the argument `produce` or `consume`.
"""

import itertools
import json
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

from cases import Client
from launcher import ENVIRONMENT, start
from support import check

HERE = Path(__file__).resolve().parent
WORK = Path(os.environ["FAILOVER_WORK"])
NODE_PROGRAMS = WORK / "node"
COMMANDS: dict[str, Sequence[str | Path]] = {
    "redis-py": [sys.executable, HERE / "python/with_redis_py.py"],
    "glide": [sys.executable, HERE / "python/with_glide.py"],
    "ioredis": ["node", NODE_PROGRAMS / "ioredis.mjs"],
    "node-redis": ["node", NODE_PROGRAMS / "node_redis.mjs"],
    # The libraries of Debian that run.sh has installed.
    **{file.stem: file.read_text().splitlines() for file in WORK.glob("*.command")},
}
# For those that it cannot install, the reason.
MISSING = {file.stem: file.read_text() for file in WORK.glob("*.missing")}


class Workload:
    """The processes of a client. They run until `stack` closes."""

    def __init__(self, stack: ExitStack, folder: Path, client: Client, settings: dict[str, object]) -> None:
        self.client = client
        self._stack = stack
        self._log = folder / f"{client.name}.log"
        self._settings = {**settings, "name": client.name, "stream": client.stream, "discovery": client.discovery}
        self._processes = self._start()

    def restart(self) -> None:
        for process in self._processes:
            process.kill()
            process.wait()
        self._processes = self._start()

    def events(self, kind: str) -> dict[str, float]:
        """The ids that were `added` or `received`, each with the time of its first event."""
        check(all(process.poll() is None for process in self._processes), f"{self.client.name} has ended")
        times: dict[str, float] = {}
        # The last element is empty or an incomplete line.
        for line in self._log.read_text(errors="replace").split("\n")[:-1]:
            words = line.split(" ")
            if words[1:2] == [kind]:
                times.setdefault(words[2], float(words[0]))
        return times

    def has_served(self, count: int, since: float) -> bool:
        """Returns true if the consumer has `count` entries that were acknowledged after the time `since`."""
        received = self.events("received")
        return count <= sum(since < added and entry in received for entry, added in self.events("added").items())

    def longest_pause(self, since: float) -> float:
        """The longest time in seconds without an event of the producer, or of the consumer, from the last one before `since`."""
        now = time.time()
        series = ([*self.events(kind).values(), now] for kind in ("added", "received"))
        return max(end - begin for times in series for begin, end in itertools.pairwise(times) if since < end)

    def _start(self) -> list[subprocess.Popen[bytes]]:
        variables = ENVIRONMENT | {"SETTINGS": json.dumps(self._settings)}
        command = COMMANDS[self.client.library]
        commands = [[*command, "produce"], [*command, "consume"]] if self.client.library == "phpredis" else [command]
        return [start(self._stack, words, self._log, env=variables) for words in commands]
