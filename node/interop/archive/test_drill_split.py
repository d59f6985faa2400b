"""The procedure of docs/operations/split.md, while applications write to both halves. `shop` stays, and `mail` moves."""

import unittest
from contextlib import ExitStack
from http import HTTPStatus
from itertools import pairwise
from pathlib import PurePosixPath
from urllib.error import HTTPError

from application import Application
from servers import Nodes, RedisError, Seaweed, eventually
from test_drill_sites import endpoints, start, stop, wait_for_standby
from test_offload import value

PASSWORD = "password-of-the-test"
# So short that the segments of the deleted halves leave the archives during the drill.
WINDOW = "--archive-window=20s"
# The ids of the entries of an offloaded stream, which fill three segments.
OFFLOADED = range(1, 101)
SEGMENTS = 3


def create_half(nodes: Nodes, half: str) -> None:
    """Creates a user, and the state that a copy of the entries would lose."""
    nodes.cli("users", "set", half, "on", f">{PASSWORD}", f"~{half}:*", "+@all", "-@dangerous")
    jobs = f"{half}:jobs"
    with nodes.redis() as redis:
        redis.call("XKEYFIELD", jobs, "customer", "MKSTREAM")
        redis.call("XCFGSET", jobs, "IDMP-DURATION", 86_400)
        redis.call("XCAPACITY", jobs, "MAXLEN", 1_000)
        redis.call("XGROUP", "QUEUE", jobs, "slow", "LEASE", 3_600_000)
        redis.call("XADD", jobs, "IDMP", "producer", "first", "*", "customer", "alice")
        redis.call("XREADGROUP", "GROUP", "slow", "worker", "STREAMS", jobs, ">")
        redis.call("XSCHEDULE", "ADD", jobs, "DELAY", 3_600_000, "customer", "bob")
        redis.call("XSCHEDULE", "REPEAT", f"{half}:ticks", "each", "CRON", "* * * * * *", "a", 1)
        redis.call("HSET", f"{half}:settings", "language", "en")
        for number in OFFLOADED:
            redis.call("XADD", f"{half}:history", number, half, value(number))


def describe_half(nodes: Nodes, half: str) -> dict[str, object]:
    jobs = f"{half}:jobs"
    with nodes.redis() as redis:
        return {
            "repeated append": redis.call("XADD", jobs, "IDMP", "producer", "first", "*", "customer", "alice"),
            "entries of a key": redis.call("XHISTORY", jobs, "alice"),
            "capacity": redis.call("XINFO", "CAPACITY", jobs),
            "policy": redis.call("XINFO", "POLICY", jobs, "slow"),
            "pending entries": redis.call("XPENDING", jobs, "slow"),
            "scheduled entries": redis.call("XSCHEDULE", "LIST", jobs),
            "hash": redis.call("HGETALL", f"{half}:settings"),
        }


def delete_half(nodes: Nodes, half: str) -> None:
    nodes.call("DEL", *nodes.call("KEYS", f"{half}:*"))


def cluster_id(nodes: Nodes) -> str:
    return nodes.cli("archive", "status", code=None)[0]["cluster_id"]


