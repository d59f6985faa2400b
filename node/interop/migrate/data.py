"""Test data, a random workload, and a comparison that is independent of `millstream migrate`."""

import random
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from servers import Client, ReplyError, Word

IDLE_TOLERANCE_MS = 2500
BINARY = bytes(range(256))
MAX_ID = f"{2**64 - 1}-{2**64 - 1}"


def append(client: Client, key: Word, count: int, first: int = 1, value: bytes = b"v") -> None:
    for start in range(first, first + count, 5000):
        client.pipeline(("XADD", key, f"{n}-1", "n", n, "v", value) for n in range(start, min(start + 5000, first + count)))


def fill(client: Client) -> None:
    """Creates keys with every property that must be copied."""
    append(client, "orders", 3000)
    client("XGROUP", "CREATE", "orders", "billing", "0")
    has_counters = not client.is_redis_6()
    client("XGROUP", "CREATE", "orders", "late", "$", *(("ENTRIESREAD", 17) if has_counters else ()))
    client("XGROUP", "CREATE", "orders", "unknown", "1500-1")
    client("XGROUP", "CREATECONSUMER", "orders", "billing", "without-entries")
    client("XREADGROUP", "GROUP", "billing", "ada", "COUNT", 700, "STREAMS", "orders", ">")
    client("XREADGROUP", "GROUP", "billing", BINARY, "COUNT", 2000, "STREAMS", "orders", ">")
    client("XACK", "orders", "billing", *(f"{n}-1" for n in range(1, 2700, 3)))
    client("XCLAIM", "orders", "billing", "", 0, "500-1", "IDLE", 86_400_000, "RETRYCOUNT", 7)
    # Pending entries whose entry was trimmed or deleted.
    client("XTRIM", "orders", "MINID", 400)
    client("XDEL", "orders", "500-1", "801-1", "2900-1", "3000-1")

    append(client, "trimmed", 5)
    client("XGROUP", "CREATE", "trimmed", "g", "0")
    client("XREADGROUP", "GROUP", "g", "c", "STREAMS", "trimmed", ">")
    client("XTRIM", "trimmed", "MAXLEN", 0)
    client("XGROUP", "CREATE", "empty-with-group", "g", "$", "MKSTREAM")
    client("XGROUP", "CREATE", "empty", "g", "$", "MKSTREAM")
    client("XGROUP", "DESTROY", "empty", "g")
    client("XADD", BINARY, "0-1", "a", 1, "a", 2, BINARY, BINARY, "", "")
    client("XADD", BINARY, MAX_ID, "large", b"x" * 1_000_000)
    client("XADD", "counters", "5-5", "a", 1)
    client("XSETID", "counters", "99-0", *(("ENTRIESADDED", 1000, "MAXDELETEDID", "50-0") if has_counters else ()))
    client("EXPIRE", "counters", 5000)

    client("SET", "", "")
    client("SET", "string", BINARY, "EX", 5000)
    client("SET", "large-string", BINARY * 20_000)
    client("HSET", "hash", *(word for n in range(3000) for word in (f"f{n}", n)))
    client("HSET", "small-hash", BINARY, "", "", BINARY)
    client("RPUSH", "list", *(n % 7 for n in range(3000)))
    client("EXPIRE", "list", 5000)
    client("SADD", "set", *range(1000))
    client("ZADD", "zset", 0.1, "a", "-inf", "b", 1e300, "c", *(word for n in range(500) for word in (n / 3, n)))
    client.pipeline([("SELECT", 3), ("XADD", "orders", "1-1", "database", 3), ("SET", "string", 3), ("SELECT", 0)])


def fields(reply: list[Any]) -> dict[bytes, Any]:
    return dict(zip(reply[::2], reply[1::2], strict=True))


def read_stream(client: Client, key: bytes, times: dict[Any, float], like_redis_6: bool) -> Any:
    info = fields(client("XINFO", "STREAM", key))
    counters = [info[b"length"], info[b"last-generated-id"]]
    counters += [] if like_redis_6 else [info[b"max-deleted-entry-id"], info[b"entries-added"]]
    groups = {}
    for group in map(fields, client("XINFO", "GROUPS", key)):
        name = group[b"name"]
        consumers = {it[b"name"]: it[b"pending"] for it in map(fields, client("XINFO", "CONSUMERS", key, name))}
        now_ms = time.time() * 1000
        pending = client("XPENDING", key, name, "-", "+", 10**6)
        times.update({(key, name, row[0]): now_ms - row[2] for row in pending if row[2] >= 0})
        rows = [(entry, owner, deliveries) for entry, owner, _, deliveries in pending]
        groups[name] = (group[b"last-delivered-id"], None if like_redis_6 else group[b"entries-read"], consumers, rows)
    return counters, groups, client("XRANGE", key, "-", "+")


