"""The batching producer for asyncio. The blocking producer wraps it."""

import asyncio
import itertools
import logging
import math
import os
import time
import weakref
from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future
from dataclasses import dataclass

from . import _convert as convert
from ._calls import ANSWER_SECONDS, Calls
from ._client import AsyncClient
from ._errors import (
    ClosedError,
    InvalidArgumentError,
    OutcomeUnknownError,
    Reason,
    StreamFullError,
    UnavailableError,
    encoding,
    is_interrupt,
    refusal,
)
from ._failure import pauses
from ._process import keep
from ._types import EntryId, Fields
from .v1 import batch_service_pb2 as batches
from .v1 import stream_service_pb2 as streams

log = logging.getLogger("millstream")

BATCH_ENTRIES_MAX = 1_000
# Well below the 1 MiB that nginx accepts by default. A larger entry is sent alone.
BATCH_BYTES_MAX = 512 << 10


class _Result(Future[EntryId]):
    """The future of an entry. Only the process that has queued the entry completes it."""

    def __init__(self) -> None:
        super().__init__()
        self._process_id = os.getpid()

    def _check_process(self) -> None:
        if self._process_id != os.getpid() and not self.done():
            raise OutcomeUnknownError("the entry was sent before a fork, and only the parent gets its result")

    def result(self, timeout: float | None = None) -> EntryId:
        self._check_process()
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._check_process()
        return super().exception(timeout)


@dataclass(frozen=True, slots=True)
class _Queued:
    operation: batches.BatchOperation
    size: int
    result: Future[EntryId]

    def key(self) -> str:
        return self.operation.append.request.key


