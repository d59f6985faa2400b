"""Dramatiq: eight workers died with prefetched delayed messages. The script of an `enqueue` returns all of them to the queue."""

from backlog import Stopwatch, client, delete, pipelines, size
from dramatiq import Message
from dramatiq.brokers.redis import MAINTENANCE_SCALE, RedisBroker
from workload import unique

WORKERS = 8
QUEUE = "default.DQ"


def message(number: int) -> Message:
    return Message(QUEUE, "send", (number,), {}, {"redis_message_id": f"{number:036}", "eta": 1})


def main() -> None:
    # By default a worker prefetches 8,000 delayed messages.
    total = size(WORKERS * 8_000)
    namespace = unique("dramatiq")
    queue, heartbeats = f"{namespace}:{QUEUE}", f"{namespace}:__heartbeats__"
    fetched = [f"{namespace}:__acks__.dead-{worker}.{QUEUE}" for worker in range(WORKERS)]
    ids = [f"{number:036}".encode() for number in range(total)]
    client.zadd(heartbeats, {f"dead-{worker}": 1 for worker in range(WORKERS)})
    for pipeline, numbers in pipelines(total):
        pipeline.hset(f"{queue}.msgs", mapping={ids[number]: message(number).encode() for number in numbers})
        for worker, first in enumerate(numbers[:WORKERS]):
            pipeline.sadd(fetched[worker], *ids[first : numbers.stop : WORKERS])
    assert sum(client.scard(key) for key in fetched) == total

    # By default only one command in a thousand looks for dead workers.
    broker = RedisBroker(client=client, namespace=namespace, maintenance_chance=MAINTENANCE_SCALE, middleware=[])
    stopwatch = Stopwatch()
    with stopwatch.running():
        new = broker.enqueue(message(total).copy(queue_name="default"), delay=1)

    *returned, last = client.lrange(queue, 0, -1)
    assert sorted(returned) == ids, len(returned)
    assert last.decode() == new.options["redis_message_id"]
    assert client.exists(*fetched) == 0
    assert client.zrange(heartbeats, 0, -1) == [broker.broker_id.encode()]
    delete([queue, f"{queue}.msgs", heartbeats])
    stopwatch.report(f"{total} messages of {WORKERS} dead workers returned to the queue")


main()
