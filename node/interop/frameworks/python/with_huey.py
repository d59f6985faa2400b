"""Huey: 30 tasks with results and locks, half of them delayed; every third fails once and is retried.

Two more tasks find their locks taken: one is refused, and one is retried until its lock expires.
"""

import logging

from huey import RedisHuey
from huey.exceptions import TaskException
from workload import TOTAL, URL, Attempts, unique

attempts = Attempts()
# Otherwise the error of a first attempt is the result of its task until the retry ends.
huey = RedisHuey(unique("tasks"), url=URL, store_intermediate_errors=False)


def double(number: int) -> int:
    # All locks are fields of one hash, so a ttl needs HEXPIRE.
    with huey.lock_task(f"number-{number}", ttl=60):
        if attempts.should_fail(number):
            raise RuntimeError("first attempt")
        return 2 * number


def enter(lock: str) -> str:
    with huey.lock_task(lock, ttl=60):
        return lock


def main() -> None:
    # The consumer logs each planned failure.
    logging.getLogger("huey").setLevel(logging.CRITICAL)
    doubling = huey.task(retries=2, retry_delay=0.1)(double)
    entering = huey.task(retry_delay=0.1)(enter)
    handles = [doubling.schedule((number,), delay=0.3) if number % 2 else doubling(number) for number in range(TOTAL)]
    huey.lock_task("held", ttl=300).acquire()
    # Nothing releases this lock, as after the crash of a worker. It is meant to expire after the leader was killed.
    huey.lock_task("abandoned", ttl=3).acquire()
    refused, admitted = entering("held"), entering("abandoned", retries=30)

    # The workers are threads, so the tasks count their attempts in this process.
    consumer = huey.create_consumer(workers=4)
    consumer.start()
    try:
        results = [handle.get(blocking=True, timeout=30) for handle in handles]
        assert admitted.get(blocking=True, timeout=30) == "abandoned"
        try:
            refusal = refused.get(blocking=True, timeout=30)
        except TaskException as error:
            refusal = error.metadata["error"]
    finally:
        consumer.stop(graceful=True)

    assert results == [2 * number for number in range(TOTAL)], results
    attempts.check()
    assert "unable to acquire lock held" in refusal, refusal
    assert huey.flush_locks() == {"held"}
    assert (huey.pending_count(), huey.scheduled_count(), huey.result_count()) == (0, 0, 0)
    print(f"ok: {len(results)} results in {attempts.total()} attempts, a held lock and an expired one")


main()
