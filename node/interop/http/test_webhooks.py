"""Senders that repeat their webhooks while the network fails."""

import itertools
import json
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException

from case import Case
from dev import TIMEOUT_SECONDS
from support import wait_for
from web import entries, post

PATH = "/streams/hooks?headers=X-Attempt&idempotency-header=X-Delivery"
LOST = "a lost connection"
FAULTS = ("isolate leader", "partition all clients --one-way", "isolate follower", "isolate all")
# Longer than a node waits for a leader, so that it gives answers of its own.
FAULT_SECONDS = 8


def send(name, addresses, patience, stop):
    """Makes deliveries until `stop`, and then all of them again. Returns the delivery, status and reply of each attempt."""
    attempts, nodes, deliveries = {}, itertools.cycle(addresses), []

    def is_accepted(delivery):
        attempt = f"{name}-{len(attempts)}"
        try:
            status, reply = post(next(nodes), PATH, delivery, {"X-Delivery": delivery, "X-Attempt": attempt}, patience)
        except (OSError, HTTPException):
            status, reply = LOST, None
        attempts[attempt] = (delivery, status, reply)
        return status == 200

    while not stop.wait(0.1):
        deliveries.append(f"{name}-{len(deliveries)}")
        wait_for("a delivery", lambda: is_accepted(deliveries[-1]), TIMEOUT_SECONDS)
    for delivery in deliveries:
        wait_for("a redelivery", lambda delivery=delivery: is_accepted(delivery))
    return attempts


class WebhooksTest(Case):
    def test_repeated_webhooks_are_stored_once_during_partitions(self):
        cluster, stop = self.start("--free-ports"), threading.Event()
        addresses = cluster.endpoints.split(",")
        with ThreadPoolExecutor(6) as pool:
            senders = [pool.submit(send, name, addresses, patience, stop) for name, patience in enumerate((1, 1, 1, 30, 30, 30))]
            try:
                for fault in FAULTS:
                    cluster.do(f"dev {fault}")
                    time.sleep(FAULT_SECONDS)
                    cluster.do("dev heal")
                    wait_for("a leader", cluster.leader)
            finally:
                stop.set()
                cluster.do("dev heal")
        attempts = {attempt: outcome for sender in senders for attempt, outcome in sender.result().items()}
        stored = entries(addresses[0], "hooks")

        deliveries = {delivery for delivery, _, _ in attempts.values()}
        self.assertEqual(sorted(entry["fields"]["body"] for entry in stored), sorted(deliveries))
        ids = {entry["fields"]["body"]: entry["id"] for entry in stored}
        writers = {entry["fields"]["x-attempt"] for entry in stored}
        for attempt, (delivery, status, reply) in attempts.items():
            if status == 200:
                self.assertEqual(json.loads(reply)["id"], ids[delivery])
                self.assertEqual(json.loads(reply)["duplicate"], attempt not in writers)
        statuses = Counter(status for _, status, _ in attempts.values())
        of_writers = Counter(attempts[attempt][1] for attempt in writers)
        print(f"all attempts: {dict(statuses)}; those that stored an entry: {dict(of_writers)}")
        self.assertLessEqual(set(of_writers), {200, 500, 504, LOST})
        # Otherwise the faults have proved nothing.
        self.assertIn(LOST, of_writers)
        self.assertIn(503, statuses)
