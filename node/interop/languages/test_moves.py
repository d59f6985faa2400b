"""Running producers and workers move to a node that serves: behind one address, and from one site to the other."""

import subprocess
import threading
from contextlib import ExitStack

import launcher
import redis
from dev import CLI
from fixture import COMMANDS, ClusterCase
from forwarder import Forwarder
from support import check, wait_for

LIBRARIES = [name for name in COMMANDS if name in ("rust", "python", "typescript", "go")]
# The stream of `millstream consume`.
CONSUME = "consume"


class Application:
    """A producer and a worker in one language."""

    def __init__(self, case, language, endpoints):
        self.language = language
        self._programs = [case.start(language, role, language, endpoints) for role in ("produce", "work")]
        self._ids, self._bills = [], []
        self._sent = 0
        for program, lines in zip(self._programs, (self._ids, self._bills), strict=True):
            threading.Thread(target=lines.extend, args=[program.stdout], daemon=True).start()

    def send(self):
        self._sent += 1
        print(f"{self._sent} ok", file=self._programs[0].stdin, flush=True)

    def is_done(self):
        check(all(program.poll() is None for program in self._programs), f"a program in {self.language} has ended")
        return len(self._ids) == self._sent and f"{self._sent} ok\n" in self._bills


def process_order(applications):
    for application in applications:
        application.send()
    for application in applications:
        wait_for(f"an order in {application.language}", application.is_done)


def cli(endpoint, *words):
    command = [*CLI, f"--endpoints={endpoint}", *words]
    return subprocess.run(
        command, env=launcher.ENVIRONMENT, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120
    )


class OneAddress(ClusterCase):
    def test_clients_leave_a_node_that_is_cut_off(self):
        leader = self.nodes.leader()
        ports = self.nodes.ports_of("grpc")
        # Like a Service of Kubernetes, it leaves its connections alone.
        balancer = Forwarder(self.enterContext(ExitStack()), ports[leader])
        for name in COMMANDS:
            self.create_group(name, lease_ms=5000)
        applications = [Application(self, name, [f"{launcher.HOST}:{balancer.port}"]) for name in COMMANDS]
        process_order(applications)
        with self.nodes.fault("cut off", leader):
            balancer.target = ports[leader % 3 + 1]
            process_order(applications)
            # The command line needs no balancer.
            appended = cli(self.nodes.endpoints[leader - 1], "append", "other", "n=1", "--timeout=60s")
            self.assertEqual(appended.returncode, 0, appended.stderr)


class TwoSites(ClusterCase):
    @classmethod
    def start_nodes(cls, stack):
        sites = []
        for name, flags in (("first", []), ("second", [f"--standby-of={cls.folder}/first/archive"])):
            (cls.folder / name).mkdir()
            sites.append(launcher.Cluster(stack, cls.folder / name, 1))
            sites[-1].start(1, f"--archive={cls.folder}/{name}/archive", *flags)
        cls.endpoints = [f"{launcher.HOST}:{site.grpc_ports[1]}" for site in sites]
        cls.redis = stack.enter_context(redis.Redis(launcher.HOST, sites[0].resp_ports[1], protocol=2, decode_responses=True))
        wait_for("the first site", lambda: cli(cls.endpoints[0], "cluster", "health").returncode == 0)

    def test_libraries_and_the_command_line_follow_a_switch(self):
        first, second = self.endpoints
        for name in [*LIBRARIES, CONSUME]:
            self.create_group(name, lease_ms=5000)
        applications = [Application(self, name, self.endpoints) for name in LIBRARIES]
        consumed = self.folder / "consumed"
        consumed.touch()
        consume = [*CLI, f"--endpoints={first},{second}", "consume", CONSUME, "billing"]
        launcher.start(self.enterContext(ExitStack()), [*consume, f"--exec=cat >> {consumed}"], self.folder / "consume.log")
        self.redis.xadd(CONSUME, {"order": "before"})
        process_order(applications)
        wait_for("the first entry of consume", lambda: "before" in consumed.read_text())
        wait_for("the standby", lambda: cli(second, "cluster", "health").returncode == 0)
        self.assert_refuses(second, "this site is a standby")

        switched = cli(first, "cluster", "switch", f"--to={second}")
        self.assertEqual(switched.returncode, 0, switched.stderr)
        process_order(applications)
        self.assertEqual(cli(f"{first},{second}", "append", CONSUME, "order=after").returncode, 0)
        wait_for("the second entry of consume", lambda: "after" in consumed.read_text())
        self.assert_refuses(first, "this site has switched")
        self.assertIn("before", cli(first, "range", CONSUME).stdout)

    def assert_refuses(self, endpoint, cause):
        # It must not wait for its time limit.
        refused = cli(endpoint, "append", "other", "n=1", "--timeout=1h")
        self.assertEqual(refused.returncode, 1)
        self.assertIn(cause, refused.stderr)
        self.assertNotIn("release", refused.stderr)
