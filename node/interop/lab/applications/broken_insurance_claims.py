"""Pays each insurance claim, and writes a letter about it (redis-py with Lua, 60 ms and 30 ms).

Mistake: the letter was added later, behind the script that pays and acknowledges. After a kill between the two, the
claim is never delivered again, and has no letter.
"""

import time

from plumbing import append_once, connect, create_group, deliveries, finish, produce, run_workers, start

redis = connect()


def settle(consumer: str) -> None:
    for entry_id, claim in deliveries(redis, "claims", "adjusters", consumer):
        time.sleep(0.06)
        finish(redis, "claims", "adjusters", entry_id, "payouts", claim)
        time.sleep(0.03)
        append_once(redis, "letters", claim["claim"], {"claim": claim["claim"], "text": f"We have paid {claim['euros']} euros."})


create_group(redis, "claims", "adjusters")
start(produce, redis, "claims", 10, lambda number: {"claim": str(number), "euros": str(80 + number % 400)})
run_workers(3, settle)
