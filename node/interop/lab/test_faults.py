"""Each fault has the effect that docs/guide/chaos.md states, and heals."""

import json
import shutil
import socket
import time
import urllib.request
from pathlib import Path

from case import Case, await_writes, reply, state
from launcher import HOST
from support import wait_for


def listening_ports():
    """Asks the kernel, because a connection would itself make the proxy of a dead node close its port."""
    rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
    return {int(address.split(":")[1], 16) for _, address, _, tcp_state, *_ in rows if tcp_state == "0A"}  # LISTEN


class FaultCase(Case):
    """After each test, `heal` must bring all nodes back with their data."""

    options = ()

    def setUp(self):
        super().setUp()
        self.cluster = self.start("--temporary", "--free-ports", *self.options)
        self.do = self.cluster.do
        self.do("append kept item=book")
        await_writes(self.cluster, *self.cluster.nodes)
        self.leader = wait_for("a leader", self.cluster.leader)
        self.followers = [node for node in self.cluster.nodes if node != self.leader]

    def tearDown(self):
        self.do("dev heal")
        self.assertEqual(self.do("dev status")["faults"], [])
        await_writes(self.cluster, *self.cluster.nodes)
        for node in self.cluster.nodes:
            wait_for(f"the entry at node {node}", lambda node=node: reply(self.cluster, node, "XLEN", "kept") == 1)

    def status(self, node):
        return self.do("dev status")["nodes"][node - 1]

    def assert_no_write(self, node):
        self.assertIsNone(reply(self.cluster, node, "SET", "unanswered", "yes", timeout=1))

    def applied(self, node):
        with urllib.request.urlopen(f"http://{self.cluster.nodes[node]['metrics']}/metrics", timeout=60) as page:
            [line] = (line for line in page if b'log_index{position="applied"}' in line)
        return float(line.split()[1])


class Processes(FaultCase):
    def test_kill(self):
        node = self.cluster.nodes[self.leader]
        ports = {int(node[name].split(":")[1]) for name in ("grpc", "redis", "sentinel")}
        wait_for("open ports", lambda: ports <= listening_ports())
        self.do("dev kill leader")
        self.assertIsNone(state(node["pid"]))
        # The command cancels the tasks of the node's proxies, but does not wait until they have ended.
        wait_for("closed ports", lambda: ports.isdisjoint(listening_ports()), seconds=5)
        for port in ports:
            with self.subTest(port), self.assertRaises(ConnectionRefusedError):
                socket.create_connection((HOST, port)).close()
        await_writes(self.cluster, *self.followers)

    def test_restart(self):
        self.do("dev kill 1")
        self.do("dev restart 1,2")
        await_writes(self.cluster, 1, 2)
        self.assertEqual([node for node, old in self.cluster.nodes.items() if self.status(node)["pid"] != old["pid"]], [1, 2])

    def test_freeze(self):
        pid = self.cluster.nodes[self.leader]["pid"]
        self.do(f"dev freeze {self.leader}")
        wait_for("a stopped process", lambda: state(pid) == "T")
        await_writes(self.cluster, *self.followers)
        self.do("dev heal")
        self.assertEqual(self.status(self.leader)["pid"], pid)

    def test_wipe(self):
        marker = self.cluster.data_dir / str(self.leader) / "marker"
        marker.touch()
        self.do(f"dev wipe {self.leader}")
        self.assertFalse(marker.exists())
        wait_for("the new voter", self.cluster.leader)
        self.assertNotIn(self.status(self.leader)["id"], (None, 1, 2, 3))
        # The majority now needs the new member.
        self.do(f"dev kill {self.followers[0]}")
        await_writes(self.cluster, self.leader)

    def test_a_follower_with_an_old_copy_of_its_disk_is_reported(self):
        def is_reported():
            node = wait_for("a leader", self.cluster.leader) % 3 + 1
            data, copy = self.cluster.data_dir / str(node), self.folder / "copy"
            self.do(f"dev kill {node}")
            shutil.copytree(data, copy)
            self.do(f"dev restart {node}")
            # The node confirms the first write before it applies the second.
            for _ in range(2):
                await_writes(self.cluster, node)
                wait_for("a read", lambda: reply(self.cluster, node, "GET", "writes"))
            self.do(f"dev kill {node}")
            shutil.rmtree(data)
            copy.rename(data)
            self.do(f"dev restart {node}")

            def outcome():
                health = self.cluster.attempt("cluster health")
                if f"follower {node} has lost log entries" in health.stdout:
                    return "reported"
                return health.returncode == 0 and reply(self.cluster, node, "GET", "writes") and "repaired"

            return node if wait_for("a report or a repair", outcome) == "reported" else None

        # After an election, no leader knows what the node has confirmed.
        node = is_reported() or is_reported() or is_reported()
        self.assertIsNotNone(node)
        self.assertIn("2 of 3 members", self.cluster.attempt("cluster health").stdout)
        other = 6 - node - wait_for("a leader", self.cluster.leader)
        self.assertIn("has lost log entries", self.cluster.attempt(f"cluster remove {other} --yes").stderr)
        self.do(f"dev kill {other}")
        wait_for("an unavailable cluster", lambda: self.cluster.attempt("cluster health").returncode == 3)
        self.do(f"dev restart {other}")
        await_writes(self.cluster, other)
        self.do(f"dev wipe {node}")
        wait_for("a healthy cluster", lambda: self.cluster.attempt("cluster health").returncode == 0)

    def test_files_kill_and_start_a_node(self):
        pid_file = self.cluster.data_dir / "2.pid"
        pid = int(pid_file.read_text())
        self.assertEqual(pid, self.cluster.nodes[2]["pid"])
        pid_file.with_suffix(".kill").touch()
        wait_for("the end of the node", lambda: not state(pid) and not pid_file.exists())
        pid_file.with_suffix(".start").touch()
        await_writes(self.cluster, 2)
        self.assertEqual(int(pid_file.read_text()), self.status(2)["pid"])

    def test_refusals_change_nothing(self):
        for line, message in (
            ("kill 0", "no node 0"),
            ("kill 1,4", "no node 4"),
            ("kill leder", "leder"),
            ("kill clients", "clients"),
            ("wipe all", "one node"),
            ("slow 1 --delay=soon", "soon"),
        ):
            with self.subTest(line):
                self.assert_exit(self.cluster.attempt(f"dev {line}"), 2, message)
        self.assert_exit(self.cluster.attempt("dev isolate archive"), 1, "--archive")
        self.assert_exit(self.cluster.attempt("dev partition all"), 1, "no link")
        self.assertEqual(self.do("dev status")["faults"], [])
        self.do("dev isolate 1")
        self.assert_exit(self.cluster.attempt("dev wipe 2"), 1, "fault")
        self.assertTrue(all(state(node["pid"]) for node in self.cluster.nodes.values()))


