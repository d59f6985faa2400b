"""Fills the disks of real nodes on loopback. Each node has its own ext4 in a temporary file. Needs Linux, root and mkfs.ext4.

deletions      fills the disks with ten interleaved streams, and deletes a tenth in several ways. Each time, appends must resume,
               and half as much must fit again. Then trims nearly everything
other-program  takes all free space at the first start, during checkpoints, and at a restart. The nodes must wait
"""

import argparse
import ctypes
import errno
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import launcher
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

MIB = 1 << 20
STREAMS = [f"stream-{number}" for number in range(10)]
QUEUES = STREAMS[::2]
DEFAULT_RESERVE_MIB = 256
CLONE_NEWNS = 0x20000
# The disks count as full when appends are refused for this long. A node also refuses them while it frees space.
REFUSED_SECONDS = 3


class Nodes:
    """A cluster on small disks, and the entries that it must have."""

    def __init__(self, stack, folder, options, engine):
        self.folder = folder
        self.options = options
        self.cluster = launcher.Cluster(stack, folder, options.nodes)
        self.flags = [f"--engine={engine}"]
        if options.reserve:
            self.flags += [f"--log-reserve-bytes={options.reserve}MiB", f"--log-segment-bytes={options.reserve // 4}MiB"]
        self.disks = [folder / f"disk-{node}" for node in self.cluster.ids]
        for node, disk in enumerate(self.disks, 1):
            mount(stack, disk, options.size)
            (disk / "data").mkdir(mode=0o700)
            (folder / f"node-{node}").symlink_to(disk / "data")
        self.processes = []
        port = self.cluster.resp_ports[1]
        self.client = redis.Redis(launcher.HOST, port, socket_timeout=60, protocol=2, retry=Retry(NoBackoff(), 0))
        self.ids = {stream: [] for stream in STREAMS}
        self.next_id = 1

    def start(self):
        self.processes = [self.cluster.start(node, *self.flags) for node in self.cluster.ids]

    def kill(self):
        for process in self.processes:
            assert process.poll() is None, "a node has ended"
            process.kill()
            process.wait()

    def log(self, node=1):
        return (self.folder / f"node-{node}.log").read_text()

    def until(self, what, check):
        deadline = time.monotonic() + 90 + self.options.size / 10
        while True:
            assert all(process.poll() is None for process in self.processes), f"a node has ended before: {what}"
            try:
                if check():
                    return
            except redis.RedisError:
                pass
            assert time.monotonic() < deadline, f"no success in time: {what}; {self.describe()}"
            time.sleep(0.1)

    def count(self):
        return sum(map(len, self.ids.values()))

    def describe(self):
        free = [shutil.disk_usage(disk).free // MIB for disk in self.disks]
        return f"{self.count() * self.options.entry_bytes // MIB} MiB of entries, {free} MiB free"

    def body(self, number):
        return random.Random(number).randbytes(self.options.entry_bytes)

    def append(self):
        """Sends about 1 MiB, and returns whether an entry was acknowledged."""
        numbers = range(self.next_id, self.next_id + max(10, MIB // self.options.entry_bytes))
        self.next_id = numbers.stop
        pipeline = self.client.pipeline(transaction=False)
        for number in numbers:
            pipeline.xadd(STREAMS[number % 10], {"body": self.body(number)}, id=f"{number}-0")
        before = self.count()
        for number, reply in zip(numbers, pipeline.execute(raise_on_error=False), strict=True):
            if not isinstance(reply, Exception):
                self.ids[STREAMS[number % 10]].append(number)
        return before < self.count()

    def append_while_accepted(self):
        while self.append():
            pass
        return self.count()

    def fill(self, count_min):
        """Appends until the streams have at least that many entries, and the disks are full."""
        self.until(f"space for {count_min} entries", lambda: count_min <= self.append_while_accepted())
        accepted_at = time.monotonic()
        while time.monotonic() < accepted_at + REFUSED_SECONDS:
            if self.append():
                accepted_at = time.monotonic()
            else:
                time.sleep(0.3)

    def trim(self, stream, count):
        self.client.xtrim(stream, minid=self.ids[stream][count - 1] + 1, approximate=False)
        del self.ids[stream][:count]

    def verify(self):
        """Reads all acknowledged entries after a crash."""
        self.kill()
        self.start()
        self.until("a restart", lambda: self.client.exists(*STREAMS))
        for stream, ids in self.ids.items():
            for at in range(0, len(ids), 200):
                expected = ids[at : at + 200]
                found = dict(self.client.xrange(stream, expected[0], expected[-1]))
                for number in expected:
                    assert found.get(b"%d-0" % number) == {b"body": self.body(number)}, f"{stream} has lost {number}"

    def take_space(self):
        for disk in self.disks:
            with (disk / "other").open("ab") as file:
                step = 1 << 30
                while step >= 4096:
                    try:
                        os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, step)
                    except OSError as error:
                        if error.errno != errno.ENOSPC:
                            raise
                        step //= 8

    def return_space(self):
        for disk in self.disks:
            (disk / "other").unlink()


def isolate_mounts():
    # In its own namespace, no mount outlives this program.
    if not (shutil.which("mkfs.ext4") and Path("/dev/loop-control").exists()) or ctypes.CDLL(None).unshare(CLONE_NEWNS):
        print("skipped: needs root, loop devices and mkfs.ext4")
        sys.exit(77)
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)


def mount(stack, path, size_mib):
    image = path.with_suffix(".ext4")
    with image.open("wb") as file:
        file.truncate(size_mib * MIB)
    path.mkdir()
    subprocess.run(["mkfs.ext4", "-q", "-m0", "-b4096", "-N1024", image], check=True)
    subprocess.run(["mount", "-o", "loop", image, path], check=True)
    stack.callback(subprocess.run, ["umount", "--lazy", path], check=True)


def trim_all_streams(nodes):
    for stream, ids in nodes.ids.items():
        nodes.trim(stream, len(ids) // 10)


def delete_one_stream(nodes):
    stream = max(set(STREAMS) - set(QUEUES), key=lambda stream: len(nodes.ids[stream]))
    nodes.client.delete(stream)
    nodes.ids[stream].clear()


def drain_two_queues(nodes):
    count = nodes.count() // 20
    for stream in sorted(QUEUES, key=lambda stream: len(nodes.ids[stream]))[-2:]:
        for left in range(count, 0, -100):
            [(_, entries)] = nodes.client.xreadgroup("workers", "ada", {stream: ">"}, count=min(left, 100))
            nodes.client.execute_command("XACKDEL", stream, "workers", "IDS", len(entries), *dict(entries))
        del nodes.ids[stream][:count]


def make_up_for_a_late_log_segment(nodes):
    """If the log takes a segment just when a small disk fills up, the manual demands up to 64 MiB more than a tenth."""
    data_bytes = nodes.count() * nodes.options.entry_bytes
    free_bytes = min(shutil.disk_usage(disk).free for disk in nodes.disks)
    missing_bytes = (nodes.options.reserve or DEFAULT_RESERVE_MIB) * MIB - free_bytes
    # Free segments of the store explain up to 32 MiB.
    if data_bytes >= 1024 * MIB or missing_bytes <= 32 * MIB:
        return
    print(f"  the log has taken a part of the reserve: {nodes.describe()}")
    for stream, ids in nodes.ids.items():
        nodes.trim(stream, len(ids) // 10 + len(ids) * 64 * MIB // data_bytes)
    nodes.fill(nodes.count() + 1)


def deletions(nodes):
    nodes.start()
    nodes.until("the first append", nodes.append)
    for stream in QUEUES:
        nodes.client.xgroup_create(stream, "workers", id=0, mkstream=True)
    nodes.fill(1)
    make_up_for_a_late_log_segment(nodes)
    capacity = nodes.count()
    print(f"  full: {nodes.describe()}")
    for delete in [trim_all_streams, delete_one_stream, drain_two_queues] * nodes.options.cycles:
        before = nodes.count()
        delete(nodes)
        deleted_at, after = time.monotonic(), nodes.count()
        nodes.until(f"an append after {delete.__name__}", nodes.append)
        seconds = time.monotonic() - deleted_at
        # The second bound shows that losses do not add up.
        nodes.fill(max((before + after) // 2, capacity * 9 // 10))
        print(f"  {delete.__name__}: resumed after {seconds:.1f} s; full again: {nodes.describe()}")
    nodes.verify()
    for stream, ids in nodes.ids.items():
        nodes.trim(stream, len(ids) * 9 // 10)
    nodes.until("space after a large trim", lambda: nodes.append() and capacity // 8 < nodes.count())
    nodes.verify()
    for node in nodes.cluster.ids:
        waits = [line for line in nodes.log(node).splitlines() if "store waits" in line or "log waits" in line]
        assert not waits, f"the reserve was used up: {waits}"


def take_space_during_a_checkpoint(nodes):
    """Returns whether a write to the store had to wait."""

    def store_blocks():
        return sum(path.stat().st_blocks for path in nodes.disks[0].glob("data/state/*/*/*db"))

    def take_when_the_store_grows():
        before, deadline = store_blocks(), time.monotonic() + 20
        while store_blocks() <= before and time.monotonic() < deadline:
            time.sleep(0.001)
        nodes.take_space()
        time.sleep(2)
        nodes.return_space()

    with ThreadPoolExecutor() as pool:
        taking = pool.submit(take_when_the_store_grows)
        while not taking.done():
            nodes.append()
            time.sleep(0.05)
        taking.result()
    return "a write to the state store waits" in nodes.log()


def other_program(nodes):
    nodes.take_space()
    nodes.start()
    nodes.until("a start that waits", lambda: "the start waits" in nodes.log())
    nodes.return_space()
    nodes.until("the first append", nodes.append)

    nodes.until("a write that waits", lambda: take_space_during_a_checkpoint(nodes))
    nodes.until("an append after the wait", nodes.append)

    nodes.kill()
    for disk in nodes.disks:
        # A start would free their space.
        for spare in disk.glob("data/wal/*.spare"):
            spare.unlink()
    nodes.take_space()
    known = len(nodes.log())
    nodes.start()

    def waits_or_serves():
        nodes.take_space()
        return any(text in nodes.log()[known:] for text in ["the start waits", "is up"])

    nodes.until("a restart without space", waits_or_serves)
    nodes.return_space()
    nodes.until("an append after the restart", nodes.append)
    nodes.verify()
    assert "corrupt" not in nodes.log()


def main():
    tests = {"deletions": deletions, "other-program": other_program}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size", type=int, default=2000, help="MiB of each disk (default: 2000)")
    parser.add_argument("--reserve", type=int, help="MiB of the reserve (default: that of the node)")
    parser.add_argument("--nodes", type=int, default=1, help="default: 1")
    parser.add_argument("--cycles", type=int, default=1, help="repetitions of the deletions (default: 1)")
    parser.add_argument("--entry-bytes", type=int, default=5000, help="default: 5000")
    parser.add_argument("--engine", choices=["sled", "redb"], help="default: both")
    parser.add_argument("--test", choices=tests, help="default: both")
    options = parser.parse_args()
    isolate_mounts()
    for engine in [options.engine] if options.engine else ["sled", "redb"]:
        for test in [options.test] if options.test else tests:
            print(f"{test} on {engine}")
            with tempfile.TemporaryDirectory(prefix="millstream-disks-") as folder, ExitStack() as stack:
                nodes = Nodes(stack, Path(folder), options, engine)
                try:
                    tests[test](nodes)
                except BaseException:
                    for node in nodes.cluster.ids:
                        print(f"node {node}:", *nodes.log(node).splitlines()[-20:], sep="\n", file=sys.stderr)
                    raise
    print("passed")


if __name__ == "__main__":
    main()
