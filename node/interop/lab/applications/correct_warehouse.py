"""Turns each order into a pick list, a stock movement and an audit record (library, 70 ms).

No mistake: the three writes are one batch with the acknowledgement, and an ordering key keeps each product's order.
"""

import time

from millstream import Batch, Client, Consumer, Delivery
from plumbing import consume, declare, publish, start

client = Client()


def fulfil(order: Delivery) -> Batch:
    time.sleep(0.07)
    line = {"order": order["order"], "product": order["product"]}
    return Batch().append("picks", line).append("movements", {**line, "change": -1}).append("audit", {**line, "by": "warehouse"})


declare(client, "orders", "warehouse", ordering_key="product")
start(publish, client, "orders", 12, lambda number: {"order": str(number), "product": f"product-{number % 11}"})
consume(Consumer(client, "orders", "warehouse", fulfil, concurrency=6))
