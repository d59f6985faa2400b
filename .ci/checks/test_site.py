"""Plants faults in a small manual, which .ci/site must find."""

import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SCRIPTS = [".ci/site", ".ci/checks/tools.sh", "client/node/tools.sh", "docs/site"]
MANUAL = {
    ".ci/checks/released-links.txt": "docs/task.md#first-step\n",
    "README.md": "# Start\n\n[task](docs/task.md#first-step) [folder](src) [file](src/main.rs) `[code](missing.md)`\n",
    "docs/SUMMARY.md": "- [Start](../README.md)\n- [Task](task.md)\n",
    "docs/site/book.toml": '[output.html]\ninput-404 = ""\nadditional-js = ["copy.js"]\n',
    "docs/site/searches.json": '{"step": "docs/task.html"}',
    "docs/task.md": "# Task\n\n## First step\n\n[start](../README.md#start)\n",
    "src/main.rs": r'"see \"First step\" in docs/task.md"',
}


def check(changes: dict[str, str]) -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["cp", "-r", "--parents", *SCRIPTS, folder], cwd=ROOT, check=True)
        for name, text in (MANUAL | changes).items():
            Path(folder, name).parent.mkdir(exist_ok=True)
            Path(folder, name).write_text(text)
        return subprocess.run([f"{folder}/.ci/site"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


class SiteTest(unittest.TestCase):
    def test_a_correct_manual_passes(self) -> None:
        result = check({})
        self.assertEqual(result.returncode, 0, result.stdout)

    def test_a_button_that_copies_output_fails(self) -> None:
        result = check({"docs/site/copy.js": ""})
        self.assertNotEqual(result.returncode, 0)
        self.assertIn("the copy button copies", result.stdout)

    def test_each_fault_is_named(self) -> None:
        for file, text in [
            ("README.md", "# Start\n\n[file](src/lost.rs)\n"),
            ("README.md", "# Start\n\n[heading](docs/task.md#lost)\n"),
            ("README.md", "# Start\n\nA <lost> word\n"),
            ("README.md", "# Start\n\n```text\n$ echo lost\n```\n"),
            ("docs/site/searches.json", '{"step": "docs/lost.html"}'),
            ("docs/lost.md", "# Not in the navigation\n"),
            ("src/main.rs", r'"see \"Lost step\" in docs/task.md"'),
            (".ci/checks/released-links.txt", "docs/lost.md\n"),
        ]:
            with self.subTest(text):
                result = check({file: text})
                self.assertNotEqual(result.returncode, 0)
                self.assertIn("lost", result.stdout)
