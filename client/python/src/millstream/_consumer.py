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
from dataclasses import dataclass

from . import _convert as convert
from ._batch import Batch
from ._client import AsyncClient
from ._errors import AccessDeniedError, ClosedError, DecodeError, OutcomeUnknownError, Reason, UnavailableError, encoding, invalid
from ._failure import Failure, needs_newer_nodes, pauses
from ._handler import Reject, Retry, blocking_handler, is_error, reason_of, returns_only_constants
from ._result import describe, problem_of, store
from ._sharing import SharedCalls
from ._transport import Stream
from ._types import Action, Delivery, Settlement
from ._window import ENTRIES_MAX, Window
from .v1 import delivery_service_pb2 as pb

log = logging.getLogger("millstream")

PATH = "/millstream.v1.DeliveryService/Consume"
# With the longest reasons, a message stays below the 4 MiB that a node accepts.
MESSAGE_SETTLEMENTS_MAX = 1_000
# The longest time for which an acknowledgement waits for others. A message costs as much as several fast handlers.
JOIN_SECONDS = 0.005
# If an entry has waited this long for a handler, the window returns to its base, and the entries beyond that go to others.
WAIT_SECONDS = 0.2
# If no handler has started for this time, the entries that wait go to other consumers.
STALL_SECONDS = 2.0
# The pause between two reports of a consumer that cannot connect, and the longest one between two attempts.
REPORT_SECONDS = 8.0
CLOSE_SECONDS = 1.0


def _mark_cancelled(delivery: Delivery) -> None:
    # A delivery is frozen for handlers, but this is the only way to reach one that runs in a thread.
    object.__setattr__(delivery, "cancelled", True)


def _default_name() -> str:
    return f"{socket.gethostname()}-{os.getpid()}-{secrets.token_hex(3)}"


@dataclass(slots=True)
class _Place:
    """What the task of a handler works on. That of a blocking handler can go on to further entries."""

    delivery: Delivery
    started_at: float
    time_limit: asyncio.TimerHandle | None = None


