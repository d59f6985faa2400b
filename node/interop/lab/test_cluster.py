"""The start and the end of `millstream dev`."""

import signal
import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import dev
from case import Case, await_writes, reply, state
from launcher import HOST, free_port
from support import wait_for

NEW = ("--temporary", "--free-ports")


def descendants(pid):
    parents = {}
    for stat in Path("/proc").glob("[0-9]*/stat"):
        try:
            parents[int(stat.parent.name)] = int(stat.read_text().rpartition(") ")[2].split()[1])
        except OSError:
            continue
    found = [pid]
    for ancestor in found:
        found += [child for child, parent in parents.items() if parent == ancestor]
    return found[1:]


def free_base_port():
    """The first of 30 free ports."""
    while True:
        ports = [free_port() for _ in range(30)]
        if ports[-1] - ports[0] == 29:
            return ports[0]


class Cluster(Case):
    def test_two_clusters_are_independent(self):
        with ThreadPoolExecutor() as pool:
            first, second = pool.map(lambda _: self.start(*NEW), range(2))
        first.do("append orders item=book")
        first.do("dev kill all")
        await_writes(second, 1, 2, 3)
        self.assertEqual(reply(second, 1, "XLEN", "orders", timeout=60), 0)

    def test_nothing_stays_after_a_signal(self):
        for ending in (signal.SIGKILL, signal.SIGTERM):
            with self.subTest(ending.name):
                cluster = self.start(*NEW, "--", "sh", "-c", f"(trap '' TERM; touch {ending.name}; sleep 300) & wait")
                wait_for("the program's child", (self.folder / ending.name).exists)
                cluster.do("dev restart 1")
                cluster.do("dev freeze 2")
                processes = descendants(cluster.process.pid)
                self.assertGreaterEqual(len(processes), 5)
                self.assertEqual(self.directories(), [cluster.data_dir])
                cluster.process.send_signal(ending)
                wait_for("the end of all processes", lambda processes=processes: not any(map(state, processes)))
                wait_for("the removal of the directory", lambda: not self.directories())

    def test_restart_on_old_data(self):
        base = free_base_port()
        options = ("--data-dir=data", f"--base-port={base}")
        cluster = self.start(*options)
        for name, offset in {"grpc": 10, "redis": 12, "metrics": 13, "console": 14, "sentinel": 15}.items():
            self.assertEqual(cluster.nodes[2][name], f"{HOST}:{base + offset}")
        self.assert_exit(self.dev(*options, "--", "true"), 1, "another cluster")
        cluster.do("append orders item=book")
        # The new id of this node must outlast the restart.
        cluster.do("dev wipe 3")
        cluster.stop()
        self.assertEqual(list(cluster.data_dir.glob("*.pid")), [])
        self.assert_exit(self.dev("--data-dir=data", "--free-ports", "--", "true"), 2, "port")
        self.assert_exit(self.dev(*options, "--nodes=5", "--", "true"), 2, "nodes")
        self.assert_exit(self.dev("--data-dir=data", f"--base-port={base + 1}", "--", "true"), 2, f"needs --base-port {base}")
        cluster = self.start(*options)
        self.assertEqual([reply(cluster, node, "XLEN", "orders", timeout=60) for node in cluster.nodes], [1, 1, 1])

    def test_program_gets_the_addresses_and_sets_the_exit_code(self):
        cluster = self.start(*NEW, "--", "sh", "-c", 'env >variables && "$0" dev kill leader >&2 && exit 7', dev.CLI[0])
        self.assertEqual(cluster.process.wait(dev.TIMEOUT_SECONDS), 7)
        variables = (self.folder / "variables").read_text().splitlines()
        for name, port in {"ENDPOINTS": "grpc", "REDIS_ADDRESSES": "redis", "SENTINEL_ADDRESSES": "sentinel"}.items():
            self.assertIn(f"MILLSTREAM_{name}={','.join(node[port] for node in cluster.nodes.values())}", variables)
        self.assertIn(f"REDIS_URL=redis://{cluster.nodes[1]['redis']}", variables)
        self.assertEqual(self.directories(), [])

    def test_without_proxies_only_faults_of_the_network_are_refused(self):
        cluster = self.start(*NEW, "--no-proxies")
        for fault in ("isolate", "partition", "slow"):
            self.assert_exit(cluster.attempt(f"dev {fault} 1"), 1, "proxies")
        cluster.do("dev kill 1")
        await_writes(cluster, 2, 3)

    def test_errors_name_their_cause(self):
        self.assert_exit(self.dev(*NEW, "--nodes=4"), 2, "--nodes")
        self.assert_exit(self.dev(*NEW, "--", "./absent"), 2, "absent")
        self.assert_exit(self.dev("kill", "1"), 3, "millstream-data/local")
        base = free_base_port()
        with socket.create_server((HOST, base + 10)):
            self.assert_exit(self.dev("--temporary", f"--base-port={base}", "--", "true"), 1, str(base + 10))
        self.assertEqual(self.directories(), [])
