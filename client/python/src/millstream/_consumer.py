"""The consumer for asyncio. The blocking consumer wraps it."""

import asyncio
import dis
import inspect
import itertools
import logging
import math
import os
import secrets
import socket
import time
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress

from . import _convert as convert
from ._client import AsyncClient
from ._errors import AccessDeniedError, ClosedError, InvalidArgumentError, OutcomeUnknownError, StreamFullError, encoding, invalid
from ._failure import Failure, needs_newer_nodes, pauses
from ._result import Result, problem_of, store
from ._transport import Stream
from ._types import Action, Delivery, Settlement
from .v1 import delivery_service_pb2 as pb

log = logging.getLogger("millstream")

PATH = "/millstream.v1.DeliveryService/Consume"
REASON_BYTES_MAX = 1024
DELAY_SECONDS_MAX = 30 * 86400
WINDOW_ENTRIES_MAX = 10_000
# With the longest reasons, a message stays below the 4 MiB that a node accepts.
MESSAGE_SETTLEMENTS_MAX = 1_000


class Reject(Exception):
    """A handler raises this for an entry that must not be delivered again. The text becomes the reason of the dead letter."""


class Retry(Exception):
    """A handler raises this to fail a delivery, and to have the entry wait `after` seconds instead of its backoff.

    The delay is limited to the range from 0 to 30 days. Nodes before 0.4.0 use the backoff.
    """

    def __init__(self, after: float, reason: str = "") -> None:
        if not isinstance(after, int | float) or (isinstance(after, float) and math.isnan(after)):
            raise invalid("after", "must be a number of seconds")
        # Both arguments are passed on, so that the exception can be pickled.
        super().__init__(after, reason)
        # The delay often comes from another service, and a refused settlement would end the consumer.
        self.after = min(max(after, 0), DELAY_SECONDS_MAX)
        self.reason = reason

    def __str__(self) -> str:
        return str(self.reason)


def _reason(error: BaseException) -> str:
    text = ""
    with suppress(Exception):
        text = str(error)
    if not text:
        text = type(error).__name__
    elif not isinstance(error, Reject | Retry):
        text = f"{type(error).__name__}: {text}"
    # The cut can split a character.
    return text.encode(errors="replace")[:REASON_BYTES_MAX].decode(errors="ignore")


def _blocking_handler() -> InvalidArgumentError:
    return invalid("handler", "must be a coroutine function or return an awaitable; Consumer takes a blocking function")


def _returns_only_constants(handler: object) -> bool:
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


def _default_name() -> str:
    return f"{socket.gethostname()}-{os.getpid()}-{secrets.token_hex(3)}"


