"""The batching producer for asyncio. The blocking producer wraps it."""

import asyncio
import itertools
import logging
import math
import os
import re
import time
import weakref
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter

from . import _convert as convert
from ._calls import ANSWER_SECONDS, REQUEST_BYTES_MAX, Calls
from ._client import AsyncClient
from ._errors import (
    ClosedError,
    InvalidArgumentError,
    OutcomeUnknownError,
    Reason,
    RefusedError,
    StreamFullError,
    UnavailableError,
    encoding,
    is_interrupt,
    refusal,
)
from ._failure import pauses
from ._future import EntryFuture
from ._process import keep
from ._types import EntryId, Fields
from .v1 import batch_service_pb2 as batches
from .v1 import stream_service_pb2 as streams

log = logging.getLogger("millstream")

BATCH_ENTRIES_MAX = 1_000
_OPERATION = re.compile(r"^operations\[\d+\]\.append(\.|: )")

_Result = EntryFuture | asyncio.Future[EntryId]


@dataclass(slots=True)
class _Queued:
    # An encoded BatchRequest with only this entry. Joining such bytes joins their operations.
    request: bytes
    has_key: bool
    result: _Result
    # The size of all entries of the producer up to and including this one.
    end: int = 0


@dataclass(slots=True)
class _Unconfirmed:
    """The entries that are not stored, and whose failure no flush has reported. It outlives its producer."""

    stream: str
    process_id: int
    queue: deque[_Queued]
    failed: int = 0

    def warn(self) -> None:
        if (count := len(self.queue) + self.failed) and self.process_id == os.getpid():
            text = "the producer of the stream %r was not closed; entries that may be lost: %d; close it or its client"
            log.warning(text, self.stream, count)


