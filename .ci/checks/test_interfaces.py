"""Plants breaks of two clients, the chart, JSON output and metrics, and additions that .ci/compatibility must accept."""

import os
import shlex
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import baseline
import metrics

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug"


class Interfaces(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def edit(self, name: str, old: str, new: str) -> None:
        path = self.folder / name
        text = path.read_text()
        self.assertIn(old, text)
        path.write_text(text.replace(old, new))

    def expect(self, check: str, *breaks: str) -> str:
        """The check of the folder reports all these breaks, or passes if there are none. Returns its output."""
        done = subprocess.run([ROOT / ".ci/compatibility", check, self.folder], capture_output=True, text=True, timeout=900)
        output = done.stdout + done.stderr
        self.assertEqual(done.returncode, 1 if breaks else 0, output)
        for line in breaks:
            self.assertIn(f": {line}\n", output)
        return output

    def test_python(self) -> None:
        shutil.copytree(ROOT / "client/python/src/millstream", self.folder / "millstream")
        self.edit("millstream/_types.py", "def parse(text: str)", "def parse(text: str | bytes = '', added: int = 0)")
        self.edit("millstream/_errors.py", "    ID_ZERO = 3\n", "    ID_ZERO = 3\n    ADDED = 999\n")
        self.edit("millstream/_options.py", "    user: str | None = None\n", "    added: int = 0\n    user: str | None = None\n")
        self.expect("python")
        breaks = {
            "Tls": ("__init__", '    "Tls",\n', ""),
            "Client.redrive": ("_blocking", "    redrive = ", "    _redrive = "),
            "Producer.flush: requires added": ("_blocking", "def flush(self)", "def flush(self, added: int)"),
            "Producer.send: fields by name": ("_blocking", "    fields: Fields,\n", "    fields: Fields, /,\n"),
            "Producer.close: def -> None": ("_blocking", "def close(", "async def close("),
            "Entry.get: name at position 1": ("_types", "def get(self, ", "def get(self, *, "),
            "Entry.text: name accepts bytes": ("_types", "text(self, name: str | bytes)", "text(self, name: str)"),
            "EntryId.ms: int": ("_types", "    ms: int", "    ms: float"),
            "EntryId.__lt__": ("_types", "order=True, ", ""),
            "Options.__init__: timeout = 10.0": ("_options", "TIMEOUT = 10.0", "TIMEOUT = 1.0"),
            "Reason.ID_ZERO = 3": ("_errors", "ID_ZERO = 3", "ID_ZERO = 998"),
            "InvalidArgumentError: is a ValueError": ("_errors", "(RefusedError, ValueError)", "(RefusedError)"),
            "NotFoundError.metadata": ("_errors", "self.metadata =", "self.details ="),
        }
        for module, old, new in breaks.values():
            self.edit(f"millstream/{module}.py", old, new)
        self.expect("python", *breaks)

    def test_node(self) -> None:
        unpack = 'source client/node/tools.sh && build_node_package "$0" && tar -x --strip-components=1 -C "$0" -f "$0"/*.tgz'
        subprocess.run(["bash", "-c", unpack, self.folder], cwd=ROOT, check=True, capture_output=True, timeout=900)
        self.edit("dist/types.d.ts", "interface CallOptions {", "interface CallOptions { added?: number;")
        self.edit("dist/types.d.ts", "interface StreamInfo {", "interface StreamInfo { added: number;")
        self.edit("dist/types.d.ts", "type Value = string", "type Value = boolean | string")
        self.edit("dist/client.d.ts", "close()", "close(added?: number)")
        self.expect("node")
        breaks = {
            "shutdownSignal: is a value": ("index", "export { shutdownSignal }", "export type { shutdownSignal }"),
            "Client.redrive()": ("client", " redrive(", " renamed("),
            "Client.close(): requires argument 0": ("client", "added?:", "added:"),
            "Client.close() -> Promise<void>": ("client", "number): Promise<void>", "number): void"),
            "Value: includes bigint": ("types", " | bigint", ""),
            "CallOptions: may be empty": ("types", "added?:", "added:"),
            "GroupInfo.name: is present": ("types", " name: string", " name?: string"),
            "StreamFullError: extends UnavailableError": ("errors", "extends UnavailableError", "extends Error"),
        }
        for module, old, new in breaks.values():
            self.edit(f"dist/{module}.d.ts", old, new)
        self.expect("node", *breaks)

    def test_chart(self) -> None:
        shutil.copytree(ROOT / "deploy/helm/millstream", self.folder, dirs_exist_ok=True)
        schema = "values.schema.json"
        self.edit(schema, '"global":', '"added": {"type": "string"}, "global":')
        self.edit(schema, '"one-primary", ', '"one-primary", "added", ')
        self.edit(schema, '"minimum": 0, "maximum": 9', '"minimum": 0, "maximum": 11')
        self.edit(schema, '"size": {"type": "string"', '"size": {"description": "added", "type": ["string", "integer"]')
        self.edit("values.yaml", "\nreplicas: 3", "\nadded: text\nreplicas: 3")
        self.expect("chart")
        breaks = {
            "values.persistence.storageClass": (schema, '"storageClass"', '"class"'),
            "values.replicas: requires maximum 7": (schema, '"maximum": 11', '"maximum": 7'),
            'values.redis.mode: requires enum ["standalone", "added", "cluster"]': (schema, '"one-primary", ', ""),
            'values.image.tag: requires type "integer"': (schema, '"tag": {"type": "string"', '"tag": {"type": "integer"'),
            'values.extraEnv[]: requires type "string"': (schema, '"extraEnv": {', '"extraEnv": {"items": {"type": "string"}, '),
            'values.backup.schedules[]: requires required ["name", "zone"]': (schema, '"name", "schedule"', '"name", "zone"'),
            'values.archive.window = "7d"': ("values.yaml", "window: 7d", "window: 1d"),
        }
        for change in breaks.values():
            self.edit(*change)
        self.expect("chart", *breaks)

    def test_json(self) -> None:
        edits = [
            's/^[{]"/{"addition":null,"/',
            's/"redriven":0,"skipped"/"redriven":0,"left"/',
            r's/"cancelled":([0-9]+)/"cancelled":"\1"/',
            's/"released_count":[0-9]+/"released_count":null/',
            r"s/^  delete-all /  added\n&/",
        ]
        real, script = shlex.quote(str(PROGRAMS / "millstream")), shlex.quote(";".join(edits))
        program = self.folder / "millstream"
        program.write_text(
            f'#!{shutil.which("bash")}\nset -o pipefail\n[[ $1 != added ]] || set -- streams --help\n'
            # A cluster runs until a signal arrives, so a pipe would hold back its output and the signal would miss it.
            f'[[ $1 != dev ]] || exec {real} "$@"\n'
            f'{real} "$@" | {shutil.which("sed")} -E {script}\n'
        )
        program.chmod(0o755)
        (self.folder / "millstream-node").symlink_to(PROGRAMS / "millstream-node")
        breaks = [
            "millstream redrive: .skipped",
            "millstream redrive: .skipped: integer",
            "millstream schedule cancel: .cancelled: integer",
            "millstream info --full: .group_details[].released_count: integer",
            "millstream added",
        ]
        self.assertIn(f", {len(breaks)} incompatible", self.expect("json", *breaks))

    def test_metrics(self) -> None:
        before = set((ROOT / ".ci/baseline/metrics.txt").read_text().splitlines())
        page = metrics.pages(PROGRAMS)
        added = page.replace('{stream="', '{added="1",stream="') + "# TYPE millstream_added gauge\nmillstream_added 1\n"
        self.assertEqual(baseline.removed(before, set(metrics.facts(added))), [])
        for fact, old, new in [
            ("millstream_is_leader", "millstream_is_leader", "millstream_leads"),
            ("millstream_term: gauge", "millstream_term gauge", "millstream_term counter"),
            ("millstream_member_lag_entries: label member", '{member="', '{node="'),
            ("millstream_log_index: label position = applied", '"applied"', '"done"'),
        ]:
            self.assertIn(f"removed or changed: {fact}", baseline.removed(before, set(metrics.facts(page.replace(old, new)))))


if __name__ == "__main__":
    unittest.main()