class SplitDrill(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())
        self.store = Seaweed(self.stack)

    def site(self, name: str, *flags: str, count: int = 3) -> Nodes:
        return Nodes(self.stack, count, f"--archive={self.store.url}/{name}", WINDOW, *self.store.flags, *flags).start_all()

    def application(self, nodes: Nodes, half: str, stream: str) -> Application:
        ports = nodes.resp_ports.values()
        application = Application(self.stack, ports, f"{half}:{stream}", interval=0.05, username=half, password=PASSWORD)
        application.wait_for_progress()
        return application

    def segments(self, folder: str) -> set[str]:
        try:
            return {PurePosixPath(path).name for path in self.store.objects(f"{folder}/segments")}
        except HTTPError as error:
            # SeaweedFS has no empty folders.
            if error.code == HTTPStatus.NOT_FOUND:
                return set()
            raise

    def offload(self, nodes: Nodes, half: str, folder: str) -> set[str]:
        """Returns the names of the new segments."""
        earlier = self.segments(folder)
        nodes.cli("offload", f"{half}:history", "--keep-age=1h")
        eventually("the segments", lambda: nodes.metric(1, "offloaded_segments") == len(earlier) + SEGMENTS)
        return self.segments(folder) - earlier

    def assert_has_only(self, nodes: Nodes, half: str, description: dict[str, object]) -> None:
        self.assertEqual({key.split(":")[0] for key in nodes.call("KEYS", "*:*")}, {half})
        self.assertEqual(describe_half(nodes, half), description)

        self.assertEqual(nodes.metric(1, "offloaded_segments"), SEGMENTS)
        history = eventually("the offloaded entries", lambda: nodes.call("XRANGE", f"{half}:history", "-", "+"))
        # The message of assertEqual would have many megabytes.
        self.assertTrue(history == [[f"{number}-0", [half, value(number)]] for number in OFFLOADED])

        length = nodes.call("XLEN", f"{half}:ticks")
        eventually("a further tick", lambda: nodes.call("XLEN", f"{half}:ticks") > length)
        # The last fields are the planned time and the missed ticks.
        ticks = [(int(fields[-3]), int(fields[-1])) for _, fields in nodes.call("XRANGE", f"{half}:ticks", "-", "+")]
        for (earlier, _), (planned, missed) in pairwise(ticks):
            self.assertEqual(planned, earlier + 1000 * (missed + 1), ticks)

    def assert_refuses(self, nodes: Nodes, half: str) -> None:
        for node in nodes.ids:
            with nodes.redis(node) as redis:
                redis.call("AUTH", half, PASSWORD)
                for request in (["XADD", f"{half}:jobs", "*", "a", 1], ["XLEN", f"{half}:jobs"]):
                    with self.assertRaisesRegex(RedisError, "^NOPERM"):
                        redis.call(*request)

    def test_a_split_under_traffic_with_offloaded_streams(self) -> None:
        follow_first = f"--standby-of={self.store.url}/first"
        first = self.site("first")
        first_id = cluster_id(first)
        segments, descriptions = {}, {}
        for half in ("shop", "mail"):
            create_half(first, half)
            segments[half] = self.offload(first, half, f"first/{first_id}")
            descriptions[half] = describe_half(first, half)
        shop = self.application(first, "shop", "orders")
        mail = self.application(first, "mail", "outbox")
        # The operator forgets this one, so it keeps trying at the first cluster.
        stale = self.application(first, "mail", "newsletters")
        # The standby that the first cluster has for the loss of its site.
        spare = self.site("spare", follow_first, count=1)

        # 1. Start a standby.
        second = self.site("second", follow_first)

        # 2. Divide the cluster.
        shop.longest_pause = mail.longest_pause = 0
        first.cli("users", "set", "mail", "resetkeys")
        [switched] = first.cli("cluster", "switch", "--to", endpoints(second))
        first.cli("cluster", "release", "--force")
        second.cli("cluster", "accept", "both-sites")

        # 3. Move the clients.
        second.cli("users", "set", "shop", "resetkeys")
        second.cli("users", "set", "mail", "~mail:*")
        mail.move_to(second.resp_ports.values())
        shop.wait_for_progress()
        mail.wait_for_progress()
        print(f"\npause of the switch: {switched['pause_ms'] / 1000:.1f} s")
        print(f"for the producer that stays: {shop.longest_pause:.1f} s; for the one that moves: {mail.longest_pause:.1f} s")

        # 4. Delete the other half.
        first.wait_until("healthy")
        second.wait_until("healthy")
        delete_half(first, "mail")
        delete_half(second, "shop")

        # In the end, each segment exists only in the folder of the cluster that needs it.
        remaining = {
            f"first/{first_id}": segments["shop"],
            f"second/{switched['cluster_id']}": segments["mail"],
            f"second/standby-{first_id}": set(),
        }
        eventually("the sweeps", lambda: all(self.segments(folder) == names for folder, names in remaining.items()), 300)

        # A restart empties the caches of segments. Neither cluster may take the other for its replacement.
        for nodes in (second, first):
            stop(nodes)
            start(nodes).wait_until("healthy")
        stop(second)
        second.flags = tuple(flag for flag in second.flags if flag != follow_first)
        start(second).wait_until("healthy")

        self.assert_has_only(first, "shop", descriptions["shop"])
        self.assert_has_only(second, "mail", descriptions["mail"])
        self.assert_refuses(first, "mail")
        self.assert_refuses(second, "shop")
        self.assertTrue(any(error.startswith("NoPermissionError") for error in stale.errors.copy()), stale.errors)
        stale.move_to(second.resp_ports.values())
        for application in (shop, mail, stale):
            application.check()
        wait_for_standby(spare, first)
        for nodes in (first, second, spare):
            nodes.wait_until("healthy")
