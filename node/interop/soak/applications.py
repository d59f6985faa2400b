"""Starts and stops the programs of the applications."""

import json
import secrets
import signal
import subprocess
import time
from contextlib import ExitStack
from itertools import product
from pathlib import Path

import launcher
from ledger import APPLICATIONS, QUEUES, Jobs, Ledger
from servers import eventually
from sites import Sites

WORKERS = 2
KEYS = "~jobs ~dead ~events ~bull:* ~orders ~invoices ~accounts ~codes ~expired ~prices ~hooks ~receipts"


class Applications:
    def __init__(self, stack: ExitStack, folder: Path, sites: Sites) -> None:
        self._stack, self._folder, self._sites = stack, folder, sites
        self._environment = launcher.ENVIRONMENT | self.add_user("shop", KEYS)
        self._environment["MILLSTREAM_ENDPOINTS"] = ",".join(site.endpoints for site in sites.both)
        self._environment["SENTINELS"] = ",".join(address for site in sites.both for address in site.sentinels)
        self._records = stack.enter_context((folder / "applications.jsonl").open("ab", buffering=0))
        self._ledger = Ledger()
        self._producers: dict[str, subprocess.Popen[bytes]] = {}
        self._workers: dict[tuple[str, int], subprocess.Popen[bytes]] = {}
        self.start_producer("producer")
        eventually("the first jobs", lambda: all(self.jobs(name).added for name in APPLICATIONS))
        self.start_workers()

    def add_user(self, name: str, keys: str) -> dict[str, str]:
        """Returns the variables for its login."""
        password, file = secrets.token_hex(32), self._folder / "certs" / name
        file.write_text(password)
        self._sites.cli("users", "set", f"--add-password-file={file}", name, *f"on {keys} +@all -@dangerous +info".split())
        return {"MILLSTREAM_USER": name, "MILLSTREAM_PASSWORD": password}

    def start_producer(self, name: str, *arguments: str, **variables: str) -> None:
        self._producers[name] = self._start(name, *arguments, **variables)

    def _start(self, name: str, *arguments: str, **variables: str) -> subprocess.Popen[bytes]:
        built = self._folder / "programs" / name
        program = [built] if built.exists() else ["node", self._folder / f"bullmq/application/{name}.mjs"]
        environment = self._environment | variables
        options = {"env": environment, "cwd": self._folder, "stdin": subprocess.PIPE, "stdout": self._records, "bufsize": 0}
        return launcher.start(self._stack, [*program, *arguments], self._folder / f"{name}.log", **options)

    def record(self, kind: str, *details: object) -> None:
        self._records.write(f"{json.dumps([time.monotonic(), kind, *details])}\n".encode())

    def ledger(self) -> Ledger:
        return self._ledger.read(self._folder)

    def jobs(self, name: str) -> Jobs:
        return self.ledger().jobs[name]

    def start_workers(self) -> None:
        """Starts those that do not run. Fails afterwards if one has ended by itself."""
        codes = {key: worker.returncode for key, worker in self._workers.items() if worker.poll() is not None}
        for key in product(("worker", "go-worker"), range(WORKERS)):
            if key in codes or key not in self._workers:
                self._workers[key] = self._start(key[0])
        assert not codes, f"workers have ended by themselves, with the exit codes {codes}"

    def stop_workers(self, how: signal.Signals = signal.SIGTERM) -> None:
        while self._workers:
            stop(self._workers.popitem()[1], how)

    def add_more(self, name: str, count: int) -> None:
        """Adds jobs or events beyond the fixed rate."""
        commands = self._producers["producer"].stdin
        assert commands
        goal = len(self.jobs(name).added) + count
        commands.write(f"{name} {count}\n".encode())
        eventually(f"{count} more {name}", lambda: len(self.jobs(name).added) >= goal, 600)

    def wait_for_progress(self) -> None:
        goals = {name: len(self.jobs(name).done) + 5 for name in QUEUES}
        eventually("the workers finish jobs", lambda: all(len(self.jobs(name).done) >= goals[name] for name in QUEUES))

    def wait_until_caught_up(self) -> None:
        eventually("no backlog", lambda: all(len(it.added) - len(it.done) < 100 for it in map(self.jobs, QUEUES)), 420)

    def finish(self) -> None:
        try:
            with ExitStack() as stops:
                for producer in self._producers.values():
                    stops.callback(stop, producer, signal.SIGTERM)
        finally:
            # As the administrator, who may also read the team's stream. A standby would answer with older data.
            variables = launcher.ENVIRONMENT | {"MILLSTREAM_ENDPOINTS": self._sites.active.endpoints}
            assert self._start("audit", **variables).wait(600) == 0, "the audit has failed; see audit.log"
        self.stop_workers()


def stop(process: subprocess.Popen[bytes], how: signal.Signals) -> None:
    assert process.poll() is None, f"{process.args!r} has ended by itself"
    process.send_signal(how)
    try:
        assert process.wait(90) in (0, -how), f"{process.args!r} has failed at its stop"
    finally:
        process.kill()
