"""What the applications share: connections, retries, threads, a producer, and a reader of a group."""

import itertools
import os
import signal
import sys
import threading
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from millstream import Client, Consumer, MillstreamError, Options, Policy
from redis import Redis, RedisError, ResponseError, Sentinel
from redis.backoff import NoBackoff
from redis.retry import Retry

Result = TypeVar("Result")
Fields = dict[str, str]
Entry = tuple[str, Fields]

DAY = 86_400
PROCESS = uuid.uuid4().hex[:8]
ACKNOWLEDGE_AND_APPEND = """
if redis.call('XACK', KEYS[1], ARGV[1], ARGV[2]) == 0 then return 0 end
redis.call('XADD', KEYS[2], '*', unpack(ARGV, 3))
return 1"""

stopping = threading.Event()


def log(message: str) -> None:
    print(message, file=sys.stderr, flush=True)


def retry(call: Callable[..., Result], *arguments: Any, **options: Any) -> Result:
    """Repeats a call until it succeeds. A failed attempt may have been applied, or may be applied later."""
    while True:
        try:
            return call(*arguments, **options)
        except (RedisError, MillstreamError) as error:
            log(f"retrying after {type(error).__name__}: {error}")
            time.sleep(0.2)


def start(loop: Callable[..., object], *arguments: object) -> threading.Thread:
    """Runs a loop in a thread. An exception ends the whole process, so that no part dies unnoticed."""

    def guarded() -> None:
        try:
            loop(*arguments)
        except Exception:
            traceback.print_exc()
            os._exit(1)

    thread = threading.Thread(target=guarded, daemon=True)
    thread.start()
    return thread


def run_workers(count: int, work: Callable[[str], None]) -> None:
    """Runs workers, each with a consumer name of its own, until SIGTERM. They then have 5 s to finish their entries."""
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    workers = [start(work, f"{PROCESS}-{index}") for index in range(count)]
    while not stopping.is_set():
        time.sleep(0.1)
    deadline = time.monotonic() + 5
    for worker in workers:
        worker.join(max(0, deadline - time.monotonic()))
    os._exit(0)


def paced(first: int, per_second: int) -> Iterator[int]:
    for number in itertools.count(first):
        due = time.monotonic() + 1 / per_second
        yield number
        time.sleep(max(0, due - time.monotonic()))


# With redis-py.


def connect() -> Redis:
    addresses = [address.rpartition(":") for address in os.environ["MILLSTREAM_SENTINEL_ADDRESSES"].split(",")]
    options = {"socket_connect_timeout": 1, "retry": Retry(NoBackoff(), 0), "protocol": 2}
    sentinel = Sentinel([(host, int(port)) for host, _, port in addresses], sentinel_kwargs={"socket_timeout": 1, **options})
    return sentinel.master_for("mymaster", socket_timeout=3, decode_responses=True, **options)


def flat(fields: Fields) -> list[str]:
    return [text for pair in fields.items() for text in pair]


def create_group(redis: Redis, stream: str, group: str) -> None:
    """Creates the stream, which remembers idempotency keys for a day, and a group without a policy."""

    def create() -> None:
        try:
            redis.xgroup_create(stream, group, "0", mkstream=True)
        except ResponseError as error:
            if "BUSYGROUP" not in str(error):
                raise

    retry(create)
    retry(redis.execute_command, "XCFGSET", stream, "IDMP-DURATION", DAY)


def append_once(redis: Redis, stream: str, key: str, fields: Fields) -> None:
    retry(redis.execute_command, "XADD", stream, "IDMP", "application", key, "*", *flat(fields))


def produce(redis: Redis, stream: str, per_second: int, make: Callable[[int], Fields]) -> None:
    """Appends the entries 1, 2, 3 and so on, each once, and continues after a restart."""
    for number in paced(retry(redis.xlen, stream) + 1, per_second):
        append_once(redis, stream, str(number), make(number))


def read(redis: Redis, stream: str, group: str, consumer: str, position: str = ">", count: int = 1) -> list[Entry]:
    reply = retry(redis.xreadgroup, group, consumer, {stream: position}, count=count, block=500)
    return reply[0][1] if reply else []


def deliveries(redis: Redis, stream: str, group: str, consumer: str, count: int = 1) -> Iterator[Entry]:
    """Yields new entries, and about once a second those that have been pending for 5 s."""
    cursor, next_claim = "0-0", 0.0
    while not stopping.is_set():
        if time.monotonic() >= next_claim:
            cursor, claimed, *_ = retry(redis.xautoclaim, stream, group, consumer, 5000, cursor, count=10)
            yield from claimed
            next_claim = time.monotonic() + 1
        yield from read(redis, stream, group, consumer, count=count)


def finish(redis: Redis, stream: str, group: str, entry_id: str, results: str, result: Fields) -> None:
    """Acknowledges an entry and appends its result in one step, unless the entry is already acknowledged."""
    retry(redis.eval, ACKNOWLEDGE_AND_APPEND, 2, stream, results, group, entry_id, *flat(result))


# With the millstream library.


def impatient_client(timeout: float) -> Client:
    return Client(Options(endpoints=os.environ["MILLSTREAM_ENDPOINTS"].split(","), timeout=timeout))


def remember_keys(client: Client, *streams: str) -> None:
    """Creates the streams, which remember idempotency keys for a day."""
    for stream in streams:
        retry(client.set_idempotency_window, stream, duration=DAY, max_keys=10_000)


def declare(client: Client, stream: str, group: str, ordering_key: str | None = None) -> None:
    """Creates a group with a lease of 10 s, which retries without a limit."""
    remember_keys(client, stream)
    retry(client.create_group, stream, group, exist_ok=True)
    retry(client.set_policy, stream, group, Policy(lease=10, ordering_key=ordering_key))


def publish(client: Client, stream: str, per_second: int, make: Callable[[int], Fields]) -> None:
    """Appends the entries 1, 2, 3 and so on, each once, and continues after a restart."""
    for number in paced(retry(client.info, stream).length + 1, per_second):
        retry(client.append_once, stream, make(number), producer="application", idempotency_key=str(number))


def consume(consumer: Consumer) -> None:
    """Runs a consumer until SIGTERM, and then ends the process with its producer."""
    consumer.run()
    os._exit(0)