class AsyncProducer:
    """Appends entries to one stream in the order of `send`, each at most once, also across a failover.

    One batch is in progress at a time, and the entries that arrive meanwhile form the next one. A failed entry does not stop the
    later ones. The user needs the permissions `xadd` and `multi`.

    While the stream is full, the entries wait without a time limit. If the client is closed, or a cancellation,
    KeyboardInterrupt or SystemExit ends the `with` block, they wait for `timeout`, and then fail with StreamFullError.
    """

    def __init__(
        self, client: AsyncClient, stream: str, *, max_entries: int = 10_000, max_bytes: int = 32 << 20, timeout: float = 60.0
    ) -> None:
        """`max_entries` and `max_bytes` limit the entries without a result. `timeout` limits the retries of a batch."""
        self._stream = stream
        self._max_entries = convert.check_count("max_entries", max_entries, 2**31)
        self._max_bytes = convert.check_count("max_bytes", max_bytes, 2**63)
        self._timeout = convert.check_seconds("timeout", timeout)
        # In a session of its own, each batch declares all earlier ones complete. The server then refuses a late attempt of an
        # abandoned batch, which would break the order.
        self._calls = Calls(client._transport)
        self._client, self._tracing = client, client._tracing
        self._closed = False
        # When the wait for room ends, and when all calls end.
        self._room_deadline = self._deadline = math.inf
        self._start_empty()

    def _start_empty(self) -> None:
        # The entries without a result, beginning with those of the batch in progress. Any thread appends, and only the loop
        # removes. There is no lock, because a signal handler that closes the producer can interrupt the thread that holds it.
        self._queue: deque[_Queued] = deque()
        # The `end` of the last entries that were queued and finished. A race of threads miscounts only until its entries finish.
        self._queued_end = self._finished_end = 0
        self._finished = 0
        self._admission = asyncio.Lock()
        # The entries that wait for room. The lock cannot tell, because it is free between a release and the next waiter's turn.
        self._waiters = 0
        self._progress = asyncio.Event()
        self._sender: asyncio.Task[None] | None = None
        self._first_error: Exception | None = None
        self._unconfirmed = _Unconfirmed(self._stream, os.getpid(), self._queue)
        # At the latest when the process exits.
        weakref.finalize(self, self._unconfirmed.warn)
        # This is last, because it lets other threads use the queue.
        self._process_id = os.getpid()

    def _forget_inherited_entries(self) -> None:
        """The parent of a fork appends the entries that it has queued."""
        if self._process_id != os.getpid():
            keep((self._sender, self._admission, self._progress))
            self._start_empty()

    async def __aenter__(self) -> "AsyncProducer":
        return self

    async def __aexit__(self, *exception: object) -> None:
        if not is_interrupt(exception):
            await self.close()
            return
        self._room_deadline = time.monotonic() + self._timeout
        try:
            await self.close()
        except Exception as error:
            log.warning("the interrupted producer of the stream %r has failed entries: %s", self._stream, error)

    async def send(
        self,
        fields: Fields,
        *,
        key: str | None = None,
        producer: str | bytes | None = None,
        idempotency_key: str | bytes | None = None,
    ) -> asyncio.Future[EntryId]:
        """Queues an entry, and waits while the queue is full. Returns the future of its id; cancelling that has no effect.

        `producer` and `idempotency_key` are those of `AsyncClient.append_once`. A repeated entry gets the id of the first one.

        `key` is that of `AsyncClient.append`. An entry with a key takes a call of its own. If that ends with OutcomeUnknownError,
        the entry may still be appended after later ones.
        """
        result: asyncio.Future[EntryId] = asyncio.get_running_loop().create_future()
        queued = self._prepare(fields, key, producer, idempotency_key, result)
        if self._offer(queued, os.getpid()):
            self._start_sender()
        else:
            await self._enqueue(queued)
        return result

    async def flush(self) -> None:
        """Waits for the results of all entries sent before. Raises the first error of an entry since the last flush."""
        self._forget_inherited_entries()
        async with self._admission:
            accepted = self._finished + len(self._queue)
        while self._finished < accepted:
            await self._wait_for_progress()
        error, self._first_error, self._unconfirmed.failed = self._first_error, None, 0
        self._leave_client_if_idle()
        if error is not None:
            raise error

    async def close(self) -> None:
        """Refuses further entries, flushes, and closes the session."""
        self._closed = True
        try:
            await self.flush()
        finally:
            if not self._queue:
                await self._calls.close(self._timeout)

    async def _close_in_time(self) -> None:
        """Closes the producer for its client, which must not wait without end."""
        self._deadline = min(self._deadline, time.monotonic() + self._timeout)
        # An attempt without time for its answer would have an unknown outcome.
        self._room_deadline = min(self._room_deadline, self._deadline - min(ANSWER_SECONDS, self._timeout / 2))
        await self.close()

    def _time_limit(self) -> float:
        return min(self._timeout, self._deadline - time.monotonic())

    def _leave_client_if_idle(self) -> None:
        # In this order, an entry that another thread queues meanwhile is not missed.
        self._client._producers.discard(self)
        if self._queue or self._unconfirmed.failed:
            self._client._producers.add(self)

    def _prepare(
        self, fields: Fields, key: str | None, producer: str | bytes | None, idempotency_key: str | bytes | None, result: _Result
    ) -> _Queued:
        """Any thread may call this."""
        if self._closed:
            raise ClosedError("the producer is closed")
        request = batches.BatchRequest()
        append = request.operations.add().append
        with encoding(stream=self._stream):
            convert.set_append(append, self._stream, fields)
            convert.set_producer(append, producer, idempotency_key)
            if key is not None:
                append.request.key = convert.check_key(key)
        if self._tracing is not None:
            # The entry is sent later, together with those of other traces.
            with self._tracing.produce("create", append):
                pass
        return _Queued(request.SerializeToString(), key is not None, result)

    def _offer(self, queued: _Queued, process_id: int) -> bool:
        """Queues an entry unless it has to wait. Any thread may call this."""
        if process_id != self._process_id or self._waiters or not self._has_room(queued):
            return False
        self._add(queued)
        return True

    async def _enqueue(self, queued: _Queued) -> None:
        self._forget_inherited_entries()
        self._waiters += 1
        try:
            # The lock is fair, so waiting entries keep their order.
            async with self._admission:
                while not self._has_room(queued):
                    await self._wait_for_progress()
                self._add(queued)
        finally:
            self._waiters -= 1
        self._start_sender()

    async def _confirm(self, result: EntryFuture) -> None:
        """Waits until an entry is stored, or raises its error."""
        while not result.done():
            await self._wait_for_progress()
        result.result()

    def _has_room(self, queued: _Queued) -> bool:
        entries, size = len(self._queue), self._queued_end - self._finished_end + len(queued.request)
        return entries == 0 or (entries < self._max_entries and size <= self._max_bytes)

    def _add(self, queued: _Queued) -> None:
        if self._client._closing:
            raise ClosedError("the client is closed")
        queued.end = self._queued_end = self._queued_end + len(queued.request)
        self._queue.append(queued)
        self._client._producers.add(self)

    def _is_sending(self) -> bool:
        """If True, the entries that are in the queue now will be sent. Any thread may call this."""
        return self._sender is not None and not self._sender.done()

    def _start_sender(self) -> None:
        if self._queue and not self._is_sending():
            self._sender = asyncio.create_task(self._send_all())
            self._sender.add_done_callback(self._sender_ended)

    def _sender_ended(self, sender: asyncio.Task[None]) -> None:
        # Another thread can queue an entry between the last look of the task and its end.
        if not sender.cancelled():
            sender.result()
            self._start_sender()

    async def _wait_for_progress(self) -> None:
        # When `asyncio.run` ends or is interrupted, it cancels all tasks.
        self._start_sender()
        self._progress.clear()
        await self._progress.wait()

    async def _send_all(self) -> None:
        """Sends one batch at a time. A session does not order concurrent calls, so a retry or a full stream would mix them."""
        if self._sender is not asyncio.current_task():
            # An eager task factory starts this within `_start_sender`, whose caller would miss its progress.
            await asyncio.sleep(0)
        limit, delays, has_warned = BATCH_ENTRIES_MAX, pauses(), False
        while self._queue:
            batch, before = self._next_batch(limit), self._finished
            try:
                await self._send_batch(batch)
            except asyncio.CancelledError:
                cancelled = OutcomeUnknownError("the task of the producer was cancelled during a call")
                self._finish([cancelled] * (before + len(batch) - self._finished))
                raise
            finished = self._finished - before
            if finished:
                delays = pauses()
            if finished == len(batch):
                limit = min(2 * limit, BATCH_ENTRIES_MAX)
                continue
            # A refused batch also takes space in the log, so the next one is only as large as what had room.
            limit, pause = max(1, finished), next(delays)
            if self._room_deadline <= time.monotonic() + pause:
                message = f"the stream {self._stream!r} stayed full for the timeout of the closing producer"
                self._finish([StreamFullError(message, Reason.STREAM_FULL, {"stream": self._stream})] * len(self._queue))
                return
            if not has_warned:
                log.warning("the stream %r is full; the producer waits", self._stream)
                has_warned = True
            await asyncio.sleep(pause)

    def _next_batch(self, limit: int) -> list[_Queued]:
        batch: list[_Queued] = []
        size = 0
        # An iterator would fail if another thread appends.
        for index in range(min(limit, len(self._queue))):
            queued = self._queue[index]
            size += len(queued.request)
            if batch and size > REQUEST_BYTES_MAX:
                break
            batch.append(queued)
        return batch

    async def _send_batch(self, batch: list[_Queued]) -> None:
        """Finishes the entries before the first one for which the stream has no room."""
        unsent = len(batch)
        for part in _parts(batch):
            outcomes = await self._append_with_key(part[0]) if part[0].has_key else await self._append(part)
            self._finish(outcomes)
            if len(outcomes) < len(part):
                return
            unsent -= len(part)
            if isinstance(error := outcomes[-1], UnavailableError | OutcomeUnknownError):
                # Otherwise an outage would take the whole timeout for each entry with a key.
                message = f"not sent, because an earlier entry failed: {error}"
                self._finish([UnavailableError(message, error.reason, error.metadata)] * unsent)
                return

    def _finish(self, outcomes: Sequence[EntryId | Exception]) -> None:
        """Gives the first entries of the queue their results."""
        for outcome in outcomes:
            queued = self._queue.popleft()
            self._finished, self._finished_end = self._finished + 1, queued.end
            if not isinstance(outcome, EntryId):
                self._unconfirmed.failed += 1
                self._first_error = self._first_error or outcome
            _complete(queued.result, outcome)
        self._leave_client_if_idle()
        self._progress.set()

    async def _append_with_key(self, queued: _Queued) -> list[EntryId | Exception]:
        """Returns the outcome, or none if the stream is full."""
        try:
            append = batches.BatchRequest.FromString(queued.request).operations[0].append
            response = await self._calls.call_unless_full(append, streams.AppendResponse, self._time_limit())
        except StreamFullError:
            return []
        except Exception as error:
            return [error]
        return [convert.from_id(response.id)]

    async def _append(self, batch: list[_Queued]) -> list[EntryId | Exception]:
        """Returns one outcome for each entry before the first one for which the stream has no room."""
        try:
            request = batches.BatchRequest(mode=batches.BATCH_MODE_CONTINUE_ON_ERROR)
            operations = b"".join([queued.request for queued in batch])
            response = await self._calls.call(request, batches.BatchResponse, self._time_limit(), operations)
        except InvalidArgumentError as error:
            if len(batch) == 1:
                return [_of_entry(error)]
            # One malformed entry makes the node refuse the whole batch. Halving finds that entry.
            half = len(batch) // 2
            first = await self._append(batch[:half])
            return first if len(first) < half else first + await self._append(batch[half:])
        except Exception as error:
            return [error] * len(batch)
        if len(response.results) != len(batch):
            return [OutcomeUnknownError("the response does not have one result for each entry")] * len(batch)
        return list(_outcomes(response))


