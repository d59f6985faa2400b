"""A test case with three nodes, and the programs that run.sh has prepared in LANGUAGES_WORK.

Each program takes a role, the endpoints and a stream. `produce` appends each line of its input as the field `order`, and prints
the ids in the same order. `work` consumes the group `billing`. It fails each delivery of an order that ends with "declined", and
the first one of an order that ends with "busy". Otherwise it prints the order and acknowledges it.
"""

import os
import signal
import subprocess
import tempfile
import unittest
from contextlib import ExitStack, contextmanager
from pathlib import Path

import launcher
from cases import Case
from checker import MAX_DELIVERIES
from nodes import Nodes
from support import wait_for

ROOT = Path(__file__).resolve().parents[3]
WORK = Path(os.environ["LANGUAGES_WORK"])
COMMANDS = {path.stem: path.read_text().splitlines() for path in sorted(WORK.glob("*.command"))}
ORDERLY_CHANGES = ("transferred", "stopped")


class GrpcNodes(Nodes):
    @property
    def endpoints(self):
        return self.dev.endpoints.split(",")

    @contextmanager
    def fault(self, kind, node):
        """Also applies one of `ORDERLY_CHANGES`."""
        if kind == "transferred":
            self.dev.do(f"cluster transfer {node % 3 + 1} --timeout=60s")
            yield
        elif kind == "stopped":
            os.kill(self.dev.pid(node), signal.SIGTERM)
            wait_for(f"the end of node {node}", lambda: self.dev.pid(node) is None)
            yield
            self.dev.do("dev heal")
        else:
            with super().fault(kind, node):
                yield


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
