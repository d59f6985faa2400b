"""The same tests for the two example services, which run.sh has installed in SERVICES_WORK."""

import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import customer
import launcher
from millstream import Client, Options, json_fields, testing
from support import wait_for

WORK = Path(os.environ["SERVICES_WORK"])


class Service:
    """A subclass has the `folder`, and the commands `server` and `worker`."""

    def setUp(self):
        self.port, self.logs = launcher.free_port(), Path(tempfile.mkdtemp(dir=WORK))
        self.environment = launcher.ENVIRONMENT | {"PORT": str(self.port), "UVICORN_PORT": str(self.port)}

    def start_node(self):
        endpoint = self.enterContext(testing.node())
        self.environment["MILLSTREAM_ENDPOINTS"] = endpoint
        self.client = self.enterContext(Client(Options(endpoints=endpoint)))

    def start(self, name, *command, **options):
        options = {"cwd": self.folder, "env": self.environment} | options
        return launcher.start(self.enterContext(ExitStack()), command, self.logs / name, **options)

    def serve(self):
        def is_listening():
            self.assertIsNone(server.poll(), (self.logs / "server").read_text())
            with suppress(OSError), socket.create_connection((launcher.HOST, self.port)):
                return True

        server = self.start("server", *self.server)
        wait_for("the service", is_listening)
        return server

    def add(self, *arguments, **options):
        return customer.add_item(self.port, *arguments, **options)

    def wait_for_total(self, order, cents):
        wait_for(f"the total {cents}", lambda: customer.request(self.port, "GET", f"/orders/{order}/total") == (200, cents))

    def test_orders_totals_and_the_nightly_report(self):
        self.start_node()
        self.serve()
        self.assertEqual([self.add(7, ""), self.add(7, "a", cents=0), self.add(7, "a", cents="1")], [422] * 3)
        self.assertEqual(customer.request(self.port, "GET", "/feed", Last_Event_ID="yesterday")[0], 422)
        with ThreadPoolExecutor(8) as threads:
            self.assertEqual(sorted(threads.map(lambda n: self.add(7, str(n)), range(8))), [201] * 5 + [409] * 3)
        self.assertEqual([self.add("constructor", "a", cents=cents) for cents in (1, 1, 2)], [201, 201, 409])

        workers = [self.start(group, *self.worker, group) for group in ("totals", "reports")]
        self.wait_for_total(7, 1250)
        self.wait_for_total("constructor", 1)
        # Also while the worker is still busy with the last rebuild.
        for _ in range(30):
            self.assertEqual(customer.request(self.port, "POST", "/totals/rebuild")[0], 202)
        self.wait_for_total(7, 1250)
        self.wait_for_total("constructor", 1)

        self.assertEqual([schedule.cron for schedule in self.client.list_schedules("shop:nights")], ["0 3 * * *"])
        self.client.trigger_schedule("shop:nights", "report")
        report = self.client.read("shop:reports", wait=60)[-1]
        self.assertEqual((report["orders"], report["cents"]), ("2", "1251"))
        for worker in workers:
            worker.terminate()
            self.assertEqual(worker.wait(60), 0)

    def test_one_trace_reaches_the_worker(self):
        self.start_node()
        self.environment["PRINT_SPANS"] = "1"
        processes = {"server": self.serve(), "worker": self.start("worker", *self.worker, "totals")}
        self.add(7, "a")
        self.wait_for_total(7, 250)
        [event] = self.client.range("shop:events")
        trace = event["traceparent"].split("-")[1]
        for (name, process), span in zip(processes.items(), ("send", "process"), strict=True):
            process.terminate()
            process.wait(60)
            spans = re.split(r"(?m)^}", (self.logs / name).read_text())
            self.assertTrue(any(f"{span} shop:events" in text and trace in text for text in spans), name)

    def test_a_browser_resumes_the_feed(self):
        self.start_node()
        server = self.serve()
        command = ["node", WORK / "browser/main.mjs", shutil.which("chromium"), f"http://{launcher.HOST}:{self.port}/"]
        browser = self.start("browser", *command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.addCleanup(browser.communicate, timeout=60)

        def items(count):
            print(count, file=browser.stdin, flush=True)
            return json.loads(browser.stdout.readline() or self.fail((self.logs / "browser").read_text()))

        self.add(7, "a", article="<b>tea</b>\n\n")
        self.assertEqual(items(1), ["7: <b>tea</b>\n\n"])
        server.kill()
        server.wait()
        missed = {"order": "8", "request": "b", "article": "oats", "cents": 1}
        self.client.append("shop:events", json_fields(missed))
        self.serve()
        self.add(9, "c", article="Müsli")
        self.assertEqual(items(3)[1:], ["8: oats", "9: Müsli"])

    def test_a_chaos_run(self):
        programs = [self.server, [*self.worker, "totals"], [sys.executable, customer.__file__, str(self.port)]]
        script = " & ".join(map(shlex.join, programs)) + " & wait"
        verify = shlex.join([sys.executable, customer.__file__, "verify"])
        checks = ["--unique-field", "shop:events", "request", "--nothing-pending", "--max-pause=15s", f"--verify={verify}"]
        options = ["--for=60s", "--grace=20s", "--output=text", f"--report={self.logs}/timeline.html"]
        run = self.start("chaos", "millstream", "dev", "chaos", *options, *checks, "--", "sh", "-c", script)
        # Unlike a kill, this also ends the nodes.
        self.addCleanup(lambda: (run.terminate(), run.wait(60)))
        status = run.wait(300)
        output = (self.logs / "chaos").read_text()
        self.assertTrue(status == 0 and "Your program: PASSED" in output, output[-6000:])


class FastApi(Service, unittest.TestCase):
    folder = WORK / "fastapi"
    server = [sys.executable, "-m", "uvicorn", "app:app", "--no-access-log", "--timeout-graceful-shutdown=2"]
    worker = [sys.executable, "worker.py"]


class Express(Service, unittest.TestCase):
    folder = WORK / "express"
    server = ["node", "dist/server.js"]
    worker = ["node", "dist/worker.js"]
