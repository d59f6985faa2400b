"""The consumer for asyncio. The blocking consumer wraps it."""

import asyncio
import inspect
import logging
import os
import secrets
import socket
import time
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, TypeGuard, overload

from . import _convert as convert
from ._batch import Batch
from ._client import AsyncClient
from ._errors import AccessDeniedError, ClosedError, DecodeError, OutcomeUnknownError, Reason, UnavailableError, encoding, invalid
from ._failure import Failure, needs_newer_nodes, pauses
from ._handler import Reject, Retry, Wait, blocking_handler, is_error, reason_of, returns_only_constants
from ._result import describe, problem_of, store, was_stored_before
from ._sharing import SharedCalls
from ._transport import Stream
from ._types import Action, Delivery, Outcomes, Settlement
from ._window import ENTRIES_MAX, Window
from .v1 import delivery_service_pb2 as pb

log = logging.getLogger("millstream")

PATH = "/millstream.v1.DeliveryService/Consume"
# With the longest reasons, a message stays below the 4 MiB that a node accepts.
MESSAGE_SETTLEMENTS_MAX = 1_000
# The most entries for one call of a handler, and the longest time for which the first of them waits for the others.
BULK_MAX = 1_000
GATHER_SECONDS = 0.05
# The longest time for which an acknowledgement waits for others. A message costs as much as several fast handlers.
JOIN_SECONDS = 0.005
# If an entry has waited this long for a handler, the window returns to its base, and the entries beyond that go to others.
WAIT_SECONDS = 0.2
# If no handler has started for this time, the entries that wait go to other consumers.
STALL_SECONDS = 2.0
# The pause between two reports of a consumer that cannot connect, and the longest one between two attempts.
REPORT_SECONDS = 8.0
CLOSE_SECONDS = 1.0

# Entries without a handler, with the times of their arrival.
_Waiting = deque[tuple[Delivery, float]]


def _mark_cancelled(delivery: Delivery) -> None:
    # A delivery is frozen for handlers, but this is the only way to reach one that runs in a thread.
    convert.set_cancelled(delivery, True)


def _default_name() -> str:
    return f"{socket.gethostname()}-{os.getpid()}-{secrets.token_hex(3)}"


def _open_outcomes(deliveries: list[Delivery]) -> Outcomes:
    outcomes = Outcomes()
    for delivery in deliveries:
        convert.set_outcomes(delivery, outcomes)
    return outcomes


@dataclass(slots=True)
class _Place:
    """What the task of a handler works on. That of a blocking handler can go on to further entries."""

    deliveries: list[Delivery]
    outcomes: Outcomes
    started_at: float
    # The entries are a half of an earlier call.
    is_half: bool
    # After a failure, or a wait that holds a tenant.
    shrinks_window: bool = False
    time_limit: asyncio.TimerHandle | None = None


