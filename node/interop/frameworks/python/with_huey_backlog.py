"""Huey: many scheduled tasks of 1 kB are due. One script removes all of them from the schedule and returns them."""

from backlog import KILOBYTE, PATIENT_URL, Stopwatch, pipelines, size
from huey import RedisHuey
from workload import unique


def send(number: int, text: str) -> None:
    """The task, which is not run."""


def main() -> None:
    total = size(10_000)
    huey = RedisHuey(unique("tasks"), url=PATIENT_URL)
    task = huey.task()(send)
    for pipeline, numbers in pipelines(total):
        # The scores are times in 1970, which also fix the order.
        pipeline.zadd(huey.storage.schedule_key, {huey.serialize_task(task.s(number, KILOBYTE)): number for number in numbers})
    assert huey.scheduled_count() == total

    stopwatch = Stopwatch()
    with stopwatch.running():
        due = huey.read_schedule()

    assert [each.args for each in due] == [(number, KILOBYTE) for number in range(total)], len(due)
    assert huey.scheduled_count() == 0
    stopwatch.report(f"{total} due tasks of 1 kB read from the schedule")


main()
