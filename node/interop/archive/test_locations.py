"""The copies of a standby, an empty cluster, and the flags of a restore, with archives in directories."""

import shutil
import unittest
from contextlib import ExitStack

from servers import Nodes, RedisError, eventually, run, temporary_folder

WINDOW = "--archive-window=10s"


def offload(nodes, stream):
    """Creates a stream of 50 entries, with one segment."""
    for _ in range(50):
        nodes.call("XADD", stream, "*", "f", "x" * 128_000)
    nodes.cli("offload", stream, "--keep-bytes=1MiB")
    eventually("a segment", lambda: nodes.cli("offload", stream)[0]["segments"] == 1)


class LocationsTest(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(ExitStack())
        self.first, self.second = temporary_folder(self.stack), temporary_folder(self.stack)

    def cluster(self, *flags, health="healthy"):
        return Nodes(self.stack, 1, f"--archive={self.first}", *flags).start_all(health)

    def standby(self):
        return Nodes(self.stack, 1, f"--standby-of={self.first}", f"--archive={self.second}", WINDOW).start_all()

    def copies(self):
        # A copy that is still being written has a temporary name.
        return sorted(path for path in self.second.glob("standby-*/segments/0*") if "#" not in path.name)

    def test_copies_are_deleted_after_their_originals_and_after_the_release(self):
        cluster, standby = self.cluster(WINDOW), self.standby()
        offload(cluster, "kept")
        offload(cluster, "deleted")
        eventually("both copies", lambda: len(self.copies()) == 2)
        kept, deleted = self.copies()
        cluster.call("DEL", "deleted")
        eventually("the deletion of one copy", lambda: self.copies() == [kept])
        self.assertEqual(list(self.first.glob(f"*/segments/{deleted.name}")), [])

        cluster.kill()
        shutil.rmtree(self.first)
        standby.cli("cluster", "release", "--yes")
        eventually("the deletion of the rest", lambda: not self.copies() and not any(self.second.glob("standbys/*")))
        self.assertEqual(len(standby.call("XRANGE", "kept", "-", "+")), 50)
        standby.cli("archive", "verify", "--all")

    def test_health_counts_the_segments_without_a_copy(self):
        cluster, standby = self.cluster(), self.standby()
        offload(cluster, "lost")
        offload(cluster, "intact")
        eventually("both copies", lambda: len(self.copies()) == 2)
        lost, intact = self.copies()
        [original] = self.first.glob(f"*/segments/{lost.name}")
        hidden = original.rename(self.first / "hidden")
        intact.unlink()
        lost.unlink()
        standby.wait_for_problem("no copy of 1 of 2 segments")
        eventually("the other copy", intact.exists)
        hidden.rename(original)
        standby.wait_until("healthy")
        self.assertEqual(self.copies(), [lost, intact])

    def test_an_empty_cluster_is_held_and_replaces_no_backup(self):
        earlier = self.cluster()
        [status] = earlier.cli("archive", "status")
        backup = earlier.folder / "daily.backup"
        earlier.cli("backup", backup)
        earlier.cli("backup", "--force", backup)
        content = backup.read_bytes()
        earlier.kill()
        empty = self.cluster(health="degraded")
        empty.wait_for_problem(f"is empty, but {self.first} has the archive of cluster {status['cluster_id']}")
        with self.assertRaisesRegex(RedisError, "^READONLY"):
            empty.call("SET", "key", 1)
        self.assertEqual(empty.metric(1, "empty_start"), 1)
        self.assertEqual(empty.cli("cluster", "accept", "empty-start"), [{"accepted": True}])
        self.assertEqual(empty.metric(1, "empty_start"), 0)
        empty.wait_until("healthy")
        self.assertEqual(empty.call("SET", "key", 1), "OK")
        empty.cli("backup", "--force", backup, code=2)
        self.assertEqual(backup.read_bytes(), content)

    def test_a_restore_ends_before_an_index_and_warns_about_the_future(self):
        cluster = self.cluster()
        cluster.call("XADD", "orders", "*", "f", "v")
        cluster.call("DEL", "orders")
        index = cluster.cli("history", "orders")[0]["at"]["log_index"]

        def restore(*flags, code=0):
            return run("MILLSTREAM_NODE", *Nodes(self.stack, 1).restore_arguments(self.first, *flags), code=code)

        self.assertIn(f"restored 1 key up to log index {index - 1} ", restore(f"--before-index={index}")[0])
        self.assertIn("the latest point", restore(f"--before-index={index + 1000}", code=2)[1])
        self.assertIn("is in the future", restore("--before=2200-01-01T00:00Z")[1])
        self.assertNotIn("warning", restore("--before=1ms")[1])
