"""Celery: a task returns many rows of 250 bytes, by default 5 MB. The worker stores and publishes them as one value."""

from backlog import PATIENT_URL, Stopwatch, size
from celery import Celery
from celery.contrib.testing.worker import start_worker
from workload import URL, unique


def export(total: int) -> list[str]:
    return [f"{number:0250}" for number in range(total)]


def main() -> None:
    total = size(20_000)
    app = Celery(broker=URL, backend=PATIENT_URL)
    app.conf.task_default_queue = unique("tasks")
    task = app.task(export)

    stopwatch = Stopwatch()
    # This worker is a thread of this process.
    with start_worker(app, perform_ping_check=False, loglevel="CRITICAL"), stopwatch.running():
        result = task.delay(total)
        rows = result.get(timeout=60)

    assert rows == export(total), len(rows)
    # The rows above may have come from the channel, so the stored value is read too.
    stored = app.backend.get(app.backend.get_key_for_task(result.id))
    assert app.backend.decode_result(stored)["result"] == rows
    result.forget()
    stopwatch.report(f"a result of {total} rows ({len(stored) / 1e6:.1f} MB) returned")


main()