class AsyncConsumer:
    """Passes the entries of a group to a handler, and extends their leases until the handler ends.

    If the handler returns, the entry is acknowledged. If it raises an exception, the delivery fails with the type and the text
    of the exception, and the group's policy decides about a retry. An entry can be processed again if its lease expires, for
    example during a long outage. A handler must not block the event loop, which extends the leases.

    If the handler returns a `Result`, its entries are stored atomically with the acknowledgement. Other values are ignored.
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
    ) -> None:
        """The group needs a policy with a lease. The default `name` is unique and contains the host name and process id.

        `concurrency` handlers run at a time. `max_entries` (by default twice that number) and `max_bytes` limit the entries that
        the consumer holds, including those that wait for a handler. Handlers get `grace` seconds after `stop`.
        """
        if not callable(handler):
            raise invalid("handler", "must be callable")
        if _returns_only_constants(handler):
            raise _blocking_handler()
        self.name = _default_name() if name is None else name
        # The process for which the default name was made.
        self._named_in = os.getpid() if name is None else None
        self._client = client
        self._transport, self._timeout, self._handler = client._transport, client.options.timeout, handler
        self._concurrency = convert.check_count("concurrency", concurrency, WINDOW_ENTRIES_MAX)
        self._grace = convert.check_seconds("grace", grace, allow_zero=True)
        window = min(2 * concurrency, WINDOW_ENTRIES_MAX) if max_entries is None else max_entries
        with encoding():
            self._start = pb.ConsumeStart(
                stream=stream,
                group=group,
                consumer=self.name,
                max_entries=convert.check_count("max_entries", window, WINDOW_ENTRIES_MAX),
                max_bytes=convert.check_count("max_bytes", max_bytes, 2**63),
            )
        self._has_run = self._abandoning = False
        self._fatal: Exception | None = None
        self._stopping = asyncio.Event()
        # Set when the state that a shutdown waits for may have changed.
        self._changed = asyncio.Event()
        self._waiting: deque[Delivery] = deque()
        self._running: set[asyncio.Task[None]] = set()
        # The next three are indexed by token. The consumer extends the leases of the deliveries in `_held`.
        self._held: dict[int, Delivery] = {}
        self._unconfirmed: dict[int, Settlement] = {}
        self._storing: dict[int, asyncio.Task[None]] = {}
        self._lease = 0.0
        self._extension: asyncio.TimerHandle | None = None
        # The state of the current call. `_call` is set from `started` on.
        self._call: Stream | None = None
        self._unsent: list[Settlement] = []
        self._extending: set[int] = set()
        self._drained = False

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
        It does the same for a generator, a list of results, or a Result of another copy of the package, and with
        AccessDeniedError if the user may not store a Result. A node that is too old for a Result also stops the consumer.
        """
        if self._has_run:
            raise ClosedError("a consumer runs only once")
        self._has_run = True
        self._name_in_this_process()
        connection, stopping = asyncio.create_task(self._stay_connected()), asyncio.create_task(self._stopping.wait())
        connection.add_done_callback(lambda _: self._changed.set())
        try:
            await asyncio.wait([connection, stopping], return_when=asyncio.FIRST_COMPLETED)
            self.stop()
            if self._running:
                await asyncio.wait(self._running, timeout=self._grace)
            self._abandon_handlers()
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self._wait_until_settled(connection), self._timeout)
            if self._fatal is not None:
                raise self._fatal
            if connection.done():
                connection.result()
            settlements = sum(settlement.action is not Action.RELEASE for settlement in self._unconfirmed.values())
            if unconfirmed := settlements + len(self._storing):
                raise OutcomeUnknownError(f"no node confirmed the results of {unconfirmed} deliveries")
        finally:
            self._stopping.set()
            self._abandon_handlers()
            tasks = [connection, stopping, *self._storing.values()]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def stop(self) -> None:
        """Starts a shutdown: waiting entries are released, running handlers finish, and `run` returns.

        Handlers that exceed `grace` are cancelled, and their leases expire. Call this in the thread of the event loop.
        """
        if not self._stopping.is_set():
            self._stopping.set()
            self._send(pb.ConsumeRequest(drain=True))
            self._release_waiting()

    def _stop_with(self, error: Exception, delivery: Delivery) -> None:
        """Ends the consumer for a fault that is not the entry's. Failing the delivery would make each entry a dead letter."""
        self._fatal = self._fatal or error
        self.stop()
        self._settle(delivery, Action.RELEASE)

    async def _wait_until_settled(self, connection: asyncio.Task[None]) -> None:
        while not connection.done() and (self._unconfirmed or self._storing or (self._call is not None and not self._drained)):
            self._changed.clear()
            await self._changed.wait()

    def _abandon_handlers(self) -> None:
        if self._running and not self._abandoning:
            if unfinished := len(self._running) - len(self._storing):
                log.warning("%d handlers did not finish; their entries are delivered again after the lease", unfinished)
            for task in self._running:
                task.cancel()
        self._abandoning = True
        self._held.clear()

    async def _stay_connected(self) -> None:
        first_deadline: float | None = time.monotonic() + self._timeout
        delays = pauses()
        while True:
            address = self._transport.address
            call = self._transport.stream(address, PATH)
            try:
                await self._serve(call, self._timeout if first_deadline is None else first_deadline - time.monotonic())
            except Failure as failure:
                if "needs a policy with a lease" in str(failure):
                    failure.add_hint(f"call set_policy({self._start.stream!r}, {self._start.group!r}, Policy(lease=30)) first")
                if self._call is not None:
                    first_deadline, delays = None, pauses()
                pause = max(next(delays), failure.retry_delay)
                if not failure.retryable or (first_deadline is not None and time.monotonic() + pause >= first_deadline):
                    raise failure.error(maybe_applied=False) from None
                log.log(logging.DEBUG if self._call is None else logging.WARNING, "reconnecting after: %s", failure)
                self._transport.move_on(address, failure.metadata.get("leader_address"))
            finally:
                call.cancel()
                self._forget_call()
            await asyncio.sleep(pause)

    async def _serve(self, call: Stream, timeout: float) -> None:
        """Processes the responses of one call until it fails. The first one must arrive within `timeout`."""
        call.send(pb.ConsumeRequest(start=self._start).SerializeToString())
        # A node can answer pings without serving calls. The cancelled call raises a retryable failure.
        time_limit = asyncio.get_running_loop().call_later(timeout, call.cancel)
        try:
            message = await call.receive()
        finally:
            time_limit.cancel()
        while True:
            response = pb.ConsumeResponse.FromString(message)
            match response.WhichOneof("message"):
                case "started":
                    self._resume(call, response.started.lease_ms / 1000)
                case "entries":
                    self._accept(response.entries)
                case "settled":
                    for result in response.settled.results:
                        self._confirm(result)
                case "drained":
                    self._drained = True
            self._changed.set()
            message = await call.receive()

    def _resume(self, call: Stream, lease: float) -> None:
        self._call, self._lease = call, lease
        if self._stopping.is_set():
            self._send(pb.ConsumeRequest(drain=True))
        # The token makes a repeated settlement harmless.
        for settlement in self._unconfirmed.values():
            self._queue(settlement)
        self._extend_leases()

    def _forget_call(self) -> None:
        self._call, self._drained = None, False
        self._unsent.clear()
        self._extending.clear()
        if self._extension is not None:
            self._extension.cancel()
        # The next call has an empty window, so waiting entries would accumulate. Their leases may also expire meanwhile.
        self._release_waiting()
        self._changed.set()

    def _accept(self, message: pb.LeasedEntries) -> None:
        for leased in message.entries:
            delivery = self._held[leased.token] = convert.from_delivery(leased)
            self._waiting.append(delivery)
        if self._stopping.is_set():
            self._release_waiting()
        if message.lease_ms / 1000 != self._lease:
            self._lease = message.lease_ms / 1000
            self._extend_leases()
        self._start_handlers()

    def _confirm(self, result: pb.SettlementResult) -> None:
        if result.action != pb.SETTLE_ACTION_EXTEND:
            self._unconfirmed.pop(result.token, None)
            if not result.accepted:
                log.info("entry %s was settled before, or its lease had expired", convert.from_id(result.id))
            return
        self._extending.discard(result.token)
        # An extension is also refused if the batch of a Result has overtaken it.
        if not result.accepted and self._held.pop(result.token, None) is not None and result.token not in self._storing:
            log.warning("the lease of entry %s is lost; it may be processed again", convert.from_id(result.id))

    def _start_handlers(self) -> None:
        while self._waiting and len(self._running) < self._concurrency and not self._stopping.is_set():
            delivery = self._waiting.popleft()
            if delivery.token in self._held:
                task = asyncio.create_task(self._handle(delivery))
                self._running.add(task)
                task.add_done_callback(self._handler_ended)
            else:
                # The lease is lost. This only frees the entry's place in the window.
                self._settle(delivery, Action.RELEASE)

    def _handler_ended(self, task: asyncio.Task[None]) -> None:
        self._running.discard(task)
        self._start_handlers()

    async def _handle(self, delivery: Delivery) -> None:
        try:
            result: object = self._handler(delivery)
            if not inspect.isawaitable(result):
                self._stop_with(_blocking_handler(), delivery)
                return
            result = await result
        except Reject as error:
            self._settle(delivery, Action.REJECT, _reason(error))
        except Retry as error:
            log.info("delivery %d of entry %s asks for a delay of %g s", delivery.delivery_count, delivery.id, error.after)
            self._settle(delivery, Action.FAIL, _reason(error), error.after)
        # A handler also raises CancelledError if it awaits a task that was cancelled.
        except (Exception, asyncio.CancelledError) as error:
            if self._abandoning:
                return
            log.warning("delivery %d of entry %s failed", delivery.delivery_count, delivery.id, exc_info=error)
            self._settle(delivery, Action.FAIL, _reason(error))
        else:
            if problem := problem_of(result):
                self._stop_with(invalid("handler", problem), delivery)
            elif not isinstance(result, Result):
                self._settle(delivery, Action.ACK)
            elif not self._abandoning:
                storing = self._storing[delivery.token] = asyncio.create_task(self._store(delivery, result))
                # Waiting limits the results in memory to `concurrency`. Like a settlement, the batch outlasts `grace`.
                await asyncio.shield(storing)

    async def _store(self, delivery: Delivery, result: Result) -> None:
        try:
            await store(self._client, self._start, delivery, result, self._stopping)
        except StreamFullError:
            # Unlike a failure or an expired lease, this uses up no delivery.
            self._settle(delivery, Action.RELEASE)
        except Exception as error:
            if isinstance(error, AccessDeniedError) or needs_newer_nodes(error):
                self._stop_with(error, delivery)
            else:
                log.warning("the result of entry %s was refused: %s", delivery.id, error)
                self._settle(delivery, Action.FAIL, _reason(error))
        finally:
            self._held.pop(delivery.token, None)
            del self._storing[delivery.token]
            self._changed.set()

    def _release_waiting(self) -> None:
        while self._waiting:
            self._settle(self._waiting.popleft(), Action.RELEASE)

    def _extend_leases(self) -> None:
        """Extends all leases now, and again after a third of the lease."""
        for token in self._held.keys() - self._extending:
            self._extending.add(token)
            self._queue(Settlement(self._held[token].id, Action.EXTEND, token))
        if self._extension is not None:
            self._extension.cancel()
        self._extension = asyncio.get_running_loop().call_later(self._lease / 3, self._extend_leases)

    def _settle(self, delivery: Delivery, action: Action, reason: str = "", delay: float | None = None) -> None:
        self._held.pop(delivery.token, None)
        settlement = self._unconfirmed[delivery.token] = Settlement(delivery.id, action, delivery.token, reason, delay)
        self._queue(settlement)

    def _queue(self, settlement: Settlement) -> None:
        """Sends a settlement together with the others of this iteration of the event loop, if there is a call."""
        if self._call is not None:
            if not self._unsent:
                asyncio.get_running_loop().call_soon(self._send_settlements)
            self._unsent.append(settlement)

    def _send_settlements(self) -> None:
        unsent, self._unsent = [convert.to_settlement(settlement) for settlement in self._unsent], []
        for start in range(0, len(unsent), MESSAGE_SETTLEMENTS_MAX):
            self._send(pb.ConsumeRequest(settle=pb.Settlements(settlements=unsent[start : start + MESSAGE_SETTLEMENTS_MAX])))

    def _send(self, request: pb.ConsumeRequest) -> None:
        if self._call is not None:
            self._call.send(request.SerializeToString())
