"""Uploads the readings of an electricity meter, and prices them (library, 10 ms).

Mistake: the gateway takes an unknown outcome for a success ("it was sent, only the answer is late"). If the request
was lost, the reading is missing.
"""

import time

from millstream import Batch, Client, Consumer, Delivery, OutcomeUnknownError
from plumbing import consume, declare, impatient_client, log, paced, retry, start

client = Client()
gateway = impatient_client(timeout=2)


def upload(number: int) -> None:
    reading = {"reading": number, "watt_hours": 40 + number % 17}
    try:
        gateway.append_once("readings", reading, producer="gateway", idempotency_key=str(number))
    except OutcomeUnknownError:
        log(f"reading {number} was sent, but not confirmed")


def read_meter() -> None:
    for number in paced(retry(client.info, "readings").length + 1, 20):
        retry(upload, number)


def price(reading: Delivery) -> Batch:
    time.sleep(0.01)
    return Batch().append("charges", {"reading": reading["reading"], "millicents": int(reading["watt_hours"]) * 31})


declare(client, "readings", "pricing")
start(read_meter)
consume(Consumer(client, "readings", "pricing", price, concurrency=2))
