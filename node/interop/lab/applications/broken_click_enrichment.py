"""Adds a country to each click (library, 5 ms).

Mistake: the handler gives its result to a batching producer, and returns without waiting for the future. The click is
acknowledged while its result is only in memory, where a kill loses it.
"""

import time

from millstream import Client, Consumer, Delivery, Producer
from plumbing import declare, publish, remember_keys, start

client = Client()


def enrich(click: Delivery) -> None:
    time.sleep(0.005)
    visits.send({"click": click["click"], "country": "NZ"}, producer="enricher", idempotency_key=click["click"])


declare(client, "clicks", "enrichers")
remember_keys(client, "visits")
start(publish, client, "clicks", 20, lambda number: {"click": str(number), "page": f"/article/{number % 50}"})
with Producer(client, "visits") as visits:
    Consumer(client, "clicks", "enrichers", enrich, concurrency=4).run()
