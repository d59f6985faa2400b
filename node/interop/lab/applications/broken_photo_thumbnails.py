"""Makes a thumbnail of each photo (redis-py with XAUTOCLAIM, 300 ms).

Mistake: at its start, the service removes the consumers of earlier processes without looking at their pending entries.
XGROUP DELCONSUMER drops those, so the photos in progress at a kill get no thumbnail.
"""

import time

from plumbing import PROCESS, connect, create_group, deliveries, finish, produce, retry, run_workers, start

redis = connect()


def remove_old_consumers() -> None:
    for consumer in retry(redis.xinfo_consumers, "photos", "resizers"):
        if not consumer["name"].startswith(PROCESS):
            retry(redis.xgroup_delconsumer, "photos", "resizers", consumer["name"])


def resize(consumer: str) -> None:
    for entry_id, photo in deliveries(redis, "photos", "resizers", consumer):
        time.sleep(0.3)
        finish(redis, "photos", "resizers", entry_id, "thumbnails", {**photo, "width": "160"})


create_group(redis, "photos", "resizers")
remove_old_consumers()
start(produce, redis, "photos", 10, lambda number: {"photo": str(number), "album": f"album-{number % 9}"})
run_workers(6, resize)
