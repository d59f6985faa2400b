"""Runs `millstream migrate`, and reads its events."""

import json
import os
import signal
import subprocess
import threading
from typing import Any

from launcher import ENVIRONMENT
from servers import Servers, wait_for

Event = dict[str, Any]
FOLLOW = ("--follow", "--interval", "50ms")


class Migration:
    def __init__(self, servers: Servers, source: str, target: str, *options: object, **variables: str) -> None:
        """An empty source or target stands for the cluster at --endpoints."""
        sides = [word for side in [("--from", source), ("--to", target)] if side[1] for word in side]
        command = [os.environ["MILLSTREAM_CLI"], "migrate", *sides, *options]
        pipe = subprocess.PIPE
        self.process = servers.start(command, stdin=pipe, stdout=pipe, stderr=pipe, env=ENVIRONMENT | variables)
        self.events: list[Event] = []
        self.stderr = ""
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self) -> None:
        assert self.process.stdout and self.process.stderr
        for line in self.process.stdout:
            self.events.append(json.loads(line))
        self.stderr = self.process.stderr.read().decode()

    def all(self, name: str) -> list[Event]:
        return [event for event in self.events if event["event"] == name]

    def keys(self, name: str) -> set[str]:
        return {str(event.get("key", "")) for event in self.all(name)}

    def reasons(self, name: str) -> list[str]:
        return [event["reason"] for event in self.all(name)]

    def await_passes(self, count: int = 2) -> None:
        """With 2, one pass has started and ended after the call."""
        wanted = len(self.all("lag")) + count
        wait_for("passes", lambda: len(self.all("lag")) >= wanted or not self.reader.is_alive(), 300)
        assert self.reader.is_alive(), (self.stderr, self.events[-5:])

    def end(self, code: int = 0, verdict: str | None = "equal") -> "Migration":
        """Waits for the end, and checks the exit code and the verdict."""
        self.process.wait(300)
        self.reader.join()
        outcome = self.process.returncode, [event["verdict"] for event in self.all("verdict")]
        assert outcome == (code, [verdict] if verdict else []), (outcome, self.stderr, self.events[-10:])
        return self

    def finish(self) -> "Migration":
        self.process.send_signal(signal.SIGUSR1)
        return self.end()
