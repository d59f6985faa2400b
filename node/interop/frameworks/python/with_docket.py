"""Docket: 30 tasks with results, half of them delayed; every third fails once and is retried. One more is cancelled."""

import asyncio
import logging
from datetime import UTC, datetime, timedelta

from docket import Docket, Retry, Worker
from workload import TOTAL, URL, Attempts, unique

RETRY = Retry(attempts=3, delay=timedelta(milliseconds=100))
POLL = timedelta(milliseconds=50)
attempts = Attempts()


async def double(number: int, retry: Retry = RETRY) -> int:
    if attempts.should_fail(number):
        raise RuntimeError("first attempt")
    return 2 * number


def after(seconds: float) -> datetime:
    return datetime.now(UTC) + timedelta(seconds=seconds)


async def main() -> None:
    # The worker logs each planned failure.
    logging.getLogger("docket").setLevel(logging.CRITICAL)
    async with Docket(name=unique("docket"), url=URL) as docket:
        docket.register(double)
        # A second task with the same key is not added.
        for _ in range(2):
            await docket.add(double, when=after(3600), key="cancelled")(-1)
        assert (await docket.snapshot()).total_tasks == 1

        async with Worker(docket, minimum_check_interval=POLL, scheduling_resolution=POLL) as worker:
            # The task that is to be cancelled keeps the worker running.
            running = asyncio.create_task(worker.run_until_finished())
            executions = [await docket.add(double, when=after(0.3) if n % 2 else None)(n) for n in range(TOTAL)]
            results = [await execution.get_result(timeout=timedelta(seconds=30)) for execution in executions]
            await docket.cancel("cancelled")
            await asyncio.wait_for(running, 30)
        assert (await docket.snapshot()).total_tasks == 0
    assert results == [2 * number for number in range(TOTAL)], results
    attempts.check()
    print(f"ok: {len(results)} results in {attempts.total()} attempts")


asyncio.run(main())
