"""The producer and the worker of the scenario, with the Python library."""

import sys
import threading

from lines import results
from millstream import Client, Consumer, Delivery, Options, Producer

output = threading.Lock()


def bill(delivery: Delivery) -> None:
    order = delivery.text("order")
    if order.endswith("declined") or (order.endswith("busy") and delivery.delivery_count == 1):
        raise RuntimeError("payment failed")
    with output:
        print(order, flush=True)


role, endpoints, stream = sys.argv[1:]
with Client(Options(endpoints=endpoints.split(","), timeout=60)) as client:
    if role == "produce":
        with Producer(client, stream) as producer:
            for entry_id in results(lambda order: producer.send({"order": order})):
                print(entry_id, flush=True)
    else:
        Consumer(client, stream, "billing", bill, concurrency=5).run()
