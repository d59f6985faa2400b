"""RQ: `empty()` of a long queue. One script pops each job and deletes its keys."""

from backlog import Stopwatch, client, delete, pipelines, size
from rq import Queue
from workload import unique


def main() -> None:
    total = size(30_000)
    queue = Queue(unique("jobs"), connection=client)
    ids = [f"{queue.name}-{number}" for number in range(total)]
    keys = [queue.job_class.redis_job_namespace_prefix + job_id for job_id in ids]
    # Copies of one job, because creating each with RQ would take most of the time.
    fields = queue.create_job("builtins.abs", args=(1,)).to_dict()
    for pipeline, numbers in pipelines(total):
        for number in numbers:
            pipeline.hset(keys[number], mapping=fields)
        pipeline.rpush(queue.key, *ids[numbers.start : numbers.stop])
    assert len(queue) == total and queue.fetch_job(ids[-1]).args == (1,)

    stopwatch = Stopwatch()
    with stopwatch.running():
        removed = queue.empty()

    assert (removed, len(queue)) == (total, 0), removed
    assert delete(keys) == 0, "jobs remained"
    stopwatch.report(f"{total} jobs removed")


main()
