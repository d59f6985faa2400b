"""Plants faults that .ci/compatibility and .ci/lint must find, and additions that they must accept."""

import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

CHECKS = Path(__file__).resolve().parent
ROOT = CHECKS.parents[1]
PROGRAMS = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug"

LIBRARY = """
pub mod inner { pub struct Moved; }
pub use inner::Moved;
#[derive(Clone)] pub enum Closed { A, B(u32) }
#[non_exhaustive] pub enum Open { A }
pub struct Literal { pub count: u32 }
pub struct Client { private: u8 }
impl Client {
    pub async fn read(&self, name: impl Into<String>, count: u32) -> Option<u64> { None }
    pub fn close(self) {}
}
pub trait Connect { fn connect(&self); }
"""


class Checks(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def expect(self, command, *messages):
        """The command fails with all these messages, or succeeds if there are none."""
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=600)
        self.assertEqual(done.returncode != 0, bool(messages), done.stdout)
        for message in messages:
            self.assertIn(message, done.stdout)

    def replaced(self, text, *changes):
        for old, new in changes:
            self.assertIn(old, text)
            text = text.replace(old, new)
        return text

    def test_proto(self):
        shutil.copytree(ROOT / "proto/millstream", self.folder / "millstream")
        for file, change, messages in [
            ("v1/consumer_group_service", ("uint64 released = 2;", "uint64 released = 2; bool added = 99;"), []),
            ("v1/consumer_group_service", ("uint64 released = 2;", "uint64 renamed = 2;"), ["changed name"]),
            ("internal/v1/raft", ("uint32 feature_level = 8;", "string feature_level = 8;"), ["changed type"]),
        ]:
            path = self.folder / f"millstream/{file}.proto"
            text = path.read_text()
            path.write_text(self.replaced(text, change))
            self.expect([ROOT / ".ci/compatibility", "proto", self.folder], *messages)
            path.write_text(text)

    def library(self, *changes):
        """The arguments that compare LIBRARY after these changes."""
        source = self.folder / "example.rs"
        source.write_text(self.replaced(LIBRARY, *changes))
        self.expect([CHECKS / "rustdoc-json", "--edition=2024", "--out-dir", self.folder, source])
        return [sys.executable, "-B", CHECKS / "library.py", self.folder / "baseline", self.folder / "example.json"]

    def test_library(self):
        self.expect([*self.library(), "--write"])
        additions = [
            ("Open { A }", "Open { A, B } pub fn added() {}"),
            ("private: u8", "private: u16, pub added: u8"),
            ("count: u32)", "renamed: u32)"),
            ("fn connect(&self);", "fn connect(&self); fn added(&self) {}"),
        ]
        self.expect(self.library(*additions))
        breaks = {
            "Moved: struct": ("pub use inner::Moved;", ""),
            "Closed: exhaustive enum {A, B}": ("B(u32)", "B(u64), C"),
            "Closed::B::0: u32": ("", ""),
            "Closed: impl Clone": ("#[derive(Clone)]", ""),
            "Literal: exhaustive plain {count}": ("pub count: u32", "pub count: u32, pub added: u8"),
            "Client::read: async fn(self: &Self, impl Into<String>, u32)": ("count: u32)", "count: u64)"),
            "Client::close: fn": ("pub fn close", "fn close"),
            "Client: impl Send": ("private: u8", "private: std::rc::Rc<u8>"),
            "Connect: trait": ("fn connect(&self);", "fn connect(&self); fn added(&self);"),
        }
        self.expect(self.library(*breaks.values()), *breaks)

    def test_programs(self):
        changes = {
            "millstream": [
                "/^  tail /d",
                "s/--no-create/--no-make/",
                "s/MILLSTREAM_PASSWORD$/PASSWORD/",
                "/- json: /d",
                "s/^Usage: millstream info .*/& <NEW>/",
            ],
            "millstream-node": ["s/env: MILLSTREAM_LISTEN=/env: MILLSTREAM_BIND=/", "s/--join$/& <HOW>/"],
        }
        for name, edits in changes.items():
            program = self.folder / name
            real, script = shlex.quote(str(PROGRAMS / name)), shlex.quote(";".join(edits))
            refusal = '[ "$1 $2" != "certs --timeout=0" ] || exit 2'
            program.write_text(f'#!/bin/sh\n{refusal}\n{real} "$@" | {shutil.which("sed")} {script}\n')
            program.chmod(0o755)
        self.expect(
            [ROOT / ".ci/compatibility", "programs", self.folder],
            "removed or changed: millstream tail\n",
            "removed or changed: millstream append: --no-create\n",
            "removed or changed: millstream: variable MILLSTREAM_PASSWORD\n",
            "removed or changed: millstream: --output = json\n",
            "removed or changed: millstream certs: --timeout VALUE\n",
            "new: millstream info: requires argument 2\n",
            "removed or changed: millstream-node: --listen from MILLSTREAM_LISTEN\n",
            "removed or changed: millstream-node: --join\n",
        )

    def write(self, files):
        for name, text in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)

    def test_lint(self):
        untyped_python = "def double(value):\n    return 2 * value\n"
        untyped_javascript = "export function double(value) {\n  return 2 * value;\n}\n"
        typed = "import pg from 'pg';\n/** @param {string} name */\nexport const open = (name) => pg(process.env[name]);\n"
        old = "#!/bin/sh\necho $1\n"
        self.write({"test_a.py": untyped_python, "tests/a.mjs": untyped_javascript, "a.mjs": typed, ".ci/no-mutants": old})
        self.expect([ROOT / ".ci/lint", self.folder])
        self.write(
            {
                "tests/python": "#!/usr/bin/env python3\nimport os\n",
                "tests/node": "#!/usr/bin/env node\nconst unused = 1;\n",
                "tests/shell": old,
                "source.py": untyped_python,
                "source.mjs": untyped_javascript,
                "node": "#!/usr/bin/env node\nprocess.exit({});\n",
                ".github/workflows/a.yaml": "on: push\njobs:\n  a:\n    runs-on: ubuntu-24.04\n    steps:\n"
                "      - run: echo ${{ github.head_ref }}\n",
            }
        )
        codes = ["`os` imported but unused", "no-unused-vars", "SC2086", "no-untyped-def", "TS7006", "TS2345"]
        self.expect([ROOT / ".ci/lint", self.folder], *codes, "untrusted", "failed: ruff mypy eslint tsc shellcheck actionlint")


if __name__ == "__main__":
    unittest.main()
