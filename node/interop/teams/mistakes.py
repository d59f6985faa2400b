"""The mistakes of the team `shop`: `mistakes.py NAME REDIS_PORT GRPC_PORT PASSWORD`.

Each prints a line when it has reached its full extent, and continues until it is killed. Errors do not stop it, as in a program
that retries.
"""

import base64
import contextlib
import itertools
import os
import resource
import sys
import threading
import time

import grpc
import launcher
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

SECONDS_MAX = 600


def connect(port, user, password):
    return redis.Redis(
        launcher.HOST, port, username=user, password=password, socket_timeout=60, protocol=2, retry=Retry(NoBackoff(), 0)
    )


def shop():
    return connect(int(sys.argv[2]), "shop", sys.argv[4])


def send(client, requests):
    """Sends a pipeline, and returns its first error."""
    pipeline = client.pipeline(transaction=False)
    for request in requests:
        pipeline.execute_command(*request)
    return next((reply for reply in pipeline.execute(raise_on_error=False) if isinstance(reply, Exception)), None)


def repeat(request, depth=1, total=None, connections=1):
    """Sends `request(n)` in pipelines. The full extent is `total` requests, or else the first refusal."""
    starts, reported = itertools.count(0, depth), threading.Lock()

    def run():
        client = shop()
        for start in starts:
            error = send(client, map(request, range(start, start + depth)))
            if (total <= start + depth if total else error) and reported.acquire(blocking=False):
                print(error or "no error", flush=True)

    for _ in range(connections - 1):
        threading.Thread(target=run, daemon=True).start()
    run()


def entry(_):
    return "XADD", "shop:orders", "*", "data", os.urandom(1000)


def fill(request, total):
    client = shop()
    for start in range(0, total, 500):
        error = send(client, map(request, range(start, start + 500)))
        assert error is None, error


def read_again_and_again(*request):
    """Reads the raw bytes, because parsing them would limit the load."""
    connection = shop().connection_pool.get_connection()
    for number in itertools.count():
        connection.send_packed_command(connection.pack_commands([request, ("ECHO", "the end")]))
        size, tail = 0, b""
        while not tail.endswith(b"the end\r\n"):
            data = connection._sock.recv(1 << 20)
            assert data, "the connection was closed"
            size, tail = size + len(data), tail[-20:] + data[-20:]
        assert size > 1_000_000, data
        if number == 0:
            print(f"{size // 1_000_000} MB", flush=True)


def large_range():
    fill(entry, 200_000)
    read_again_and_again("XRANGE", "shop:orders", "-", "+")


def large_hash():
    fill(lambda n: ("HSET", "shop:hash", f"field-{n}", "x" * 20), 335_000)
    read_again_and_again("HGETALL", "shop:hash")


def leaked_connections():
    resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
    login = [("authorization", "Basic " + base64.b64encode(f"shop:{sys.argv[4]}".encode()).decode())]
    leaked, error = [], "no error"
    for _ in range(600):
        client = shop()
        channel = grpc.insecure_channel(f"{launcher.HOST}:{sys.argv[3]}", [("grpc.use_local_subchannel_pool", 1)])
        leaked += [client, channel]
        with contextlib.suppress(grpc.RpcError):
            channel.unary_unary("/millstream.v1.StreamService/ListStreams")(b"", metadata=login, timeout=5)
        try:
            client.ping()
        except redis.RedisError as refusal:
            error = refusal
    print(error, flush=True)
    time.sleep(SECONDS_MAX)


def nothing():
    print("no error", flush=True)
    time.sleep(SECONDS_MAX)


MISTAKES = {
    "none": nothing,
    "tight-loop": lambda: repeat(lambda _: ("XREAD", "STREAMS", "shop:orders", "0"), total=5_000),
    "pipelines": lambda: repeat(entry, depth=1_000, total=200_000, connections=8),
    "many-streams": lambda: repeat(lambda n: ("XADD", f"shop:{n}", "*", "a", "b"), depth=500, total=100_000),
    "large-range": large_range,
    "large-hash": large_hash,
    "never-trimmed": lambda: repeat(lambda _: ("XADD", "shop:orders", "*", "data", os.urandom(10_000)), depth=100),
    "growing-hash": lambda: repeat(lambda n: ("HSET", "shop:hash", n, "x" * 10_000), depth=100),
    "scheduled-entries": lambda: repeat(
        lambda _: ("XSCHEDULE", "ADD", "shop:later", "DELAY", 3_600_000, "a", "x" * 10_000), depth=100
    ),
    "endless-script": lambda: repeat(lambda _: ("EVAL", "redis.call('INCR', 'shop:n') while true do end", 0), connections=50),
    "leaked-connections": leaked_connections,
}

if __name__ == "__main__":
    limit = threading.Timer(SECONDS_MAX, os._exit, [1])
    limit.daemon = True
    limit.start()
    MISTAKES[sys.argv[1]]()
