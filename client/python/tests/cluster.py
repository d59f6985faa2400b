"""The cluster that test.sh starts, and faults of its nodes."""

import asyncio
import logging
import os
import signal
import socket
import subprocess
import time
import unittest
from contextlib import contextmanager
from pathlib import Path

import grpc
from millstream import AsyncClient, Backoff, Client, Options, Policy
from millstream.admin.v1 import cluster_service_pb2

ENDPOINTS = os.environ["MILLSTREAM_ENDPOINTS"].split(",")
PROGRAMS = Path(os.environ["PROGRAMS"])
ROOT = Path(__file__).resolve().parents[3]
FOLDER = Path(os.environ["CLUSTER_DIR"])
NODES = (1, 2, 3)
# Only a failing test waits this long.
PATIENCE = 30
NO_PAUSE = Backoff(0, 0)

logging.getLogger("millstream").addHandler(logging.NullHandler())


def until(condition):
    deadline = time.monotonic() + PATIENCE
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition did not become true"
        time.sleep(0.02)
    return value


async def eventually(condition):
    return await asyncio.to_thread(until, condition)


def unused_address():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"127.0.0.1:{listener.getsockname()[1]}"


def leader_known_to(node):
    with grpc.insecure_channel(ENDPOINTS[node - 1], [("grpc.use_local_subchannel_pool", 1)]) as channel:
        try:
            status = channel.unary_unary("/millstream.admin.v1.ClusterService/GetStatus")(b"", timeout=2)
            return cluster_service_pb2.GetStatusResponse.FromString(status).leader_id
        except grpc.RpcError:
            return 0


def leader():
    """Waits until all nodes know the same leader."""
    return until(lambda: len(known := {leader_known_to(node) for node in NODES}) == 1 and known.pop())


def follower():
    return leader() % len(NODES) + 1


def starting_at(node):
    return ENDPOINTS[node - 1 :] + ENDPOINTS[: node - 1]


def staying_at(node):
    """Endpoints among which a client does not recognise the leader's address."""
    return [endpoint.replace("127.0.0.1", "localhost") for endpoint in starting_at(node)]


def process_id(node):
    return int((FOLDER / f"{node}.pid").read_text())


@contextmanager
def killed(node):
    os.kill(process_id(node), signal.SIGKILL)
    try:
        yield
    finally:
        until(lambda: not (FOLDER / f"{node}.pid").exists())
        (FOLDER / f"{node}.start").touch()
        leader()


@contextmanager
def frozen(*nodes):
    processes = [process_id(node) for node in nodes]
    for process in processes:
        os.kill(process, signal.SIGSTOP)
    try:
        yield
    finally:
        for process in processes:
            os.kill(process, signal.SIGCONT)


class Case(unittest.IsolatedAsyncioTestCase):
    """Gives each test a blocking client, and a stream with the group `g`."""

    def setUp(self):
        self.stream = self.id()
        self.dead = f"{self.stream}:dead"
        self.client = self.connect()
        self.client.create_group(self.stream, "g")

    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)

    def connect(self, node=1, timeout=PATIENCE):
        client = Client(Options(endpoints=starting_at(node), timeout=timeout))
        self.addCleanup(client.close)
        return client

    def connect_async(self, node=1, timeout=PATIENCE, stays=False):
        client = AsyncClient(Options(endpoints=staying_at(node) if stays else starting_at(node), timeout=timeout))
        self.addAsyncCleanup(client.close)
        return client

    def set_policy(self, lease=60, backoff=NO_PAUSE, **settings):
        self.client.set_policy(self.stream, "g", Policy(lease=lease, backoff=backoff, **settings))

    def info(self):
        return self.client.get_policy(self.stream, "g")

    def fill(self, count):
        return [self.client.append(self.stream, {"n": str(number)}) for number in range(count)]

    def numbers(self):
        return [int(entry.text("n")) for entry in self.client.range(self.stream)]

    def start(self, *command, **settings):
        process = subprocess.Popen(command, text=True, **settings)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process
