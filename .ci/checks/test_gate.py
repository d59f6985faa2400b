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
WITH_PATHS = """
suite library build true
suite spare rotation true
suite left rotation --needs=library true
paths left left
suite right rotation true
paths right right.rs
paths right 'shared/*.proto'
"""


class WithGate(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / ".ci").mkdir()
        self.gate = shutil.copy(RUN, self.folder / ".ci")
        shutil.copy(RUN.with_name("changes.sh"), self.folder / ".ci")

    def git(self, *arguments):
        git = ["git", "-C", self.folder, "-c", "user.name=test", "-c", "user.email=test@example.net"]
        return subprocess.check_output([*git, *arguments], text=True).strip()

    def change(self, name):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("a") as file:
            file.write("a line\n")

    def commit(self, *names):
        """Changes these files, commits all files, and returns the hash."""
        for name in names:
            self.change(name)
        self.git("add", ".")
        self.git("commit", "--quiet", "--no-gpg-sign", "--message", "Test")
        return self.git("rev-parse", "HEAD")

    def declare(self, suites):
        (self.folder / ".ci/suites.sh").write_text(suites)

    def run_gate(self, status, *arguments):
        """Checks the exit code, and returns the outcome of each suite in the table."""
        done = subprocess.run([self.gate, *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120)
        self.output = done.stdout
        self.assertEqual(done.returncode, status, done.stdout)
        return dict(re.findall(r"^(\S+) +\d+\.\d\d +\d+\.\d\d   (.+)$", done.stdout, re.MULTILINE))


class Gate(WithGate):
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
        self.git("init", "--quiet")
        for name in ["a.rs", "b.rs"]:
            seed = int(self.commit(name)[:8], 16)
            self.run_gate(0, "first")
            self.assertIn(f"--seed {seed}\n", self.output)
        self.commit("README.md")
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


class ChangedPaths(WithGate):
    def setUp(self):
        super().setUp()
        self.declare(WITH_PATHS)
        self.git("init", "--quiet", "--initial-branch=main")
        self.first = self.commit("left/a.rs", "right.rs")

    def reasons(self, *arguments):
        outcomes = self.run_gate(0, *arguments)
        reasons = dict(re.findall(r"^  (\S+) +(.+)$", self.output, re.MULTILINE))
        self.assertEqual(list(reasons), list(outcomes))
        return reasons

    def touched(self, *arguments):
        return [name for name, reason in self.reasons(*arguments).items() if reason.endswith(" has changed")]

    def test_the_seed_adds_a_suite_that_no_change_has_chosen(self):
        self.change("left/new/ä b.rs")
        by_path = {"library": "left needs it", "left": "left/new/ä b.rs has changed"}
        self.assertEqual(self.reasons("--seed", "0"), by_path | {"spare": "chosen by the seed"})
        self.assertEqual(self.reasons("--seed", "1"), by_path | {"right": "chosen by the seed"})
        self.assertEqual(self.reasons("right"), {"right": "named"})

    def test_all_suites_may_be_touched(self):
        self.declare(WITH_PATHS + "paths spare .ci")
        self.commit("left/a.rs", "right.rs")
        self.assertEqual(self.touched(), ["spare", "left", "right"])

    def test_a_path_matches_whole_names(self):
        self.commit("leftover/a.rs", "other/left/a.rs", "right.rs.old", "shared/a.rs")
        self.assertEqual(self.touched(), [])
        self.commit("shared/v1/a.proto")
        self.assertEqual(self.touched(), ["right"])

    def test_uncommitted_changes_and_the_old_name_of_a_file_count(self):
        self.change("right.rs")
        self.git("mv", "left/a.rs", "moved.rs")
        self.assertEqual(self.touched("--base", "HEAD"), ["left", "right"])

    def test_ten_commits_that_change_code_count(self):
        for name in ["left/a.rs", *["other.rs"] * 9, "README.md"]:
            self.commit(name)
        self.assertEqual(self.touched(), ["left"])
        self.commit("other.rs")
        self.assertEqual(self.touched(), [])
        self.assertEqual(self.touched("--base", self.first), ["left"])

    def test_a_branch_that_is_ahead_is_compared_with_the_merge_base(self):
        self.commit("left/a.rs")
        self.git("branch", "--quiet", "--track", "topic", "main")
        self.commit("left/a.rs")
        self.git("switch", "--quiet", "topic")
        self.assertEqual(self.touched(), ["left"])
        self.commit("right.rs")
        self.assertEqual(self.touched(), ["right"])
        self.assertEqual(self.touched("--base", "main"), ["right"])

    def test_a_shallow_clone_uses_the_commits_that_it_has(self):
        self.commit("left/a.rs")
        self.commit("right.rs")
        for depth, expected in [(1, []), (2, ["right"])]:
            self.git("clone", "--quiet", f"--depth={depth}", self.folder.as_uri(), f"clone-{depth}")
            self.gate = self.folder / f"clone-{depth}/.ci/run"
            self.assertEqual(self.touched(), expected)
            self.assertIn("in a shallow clone", self.output)
            self.run_gate(2, "--base", self.first)

    def test_a_source_archive_ignores_the_repository_around_it(self):
        self.gate = shutil.copytree(self.folder / ".ci", self.folder / "archive/.ci") / "run"
        self.change("archive/right.rs")
        self.assertEqual(self.reasons("--seed", "0"), {"spare": "chosen by the seed"})
        self.assertIn("changed files: unknown", self.output)
        self.run_gate(2, "--base", "HEAD")

    def test_all_files_are_new_before_the_first_commit(self):
        self.git("checkout", "--quiet", "--orphan", "new")
        self.assertEqual(self.touched(), ["left", "right"])

    def test_a_failure_of_git_stops_the_gate(self):
        (self.folder / ".git/index").write_text("damaged")
        self.assertEqual(self.run_gate(128), {})

    def test_wrong_bases_and_paths_are_refused(self):
        for base in [[], [""], ["missing"], ["--all"], ["HEAD:left"]]:
            self.run_gate(2, "--base", *base)
            self.assertIn("error: --base needs a commit", self.output)
        self.declare(WITH_PATHS + "paths missing left")
        self.run_gate(2)
        self.assertIn("missing has paths, but is not a rotating suite", self.output)


if __name__ == "__main__":
    unittest.main()
