"""A copy of proto/ compiles by itself."""

import json
import os
import re
import shutil
import subprocess
import unittest

from fixture import ROOT, WORK
from support import check

PROTO = WORK / "proto-copy"
BUILT_IN = ["cpp", "csharp", "java", "kotlin", "objc", "php", "pyi", "python", "ruby"]
PLUGINS = {"go": "protoc-gen-go", "go-grpc": "protoc-gen-go-grpc", "java-grpc": "grpc_java_plugin"}


def setUpModule():
    shutil.copytree(ROOT / "proto", PROTO)


def run(*command, cwd=PROTO):
    result = subprocess.run(command, cwd=cwd, capture_output=True, text=True)
    check(result.returncode == 0, f"{command[0]} has failed:\n{result.stderr}")
    return result.stdout


class Generation(unittest.TestCase):
    def assert_generated(self, output):
        for name in [*BUILT_IN, *PLUGINS]:
            code = b"".join(path.read_bytes() for path in (output / name).rglob("*") if path.is_file())
            self.assertTrue(b"ConsumeRequest" in code and b"GetStatusRequest" in code, name)

    def test_protoc(self):
        output = WORK / "protoc"
        flags = [f"--plugin=protoc-gen-{name}={shutil.which(program)}" for name, program in PLUGINS.items()]
        for name in [*BUILT_IN, *PLUGINS]:
            (output / name).mkdir(parents=True)
            flags.append(f"--{name}_out={output / name}")
        run("protoc", "--proto_path=.", *flags, *(path.relative_to(PROTO) for path in PROTO.rglob("*.proto")))
        self.assert_generated(output)

        # Conflicts between generated names appear only in a compiler.
        for name in ("go", "go-grpc"):
            shutil.copytree(output / name, WORK / "go/src", dirs_exist_ok=True)
        run("go", "build", "./...", cwd=WORK / "go/src/millstream")
        sources = [path for path in output.glob("java*/**/*.java") if "internal" not in path.relative_to(output).parts]
        run("javac", "-proc:none", "-d", output / "classes", "-cp", f"{os.environ['JARS']}/*", *sources)

    def test_buf(self):
        plugins = [{"protoc_builtin": name, "out": name} for name in BUILT_IN]
        plugins += [{"local": program, "out": name} for name, program in PLUGINS.items()]
        run("buf", "generate", "--template", json.dumps({"version": "v2", "plugins": plugins}), "--output", WORK / "buf")
        self.assert_generated(WORK / "buf")

    def test_buf_sets_another_import_path_as_the_manual_shows(self):
        [template] = re.findall(r"(?s)```yaml\n(.*?)```", (ROOT / "docs/reference/grpc-semantics.md").read_text())
        module = WORK / "go/src/example.com/shop"
        (PROTO / "buf.gen.yaml").write_text(template)
        run("buf", "generate", "--output", module)
        self.assertRegex((module / "gen/millstream/v1/common.pb.go").read_text(), "(?m)^package millstreamv1$")
        run("go", "build", "./...", cwd=module)
