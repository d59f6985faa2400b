"""TLS, and connections that are silent or stalled."""

import json
import os
import re
import subprocess
import time
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

import launcher
from case import Case
from dev import TIMEOUT_SECONDS, Dev
from web import append, post

IDLE_SECONDS = 75


class ConnectionsTest(Case):
    def connect(self, address):
        connection = self.stack.enter_context(closing(HTTPConnection(address, timeout=TIMEOUT_SECONDS)))
        connection.connect()
        return connection

    def follow(self, address, stream):
        connection = self.connect(address)
        connection.request("GET", f"/streams/{stream}")
        feed = connection.getresponse()
        self.assertEqual(feed.status, 200)
        return feed

    def test_curl_logs_in_over_https(self):
        flags, login = launcher.secure(self.folder / "certs")
        settings = {"MILLSTREAM_" + name[2:].upper().replace("-", "_"): value for name, value in (f.split("=") for f in flags)}
        url = f"https://{Dev(self.stack, self.folder, '--nodes=1', '--free-ports', **(settings | login)).endpoints}"

        def curl(*arguments):
            """Returns the status, the version of HTTP and the body."""
            command = ["curl", "-sS", "--cacert", login["MILLSTREAM_TLS_CA"], "-w", "%{http_code} %{http_version}", *arguments]
            body, outcome = subprocess.check_output(command, text=True, timeout=TIMEOUT_SECONDS).splitlines()
            return outcome, json.loads(body)

        user = f"admin:{login['MILLSTREAM_PASSWORD']}"
        for version in ("1.1", "2"):
            stream = (f"--http{version}", f"{url}/streams/{version}")
            self.assertEqual(curl("--data", "paid", *stream)[0], f"401 {version}")
            self.assertEqual(curl("--user", "admin:wrong", "--data", "paid", *stream)[0], f"401 {version}")
            _, stored = curl("--user", user, "--data", "paid", *stream)
            call = (f"--http{version}", "--json", json.dumps({"stream": version}), f"{url}/millstream.v1.StreamService/Range")
            outcome, found = curl("--user", user, *call)
            self.assertEqual((outcome, found["entries"]), (f"200 {version}", [{"id": stored["id"], "fields": {"body": "paid"}}]))

    def test_idle_connections_are_closed_and_a_feed_has_heartbeats(self):
        node = self.start("--nodes=1", "--free-ports").endpoints
        feed, started = self.follow(node, "orders"), time.monotonic()
        unused, used = self.connect(node), self.connect(node)
        used.request("POST", "/streams/other", "paid")
        used.getresponse().read()
        for connection in (unused, used):
            self.assertEqual(connection.sock.recv(1), b"")
            self.assertGreater(time.monotonic() - started, IDLE_SECONDS - 1)

        append(node, "orders", order=1)
        lines = []
        while not (line := feed.readline()).startswith(b"data:"):
            self.assertTrue(line, "the feed has ended")
            lines.append(line)
        # One at the start, and one every 15 s.
        self.assertGreaterEqual(lines.count(b"id: 0-0\n"), 5)

    def test_readers_that_stall_cost_bounded_memory(self):
        cluster = self.start("--nodes=1", "--free-ports", "--no-proxies")
        node, count = cluster.endpoints, 1000

        def memory_after_200_mb():
            for _ in range(count):
                self.assertEqual(post(node, "/streams/large", os.urandom(100_000).hex())[0], 200)
            return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{cluster.pid(1)}/status").read_text())[1]) * 1024

        # The first round fills the node's caches.
        before = memory_after_200_mb()
        feeds = [self.follow(node, "large") for _ in range(10)]
        growth = memory_after_200_mb() - before
        print(f"the node's memory has grown by {growth / 1e6:.0f} MB while {len(feeds)} readers missed 200 MB each")
        self.assertLess(growth, 150e6)
        ids = set()
        while len(ids) < count:
            self.assertTrue(line := feeds[0].readline(), "the feed has ended")
            if line.startswith(b"data:"):
                ids.add(json.loads(line[5:])["id"])
