"""The cases for Python: `python load.py blocking|asyncio|redis ADDRESSES TEXT`. cells.mjs describes the input."""

import asyncio
import inspect
import itertools
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from millstream import AsyncClient, AsyncConsumer, AsyncProducer, Batch, Client, Consumer, Delivery, Options, Producer
from redis import Redis

# The producer of version 0.7 takes only request keys.
HAS_IDEMPOTENCY_KEYS = "idempotency_key" in inspect.signature(Producer.send).parameters
BULK = 100


class Run:
    def __init__(self, line: str, text: bytes) -> None:
        self.case, count, size, self.jobs, self.output = line.split()
        self.count, self.size, self.text = int(count), int(size), text
        self.page = min(1000, 1_000_000 // self.size)
        self.handlers = 1 if self.case == "worker-1" else 100

    def entries(self) -> Iterator[dict[str, bytes]]:
        text, size = self.text, self.size
        for number in range(self.count):
            start = number * size % (len(text) - size)
            yield {"body": text[start : start + size]}

    def keys(self) -> Iterator[dict[str, Any]]:
        """Yields the options of `send` for each entry."""
        if self.case == "producer":
            return itertools.repeat({})
        if HAS_IDEMPOTENCY_KEYS:
            return ({"producer": "bench", "idempotency_key": str(number)} for number in itertools.count())
        return ({"key": f"{self.output}:{number}"} for number in itertools.count())

    def handler(self, stop: Callable[[], None]) -> Callable[[Delivery], Batch | None]:
        handled = itertools.count(1)

        def handle(job: Delivery) -> Batch | None:
            if next(handled) == self.count:
                stop()
            return Batch().append(self.output, job.fields) if self.case == "worker-batch" else None

        return handle

    def bulk_handler(self, stop: Callable[[], None]) -> Callable[[list[Delivery]], None]:
        left = self.count

        def handle(jobs: list[Delivery]) -> None:
            nonlocal left
            left -= len(jobs)
            if left == 0:
                stop()

        return handle


def run_blocking(client: Client, run: Run) -> None:
    if run.case == "append":
        for fields in run.entries():
            client.append(run.output, fields)
    elif run.case.startswith("producer"):
        with Producer(client, run.output) as producer:
            for fields, key in zip(run.entries(), run.keys(), strict=False):
                producer.send(fields, **key)
    elif run.case == "worker-bulk":
        bulk: Consumer = Consumer(client, run.jobs, "workers", run.bulk_handler(lambda: bulk.stop()), bulk=BULK)
        bulk.run()
    elif run.case.startswith("worker"):
        consumer: Consumer = Consumer(client, run.jobs, "workers", run.handler(lambda: consumer.stop()), concurrency=run.handlers)
        consumer.run()
    else:
        for _ in itertools.islice(client.tail(run.jobs, after="0-0"), run.count):
            pass


async def run_asyncio(client: AsyncClient, run: Run) -> None:
    if run.case == "append":
        for fields in run.entries():
            await client.append(run.output, fields)
    elif run.case.startswith("producer"):
        async with AsyncProducer(client, run.output) as producer:
            for fields, key in zip(run.entries(), run.keys(), strict=False):
                await producer.send(fields, **key)
    elif run.case == "worker-bulk":
        bulk_handler = run.bulk_handler(lambda: bulk.stop())

        async def handle_bulk(jobs: list[Delivery]) -> None:
            bulk_handler(jobs)

        bulk: AsyncConsumer = AsyncConsumer(client, run.jobs, "workers", handle_bulk, bulk=BULK)
        await bulk.run()
    elif run.case.startswith("worker"):
        handler = run.handler(lambda: consumer.stop())

        async def handle(job: Delivery) -> Batch | None:
            return handler(job)

        consumer: AsyncConsumer = AsyncConsumer(client, run.jobs, "workers", handle, concurrency=run.handlers)
        await consumer.run()
    else:
        tail = client.tail(run.jobs, after="0-0")
        for _ in range(run.count):
            await anext(tail)


def run_redis(client: Any, run: Run) -> None:
    left = run.count
    if run.case == "append":
        for fields in run.entries():
            client.xadd(run.output, fields)
    elif run.case.startswith("producer"):
        pipeline = client.pipeline(transaction=False)
        for number, fields in enumerate(run.entries(), 1):
            pipeline.xadd(run.output, fields, idmp=None if run.case == "producer" else ("bench", b"%d" % number))
            if number % run.page == 0:
                pipeline.execute()
        pipeline.execute()
    elif run.case.startswith("worker"):
        while left > 0:
            [(_, entries)] = client.xreadgroup("workers", "worker", {run.jobs: ">"}, count=run.handlers)
            ids = [entry_id for entry_id, _ in entries]
            if run.case == "worker-batch":
                transaction = client.pipeline()
                for _, fields in entries:
                    transaction.xadd(run.output, fields)
                transaction.xack(run.jobs, "workers", *ids).execute()
            else:
                client.xack(run.jobs, "workers", *ids)
            left -= len(entries)
    else:
        after = "0-0"
        while left > 0:
            [(_, entries)] = client.xread({run.jobs: after}, count=run.page)
            after, left = entries[-1][0], left - len(entries)


def runs(text_file: str) -> Iterator[Run]:
    text = Path(text_file).read_bytes()
    for line in sys.stdin:
        yield Run(line, text)
        print("done", flush=True)


async def main_asyncio(options: Options, text_file: str) -> None:
    async with AsyncClient(options) as client:
        for run in runs(text_file):
            await run_asyncio(client, run)


def main(library: str, addresses: str, text_file: str) -> None:
    if library == "redis":
        redis = Redis.from_url(f"redis://{addresses}")
        for run in runs(text_file):
            run_redis(redis, run)
    elif library == "asyncio":
        asyncio.run(main_asyncio(Options(endpoints=addresses.split(",")), text_file))
    else:
        with Client(Options(endpoints=addresses.split(","))) as client:
            for run in runs(text_file):
                run_blocking(client, run)


if __name__ == "__main__":
    main(*sys.argv[1:])
