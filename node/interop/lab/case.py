"""What the tests of this folder share."""

import json
import tempfile
import unittest
from contextlib import ExitStack
from pathlib import Path

import dev
import redis
from support import wait_for


def state(pid):
    """The letter that `ps` shows for a process, or None if it has ended."""
    try:
        letter = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0]
    except (FileNotFoundError, ProcessLookupError):
        return None
    return None if letter == "Z" else letter


def reply(cluster, node, *command, timeout=5):
    """The reply of a node on a new connection, or None after an error or the timeout."""
    with dev.connect(cluster.nodes[node]["redis"], timeout) as client:
        try:
            return client.execute_command(*command)
        except redis.RedisError:
            return None


def await_writes(cluster, *nodes):
    for node in nodes:
        wait_for(f"a write through node {node}", lambda node=node: reply(cluster, node, "INCR", "writes"))


def step(at, do, target, duration=None, **others):
    """A step of a scenario. The times are in seconds."""
    keys = {"at": f"{at * 1000:.0f}ms", "do": do, "target": target, **others}
    if duration:
        keys["for"] = f"{duration * 1000:.0f}ms"
    return "[[step]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items())


class Case(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(ExitStack())
        self.folder = Path(self.stack.enter_context(tempfile.TemporaryDirectory()))

    def start(self, *options):
        return dev.Dev(self.stack, self.folder, *options)

    def dev(self, *arguments, **variables):
        return dev.run(self.folder, "dev", *arguments, **variables)

    def chaos(self, scenario, *arguments, **variables):
        (self.folder / "scenario.toml").write_text(scenario)
        return self.dev("chaos", "--scenario=scenario.toml", *arguments, **variables)

    def directories(self):
        return [path for path in self.folder.iterdir() if path.is_dir()]

    def assert_exit(self, done, code, message=None):
        self.assertEqual(done.returncode, code, done.stderr + done.stdout)
        if message:
            self.assertRegex(done.stderr, message)
