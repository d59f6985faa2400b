"""A page in Chromium. nginx serves it, and passes the paths of the API on to the nodes."""

import json
import os
import shutil
import socket
import subprocess
from pathlib import Path

import launcher
from case import Case
from launcher import HOST
from support import wait_for
from web import append, entries, leader_first


class BrowserTest(Case):
    def start_nginx(self, addresses):
        """Returns its port. It begins with the first node, and has its default buffers."""
        port, file = launcher.free_port(), self.folder / "nginx.conf"
        paths = "".join(f"{kind}_temp_path {self.folder};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        file.write_text(f"""
            daemon off; master_process off; pid {self.folder}/pid; error_log stderr; events {{}}
            http {{
                access_log off; {paths}
                upstream nodes {{ {"".join(f"server {address};" for address in addresses)} }}
                server {{
                    listen {HOST}:{port};
                    location = /page.html {{ root {Path(__file__).parent}; }}
                    location ~ ^/(streams|millstream) {{ proxy_pass http://nodes; proxy_set_header Host $http_host; }}
                }}
            }}""")
        launcher.start(self.stack, ["nginx", "-e", "stderr", "-c", file], self.folder / "nginx.log")

        def listens():
            with socket.socket() as probe:
                return probe.connect_ex((HOST, port)) == 0

        wait_for("nginx", listens)
        return port

    def open(self, origin):
        """Returns a function that evaluates an expression in the page."""
        command = ["node", f"{os.environ['NODE_PROGRAMS']}/browser.mjs", shutil.which("chromium"), f"{origin}/page.html"]
        browser = self.stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

        def evaluate(expression):
            print(expression, file=browser.stdin, flush=True)
            return json.loads(browser.stdout.readline())

        return evaluate

    def test_an_event_source_resumes_across_a_kill_of_the_leader(self):
        cluster = self.start("--free-ports")
        addresses = leader_first(cluster)
        survivor = addresses[1]
        append(survivor, "orders", order=0)
        page = self.open(f"http://{HOST}:{self.start_nginx(addresses)}")
        page("follow('/streams/orders')")
        wait_for("the feed", lambda: page("opened"))
        for order in range(1, 4):
            append(survivor, "orders", order=order)
            # A buffer of nginx would hold such a small event back.
            wait_for("a single event", lambda order=order: page("events.length") == order)

        cluster.do("dev kill leader")
        for order in range(4, 100):
            append(survivor, "orders", order=order)
        wait_for("the last event", lambda: page("events.at(-1).fields.order") == 99)
        self.assertEqual([event["fields"]["order"] for event in page("events")], list(range(1, 100)))
        self.assertEqual(page("events"), entries(survivor, "orders")[1:])
        self.assertGreater(page("opened"), 1)

    def test_a_page_of_another_origin_can_neither_write_nor_read(self):
        node = self.start("--nodes=1", "--free-ports").endpoints
        append(node, "orders", body="first")
        port = self.start_nginx([node])
        # Another site, and another port of the same site.
        for host in ("localhost", HOST):
            page = self.open(f"http://{host}:{port}")
            self.assertEqual(page(f"attempt('http://{node}')"), [False] * 4)
        self.assertEqual(len(entries(node, "orders")), 1)

        # The same attempts succeed at the page's own origin.
        self.assertEqual(page("attempt(location.origin)"), [True] * 4)
        self.assertEqual([entry["fields"]["body"] for entry in entries(node, "orders")], ["first", "form=", "no-cors", "call"])
