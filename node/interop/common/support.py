"""Checks and waiting."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


class Failure(Exception):
    """A check has failed."""


def check(condition: object, message: str) -> None:
    if not condition:
        raise Failure(message)


def wait_for(what: str, probe: Callable[[], T | None], seconds: float = 60) -> T:
    """Repeats `probe` until its result is true, and returns that result."""
    deadline = time.monotonic() + seconds
    while not (result := probe()):
        check(time.monotonic() < deadline, f"waited {seconds} s for {what}")
        time.sleep(0.1)
    return result
