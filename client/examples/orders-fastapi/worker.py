"""The workers: `worker.py totals` keeps the total of each order, and `worker.py reports` has work each night."""

import sys
from functools import partial

from millstream import Batch, Client, Consumer, Delivery, Options, Policy
from shop import EVENTS, NIGHTS, REPORTS, TOTALS, ItemAdded


def add_to_total(client: Client, delivery: Delivery) -> Batch:
    """The ordering key lets only one handler work on an order, and the batch is stored with the acknowledgement."""
    event = delivery.decode(ItemAdded)
    total = int(client.get_hash(TOTALS, [event.order]).get(event.order, 0))
    return Batch().set_hash_fields(TOTALS, {event.order: total + event.cents})


def report(client: Client, _tick: Delivery) -> Batch:
    totals = client.get_hash(TOTALS)
    return Batch().append(REPORTS, {"orders": len(totals), "cents": sum(map(int, totals.values()))})


def totals(client: Client) -> Consumer:
    # Unlike a queue, a projection must not give up on an event, so its deliveries have no limit.
    client.create_group(EVENTS, "totals", exist_ok=True)
    client.set_policy(EVENTS, "totals", Policy(lease=10, ordering_key="order"))
    return Consumer(client, EVENTS, "totals", partial(add_to_total, client), concurrency=8, handler_timeout=60)


def reports(client: Client) -> Consumer:
    client.declare_queue(NIGHTS, "reports", delete_finished=True)
    return Consumer(client, NIGHTS, "reports", partial(report, client), handler_timeout=60)


WORKERS = {"totals": totals, "reports": reports}

if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1] not in WORKERS:
        sys.exit("usage: worker.py totals|reports")
    with Client(Options.from_env(tracing=True)) as client:
        WORKERS[sys.argv[1]](client).run()
