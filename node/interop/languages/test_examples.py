"""What the examples with generated stubs promise beyond the scenario."""

import re
import subprocess
import textwrap
import time
import unittest

import launcher
from cases import Case
from fixture import COMMANDS, ROOT, ClusterCase, GrpcNodes
from support import wait_for

EXAMPLES = [name for name in COMMANDS if name in ("java", "node")]


@unittest.skipUnless(EXAMPLES, "no example is selected")
class Examples(ClusterCase):
    def workers(self, prefix, lease_ms):
        """Starts each worker on a stream of its own, and returns them by stream."""
        for name in EXAMPLES:
            self.create_group(f"{prefix}-{name}", lease_ms)
        return {f"{prefix}-{name}": self.start(name, "work", f"{prefix}-{name}") for name in EXAMPLES}

    def test_a_repeated_order_is_stored_once_also_from_another_program(self):
        outputs = {self.start(name, "produce", "repeated").communicate("1 tea\n1 tea\n", 60)[0] for name in EXAMPLES}
        [(entry_id, fields)] = self.redis.xrange("repeated")
        self.assertEqual((outputs, fields), ({f"{entry_id}\n" * 2}, {"order": "1 tea"}))

    def test_a_worker_without_its_group_ends(self):
        for name in EXAMPLES:
            self.assertEqual(self.start(name, "work", "missing").wait(60), 1, name)
            self.assertRegex((self.folder / f"{name}-work.log").read_text(), "NotFound|NOT_FOUND")

    def test_a_handler_may_take_longer_than_the_lease(self):
        # The handler blocks until the test reads the order, which does not fit into a pipe.
        order = "x" * 500_000
        workers = self.workers("slow", lease_ms=2000)
        for stream in workers:
            self.redis.xadd(stream, {"order": order})
        wait_for("the deliveries", lambda: all(self.redis.xpending(stream, "billing")["pending"] for stream in workers))
        time.sleep(3)
        for stream, worker in workers.items():
            [pending] = self.redis.xpending_range(stream, "billing", "-", "+", 10)
            self.assertEqual(pending["times_delivered"], 1, stream)
            self.assertEqual(len(worker.stdout.readline()), len(order) + 1)
        wait_for("the acknowledgements", lambda: all(map(self.is_settled, workers)))

    def test_a_worker_continues_whichever_node_is_killed(self):
        workers = self.workers("killed", lease_ms=2000)

        def fail_one_entry():
            for stream in workers:
                self.redis.xadd(stream, {"note": "empty"})
            wait_for("the dead letters", lambda: all(map(self.is_settled, workers)))

        fail_one_entry()
        for node in self.nodes.admin:
            self.redis = self.nodes.admin[node % 3 + 1]
            with self.nodes.fault("killed", node):
                wait_for("a leader", lambda n=node: self.redis.info("replication").get("millstream_leader_id", 0) not in (0, n))
                fail_one_entry()
            self.nodes.leader()
        for stream in workers:
            reasons = [fields["dead-letter-reason"].split(": ")[-1] for _, fields in self.redis.xrange(f"{stream}:dead")]
            self.assertEqual(reasons, ["no order"] * 4)

    def test_the_manual_shows_the_code_of_the_example(self):
        [producer] = re.findall(r"```java\n(.*?)```", (ROOT / "docs/guide/grpc.md").read_text(), re.DOTALL)
        self.assertIn(textwrap.indent(producer, "    "), (ROOT / "client/examples/consume-java/Producer.java").read_text())


@unittest.skipUnless("java" in EXAMPLES, "Java is not selected")
class SecureJava(ClusterCase):
    @classmethod
    def start_nodes(cls, stack):
        cls.nodes = GrpcNodes(stack, cls.folder, Case("standalone", clients=(), is_secure=True))
        cls.nodes.leader()

    def produce(self, password):
        variables = {"MILLSTREAM_TLS_CA": self.nodes.ca, "MILLSTREAM_USER": "admin", "MILLSTREAM_PASSWORD": password}
        command = [*COMMANDS["java"], "produce", ",".join(self.nodes.endpoints), "orders"]
        environment = launcher.ENVIRONMENT | variables
        return subprocess.run(command, input="1 tea\n", env=environment, capture_output=True, text=True, timeout=90)

    def test_tls_and_login(self):
        self.assertIn("UNAUTHENTICATED", self.produce("wrong").stderr)
        accepted = self.produce(self.nodes.password)
        self.assertEqual(self.nodes.admin[1].xrange("orders"), [(accepted.stdout.strip(), {"order": "1 tea"})], accepted.stderr)
