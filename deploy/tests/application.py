"""The application of the deployment tests: a producer and a worker with redis-py, and the same with the Python library.

They retry as the manual advises, and any other error ends the program with code 1. SIGTERM stops the producers. The exit code
is then 0 if each acknowledged entry gets processed, and is still in its stream.
"""

import argparse
import itertools
import os
import signal
import sys
import threading
import time
import traceback
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

import millstream
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

T = TypeVar("T")
GROUP = "shipping"
PAUSE_SECONDS = 0.1
DRAIN_SECONDS = 90
# Request keys outlast the deletion of their stream, so each run needs its own.
RUN = uuid.uuid4()


def log(text: str) -> None:
    print(time.strftime("%H:%M:%S"), text, flush=True)


@dataclass
class Ledger:
    """What the application knows about the orders of one stream."""

    stream: str
    acknowledged: list[str] = field(default_factory=list)
    processed: set[str] = field(default_factory=set)
    retries: int = 0
    longest_append: float = 0.0

    def retry(self, call: Callable[[], T], can_retry: Callable[[Exception], bool]) -> T:
        logged = None
        while True:
            try:
                return call()
            except Exception as error:
                if not can_retry(error):
                    raise
                self.retries += 1
                if type(error) is not logged:
                    logged = type(error)
                    log(f"{self.stream} retries after {type(error).__name__}: {error}")
                time.sleep(0.2)


class RedisShop:
    """Follows docs/guide/failover.md. After an error, a thread connects to the next address."""

    def __init__(self, arguments: argparse.Namespace, password: str | None) -> None:
        self.ledger = Ledger("orders-redis")
        self.addresses: list[str] = arguments.redis.split(",")
        self.thread = threading.local()
        self.settings: dict[str, Any] = {
            "username": arguments.user,
            "password": password,
            "socket_timeout": 6,
            "socket_connect_timeout": 2,
            "retry": Retry(NoBackoff(), 0),
            "decode_responses": True,
            "protocol": 2,
        }
        if arguments.tls_ca:
            self.settings |= {"ssl": True, "ssl_ca_certs": arguments.tls_ca}

    @staticmethod
    def can_retry(error: Exception) -> bool:
        errors = redis.exceptions
        if isinstance(error, errors.AuthenticationError):
            return False
        no_reply = (errors.ConnectionError, errors.TimeoutError)
        refusals = (errors.TryAgainError, errors.ClusterDownError, errors.ReadOnlyError)
        is_unknown = isinstance(error, errors.ResponseError) and str(error).startswith("UNKNOWN")
        return is_unknown or isinstance(error, no_reply + refusals)

    def call(self, command: Callable[[Any], T]) -> T:
        def attempt() -> T:
            state = vars(self.thread)
            if "client" not in state:
                host, port = next(state.setdefault("addresses", itertools.cycle(self.addresses))).rsplit(":", 1)
                state["client"] = redis.Redis(host, int(port), **self.settings)
            try:
                return command(state["client"])
            except redis.RedisError:
                state.pop("client").close()
                raise

        return self.ledger.retry(attempt, self.can_retry)

    def prepare(self) -> None:
        try:
            self.call(lambda client: client.xgroup_create(self.ledger.stream, GROUP, "0", mkstream=True))
        except redis.ResponseError as error:
            if not str(error).startswith("BUSYGROUP"):
                raise

    def append(self, order: str) -> None:
        self.call(lambda client: client.execute_command("XADD", self.ledger.stream, "IDMP", "shop", order, "*", "order", order))

    def work(self) -> None:
        while True:
            # The entries of a lost reply stay pending, and the id 0 reads them.
            if not self.process(">"):
                self.process("0")

    def process(self, after: str) -> bool:
        stream = self.ledger.stream
        reply = self.call(lambda client: client.xreadgroup(GROUP, "worker", {stream: after}, count=100, block=1000))
        entries = dict(reply[0][1]) if reply else {}
        if entries:
            self.ledger.processed.update(fields["order"] for fields in entries.values())
            self.call(lambda client: client.xack(stream, GROUP, *entries))
        return bool(entries)

    def stored(self) -> set[str]:
        return {fields["order"] for _, fields in self.call(lambda client: client.xrange(self.ledger.stream))}