class AsyncConsumer:
    """Passes the entries of a group to a handler, and extends their leases until the handler ends.

    If the handler returns, the entry is acknowledged. If it raises an exception, the delivery fails with the type and the text
    of the exception, and the group's policy decides about a retry. An entry can be processed again if its lease expires, for
    example during a long outage. A handler must not block the event loop, which extends the leases.

    If the handler returns a `Batch`, its entries are stored atomically with the acknowledgement. Returning an exception
    is like raising it. Other values are ignored.

    With `bulk`, the handler gets a list of entries, and `Delivery.fail` gives one of them its own outcome. A Retry or Wait that
    it raises applies to all. After any other exception, a timeout or a refused Batch, it is called again with each half of the
    list, down to single entries. So it can see an entry several times in one delivery.
    """

    @overload
    def __init__(
        self,
        client: AsyncClient,
        stream: str,
        group: str,
        handler: Callable[[Delivery], Awaitable[object]],
        *,
        bulk: None = None,
        name: str | None = None,
        concurrency: int = 1,
        max_entries: int | None = None,
        max_bytes: int = 16 << 20,
        grace: float = 30.0,
        handler_timeout: float | None = None,
    ) -> None: ...

    @overload
    def __init__(
        self,
        client: AsyncClient,
        stream: str,
        group: str,
        handler: Callable[[list[Delivery]], Awaitable[object]],
        *,
        bulk: int,
        name: str | None = None,
        concurrency: int = 1,
        max_entries: int | None = None,
        max_bytes: int = 16 << 20,
        grace: float = 30.0,
        handler_timeout: float | None = None,
    ) -> None: ...

    def __init__(
        self,
        client: AsyncClient,
        stream: str,
        group: str,
        handler: Callable[[Delivery], Awaitable[object]] | Callable[[list[Delivery]], Awaitable[object]],
        *,
        bulk: int | None = None,
        name: str | None = None,
        concurrency: int = 1,
        max_entries: int | None = None,
        max_bytes: int = 16 << 20,
        grace: float = 30.0,
        handler_timeout: float | None = None,
    ) -> None:
        """The group needs a policy with a lease, which `declare_queue` gives it. The default `name` is unique and contains the
        host name and process id. A consumer with such a name is deleted when it stops.

        `concurrency` handlers run at a time. `max_entries` and `max_bytes` limit the entries that the consumer holds, including
        those that wait for a handler. By default it holds twice `concurrency`, and more while its handlers are fast.
        Handlers get `grace` seconds after `stop`.

        After `handler_timeout` seconds, the delivery fails, its handler is cancelled, and another one takes its place.

        `bulk` is the most entries for one call of the handler, 1 to 1,000. A call starts with fewer 50 ms after the first has
        arrived. `concurrency` and `handler_timeout` apply to calls, and the consumer holds `bulk` times as many entries.
        """
        if not callable(handler):
            raise invalid("handler", "must be callable")
        if returns_only_constants(handler):
            raise blocking_handler()
        self.name = _default_name() if name is None else name
        # The process for which the default name was made.
        self._named_in = os.getpid() if name is None else None
        self._client, self._tracing = client, client._tracing
        self._transport, self._timeout = client._transport, client.options.timeout
        self._handler: Callable[[Any], Awaitable[object]] = handler
        if isinstance(bulk, bool):
            raise invalid("bulk", "must be the number of entries for one call")
        self._is_bulk = bulk is not None
        self._call_entries = 1 if bulk is None else convert.check_count("bulk", bulk, BULK_MAX)
        self._concurrency = convert.check_count("concurrency", concurrency, ENTRIES_MAX)
        self._grace = convert.check_seconds("grace", grace, allow_zero=True)
        self._handler_timeout = None if handler_timeout is None else convert.check_seconds("handler_timeout", handler_timeout)
        if max_entries is not None:
            convert.check_count("max_entries", max_entries, ENTRIES_MAX)
        self._window = Window(concurrency, max_entries, self._call_entries)
        with encoding(stream=stream, group=group, name=name):
            self._start = pb.ConsumeStart(
                stream=stream,
                group=group,
                consumer=self.name,
                max_entries=self._window.base,
                max_bytes=convert.check_count("max_bytes", max_bytes, 2**63),
                extends_leases=True,
                delete_consumer=name is None,
            )
        self._has_run = self._closing = False
        self._loop: asyncio.AbstractEventLoop
        self._fatal: Exception | None = None
        self._stopping = asyncio.Event()
        # Set when the state that a shutdown waits for may have changed.
        self._changed = asyncio.Event()
        self._waiting: _Waiting = deque()
        # The halves of calls that have failed. They start first, and only a stop releases them: at the node, the entries would
        # join others again, and the bad one might never be found.
        self._halves: deque[_Waiting] = deque()
        self._gathering: asyncio.TimerHandle | None = None
        # The size of the last message with entries, divided by their number.
        self._entry_bytes = 0.0
        self._running: dict[asyncio.Task[None], _Place] = {}
        # Handlers that were cancelled and have not ended. They take no place, and their results are ignored.
        self._abandoned: set[asyncio.Task[None]] = set()
        # The most unsettled entries, which are fewer than the window while the handlers are slow, and what the node was told.
        self._limit = self._sent_limit = self._window.size
        # The window is closed until a node confirms the release of its surplus. Later entries would overtake the released ones.
        self._is_shrinking = False
        # When a handler has last started, or entries have begun to wait.
        self._progress_at = 0.0
        self._stall_check: asyncio.TimerHandle | None = None
        self._wait_check: asyncio.TimerHandle | None = None
        self._next_report: asyncio.TimerHandle | None = None
        self._connection_problem = ""
        # The next three are indexed by token. The consumer extends the leases of the deliveries in `_held`.
        self._held: dict[int, Delivery] = {}
        self._unconfirmed: dict[int, Settlement] = {}
        self._storing: dict[int, asyncio.Task[None]] = {}
        self._shared_calls = SharedCalls(client)
        self._lease = 0.0
        self._extension: asyncio.TimerHandle | None = None
        # The state of the current call. `_call` is set from `started` on.
        self._call: Stream | None = None
        self._unsent: list[Settlement] = []
        self._sending: asyncio.Handle | None = None
        self._extending: set[int] = set()
        self._drained = False
        self._heartbeat: asyncio.TimerHandle | None = None

    def _name_in_this_process(self) -> str:
        """Returns the name. Each child of a fork gets a default name of its own."""
        if self._named_in not in (None, os.getpid()):
            self._named_in = os.getpid()
            self.name = self._start.consumer = _default_name()
        return self.name

    async def run(self) -> None:
        """Consumes until `stop`, and reconnects without a time limit. Cancelling it cancels the handlers.

        Raises UnavailableError if the first connection fails for `Options.timeout`, RefusedError if a node refuses the call
        (as after the deletion of the group), and OutcomeUnknownError if results are still unconfirmed that long after a stop.
        If the handler returns something that cannot be awaited, this releases the entry, stops, and raises InvalidArgumentError.
        It does the same for a generator, a list of batches, or a Batch of another copy of the package, and with
        AccessDeniedError if the user may not store a Batch. A node that is too old for a Batch also stops the consumer.
        """
        if self._has_run:
            raise ClosedError("a consumer runs only once")
        self._has_run, self._loop = True, asyncio.get_running_loop()
        self._name_in_this_process()
        connection, stopping = asyncio.create_task(self._stay_connected()), asyncio.create_task(self._stopping.wait())
        connection.add_done_callback(lambda _: self._changed.set())
        try:
            self._client._consumers.add(self)
            if self._client._closing:
                self._stop_for_close()
            await asyncio.wait([connection, stopping], return_when=asyncio.FIRST_COMPLETED)
            self.stop()
            stopped_at = time.monotonic()
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._wait_for_handlers(), self._grace)
            self._abandon_handlers()
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._wait_until_settled(connection), self._timeout)
            if self._fatal is not None:
                raise self._fatal
            if connection.done():
                connection.result()
            settlements = sum(settlement.action is not Action.RELEASE for settlement in self._unconfirmed.values())
            if unconfirmed := settlements + len(self._storing):
                message = f"no node confirmed the results of {unconfirmed} deliveries"
                raise OutcomeUnknownError(self._transport.with_cause(message, stopped_at))
        finally:
            self._client._consumers.discard(self)
            try:
                await self._close(connection)
            finally:
                tasks = [connection, stopping, *set(self._storing.values()), *self._shared_calls.tasks]
                for task in tasks:
                    task.cancel()
                await asyncio.gather(*tasks, return_exceptions=True)

    async def _close(self, connection: asyncio.Task[None]) -> None:
        """Lets the node end the call. After a cancelled call, it would keep the consumer, and could miss the last releases."""
        self.stop()
        self._abandon_handlers()
        self._closing = True
        if self._call is not None:
            self._send_settlements()
            self._call.finish()
            await asyncio.wait([connection], timeout=CLOSE_SECONDS)

    def stop(self) -> None:
        """Starts a shutdown: waiting entries are released, running handlers finish, and `run` returns.

        Handlers that exceed `grace` are cancelled, and their entries released. Call this in the thread of the event loop.
        """
        if not self._stopping.is_set():
            self._stopping.set()
            self._send(pb.ConsumeRequest(drain=True))
            while self._halves:
                self._release(self._halves.popleft())
            self._release(self._waiting)

    def _stop_for_close(self) -> None:
        """Ends the consumer when its client begins to close, because its handlers can no longer use producers."""
        # The child of a fork has another loop, and must not touch the call of its parent.
        if self._loop is asyncio.get_running_loop() and not self._stopping.is_set():
            self._fatal = ClosedError("the client is closed")
            self.stop()

    def _stop_with(self, error: Exception, deliveries: list[Delivery]) -> None:
        """Ends the consumer for a fault that is not the entry's. Failing the delivery would make each entry a dead letter."""
        self._fatal = self._fatal or error
        self.stop()
        self._settle(deliveries, Action.RELEASE)

    async def _wait_for_handlers(self) -> None:
        """Does not wait for a handler that has exceeded its time limit, because its thread may never end."""
        while self._running:
            self._changed.clear()
            await self._changed.wait()

    async def _wait_until_settled(self, connection: asyncio.Task[None]) -> None:
        while not connection.done() and (self._unconfirmed or self._storing or (self._call is not None and not self._drained)):
            self._changed.clear()
            await self._changed.wait()

    def _abandon_handlers(self) -> None:
        # Like a settlement, a batch outlasts `grace`.
        storing = set(self._storing.values())
        unfinished = [task for task in self._running if task not in storing and not task.done()]
        if unfinished:
            log.warning("%d handlers did not finish; their entries are released", len(unfinished))
        for task in unfinished:
            self._settle(self._abandon(task).deliveries, Action.RELEASE)

    def _abandon(self, task: asyncio.Task[None]) -> _Place:
        place = self._running.pop(task)
        self._abandoned.add(task)
        for delivery in place.deliveries:
            _mark_cancelled(delivery)
        task.cancel()
        return place

    async def _stay_connected(self) -> None:
        began = time.monotonic()
        first_deadline: float | None = began + self._timeout
        delays = pauses()
        cause: str | None = None
        # False from a follower's refusal until a call has worked, so that a follower serves if the leader cannot be reached.
        seeks_leader, is_redirected = True, False
        try:
            while True:
                address = self._transport.address
                call = self._transport.stream(address, PATH, seeks_leader=seeks_leader)
                try:
                    await self._serve(call, self._timeout if first_deadline is None else first_deadline - time.monotonic())
                except Failure as failure:
                    if self._closing:
                        return
                    if failure.repeats_at_once:
                        continue
                    if seeks_leader and self._call is None and failure.reason is Reason.NOT_LEADER:
                        seeks_leader, is_redirected = False, True
                        self._transport.move_on(address, failure)
                        continue
                    if is_redirected and first_deadline is not None:
                        # A silent leader must not use up the time of the follower that would have served.
                        first_deadline, is_redirected = time.monotonic() + self._timeout, False
                    is_missing = failure.reason in (Reason.STREAM_NOT_FOUND, Reason.GROUP_NOT_FOUND)
                    if is_missing or "needs a policy with a lease" in str(failure):
                        failure.add_hint(f"call declare_queue({self._start.stream!r}, {self._start.group!r}) first")
                    if self._call is not None:
                        first_deadline, delays, began, cause, seeks_leader = None, pauses(), time.monotonic(), None, True
                    if failure.reason is not Reason.UNSPECIFIED:
                        cause = failure.lasting_cause()
                    elif cause and failure.retryable:
                        failure.add_hint(cause)
                    self._transport.add_cause(failure, began)
                    pause = max(next(delays), min(failure.retry_delay, REPORT_SECONDS))
                    if not failure.retryable or (first_deadline is not None and time.monotonic() + pause >= first_deadline):
                        raise failure.error(maybe_applied=False) from None
                    self._report(failure)
                    self._transport.move_on(address, failure)
                finally:
                    call.cancel()
                    self._forget_call()
                await asyncio.sleep(pause)
        finally:
            self._end_reports()

    def _report(self, failure: Failure) -> None:
        if self._call is not None:
            log.warning("reconnecting after: %s", failure)
            return
        self._connection_problem = str(failure)
        if self._next_report is None:
            self._report_at_intervals()

    def _report_at_intervals(self) -> None:
        log.warning("the consumer cannot connect, and keeps trying: %s", self._connection_problem)
        self._next_report = self._loop.call_later(REPORT_SECONDS, self._report_at_intervals)

    def _end_reports(self) -> None:
        if self._next_report is not None:
            self._next_report.cancel()
            self._next_report = None

    async def _serve(self, call: Stream, timeout: float) -> None:
        """Processes the responses of one call until it fails. The first one must arrive within `timeout`."""
        call.send(pb.ConsumeRequest(start=self._start).SerializeToString())
        # A node can answer pings without serving calls. The cancelled call raises a retryable failure.
        time_limit = self._loop.call_later(timeout, call.cancel)
        try:
            message = await call.receive()
        finally:
            time_limit.cancel()
        while True:
            response = pb.ConsumeResponse.FromString(message)
            match response.WhichOneof("message"):
                case "started":
                    self._resume(call, response.started)
                case "entries":
                    self._entry_bytes = len(message) / max(1, len(response.entries.entries))
                    self._accept(response.entries)
                case "settled":
                    for result in response.settled.results:
                        self._confirm(result)
                    self._reopen_if_released()
                case "heartbeat":
                    self._set_lease(response.heartbeat.lease_ms / 1000)
                case "cancelled":
                    self._cancel(response.cancelled)
                case "drained":
                    self._drained = True
            self._changed.set()
            message = await call.receive()

    def _resume(self, call: Stream, started: pb.ConsumeStarted) -> None:
        self._call, self._lease = call, started.lease_ms / 1000
        self._end_reports()
        self._send_heartbeats(started.heartbeat_ms / 1000)
        self._sent_limit = self._start.max_entries
        self._resize(self._limit)
        if self._stopping.is_set():
            self._send(pb.ConsumeRequest(drain=True))
        # The token makes a repeated settlement harmless.
        self._queue(list(self._unconfirmed.values()))
        self._extend_leases()

    def _send_heartbeats(self, interval: float) -> None:
        self._send(pb.ConsumeRequest(heartbeat=True))
        # The node delivers nothing to a worker that has been silent for most of a lease, and results are not sent on this call.
        self._heartbeat = self._loop.call_later(min(interval, self._lease / 3), self._send_heartbeats, interval)

    def _forget_call(self) -> None:
        self._call, self._drained = None, False
        self._unsent.clear()
        self._extending.clear()
        for timer in (self._extension, self._heartbeat, self._stall_check, self._wait_check, self._gathering, self._sending):
            if timer is not None:
                timer.cancel()
        self._heartbeat = self._stall_check = self._wait_check = self._gathering = self._sending = None
        # The next call has an empty window, so waiting entries would accumulate. Their leases may also expire meanwhile.
        self._release(self._waiting)
        self._changed.set()

    def _accept(self, message: pb.LeasedEntries) -> None:
        now = time.monotonic()
        if not self._waiting:
            self._progress_at = now
        deliveries = list(map(convert.from_delivery, message.entries))
        for delivery in deliveries:
            self._held[delivery.token] = delivery
        if self._is_shrinking or self._stopping.is_set():
            self._settle(deliveries, Action.RELEASE)
        else:
            self._waiting += [(delivery, now) for delivery in deliveries]
        # A crash uses up a delivery of each entry that waits, and for a retry that may be the last one.
        if any(delivery.delivery_count > 1 for delivery in deliveries):
            self._return_to_base()
        self._set_lease(message.lease_ms / 1000)
        self._start_handlers()

    def _set_lease(self, lease: float) -> None:
        if lease != self._lease:
            self._lease = lease
            self._extend_leases()

    def _confirm(self, result: pb.SettlementResult) -> None:
        if result.action != pb.SETTLE_ACTION_EXTEND:
            self._unconfirmed.pop(result.token, None)
            if not result.accepted:
                log.info("entry %s was settled before, or its lease had expired", convert.from_id(result.id))
            return
        self._extending.discard(result.token)
        # An extension is also refused if the batch of a Batch has overtaken it.
        if not result.accepted and (delivery := self._held.pop(result.token, None)) and result.token not in self._storing:
            _mark_cancelled(delivery)
            log.warning("the lease of %s is lost; it may be processed again", describe(self._start, delivery))

    def _cancel(self, message: pb.CancelledEntries) -> None:
        ids = {convert.from_id(cancelled) for cancelled in message.ids}
        # The batch of a Batch may have removed the entry, and its reply tells.
        for delivery in [it for it in self._held.values() if it.id in ids and it.token not in self._storing]:
            del self._held[delivery.token]
            _mark_cancelled(delivery)
            log.warning("%s was cancelled", describe(self._start, delivery))

    def _start_handlers(self) -> None:
        while len(self._running) < self._concurrency and not self._stopping.is_set():
            source = self._halves.popleft() if self._halves else self._waiting
            is_half = source is not self._waiting
            if not is_half and len(source) < self._call_entries and (not source or self._waits_for_more()):
                break
            deliveries: list[Delivery] = []
            while source and len(deliveries) < self._call_entries:
                delivery, _ = source.popleft()
                if delivery.token in self._held:
                    deliveries.append(delivery)
                else:
                    # The lease is lost. This only frees the entry's place in the window.
                    self._settle([delivery], Action.RELEASE)
            if deliveries:
                self._progress_at = time.monotonic()
                place = _Place(deliveries, _open_outcomes(deliveries), self._progress_at, is_half)
                task = self._loop.create_task(self._handle(place) if self._tracing is None else self._handle_in_span(place))
                self._running[task] = place
                task.add_done_callback(self._handler_ended)
        self._watch_waiting()

    def _waits_for_more(self) -> bool:
        """Tells whether further entries may still join the next call. If so, a timer starts that call without them."""
        # The bytes are estimated, because counting them would cost time for each entry.
        is_window_full = self._sent_limit <= len(self._held) or self._start.max_bytes <= len(self._held) * self._entry_bytes
        rest = self._waiting[0][1] + GATHER_SECONDS - time.monotonic()
        if is_window_full or rest <= 0:
            return False
        self._gathering = self._gathering or self._loop.call_later(rest, self._end_gathering)
        return True

    def _end_gathering(self) -> None:
        self._gathering = None
        self._start_handlers()

    def _take_next(self, task: asyncio.Task[None]) -> Delivery | None:
        """Acknowledges the entry of a blocking handler, and gives its place to the next one, which the same thread handles.

        That thread calls this with the turn of the loop. If the result is None, nothing has changed, and the task goes on.
        """
        place = self._running.get(task)
        # The loop is not woken. It notices new timers when it sends the acknowledgements that this one joins.
        joins_others = isinstance(self._sending, asyncio.TimerHandle) and len(self._unsent) + 1 < len(self._waiting)
        if place is None or place.outcomes or not joins_others or self._waiting[0][0].token not in self._held:
            return None
        now = time.monotonic()
        place.outcomes.is_closed = True
        self._settle(place.deliveries, Action.ACK)
        self._adapt_window(place, now - place.started_at)
        delivery, _ = self._waiting.popleft()
        place.deliveries = [delivery]
        place.outcomes = _open_outcomes(place.deliveries)
        place.started_at = self._progress_at = now
        self._limit_time(task, place)
        self._watch_waiting()
        return delivery

    def _watch_waiting(self) -> None:
        if self._stall_check is None and self._waiting:
            self._check_stall()
        if self._wait_check is None:
            self._check_wait()

    def _check_wait(self) -> None:
        """Undoes the growth of the window if an entry waits too long."""
        self._wait_check = None
        if self._call is None or not self._waiting or not self._exceeds_base():
            return
        rest = self._waiting[0][1] + WAIT_SECONDS - time.monotonic()
        if rest > 0:
            self._wait_check = self._loop.call_later(rest, self._check_wait)
        else:
            self._return_to_base()

    def _exceeds_base(self) -> bool:
        # Entries of a larger window can also remain, or arrive, after it has shrunk.
        return not self._window.is_fixed and self._window.base < max(self._window.size, len(self._waiting))

    def _return_to_base(self) -> None:
        if self._exceeds_base():
            self._shrink(self._window.base)
        self._window.reset()

    def _shrink(self, limit: int) -> None:
        """Lowers the limit, and releases the entries that wait beyond it."""
        started = sum(len(place.deliveries) for place in self._running.values()) + sum(map(len, self._halves))
        places, waiting, self._waiting = limit - started, self._waiting, deque()
        for delivery, arrived_at in waiting:
            # A lost entry takes no place at the node, which would at once deliver again what is released in its stead.
            if len(self._waiting) < places and delivery.token in self._held:
                self._waiting.append((delivery, arrived_at))
            else:
                self._is_shrinking = True
                self._settle([delivery], Action.RELEASE)
        # This is sent before the releases, or the node would deliver those entries to this consumer again.
        self._resize(min(self._limit, limit))

    def _reopen_if_released(self) -> None:
        if self._is_shrinking and all(settlement.action is not Action.RELEASE for settlement in self._unconfirmed.values()):
            self._is_shrinking = False
            self._resize(self._limit)

    def _check_stall(self) -> None:
        """Gives the entries that wait behind slow handlers to other consumers."""
        self._stall_check = None
        if not self._waiting or self._call is None:
            return
        rest = self._progress_at + STALL_SECONDS - time.monotonic()
        if rest > 0:
            self._stall_check = self._loop.call_later(rest, self._check_stall)
        else:
            self._shrink(0)

    def _resize(self, limit: int) -> None:
        self._limit, effective = limit, 0 if self._is_shrinking else limit
        if effective != self._sent_limit:
            self._sent_limit = effective
            self._send(pb.ConsumeRequest(max_entries=effective))

    def _handler_ended(self, task: asyncio.Task[None]) -> None:
        if (place := self._running.pop(task, None)) is None:
            self._abandoned.discard(task)
        else:
            self._use_free_place(place, time.monotonic() - place.started_at)

    def _use_free_place(self, place: _Place, handler_seconds: float) -> None:
        self._changed.set()
        self._adapt_window(place, handler_seconds)
        self._start_handlers()

    def _adapt_window(self, place: _Place, handler_seconds: float) -> None:
        if place.shrinks_window:
            # Failures are often fast, and a circuit breaker cannot hold back the entries that a consumer already has.
            self._return_to_base()
        elif place.deliveries[0].delivery_count == 1:
            # If retries grew the window, the next ones would shrink it again.
            self._window.record(handler_seconds, len(place.deliveries))
        size = self._window.size
        self._resize(size if handler_seconds < STALL_SECONDS else min(size, self._concurrency * self._call_entries))

    def _limit_time(self, task: asyncio.Task[None], place: _Place) -> None:
        if place.time_limit is not None:
            place.time_limit.cancel()
        if self._handler_timeout is not None:
            place.time_limit = self._loop.call_later(self._handler_timeout, self._time_out, task, self._handler_timeout)

    def _time_out(self, task: asyncio.Task[None], limit: float) -> None:
        if task not in self._running:
            return
        # Python cannot end these, so their number must not grow unnoticed.
        hung = f"; {len(self._abandoned)} earlier handlers still run after their cancellation" if self._abandoned else ""
        place = self._abandon(task)
        place.shrinks_window = True
        reason = f"the handler exceeded its time limit of {limit:g} s"
        if len(place.deliveries) > 1:
            self._split(place, reason + hung)
        else:
            count, entry = place.deliveries[0].delivery_count, describe(self._start, *place.deliveries)
            log.warning("delivery %d of %s failed: %s%s", count, entry, reason, hung)
            self._settle(place.deliveries, Action.FAIL, reason)
        self._use_free_place(place, limit)

    async def _handle_in_span(self, place: _Place) -> None:
        assert self._tracing is not None
        with self._tracing.process(self._start, place.deliveries, self._is_bulk):
            await self._handle(place)

    async def _handle(self, place: _Place) -> None:
        task = asyncio.current_task(self._loop)
        assert task is not None
        if task not in self._running:
            # An eager task factory starts this before `_start_handlers` has the task.
            await asyncio.sleep(0)
        self._limit_time(task, place)
        try:
            # The handler may change its list.
            result: object = self._handler(place.deliveries.copy() if self._is_bulk else place.deliveries[0])
            if not inspect.isawaitable(result):
                self._stop_with(blocking_handler(), place.deliveries)
                return
            result = await result
            if result is not None and is_error(result):
                raise result
        # A handler also raises CancelledError if it awaits a task that was cancelled.
        except (Exception, asyncio.CancelledError) as error:
            self._trace_failure(error)
            if task in self._running:
                self._fail_call(place, error)
            return
        finally:
            place.outcomes.is_closed = True
            if place.time_limit is not None:
                place.time_limit.cancel()
        if task not in self._running:
            return
        if result is not None and (problem := problem_of(result, self._is_bulk)):
            self._stop_with(invalid("handler", problem), place.deliveries)
            return
        finished = [it for it in place.deliveries if it.token not in place.outcomes] if place.outcomes else place.deliveries
        if not isinstance(result, Batch) or not finished:
            self._settle(finished, Action.ACK)
        elif not await self._store(task, place, finished, result):
            return
        if len(finished) < len(place.deliveries):
            for delivery in place.deliveries:
                if (outcome := delivery.error) is not None:
                    self._trace_failure(outcome)
                    self._fail(place, delivery, outcome)

    def _trace_failure(self, error: BaseException) -> None:
        if self._tracing is not None:
            self._tracing.fail(error)

    def _fail_call(self, place: _Place, error: BaseException) -> None:
        if len(place.deliveries) == 1 or isinstance(error, Retry | Wait) or self._is_closed_error(error):
            for delivery in place.deliveries:
                self._fail(place, delivery, error)
        else:
            # The halves usually fail in the same way, so one traceback is enough.
            self._split(place, reason_of(error), None if place.is_half else error)

    def _is_closed_error(self, error: BaseException) -> TypeGuard[ClosedError]:
        return isinstance(error, ClosedError) and self._client._closing

    def _fail(self, place: _Place, delivery: Delivery, error: BaseException) -> None:
        if isinstance(error, Wait):
            place.shrinks_window |= error.hold_tenant
            self._settle([delivery], Action.WAIT, reason_of(error), error.after, error.hold_tenant)
            return
        place.shrinks_window = True
        count, entry = delivery.delivery_count, describe(self._start, delivery)
        if self._is_closed_error(error):
            self._stop_with(error, [delivery])
        elif isinstance(error, Reject | DecodeError):
            # Without a dead-letter stream, nothing else shows the cause.
            if isinstance(error, DecodeError):
                log.warning("delivery %d of %s failed: %s", count, entry, error)
            self._settle([delivery], Action.REJECT, reason_of(error))
        elif isinstance(error, Retry):
            log.info("delivery %d of %s asks for a delay of %g s", count, entry, error.after)
            self._settle([delivery], Action.FAIL, reason_of(error), error.after)
        else:
            log.warning("delivery %d of %s failed", count, entry, exc_info=error)
            self._settle([delivery], Action.FAIL, reason_of(error))

    def _split(self, place: _Place, reason: str, error: BaseException | None = None) -> None:
        """Has each half of a failed call run again, so that one bad entry uses up no delivery of the others."""
        place.shrinks_window = True
        entries, step = describe(self._start, *place.deliveries), "released" if self._stopping.is_set() else "tried in halves"
        log.warning("the call for %s failed, and they are %s: %s", entries, step, reason, exc_info=error)
        if self._stopping.is_set():
            self._settle(place.deliveries, Action.RELEASE)
            return
        # A handler beyond its time limit still has the old deliveries, and must not reach the next calls through them.
        copies = [(replace(delivery, cancelled=False), place.started_at) for delivery in place.deliveries]
        self._held.update({copy.token: copy for copy, _ in copies if copy.token in self._held})
        middle = (len(copies) + 1) // 2
        self._halves.extendleft([deque(copies[middle:]), deque(copies[:middle])])

    async def _store(self, task: asyncio.Task[None], place: _Place, finished: list[Delivery], result: Batch) -> bool:
        """Settles the finished entries of a call together with its result. Returns False if the call has failed instead."""
        # The handler keeps its place, which limits the results in memory to `concurrency`.
        for delivery in finished:
            self._storing[delivery.token] = task
        try:
            if await store(self._shared_calls, self._start, finished, result, self._stopping):
                for delivery in finished:
                    self._held.pop(delivery.token, None)
            else:
                # The lost entry is released too: after a move of the group, it holds its ordering key until its delivery ends.
                self._settle(finished, Action.RELEASE)
        except (UnavailableError, asyncio.CancelledError):
            # Unlike a failure or an expired lease, this uses up no delivery.
            self._settle(finished, Action.RELEASE)
        except Exception as error:
            if isinstance(error, AccessDeniedError | ClosedError) or needs_newer_nodes(error):
                self._stop_with(error, finished)
            # The result of several entries may have been stored before for only some of them.
            elif was_stored_before(error) and len(place.deliveries) == 1:
                log.info("the result of %s was stored before", describe(self._start, *finished))
                self._settle(finished, Action.ACK)
            else:
                self._fail_refused(place, error)
                return False
        finally:
            for delivery in finished:
                del self._storing[delivery.token]
            self._changed.set()
        return True

    def _fail_refused(self, place: _Place, error: Exception) -> None:
        self._trace_failure(error)
        if len(place.deliveries) > 1:
            self._split(place, f"the result was refused: {error}")
        else:
            place.shrinks_window = True
            log.warning("the result of %s was refused: %s", describe(self._start, *place.deliveries), error)
            self._settle(place.deliveries, Action.FAIL, reason_of(error))

    def _release(self, waiting: _Waiting) -> None:
        self._settle([delivery for delivery, _ in waiting], Action.RELEASE)
        waiting.clear()

    def _extend_leases(self) -> None:
        """Extends all leases now, and again after a third of the lease."""
        tokens = self._held.keys() - self._extending
        self._extending |= tokens
        self._queue([Settlement(self._held[token].id, Action.EXTEND, token) for token in tokens])
        if self._extension is not None:
            self._extension.cancel()
        self._extension = self._loop.call_later(self._lease / 3, self._extend_leases)

    def _settle(
        self, deliveries: list[Delivery], action: Action, reason: str = "", delay: float | None = None, hold_tenant: bool = False
    ) -> None:
        settlements = []
        for delivery in deliveries:
            token = delivery.token
            self._held.pop(token, None)
            settlement = self._unconfirmed[token] = Settlement(delivery.id, action, token, reason, delay, hold_tenant)
            settlements.append(settlement)
        self._queue(settlements, may_wait=action is Action.ACK)

    def _queue(self, settlements: list[Settlement], may_wait: bool = False) -> None:
        """Sends settlements together with the others of this iteration of the event loop, if there is a call.

        Acknowledgements also wait for later ones while more entries than they are waiting, so that no handler runs out of work.
        """
        if self._call is None or not settlements:
            return
        if may_wait and len(self._unsent) + len(settlements) > MESSAGE_SETTLEMENTS_MAX:
            # The acknowledgements of one handler stay in one message.
            self._send_unsent()
        self._unsent += settlements
        if may_wait and len(self._unsent) < len(self._waiting):
            self._sending = self._sending or self._loop.call_later(JOIN_SECONDS, self._send_settlements)
        elif self._sending is None or isinstance(self._sending, asyncio.TimerHandle):
            if self._sending is not None:
                self._sending.cancel()
            self._sending = self._loop.call_soon(self._send_settlements)

    def _send_settlements(self) -> None:
        self._sending = None
        self._send_unsent()

    def _send_unsent(self) -> None:
        unsent, self._unsent = self._unsent, []
        for start in range(0, len(unsent), MESSAGE_SETTLEMENTS_MAX):
            request = pb.ConsumeRequest()
            settle = request.settle
            for settlement in unsent[start : start + MESSAGE_SETTLEMENTS_MAX]:
                convert.add_settlement(settle, settlement)
            self._send(request)

    def _send(self, request: pb.ConsumeRequest) -> None:
        if self._call is not None:
            self._call.send(request.SerializeToString())
