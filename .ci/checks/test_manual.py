"""Gives the runner of .ci/manual pages that it must accept, and pages that it must reject."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from manual_page import matches


def block(text: str, *directives: str) -> str:
    language = "console" if text.startswith("$ ") else "sh"
    return "".join(f"<!-- test: {directive} -->\n" for directive in directives) + f"```{language}\n{text}\n```\n"


class ComparisonTest(unittest.TestCase):
    def test_ignores_what_varies(self) -> None:
        for shown, real in [
            ("a  b\n", " a b"),
            ('"1798251419880-0"', '"1798251421490-12"'),
            ("at 2026-01-02T03:04:05Z", "at 2027-11-12T13:14:15.678Z"),
            ("idle 980ms", "idle 1m 2s"),
            ("a ... b\n...\nb", "a 1 b b b"),
        ]:
            self.assertTrue(matches(shown, real), shown)

    def test_notices_other_differences(self) -> None:
        for shown, real in [("1 2", "12"), ("1-0", "2-0"), ("OK", "OK!"), ("", "OK"), ("...a...b", "b a"), ("1 sent", "2 sent")]:
            self.assertFalse(matches(shown, real), shown)


class RunnerTest(unittest.TestCase):
    def run_page(self, page: str, status: int) -> str:
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "page.md").write_text(page)
            command = [sys.executable, "-B", str(Path(__file__).resolve().with_name("manual.py")), "--verbose", "page.md"]
            result = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=120)
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        return result.stdout

    def test_a_correct_page_passes(self) -> None:
        output = self.run_page(
            block("trap 'touch stopped; exit' INT; echo ready; while :; do sleep 0.1; done", "file bin/worker")
            + block("$ bash bin/worker\nready", "background")
            + block("word=kept\ntest -t 1\ncat >note <<END\n$word\nEND")
            + block("$ cat \\\n  note\nkept\n$ ls -A ~")
            + block("$ echo >>tries; wc -l <tries\n3", "retry")
            + block("true\nfalse", "fails")
            + block("false", "skip needs root")
            + block("test -f stopped", "stop"),
            0,
        )
        self.assertIn("not run: needs root", output)

    def test_wrong_output_gives_the_line_and_a_diff(self) -> None:
        output = self.run_page(block("$ true\n$ seq 2\n1\n3"), 1)
        self.assertIn("page.md:3: error: the output differs", output)
        self.assertIn("\n 1\n-3\n+2\n", output)

    def test_faulty_pages_fail(self) -> None:
        for page, message in [
            (block("false\ntrue"), "exit code 1"),
            (block("true", "fails"), "exit code 0"),
            (block("$ echo surprise"), "output differs"),
            (block("echo '(error) ERR'"), "printed an error"),
            (block("sleep 100", "timeout 1"), "time limit"),
            (block("$ echo 1\n2", "retry", "timeout 1"), "page.md:4: error"),
            (block("$ echo 1\n2", "background later"), "output differs"),
            (block("$ false\nready", "background"), "exit code 1"),
            (block("true", "skip"), "invalid directive"),
            (block("echo 'open"), "cannot parse"),
        ]:
            with self.subTest(page):
                self.assertIn(message, self.run_page(page, 1))

    def test_a_daemon_ends_with_its_page(self) -> None:
        output = self.run_page(block("(setsid sleep 100 & echo $!)\nfalse"), 1)
        [process] = filter(str.isdigit, output.splitlines())
        self.assertFalse(Path("/proc", process).exists())
