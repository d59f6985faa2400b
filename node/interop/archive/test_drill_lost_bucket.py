"""The first site is lost with its bucket. Each site has its own S3 server and keys, and the buckets have the same name."""

import unittest
from contextlib import ExitStack

from application import Application
from servers import Nodes, Seaweed, eventually

SECRETS = ("secret-of-the-first-site", "secret-of-the-second-site", "secret-that-is-wrong")


def offload_more(nodes, application):
    """Appends large entries until the jobs up to now are in a segment."""
    application.wait_for_progress()
    length = nodes.call("XLEN", "orders")
    for _ in range(50):
        nodes.call("XADD", "orders", "*", "padding", "x" * 128_000)
    eventually("a segment", lambda: nodes.cli("offload", "orders")[0]["offloaded_entries"] >= length)


class LostBucketDrill(unittest.TestCase):
    def test_a_standby_of_three_nodes_keeps_the_offloaded_entries(self):
        stack = self.enterContext(ExitStack())
        first, second = Seaweed(stack, SECRETS[0]), Seaweed(stack, SECRETS[1])
        cluster = Nodes(stack, 1, f"--archive={first.url}", *first.flags).start_all()
        application = Application(stack, cluster.resp_ports.values())
        cluster.cli("offload", "orders", "--keep-bytes=1MiB")
        offload_more(cluster, application)

        second.set_secret(SECRETS[2])
        standby = Nodes(stack, 3, f"--standby-of={first.location}", f"--archive={second.location}&region=eu-west-1")
        standby.start_all("degraded")
        standby.wait_for_problem("cannot use its future archive")
        standby.wait_for_problem("copies of the offloaded entries")
        messages = str(standby.health())
        second.set_secret(SECRETS[1])
        standby.wait_until("healthy")

        # The loss follows as soon as the standby has applied the record of a new segment.
        offload_more(cluster, application)
        application.pause_workers()
        safe = set(application.acknowledged.copy())
        cluster.call("SET", "marker", 1)
        eventually("the marker", lambda: all(standby.call("GET", "marker", node=node) for node in standby.ids))
        first.kill()
        cluster.kill()
        self.assertEqual(len(standby.call("XRANGE", "orders", "-", "+", "COUNT", 5)), 5)

        standby.cli("cluster", "release", "--yes")
        at_risk = application.acknowledged.keys() - safe
        application.move_to(standby.resp_ports.values())
        application.check(may_be_lost=at_risk)
        standby.wait_until("healthy")
        standby.cli("archive", "verify", "--all")
        for secret in SECRETS:
            self.assertNotIn(secret, messages + standby.logs())
