"""A copy of proto/ compiles by itself, and its service config retries only what is safe."""

import json
import os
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


class ServiceConfig(unittest.TestCase):
    def test_each_method_has_the_settings_of_its_kind(self):
        image = json.loads(run("buf", "build", "--exclude-source-info", "--output", "-#format=json"))
        files = [file for file in image["file"] if file["package"] == "millstream.v1"]
        messages = {f".millstream.v1.{message['name']}": message for file in files for message in file["messageType"]}
        requests = {
            (f"millstream.v1.{service['name']}", method["name"]): messages[method["inputType"]].get("field", [])
            for file in files
            for service in file.get("service", [])
            for method in service["method"]
        }
        configs = json.loads((PROTO / "service_config.json").read_text())["methodConfig"]
        named = [((name["service"], name["method"]), config) for config in configs for name in config["name"]]
        self.assertCountEqual([name for name, _ in named], requests)
        for (service, method), config in named:
            with self.subTest(method):
                fields = {field["name"]: field.get("typeName") for field in requests[service, method]}
                has_key = fields.get("request") == ".millstream.v1.RequestIdentity"
                # A session whose id was lost expires.
                is_idempotent = fields.get("options") == ".millstream.v1.ReadOptions" or method.endswith("Session")
                self.assertEqual("retryPolicy" in config, has_key or is_idempotent)
                # Retries must end before the key expires, but a timeout must not cut the longest wait short.
                self.assertEqual(config.get("timeout"), None if method == "Consume" else "3660s" if "wait" in fields else "60s")
