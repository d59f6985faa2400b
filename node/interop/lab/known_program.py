"""A user's program whose figures test_chaos.py expects in the report."""

import os
import time

from redis import Redis

# The report must add up the counters of all nodes.
addresses = os.environ["MILLSTREAM_REDIS_ADDRESSES"].split(",")
first, second, third = (Redis.from_url(f"redis://{address}", protocol=2, socket_timeout=120) for address in addresses)

# Ten entries: two acknowledged, five pending, three undelivered. Four are delivered again.
first.xgroup_create("orders", "billing", "0", mkstream=True)
ids = [first.xadd("orders", {"number": number}) for number in range(10)]
first.xreadgroup("billing", "ada", {"orders": ">"}, count=7)
first.xack("orders", "billing", *ids[:2])
first.xclaim("orders", "billing", "bob", 0, ids[2:3])
second.xclaim("orders", "billing", "bob", 0, ids[3:4])
third.xautoclaim("orders", "billing", "eve", 0, count=2)
first.xclaim("orders", "billing", "bob", 0, ids[2:7], justid=True)

# Three entries fail three times each: six repeated deliveries, and three dead letters.
first.xgroup_create("jobs", "workers", "0", mkstream=True)
first.execute_command("XGROUP", "POLICY", "jobs", "workers", "LEASE", 600_000, "MAXDELIVERIES", 3, "DEADLETTER", "dead")
for number in range(3):
    first.xadd("jobs", {"number": number})
for client in (first, second, third) * 3:
    [(_, [(entry, _)])] = client.xreadgroup("workers", "ada", {"jobs": ">"}, count=1, block=60_000)
    client.execute_command("XFAIL", "jobs", "workers", "ada", "broken", entry)

# A producer with a pause of three seconds.
for number in range(40):
    first.xadd("ticks", {"number": number})
    time.sleep(3 if number == 20 else 0.05)
print("the program has finished")
