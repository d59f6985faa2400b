"""Unary calls with retries, and the sessions that make the retry of a write safe."""

import asyncio
import copy
import os
import time
from contextlib import suppress
from typing import Any, NamedTuple, TypeVar

from google.protobuf.message import Message

from ._call_threads import on_loop
from ._errors import (
    ClosedError,
    MillstreamError,
    OutcomeUnknownError,
    Reason,
    RefusedError,
    StreamFullError,
    UnavailableError,
    invalid,
)
from ._failure import Failure, pauses
from ._transport import Transport
from .v1 import (
    batch_service_pb2,
    consumer_group_service_pb2,
    defaults_service_pb2,
    delivery_service_pb2,
    diagnostics_service_pb2,
    quota_service_pb2,
    session_service_pb2,
    stream_service_pb2,
    value_service_pb2,
)
from .v1.common_pb2 import RequestIdentity

Response = TypeVar("Response", bound=Message)

# The server refuses a sequence that is this far ahead of the lowest unfinished one.
SESSION_WINDOW = 4096
# The most that operations may fill of a request. With the rest, it stays within the 1 MiB that nginx accepts by default.
REQUEST_BYTES_MAX = 1023 << 10
# A server that forgets each new session must not cause endless retries.
SESSIONS_LOST_MAX = 3
CLOSE_SECONDS = 1.0
# The server keeps a request key for 5 minutes. A later retry could be applied again.
KEY_RETRY_SECONDS_MAX = 240.0
# The wait for a full stream ends this long before the deadline. An attempt without time for its answer has an unknown outcome.
ANSWER_SECONDS = 0.5

WaitingRequest = stream_service_pb2.ReadRequest | consumer_group_service_pb2.ReadGroupRequest

# Imported by name, because bundlers such as PyInstaller find only such imports.
_SERVICE_MODULES = (
    batch_service_pb2,
    consumer_group_service_pb2,
    defaults_service_pb2,
    delivery_service_pb2,
    diagnostics_service_pb2,
    quota_service_pb2,
    session_service_pb2,
    stream_service_pb2,
    value_service_pb2,
)


class _Method(NamedTuple):
    path: str
    output_type: Any
    writes: bool


_METHODS: dict[object, _Method] = {
    method.input_type: _Method(
        f"/{service.full_name}/{method.name}", method.output_type, "request" in method.input_type.fields_by_name
    )
    for module in _SERVICE_MODULES
    for service in module.DESCRIPTOR.services_by_name.values()
    for method in service.methods
    if method.name != "Consume"
}


def wait_of(request: Message) -> float:
    """Returns the seconds for which a request may wait for entries."""
    return max(0, request.wait.ToMilliseconds()) / 1000 if isinstance(request, WaitingRequest) else 0


def _with_wait(request: WaitingRequest, seconds: float) -> Message:
    changed = copy.deepcopy(request)
    changed.wait.FromMilliseconds(max(0, round(seconds * 1000)))
    return changed


async def _exchange(
    transport: Transport, request: Message, deadline: float, *, writes: bool, has_key: bool = False, encoded: bytes = b""
) -> bytes:
    """Repeats a request until it succeeds, is refused, or the deadline (of `time.monotonic`) passes."""
    path, body = _METHODS[request.DESCRIPTOR].path, encoded + request.SerializeToString()
    if (began := time.monotonic()) >= deadline:
        raise UnavailableError("the time limit passed before the call was sent")
    maybe_applied, delays = False, pauses()
    # Without a majority, most connections fail, and only the other nodes name the cause.
    cause: str | None = None
    while True:
        address = transport.address
        try:
            return await transport.unary(address, path, body, deadline - time.monotonic())
        except ClosedError:
            if maybe_applied:
                raise OutcomeUnknownError("the client was closed during the call") from None
            raise
        except Failure as failure:
            if failure.repeats_at_once and time.monotonic() < deadline:
                continue
            transport.add_cause(failure, began)
            if failure.reason is not Reason.UNSPECIFIED:
                cause = failure.lasting_cause()
            elif cause and failure.retryable:
                failure.add_hint(cause)
            elif failure.timed_out and isinstance(request, WaitingRequest | stream_service_pb2.RangeRequest):
                failure.add_hint("for large entries on a slow link, raise Options.timeout")
            maybe_applied |= writes and not failure.no_side_effects
            # A session records this refusal for all attempts. A key does not, so a lost attempt may still be applied.
            if failure.reason is Reason.STREAM_FULL and not (has_key and maybe_applied):
                raise StreamFullError(str(failure), failure.reason, failure.metadata) from None
            if failure.retryable and failure.reason not in (Reason.OVERLOADED, Reason.DISK_FULL, Reason.STREAM_FULL):
                transport.move_on(address, failure)
            pause = max(next(delays), failure.retry_delay)
            if not failure.retryable or time.monotonic() + pause >= deadline:
                raise failure.error(maybe_applied) from None
            await on_loop(asyncio.sleep(pause))
            # A stopped process or a blocked loop can extend the pause beyond the lifetime of a request key.
            if time.monotonic() >= deadline:
                raise failure.error(maybe_applied) from None
        if isinstance(request, WaitingRequest):
            # A retry that began the whole wait again would exceed the deadline.
            body = _with_wait(request, began + wait_of(request) - time.monotonic()).SerializeToString()


