"""Confirms each booking (redis-py with WATCH and MULTI, 50 ms).

No mistake: the confirmation and its marker are stored in one transaction, on condition that the marker is still
missing. Each retry starts again at WATCH, and the acknowledgement comes last.
"""

import time

from plumbing import Fields, connect, create_group, deliveries, produce, retry, run_workers, start

redis = connect()


def confirm_once(booking: Fields) -> None:
    marker = f"confirmed:{booking['booking']}"
    with redis.pipeline() as transaction:
        transaction.watch(marker)
        if transaction.exists(marker):
            return
        transaction.multi()
        transaction.set(marker, 1)
        transaction.xadd("confirmations", {"booking": booking["booking"], "nights": booking["nights"]})
        transaction.execute()


def confirm(consumer: str) -> None:
    for entry_id, booking in deliveries(redis, "bookings", "reception", consumer, count=3):
        time.sleep(0.05)
        retry(confirm_once, booking)
        retry(redis.xack, "bookings", "reception", entry_id)


create_group(redis, "bookings", "reception")
start(produce, redis, "bookings", 12, lambda number: {"booking": str(number), "nights": str(1 + number % 6)})
run_workers(3, confirm)
