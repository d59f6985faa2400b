"""SAQ: many scheduled jobs are due. One script queues all of them, with two writes for each, and returns their ids."""

import asyncio

from backlog import PATIENT_URL, Stopwatch, client, delete, pipelines, size
from saq import Job, Queue
from workload import unique


async def main() -> None:
    total = size(30_000)
    queue = Queue.from_url(PATIENT_URL, name=unique("jobs"))
    incomplete, queued = queue.namespace("incomplete"), queue.namespace("queued")
    ids = [queue.job_id(str(number)) for number in range(total)]
    for pipeline, numbers in pipelines(total):
        # These are times in 1970, which also fix the order. The time 0 would mean that a job is queued already.
        jobs = [Job("send", key=str(number), queue=queue, scheduled=number + 1) for number in numbers]
        pipeline.mset({job.id: queue.serialize(job) for job in jobs})
        pipeline.zadd(incomplete, {job.id: job.scheduled for job in jobs})
    assert (await queue.count("incomplete"), await queue.count("queued")) == (total, 0)

    stopwatch = Stopwatch()
    with stopwatch.running():
        scheduled = await queue.schedule()

    assert scheduled == ids, len(scheduled)
    assert (await queue.count("queued"), client.zcount(incomplete, 0, 0)) == (total, total)
    first = await queue.dequeue(timeout=1)
    assert first.id == ids[0], first
    await queue.disconnect()
    delete([*ids, incomplete, queued, queue.namespace("active")])
    stopwatch.report(f"{total} due jobs queued")


asyncio.run(main())
