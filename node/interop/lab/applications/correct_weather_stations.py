"""Calibrates the samples of weather stations in order, with a single worker (redis-py with explicit ids, 5 ms).

No mistake: the worker has a fixed name, and works only from the head of its pending list, so even a read that is applied
late cannot change the order. A result has the id of its sample, so the stream refuses a repetition.
"""

import time

from plumbing import Fields, connect, create_group, produce, read, retry, start
from redis import ResponseError

redis = connect()


def store(entry_id: str, sample: Fields) -> None:
    try:
        redis.xadd("calibrated", {"sample": sample["sample"], "station": sample["station"], "offset": -0.3}, id=entry_id)
    except ResponseError as error:
        if "equal or smaller" not in str(error):
            raise


def calibrate() -> None:
    while True:
        pending = read(redis, "samples", "calibration", "calibrator", position="0", count=20)
        if not pending:
            read(redis, "samples", "calibration", "calibrator", count=20)  # This only fills the pending list.
            continue
        for entry_id, sample in pending:
            time.sleep(0.005)
            retry(store, entry_id, sample)
        retry(redis.xack, "samples", "calibration", *(entry_id for entry_id, _ in pending))


create_group(redis, "samples", "calibration")
start(produce, redis, "samples", 15, lambda number: {"sample": str(number), "station": f"station-{number % 5}"})
calibrate()
