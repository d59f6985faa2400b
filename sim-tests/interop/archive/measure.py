"""Prints the figures on the archive in docs/performance.md. Three nodes, the client and the store share this machine."""

import os
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path

from servers import Nodes, Seaweed, encode, eventually, run, temporary_folder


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


def replay(nodes, entries, request):
    """Reads pages of 1,000 entries without decoding them. `request` gets the last id. Returns the same as `fill`."""
    with nodes.redis() as redis:
        cpu, began, last = cpu_seconds(nodes.processes.values()), time.monotonic(), "0"
        for _ in range(entries // 1_000):
            redis.socket.sendall(encode(*request(last)))
            page = b""
            while page.count(b"\nf\r") < 1_000 or page[-108:-102] != b"$100\r\n":
                page += redis.reader.read1()
                assert page.startswith(b"*1"), page[:200]
            last = page.rsplit(b"\r\n", 7)[1].decode()
        return entries / (time.monotonic() - began), (cpu_seconds(nodes.processes.values()) - cpu) * 1e6 / entries


def tail_latencies(nodes, stream, is_done):
    """The milliseconds from an append until a group at the end has read it."""
    latencies = []
    with nodes.redis() as redis:
        while not is_done():
            began = time.monotonic()
            redis.call("XADD", stream, "*", "f", "v")
            assert redis.call("XREADGROUP", "GROUP", "tail", "c", "NOACK", "STREAMS", stream, ">")
            latencies.append(1_000 * (time.monotonic() - began))
            time.sleep(0.005)
    return latencies


def offload(stack):
    store = Seaweed(stack)
    nodes = Nodes(stack, 3, f"--archive={store.url}", *store.flags).start_all()
    streams, entries = ("local", "offloaded"), 2_000_000
    for stream in streams:
        fill(nodes, stream, 500_000)
    nodes.cli("offload", "offloaded", "--keep-bytes=32MiB")

    def rest():
        eventually("the uploads", lambda: nodes.cli("offload", "offloaded")[0]["local_bytes"] < 48 << 20)
        time.sleep(1.5)

    def appends(stream):
        return fill(nodes, stream, 1_000_000)

    def by_range(stream):
        return replay(nodes, entries, lambda last: ["XRANGE", stream, f"({last}", "+", "COUNT", 1_000])

    def by_group(stream):
        nodes.call("XGROUP", "CREATE", stream, "replay", 0)
        request = ["XREADGROUP", "GROUP", "replay", "c", "COUNT", 1_000, "NOACK", "STREAMS", stream, ">"]
        result = replay(nodes, entries, lambda _: request)
        nodes.call("XGROUP", "DESTROY", stream, "replay")
        return result

    for load, rounds in [(appends, 5), (by_range, 3), (by_group, 3)]:
        compare({f"{load.__name__}, {name}": lambda name=name, load=load: rest() or load(name) for name in streams}, rounds)
    for stream in streams:
        rest()
        nodes.call("XGROUP", "CREATE", stream, "tail", "$")
        with ThreadPoolExecutor() as threads:
            replaying = threads.submit(by_group, stream)
            percentiles = statistics.quantiles(tail_latencies(nodes, stream, replaying.done), n=100)
            replaying.result()
        print(f"a group at the end during a replay, {stream}: median {percentiles[49]:.0f} ms, p99 {percentiles[98]:.0f} ms")
    rest()
    follower = nodes.health()["leader_id"] % 3 + 1
    nodes.call("XRANGE", "offloaded", "-", "+", "COUNT", 1, node=follower)
    time.sleep(1)
    print("downloads for one old entry:", nodes.metric(follower, 'events_total{event="offload_downloaded"}'))


def backlog(stack):
    """A group reads local entries from the disk, while other clients append."""
    nodes = Nodes(stack, 3).start_all()
    fill(nodes, "large", 2_000_000)
    nodes.call("XGROUP", "CREATE", "large", "slow", 0)
    term, latencies = nodes.metric(1, "term"), []
    with ThreadPoolExecutor() as threads, nodes.redis() as redis:
        filling = threads.submit(fill, nodes, "large", 8_000_000)
        while not filling.done():
            began = time.monotonic()
            redis.call("XREADGROUP", "GROUP", "slow", "c", "COUNT", 100, "NOACK", "STREAMS", "large", ">")
            latencies.append(1_000 * (time.monotonic() - began))
    p99, elections = statistics.quantiles(latencies, n=100)[98], nodes.metric(1, "term") - term
    print(f"reads of a backlog: p99 {p99:.0f} ms, longest {max(latencies):.0f} ms, {elections:.0f} elections")
    print(f"appends meanwhile: {filling.result()[0]:,.0f} entries/s")


def undo(stack):
    """The recovery of 1,000 keys and of one beside a million entries, and then the merge of those entries."""
    store = Seaweed(stack)
    nodes = Nodes(stack, 3, f"--archive={store.url}", *store.flags).start_all()
    redis, entries = stack.enter_context(nodes.redis()), 1_000_000
    fill(nodes, "large", entries)

    def delete(*keys):
        """Returns the flag for the undo. `history` also waits for the upload, which must not count."""
        redis.call("DEL", *keys)
        return f"--before-index={nodes.cli('history', keys[0])[-1]['at']['log_index']}"

    def recovery_seconds(count, command, *arguments):
        keys = [f"{command}:{count}:{number}" for number in range(count)]
        redis.socket.sendall(b"".join(encode(command, key, *arguments) for key in keys))
        for _ in keys:
            redis.reply()
        point, began = delete(*keys), time.monotonic()
        [undone] = nodes.cli("recover", "--all", "--merge", point)
        assert undone["recovered"] == count, undone
        return time.monotonic() - began

    for kind, request in {"hashes": ["HSET", "f", "v"], "streams": ["XADD", "*", "f", "v"]}.items():
        rounds = [[recovery_seconds(count, *request) for count in (1, 1_000)] for _ in range(3)]
        one, many = map(statistics.median, zip(*rounds, strict=True))
        print(f"recovery of {kind}: one in {one:.2f} s, 1,000 in {many:.2f} s, ratio {many / one:.2f}")

    point, delays = delete("large"), {"other": [], "large": []}
    redis.call("XADD", "large", "*", "f", "v")
    with ThreadPoolExecutor() as threads, timed("merge of a million entries"):
        merging = threads.submit(nodes.cli, "recover", "large", "--merge", point)
        while not merging.done():
            for stream, seconds in delays.items():
                began = time.monotonic()
                redis.call("XADD", stream, "*", "f", "v")
                seconds.append(time.monotonic() - began)
                time.sleep(0.002)
        merging.result()
    assert redis.call("XLEN", "large") == entries + 1 + len(delays["large"])
    print(f"longest append meanwhile: {max(delays['other']):.3f} s to another stream, {max(delays['large']):.3f} s to that one")


MEASUREMENTS = {measurement.__name__: measurement for measurement in (cost, restore, offload, backlog, undo)}

if __name__ == "__main__":
    for name in sys.argv[1:] or MEASUREMENTS:
        with ExitStack() as stack:
            MEASUREMENTS[name](stack)
