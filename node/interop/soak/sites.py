"""Two secured sites of three nodes, and their object store.

The first site runs in the lab, which injects the faults. The second one uses the launcher of the drills, because the lab waits
for a leader at its start, and a standby has none. Only its nodes have disks of their own, because the lab deletes a data
directory to wipe it.
"""

import json
import os
import secrets
import shlex
from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.request import Request

import launcher
from dev import Dev
from disks import Disks
from launcher import HOST
from servers import HTTP, Nodes, Seaweed, eventually, run

NODES = (1, 2, 3)
# With the defaults, the log and the archive would still be growing to their limits at the end, and would hide a leak.
LIMITS = [
    "--checkpoint-log-bytes=8MiB",
    "--log-segment-bytes=4MiB",
    # More than a fault needs: a snapshot would replace the store and the cache, and hide their growth.
    "--log-bytes-kept=32MiB",
    "--archive-cache-bytes=16MiB",
    "--archive-window=5m",
]
METRICS_TOKEN = secrets.token_hex(32)


class Site(ABC):
    name: str
    endpoints: str
    sentinels: list[str]
    metrics: dict[int, str]
    data: dict[int, Path]
    # The flags that only the program in MILLSTREAM_NODE knows.
    version_flags: Sequence[str] = ()

    @abstractmethod
    def pid(self, node: int) -> int | None:
        """None while the node is down."""

    @abstractmethod
    def restart(self, node: int) -> None:
        """Stops the node in order if it runs, and starts it with the program in MILLSTREAM_NODE."""

    def cli(self, *arguments: object, code: int | None = 0) -> list[Any]:
        output, _ = run("MILLSTREAM_CLI", "--endpoints", self.endpoints, *arguments, code=code)
        return [json.loads(line) for line in output.splitlines()]

    def metric(self, node: int, name: str) -> float:
        request = Request(f"http://{self.metrics[node]}/metrics", headers={"Authorization": f"Bearer {METRICS_TOKEN}"})
        with HTTP.open(request, timeout=30) as response:
            lines = response.read().decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(f"millstream_{name} "))

    def wait_until_healthy(self) -> None:
        def is_healthy() -> bool:
            report = self.cli("cluster", "health", code=None)
            if not report or report[0]["health"] != "healthy":
                raise OSError(report)
            return True

        eventually(f"the {self.name} site is healthy", is_healthy)


class FirstSite(Site):
    name = "first"

    def __init__(self, stack: ExitStack, folder: Path, flags: list[str]) -> None:
        self._program, self._flags = folder / "node", flags
        self.configure()
        self.lab = Dev(stack, folder, "--free-ports", "--no-console", "--data-dir=lab", f"--node-program={self._program}")
        self.endpoints = self.lab.endpoints
        self.sentinels = [self.lab.nodes[node]["sentinel"] for node in NODES]
        self.metrics = {node: self.lab.nodes[node]["metrics"] for node in NODES}
        self.data = {node: self.lab.data_dir / str(node) for node in NODES}

    def configure(self, *further_flags: str) -> None:
        """Sets the program and the flags for the next start of each node."""
        self._flags += further_flags
        command = shlex.join([os.environ["MILLSTREAM_NODE"], *self._flags, *self.version_flags])
        self._program.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        self._program.chmod(0o700)

    def pid(self, node: int) -> int | None:
        return self.lab.pid(node)

    def restart(self, node: int) -> None:
        self.configure()
        self.lab.do(f"dev restart {node}")

    def elect(self, node: int) -> None:
        def leads() -> bool:
            status = self.lab.do("dev status")["nodes"][node - 1]
            if status["role"] == "follower":
                self.cli("cluster", "transfer", status["id"], code=None)
            return bool(status["role"] == "leader")

        eventually(f"node {node} leads", leads)


class SecondSite(Site):
    name = "second"

    def __init__(self, stack: ExitStack, folder: Path, flags: list[str]) -> None:
        self.nodes = Nodes(stack, len(NODES), *flags, folder=folder)
        self.endpoints = ",".join(f"{HOST}:{port}" for port in self.nodes.grpc_ports.values())
        self.sentinels = [f"{HOST}:{launcher.free_port()}" for _ in NODES]
        self.metrics = {node: f"{HOST}:{port}" for node, port in self.nodes.http_ports.items()}
        self.data = {node: folder / f"node-{node}" for node in NODES}
        self.disks = Disks(stack, self.data.values())
        for node in NODES:
            self.restart(node)

    def pid(self, node: int) -> int | None:
        process = self.nodes.processes.get(node)
        return process.pid if process and process.poll() is None else None

    def restart(self, node: int) -> None:
        if self.pid(node):
            self.nodes.processes[node].terminate()
            self.nodes.processes[node].wait(120)
        ports = [f"--http-listen={self.metrics[node]}", f"--sentinel-listen={self.sentinels[node - 1]}"]
        self.nodes.processes[node] = self.nodes.start(node, *ports, *self.nodes.flags, *self.version_flags)


class Sites:
    def __init__(self, stack: ExitStack, folder: Path) -> None:
        for name in ("store", "first", "second"):
            (folder / name).mkdir()
        self.store = Seaweed(stack, folder=folder / "store")
        security, login = launcher.secure(folder / "certs")
        token = folder / "certs/metrics-token"
        token.write_text(METRICS_TOKEN)
        # Variables, because the last release refuses these flags.
        launcher.ENVIRONMENT.update(login, MILLSTREAM_METRICS_TOKEN_FILE=str(token), MILLSTREAM_HTTP_API="true")
        flags, url = [*security, *self.store.flags, *LIMITS], self.store.url
        self.first = FirstSite(stack, folder / "first", [*flags, f"--archive={url}/first"])
        eventually("a base", lambda: any(status["bases"] for status in self.first.cli("archive", "status", code=None)))
        self.second = SecondSite(stack, folder / "second", [*flags, f"--archive={url}/second", f"--standby-of={url}/first"])
        self.both = (self.first, self.second)
        # The site that accepts writes.
        self.active: Site = self.first
        self._announcement = folder / "active-site"
        self._announcement.write_text(self.active.endpoints)

    def switch(self) -> None:
        """Makes the second site the active one. The file with the active endpoints is empty meanwhile."""
        self._announcement.write_text("")
        try:
            self.first.cli("cluster", "switch", "--to", self.second.endpoints)
            self.active = self.second
        finally:
            self._announcement.write_text(self.active.endpoints)

    def cli(self, *arguments: object) -> list[Any]:
        return self.active.cli(*arguments)

    def revive(self) -> None:
        """Starts the nodes that are down, and fails afterwards if there were any."""
        down = [(site, node) for site in self.both for node in NODES if not site.pid(node)]
        for site, node in down:
            site.restart(node)
        assert not down, f"nodes were down without a fault: {[(site.name, node) for site, node in down]}"
