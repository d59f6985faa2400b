"""streaQ: 30 tasks with results, half of them delayed; every third asks for a retry. One more depends on another."""

import asyncio
from datetime import timedelta

from anyio import create_task_group
from streaq import StreaqRetry, Worker
from workload import TOTAL, URL, Attempts, unique


async def main() -> None:
    worker = Worker(redis_url=URL, queue_name=unique("queue"), handle_signals=False)
    attempts = Attempts()

    async def double(number: int) -> int:
        if attempts.should_fail(number):
            raise StreaqRetry("first attempt", delay=timedelta(milliseconds=100))
        return 2 * number

    registered = worker.task(double)
    async with create_task_group() as group:
        await group.start(worker.run_async)
        tasks = [await registered.enqueue(n).start(delay=1 if n % 2 else None) for n in range(TOTAL)]
        tasks.append(await registered.enqueue(TOTAL).start(after=tasks[1].id))
        results = [(await task.result(timeout=30)).result for task in tasks]
        group.cancel_scope.cancel()
    assert results == [2 * number for number in range(TOTAL + 1)], results
    attempts.check(TOTAL + 1)
    print(f"ok: {len(results)} results in {attempts.total()} attempts")


asyncio.run(main())
