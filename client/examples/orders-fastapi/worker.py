"""The workers: `worker.py totals` keeps the total of each order, and `worker.py reports` has work each night."""

import sys
from dataclasses import replace

from millstream import Backoff, Batch, Client, Consumer, Delivery, Options, Policy
from shop import DEAD_LETTERS, EVENTS, NIGHTS, REPORTS, TOTALS, ItemAdded

POLICY = Policy(lease=10, backoff=Backoff(1, 60), max_deliveries=5, dead_letter_stream=DEAD_LETTERS)


def add_to_total(client: Client, delivery: Delivery) -> Batch:
    """The ordering key lets only one handler work on an order, and the batch is stored with the acknowledgement."""
    event = delivery.decode(ItemAdded)
    # A handler that runs during a rebuild can still store an old total, so the first item starts anew.
    total = int(client.get_hash(TOTALS, [event.order]).get(event.order, 0)) if event.position else 0
    return Batch().set_hash_fields(TOTALS, {event.order: total + event.cents})


def report(client: Client, _tick: Delivery) -> Batch:
    totals = client.get_hash(TOTALS)
    return Batch().append(REPORTS, {"orders": len(totals), "cents": sum(map(int, totals.values()))})


GROUPS = {"totals": (EVENTS, add_to_total, replace(POLICY, ordering_key="order")), "reports": (NIGHTS, report, POLICY)}

if __name__ == "__main__":
    if len(sys.argv) != 2 or (group := sys.argv[1]) not in GROUPS:
        sys.exit("usage: worker.py totals|reports")
    stream, handler, policy = GROUPS[group]
    with Client(Options.from_env(tracing=True)) as client:
        client.create_group(stream, group, exist_ok=True)
        client.set_policy(stream, group, policy)
        Consumer(client, stream, group, lambda delivery: handler(client, delivery), concurrency=8, handler_timeout=60).run()
