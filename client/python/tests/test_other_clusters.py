"""A client stays with its cluster."""

import os
from unittest import mock

import millstream as m
from cluster import ENDPOINTS, PROGRAMS, Case
from millstream import testing


class OtherClusters(Case):
    def test_no_call_reaches_an_unrelated_cluster_among_the_endpoints(self) -> None:
        self.set_policy()
        with mock.patch.dict(os.environ, MILLSTREAM_NODE=str(PROGRAMS / "millstream-node")), testing.node() as own:
            client = m.Client(m.Options(endpoints=[own, ENDPOINTS[0]], timeout=2))
            self.addCleanup(client.close)
            client.range(self.stream)
        for call in (
            lambda: client.range(self.stream),
            lambda: client.append(self.stream, {"n": "1"}),
            lambda: client.append(self.stream, {"n": "2"}, key="2"),
            m.Consumer(client, self.stream, "g", print).run,
        ):
            with self.assertRaisesRegex(m.UnavailableError, f"{ENDPOINTS[0]}: this node belongs to another cluster"):
                call()
        self.assertEqual(self.numbers(), [])

    def test_a_worker_learns_its_cluster_without_a_warning(self) -> None:
        self.set_policy()
        self.fill(1)
        consumer = m.Consumer(self.connect(), self.stream, "g", lambda _: consumer.stop())
        with self.assertNoLogs("millstream", "WARNING"):
            consumer.run()
        self.assertEqual(self.info().in_flight, 0)