class Network(FaultCase):
    def test_isolate(self):
        self.do(f"dev isolate {self.leader}")
        self.assert_no_write(self.leader)
        self.assertEqual(reply(self.cluster, self.leader, "ECHO", "reached", timeout=60), "reached")
        await_writes(self.cluster, *self.followers)

    def test_heal_ends_only_the_faults_of_its_target(self):
        self.do("dev isolate 1")
        self.do("dev isolate 2")
        self.assert_no_write(3)
        self.do("dev heal 1")
        await_writes(self.cluster, 1, 3)
        self.assert_no_write(2)

    def test_partition_from_clients_holds_requests_back(self):
        client = self.enterContext(socket.create_connection(tuple(self.cluster.nodes[1]["redis"].split(":")), 60))
        client.sendall(b"PING\r\n")
        self.assertEqual(client.recv(100), b"+PONG\r\n")
        self.do("dev partition 1 clients")
        client.sendall(b"SET delayed yes\r\n")
        self.assert_no_write(1)
        self.assertEqual(reply(self.cluster, 2, "EXISTS", "delayed", timeout=60), 0)
        applied = self.applied(1)
        await_writes(self.cluster, 2)
        wait_for("replication to the node", lambda: applied < self.applied(1))
        self.do("dev heal")
        self.assertEqual(client.recv(100), b"+OK\r\n")
        # That connection has begun and ended during the partition.
        self.assertEqual(reply(self.cluster, 2, "EXISTS", "unanswered", timeout=60), 0)

    def test_one_way_partition_applies_requests_without_a_reply(self):
        self.do("dev partition 1 clients --one-way")
        self.assert_no_write(1)
        wait_for("the write", lambda: reply(self.cluster, 2, "GET", "unanswered"))

    def test_one_way_partition_between_nodes(self):
        self.do(f"dev partition {self.leader} --one-way")
        self.assert_no_write(self.leader)
        await_writes(self.cluster, *self.followers)

    def test_slow(self):
        for target, command in (("all", ("INCR", "writes")), ("clients", ("ECHO", "late"))):
            self.do(f"dev slow {target} --delay=100ms")
            started = time.monotonic()
            self.assertTrue(reply(self.cluster, self.leader, *command, timeout=60))
            # A busy machine cannot break a lower bound.
            self.assertGreaterEqual(time.monotonic() - started, 0.2, target)


class FiveNodes(FaultCase):
    options = ("--nodes=5",)

    def test_only_the_majority_writes(self):
        second, *majority = self.followers
        self.assertEqual(len(majority), 3)
        self.do(f"dev partition {self.leader},{second}")
        self.assert_no_write(self.leader)
        self.assert_no_write(second)
        await_writes(self.cluster, *majority)


class Archive(FaultCase):
    options = ("--archive",)

    def test_outage(self):
        def is_failing():
            return "cannot be archived" in self.cluster.attempt("cluster health").stdout

        def archived():
            # The exit code is 1 until an upload has succeeded again.
            windows = json.loads(self.cluster.attempt("archive status").stdout)["windows"]
            return max((window["last"]["log_index"] for window in windows), default=0)

        wait_for("an archive", archived)
        self.do("dev isolate archive")
        index = self.do("append orders item=pen")["log_index"]
        wait_for("a failed upload", is_failing)
        self.do("dev heal archive")
        wait_for("the upload", lambda: index <= archived())
