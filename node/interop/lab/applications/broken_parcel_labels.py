"""Prints a label for each parcel (redis-py, 120 ms).

Mistake: the marker against double printing is set before the work. After a kill, or a lost reply to SET NX, the parcel
looks finished, and is acknowledged without a label.
"""

import time

from plumbing import DAY, connect, create_group, deliveries, finish, produce, retry, run_workers, start

redis = connect()


def print_labels(consumer: str) -> None:
    for entry_id, parcel in deliveries(redis, "parcels", "printers", consumer):
        if not retry(redis.set, f"printed:{parcel['parcel']}", 1, nx=True, ex=DAY):
            retry(redis.xack, "parcels", "printers", entry_id)
            continue
        time.sleep(0.12)
        finish(redis, "parcels", "printers", entry_id, "labels", {**parcel, "carrier": "post"})


create_group(redis, "parcels", "printers")
start(produce, redis, "parcels", 12, lambda number: {"parcel": str(number), "grams": str(200 + number % 900)})
run_workers(3, print_labels)
