"""The Python library in the suite for the contract of workers; see ../trial.py."""

import dataclasses
import os
import sys

from jobs import perform
from millstream import Batch, Client, Consumer, Options, Policy, Producer


def handle(delivery):
    def store(stream, name):
        return Batch().append(stream, {"job": name})

    return perform(delivery.text("job"), delivery.delivery_count, delivery.get("body") or "", store, lambda: delivery.cancelled)


def connect(timeout):
    return Client(dataclasses.replace(Options.from_env(), timeout=timeout))


def work(stream, concurrency, prefetch, limit, grace):
    with Client() as client:
        max_entries = None if "DEFAULT_WINDOW" in os.environ else concurrency + prefetch
        options = {"concurrency": concurrency, "max_entries": max_entries, "grace": grace}
        Consumer(client, stream, "billing", handle, handler_timeout=limit or None, **options).run()


def send(stream, count, size, timeout):
    fields = {"job": "sent", "body": "x" * size}
    with connect(timeout) as client:
        if count == 1:
            client.append(stream, fields)
            return
        with Producer(client, stream) as producer:
            for _ in range(count):
                producer.send(fields)


def read(stream, timeout):
    with connect(timeout) as client:
        for entry in client.range(stream):
            print(len(entry["body"]))


def policy(stream):
    with Client() as client:
        client.set_policy(stream, "billing", Policy(max_deliveries=5, dead_letter_stream=f"{stream}:dead"))


role, name, *numbers = sys.argv[1:]
{"work": work, "send": send, "read": read, "policy": policy}[role](name, *map(int, numbers))
