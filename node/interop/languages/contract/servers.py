"""Nodes, proxies and a slow link on loopback. Each runs until its `stack` closes."""

import re
import socket
import subprocess
import threading
import time
from contextlib import suppress
from pathlib import Path

import launcher
import redis
from dev import connect
from forwarder import Forwarder
from launcher import HOST, free_port
from support import check, wait_for

ROOT = Path(__file__).resolve().parents[4]
# The timeouts of a proxy with its usual settings are scaled down to this.
PROXY_TIMEOUT = 8


class Nodes:
    """A cluster, by default of one node: an election would distort the times. `redis` is a client of node 1."""

    def __init__(self, stack, folder, count=1, flags=(), **redis_options):
        self._cluster, self._flags = launcher.Cluster(stack, folder, count), flags
        self.port = self._cluster.grpc_ports[1]
        self.endpoints = ",".join(f"{HOST}:{port}" for port in self._cluster.grpc_ports.values())
        self.http_ports = {node: free_port() for node in self._cluster.ids}
        self.processes = {}
        self.redis = stack.enter_context(connect(f"{HOST}:{self._cluster.resp_ports[1]}", 60, **redis_options))
        self.start(*self._cluster.ids)

    def start(self, *nodes):
        """Returns when the cluster accepts writes."""
        for node in nodes:
            self.processes[node] = self._cluster.start(node, f"--http-listen={HOST}:{self.http_ports[node]}", *self._flags)
        self.redis.connection_pool.disconnect()
        # An unoptimised node on a loaded machine can need more than a minute to recover from a kill.
        wait_for("the nodes", self._accepts_writes, 240)

    def kill(self, *nodes):
        for node in nodes:
            self.processes[node].kill()
            self.processes[node].wait()

    def _accepts_writes(self):
        with suppress(redis.RedisError):
            return self.redis.set("ready", 1)


class TlsNode(Nodes):
    """A node with a certificate of the CA `old`, until `replace_ca`."""

    def __init__(self, stack, folder):
        self._folder = folder
        for ca in ("old", "new"):
            subprocess.run(["millstream", "certs", folder / ca, "--hosts", f"{HOST},localhost"], check=True, capture_output=True)
        (folder / "both.pem").write_text(self.ca("old") + self.ca("new"))
        self._install("old")
        flags = [f"--tls-cert={folder}/cert.pem", f"--tls-key={folder}/key.pem"]
        super().__init__(stack, folder, flags=flags, ssl=True, ssl_ca_certs=str(folder / "both.pem"))

    def ca(self, name):
        return (self._folder / name / "ca.pem").read_text()

    def replace_ca(self):
        self.kill(1)
        self._install("new")
        self.start(1)

    def _install(self, ca):
        for name, source in (("cert.pem", f"{HOST}.pem"), ("key.pem", f"{HOST}-key.pem")):
            (self._folder / name).write_text((self._folder / ca / source).read_text())


class SlowLink(Forwarder):
    """All its connections share 1 Mbit/s in each direction. `passed` counts the bytes."""

    BYTES_PER_SECOND = 125_000
    PACKET_BYTES = 8192

    def __init__(self, stack, port):
        self.passed = {"up": 0, "down": 0}
        self._free_at = {"up": 0, "down": 0}
        self._lock = threading.Lock()
        super().__init__(stack, port)
        self.endpoint = f"{HOST}:{self.port}"

    def relay(self, connection, is_request, packet):
        direction = "up" if is_request else "down"
        with self._lock:
            # A thread that wakes late may catch up, so a loaded machine does not lower the rate.
            due = max(self._free_at[direction], time.monotonic() - 0.2) + len(packet) / self.BYTES_PER_SECOND
            self._free_at[direction] = due
            self.passed[direction] += len(packet)
        time.sleep(max(0, due - time.monotonic()))
        super().relay(connection, is_request, packet)


def substitute(text, pattern, replacement):
    text, count = re.subn(pattern, replacement, text)
    check(count > 0, f"the configuration of the proxy lacks {pattern}")
    return text


def start_proxy(stack, folder, name, nodes, is_usual):
    """Starts HAProxy or nginx with the configuration in deploy, and returns its endpoint.

    `is_usual`: with nginx's default limit for a body, and with PROXY_TIMEOUT for all timeouts that are given in tens of seconds.
    """
    folder = folder / ("usual" if is_usual else "shipped")
    folder.mkdir()
    port, file = free_port(), folder / "proxy.conf"
    text = (ROOT / "deploy" / {"haproxy": "haproxy/grpc.cfg", "nginx": "nginx/grpc.conf"}[name]).read_text()
    text = substitute(text, r"127\.0\.0\.1:7420", f"{HOST}:{port}")
    text = substitute(text, r"stream-\d\.example\.net:7420", f"{HOST}:{nodes.port}")
    if is_usual:
        text = substitute(text, r"\b\d\ds\b", f"{PROXY_TIMEOUT}s")
    if name == "haproxy":
        file.write_text(substitute(text, "port 7480", f"port {nodes.http_ports[1]}"))
        command = ["haproxy", "-db", "-f", file]
    else:
        if is_usual:
            text = substitute(text, "client_max_body_size 0;", "")
        paths = "".join(f"{kind}_temp_path {folder};\n" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        process = f"daemon off; master_process off; pid {folder}/pid; error_log stderr; events {{}}"
        file.write_text(f"{process}\nhttp {{\naccess_log off;\n{paths}{text}}}\n")
        command = ["nginx", "-e", "stderr", "-c", file]
    launcher.start(stack, command, folder / f"{name}.log")

    def listens():
        with socket.socket() as probe:
            return probe.connect_ex((HOST, port)) == 0

    wait_for(name, listens)
    return f"{HOST}:{port}"
