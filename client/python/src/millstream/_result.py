"""The entries that a handler stores together with its acknowledgement."""

import asyncio
import inspect
import logging
from datetime import datetime

from . import _convert as convert
from ._client import AsyncClient
from ._errors import ConflictError, OutcomeUnknownError, Reason, UnavailableError, encoding
from ._failure import pauses
from ._types import Action, Delivery, Fields, Settlement
from .v1.batch_service_pb2 import BatchOperation, BatchRequest, BatchResponse
from .v1.delivery_service_pb2 import ConsumeStart, SettleRequest

log = logging.getLogger("millstream")


class Result:
    """A handler returns this to store entries atomically with the acknowledgement: once, however often the handler runs.

    It can have 9,999 entries with 4 MiB together, and needs version 0.5.0 on all nodes. If a node refuses it, the delivery fails.
    An AccessDeniedError releases the entry and ends the consumer instead. While a stream is full, the result waits.
    The methods return the result itself, and raise InvalidArgumentError for invalid arguments.
    """

    # Unlike the class, this name is the same in all copies of the package.
    _is_millstream_result = True

    def __init__(self) -> None:
        self._operations: list[BatchOperation] = []

    def append(self, stream: str, fields: Fields, *, max_length: int | None = None) -> "Result":
        """Adds an entry for a stream. With `max_length`, the stream is then trimmed to that length."""
        with encoding():
            self._operations.append(BatchOperation(append=convert.to_append(stream, fields, max_length)))
        return self

    def schedule(self, stream: str, fields: Fields, *, delay: float | None = None, at: datetime | None = None) -> "Result":
        """Adds an entry that the server appends `delay` seconds after the acknowledgement, or at a time."""
        with encoding():
            self._operations.append(BatchOperation(schedule=convert.to_schedule(stream, fields, delay, at)))
        return self


def _is_result(value: object) -> bool:
    return hasattr(type(value), "_is_millstream_result")


def problem_of(value: object) -> str | None:
    """Tells why an acknowledgement would lose the work in the value that a handler has returned, if it would."""
    if inspect.isgenerator(value) or inspect.isasyncgen(value):
        return "returned a generator, whose body would never run"
    if _is_result(value) and not isinstance(value, Result):
        return "returned a Result of another copy of the package"
    if isinstance(value, list | tuple | set) and any(map(_is_result, value)):
        return "returned a collection of results; add all entries to one Result"
    return None


async def store(client: AsyncClient, start: ConsumeStart, delivery: Delivery, result: Result, stopping: asyncio.Event) -> None:
    """Retries until the result is stored or the consumer has lost the delivery.

    Raises RefusedError or ClosedError, and UnavailableError only if there is no room and `stopping` is set.
    """
    ack = convert.to_settlement(Settlement(delivery.id, Action.ACK, delivery.token))
    settle = SettleRequest(stream=start.stream, group=start.group, consumer=start.consumer, settlements=[ack])
    # The settlement is last, so that an error has the index that the operation has in the result.
    request = BatchRequest(operations=[*result._operations, BatchOperation(settle=settle)])
    has_warned = False
    for pause in pauses():
        try:
            await client._calls.call_unless_full(request, BatchResponse, client.options.timeout)
            return
        except ConflictError:
            log.warning("entry %s was settled before, or its lease is lost; this attempt stored no result", delivery.id)
            return
        except (UnavailableError, OutcomeUnknownError) as error:
            if error.reason not in (Reason.STREAM_FULL, Reason.OVERLOADED) or isinstance(error, OutcomeUnknownError):
                # Only one batch with the token can succeed.
                log.warning("repeating the result of entry %s after: %s", delivery.id, error)
            elif stopping.is_set():
                raise
            elif not has_warned:
                log.warning("the result of entry %s waits: %s", delivery.id, error)
                has_warned = True
        await asyncio.sleep(pause)
