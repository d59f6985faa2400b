"""Runs client/examples/orders-fastapi."""

import http.client
import json
import socket
import sys
from contextlib import closing

import cluster
from cluster import PATIENCE, ROOT, Case

FOLDER = ROOT / "client/examples/orders-fastapi"
ORDER = {"customer": "Zoë", "article": "flour", "quantity": 4}


class Orders(Case):
    def setUp(self):
        super().setUp()
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self.address, descriptor = listener.getsockname(), listener.fileno()
            command = [sys.executable, "-m", "uvicorn", "app:app", f"--fd={descriptor}", "--log-level=warning"]
            self.start(*command, cwd=FOLDER, pass_fds=[descriptor])

    def request(self, method, path, **options):
        with closing(http.client.HTTPConnection(*self.address, timeout=2 * PATIENCE)) as connection:
            connection.request(method, path, **options)
            response = connection.getresponse()
            return response.status, json.load(response)

    def post(self, key, **changes):
        headers = {"Content-Type": "application/json", "Idempotency-Key": key}
        return self.request("POST", "/orders", body=json.dumps(ORDER | changes), headers=headers)

    def test_each_order_gets_one_invoice_or_is_a_dead_letter(self):
        status, first = self.post("1")
        self.assertEqual(status, 201)
        self.assertEqual([self.post("1", quantity=5)[0], self.post("2", quantity=0)[0], self.post("")[0]], [409, 422, 422])
        self.assertEqual(self.request("GET", "/invoices?after=yesterday")[0], 422)

        with cluster.killed(cluster.leader()):
            self.assertEqual(self.post("1"), (201, first))
            worker = self.start(sys.executable, "worker.py", cwd=FOLDER)
            _, [invoice] = self.request("GET", f"/invoices?wait={PATIENCE}")
        self.assertEqual((invoice["order"], invoice["cents"]), (first["id"], 1000))

        _, unknown = self.post("2", article="sand")
        [letter] = self.client.read("shop:dead", wait=PATIENCE)
        self.assertEqual((letter.text("dead-letter-id"), letter.text("dead-letter-reason")), (unknown["id"], "unknown article"))
        worker.terminate()
        self.assertEqual(worker.wait(PATIENCE), 0)
        self.assertEqual(self.request("GET", f"/invoices?after={invoice['id']}"), (200, []))
        self.assertEqual((self.client.info("shop:orders").length, self.client.pending("shop:orders", "billing")), (2, []))
