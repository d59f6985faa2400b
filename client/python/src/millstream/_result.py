"""Stores the batch that a handler has returned, together with the acknowledgements of its entries."""

import asyncio
import concurrent.futures
import inspect
import logging

from . import _convert as convert
from ._batch import Batch
from ._errors import AlreadyExistsError, ConflictError, OutcomeUnknownError, Reason, UnavailableError, invalid
from ._failure import pauses
from ._handler import is_error
from ._sharing import SharedCalls
from ._types import Action, Delivery, Settlement
from .v1.batch_service_pb2 import BatchRequest
from .v1.consumer_group_service_pb2 import AckRequest
from .v1.delivery_service_pb2 import ConsumeStart

log = logging.getLogger("millstream")


def describe(start: ConsumeStart, *deliveries: Delivery) -> str:
    """Names entries in the log. A process can have many consumers, and ids are unique only in one stream."""
    first = deliveries[0].id
    entries = f"entry {first}" if len(deliveries) == 1 else f"{len(deliveries)} entries from {first} on"
    return f"{entries} (stream {start.stream!r}, group {start.group!r})"


def _is_result(value: object) -> bool:
    return hasattr(type(value), "_is_millstream_result")


def problem_of(value: object, is_bulk: bool) -> str | None:
    """Tells why an acknowledgement would lose the work in the value that a handler has returned, if it would."""
    if isinstance(value, Batch):
        return None
    if inspect.isgenerator(value) or inspect.isasyncgen(value):
        return "returned a generator, whose body would never run"
    if _is_result(value):
        return "returned a Batch of another copy of the package"
    if isinstance(value, list | tuple | set) and any(map(_is_result, value)):
        return "returned a collection of batches; add all operations to one Batch"
    if is_bulk and isinstance(value, list | tuple | set) and any(map(is_error, value)):
        return "returned a collection of errors; pass each to the method `fail` of its delivery"
    if is_bulk and isinstance(value, list | tuple | set) and any(map(_is_promise, value)):
        return "returned a collection of coroutines or futures; wait for their results"
    return None


def _is_promise(value: object) -> bool:
    return inspect.isawaitable(value) or isinstance(value, concurrent.futures.Future)


def was_stored_before(error: Exception) -> bool:
    """Tells whether a conditional append of the refused batch is in its stream already."""
    return isinstance(error, AlreadyExistsError) and "first_id" in error.metadata


async def store(
    calls: SharedCalls, start: ConsumeStart, deliveries: list[Delivery], result: Batch, stopping: asyncio.Event
) -> bool:
    """Retries until the result is stored, or returns False if the consumer has lost one of the deliveries.

    Raises RefusedError or ClosedError, and UnavailableError only if there is no room and `stopping` is set.
    """
    if any(it.HasField("ack") and _acknowledges(it.ack, start, deliveries) for it in result.operations):
        # A second acknowledgement would look like a lost lease.
        raise invalid("batch", "must not acknowledge the handler's own entry, because the consumer does that")
    request = BatchRequest(operations=result.operations, guards=result.guards)
    # The settlement is last, so that an error has the index that the operation has in the result.
    settle = request.operations.add().settle
    settle.stream, settle.group, settle.consumer = start.stream, start.group, start.consumer
    for delivery in deliveries:
        convert.add_settlement(settle, Settlement(delivery.id, Action.ACK, delivery.token))
    if calls.client._tracing is None:
        return await _repeat(calls, request, start, deliveries, stopping)
    with calls.client._tracing.produce("send", request):
        return await _repeat(calls, request, start, deliveries, stopping)


def _acknowledges(ack: AckRequest, start: ConsumeStart, deliveries: list[Delivery]) -> bool:
    is_same_group = (ack.stream, ack.group) == (start.stream, start.group)
    return is_same_group and not {it.id for it in deliveries}.isdisjoint(map(convert.from_id, ack.ids))


async def _repeat(
    calls: SharedCalls, request: BatchRequest, start: ConsumeStart, deliveries: list[Delivery], stopping: asyncio.Event
) -> bool:
    has_warned, delays, send = False, pauses(), calls.send
    while True:
        try:
            await send(request)
            return True
        except ConflictError as conflict:
            # Only the settlement names an entry. Any other condition is the handler's, which then decides again.
            if "id" not in conflict.metadata:
                raise
            lost = [it for it in deliveries if str(it.id) == conflict.metadata["id"]] or deliveries
            log.warning("%s was settled before, or its lease is lost; this attempt stored no result", describe(start, *lost))
            return False
        except (UnavailableError, OutcomeUnknownError) as error:
            if error.reason not in (Reason.STREAM_FULL, Reason.OVERLOADED) or isinstance(error, OutcomeUnknownError):
                # Only one batch with the token can succeed.
                log.warning("repeating the result of %s after: %s", describe(start, *deliveries), error)
            elif stopping.is_set():
                raise
            elif not has_warned:
                log.warning("the result of %s waits: %s", describe(start, *deliveries), error)
                has_warned = True
        # A result that finds no room would have the node refuse others with it.
        send = calls.send_alone
        await asyncio.sleep(next(delays))