class AsyncConsumer:
    """Passes the entries of a group to a handler, and extends their leases until the handler ends.

    If the handler returns, the entry is acknowledged. If it raises an exception, the delivery fails with the type and the text
    of the exception, and the group's policy decides about a retry. An entry can be processed again if its lease expires, for
    example during a long outage. A handler must not block the event loop, which extends the leases.

    If the handler returns a `Batch`, its entries are stored atomically with the acknowledgement. Returning an exception
    is like raising it. Other values are ignored.
    """

    def __init__(
        self,
        client: AsyncClient,
        stream: str,
        group: str,
        handler: Callable[[Delivery], Awaitable[object]],
        *,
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
        """
        if not callable(handler):
            raise invalid("handler", "must be callable")
        if returns_only_constants(handler):
            raise blocking_handler()
        self.name = _default_name() if name is None else name
        # The process for which the default name was made.
        self._named_in = os.getpid() if name is None else None
        self._client, self._tracing = client, client._tracing
        self._transport, self._timeout, self._handler = client._transport, client.options.timeout, handler
        self._concurrency = convert.check_count("concurrency", concurrency, ENTRIES_MAX)
        self._grace = convert.check_seconds("grace", grace, allow_zero=True)
        self._handler_timeout = None if handler_timeout is None else convert.check_seconds("handler_timeout", handler_timeout)
        if max_entries is not None:
            convert.check_count("max_entries", max_entries, ENTRIES_MAX)
        self._window = Window(concurrency, max_entries)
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
        # With the times of their arrival.
        self._waiting: deque[tuple[Delivery, float]] = deque()
        self._running: dict[asyncio.Task[None], _Place] = {}
        # Handlers that were cancelled and have not ended. They take no place, and their results are ignored.
        self._abandoned: set[asyncio.Task[None]] = set()
        # The tokens of deliveries that have failed, until their handlers give up their places.
        self._failed: set[int] = set()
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
                tasks = [connection, stopping, *self._storing.values(), *self._shared_calls.tasks]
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
            self._release_waiting()

    def _stop_for_close(self) -> None:
        """Ends the consumer when its client begins to close, because its handlers can no longer use producers."""
        # The child of a fork has another loop, and must not touch the call of its parent.
        if self._loop is asyncio.get_running_loop() and not self._stopping.is_set():
            self._fatal = ClosedError("the client is closed")
            self.stop()

    def _stop_with(self, error: Exception, delivery: Delivery) -> None:
        """Ends the consumer for a fault that is not the entry's. Failing the delivery would make each entry a dead letter."""
        self._fatal = self._fatal or error
        self.stop()
        self._settle(delivery, Action.RELEASE)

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
        unfinished = [task for task, it in self._running.items() if it.delivery.token not in self._storing and not task.done()]
        if unfinished:
            log.warning("%d handlers did not finish; their entries are released", len(unfinished))
        for task in unfinished:
            self._settle(self._abandon(task), Action.RELEASE)

    def _abandon(self, task: asyncio.Task[None]) -> Delivery:
        delivery = self._running.pop(task).delivery
        self._abandoned.add(task)
        _mark_cancelled(delivery)
        task.cancel()
        return delivery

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
        for settlement in self._unconfirmed.values():
            self._queue(settlement)
        self._extend_leases()

    def _send_heartbeats(self, interval: float) -> None:
        self._send(pb.ConsumeRequest(heartbeat=True))
        # The node delivers nothing to a worker that has been silent for most of a lease, and results are not sent on this call.
        self._heartbeat = self._loop.call_later(min(interval, self._lease / 3), self._send_heartbeats, interval)

    def _forget_call(self) -> None:
        self._call, self._drained = None, False
        self._unsent.clear()
        self._extending.clear()
        for timer in (self._extension, self._heartbeat, self._stall_check, self._wait_check, self._sending):
            if timer is not None:
                timer.cancel()
        self._heartbeat = self._stall_check = self._wait_check = self._sending = None
        # The next call has an empty window, so waiting entries would accumulate. Their leases may also expire meanwhile.
        self._release_waiting()
        self._changed.set()

    def _accept(self, message: pb.LeasedEntries) -> None:
        now = time.monotonic()
        if not self._waiting:
            self._progress_at = now
        for leased in message.entries:
            delivery = self._held[leased.token] = convert.from_delivery(leased)
            if self._is_shrinking or self._stopping.is_set():
                self._settle(delivery, Action.RELEASE)
            else:
                self._waiting.append((delivery, now))
        # A crash uses up a delivery of each entry that waits, and for a retry that may be the last one.
        if any(leased.delivery_count > 1 for leased in message.entries):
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
        while self._waiting and len(self._running) < self._concurrency and not self._stopping.is_set():
            delivery, _ = self._waiting.popleft()
            if delivery.token in self._held:
                self._progress_at = time.monotonic()
                place = _Place(delivery, self._progress_at)
                task = self._loop.create_task(self._handle(place) if self._tracing is None else self._handle_in_span(place))
                self._running[task] = place
                task.add_done_callback(self._handler_ended)
            else:
                # The lease is lost. This only frees the entry's place in the window.
                self._settle(delivery, Action.RELEASE)
        self._watch_waiting()

    def _take_next(self, task: asyncio.Task[None]) -> Delivery | None:
        """Acknowledges the entry of a blocking handler, and gives its place to the next one, which the same thread handles.

        That thread calls this with the turn of the loop. If the result is None, nothing has changed, and the task goes on.
        """
        place = self._running.get(task)
        # The loop is not woken. It notices new timers when it sends the acknowledgements that this one joins.
        joins_others = isinstance(self._sending, asyncio.TimerHandle) and len(self._unsent) + 1 < len(self._waiting)
        if place is None or not joins_others or self._waiting[0][0].token not in self._held:
            return None
        now = time.monotonic()
        self._settle(place.delivery, Action.ACK)
        self._adapt_window(place.delivery, now - place.started_at)
        place.delivery, _ = self._waiting.popleft()
        place.started_at = self._progress_at = now
        self._limit_time(task, place)
        self._watch_waiting()
        return place.delivery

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
        places, waiting, self._waiting = limit - len(self._running), self._waiting, deque()
        for delivery, arrived_at in waiting:
            # A lost entry takes no place at the node, which would at once deliver again what is released in its stead.
            if len(self._waiting) < places and delivery.token in self._held:
                self._waiting.append((delivery, arrived_at))
            else:
                self._is_shrinking = True
                self._settle(delivery, Action.RELEASE)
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
            self._use_free_place(place.delivery, time.monotonic() - place.started_at)

    def _use_free_place(self, delivery: Delivery, handler_seconds: float) -> None:
        self._changed.set()
        self._adapt_window(delivery, handler_seconds)
        self._start_handlers()

    def _adapt_window(self, delivery: Delivery, handler_seconds: float) -> None:
        if delivery.token in self._failed:
            # Failures are often fast, and a circuit breaker cannot hold back the entries that a consumer already has.
            self._failed.remove(delivery.token)
            self._return_to_base()
        elif delivery.delivery_count == 1:
            # If retries grew the window, the next ones would shrink it again.
            self._window.record(handler_seconds)
        size = self._window.size
        self._resize(size if handler_seconds < STALL_SECONDS else min(size, self._concurrency))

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
        delivery = self._abandon(task)
        reason = f"the handler exceeded its time limit of {limit:g} s"
        log.warning("delivery %d of %s failed: %s%s", delivery.delivery_count, describe(self._start, delivery), reason, hung)
        self._settle(delivery, Action.FAIL, reason)
        self._use_free_place(delivery, limit)

    async def _handle_in_span(self, place: _Place) -> None:
        assert self._tracing is not None
        with self._tracing.process(self._start, place.delivery):
            await self._handle(place)

    async def _handle(self, place: _Place) -> None:
        task = asyncio.current_task(self._loop)
        assert task is not None
        if task not in self._running:
            # An eager task factory starts this before `_start_handlers` has the task.
            await asyncio.sleep(0)
        self._limit_time(task, place)
        try:
            result: object = self._handler(place.delivery)
            if not inspect.isawaitable(result):
                self._stop_with(blocking_handler(), place.delivery)
                return
            result = await result
            if result is not None and is_error(result):
                raise result
        # A handler also raises CancelledError if it awaits a task that was cancelled.
        except (Exception, asyncio.CancelledError) as error:
            if self._tracing is not None:
                self._tracing.fail(error)
            if task in self._running:
                self._fail(place.delivery, error)
            return
        finally:
            if place.time_limit is not None:
                place.time_limit.cancel()
        if task not in self._running:
            return
        delivery = place.delivery
        if result is not None and (problem := problem_of(result)):
            self._stop_with(invalid("handler", problem), delivery)
        elif isinstance(result, Batch):
            # The handler keeps its place, which limits the results in memory to `concurrency`.
            self._storing[delivery.token] = task
            await self._store(delivery, result)
        else:
            self._settle(delivery, Action.ACK)

    def _fail(self, delivery: Delivery, error: BaseException) -> None:
        count, entry = delivery.delivery_count, describe(self._start, delivery)
        if isinstance(error, ClosedError) and self._client._closing:
            self._stop_with(error, delivery)
        elif isinstance(error, Reject | DecodeError):
            # Without a dead-letter stream, nothing else shows the cause.
            if isinstance(error, DecodeError):
                log.warning("delivery %d of %s failed: %s", count, entry, error)
            self._settle(delivery, Action.REJECT, reason_of(error))
        elif isinstance(error, Retry):
            log.info("delivery %d of %s asks for a delay of %g s", count, entry, error.after)
            self._settle(delivery, Action.FAIL, reason_of(error), error.after)
        else:
            log.warning("delivery %d of %s failed", count, entry, exc_info=error)
            self._settle(delivery, Action.FAIL, reason_of(error))

    async def _store(self, delivery: Delivery, result: Batch) -> None:
        try:
            if action := await store(self._shared_calls, self._start, delivery, result, self._stopping):
                self._settle(delivery, action)
        except (UnavailableError, asyncio.CancelledError):
            # Unlike a failure or an expired lease, this uses up no delivery.
            self._settle(delivery, Action.RELEASE)
        except Exception as error:
            if isinstance(error, AccessDeniedError | ClosedError) or needs_newer_nodes(error):
                self._stop_with(error, delivery)
            else:
                log.warning("the result of %s was refused: %s", describe(self._start, delivery), error)
                if self._tracing is not None:
                    self._tracing.fail(error)
                self._settle(delivery, Action.FAIL, reason_of(error))
        finally:
            self._held.pop(delivery.token, None)
            del self._storing[delivery.token]
            self._changed.set()

    def _release_waiting(self) -> None:
        while self._waiting:
            self._settle(self._waiting.popleft()[0], Action.RELEASE)

    def _extend_leases(self) -> None:
        """Extends all leases now, and again after a third of the lease."""
        for token in self._held.keys() - self._extending:
            self._extending.add(token)
            self._queue(Settlement(self._held[token].id, Action.EXTEND, token))
        if self._extension is not None:
            self._extension.cancel()
        self._extension = self._loop.call_later(self._lease / 3, self._extend_leases)

    def _settle(self, delivery: Delivery, action: Action, reason: str = "", delay: float | None = None) -> None:
        self._held.pop(delivery.token, None)
        if action in (Action.FAIL, Action.REJECT):
            self._failed.add(delivery.token)
        settlement = self._unconfirmed[delivery.token] = Settlement(delivery.id, action, delivery.token, reason, delay)
        self._queue(settlement)

    def _queue(self, settlement: Settlement) -> None:
        """Sends a settlement together with the others of this iteration of the event loop, if there is a call.

        Acknowledgements also wait for later ones while more entries than they are waiting, so that no handler runs out of work.
        """
        if self._call is None:
            return
        self._unsent.append(settlement)
        if settlement.action is Action.ACK and len(self._unsent) < len(self._waiting):
            self._sending = self._sending or self._loop.call_later(JOIN_SECONDS, self._send_settlements)
        elif self._sending is None or isinstance(self._sending, asyncio.TimerHandle):
            if self._sending is not None:
                self._sending.cancel()
            self._sending = self._loop.call_soon(self._send_settlements)

    def _send_settlements(self) -> None:
        self._sending = None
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
