"""A shop that passes all checks of `millstream dev chaos`: it places orders for 85 s, and writes one invoice for each."""

import itertools
import os
import time
from typing import Any

from redis import Redis, RedisError
from redis.backoff import NoBackoff
from redis.retry import Retry

SECONDS = int(os.environ.get("SHOP_SECONDS", "85"))


class Shop:
    def __init__(self) -> None:
        self.nodes = itertools.cycle(self.addresses())
        self.redis = self.connect()

    def addresses(self) -> list[str]:
        return os.environ["MILLSTREAM_REDIS_ADDRESSES"].split(",")

    def connect(self) -> Redis:
        """Every node serves all commands. Without the timeout, a frozen node would block the program."""
        url = f"redis://{next(self.nodes)}"
        return Redis.from_url(url, socket_timeout=1, retry=Retry(NoBackoff(), 0), protocol=2, decode_responses=True)

    def call(self, *command: object) -> Any:
        """Repeats a command at the next node until it succeeds. It may have been applied, so it must be safe to repeat."""
        for _ in range(600):
            try:
                return self.redis.execute_command(*command)
            except RedisError as error:
                if str(error).startswith("BUSYGROUP"):
                    return None
                self.redis.close()
                self.redis = self.connect()
                time.sleep(0.1)
        raise TimeoutError(f"no node has accepted {command[0]}")

    def place(self, order: int) -> None:
        # With IDMP, the stream ignores a repetition of this order.
        self.call("XADD", "orders", "IDMP", "shop", order, "*", "order", order, "customer", order % 5)

    def read(self, start: str) -> list[tuple[str, dict[str, str]]]:
        streams = self.call("XREADGROUP", "GROUP", "billing", "worker-1", "COUNT", 10, "STREAMS", "orders", start)
        return list(streams[0][1]) if streams else []

    def receive(self) -> list[tuple[str, dict[str, str]]]:
        # After a crash or a lost reply, entries are pending for this consumer. The id 0 returns them.
        return self.read("0") or self.read(">")

    def bill(self, entry_id: str, order: str) -> None:
        # The invoice comes first. After a crash between the two commands, its key prevents a second one.
        self.call("XADD", "invoices", "IDMP", "billing", order, "*", "order", order)
        self.call("XACK", "orders", "billing", entry_id)

    def work(self) -> None:
        while entries := self.receive():
            for entry_id, fields in entries:
                self.bill(entry_id, fields["order"])

    def run(self) -> None:
        self.call("XGROUP CREATE", "orders", "billing", "0", "MKSTREAM")
        # After a restart, the shop continues with the next order. An id begins with its time in milliseconds.
        first = self.call("XRANGE", "orders", "-", "+", "COUNT", 1)
        last = self.call("XREVRANGE", "orders", "+", "-", "COUNT", 1)
        opened = int(first[0][0].split("-")[0]) / 1000 if first else time.time()
        orders = itertools.count(int(last[0][1]["order"]) + 1 if last else 1)
        while time.time() < opened + SECONDS:
            self.place(next(orders))
            self.work()
            time.sleep(0.1)
        self.work()


if __name__ == "__main__":
    Shop().run()
