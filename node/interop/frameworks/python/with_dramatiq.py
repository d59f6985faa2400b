"""Dramatiq: 30 messages with results, half of them delayed; every third fails once and is retried. One more always fails."""

import logging

from dramatiq import Message, Worker, actor
from dramatiq.brokers.redis import RedisBroker
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend
from workload import TOTAL, URL, Attempts, unique

TIMEOUT_MS = 30_000
attempts = Attempts()


def double(number: int) -> int:
    if attempts.should_fail(number):
        raise RuntimeError("first attempt")
    return 2 * number


def fail() -> None:
    raise RuntimeError("planned failure")


def main() -> None:
    # The worker logs each planned failure.
    logging.getLogger("dramatiq").setLevel(logging.CRITICAL)
    broker = RedisBroker(url=URL, namespace=unique("dramatiq"))
    backend = RedisBackend(url=URL)
    broker.add_middleware(Results(backend=backend))
    doubling = actor(double, broker=broker, store_results=True, max_retries=2, min_backoff=100)
    failing = actor(fail, broker=broker, max_retries=1, min_backoff=100)
    messages = [doubling.send_with_options(args=(number,), delay=300 if number % 2 else None) for number in range(TOTAL)]
    failed = failing.send()

    # The worker consists of threads, so the actors count their attempts in this process.
    worker = Worker(broker, worker_timeout=100)
    broker.emit_after("process_boot")
    worker.start()
    try:
        results = [message.get_result(backend=backend, block=True, timeout=TIMEOUT_MS) for message in messages]
        broker.join("default", timeout=TIMEOUT_MS)
    finally:
        worker.stop()

    assert results == [2 * number for number in range(TOTAL)], results
    attempts.check()
    queue = f"{broker.namespace}:default"
    (dead,) = (Message.decode(data) for data in broker.client.hvals(f"{queue}.XQ.msgs"))
    assert (dead.message_id, dead.options["retries"]) == (failed.message_id, 1), dead.options
    assert broker.client.exists(f"{queue}.msgs", f"{queue}.DQ.msgs") == 0
    print(f"ok: {len(results)} results in {attempts.total()} attempts, and a dead letter")


main()
