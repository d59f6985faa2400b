"""Runs a copy of .ci/run with small suites, to check how it selects them and reports their outcomes."""

import os
import re
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

RUN = Path(__file__).resolve().parents[1] / "run"

SUITES = """
suite first default true
suite library build true
suite broken-library build false
suite user default --needs=library true
suite left rotation true
suite right rotation true
suite slow release test "$seed" = 7
"""
SKIPS = "bash -c 'echo skipped: no root; exit 77'"


class Gate(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / ".ci").mkdir()
        self.gate = shutil.copy(RUN, self.folder / ".ci")

    def declare(self, suites):
        (self.folder / ".ci/suites.sh").write_text(suites)

    def run_gate(self, status, *arguments):
        """Checks the exit code, and returns the outcome of each suite in the table."""
        done = subprocess.run([self.gate, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120)
        self.output = done.stdout
        self.assertEqual(done.returncode, status, done.stdout)
        return dict(re.findall(r"^(\S+) +\d+\.\d\d +\d+\.\d\d   (.+)$", done.stdout, re.MULTILINE))

    def test_tiers(self):
        self.declare(SUITES)
        self.assertEqual(list(self.run_gate(0, "--seed", "4")), ["first", "library", "user", "left"])
        self.assertEqual(list(self.run_gate(0, "--seed", "5")), ["first", "library", "user", "right"])
        everything = self.run_gate(0, "--release", "--seed", "7")
        self.assertEqual(everything, dict.fromkeys(["first", "library", "user", "left", "right", "slow"], "passed"))

    def test_names_select_only_their_builds(self):
        self.declare(SUITES)
        self.assertEqual(list(self.run_gate(0, "right", "first")), ["first", "right"])
        self.assertEqual(list(self.run_gate(0, "user")), ["library", "user"])

    def test_the_commit_gives_the_seed(self):
        self.declare(SUITES)
        git = ["git", "-C", self.folder, "-c", "user.name=test", "-c", "user.email=test@example.net"]
        subprocess.run([*git, "init", "--quiet"], check=True)

        def commit(name):
            (self.folder / name).write_text("")
            subprocess.run([*git, "add", name], check=True)
            subprocess.run([*git, "commit", "--quiet", "--no-gpg-sign", "--message", "Test"], check=True)
            return int(subprocess.check_output([*git, "rev-parse", "HEAD"], text=True)[:8], 16)

        for name in ["a.rs", "b.rs"]:
            seed = commit(name)
            self.run_gate(0, "first")
            self.assertIn(f"--seed {seed}\n", self.output)
        commit("README.md")
        self.run_gate(0, "first")
        self.assertIn(f"--seed {seed}\n", self.output)

    def test_wrong_arguments_and_the_list_run_nothing(self):
        self.declare("suite first default touch ran")
        for arguments in [["first", "missing"], ["--missing"], ["--seed"], ["--seed", "x"], ["--time-limit", "-1"], [""]]:
            self.run_gate(2, *arguments)
            self.assertIn("error: ", self.output)
        self.run_gate(0, "--list")
        self.assertEqual(self.output.split(), ["first", "default", "touch", "ran"])
        self.assertFalse((self.folder / "ran").exists())

    def test_a_skip_is_shown_and_fails_a_release(self):
        self.declare(f"suite whole default {SKIPS}\nsuite part default printf 'skipped: a\\nok\\nskipped: b\\n'")
        self.assertEqual(self.run_gate(0), {"whole": "skipped: no root", "part": "skipped: a; b"})
        self.assertIn("0 passed, 0 failed, 2 skipped", self.output)
        self.assertEqual(self.run_gate(1, "--release"), {"whole": "FAILED: skipped: no root", "part": "FAILED: skipped: a; b"})

    def test_failures(self):
        self.declare("""
            suite library build false
            suite user default --needs=library true
            suite silent default bash -c 'exit 77'
            suite both default bash -c 'echo skipped: a part; echo the cause; exit 3'
            suite behind default --background false
            suite last default true
        """)
        expected = {
            "library": "FAILED: exit code 1",
            "user": "FAILED: not started, because library has not passed",
            "silent": "FAILED: exit code 77",
            "both": "FAILED: exit code 3",
            "behind": "FAILED: exit code 1",
            "last": "passed",
        }
        self.assertEqual(self.run_gate(1, "--seed", "9"), expected)
        self.assertIn("from the output of both:\nskipped: a part\nthe cause\n", self.output)
        self.assertIn("to repeat: .ci/run --seed 9 library user silent both behind\n", self.output)

    def test_the_end_of_the_time_is_a_failure(self):
        # Also for a suite that reports success when it is stopped.
        self.declare("suite endless default bash -c 'trap \"exit 0\" TERM; sleep 100 & wait'\nsuite late default true")
        outcomes = self.run_gate(1, "--time-limit", "2")
        self.assertRegex(outcomes["endless"], "^FAILED: .*the time has ended")
        self.assertEqual(outcomes["late"], "FAILED: not started, because the time has ended")

    def test_a_background_suite_runs_until_another_one_needs_it(self):
        os.mkfifo(self.folder / "pipe")
        self.declare("""
            suite reader build --background cp pipe copy
            suite writer default bash -c 'echo text >pipe'
            suite user default --needs=reader grep text copy
        """)
        self.assertEqual(self.run_gate(0, "--time-limit", "60"), dict.fromkeys(["reader", "writer", "user"], "passed"))

    def test_a_signal_stops_the_suite(self):
        self.declare("suite endless default bash -c 'trap \"touch stopped; exit\" TERM; sleep 100 & echo ready; wait'")
        with subprocess.Popen([self.gate], stdout=subprocess.PIPE, text=True) as gate:
            self.assertIn("ready\n", iter(gate.stdout.readline, ""))
            gate.send_signal(signal.SIGTERM)
            self.assertEqual(gate.wait(timeout=60), 143)
        self.assertTrue((self.folder / "stopped").exists())


if __name__ == "__main__":
    unittest.main()
