"""The faults, and the procedures of the manual."""

import shlex
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from applications import Applications
from servers import eventually
from sites import Sites


@dataclass
class Actions:
    sites: Sites
    applications: Applications

    def configure(self) -> None:
        for queue in ("jobs", "orders"):
            self.sites.cli("configure", queue, "--maxlen=0", "--references=acked")
        # The events have no retention, so only offloading keeps the disks level.
        self.sites.cli("offload", "events", "--keep-bytes=1MiB")

    def lab(self, fault: str, seconds: float = 0, leader: int = 1) -> None:
        first = self.sites.first
        first.elect(leader)
        try:
            first.lab.do(f"dev {fault}")
            time.sleep(seconds)
            if not fault.startswith("kill"):
                # `heal` would also start a node that has crashed, and so hide that.
                self.sites.revive()
        finally:
            first.lab.do("dev heal")

    def kill_store(self, seconds: float) -> None:
        self.sites.store.kill()
        time.sleep(seconds)
        self.sites.store.start()

    def kill_at_second_site(self, seconds: float) -> None:
        """Kills the leader, or node 3 while the site is a standby."""
        second = self.sites.second
        node = second.nodes.health()["leader_id"] if self.sites.active is second else 3
        second.nodes.kill(node)
        time.sleep(seconds)
        second.restart(node)

    @contextmanager
    def _without_workers(self, how: signal.Signals = signal.SIGTERM) -> Iterator[None]:
        try:
            self.applications.stop_workers(how)
            yield
        finally:
            self.applications.start_workers()

    def restart_workers(self, how: signal.Signals) -> None:
        with self._without_workers(how):
            time.sleep(1)

    def fill_disks(self, seconds: float) -> None:
        """Fills all disks of the second site, so it must be the active one."""
        disks, end = self.sites.second.disks, time.monotonic() + seconds
        try:
            while time.monotonic() < end:
                disks.fill()
                time.sleep(0.5)
        finally:
            disks.free()

    def backlog(self, jobs: int) -> None:
        with self._without_workers():
            self.applications.add_more("jobs", jobs)
        # With a backlog, the workers certainly have jobs when they die.
        self.applications.wait_for_progress()
        self.restart_workers(signal.SIGKILL)
        self.applications.wait_until_caught_up()

    def fill_caches(self, events: int) -> None:
        """Fills the block cache of each node, which the fixed rate of events would need half an hour for.

        The backlog does not fill it for long, because a node removes the deleted blocks of a group with fairness from its cache.
        """
        self.applications.add_more("events", events)

    def undo(self) -> None:
        """docs/operations/undo.md: a trim removes waiting jobs, and the workers pass that gap before someone notices."""
        with self._without_workers():
            time.sleep(5)
            self.sites.cli("trim", "jobs", "--maxlen=0")
        self.applications.wait_for_progress()
        missing = self.applications.jobs("jobs").unfinished()
        [mistake] = (event for event in self.sites.cli("history", "jobs", "--since=3m") if event["command"] == "xtrim")
        [undone] = self.sites.cli(*shlex.split(mistake["undo"])[1:])
        print(f"        {mistake['removed']} jobs were removed, and {undone['keys'][0]['restored']} restored")
        try:
            assert undone["keys"][0]["restored"] > 0, undone
            eventually("the restored jobs are done", lambda: missing <= self.applications.jobs("jobs").done.keys())
        finally:
            # An undo may remove the retention.
            self.configure()

    def switch(self) -> None:
        """docs/operations/standby.md: a planned switch, after which the first site becomes the standby."""
        first = self.sites.first
        self.sites.switch()
        try:
            self.applications.wait_for_progress()
        finally:
            first.configure(f"--standby-of={self.sites.store.url}/second")
            first.lab.do("dev restart all")

    def audit(self) -> None:
        self.applications.finish()
        offloaded = self.sites.second.metric(1, "offloaded_bytes")
        print(f"        {offloaded / (1 << 20):.0f} MiB are offloaded")
        assert offloaded > 0, "no events were offloaded"
        self.sites.cli("archive", "verify", "--all")

    def settle(self) -> None:
        """Waits until all is as before a step."""
        self.sites.revive()
        self.applications.start_workers()
        for site in self.sites.both:
            site.wait_until_healthy()
        if self.sites.active is self.sites.first:
            # Samples are comparable only if each node has the same role in all of them.
            self.sites.first.elect(1)
        self.applications.wait_for_progress()
