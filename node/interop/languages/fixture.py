"""A test case with three nodes, and the programs that run.sh has prepared in LANGUAGES_WORK.

Each program takes a role, the endpoints and a stream. `produce` appends each line of its input as the field `order`, and prints
the ids in the same order. `work` consumes the group `billing`. It fails each delivery of an order that ends with "declined", and
the first one of an order that ends with "busy". Otherwise it prints the order and acknowledges it.
"""

import os
import subprocess
import tempfile
import threading
import unittest
from contextlib import ExitStack, contextmanager
from pathlib import Path

import grpc
import launcher
from cases import Case
from checker import MAX_DELIVERIES
from millstream.admin.v1.cluster_service_pb2 import TransferLeaderRequest
from millstream.admin.v1.cluster_service_pb2_grpc import ClusterServiceStub
from nodes import Nodes

ROOT = Path(__file__).resolve().parents[3]
WORK = Path(os.environ["LANGUAGES_WORK"])
COMMANDS = {path.stem: path.read_text().splitlines() for path in sorted(WORK.glob("*.command"))}
ORDERLY_CHANGES = ("transferred", "stopped")


class GrpcNodes(Nodes):
    @property
    def endpoints(self):
        return [f"{launcher.HOST}:{port}" for port in self._cluster.grpc_ports.values()]

    @contextmanager
    def fault(self, kind, node):
        """Also applies one of `ORDERLY_CHANGES`."""
        self._repaired = threading.Event()
        try:
            if kind == "transferred":
                with grpc.insecure_channel(self.endpoints[node - 1]) as channel:
                    ClusterServiceStub(channel).TransferLeader(TransferLeaderRequest(node_id=node % 3 + 1), timeout=60)
                yield
            elif kind == "stopped":
                self.processes[node].terminate()
                self.processes[node].wait(60)
                # This only keeps the node down, and starts it afterwards.
                with super().fault("killed", node):
                    yield
            else:
                with super().fault(kind, node):
                    yield
        finally:
            self._repaired.set()

    def _is_blocked(self, *connection):
        # A long partition blocks hundreds of connections. If their threads polled, they would starve the healthy ones.
        if super()._is_blocked(*connection):
            self._repaired.wait()
        return False


class ClusterCase(unittest.TestCase):
    """The tests of a class share a cluster. `redis` is a Redis client of its first node."""

    @classmethod
    def setUpClass(cls):
        cls.folder = Path(tempfile.mkdtemp(prefix=f"{cls.__name__}-", dir=WORK))
        cls.start_nodes(cls.enterClassContext(ExitStack()))

    @classmethod
    def start_nodes(cls, stack):
        cls.nodes = GrpcNodes(stack, cls.folder, Case("standalone", clients=()))
        cls.nodes.leader()
        cls.redis = cls.nodes.admin[1]

    def create_group(self, stream, lease_ms):
        self.redis.xgroup_create(stream, "billing", "0", mkstream=True)
        policy = ["LEASE", lease_ms, "BACKOFF", 10, 100, "MAXDELIVERIES", MAX_DELIVERIES, "DEADLETTER", f"{stream}:dead"]
        self.redis.execute_command("XGROUP", "POLICY", stream, "billing", *policy)

    def is_settled(self, stream):
        [group] = self.redis.xinfo_groups(stream)
        return group["pending"] == 0 and group["lag"] == 0

    def start(self, language, role, stream, endpoints=None):
        """Starts a program with pipes for its input and output, until the end of the test."""
        command = [*COMMANDS[language], role, ",".join(endpoints or self.nodes.endpoints), stream]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        return launcher.start(self.enterContext(ExitStack()), command, self.folder / f"{language}-{role}.log", **pipes)