@dataclass(slots=True)
class _Unconfirmed:
    """Counts the entries that are not stored, and whose failure no flush has reported. It outlives its producer."""

    stream: str
    process_id: int
    count: int = 0

    def warn(self) -> None:
        if self.count and self.process_id == os.getpid():
            text = "the producer of the stream %r was not closed; entries that may be lost: %d; close it or its client"
            log.warning(text, self.stream, self.count)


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
        self._process_id = os.getpid()
        self._queue: deque[_Queued] = deque()
        self._bytes = 0
        self._accepted = self._finished = 0
        self._admission = asyncio.Lock()
        self._progress = asyncio.Event()
        self._sender: asyncio.Task[None] | None = None
        self._first_error: Exception | None = None
        self._unconfirmed = _Unconfirmed(self._stream, self._process_id)
        # At the latest when the process exits.
        weakref.finalize(self, self._unconfirmed.warn)

    def _forget_inherited_entries(self) -> None:
        """The parent of a fork appends the entries that it has queued."""
        if self._process_id != os.getpid():
            keep((self._sender, self._admission))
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

    async def send(self, fields: Fields, *, key: str | None = None) -> asyncio.Future[EntryId]:
        """Queues an entry, and waits while the queue is full. Returns the future of its id; cancelling that has no effect.

        `key` is that of `AsyncClient.append`. An entry with a key takes a call of its own. If that ends with OutcomeUnknownError,
        the entry may still be appended after later ones.
        """
        result = asyncio.wrap_future(await self._enqueue(fields, key))
        # `flush` reports errors, so asyncio need not log those that the caller does not retrieve.
        result.add_done_callback(lambda done: done.cancelled() or done.exception())
        return result

    async def flush(self) -> None:
        """Waits for the results of all entries sent before. Raises the first error of an entry since the last flush."""
        self._forget_inherited_entries()
        async with self._admission:
            accepted = self._accepted
        while self._finished < accepted:
            await self._wait_for_progress()
        # Lets the futures of `send` receive their results.
        await asyncio.sleep(0)
        error, self._first_error = self._first_error, None
        self._set_unconfirmed(self._accepted - self._finished)
        if error is not None:
            raise error

    async def close(self) -> None:
        """Refuses further entries, flushes, and closes the session."""
        self._closed = True
        try:
            await self.flush()
        finally:
            if self._finished == self._accepted:
                await self._calls.close(self._timeout)

    async def _close_in_time(self) -> None:
        """Closes the producer for its client, which must not wait without end."""
        self._deadline = min(self._deadline, time.monotonic() + self._timeout)
        # An attempt without time for its answer would have an unknown outcome.
        self._room_deadline = min(self._room_deadline, self._deadline - min(ANSWER_SECONDS, self._timeout / 2))
        await self.close()

    def _time_limit(self) -> float:
        return min(self._timeout, self._deadline - time.monotonic())

    def _set_unconfirmed(self, count: int) -> None:
        self._unconfirmed.count = count
        if count:
            self._client._producers.add(self)
        else:
            self._client._producers.discard(self)

    async def _enqueue(self, fields: Fields, key: str | None) -> Future[EntryId]:
        if self._closed:
            raise ClosedError("the producer is closed")
        self._forget_inherited_entries()
        with encoding():
            append = convert.to_append(self._stream, fields)
            if key is not None:
                append.request.key = convert.check_key(key)
        if self._tracing is not None:
            # The entry is sent later, together with those of other traces.
            with self._tracing.produce("create", append):
                pass
        operation = batches.BatchOperation(append=append)
        queued = _Queued(operation, operation.ByteSize(), _Result())
        # A running future cannot be cancelled.
        queued.result.set_running_or_notify_cancel()
        # The lock is fair, so waiting entries keep their order.
        async with self._admission:
            while not self._has_room(queued.size):
                await self._wait_for_progress()
            if self._client._closing:
                raise ClosedError("the client is closed")
            self._queue.append(queued)
            self._accepted += 1
            self._set_unconfirmed(self._unconfirmed.count + 1)
            self._bytes += queued.size
        self._start_sender()
        return queued.result

    def _start_sender(self) -> None:
        if self._sender is None or self._sender.done():
            self._sender = asyncio.create_task(self._send_all())

    def _has_room(self, size: int) -> bool:
        entries = self._accepted - self._finished
        return entries == 0 or (entries < self._max_entries and self._bytes + size <= self._max_bytes)

    async def _wait_for_progress(self) -> None:
        # When `asyncio.run` ends or is interrupted, it cancels all tasks.
        self._start_sender()
        self._progress.clear()
        await self._progress.wait()

    async def _send_all(self) -> None:
        limit, delays, has_warned = BATCH_ENTRIES_MAX, pauses(), False
        while self._queue:
            batch = self._take_batch(limit)
            try:
                refused = await self._send_batch(batch)
            except asyncio.CancelledError:
                rest = [queued for queued in batch if not queued.result.done()]
                self._finish(rest, [OutcomeUnknownError("the task of the producer was cancelled during a call")] * len(rest))
                raise
            finished = len(batch) - len(refused)
            if finished:
                delays = pauses()
            # A refused batch also takes space in the log, so the next one is only as large as what had room.
            limit = max(1, finished) if refused else min(2 * limit, BATCH_ENTRIES_MAX)
            if refused:
                self._queue.extendleft(reversed(refused))
                pause = next(delays)
                if self._room_deadline <= time.monotonic() + pause:
                    rest = list(self._queue)
                    self._queue.clear()
                    message = f"the stream {self._stream!r} stayed full for the timeout of the closing producer"
                    full = StreamFullError(message, Reason.STREAM_FULL, {"stream": self._stream})
                    self._finish(rest, [full] * len(rest))
                    return
                if not has_warned:
                    log.warning("the stream %r is full; the producer waits", self._stream)
                    has_warned = True
                await asyncio.sleep(pause)

    def _take_batch(self, limit: int) -> list[_Queued]:
        batch = [self._queue.popleft()]
        size = batch[0].size
        while self._queue and len(batch) < limit and size + self._queue[0].size <= BATCH_BYTES_MAX:
            batch.append(self._queue.popleft())
            size += batch[-1].size
        return batch

    async def _send_batch(self, batch: list[_Queued]) -> list[_Queued]:
        """Returns the entries from the first one on for which the stream had no room. The others get their results."""
        parts = _parts(batch)
        for part in parts:
            outcomes = await self._append_with_key(part[0]) if part[0].key() else await self._append(part)
            self._finish(part[: len(outcomes)], outcomes)
            if len(outcomes) < len(part):
                return list(itertools.chain(part[len(outcomes) :], *parts))
            if isinstance(error := outcomes[-1], UnavailableError | OutcomeUnknownError):
                # Otherwise an outage would take the whole timeout for each entry with a key.
                rest = list(itertools.chain.from_iterable(parts))
                unsent = UnavailableError(f"not sent, because an earlier entry failed: {error}", error.reason, error.metadata)
                self._finish(rest, [unsent] * len(rest))
        return []

    def _finish(self, entries: list[_Queued], outcomes: list[EntryId | Exception]) -> None:
        for queued, outcome in zip(entries, outcomes, strict=True):
            if isinstance(outcome, EntryId):
                self._set_unconfirmed(self._unconfirmed.count - 1)
                queued.result.set_result(outcome)
            else:
                queued.result.set_exception(outcome)
                self._first_error = self._first_error or outcome
            self._bytes -= queued.size
        self._finished += len(entries)
        self._progress.set()

    async def _append_with_key(self, queued: _Queued) -> list[EntryId | Exception]:
        """Returns the outcome, or none if the stream is full."""
        try:
            response = await self._calls.call_unless_full(queued.operation.append, streams.AppendResponse, self._time_limit())
        except StreamFullError:
            return []
        except Exception as error:
            return [error]
        return [convert.from_id(response.id)]

    async def _append(self, batch: list[_Queued]) -> list[EntryId | Exception]:
        """Returns one outcome for each entry before the first one for which the stream has no room."""
        operations = [queued.operation for queued in batch]
        request = batches.BatchRequest(operations=operations, mode=batches.BATCH_MODE_CONTINUE_ON_ERROR)
        try:
            response = await self._calls.call(request, batches.BatchResponse, self._time_limit())
        except InvalidArgumentError as error:
            if len(batch) == 1:
                return [error]
            # One malformed entry makes the node refuse the whole batch. Halving finds that entry.
            half = len(batch) // 2
            first = await self._append(batch[:half])
            return first if len(first) < half else first + await self._append(batch[half:])
        except Exception as error:
            return [error] * len(batch)
        if len(response.results) != len(batch):
            return [OutcomeUnknownError("the response does not have one result for each entry")] * len(batch)
        # Nothing in the batch makes room, so no entry after such a refusal was appended.
        results = itertools.takewhile(lambda result: result.error.reason != Reason.STREAM_FULL.value, response.results)
        return [_outcome(result) for result in results]


def _parts(batch: list[_Queued]) -> Iterator[list[_Queued]]:
    """Splits a batch into calls. A request key covers a whole call, and a repeated entry would have other neighbours.

    The idempotency keys of the stream would fit into a batch. But by default it keeps them for a shorter time, and at most
    10,000, so that it recognises no entry of a longer sequence that is repeated.
    """
    for key, entries in itertools.groupby(batch, _Queued.key):
        if key:
            yield from ([queued] for queued in entries)
        else:
            yield list(entries)


def _outcome(result: batches.BatchResult) -> EntryId | Exception:
    if result.HasField("append"):
        return convert.from_id(result.append.id)
    reason = next((reason for reason in Reason if reason.value == result.error.reason), Reason.UNSPECIFIED)
    return refusal(result.error.message, reason, result.error.metadata)
