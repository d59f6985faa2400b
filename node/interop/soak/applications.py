"""Starts and stops the programs of the applications."""

import json
import secrets
import signal
import subprocess
from contextlib import ExitStack
from pathlib import Path

import launcher
from ledger import APPLICATIONS, QUEUES, Jobs, Ledger
from servers import eventually
from sites import Site, Sites

WORKERS = 2
PERMISSIONS = "on ~jobs ~dead ~events ~bull:* +@all -@dangerous +info"


class Applications:
    def __init__(self, stack: ExitStack, folder: Path, sites: Sites) -> None:
        self._stack, self._folder = stack, folder
        password = secrets.token_hex(32)
        (folder / "certs/shop").write_text(password)
        sites.cli("users", "set", f"--add-password-file={folder}/certs/shop", "shop", *PERMISSIONS.split())
        self._environment = launcher.ENVIRONMENT | {"MILLSTREAM_USER": "shop", "MILLSTREAM_PASSWORD": password}
        self._records = stack.enter_context((folder / "applications.jsonl").open("ab"))
        self._ledger = Ledger()
        self._workers: list[subprocess.Popen[bytes]] = []
        # A standby of 0.5.0 refuses writes with an error that cannot be retried, so clients must not know it yet.
        self._deploy(sites.first)

    def _deploy(self, *sites: Site) -> None:
        self._environment["MILLSTREAM_ENDPOINTS"] = ",".join(site.endpoints for site in sites)
        self._environment["SENTINELS"] = ",".join(address for site in sites for address in site.sentinels)
        numbers = {name: max(self.jobs(name).added, default=-1) + 1 for name in APPLICATIONS}
        self._producer = self._start("producer", json.dumps(numbers))
        eventually("the first jobs", lambda: all(number in self.jobs(name).added for name, number in numbers.items()))
        self.start_workers()

    def redeploy(self, *sites: Site) -> None:
        """Restarts all programs with the addresses of these sites."""
        try:
            stop(self._producer, signal.SIGTERM)
            self.stop_workers()
        finally:
            self._deploy(*sites)

    def _start(self, name: str, *arguments: str) -> subprocess.Popen[bytes]:
        command = ["node", self._folder / f"bullmq/application/{name}.mjs", *arguments]
        options = {"env": self._environment, "cwd": self._folder, "stdin": subprocess.PIPE, "stdout": self._records, "bufsize": 0}
        return launcher.start(self._stack, command, self._folder / f"{name}.log", **options)

    def jobs(self, name: str) -> Jobs:
        return self._ledger.read(self._folder).jobs[name]

    def start_workers(self) -> None:
        """Starts those that do not run. Fails afterwards if one has ended by itself."""
        codes = [worker.returncode for worker in self._workers if worker.poll() is not None]
        self._workers = [worker for worker in self._workers if worker.returncode is None]
        self._workers += [self._start("worker") for _ in range(WORKERS - len(self._workers))]
        assert not codes, f"workers have ended by themselves, with the exit codes {codes}"

    def stop_workers(self, how: signal.Signals = signal.SIGTERM) -> None:
        while self._workers:
            stop(self._workers.pop(), how)

    def add_backlog(self, count: int) -> None:
        assert self._producer.stdin
        goal = len(self.jobs("jobs").added) + count
        self._producer.stdin.write(b"%d\n" % count)
        eventually("the backlog", lambda: len(self.jobs("jobs").added) >= goal, 600)

    def wait_for_progress(self) -> None:
        goals = {name: len(self.jobs(name).done) + 5 for name in QUEUES}
        eventually("the workers finish jobs", lambda: all(len(self.jobs(name).done) >= goals[name] for name in QUEUES))

    def wait_until_caught_up(self) -> None:
        eventually("no backlog", lambda: all(len(it.added) - len(it.done) < 100 for it in map(self.jobs, QUEUES)), 420)

    def finish(self) -> None:
        try:
            stop(self._producer, signal.SIGTERM)
        finally:
            assert self._start("audit").wait(600) == 0, "the audit has failed; see audit.log"
        self.stop_workers()


def stop(process: subprocess.Popen[bytes], how: signal.Signals) -> None:
    assert process.poll() is None, f"{process.args!r} has ended by itself"
    process.send_signal(how)
    try:
        assert process.wait(90) in (0, -how), f"{process.args!r} has failed at its stop"
    finally:
        process.kill()
