"""Compares new clusters of `millstream dev` with and without proxies, in alternating rounds. Started by proxies.sh."""

import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path
from statistics import median

from dev import Dev

ROUNDS = 3
CLIENTS = (1, 16, 256)
SECONDS = 3


def measure(has_proxies: bool) -> dict[str, float]:
    """The figures of one cluster, by their rows in the table."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        started = time.monotonic()
        cluster = Dev(stack, folder, "--temporary", "--free-ports", *([] if has_proxies else ["--no-proxies"]))
        cluster.do("append first item=book")
        figures = {"ms from the start to the first acknowledged append": (time.monotonic() - started) * 1000}
        pids = ",".join(str(pid) for pid in [cluster.process.pid, *(node["pid"] for node in cluster.nodes.values())])
        for clients in CLIENTS:
            result = cluster.do(f"bench append --clients={clients} --seconds={SECONDS} --pids={pids}")
            if result["errors"]:
                raise SystemExit(f"error: {result['errors']} appends have failed")
            name = "1 client" if clients == 1 else f"{clients} clients"
            figures[f"{name}: appends/s"] = result["appends_per_second"]
            figures[f"{name}: µs of CPU per append"] = result["server_cpu_us_per_append"]
        return figures


def main() -> None:
    rows: dict[str, dict[bool, list[float]]] = defaultdict(lambda: defaultdict(list))
    for has_proxies in (True, False) * ROUNDS:
        for name, value in measure(has_proxies).items():
            rows[name][has_proxies].append(value)
    print(f"Median and range of {ROUNDS} rounds over gRPC. The CPU time is that of three nodes and `millstream dev`.\n")
    print("| | with proxies | `--no-proxies` | ratio |\n|---|--:|--:|--:|")
    for name, row in rows.items():
        cells = " | ".join(f"{median(values):,.0f} ({min(values):,.0f}–{max(values):,.0f})" for values in (row[True], row[False]))
        print(f"| {name} | {cells} | {median(row[True]) / median(row[False]):.2f} |")


if __name__ == "__main__":
    main()
