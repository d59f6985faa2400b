"""The archive in a real S3 server, used through the programs."""

import os
import shlex
import signal
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from threading import Event

import launcher
from servers import SECRET, Nodes, Seaweed, eventually, run


@contextmanager
def load(nodes, node):
    """Appends to the stream `orders` in a thread, and yields the growing list of the acknowledged ids."""
    ids, stop = [], Event()

    def append():
        with nodes.redis(node) as redis:
            while not stop.wait(0.002):
                ids.append(redis.call("XADD", "orders", "*", "n", len(ids)))

    with ThreadPoolExecutor() as threads:
        appending = threads.submit(append)
        try:
            yield ids
        finally:
            stop.set()
            appending.result()


def writes_continue(ids):
    count = len(ids)
    eventually("writes continue", lambda: count + 200 < len(ids))


def ids_of(nodes, stream="orders"):
    return [entry[0] for entry in nodes.call("XRANGE", stream, "-", "+")]


class ArchiveTest(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(ExitStack())
        self.store = Seaweed(self.stack)

    def cluster(self, count):
        return Nodes(self.stack, count, f"--archive={self.store.url}", *self.store.flags).start_all()

    def test_a_standby_gets_all_writes_although_the_store_and_the_leader_are_killed(self):
        nodes = self.cluster(3)
        standby = Nodes(self.stack, 1, f"--standby-of={self.store.url}", *self.store.flags).start_all()
        leader = nodes.health()["leader_id"]
        with load(nodes, leader % 3 + 1) as ids:
            writes_continue(ids)
            self.store.kill()
            nodes.wait_for_problem("the log cannot be archived")
            standby.wait_for_problem("the standby cannot follow")
            eventually("the lag", lambda: nodes.metric(leader, "archive_lag_seconds") > 2)
            nodes.kill(leader)
            writes_continue(ids)
            nodes.start_node(leader)
            self.store.start()
            writes_continue(ids)
        nodes.wait_until("healthy")
        eventually("the standby has all entries", lambda: ids_of(standby) == ids)
        self.assertGreater(nodes.cli("archive", "verify", "--all")[0]["digests_compared"], 0)
        # `cluster health` asks every node. This command asks one, which learns of the leader's recovery with its next probe.
        eventually("a status without problems", lambda: not nodes.cli("archive", "status", code=None)[0]["problems"])
        self.assertEqual(len(nodes.cli("archive", "status")[0]["windows"]), 1)

        nodes.kill()
        self.store.kill()
        self.assertTrue(standby.cli("cluster", "release", "--yes")[0]["was_standby"])
        ids.append(eventually("the new cluster", lambda: standby.call("XADD", "orders", "*", "n", "last")))
        self.assertEqual(ids_of(standby), ids)

    def test_a_key_of_another_database_is_recovered_by_its_text_form(self):
        nodes = self.cluster(1)
        key, copy = "millstream://3/orders", "millstream://3/copy"
        nodes.cli("append", key, "n=1")
        entries = nodes.cli("range", key)
        self.assertEqual(len(entries), 1)
        for selection in [[key], ["--match", "millstream://3/ord*"]]:
            nodes.call("FLUSHALL")
            event = nodes.cli("history", key)[-1]
            self.assertEqual((event["key"], event["database"]), ("orders", 3))
            point = ["--before-index", str(event["at"]["log_index"])]
            [copied] = nodes.cli("recover", key, *point, "--as", copy)
            self.assertEqual((copied["key"], copied["database"]), ("copy", 3))
            nodes.cli("recover", *selection, "--merge", *point)
            self.assertEqual([nodes.cli("range", name) for name in (key, copy)], [entries, entries])

    def test_a_mistake_is_undone_for_one_stream_and_for_the_cluster(self):
        nodes = self.cluster(1)
        with load(nodes, 1) as ids:
            self.store.set_secret("wrong")
            nodes.wait_for_problem("SignatureDoesNotMatch")
            self.store.set_secret(SECRET)
            writes_continue(ids)
        nodes.wait_until("healthy")
        # Because of this expiry, the restored node is held.
        nodes.call("EXPIRE", "orders", 3600)
        time.sleep(1.1)
        before = time.strftime("%H:%M:%S")
        time.sleep(0.5)
        nodes.call("FLUSHALL")

        [event] = nodes.cli("history", "orders")
        self.assertEqual((event["command"], event["removed"], event["user"]), ("flushall", len(ids), "default"))
        self.assertIn(f'address="{event["address"]}" protocol="redis" command="flushall"', nodes.logs())
        self.assertTrue(event["address"].startswith("127.0.0.1:"))
        self.assertNotIn(SECRET, nodes.logs())
        nodes.cli(*shlex.split(event["recover"])[1:])
        nodes.cli("recover", "orders", "--before", before, "--as", "copy")
        self.assertEqual((ids_of(nodes), ids_of(nodes, "copy")), (ids, ids))

        backup = nodes.folder / "backup"
        nodes.cli("backup", backup)
        nodes.cli("archive", "verify", backup)
        backup.write_bytes(backup.read_bytes()[:-1])
        nodes.cli("archive", "verify", backup, code=1)
        cluster_id = nodes.cli("archive", "status")[0]["cluster_id"]
        nodes.kill()

        restored = Nodes(self.stack, 1)
        arguments = restored.restore_arguments(self.store.url, *self.store.flags, "--before", before)
        self.interrupt(arguments, restored.folder)
        self.assertIn("and so does the digest", run("MILLSTREAM_NODE", *arguments)[0])
        restored.start_all("degraded").wait_for_problem("the node is held")
        self.assertEqual((restored.call("KEYS", "*"), ids_of(restored)), (["orders"], ids))
        restored.cli("cluster", "release")
        self.assertEqual(restored.call("DEL", "orders"), 1)

        self.store.filer("DELETE", self.store.objects(f"{cluster_id}/log")[-2])
        _, error = run("MILLSTREAM_NODE", "archive", "verify", self.store.url, *self.store.flags, code=1)
        self.assertRegex(error, r"are missing .* can be restored is log index \d+")

    def interrupt(self, arguments, folder):
        """Kills a restore that has begun to write. The store is stopped between the looks, so that it cannot finish."""
        process = launcher.start(self.stack, [os.environ["MILLSTREAM_NODE"], *arguments], folder / "restore.txt")
        while not any(folder.glob("node-1*")):
            self.assertIsNone(process.poll())
            self.store.process.send_signal(signal.SIGCONT)
            time.sleep(0.001)
            self.store.process.send_signal(signal.SIGSTOP)
        process.kill()
        process.wait()
        self.store.process.send_signal(signal.SIGCONT)
