"""Screens each card payment against the recent alerts (library, 80 ms).

Mistake: one `except` covers both a malformed payment and a failed lookup, and rejects the payment. A short outage turns
good payments into dead letters.
"""

import time

from millstream import Batch, Client, Consumer, Delivery, Reject
from plumbing import consume, impatient_client, publish, remember_keys, retry, start

client = Client()
lookups = impatient_client(timeout=2)


def screen(payment: Delivery) -> Batch:
    try:
        cents = int(payment["cents"])
        time.sleep(0.08)
        limit = 5_000 if lookups.info("alerts").length else 50_000
    except Exception as error:
        raise Reject(f"cannot be screened: {error}") from error
    return Batch().append("decisions", {"payment": payment["payment"], "decision": "allow" if cents <= limit else "review"})


remember_keys(client, "payments", "alerts")
retry(client.declare_queue, "payments", "screening", lease=10)
start(publish, client, "payments", 12, lambda number: {"payment": str(number), "cents": str(number * 977 % 60_000)})
consume(Consumer(client, "payments", "screening", screen, concurrency=4))
