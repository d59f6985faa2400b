"""What `millstream bug-report` collects, and what it must leave out."""

import contextlib
import unittest
from unittest import mock

import launcher
from servers import Nodes, eventually, temporary_folder


class BugReportTest(unittest.TestCase):
    def knows_both_members(self, nodes: Nodes) -> bool:
        """Whether node 1 has the client addresses of the two other nodes."""
        return str(nodes.call("INFO", "replication")).count(f",address={launcher.HOST}:") == 2

    def test_a_report_has_all_running_nodes_and_no_secret_or_entry(self) -> None:
        stack = self.enterContext(contextlib.ExitStack())
        folder = temporary_folder(stack)
        (folder / "secret").write_text("CONFIDENTIAL-secret-of-the-cluster")
        keys = {"AWS_ACCESS_KEY_ID": "CONFIDENTIAL-id", "AWS_SECRET_ACCESS_KEY": "CONFIDENTIAL-key"}
        self.enterContext(mock.patch.dict(launcher.ENVIRONMENT, keys))
        archive = ["--archive=s3://bucket", f"--archive-endpoint=http://{launcher.HOST}:{launcher.free_port()}"]
        nodes = Nodes(stack, 3, f"--cluster-secret-file={folder}/secret").start_all()
        # Only a cluster with data accepts writes while its store does not answer.
        nodes.call("SET", "started", 1)
        nodes.kill()
        nodes.flags += tuple(archive)
        nodes.start_all("degraded")
        # A new cluster is also degraded before its members have registered. Until then, a report cannot tell that an endpoint
        # without an answer is a member, and lists both.
        eventually("the addresses of all members", lambda: self.knows_both_members(nodes))
        nodes.call("XADD", "orders", "*", "CONFIDENTIAL-field", "CONFIDENTIAL-value")
        nodes.call("ACL", "SETUSER", "worker", "on", ">CONFIDENTIAL-password")
        nodes.call("EVAL", "redis.log(redis.LOG_WARNING, 'CONFIDENTIAL-message')", 0)
        for request in [("AUTH", "CONFIDENTIAL-password", "worker"), ("EVAL", "return {err='CONFIDENTIAL error'}", 0)]:
            with self.assertRaisesRegex(Exception, "WRONGPASS|CONFIDENTIAL"):
                nodes.call(*request)

        self.assertEqual(nodes.cli("bug-report", folder / "all")[0]["missing"], [])
        text = (folder / "all").read_text()
        self.assertEqual([line for line in text.splitlines() if "CONFIDENTIAL" in line], [])
        for part in ["millstream-node is up", "(hidden)", "redis_version:", "millstream_build_info{", ": status ====="]:
            self.assertEqual(text.count(part), 3, part)
        self.assertIn("a script has logged a message", text)
        nodes.cli("bug-report", folder / "all", code=2)

        nodes.kill(2, 3)
        self.assertEqual(len(nodes.cli("bug-report", folder / "one", code=1)[0]["missing"]), 2)
        self.assertEqual((folder / "one").read_text().count("millstream-node is up"), 1)
