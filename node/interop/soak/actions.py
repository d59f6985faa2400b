"""The faults, and the procedures of the manual."""

import os
import shlex
import signal
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from applications import Applications
from servers import HTTP, eventually
from sites import NODES, Site, Sites


@dataclass
class Actions:
    folder: Path
    sites: Sites
    applications: Applications

    def configure(self) -> None:
        self.sites.cli("configure", "jobs", "--maxlen=0", "--references=acked")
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

    def upgrade(self) -> None:
        """docs/operations/upgrade.md: a backup, then the standby, and the leader last."""
        old = self._versions()
        os.environ["MILLSTREAM_NODE"] = str(self.folder / "programs/millstream-node")
        # In reverse order. All parts run even if one fails, or the rest of the soak would test the old version.
        with ExitStack() as parts:
            for site in self.sites.both:
                for node in NODES:
                    parts.callback(self._upgrade_node, site, node)
            self.sites.cli("backup", self.folder / "before-upgrade.backup")
        new = self._versions()
        print(f"        from {', '.join(old)} to {', '.join(new)}")
        assert len(new) == 1 and new.isdisjoint(old), f"the versions were {old}, and are {new}"

    def _upgrade_node(self, site: Site, node: int) -> None:
        site.restart(node)
        url = f"http://{site.metrics[node]}/readyz"
        eventually(f"node {node} of the {site.name} site is ready", lambda: HTTP.open(url, timeout=10)).close()
        site.wait_until_healthy()
        self.applications.wait_for_progress()

    def _versions(self) -> set[str]:
        return {str(row["version"]) for site in self.sites.both for row in site.cli("cluster", "status")}

    def backlog(self, jobs: int) -> None:
        with self._without_workers():
            self.applications.add_backlog(jobs)
        # With a backlog, the workers certainly have jobs when they die.
        self.applications.wait_for_progress()
        self.restart_workers(signal.SIGKILL)
        self.applications.wait_until_caught_up()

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
        first, second = self.sites.both
        first.cli("cluster", "switch", "--to", second.endpoints)
        self.sites.active = second
        try:
            self.applications.wait_for_progress()
        finally:
            first.configure(f"--standby-of={self.sites.store.url}/second")
            first.lab.do("dev restart all")

    def audit(self) -> None:
        self.applications.finish()
        offloaded = self.sites.second.nodes.metric(1, "offloaded_bytes")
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