def _parts(batch: list[_Queued]) -> Iterator[list[_Queued]]:
    """Splits a batch into calls. A request key covers a whole call, and a repeated entry would have other neighbours."""
    for has_key, entries in itertools.groupby(batch, attrgetter("has_key")):
        if has_key:
            yield from ([queued] for queued in entries)
        else:
            yield list(entries)


def _outcomes(response: batches.BatchResponse) -> Iterator[EntryId | Exception]:
    for result in response.results:
        if result.HasField("append"):
            yield convert.from_id(result.append.id)
            continue
        reason = next((reason for reason in Reason if reason.value == result.error.reason), Reason.UNSPECIFIED)
        # Nothing in the batch makes room, so no entry after such a refusal was appended.
        if reason is Reason.STREAM_FULL:
            return
        yield _of_entry(refusal(result.error.message, reason, result.error.metadata))


def _of_entry(error: RefusedError) -> RefusedError:
    """Removes the place of an entry in its batch from its error, because the caller knows nothing of batches."""
    error.args = (_OPERATION.sub("", str(error), count=1),)
    error.metadata.pop("operation", None)
    if "field" in error.metadata:
        error.metadata["field"] = _OPERATION.sub("", error.metadata["field"], count=1)
    return error


def _complete(result: _Result, outcome: EntryId | Exception) -> None:
    # The caller can cancel a future of asyncio, and a producer can outlive a loop.
    if not isinstance(result, EntryFuture) and (result.done() or result.get_loop().is_closed()):
        return
    if isinstance(outcome, EntryId):
        result.set_result(outcome)
    else:
        result.set_exception(outcome)
        # `flush` reports errors, so asyncio need not log those that the caller does not retrieve.
        result.exception()
