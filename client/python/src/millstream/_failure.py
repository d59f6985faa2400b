"""Classifies the failure of one attempt by the annotations in errors.proto."""

import random
import re
from collections.abc import Iterator
from typing import Any

import grpc
from google.protobuf.message import DecodeError
from google.rpc import error_details_pb2, status_pb2

from ._errors import MillstreamError, OutcomeUnknownError, Reason, UnavailableError, refusal
from .v1 import errors_pb2

# Status codes without a reason that prove that the call was not executed.
_NOT_EXECUTED = {
    grpc.StatusCode.INVALID_ARGUMENT,
    grpc.StatusCode.NOT_FOUND,
    grpc.StatusCode.ALREADY_EXISTS,
    grpc.StatusCode.PERMISSION_DENIED,
    grpc.StatusCode.UNAUTHENTICATED,
    grpc.StatusCode.FAILED_PRECONDITION,
    grpc.StatusCode.UNIMPLEMENTED,
}
# A node gives these refusals without looking up the result of an earlier attempt.
_INCONCLUSIVE = {
    Reason.UNSPECIFIED,
    Reason.INVALID_ARGUMENT,
    Reason.LIMIT_EXCEEDED,
    Reason.SESSION_NOT_FOUND,
    Reason.SEQUENCE_OUT_OF_WINDOW,
    Reason.SEQUENCE_REUSED,
    Reason.UNAUTHENTICATED,
    Reason.PERMISSION_DENIED,
}
# How nodes refuse a feature of a later version. A node ignores unknown fields, so the request looks incomplete to it.
_TOO_OLD = ("runs a version without", "one of its choices must be set", "sequences start at 1", "that this server knows")
_UPGRADE = "if a node is older than this library, upgrade all nodes first"
_SECONDS = {"ms": 0.001, "s": 1, "days": 86_400}
# gRPC reports the HTTP status of a proxy only in its text.
_TOO_LARGE = re.compile(r"header with status: 413\b")


def needs_newer_nodes(error: Exception) -> bool:
    """Tells whether a refusal suggests that a node is older than this library."""
    return any(text in str(error) for text in _TOO_OLD)


def _in_our_terms(message: str, field: str) -> str:
    """Replaces the path of a field in a request, such as `policy.lease_ms`, by the option, and its unit by seconds."""
    before, found, problem = message.partition(field) if field else (message, "", "")
    if not found:
        return message
    option = re.sub(r"\bunix_ms$", "at", field.removeprefix("policy."))
    if unit := re.search(r"_(ms|s)$", option):
        option = option[: unit.start()]
        if bound := re.search(r"(?:limit of|at least|at most) (\d+)(?: (ms|s|days))?$", problem):
            problem = f"{problem[: bound.start(1)]}{int(bound[1]) * _SECONDS[bound[2] or unit[1]]:.12g} s"
    return before + option + problem


class Failure(Exception):
    """A failed attempt. It does not leave the library: `error` converts it."""

    timed_out = False
    """The failure only says that the time is up."""
    repeats_at_once = False
    """The node has named its cluster, and expects the call again."""

    def __init__(self, address: str, call: grpc.Call, closed_because: str | None = None) -> None:
        code, details = call.code(), call.details() or ""
        if code is grpc.StatusCode.CANCELLED and closed_because is not None:
            code, details = grpc.StatusCode.UNAVAILABLE, closed_because
        elif code is grpc.StatusCode.CANCELLED and details.startswith("Locally cancelled"):
            code, details = grpc.StatusCode.DEADLINE_EXCEEDED, "the node did not answer in time"
        # A node cancels a call whose deadline has passed.
        self.timed_out = code in (grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED)
        info, retry = _details(call)
        self.reason = Reason.__members__.get(info.reason, Reason.UNSPECIFIED)
        self.metadata: dict[str, str] = dict(info.metadata)
        self.retry_delay: float = retry.retry_delay.ToMilliseconds() / 1000
        # Only this text tells that gRPC had no connection. If it changes, more outcomes count as unknown.
        self.not_connected = not info.reason and details.startswith("failed to connect to all addresses")
        if self.reason is Reason.UNSPECIFIED and _TOO_LARGE.search(details):
            super().__init__(f"{address}: a proxy refused the request as too large (HTTP 413); raise its limit for bodies")
            self.reason, self.retryable, self.no_side_effects = Reason.LIMIT_EXCEEDED, False, True
        elif self.reason is Reason.UNSPECIFIED:
            super().__init__(f"{address}: {code.name}: {details}")
            self.retryable = code not in _NOT_EXECUTED
            self.no_side_effects = not self.retryable or self.not_connected
            if code is grpc.StatusCode.UNIMPLEMENTED:
                self.add_hint(_UPGRADE)
        else:
            super().__init__(_in_our_terms(details, self.metadata.get("field", "")))
            options: Any = (
                errors_pb2.DESCRIPTOR.enum_types_by_name["ErrorReason"].values_by_number[self.reason.value].GetOptions()
            )
            traits = options.Extensions[errors_pb2.traits]
            self.retryable, self.no_side_effects = traits.retryable, traits.no_side_effects
            if needs_newer_nodes(self):
                self.add_hint(_UPGRADE)
            if "other_cluster" in self.metadata:
                self.args = (f"{address}: {self}",)

    def lasting_cause(self) -> str | None:
        """Returns what this answer of a node says about the failed connections after it."""
        if self.reason is Reason.NO_LEADER:
            return "a node knew no leader: check that a majority of the nodes runs"
        return str(self) if "other_cluster" in self.metadata else None

    def add_hint(self, hint: str) -> None:
        """Appends a next step to the message."""
        self.args = (f"{self}; {hint}",)

    def error(self, maybe_applied: bool) -> MillstreamError:
        """Returns the error of a call that ends with this attempt. `maybe_applied`: any attempt may have changed data."""
        if maybe_applied and (self.retryable or self.reason in _INCONCLUSIVE):
            return OutcomeUnknownError(str(self), self.reason, self.metadata)
        if self.retryable:
            return UnavailableError(str(self), self.reason, self.metadata)
        return refusal(str(self), self.reason, self.metadata)


def _details(call: grpc.Call) -> tuple[error_details_pb2.ErrorInfo, error_details_pb2.RetryInfo]:
    """Returns the details of an error, or empty ones if it does not come from a node."""
    info, retry = error_details_pb2.ErrorInfo(), error_details_pb2.RetryInfo()
    trailers: Any = call.trailing_metadata() or ()
    try:
        for detail in status_pb2.Status.FromString(dict(trailers).get("grpc-status-details-bin", b"")).details:
            detail.Unpack(info)
            detail.Unpack(retry)
    except DecodeError:
        info.Clear()
    return (info if info.domain == "millstream" else error_details_pb2.ErrorInfo()), retry


def pauses() -> Iterator[float]:
    """Yields the seconds between attempts. They are random, so that clients do not retry at the same time."""
    limit = 0.02
    while True:
        yield random.uniform(limit / 2, limit)
        limit = min(2 * limit, 0.5)
