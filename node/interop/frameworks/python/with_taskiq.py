"""Taskiq: 30 tasks with stored results; every third fails once and is sent again by the retry middleware."""

import asyncio
import logging

from taskiq import SimpleRetryMiddleware
from taskiq.receiver import Receiver
from taskiq_redis import RedisAsyncResultBackend, RedisStreamBroker
from workload import TOTAL, URL, Attempts, unique


async def main() -> None:
    logging.getLogger("taskiq.receiver.receiver").disabled = True
    broker = (
        RedisStreamBroker(URL, queue_name=unique("tasks"), xread_block=200, unacknowledged_lock_timeout=5)
        .with_result_backend(RedisAsyncResultBackend(URL, result_ex_time=300))
        .with_middlewares(SimpleRetryMiddleware(default_retry_count=3))
    )
    attempts = Attempts()

    async def double(number: int) -> int:
        if attempts.should_fail(number):
            raise RuntimeError("first attempt")
        return 2 * number

    registered = broker.register_task(double, task_name="double", retry_on_error=True)
    await broker.startup()
    stop = asyncio.Event()
    async with asyncio.TaskGroup() as group:
        group.create_task(Receiver(broker, max_async_tasks=10, run_startup=False).listen(stop))
        tasks = [await registered.kiq(number) for number in range(TOTAL)]
        results = [(await task.wait_result(timeout=30)).return_value for task in tasks]
        stop.set()
    await broker.shutdown()
    assert results == [2 * number for number in range(TOTAL)], results
    attempts.check()
    print(f"ok: {len(results)} results in {attempts.total()} attempts")


asyncio.run(main())
