"""Three teams share three nodes on loopback, and the team `shop` makes one mistake in each run. Needs Linux, root and mkfs.ext4.

The teams are created by the commands in docs/operations/teams.md. With those limits, the other two must get no error and wait
at most 0.3 s, and `millstream top` must name `shop` first. One of them uses Redis at the node of `shop`, which is the leader,
and one gRPC at a follower.
"""

import argparse
import json
import os
import re
import resource
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import full_disk
import launcher
import millstream
import mistakes
import redis

WAIT_MAX = 0.3
# The smallest cluster in which the manual allows three such quotas.
DISK_MIB = 1536
MEMORY_BYTES = 256 << 20
MANUAL = Path(__file__).parents[3] / "docs/operations/teams.md"


class Cluster:
    def __init__(self, stack, folder, has_small_disks):
        self.folder = folder
        self.nodes = launcher.Cluster(stack, folder, 3)
        for node in self.nodes.ids:
            if has_small_disks:
                disk = folder / f"disk-{node}"
                full_disk.mount(stack, disk, DISK_MIB)
                (disk / "data").mkdir(mode=0o700)
                (folder / f"node-{node}").symlink_to(disk / "data")
            self.nodes.start(node, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024)))
        health = self.shell("until millstream cluster health >health.json 2>/dev/null; do sleep 0.2; done; cat health.json")
        self.leader = json.loads(health)["leader_id"]
        with redis.Redis(launcher.HOST, self.nodes.resp_ports[self.leader]) as admin:
            admin.config_set("maxmemory", MEMORY_BYTES, "scheduled-max-bytes", MEMORY_BYTES)

    def shell(self, script):
        environment = launcher.ENVIRONMENT | {
            "PATH": f"{Path(os.environ['MILLSTREAM_CLI']).parent}:{os.environ['PATH']}",
            "MILLSTREAM_ENDPOINTS": ",".join(f"{launcher.HOST}:{port}" for port in self.nodes.grpc_ports.values()),
        }
        return subprocess.check_output(["bash", "-ec", script], cwd=self.folder, env=environment, text=True, timeout=90)

    def add_team(self, name, has_limits):
        """Returns its password."""
        commands = MANUAL.read_text().split("```sh\n")[1].split("```")[0].replace("shop", name)
        self.shell(commands if has_limits else re.sub(r"max-\S+=\S+|millstream quota .*", "", commands))
        return (self.folder / f"{name}-password").read_text().strip()

    def busiest_user(self):
        updates = self.shell("millstream top --iterations 2 --output json || true").splitlines()
        users = json.loads(updates[-1]).get("users") if updates else None
        return users[0]["user"] if users else "no answer"


def redis_calls(client):
    def work():
        for _, entries in client.xreadgroup("g", "worker", {"mail:jobs": ">"}):
            client.xack("mail:jobs", "g", *(entry_id for entry_id, _ in entries))

    client.xgroup_create("mail:jobs", "g", mkstream=True)
    return [
        lambda: client.xadd("mail:jobs", {"a": "b"}),
        lambda: client.set("mail:value", "x"),
        lambda: client.pipeline().xadd("mail:jobs", {"a": "b"}).incr("mail:count").execute(),
        lambda: client.eval("#!lua\nreturn redis.call('INCR', KEYS[1])", 1, "mail:count"),
        lambda: client.execute_command("XSCHEDULE", "ADD", "mail:later", "DELAY", 3_600_000, "a", "x" * 500),
        work,
        lambda: (client.connection_pool.disconnect(), client.get("mail:value")),
    ]


def measure(calls, done):
    """Returns the seconds of each call, and the errors."""
    waits, errors = [], []
    while True:
        for call in calls:
            began = time.monotonic()
            try:
                call()
            except (redis.RedisError, millstream.MillstreamError) as error:
                errors.append(str(error))
            waits.append(time.monotonic() - began)
            if done.wait(0.02):
                return waits, errors


def sync(folder):
    """Stores a byte on the disk that all nodes share."""
    with (folder / "probe").open("ab", buffering=0) as file:
        file.write(b"x")
        os.fdatasync(file)


def await_quiet_disk(folder):
    """Waits until no sync has taken 50 ms for 5 s, but at most a minute. Syncs stall while a disk frees the last run's files."""
    end = time.monotonic() + 60
    while time.monotonic() < end:
        done = threading.Event()
        threading.Timer(5, done.set).start()
        waits, _ = measure([lambda: sync(folder)], done)
        if max(waits) < 0.05:
            return


def run(stack, folder, mistake, has_limits):
    """Prints a row, and returns whether the other teams were protected."""
    await_quiet_disk(folder)
    cluster = Cluster(stack, folder, has_small_disks=mistake == "never-trimmed")
    shop, mail, crm = (cluster.add_team(name, has_limits) for name in ["shop", "mail", "crm"])
    resp_port, grpc_ports = cluster.nodes.resp_ports[cluster.leader], cluster.nodes.grpc_ports
    follower = f"{launcher.HOST}:{grpc_ports[cluster.leader % 3 + 1]}"
    library = stack.enter_context(millstream.Client(millstream.Options(endpoints=follower, user="crm", password=crm)))
    library.append("crm:events", {"a": "b"})
    teams = [redis_calls(mistakes.connect(resp_port, "mail", mail)), [lambda: library.append("crm:events", {"a": "b"})]]

    pool, done = stack.enter_context(ThreadPoolExecutor()), threading.Event()
    stack.callback(done.set)
    measurements = [pool.submit(measure, calls, done) for calls in teams]
    # It excuses nothing, but shows whether a long wait was that of the disk.
    syncs = pool.submit(measure, [lambda: sync(folder)], done)
    command = [sys.executable, "-B", mistakes.__file__, mistake, resp_port, grpc_ports[cluster.leader], shop]
    process = launcher.start(stack, command, folder / "shop.log", stdout=subprocess.PIPE, stderr=None)
    result = process.stdout.readline().decode().strip()
    named = cluster.busiest_user()
    time.sleep(3)
    assert process.poll() is None, "the mistake has ended"
    process.kill()
    done.set()

    waits = [wait for measured in measurements for wait in measured.result()[0]]
    errors = [error for measured in measurements for error in measured.result()[1]]
    times = [f"{1000 * statistics.median(waits):.1f}", f"{1000 * max(waits):.0f}", f"{1000 * max(syncs.result()[0]):.0f}"]
    failures = f"{len(errors)}: {errors[0][:50]}" if errors else "0"
    print("|", " | ".join([mistake, "yes" if has_limits else "no", *times, failures, named, result[:70]]), "|")
    return not errors and max(waits) <= WAIT_MAX and (named == "shop" or mistake == "none")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mistake", action="append", choices=mistakes.MISTAKES, help="default: all")
    parser.add_argument("--compare", action="store_true", help="also make each mistake without limits")
    options = parser.parse_args()
    full_disk.isolate_mounts()
    times = "median wait, ms | longest wait, ms | longest sync of the disk, ms"
    print(f"| mistake | limits | {times} | errors of the others | first in top | shop gets |")
    failed = []
    for mistake in options.mistake or mistakes.MISTAKES:
        for has_limits in [False, True] if options.compare else [True]:
            with tempfile.TemporaryDirectory(prefix="millstream-teams-") as folder, ExitStack() as stack:
                if not run(stack, Path(folder), mistake, has_limits) and has_limits:
                    failed.append(mistake)
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")
    print("passed")


if __name__ == "__main__":
    main()
