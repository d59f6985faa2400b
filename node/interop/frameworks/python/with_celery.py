"""Celery: 30 tasks, half of them delayed; every third fails once and is retried. A chord adds them up. One more always fails."""

import logging

from celery import Celery, chord
from celery.contrib.testing.worker import start_worker
from workload import TOTAL, URL, Attempts, unique

attempts = Attempts()
sums: list[int] = []


def double(number: int) -> int:
    if attempts.should_fail(number):
        raise RuntimeError("first attempt")
    return 2 * number


def add(numbers: list[int]) -> int:
    sums.append(sum(numbers))
    return sums[-1]


def fail() -> None:
    raise RuntimeError("planned failure")


def main() -> None:
    # The worker logs each planned failure.
    logging.getLogger("celery.app.trace").disabled = True
    app = Celery(broker=URL, backend=URL)
    queue = app.conf.task_default_queue = unique("tasks")
    doubling = app.task(double, autoretry_for=(RuntimeError,), default_retry_delay=0.1, acks_late=True)
    adding, failing = app.task(add), app.task(fail)

    # This worker is a thread, so the tasks count their attempts in this process.
    with start_worker(app, perform_ping_check=False, loglevel="ERROR"):
        total = chord(doubling.s(number).set(countdown=0.3 if number % 2 else None) for number in range(TOTAL))(adding.s())
        failed = failing.delay()
        assert total.get(timeout=30) == TOTAL * (TOTAL - 1)
        results = total.parent.get(timeout=30)
        assert repr(failed.get(timeout=30, propagate=False)) == "RuntimeError('planned failure')"
        # The broker sends this question to the workers with pub/sub.
        (statistics,) = app.control.inspect(timeout=30, limit=1).stats().values()

    assert results == [2 * number for number in range(TOTAL)], results
    attempts.check()
    assert len(sums) == 1, sums
    assert statistics["total"] == {doubling.name: attempts.total(), adding.name: 1, failing.name: 1}, statistics["total"]
    # A worker that stops returns its unacknowledged tasks to the queue.
    assert app.backend.client.llen(queue) == 0
    print(f"ok: {len(results)} results in {attempts.total()} attempts, their sum, and a failed task")


main()