class LibraryShop:
    """Uses the Python library, whose consumer reconnects by itself."""

    def __init__(self, arguments: argparse.Namespace, password: str | None) -> None:
        self.ledger = Ledger("orders-grpc")
        tls = millstream.Tls(ca=arguments.tls_ca) if arguments.tls_ca else None
        options = millstream.Options(endpoints=arguments.grpc, user=arguments.user, password=password, tls=tls)
        self.client = millstream.Client(options)

    def call(self, call: Callable[[], T]) -> T:
        passing = (millstream.UnavailableError, millstream.OutcomeUnknownError)
        return self.ledger.retry(call, lambda error: isinstance(error, passing))

    def prepare(self) -> None:
        self.call(lambda: self.client.create_group(self.ledger.stream, GROUP, exist_ok=True))
        self.call(lambda: self.client.set_policy(self.ledger.stream, GROUP, millstream.Policy(lease=5)))

    def append(self, order: str) -> None:
        self.call(lambda: self.client.append(self.ledger.stream, {"order": order}, key=f"{RUN}-{order}"))

    def work(self) -> None:
        def handle(delivery: millstream.Delivery) -> None:
            self.ledger.processed.add(delivery.text("order"))

        millstream.Consumer(self.client, self.ledger.stream, GROUP, handle, concurrency=4).run()

    def stored(self) -> set[str]:
        return {entry.text("order") for entry in self.call(lambda: self.client.range(self.ledger.stream))}


Shop = RedisShop | LibraryShop


def spawn(task: Callable[[], None]) -> threading.Thread:
    def run() -> None:
        try:
            task()
        except Exception:
            log(f"an error that cannot be retried:\n{traceback.format_exc()}")
            os._exit(1)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


def produce(shop: Shop, stopping: threading.Event) -> None:
    shop.prepare()
    spawn(shop.work)
    ledger = shop.ledger
    while not stopping.wait(PAUSE_SECONDS):
        order, began = str(len(ledger.acknowledged)), time.monotonic()
        shop.append(order)
        ledger.acknowledged.append(order)
        ledger.longest_append = max(ledger.longest_append, time.monotonic() - began)


def count_rounds(ledgers: list[Ledger], file: Path) -> None:
    """A round ends when each worker has processed an order that was acknowledged after the round began."""
    for number in itertools.count(1):
        marks = [len(ledger.acknowledged) for ledger in ledgers]
        while any(ledger.processed.isdisjoint(ledger.acknowledged[mark:]) for ledger, mark in zip(ledgers, marks, strict=True)):
            time.sleep(PAUSE_SECONDS)
        new = file.with_suffix(".new")
        new.write_text(str(number))
        new.replace(file)


def judge(shop: Shop) -> bool:
    ledger = shop.ledger
    acknowledged, deadline = set(ledger.acknowledged), time.monotonic() + DRAIN_SECONDS
    while not acknowledged <= ledger.processed and time.monotonic() < deadline:
        time.sleep(PAUSE_SECONDS)
    missing = {"not processed": acknowledged - ledger.processed, "not stored": acknowledged - shop.stored()}
    counts = ", ".join(f"{len(orders)} {what}" for what, orders in missing.items())
    print(
        f"{ledger.stream}: {len(acknowledged)} acknowledged, {counts};",
        f"{ledger.retries} retries, longest append {ledger.longest_append:.1f} s",
    )
    for what, orders in missing.items():
        if orders:
            print(f"{what}: {sorted(orders, key=int)[:20]}")
    return bool(acknowledged) and not any(missing.values())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--grpc", required=True, help="HOST:PORT, with commas between them")
    parser.add_argument("--redis", required=True, help="HOST:PORT, with commas between them")
    parser.add_argument("--tls-ca")
    parser.add_argument("--user")
    parser.add_argument("--password-file", type=Path)
    parser.add_argument("--progress", type=Path, required=True, help="a file with a number that grows while all parts work")
    arguments = parser.parse_args()
    password = arguments.password_file.read_text().strip() if arguments.password_file else None
    shops: list[Shop] = [RedisShop(arguments, password), LibraryShop(arguments, password)]

    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    producers = [spawn(partial(produce, shop, stopping)) for shop in shops]
    spawn(partial(count_rounds, [shop.ledger for shop in shops], arguments.progress))
    while not stopping.is_set():
        time.sleep(PAUSE_SECONDS)
    # Ends the program if the cluster no longer answers.
    signal.alarm(3 * DRAIN_SECONDS)
    for producer in producers:
        producer.join()
    verdicts = [judge(shop) for shop in shops]
    return 0 if all(verdicts) else 1


if __name__ == "__main__":
    code = main()
    # The workers never end.
    sys.stdout.flush()
    os._exit(code)
