"""Credits points for each purchase (library, 40 ms).

Mistake: the producer name of the credit's idempotency key contains the process's id. Keys belong to a producer name,
so a purchase that was credited but not acknowledged before a kill is credited again by the next process.
"""

import time

from millstream import Client, Consumer, Delivery
from plumbing import PROCESS, consume, declare, publish, remember_keys, start

client = Client()


def credit(purchase: Delivery) -> None:
    time.sleep(0.04)
    points = {"purchase": purchase["purchase"], "points": int(purchase["cents"]) // 100}
    client.append_once("credits", points, producer=f"loyalty-{PROCESS}", idempotency_key=purchase["purchase"])


declare(client, "purchases", "loyalty")
remember_keys(client, "credits")
start(publish, client, "purchases", 15, lambda number: {"purchase": str(number), "cents": str(500 + number % 40 * 75)})
consume(Consumer(client, "purchases", "loyalty", credit, concurrency=4))
