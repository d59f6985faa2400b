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
from launcher import HOST, free_port
from redis.backoff import NoBackoff
from redis.retry import Retry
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
        options = {"protocol": 2, "decode_responses": True, "socket_timeout": 60, "retry": Retry(NoBackoff(), 0)}
        self.redis = stack.enter_context(redis.Redis(HOST, self._cluster.resp_ports[1], **options, **redis_options))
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


class SlowLink:
    """A relay to a port. All its connections share 1 Mbit/s in each direction. `passed` counts the bytes."""

    BYTES_PER_SECOND = 125_000

    def __init__(self, stack, port):
        self._target = (HOST, port)
        self._listener = stack.enter_context(socket.create_server((HOST, free_port())))
        stack.callback(self._listener.shutdown, socket.SHUT_RDWR)
        self.endpoint = f"{HOST}:{self._listener.getsockname()[1]}"
        self.passed = {"up": 0, "down": 0}
        self._free_at = {"up": 0, "down": 0}
        self._lock = threading.Lock()
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self._relay, args=[self._listener.accept()[0]], daemon=True).start()

    def _relay(self, client):
        with client, suppress(OSError), socket.create_connection(self._target) as server:
            down = threading.Thread(target=self._copy, args=[server, client, "down"], daemon=True)
            down.start()
            self._copy(client, server, "up")
            down.join()

    def _copy(self, source, target, direction):
        with suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(8192):
                with self._lock:
                    # A thread that wakes late may catch up, so a loaded machine does not lower the rate.
                    due = max(self._free_at[direction], time.monotonic() - 0.2) + len(data) / self.BYTES_PER_SECOND
                    self._free_at[direction] = due
                    self.passed[direction] += len(data)
                time.sleep(max(0, due - time.monotonic()))
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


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
