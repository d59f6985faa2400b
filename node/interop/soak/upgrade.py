"""docs/operations/upgrade.md: an upgrade with a way back, that way, and the end of the upgrade."""

import os
from contextlib import ExitStack
from pathlib import Path

from applications import Applications
from servers import HTTP, eventually
from sites import NODES, Site, Sites


class Upgrade:
    def __init__(self, folder: Path, sites: Sites, applications: Applications) -> None:
        self._folder, self._sites, self._applications = folder, sites, applications
        self._last_release = os.environ["MILLSTREAM_NODE"]
        self._record()

    def back_up_and_begin(self) -> None:
        try:
            # The last release cannot copy offloaded entries, so the upgrade notes ask for this flag.
            self._sites.cli("backup", "--without-offloaded", self._folder / "before-upgrade.backup")
        finally:
            self.begin()

    def begin(self) -> None:
        program = str(self._folder / "programs/millstream-node")
        self._roll_out(program, ["--manual-upgrade"], self._sites.second, self._sites.first)

    def go_back(self) -> None:
        self._roll_out(self._last_release, [], self._sites.first, self._sites.second)

    def finish(self) -> None:
        self._sites.cli("cluster", "finish-upgrade")
        self._record()

    def _roll_out(self, program: str, flags: list[str], *sites: Site) -> None:
        """Restarts one site after the other, and node 1, the leader, last."""
        os.environ["MILLSTREAM_NODE"] = program
        # In reverse order. All parts run even if one fails, or the rest of the soak would test the wrong version.
        with ExitStack() as parts:
            for site in reversed(sites):
                site.version_flags = flags
                for node in NODES:
                    parts.callback(self._restart, site, node)
        self._record()

    def _restart(self, site: Site, node: int) -> None:
        site.restart(node)
        url = f"http://{site.metrics[node]}/readyz"
        eventually(f"node {node} of the {site.name} site is ready", lambda: HTTP.open(url, timeout=10)).close()
        site.wait_until_healthy()
        self._applications.wait_for_progress()

    def _record(self) -> None:
        first = self._sites.first
        # Only the leader has the feature level, and a new one must first hear from all members.
        first.elect(1)
        first.wait_until_healthy()
        self._applications.wait_for_progress()
        versions = {str(row["version"]) for site in self._sites.both for row in site.cli("cluster", "status")}
        self._applications.record("versions", sorted(versions), first.metric(1, "feature_level"))