class _Session:
    def __init__(self, session_id: int) -> None:
        self.id = session_id
        self.next_sequence = 1
        self.unfinished: set[int] = set()

    def lowest(self) -> int:
        return min(self.unfinished) if self.unfinished else self.next_sequence

    def is_exhausted(self) -> bool:
        return self.next_sequence - self.lowest() >= SESSION_WINDOW


class Calls:
    """Executes calls. Its writes without a request key share a session, which is opened with the first one."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._session: _Session | None = None
        self._opening = asyncio.Lock()
        self._process_id = os.getpid()

    def _forget_inherited_session(self) -> None:
        """Two processes in one session would use the same sequences, and get the results of each other's writes."""
        if self._process_id != os.getpid():
            self._process_id, self._session, self._opening = os.getpid(), None, asyncio.Lock()

    async def call(self, request: Message, response_type: type[Response], timeout: float, encoded: bytes = b"") -> Response:
        """Repeats a write while a stream is full. Each attempt gets a new sequence.

        `encoded` has further fields of a write. They are not decoded, which saves three copies of a large batch.
        """
        deadline = time.monotonic() + timeout
        last_start = deadline - min(ANSWER_SECONDS, timeout / 2)
        delays = pauses()
        while True:
            try:
                return await self.call_unless_full(request, response_type, deadline - time.monotonic(), encoded)
            except StreamFullError:
                await on_loop(asyncio.sleep(min(next(delays), last_start - time.monotonic())))
                if time.monotonic() >= last_start:
                    raise

    async def call_unless_full(
        self, request: Message, response_type: type[Response], timeout: float, encoded: bytes = b""
    ) -> Response:
        """Raises StreamFullError without waiting."""
        method = _METHODS.get(request.DESCRIPTOR) if isinstance(request, Message) else None
        if method is None:
            raise invalid("request", "must be the request of a unary call of millstream.v1")
        if getattr(response_type, "DESCRIPTOR", None) is not method.output_type:
            raise invalid("response_type", f"must be {method.output_type.name}")
        deadline = time.monotonic() + timeout
        if method.writes:
            return response_type.FromString(await self._write(request, deadline, encoded))
        return response_type.FromString(await _exchange(self._transport, request, deadline, writes=False))

    async def _write(self, original: Message, deadline: float, encoded: bytes) -> bytes:
        # The caller's message stays unchanged, so that it can be sent again as a new write.
        request = type(original)()
        request.CopyFrom(original)
        identity: RequestIdentity = getattr(request, "request")  # noqa: B009 (Message does not declare the field)
        if identity.key:
            deadline = min(deadline, time.monotonic() + KEY_RETRY_SECONDS_MAX)
            return await _exchange(self._transport, request, deadline, writes=True, has_key=True, encoded=encoded)
        lost = 0
        while True:
            session = await self._usable_session(deadline)
            sequence = session.next_sequence
            identity.session_id, identity.sequence, identity.completed_below = session.id, sequence, session.lowest()
            session.next_sequence += 1
            session.unfinished.add(sequence)
            try:
                return await _exchange(self._transport, request, deadline, writes=True, encoded=encoded)
            except MillstreamError as error:
                if error.reason is not Reason.SESSION_NOT_FOUND:
                    raise
                if self._session is session:
                    self._session = None
                lost += 1
                # Only a refusal proves that no attempt was applied.
                if not isinstance(error, RefusedError) or lost == SESSIONS_LOST_MAX:
                    raise
            finally:
                session.unfinished.remove(sequence)

    async def _usable_session(self, deadline: float) -> _Session:
        self._forget_inherited_session()
        # An exhausted session is not closed, because calls still use it. It expires on the server.
        while self._session is None or self._session.is_exhausted():
            await on_loop(self._open_session(deadline))
        return self._session

    async def _open_session(self, deadline: float) -> None:
        began = time.monotonic()
        try:
            await asyncio.wait_for(self._opening.acquire(), deadline - began)
        except asyncio.TimeoutError:
            message = "the time limit passed while another call opened the session"
            raise UnavailableError(self._transport.with_cause(message, began)) from None
        try:
            if self._session is None or self._session.is_exhausted():
                body = await _exchange(self._transport, session_service_pb2.OpenSessionRequest(), deadline, writes=False)
                self._session = _Session(session_service_pb2.OpenSessionResponse.FromString(body).session_id)
        finally:
            self._opening.release()

    async def close(self, timeout: float) -> None:
        """Closes the session. If that fails, the session expires on the server."""
        self._forget_inherited_session()
        session, self._session = self._session, None
        if session is not None:
            request = session_service_pb2.CloseSessionRequest(session_id=session.id)
            with suppress(MillstreamError):
                await _exchange(self._transport, request, time.monotonic() + min(timeout, CLOSE_SECONDS), writes=False)
