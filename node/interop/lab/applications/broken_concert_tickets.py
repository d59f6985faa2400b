"""Sells seats, and issues a ticket for each sale (redis-py with MULTI, 25 ms).

Mistake: the idempotency key is made inside the function that is retried. After a lost reply, the next attempt has a
new key, and the sale is stored twice.
"""

import time
import uuid

from plumbing import connect, create_group, deliveries, finish, paced, retry, run_workers, start

redis = connect()


def record_sale(number: int) -> None:
    seat = f"row-{number // 30}-seat-{number % 30}"
    with redis.pipeline() as transaction:
        transaction.execute_command("XADD", "sales", "IDMP", "box-office", uuid.uuid4().hex, "*", "sale", number, "seat", seat)
        transaction.hset("seats", seat, str(number))
        transaction.execute()


def sell() -> None:
    for number in paced(retry(redis.hlen, "seats") + 1, 15):
        retry(record_sale, number)


def issue_tickets(consumer: str) -> None:
    for entry_id, sale in deliveries(redis, "sales", "issuers", consumer, count=5):
        time.sleep(0.025)
        finish(redis, "sales", "issuers", entry_id, "tickets", sale)


create_group(redis, "sales", "issuers")
start(sell)
run_workers(2, issue_tickets)
