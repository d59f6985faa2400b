"""Runs the tests of client/examples/orders-fastapi, and so the fixture for pytest. node/interop/services tests the rest."""

import os
import subprocess
import sys
import unittest

from cluster import PROGRAMS, ROOT


class Orders(unittest.TestCase):
    def test_its_own_tests_pass(self):
        command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", ROOT / "client/examples/orders-fastapi"]
        environment = os.environ | {"MILLSTREAM_NODE": str(PROGRAMS / "millstream-node")}
        ended = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=180)
        self.assertIn("6 passed", ended.stdout, ended.stdout + ended.stderr)
