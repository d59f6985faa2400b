"""Computes the fare of each ride, while it holds a lock on the scooter (redis-py with Lua, 150 ms).

Mistake: the lock has no expiry. After a kill, the scooter stays locked, and its rides stay pending forever.
"""

import time
import uuid

from plumbing import connect, create_group, deliveries, finish, produce, retry, run_workers, start

LOCK = "redis.call('SET', KEYS[1], ARGV[1], 'NX') return redis.call('GET', KEYS[1])"
UNLOCK = "if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end"

redis = connect()


def charge(consumer: str) -> None:
    for entry_id, ride in deliveries(redis, "rides", "cashiers", consumer):
        lock, token = f"lock:{ride['scooter']}", uuid.uuid4().hex
        if retry(redis.eval, LOCK, 1, lock, token) != token:
            continue  # The ride stays pending, and is claimed later.
        try:
            time.sleep(0.15)
            finish(redis, "rides", "cashiers", entry_id, "fares", {**ride, "cents": "340"})
        finally:
            retry(redis.eval, UNLOCK, 1, lock, token)


create_group(redis, "rides", "cashiers")
start(produce, redis, "rides", 10, lambda number: {"ride": str(number), "scooter": f"scooter-{number % 40}"})
run_workers(4, charge)
