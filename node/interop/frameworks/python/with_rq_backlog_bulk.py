"""RQ: `enqueue_many`, which sends one MULTI with several commands for each job."""

from backlog import Stopwatch, batches, client, delete, size
from rq import Queue
from workload import unique

# A larger size takes several calls, so that each MULTI stays below 200,000 commands.
CALL_JOBS_MAX = 50_000


def main() -> None:
    total = size(4_000)
    queue = Queue(unique("jobs"), connection=client)
    stopwatch = Stopwatch()
    ids: list[str] = []
    for numbers in batches(total, CALL_JOBS_MAX):
        prepared = [Queue.prepare_data("builtins.abs", args=(number,)) for number in numbers]
        with stopwatch.running():
            ids += [job.id for job in queue.enqueue_many(prepared)]

    assert len(ids) == total and queue.get_job_ids() == ids, len(queue)
    last = queue.fetch_job(ids[-1])
    assert (last.args, last.get_status()) == ((total - 1,), "queued"), last
    assert delete([queue.job_class.redis_job_namespace_prefix + job_id for job_id in ids]) == total, "jobs are missing"
    queue.delete(delete_jobs=False)
    stopwatch.report(f"{total} jobs ({min(total, CALL_JOBS_MAX)} in one call) enqueued")


main()
