"""What a handler may be, and how it reports a failure."""

import dis
import inspect
import itertools
import math
from contextlib import suppress
from typing import TypeGuard

from ._errors import DecodeError, InvalidArgumentError, invalid

REASON_BYTES_MAX = 1024
DELAY_SECONDS_MAX = 30 * 86400


class Reject(Exception):
    """A handler raises or returns this for an entry that must not be delivered again. The text is the dead letter's reason."""


class _Delay(Exception):
    def __init__(self, after: float, reason: str) -> None:
        if not isinstance(after, int | float) or (isinstance(after, float) and math.isnan(after)):
            raise invalid("after", "must be a number of seconds")
        # Both arguments are passed on, so that the exception can be pickled.
        super().__init__(after, reason)
        # The delay often comes from another service, and a refused settlement would end the consumer.
        self.after = min(max(after, 0), DELAY_SECONDS_MAX)
        self.reason = reason

    def __str__(self) -> str:
        return str(self.reason)


class Retry(_Delay):
    """A handler raises or returns this to fail a delivery, and to have the entry wait `after` seconds instead of its backoff.

    The delay is limited to the range from 0 to 30 days.
    """

    def __init__(self, after: float, reason: str = "") -> None:
        super().__init__(after, reason)


class Wait(_Delay):
    """A handler raises or returns this to get the entry again after `after` seconds. It is no failure, and uses up no delivery.

    A delay outside the range from 0 to 30 days raises InvalidArgumentError, which fails the delivery like any other exception.

    With `hold_tenant`, the group delivers no other entry of the same tenant for that time either. In a group without tenants,
    that ends the consumer with InvalidArgumentError.
    """

    def __init__(self, after: float, reason: str = "", *, hold_tenant: bool = False) -> None:
        super().__init__(after, reason)
        # A wait uses up no delivery, so no dead letter would ever show the mistake.
        if self.after != after:
            raise invalid("after", f"a wait must be from 0 seconds to 30 days, not {after}")
        self.hold_tenant = bool(hold_tenant)


def reason_of(error: BaseException) -> str:
    text = ""
    with suppress(Exception):
        text = str(error)
    if not text and not isinstance(error, Wait):
        text = type(error).__name__
    elif not isinstance(error, Reject | _Delay | DecodeError):
        text = f"{type(error).__name__}: {text}"
    # The cut can split a character.
    return text.encode(errors="replace")[:REASON_BYTES_MAX].decode(errors="ignore")


def blocking_handler() -> InvalidArgumentError:
    return invalid("handler", "must be a coroutine function or return an awaitable; Consumer takes a blocking function")


def returns_only_constants(handler: object) -> bool:
    """Returns True for a plain function that cannot return an awaitable, such as one without a return statement.

    Other plain functions can be right: lambdas and decorators often return the coroutine of another function.
    """
    function = handler.__func__ if inspect.ismethod(handler) else handler
    if not inspect.isfunction(function) or function.__code__.co_flags & (inspect.CO_COROUTINE | inspect.CO_GENERATOR):
        return False
    return all(
        before.opname == "LOAD_CONST" and not instruction.is_jump_target
        for before, instruction in itertools.pairwise(dis.get_instructions(function))
        if instruction.opname == "RETURN_VALUE"
    )


def is_error(value: object) -> TypeGuard[Exception | type[Exception]]:
    """Tells whether a value that a handler has returned could have been raised."""
    return issubclass(value if isinstance(value, type) else type(value), Exception)
