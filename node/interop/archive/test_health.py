"""What the command line reports and declares when a procedure is not finished."""

import os
import shutil
import signal
import unittest
from contextlib import ExitStack

import launcher
from launcher import HOST
from servers import Nodes, eventually, temporary_folder


class HealthTest(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = self.enterContext(ExitStack())

    def test_keep_accepts_the_smaller_size_only_if_all_named_nodes_vote(self) -> None:
        nodes = Nodes(self.stack, 3).start_all()
        first, second, third = (f"{HOST}:{nodes.peer_ports[node]}" for node in nodes.ids)
        nodes.cli("cluster", "transfer", 1)
        nodes.cli("cluster", "remove", 3, "--yes")
        nodes.kill(3)
        nodes.cli("cluster", "keep", first, second, third, "--yes")
        nodes.wait_for_problem("has had 3 voters, and now has 2")
        self.assertEqual(nodes.metric(1, 'problems{kind="voters"}'), 1)
        nodes.cli("cluster", "keep", first, "--yes")
        nodes.kill(2)
        self.assertEqual(nodes.health()["problems"], [])

    def test_an_interrupted_switch_says_that_no_site_accepts_writes(self) -> None:
        archive, copy = temporary_folder(self.stack), temporary_folder(self.stack) / "copy"
        first = Nodes(self.stack, 1, f"--archive={archive}").start_all()
        first.call("SET", "key", 1)
        first.cli("archive", "verify")
        # This standby has everything except the stop of the writes, so the switch waits for it.
        first.processes[1].send_signal(signal.SIGSTOP)
        shutil.copytree(archive, copy)
        first.processes[1].send_signal(signal.SIGCONT)
        second = Nodes(self.stack, 1, f"--standby-of={copy}").start_all()
        output = first.folder / "switch.txt"
        sites = [f"--endpoints={HOST}:{first.grpc_ports[1]}", "cluster", "switch", f"--to={HOST}:{second.grpc_ports[1]}"]
        switch = launcher.start(self.stack, [os.environ["MILLSTREAM_CLI"], *sites], output)
        eventually("the stop of the writes", lambda: first.metric(1, "held") == 1)
        switch.send_signal(signal.SIGINT)
        self.assertEqual(switch.wait(60), 130)
        self.assertIn("NO SITE ACCEPTS WRITES. Repeat this command, or abort", output.read_text())
        first.cli("cluster", "switch", "--abort")
        self.assertEqual(first.call("INCR", "key"), 2)
