"""RQ: 30 jobs with results; every third fails once and is retried. One more depends on another, and one always fails."""

from redis import Redis
from rq import Queue, Retry, SimpleWorker
from workload import TOTAL, URL, Attempts, unique

attempts = Attempts()


def double(number: int) -> int:
    if attempts.should_fail(number):
        raise RuntimeError("first attempt")
    return 2 * number


def fail() -> None:
    raise RuntimeError("planned failure")


def main() -> None:
    connection = Redis.from_url(URL)
    queue = Queue(unique("jobs"), connection=connection)
    # By name, because RQ refuses function objects of the main module.
    jobs = [queue.enqueue("__main__.double", number, retry=Retry(max=2)) for number in range(TOTAL)]
    jobs.append(queue.enqueue("__main__.double", TOTAL, retry=Retry(max=2), depends_on=jobs[1]))
    failing = queue.enqueue("__main__.fail")
    assert (len(queue), queue.deferred_job_registry.count) == (TOTAL + 1, 1)

    # This worker does not fork, so the jobs count their attempts in this process. Unlike a burst, it waits in BLMOVE.
    SimpleWorker([queue], connection=connection).work(max_idle_time=1, logging_level="CRITICAL")

    results = [job.return_value(refresh=True) for job in jobs]
    assert results == [2 * number for number in range(TOTAL + 1)], results
    attempts.check(TOTAL + 1)
    assert queue.failed_job_registry.get_job_ids() == [failing.id]
    assert "planned failure" in failing.latest_result().exc_string
    assert (len(queue), queue.finished_job_registry.count) == (0, len(jobs))
    print(f"ok: {len(results)} results in {attempts.total()} attempts, and a failed job")


main()
