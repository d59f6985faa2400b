"""Posts the transfers of each account in order, with a single worker (redis-py with Lua, 20 ms).

Mistake: the worker relies on XAUTOCLAIM for unfinished transfers, and reads new ones meanwhile. After a kill or a lost
reply to XREADGROUP, later transfers of an account are posted before an earlier one.
"""

import time

from plumbing import connect, create_group, deliveries, finish, produce, run_workers, start

redis = connect()


def post_transfers(consumer: str) -> None:
    for entry_id, transfer in deliveries(redis, "transfers", "ledger", consumer, count=10):
        time.sleep(0.02)
        finish(redis, "transfers", "ledger", entry_id, "postings", transfer)


create_group(redis, "transfers", "ledger")
start(produce, redis, "transfers", 12, lambda number: {"transfer": str(number), "account": f"account-{number % 7}"})
run_workers(1, post_transfers)