def read_all(clients: Sequence[Client], times: dict[Any, float], like_redis_6: bool = False) -> dict[tuple[int, bytes], Any]:
    """Returns all keys, and adds the delivery times of pending entries to `times`.

    `like_redis_6` leaves out the counters of streams, and adds each expiry to `times`, because it is not exact.
    """
    keys = {}
    for client in clients:
        client("DBSIZE")
        for database in sorted((int(name[2:]) for name in client.info("keyspace")), reverse=True):
            client("SELECT", database)
            for key in client("KEYS", "*"):
                match client("TYPE", key):
                    case b"stream":
                        value = read_stream(client, key, times, like_redis_6)
                    case b"string":
                        value = client("GET", key)
                    case b"hash":
                        value = fields(client("HGETALL", key))
                    case b"list":
                        value = client("LRANGE", key, 0, -1)
                    case b"set":
                        value = set(client("SMEMBERS", key))
                    case _:
                        value = {k: float(v) for k, v in fields(client("ZRANGE", key, 0, -1, "WITHSCORES")).items()}
                expiry = client("PTTL" if like_redis_6 else "PEXPIRETIME", key)
                if like_redis_6 and expiry >= 0:
                    times[database, key], expiry = time.time() * 1000 + expiry, 0
                keys[database, key] = (expiry, value)
        client("SELECT", 0)
    return keys


def assert_equal(source: Client | Sequence[Client], target: Client) -> None:
    times: dict[Any, float] = {}
    copied_times: dict[Any, float] = {}
    sources = [source] if isinstance(source, Client) else source
    like_redis_6 = sources[0].is_redis_6() or target.is_redis_6()
    keys = read_all(sources, times, like_redis_6)
    copied = read_all([target], copied_times, like_redis_6)
    assert keys and keys.keys() == copied.keys(), keys.keys() ^ copied.keys()
    for key, value in keys.items():
        assert value == copied[key], (key, str(value)[:600], str(copied[key])[:600])
    for entry, time_ms in times.items():
        assert abs(time_ms - copied_times[entry]) < IDLE_TOLERANCE_MS, (entry, time_ms - copied_times[entry])


class Workload(threading.Thread):
    """Changes streams, groups and values at random until it is stopped."""

    def __init__(self, client: Client, seed: int) -> None:
        super().__init__(daemon=True)
        self.client, self.random, self.stopping, self.commands = client, random.Random(seed), threading.Event(), 0
        self.start()

    def run(self) -> None:
        while not self.stopping.wait(0.001):
            # Random commands often name a missing group, or a key of another type.
            with suppress(ReplyError):
                self.step()
                self.commands += 1

    def stop(self) -> None:
        assert self.is_alive()
        self.stopping.set()
        self.join()
        assert self.commands > 50

    def step(self) -> None:
        client, pick, number = self.client, self.random.choice, self.random.randrange
        stream, group, consumer, key = f"s{number(3)}", f"g{number(2)}", f"c{number(3)}", f"k{number(20)}"

        def pending() -> list[Word]:
            ids = [row[0] for row in client("XPENDING", stream, group, "-", "+", 200)]
            return self.random.sample(ids, min(len(ids), 5)) or ["1-1"]

        def any_entry() -> Word:
            read = pick([("XRANGE", stream, "-", "+"), ("XREVRANGE", stream, "+", "-")])
            return pick(client(*read, "COUNT", 30) or [["1-1"]])[0]

        actions = [
            (30, lambda: client.pipeline(("XADD", stream, "*", "n", number(1000)) for _ in range(8))),
            (20, lambda: client("XREADGROUP", "GROUP", group, consumer, "COUNT", 20, "STREAMS", stream, ">")),
            (15, lambda: client("XACK", stream, group, *pending())),
            (5, lambda: client("XCLAIM", stream, group, consumer, 0, *pending())),
            (3, lambda: client("XDEL", stream, *pending())),
            (3, lambda: client("XDEL", stream, any_entry())),
            (2, lambda: client("XTRIM", stream, "MAXLEN", pick(["~", "="]), number(600))),
            (4, lambda: client("XGROUP", "CREATE", stream, group, pick("0$"), "MKSTREAM")),
            (0.5, lambda: client("XGROUP", "DELCONSUMER", stream, group, consumer)),
            (0.3, lambda: client("XGROUP", "SETID", stream, group, any_entry())),
            (0.2, lambda: client("XGROUP", "DESTROY", stream, group)),
            (0.1, lambda: client("DEL", stream)),
            (0.1, lambda: client("RENAME", stream, f"s{number(3)}")),
            (3, lambda: client("SET", key, number(1000), *pick([(), ("EX", 5000)]))),
            (3, lambda: client(pick(["HSET", "ZADD", "RPUSH", "SADD"]), key, number(50), number(50))),
            (3, lambda: client(pick(["DEL", "DEL", "PERSIST", "LPOP"]), key)),
        ]
        self.random.choices([action for _, action in actions], [weight for weight, _ in actions])[0]()
