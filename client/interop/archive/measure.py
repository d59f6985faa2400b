"""Prints the figures on the archive in docs/performance.md. Three nodes, the client and the store share this machine."""

import os
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

from servers import Nodes, Seaweed, run, temporary_folder


def cpu_seconds(processes):
    fields = (Path(f"/proc/{process.pid}/stat").read_text().split() for process in processes)
    return sum(int(field[13]) + int(field[14]) for field in fields) / os.sysconf("SC_CLK_TCK")


def memory_mib(process, kind="VmRSS"):
    return int(Path(f"/proc/{process.pid}/status").read_text().split(f"{kind}:")[1].split()[0]) >> 10


@contextmanager
def timed(what):
    began = time.monotonic()
    yield
    print(f"{what}: {time.monotonic() - began:.1f} s")


def fill(nodes, stream, entries):
    """Returns the entries per second, and the CPU time of all nodes for each in microseconds."""
    with nodes.redis() as redis:
        cpu, began = cpu_seconds(nodes.processes.values()), time.monotonic()
        redis.fill(stream, entries)
        return entries / (time.monotonic() - began), (cpu_seconds(nodes.processes.values()) - cpu) * 1e6 / entries


def compare(loads, rounds):
    """Runs loads in turns, and prints their medians with the median ratio to the first one."""
    results = [[load() for load in loads.values()] for _ in range(rounds)]
    for position, name in enumerate(loads):
        rate, cpu = (statistics.median(result[position][figure] for result in results) for figure in (0, 1))
        ratio = statistics.median(result[position][0] / result[0][0] for result in results)
        print(f"{name}: {rate:,.0f} entries/s, ratio {ratio:.2f}, {cpu:.1f} µs of CPU time in the nodes")


def cost(stack):
    store = Seaweed(stack)
    flags = {
        "appends without an archive": [],
        "with a directory": [f"--archive={temporary_folder(stack)}"],
        "with SeaweedFS": [f"--archive={store.url}", *store.flags],
    }
    clusters = {name: Nodes(stack, 3, *flags).start_all() for name, flags in flags.items()}

    def load(nodes):
        # The uploads and checkpoints of the previous cluster must not count for this one.
        time.sleep(1.5)
        return fill(nodes, "large", 500_000)

    compare({name: lambda nodes=nodes: load(nodes) for name, nodes in clusters.items()}, 7)


def restore(stack):
    store = Seaweed(stack)
    nodes = Nodes(stack, 3, f"--archive={store.url}", *store.flags).start_all()
    leader = nodes.health()["leader_id"]
    fill(nodes, "small", 1_000)
    fill(nodes, "large", 1_500_000)
    first_index = int(nodes.metric(leader, 'log_index{position="applied"}'))
    lags = []
    with ThreadPoolExecutor() as threads:
        filling = threads.submit(fill, nodes, "large", 8_500_000)
        while not filling.done():
            lags.append(nodes.metric(leader, "archive_lag_seconds"))
            time.sleep(0.07)
    p99 = statistics.quantiles(lags, n=100)[98]
    print(f"lag at {filling.result()[0]:,.0f} entries/s: median {statistics.median(lags):.2f} s, p99 {p99:.2f} s")
    nodes.call("DEL", "small")
    with timed("history of one stream beside 10 million entries"):
        [event] = nodes.cli("history", "small")
    with timed("its recovery"):
        nodes.cli("recover", "small", "--before-index", event["at"]["log_index"])
    print(f"peak memory of the nodes in MiB: {[memory_mib(process, 'VmHWM') for process in nodes.processes.values()]}")
    nodes.kill()
    for what, flags in [("1.5 million entries from the log", ["--index", first_index]), ("10 million entries", [])]:
        with timed(f"restore of {what}"):
            run("MILLSTREAM_NODE", *Nodes(stack, 1).restore_arguments(store.url, *store.flags, *flags))


MEASUREMENTS = {measurement.__name__: measurement for measurement in (cost, restore)}

if __name__ == "__main__":
    for name in sys.argv[1:] or MEASUREMENTS:
        with ExitStack() as stack:
            MEASUREMENTS[name](stack)
