"""The rows of docs/guide/networks.md. A row may return a measurement for the table."""

import signal
import socket
import sys
import time

import grpc
from launcher import HOST
from millstream.v1.stream_service_pb2 import ReadRequest
from millstream.v1.stream_service_pb2_grpc import StreamServiceStub
from servers import PROXY_TIMEOUT, Nodes, SlowLink, start_proxy
from support import check
from trial import WORK, NotApplicable, equal

# The body of the largest entry that a node accepts by default.
LARGEST = (1 << 20) - len("job" + "sent" + "body")


def slow_link(trial):
    """1 Mbit/s: the largest entry is appended and read"""
    link = SlowLink(trial.stack, trial.nodes.port)
    variables = {"MILLSTREAM_ENDPOINTS": link.endpoint, "SLOW_LINK": "1"}
    trial.run("send", 1, LARGEST, 30, **variables).succeed()
    equal([len(fields["body"]) for _, fields in trial.redis.xrange(trial.stream)], [LARGEST], "the stored bodies")
    equal([line.text for line in trial.run("read", 30, **variables).succeed().output], [str(LARGEST)], "the read bodies")
    check(all(LARGEST < count < 1.1 * LARGEST for count in link.passed.values()), f"the entry has not passed once: {link.passed}")


def slow_backlog(trial):
    """1 Mbit/s: three such entries with a lease of 10 s"""
    link, jobs = SlowLink(trial.stack, trial.nodes.port), ["big1", "big2", "big3"]
    trial.create_group(lease=10)
    trial.add(*jobs, body="x" * LARGEST)
    worker = trial.work(concurrency=len(jobs), MILLSTREAM_ENDPOINTS=link.endpoint, SLOW_LINK="1")
    worker.wait_for_ends(*jobs, seconds=90)
    trial.expect_success(worker)
    equal(sorted(start[1:] for start in worker.starts), [(name, 1, LARGEST) for name in jobs], "the deliveries")
    check(link.passed["down"] > len(jobs) * LARGEST, "the entries have not passed the link")


def own_node(trial):
    trial.nodes = trial.team.once("node", lambda: Nodes(trial.team.stack, trial.team.folder))


def notice_frozen_node(trial, worker, seconds):
    """The worker must report within that time, and continue afterwards."""
    node = trial.nodes.processes[1]

    def freeze():
        node.send_signal(signal.SIGSTOP)
        return time.monotonic()

    frozen_at = trial.team.together("freeze", freeze)
    [report, *_] = worker.wait_for("a report", lambda: [line for line in worker.errors if line.time > frozen_at], 30)
    trial.team.together("continue", lambda: node.send_signal(signal.SIGCONT))
    trial.add("after")
    worker.wait_for_ends("after")
    check(report.time - frozen_at < seconds, f"the worker has noticed the frozen node after {report.time - frozen_at:.1f} s")
    return f"{report.time - frozen_at:.1f} s"


def frozen(trial):
    """a frozen node is noticed"""
    own_node(trial)
    trial.create_group(lease=30)
    trial.add("before")
    worker = trial.work()
    trial.expect_success(worker)
    # The clients promise 3 or 4 s. The rest is for a loaded machine.
    return notice_frozen_node(trial, worker, 5.5)


def behind_proxy(trial, name):
    own_node(trial)
    team = trial.team
    usual = team.once("usual", lambda: start_proxy(team.stack, team.folder, name, trial.nodes, is_usual=True))
    shipped = team.once("shipped", lambda: start_proxy(team.stack, team.folder, name, trial.nodes, is_usual=False))
    trial.create_group(lease=5)
    trial.add(f"long sleep={2 * PROXY_TIMEOUT + 4}")
    worker = trial.work(MILLSTREAM_ENDPOINTS=usual)
    worker.wait_for_starts(1)

    sent = f"{trial.stream}:sent"
    # Stubs have no producer, and append the entries one by one.
    count, size = (20, 100_000) if trial.client == "stubs" else (1000, 3000)
    trial.start([*trial.command, "send", sent, count, size, 30], MILLSTREAM_ENDPOINTS=usual).succeed()
    trial.start([*trial.command, "send", sent, 1, LARGEST, 30], MILLSTREAM_ENDPOINTS=shipped).succeed()
    equal(trial.redis.xlen(sent), count + 1, "the number of stored entries")
    if trial.client == "stubs":
        request = ReadRequest(streams=[{"stream": sent, "new_entries": True}], wait={"seconds": PROXY_TIMEOUT + 3})
        with grpc.insecure_channel(usual, [("grpc.enable_http_proxy", 0)]) as channel:
            [result] = StreamServiceStub(channel).Read(request, timeout=60).streams
        equal(list(result.entries), [], "the result of a long wait")

    trial.expect_success(worker)
    # A library would hide a broken call by connecting again.
    equal((worker.deliveries, worker.stderr), ([("long", 1)], ""), "the deliveries and the worker's reports")
    return notice_frozen_node(trial, worker, PROXY_TIMEOUT + 4)


def haproxy(trial):
    """HAProxy: a long job, large batches, the largest entry; a frozen node"""
    return behind_proxy(trial, "haproxy")


def nginx(trial):
    """nginx: the same"""
    return behind_proxy(trial, "nginx")


def http_proxy(trial):
    """http_proxy: not used for loopback, and named in errors"""
    if trial.client == "stubs":
        raise NotApplicable("the gRPC library decides")
    # The port is taken, and refuses connections.
    refusing = trial.stack.enter_context(socket.socket())
    refusing.bind((HOST, 0))
    proxy = f"{HOST}:{refusing.getsockname()[1]}"
    variables = {"http_proxy": f"http://{proxy}", "https_proxy": f"http://{proxy}"}
    for host in (HOST, "localhost"):
        trial.run("send", 1, 1, 10, MILLSTREAM_ENDPOINTS=f"{host}:{trial.nodes.port}", **variables).succeed()
    equal(trial.redis.xlen(trial.stream), 2, "the number of stored entries")
    if trial.client in ("python", "node"):
        # Only the proxy would look up this name.
        producer = trial.run("send", 1, 1, 3, MILLSTREAM_ENDPOINTS="stream.invalid:7420", **variables)
        last = producer.errors[-1].text if producer.finish() != 0 else "none"
        check(proxy in last and "proxy" in last, f"the error does not name the proxy: {last}")


def old_worker(trial):
    """a worker of 0.5.0 ignores heartbeats"""
    old = WORK / "0.5.0"
    commands = {
        "python": [sys.executable, old / "client/interop/languages/programs/with_library.py"],
        "stubs": ["node", old / "client/examples/node/main.mjs"],
    }
    if trial.client not in commands:
        raise NotApplicable("only the Python library and the example for plain Node.js are tested; they need no build")
    trial.create_group(lease=30)
    command = [*commands[trial.client], "work", trial.nodes.endpoints, trial.stream]
    worker = trial.start(command, PYTHONPATH=f"{old}/client/python/src")
    trial.add("first", order="1 tea")
    trial.expect_success(worker)
    # The time of two heartbeats.
    time.sleep(7)
    trial.add("second", order="2 tea")
    trial.expect_success(worker)
    worker.wait_for("the second order", lambda: len(worker.output) >= 2)
    equal(([line.text for line in worker.output], worker.stderr), (["1 tea", "2 tea"], ""), "the orders and the worker's reports")
