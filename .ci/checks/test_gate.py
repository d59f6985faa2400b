"""Runs a copy of .ci/run with small suites, to check how it selects them and reports their outcomes."""

import os
import re
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

RUN = Path(__file__).resolve().parents[1] / "run"

SUITES = """
suite first default true
suite library build true
suite broken-library build false
suite user default --needs=library true
suite more full test "$tier" != default
suite slow release test "$seed" = 7
"""
SKIPS = "bash -c 'echo skipped: no root; exit 77'"


class Gate(unittest.TestCase):
    def setUp(self):
        self.outside = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.dict(os.environ, XDG_CACHE_HOME=str(self.outside)))
        self.folder = self.outside / "tree"
        (self.folder / ".ci").mkdir(parents=True)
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
        self.assertEqual(list(self.run_gate(0)), ["first", "library", "user"])
        self.assertEqual(list(self.run_gate(0, "--full")), ["first", "user", "more"])
        self.assertEqual(list(self.run_gate(0, "--release", "--seed", "7")), ["first", "user", "more", "slow"])
        self.assertEqual(self.run_gate(0, "user"), {"library": "passed", "user": "passed"})

    def test_a_run_repeats_only_what_has_not_passed_with_the_same_files_and_seed(self):
        self.declare(f"""
            suite library default true
            suite first default true
            suite seeded full test "$seed" -gt 0
            suite flaky default --needs=library test -e ../repaired
            suite part default {SKIPS}
        """)
        (self.folder / ".gitignore").write_text("ignored\n")
        self.run_gate(1, "--full")
        for name in [self.outside / "repaired", self.folder / "ignored"]:
            name.touch()
        expected = {"library": "passed", "first": "passed earlier", "flaky": "passed", "part": "skipped: no root"}
        self.assertEqual(self.run_gate(0), expected)
        self.assertEqual(self.run_gate(1, "--full")["seeded"], "passed earlier")
        self.assertEqual(self.run_gate(1, "--full", "--seed", "3")["seeded"], "passed")
        new = self.folder / "new"
        other = self.folder / "other"
        for change in [new.touch, lambda: new.write_text("text"), lambda: new.chmod(0o755), lambda: new.rename(other)]:
            change()
            self.assertEqual(self.run_gate(0)["first"], "passed")

    def test_a_pass_does_not_count_after_an_edit_or_a_later_failure(self):
        self.declare("suite flaky default test ! -e ../broken\nsuite edited default touch edit")
        self.run_gate(0)
        (self.folder / "edit").unlink()
        (self.outside / "broken").touch()
        self.run_gate(1, "flaky")
        self.assertEqual(self.run_gate(1), {"flaky": "FAILED: exit code 1", "edited": "passed"})

    def test_the_real_first_tier_has_no_new_seed(self):
        listings = [subprocess.check_output([RUN, "--list", "--seed", seed], text=True) for seed in ["11", "22"]]
        first, second = ([line for line in listing.splitlines() if line.split()[1] == "default"] for listing in listings)
        self.assertIn("sweep", [line.split()[0] for line in first])
        self.assertEqual(first, second)

    def test_wrong_arguments_and_the_list_run_nothing(self):
        self.declare("suite first default touch ran")
        wrong_values = [["--seed"], ["--seed", "x"], ["--time-limit", "-1"]]
        for arguments in [["first", "missing"], ["--missing"], ["--full", "--release"], [""], *wrong_values]:
            self.run_gate(2, *arguments)
            self.assertIn("error: ", self.output)
        self.run_gate(0, "--list")
        self.assertEqual(self.output.split(), ["first", "default", "touch", "ran"])
        self.assertFalse((self.folder / "ran").exists())

    def test_a_skip_is_shown_and_fails_the_higher_tiers(self):
        self.declare(f"suite whole default {SKIPS}\nsuite part default printf 'skipped: a\\nok\\nskipped: b\\n'")
        self.assertEqual(self.run_gate(0), {"whole": "skipped: no root", "part": "skipped: a; b"})
        self.assertIn("0 passed, 0 failed, 2 skipped", self.output)
        for tier in ["--full", "--release"]:
            self.assertEqual(self.run_gate(1, tier), {"whole": "FAILED: skipped: no root", "part": "FAILED: skipped: a; b"})

    def test_failures(self):
        self.declare("""
            suite library build false
            suite user default --needs=library true
            suite silent default bash -c 'exit 77'
            suite both default bash -c 'echo skipped: a part; echo the cause; exit 3'
            suite behind default --lane=background false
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
        os.mkfifo(self.outside / "pipe")
        self.declare("""
            suite reader build --lane=background cp ../pipe copy
            suite writer default bash -c 'echo text >../pipe'
            suite user default --needs=reader grep text copy
        """)
        self.assertEqual(self.run_gate(0, "--time-limit", "60"), dict.fromkeys(["reader", "writer", "user"], "passed"))

    def test_lanes_run_side_by_side_and_other_suites_alone(self):
        os.mkfifo(self.outside / "pipe")
        self.declare("""
            suite reader default --lane=left cp ../pipe copy
            suite same-lane default --lane=left cp copy second
            suite writer default --lane=right bash -c 'echo text >../pipe'
            suite alone default cp second third
            suite later default --lane=right grep text third
        """)
        self.assertEqual(set(self.run_gate(0, "--time-limit", "60").values()), {"passed"})

    def test_a_signal_stops_the_suite(self):
        os.mkfifo(self.outside / "ready")
        self.declare("suite endless default bash -c 'trap \"touch stopped; exit\" TERM; sleep 100 & echo >../ready; wait'")
        with subprocess.Popen([self.gate], stdout=subprocess.DEVNULL) as gate:
            (self.outside / "ready").read_text()
            gate.send_signal(signal.SIGTERM)
            self.assertEqual(gate.wait(timeout=60), 143)
        self.assertTrue((self.folder / "stopped").exists())


if __name__ == "__main__":
    unittest.main()
