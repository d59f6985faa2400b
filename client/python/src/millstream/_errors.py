"""The errors of the library."""

from collections.abc import Mapping
from enum import Enum


class Reason(Enum):
    """Why a node refused a call. `errors.proto` explains each reason and its metadata."""

    UNSPECIFIED = 0
    INVALID_ARGUMENT = 1
    LIMIT_EXCEEDED = 2
    ID_ZERO = 3
    ID_NOT_GREATER = 4
    ID_EXHAUSTED = 5
    STREAM_NOT_FOUND = 6
    GROUP_NOT_FOUND = 7
    GROUP_EXISTS = 8
    SESSION_NOT_FOUND = 9
    SEQUENCE_OUT_OF_WINDOW = 10
    SEQUENCE_REUSED = 11
    NOT_LEADER = 12
    NO_LEADER = 13
    COMMIT_UNKNOWN = 14
    OVERLOADED = 15
    NOT_READY = 16
    NODE_STOPPED = 17
    LAST_ID_TOO_SMALL = 18
    ENTRIES_ADDED_TOO_SMALL = 19
    ENTRY_NOT_FOUND = 20
    IDEMPOTENCY_CONFLICT = 21
    GUARD_FAILED = 22
    DISK_FULL = 23
    MEMBER_NOT_FOUND = 24
    MEMBERSHIP_REFUSED = 25
    MEMBERSHIP_NOT_READY = 26
    DEADLINE_EXCEEDED = 27
    UNAUTHENTICATED = 28
    PERMISSION_DENIED = 29
    STREAM_FULL = 30


class MillstreamError(Exception):
    """The base of all errors. `reason` is UNSPECIFIED if no node gave one."""

    def __init__(self, message: str, reason: Reason = Reason.UNSPECIFIED, metadata: Mapping[str, str] | None = None) -> None:
        super().__init__(message)
        self.reason = reason
        self.metadata = dict(metadata or {})


class RefusedError(MillstreamError):
    """The call changed nothing, and a retry would not help."""


class InvalidArgumentError(RefusedError, ValueError):
    """An argument is invalid or exceeds a limit."""


class NotFoundError(RefusedError):
    """The stream, group, entry or member does not exist."""


class AlreadyExistsError(RefusedError):
    """The group exists, or the request key belongs to another request, or the idempotency key to another entry.

    With "first_id" in `metadata`, the batch was stored before.
    """


class ConflictError(RefusedError):
    """A condition of the write does not hold. `metadata` has the present id as "last_id" or "key_last_id"."""


class AccessDeniedError(RefusedError):
    """The user or password is wrong, or the user lacks a permission."""


class UnavailableError(MillstreamError):
    """No node served the call in time. The call changed nothing."""


class StreamFullError(UnavailableError):
    """A stream stayed at its capacity. The call changed nothing, and can be repeated, also with the same key.

    `metadata` has the `stream`, the `field` of its Capacity, and the value of that as `limit`.
    """


class OutcomeUnknownError(MillstreamError):
    """The write may or may not have been applied."""


class ClosedError(MillstreamError):
    """The client or producer is closed, the consumer has already run, or the handler of a delivery has ended."""


class DecodeError(MillstreamError, ValueError):
    """An entry does not fit the type of `Entry.decode`. If a handler raises it, its entry becomes a dead letter at once."""


class TrimmedError(MillstreamError):
    """A tail has missed entries, because they were trimmed."""

    @property
    def trimmed_id(self) -> str:
        """No later entry is missing, so another tail can continue after this id."""
        return self.metadata["trimmed_id"]


_REFUSALS: dict[Reason, type[RefusedError]] = {
    Reason.INVALID_ARGUMENT: InvalidArgumentError,
    Reason.LIMIT_EXCEEDED: InvalidArgumentError,
    Reason.ID_ZERO: InvalidArgumentError,
    Reason.STREAM_NOT_FOUND: NotFoundError,
    Reason.GROUP_NOT_FOUND: NotFoundError,
    Reason.ENTRY_NOT_FOUND: NotFoundError,
    Reason.MEMBER_NOT_FOUND: NotFoundError,
    Reason.GROUP_EXISTS: AlreadyExistsError,
    Reason.IDEMPOTENCY_CONFLICT: AlreadyExistsError,
    Reason.GUARD_FAILED: ConflictError,
    Reason.UNAUTHENTICATED: AccessDeniedError,
    Reason.PERMISSION_DENIED: AccessDeniedError,
}
_ENCODING_ERRORS = (TypeError, ValueError, OverflowError, AttributeError)


def refusal(message: str, reason: Reason, metadata: Mapping[str, str]) -> RefusedError:
    """Returns the most specific error for a reason."""
    return _REFUSALS.get(reason, RefusedError)(message, reason, metadata)


def invalid(field: str, problem: str) -> InvalidArgumentError:
    """Returns the error that a node gives for an invalid field."""
    return InvalidArgumentError(f"{field}: {problem}", Reason.INVALID_ARGUMENT, {"field": field, "problem": problem})


def is_interrupt(exception: tuple[object, ...]) -> bool:
    """Tells whether a cancellation, KeyboardInterrupt or SystemExit ends a `with` block. No other error may replace it."""
    return any(isinstance(it, BaseException) and not isinstance(it, Exception) for it in exception)


class encoding:
    """Converts the errors of protobuf about types, ranges and encodings to InvalidArgumentError.

    Those do not name their field. So the error names the first of `texts` that is no text, and otherwise `field`.

    It is a class, because a producer uses it for each entry, and `contextmanager` is slow.
    """

    def __init__(self, field: str = "request", /, **texts: object) -> None:
        self._field, self._texts = field, texts

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, _ENCODING_ERRORS) and not isinstance(error, MillstreamError):
            for field, value in self._texts.items():
                if problem := _problem_of_text(value):
                    raise invalid(field, problem) from error
            raise invalid(self._field, str(error)) from error


def _problem_of_text(value: object) -> str | None:
    # protobuf also takes None, and bytes that are UTF-8.
    if not isinstance(value, str | bytes | None):
        return f"expected str, not {type(value).__name__}"
    try:
        _ = value.decode() if isinstance(value, bytes) else value and value.encode()
    except UnicodeError as error:
        return str(error)
    return None
