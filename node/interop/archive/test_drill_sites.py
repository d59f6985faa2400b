"""The procedures of docs/operations/standby.md and the restore of backup.md, while an application runs."""

import os
import pty
import shutil
import signal
import subprocess
import time
import unittest
from contextlib import ExitStack
from functools import cache
from itertools import pairwise

import launcher
from application import Application
from launcher import HOST
from servers import Nodes, RedisError, Seaweed, eventually, run


@cache
def store():
    return Seaweed(unittest.enterModuleContext(ExitStack()))


def endpoints(nodes):
    return ",".join(f"{HOST}:{port}" for port in nodes.grpc_ports.values())


def start(nodes, *ids):
    for node in ids or nodes.ids:
        nodes.start_node(node)
    return nodes


def stop(nodes):
    for process in nodes.processes.values():
        process.terminate()
    for process in nodes.processes.values():
        process.wait()


def wait_for_standby(standby, nodes):
    """Returns when each node of the standby has all that the cluster has acknowledged."""
    mark = str(eventually("a write", lambda: nodes.call("INCR", "mark")))
    eventually("the standby follows", lambda: all(standby.call("GET", "mark", node=node) == mark for node in standby.ids))


class Sites(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(ExitStack())

    def url(self, site):
        return f"{store().url}/{self._testMethodName}/{site}"

    def site(self, name, *flags, count=3):
        return Nodes(self.stack, count, f"--archive={self.url(name)}", *store().flags, *flags)

    def application(self, nodes):
        application = Application(self.stack, nodes.resp_ports.values(), interval=0.02)
        application.wait_for_progress()
        return application

    def assert_refuses_writes(self, nodes):
        with self.assertRaisesRegex(RedisError, "^READONLY"):
            nodes.call("SET", "refused", 1)

    def assert_start_fails(self, nodes, reason):
        self.assertEqual(start(nodes, 1).processes[1].wait(120), 1)
        self.assertIn(reason, (nodes.folder / "node-1.log").read_text().splitlines()[-1])

    def assert_voters(self, nodes, count):
        nodes.wait_until("healthy")
        self.assertEqual(sorted(row["role"] for row in nodes.cli("cluster", "status")), ["follower"] * (count - 1) + ["leader"])

    def switch(self, application, first, second):
        wait_for_standby(second, first)
        application.move_to([*second.resp_ports.values(), *first.resp_ports.values()])
        application.longest_pause = 0
        [switched] = first.cli("cluster", "switch", "--to", endpoints(second))
        application.wait_for_progress()
        print(f"\npause of the switch: {switched['pause_ms'] / 1000:.1f} s; for the producer: {application.longest_pause:.1f} s")
        # The first site may be restarting as a standby.
        repeated = eventually("the repetition", lambda: first.cli("cluster", "switch", "--to", endpoints(second), code=None))
        self.assertEqual(repeated, [{**switched, "pause_ms": None}])
        self.assert_voters(second, 3)

    def test_a_planned_switch_and_the_way_back(self):
        first = self.site("first").start_all()
        second = self.site("second", f"--standby-of={self.url('first')}").start_all()
        application = self.application(first)
        first.cli("cluster", "switch", "--to", endpoints(first), code=1)
        self.switch(application, first, second)
        first.wait_for_problem("has switched to its standby")
        first.cli("cluster", "release", code=1)
        first.cli("cluster", "switch", "--abort", code=1)
        self.assert_refuses_writes(first)

        stop(first)
        first.flags += (f"--standby-of={self.url('second')}",)
        self.switch(application, second, start(first))
        wait_for_standby(second, first)
        second.wait_until("healthy")
        # A late abort must not release the site that has become the standby.
        second.cli("cluster", "switch", "--abort", code=1)
        self.assert_refuses_writes(second)
        application.check()

    def test_each_tick_is_appended_once_across_a_switch(self) -> None:
        first = self.site("first", count=1).start_all()
        second = self.site("second", f"--standby-of={self.url('first')}", count=1).start_all()
        eventually("a schedule", lambda: first.call("XSCHEDULE", "REPEAT", "ticks", "each", "CRON", "* * * * * *", "a", 1))
        eventually("ticks", lambda: first.call("XLEN", "ticks") > 2)
        wait_for_standby(second, first)
        first.cli("cluster", "switch", "--to", endpoints(second))
        before = first.call("XRANGE", "ticks", "-", "+")
        eventually("ticks at the second site", lambda: second.call("XLEN", "ticks") > len(before) + 2)
        entries = second.call("XRANGE", "ticks", "-", "+")
        self.assertEqual(entries[: len(before)], before)
        self.assertEqual(first.call("XLEN", "ticks"), len(before))
        # The last fields are the planned time and the missed ticks.
        ticks = [(int(fields[-3]), int(fields[-1])) for _, fields in entries]
        for (earlier, _), (planned, missed) in pairwise(ticks):
            self.assertEqual(planned, earlier + 1000 * (missed + 1), ticks)

    def test_an_interrupted_switch_is_aborted_and_repeated(self) -> None:
        first = self.site("first", count=1).start_all()
        second = self.site("second", f"--standby-of={self.url('first')}", count=1).start_all()
        command = [os.environ["MILLSTREAM_CLI"], "--endpoints", endpoints(first), "cluster", "switch", "--to", endpoints(second)]

        def is_stopped() -> bool:
            return "has stopped its writes" in str(first.health())

        def interrupt() -> bool:
            """Without the store, the standby never learns of the stop. If it lacks an earlier entry, nothing is stopped."""
            wait_for_standby(second, first)
            with ExitStack() as stack:
                store().process.send_signal(signal.SIGSTOP)
                stack.callback(store().process.send_signal, signal.SIGCONT)
                switch = stack.enter_context(subprocess.Popen(command, env=launcher.ENVIRONMENT))
                stack.callback(switch.kill)
                eventually("the stop", lambda: switch.poll() is not None or is_stopped())
            return is_stopped()

        eventually("an interrupted switch", interrupt)
        first.cli("cluster", "switch", "--abort")
        self.assertEqual(first.call("SET", "after-abort", 1), "OK")
        wait_for_standby(second, first)
        self.assert_refuses_writes(second)

        first.cli("cluster", "switch", "--to", endpoints(second))
        self.assertEqual(second.call("INCR", "after-abort"), 2)
        self.assert_refuses_writes(first)

    def test_the_loss_of_the_first_site_and_its_return(self):
        first = self.site("first").start_all()
        second = self.site("second", f"--standby-of={self.url('first')}").start_all()
        application = self.application(first)
        stored = set(application.acknowledged.copy())
        wait_for_standby(second, first)

        terminal, device = pty.openpty()
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.close, device)
        os.write(terminal, b"n\n")
        release = ["--endpoints", endpoints(second), "cluster", "release"]
        command = [os.environ["MILLSTREAM_CLI"], *release]
        asked = subprocess.run(command, stdin=device, stderr=device, env=launcher.ENVIRONMENT, timeout=120)
        self.assertEqual(asked.returncode, 2)
        self.assertIn(b"Release the standby?", os.read(terminal, 4096))
        self.assertIn("use --yes", run("MILLSTREAM_CLI", *release, code=2)[1])

        second.kill(1)
        application.wait_for_progress()
        first.kill()
        _, warning = run("MILLSTREAM_CLI", *release, "--yes")
        # On a slow machine, the standby has noticed the loss by now.
        self.assertRegex(warning, "both sites will accept writes|no sign of life")
        earlier = set(application.acknowledged.copy()) | application.processed.copy()
        application.move_to(second.resp_ports.values())
        application.wait_for_progress()
        self.assert_voters(start(second, 1), 3)
        application.check(may_be_lost=earlier - stored, may_repeat=earlier)

        start(first).wait_for_problem("has replaced this one")
        self.assert_refuses_writes(first)
        second.wait_until("healthy")
        first.cli("cluster", "release", code=1)

    def test_a_restore_in_one_step_which_the_standby_then_follows(self):
        nodes = self.site("first").start_all()
        standby = self.site("second", f"--standby-of={self.url('first')}", count=1).start_all()
        application = self.application(nodes)
        stored = set(application.acknowledged.copy())
        wait_for_standby(standby, nodes)
        nodes.kill()
        for node in nodes.ids:
            shutil.rmtree(nodes.folder / f"node-{node}")
        nodes.flags += ("--restore=latest",)
        start(nodes, 1, 2)
        eventually("the wait for node 3", lambda: "waits until all initial members run" in nodes.logs())
        earlier = set(application.acknowledged.copy()) | application.processed.copy()
        self.assert_voters(start(nodes, 3), 3)
        application.wait_for_progress()

        stop(standby)
        standby.flags += (f"--source-cluster={nodes.cli('archive', 'status', code=None)[0]['cluster_id']}",)
        wait_for_standby(start(standby), nodes)

        # The flag stays, and the node that has restored the archive loses its disk while all are down.
        nodes.kill()
        shutil.rmtree(nodes.folder / "node-1")
        start(nodes)
        application.check(may_be_lost=earlier - stored, may_repeat=earlier)
        eventually("node 1 finds the cluster", lambda: "because an initial member has a cluster" in nodes.logs())
        self.assertEqual(nodes.logs().count("restored the archive"), 1)

    def test_a_held_cluster_accepts_members_users_and_retention(self):
        old = self.site("first", count=1).start_all()
        application = self.application(old)
        stored = set(application.acknowledged.copy())
        # A restore holds data that has a deadline.
        old.call("SET", "lock", 1, "EX", 3600)
        stop(old)

        nodes = self.site("second", "--restore=latest", f"--restore-from={self.url('first')}")
        nodes.initial_members.remove(3)
        start(nodes, 1, 2).wait_for_problem("is held")
        ports = {"listen": nodes.grpc_ports, "peer-listen": nodes.peer_ports, "resp-listen": nodes.resp_ports}
        command = [os.environ["MILLSTREAM_NODE"], "--join", "--node-id=3", f"--data-dir={nodes.folder}/node-3", *nodes.flags]
        command += [f"--{flag}={HOST}:{port[3]}" for flag, port in ports.items()]
        launcher.start(self.stack, command, nodes.folder / "node-3.log")
        eventually("a learner", lambda: nodes.cli("cluster", "add", 3, f"{HOST}:{nodes.peer_ports[3]}", code=None))
        nodes.cli("cluster", "promote", 3)
        nodes.cli("cluster", "transfer", 3)
        self.assert_refuses_writes(nodes)
        self.assertEqual(nodes.call("ACL", "SETUSER", "reader", "off"), "OK")
        # This would delete all entries if the timers ran.
        nodes.cli("configure", "orders", "--maxlen=0")
        nodes.cli("configure", "orders", "--no-retention")
        self.assertTrue(nodes.cli("cluster", "release")[0]["was_held"])
        earlier = set(application.acknowledged.copy()) | application.processed.copy()
        application.move_to(nodes.resp_ports.values())
        self.assert_voters(nodes, 3)
        application.check(may_be_lost=earlier - stored, may_repeat=earlier)

    def test_a_standby_follows_a_moved_archive_and_is_lost_after_the_switch(self):
        first = self.site("first", count=1).start_all()
        second = self.site("second", f"--standby-of={self.url('first')}", count=1).start_all()
        application = self.application(first)
        for nodes in (first, second):
            stop(nodes)
            nodes.flags = [flag.replace(self.url("first"), self.url("moved")) for flag in nodes.flags]
            start(nodes)
        wait_for_standby(second, first)
        first.cli("cluster", "switch", "--to", endpoints(second))
        second.kill()
        self.assert_refuses_writes(first)
        self.assertTrue(first.cli("cluster", "release", "--force")[0]["was_held"])
        application.check()

    def switched_sites(self):
        """Returns two sites after a switch that all nodes know. The archive of the second has a base."""
        first = self.site("first").start_all()
        second = self.site("second", f"--standby-of={self.url('first')}", count=1).start_all()
        wait_for_standby(second, first)
        first.cli("cluster", "switch", "--to", endpoints(second))
        eventually("a base", lambda: any(row["bases"] for row in second.cli("archive", "status", code=None)))
        for node in first.ids:
            first.call("GET", "mark", node=node)
        return first, second

    def test_a_late_node_does_not_follow_the_successor_after_a_forced_abort(self):
        first, second = self.switched_sites()
        second.kill()
        stop(first)
        start(first, 1, 2)
        eventually("the abort", lambda: first.cli("cluster", "release", "--force", code=None))
        eventually("a write", lambda: first.call("SET", "accepted", 1))
        stop(first)

        # Node 3 can see the base, but not the abort.
        usual = first.flags
        first.flags += (f"--standby-of={self.url('second')}",)
        start(first, 3)
        eventually("node 3 runs", lambda: first.call("PING", node=3))
        time.sleep(8)
        self.assertFalse("has become a standby" in first.logs())
        first.flags = usual
        start(first, 1)
        eventually("node 3 has the write", lambda: first.call("GET", "accepted", node=3) == "1")

    def test_a_late_node_follows_the_successor_when_its_cluster_is_gone(self):
        first, second = self.switched_sites()
        stop(first)
        first.flags += (f"--standby-of={self.url('second')}",)
        start(first, 1, 2)
        eventually("two standby nodes", lambda: first.logs().count("has become a standby") == 2)
        wait_for_standby(start(first, 3), second)

    def start_with_forgotten_flag(self, flag, value, *flags):
        """Starts three nodes with automatic ids. Node 1 gets `flag` only at its second start."""
        nodes = self.site("second")
        nodes.has_automatic_ids = True
        usual, complete = nodes.flags, (*nodes.flags, f"{flag}={value}", *flags)
        nodes.flags = complete
        start(nodes, 2, 3)
        nodes.flags = usual
        self.assert_start_fails(nodes, f"was started with {flag}: start this node again with the same flag")
        nodes.flags = complete
        return start(nodes, 1)

    def replace_disk(self, nodes):
        nodes.kill(1)
        shutil.rmtree(nodes.folder / "node-1")
        start(nodes, 1)
        eventually("the new node accepts writes", lambda: nodes.call("SET", "accepted", 1))
        eventually("the old id is gone", lambda: len(nodes.cli("cluster", "status", code=None)) == 3)
        self.assert_voters(nodes, 3)

    def test_a_restore_with_automatic_ids_and_a_forgotten_flag(self):
        old = self.site("first", count=1).start_all()
        old.call("SET", "count", 7)
        stop(old)
        nodes = self.start_with_forgotten_flag("--restore", "latest", f"--restore-from={self.url('first')}")
        self.assert_voters(nodes, 3)
        self.assertEqual(nodes.call("INCR", "count"), 8)
        self.replace_disk(nodes)
        self.assertEqual(nodes.call("GET", "count"), "8")

    def test_a_standby_with_automatic_ids_and_a_forgotten_flag(self):
        first = self.site("first", count=1).start_all()
        second = self.start_with_forgotten_flag("--standby-of", self.url("first"))
        application = self.application(first)
        self.switch(application, first, second)
        self.replace_disk(second)
        stop(first)
        first.flags += (f"--standby-of={self.url('second')}",)
        wait_for_standby(start(first), second)
        application.move_to([*first.resp_ports.values(), *second.resp_ports.values()])
        second.cli("cluster", "switch", "--to", endpoints(first))
        # One node of this standby has an id that --initial-members lacks.
        self.switch(application, first, second)
        application.check()

    def test_a_second_standby_reports_the_switch_and_then_follows(self):
        first = self.site("first", count=1).start_all()
        second = self.site("second", f"--standby-of={self.url('first')}", count=1).start_all()
        third = self.site("third", f"--standby-of={self.url('first')}", count=1).start_all()
        wait_for_standby(second, first)
        [switched] = first.cli("cluster", "switch", "--to", endpoints(second))
        flags = f"--standby-of {self.url('second')} --source-cluster {switched['cluster_id']}"
        third.wait_for_problem(f"restart this standby with {flags}")
        stop(third)
        third.flags = (*third.flags[:-1], *flags.split())
        wait_for_standby(start(third), second)
        third.wait_until("healthy")

    def test_a_lost_site_that_once_was_the_standby_returns(self):
        first = self.site("first", count=1).start_all()
        source = f"--source-cluster={first.cli('archive', 'status')[0]['cluster_id']}"
        second = self.site("second", f"--standby-of={self.url('first')}", source, count=1).start_all()
        wait_for_standby(second, first)
        first.cli("cluster", "switch", "--to", endpoints(second))
        stop(first)
        first.flags += (f"--standby-of={self.url('second')}",)
        wait_for_standby(start(first), second)
        second.kill()
        first.cli("cluster", "release", "--yes")
        eventually("the release", lambda: first.call("SET", "accepted", 1))
        first.wait_until("healthy")
        successor = first.cli("archive", "status", code=None)[0]["cluster_id"]

        start(second).wait_for_problem(f"the cluster {successor} at the other site has replaced this one")
        self.assert_refuses_writes(second)
        stop(second)
        second.flags = (*second.flags[:-1], f"--source-cluster={successor}")
        self.assert_start_fails(second, "give the standby an empty --data-dir")
        shutil.rmtree(second.folder / "node-1")
        wait_for_standby(start(second), first)
        self.assertEqual(second.call("GET", "accepted"), "1")

    def test_a_release_warns_before_the_standby_has_read_the_archive(self):
        first = self.site("first", count=1).start_all()
        standby = self.site("second", f"--standby-of={self.url('first')}", count=1).start_all()
        wait_for_standby(standby, first)
        stop(standby)
        store().process.send_signal(signal.SIGSTOP)
        self.addCleanup(store().process.send_signal, signal.SIGCONT)
        start(standby)
        _, warning = run("MILLSTREAM_CLI", "--endpoints", endpoints(standby), "--timeout=60s", "cluster", "release", "--yes")
        self.assertIn("both sites will accept writes", warning)

    def test_sigterm_during_a_release_stops_the_node_and_the_next_start_completes_it(self):
        first = self.site("first", count=1).start_all()
        standby = self.site("second", f"--standby-of={self.url('first')}", count=1).start_all()
        first.call("SET", "count", 7)
        wait_for_standby(standby, first)
        stop(first)
        release = [os.environ["MILLSTREAM_CLI"], "--endpoints", endpoints(standby), "cluster", "release", "--yes"]
        launcher.start(self.stack, release, standby.folder / "release.txt")
        # `eventually` would miss the short shutdown before the restart.
        end = time.monotonic() + 120
        while "stopping" not in standby.logs():
            self.assertLess(time.monotonic(), end)
            time.sleep(0.001)
        standby.processes[1].terminate()
        # A late signal finds the new process, which may have no handler yet.
        self.assertIn(standby.processes[1].wait(60), (0, -signal.SIGTERM))
        self.assert_voters(start(standby), 1)
        self.assertEqual(standby.call("INCR", "count"), 8)
