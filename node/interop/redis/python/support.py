"""Connections of redis-py, and checks."""

import os
import time

import redis
from redis.exceptions import BusyLoadingError, ClusterDownError, ReadOnlyError, TryAgainError

STREAM = "failover:stream"
# The temporary errors for `retry_on_error`, and the codes of those for which redis-py has no class. With UNKNOWN, a retry may
# duplicate an entry.
RETRYABLE_ERRORS = [TryAgainError, ClusterDownError, ReadOnlyError, BusyLoadingError]
RETRYABLE_CODES = ("UNKNOWN", "UNBLOCKED")


def settings(address: str, protocol: int) -> dict[str, object]:
    """The options of redis-py for HOST:PORT, with TLS and a user if run.sh names them."""
    host, port = address.split(":")
    options = {"host": host, "port": int(port), "protocol": protocol, "decode_responses": True}
    if "MILLSTREAM_TLS_CA" in os.environ:
        options |= {"ssl": True, "ssl_ca_certs": os.environ["MILLSTREAM_TLS_CA"]}
        options |= {"username": os.environ["MILLSTREAM_USER"], "password": os.environ["MILLSTREAM_PASSWORD"]}
    return options


def connect(address: str, protocol: int, **options: object) -> redis.Redis:
    return redis.Redis(**(settings(address, protocol) | options))


def by_stream(reply: list | dict) -> dict[str, list]:
    """The entries of a reply to XREAD or XREADGROUP. redis-py returns a list or a dict, depending on the protocol."""
    if isinstance(reply, dict):
        return {key: entries for key, [entries] in reply.items()}
    return dict(reply)


def equal(got: object, expected: object, what: str) -> None:
    if got != expected:
        raise AssertionError(f"{what}: expected {expected!r}, got {got!r}")


def holds(condition: object, what: str) -> None:
    if not condition:
        raise AssertionError(what)


def now_ms() -> int:
    return int(time.time() * 1000)
