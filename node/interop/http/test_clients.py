"""Clients without our libraries."""

import json
import os
import re
import signal
import subprocess
from pathlib import Path

import launcher
from case import Case
from dev import TIMEOUT_SECONDS
from support import wait_for
from web import append, call, entries, leader_first, post

GUIDE = Path(__file__).resolve().parents[3] / "docs/guide/http.md"
# Job 3 lasts until the leader is dead, and job 5 always fails.
HANDLER = """job=$(jq .fields.job); echo $job >>started
while [ $job = 3 ] && [ ! -e killed ]; do sleep 0.1; done
[ $job != 5 ]"""


class ClientsTest(Case):
    def test_a_generated_connect_client(self):
        cluster = self.start("--nodes=1", "--free-ports")
        command = ["node", f"{os.environ['NODE_PROGRAMS']}/connect.mjs", f"http://{cluster.endpoints}"]
        passed = subprocess.check_output(command, text=True, timeout=TIMEOUT_SECONDS).splitlines()
        self.assertEqual(passed, [f"HTTP/{version} with {form}" for version in ("1.1", "2") for form in ("JSON", "protobuf")])
        # That client has a timer of its own, so it does not show that the node ends the call.
        read = json.dumps({"streams": [{"stream": "orders", "newEntries": True}], "wait": "3600s"})
        headers = {"Content-Type": "application/json", "Connect-Timeout-Ms": "200"}
        status, body = post(cluster.endpoints, "/millstream.v1.StreamService/Read", read, headers)
        self.assertEqual((status, json.loads(body)["code"]), (504, "deadline_exceeded"))

    def test_the_worker_of_the_manual_survives_a_kill_of_the_leader(self):
        script = re.search(r"<!-- test: file worker.sh -->\n```\w+\n(.*?)```", GUIDE.read_text(), re.DOTALL)[1]
        self.assertLessEqual(len(script.splitlines()), 10)
        cluster = self.start("--free-ports")
        addresses = leader_first(cluster)
        survivor, queue = addresses[1], {"stream": "jobs", "group": "workers"}
        policy = {"maxDeliveries": 2, "leaseMs": 600_000, "backoff": {"minMs": 1, "maxMs": 1}, "deadLetterStream": "dead"}
        call(survivor, "DeliveryService/DeclareQueue", **queue, policy=policy)
        for job in range(1, 8):
            append(survivor, "jobs", job=job)
        started = self.folder / "started"
        started.touch()
        command = ["bash", "-c", script, "worker.sh", *queue.values(), "sh", "-c", HANDLER]
        options = {"env": launcher.ENVIRONMENT | {"MILLSTREAM_ENDPOINTS": ",".join(addresses)}, "start_new_session": True}
        worker = launcher.start(self.stack, command, self.folder / "worker.log", cwd=self.folder, **options)
        self.stack.callback(os.killpg, worker.pid, signal.SIGKILL)

        wait_for("job 3", lambda: "3" in started.read_text())
        cluster.do("dev kill leader")
        (self.folder / "killed").touch()
        wait_for("all jobs", lambda: len(started.read_text().split()) >= 8)
        wait_for("their results", lambda: call(survivor, "ConsumerGroupService/GetPending", **queue)["count"] == "0")
        self.assertEqual(sorted(map(int, started.read_text().split())), [1, 2, 3, 4, 5, 5, 6, 7])
        self.assertEqual([entry["fields"]["job"] for entry in entries(survivor, "dead")], [5])
