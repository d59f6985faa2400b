"""Runs Prometheus with the shipped alerts, and writes those and the resources of the nodes to samples.jsonl."""

import json
import os
import time
from contextlib import ExitStack, suppress
from http.client import HTTPException
from pathlib import Path
from threading import Event, Thread
from typing import Any

import launcher
from servers import HTTP, eventually
from sites import METRICS_TOKEN, NODES, Sites

INTERVAL_SECONDS = 5
MIB = 1 << 20


def disk_bytes(folder: Path) -> int:
    total = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(FileNotFoundError):
                total += 512 * Path(parent, name).stat().st_blocks
    return total


def resources(pid: int, data: Path) -> dict[str, float]:
    # Without the pages of the program's file, which the system loads and drops as it likes.
    _, resident, of_files, *_ = map(int, Path(f"/proc/{pid}/statm").read_text().split())
    memory = (resident - of_files) * os.sysconf("SC_PAGE_SIZE")
    return {"pid": pid, "memory": memory / MIB, "disk": disk_bytes(data) / MIB, "descriptors": len(os.listdir(f"/proc/{pid}/fd"))}


class Monitor:
    def __init__(self, stack: ExitStack, folder: Path, sites: Sites) -> None:
        self._sites = sites
        self._address = f"{launcher.HOST}:{launcher.free_port()}"
        targets = [{"targets": list(site.metrics.values()), "labels": {"namespace": site.name}} for site in sites.both]
        settings = {
            "global": {"scrape_interval": f"{INTERVAL_SECONDS}s", "evaluation_interval": f"{INTERVAL_SECONDS}s"},
            "rule_files": ["alerts.yaml"],
            "scrape_configs": [
                {"job_name": "millstream", "authorization": {"credentials": METRICS_TOKEN}, "static_configs": targets}
            ],
        }
        (folder / "prometheus.yaml").write_text(json.dumps(settings))
        flags = ["--config.file=prometheus.yaml", "--storage.tsdb.path=prometheus", f"--web.listen-address={self._address}"]
        launcher.start(stack, ["prometheus", *flags], folder / "prometheus.log", cwd=folder)
        eventually("Prometheus", lambda: self._alerts() is not None)

        self._file = stack.enter_context((folder / "samples.jsonl").open("w"))
        self._stops = Event()
        thread = Thread(target=self._run)
        thread.start()
        stack.callback(thread.join)
        stack.callback(self._stops.set)

    def _alerts(self) -> dict[str, list[str]]:
        """Names such as "first/NodeDown" or, with a stream or a prefix, "first/DeadLetters/jobs", by their state."""
        alerts: dict[str, list[str]] = {"pending": [], "firing": []}
        with HTTP.open(f"http://{self._address}/api/v1/alerts", timeout=20) as response:
            for alert in json.load(response)["data"]["alerts"]:
                labels = alert["labels"]
                name = f"{labels.get('namespace')}/{labels['alertname'].removeprefix('Millstream')}"
                subject = labels.get("stream") or labels.get("prefix")
                alerts[alert["state"]].append(f"{name}/{subject}" if subject else name)
        return alerts

    def _run(self) -> None:
        """Leaves out what it cannot read. The judge notices if too much is missing."""
        while not self._stops.wait(INTERVAL_SECONDS):
            sample: dict[str, Any] = {"at": time.monotonic(), "nodes": {}}
            with suppress(OSError, HTTPException):
                sample |= self._alerts()
            for site in self._sites.both:
                for node in NODES:
                    with suppress(OSError):
                        if pid := site.pid(node):
                            sample["nodes"][f"{site.name}/{node}"] = resources(pid, site.data[node])
            print(json.dumps(sample), file=self._file, flush=True)
