"""SeaweedFS and Millstream on loopback, and a small client for the Redis protocol."""

import json
import os
import random
import socket
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path

import launcher
from launcher import HOST

SECRET = "secret-of-the-test"
# Requests to loopback must not go through a proxy of the environment.
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
launcher.ENVIRONMENT |= {"NO_PROXY": HOST, "no_proxy": HOST}


class RedisError(Exception):
    pass


def eventually(what, check, seconds=120):
    """Returns the first true result of `check`."""
    end = time.monotonic() + seconds
    while True:
        try:
            result = check()
            if result:
                return result
        except (OSError, RedisError) as error:
            result = error
        assert time.monotonic() < end, f"not within {seconds} s: {what}; last result: {result}"
        time.sleep(0.1)


def temporary_folder(stack):
    return Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="millstream-archive-")))


def run(program, *arguments, code=0):
    """Returns stdout and stderr. `code` is the expected exit code, or None for any."""
    command = [os.environ[program], *map(str, arguments)]
    done = subprocess.run(command, env=launcher.ENVIRONMENT, capture_output=True, text=True, timeout=900)
    assert code in (None, done.returncode), f"{command}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout, done.stderr


class Seaweed:
    """An S3 server with one bucket. `flags` give a node access to it."""

    url = "s3://bucket/streams"

    def __init__(self, stack, secret=SECRET, folder=None):
        self.stack = stack
        self.folder = folder or temporary_folder(stack)
        parts = ("master", "volume", "filer", "s3")
        self.ports = {f"{part}.{kind}": launcher.free_port() for part in parts for kind in ("port", "port.grpc")}
        user = {"name": "test", "credentials": [{"accessKey": "test", "secretKey": secret}], "actions": ["Admin"]}
        (self.folder / "s3.json").write_text(json.dumps({"identities": [user]}))
        self.credentials = self.folder / "credentials"
        self.set_secret(secret)
        endpoint = f"http://{HOST}:{self.ports['s3.port']}"
        self.flags = [f"--archive-endpoint={endpoint}", f"--archive-credentials-file={self.credentials}"]
        # Needs no flags.
        self.location = f"{self.url}?endpoint={endpoint}&credentials-file={self.credentials}"
        self.start()
        eventually("the bucket", lambda: self.filer("POST", "/buckets/bucket/") is not None)

    def set_secret(self, secret):
        self.credentials.write_text(f"[default]\naws_access_key_id = test\naws_secret_access_key = {secret}\n")

    def start(self):
        command = [os.environ["SEAWEEDFS"], "-logtostderr", "server", "-s3", f"-dir={self.folder}", "-s3.config=s3.json"]
        command += [f"-ip={HOST}", f"-ip.bind={HOST}", "-master.telemetry=false", "-s3.port.iceberg=0"]
        command += ["-master.volumeSizeLimitMB=1024", "-volume.max=100", "-volume.minFreeSpace=100MiB"]
        command += [f"-{name}={port}" for name, port in self.ports.items()]
        self.process = launcher.start(self.stack, command, self.folder / "log", cwd=self.folder)
        eventually("SeaweedFS listens", lambda: socket.create_connection((HOST, self.ports["s3.port"])).close() is None)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def filer(self, method, path):
        url = f"http://{HOST}:{self.ports['filer.port']}{path}"
        request = urllib.request.Request(url, method=method, headers={"Accept": "application/json"})
        with HTTP.open(request, timeout=30) as response:
            return response.read()

    def objects(self, folder):
        """The paths of the objects in a folder of the archive, for `filer`."""
        listing = json.loads(self.filer("GET", f"/buckets/bucket/streams/{folder}/?limit=100000"))
        return sorted(entry["FullPath"] for entry in listing["Entries"] or [])


def encode(*words):
    words = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Redis:
    def __init__(self, port):
        self.socket = socket.create_connection((HOST, port), timeout=120)
        self.reader = self.socket.makefile("rb", 1 << 20)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.reader.close()
        self.socket.close()

    def call(self, *words):
        self.socket.sendall(encode(*words))
        return self.reply()

    def reply(self):
        line = self.reader.readline().decode()
        kind, rest = line[:1], line[1:-2]
        if kind in ("", "-"):
            raise RedisError(rest)
        if kind in "+:":
            return rest if kind == "+" else int(rest)
        if rest == "-1":
            return None
        return self.reader.read(int(rest) + 2)[:-2].decode() if kind == "$" else [self.reply() for _ in range(int(rest))]

    def fill(self, stream, entries, size=100):
        """Appends entries of random hexadecimal digits in pipelines of 1,000, two of which are in progress."""
        pipeline = b"".join(encode("XADD", stream, "*", "f", random.randbytes(size // 2).hex()) for _ in range(1_000))
        sent = lines = 0
        while lines < 2 * entries:
            if sent < entries and sent - lines // 2 <= 1_000:
                self.socket.sendall(pipeline)
                sent += 1_000
                continue
            replies = self.reader.read1()
            assert replies and b" " not in replies, replies[-200:]
            lines += replies.count(b"\n")


class Nodes(launcher.Cluster):
    """A cluster whose nodes have the same flags."""

    def __init__(self, stack, count, *flags, folder=None):
        self.folder = folder or temporary_folder(stack)
        super().__init__(stack, self.folder, count)
        self.flags = flags
        self.http_ports = {node: launcher.free_port() for node in self.ids}
        self.processes = {}

    def start_node(self, node):
        self.processes[node] = self.start(node, f"--http-listen={HOST}:{self.http_ports[node]}", *self.flags)

    def start_all(self, health="healthy"):
        for node in self.ids:
            self.start_node(node)
        self.wait_until(health)
        return self

    def kill(self, *nodes):
        for node in nodes or self.ids:
            self.processes[node].kill()
            self.processes[node].wait()

    def cli(self, *arguments, code=0):
        """The lines of JSON that a command prints."""
        endpoints = ",".join(f"{HOST}:{port}" for port in self.grpc_ports.values())
        output, _ = run("MILLSTREAM_CLI", "--endpoints", endpoints, *arguments, code=code)
        return [json.loads(line) for line in output.splitlines()]

    def health(self):
        return self.cli("cluster", "health", code=None)[0]

    def wait_until(self, health):
        eventually(health, lambda: self.health()["health"] == health)
        if health == "healthy" and any(flag.startswith("--archive=") for flag in self.flags):
            eventually("a base", lambda: any(status["bases"] for status in self.cli("archive", "status", code=None)))

    def wait_for_problem(self, part):
        eventually(part, lambda: any(part in problem for problem in self.health()["problems"]))

    def redis(self, node=None):
        return Redis(self.resp_ports[node or self.health()["leader_id"]])

    def call(self, *words, node=1):
        with self.redis(node) as redis:
            return redis.call(*words)

    def metric(self, node, name):
        with HTTP.open(f"http://{HOST}:{self.http_ports[node]}/metrics", timeout=30) as response:
            lines = response.read().decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(f"millstream_{name} "))

    def logs(self):
        return "".join(path.read_text() for path in self.folder.glob("*.log"))

    def restore_arguments(self, source, *flags):
        node = [f"--data-dir={self.folder}/node-1", f"--peer-advertise={HOST}:{self.peer_ports[1]}"]
        return ["restore", source, *node, *flags]
