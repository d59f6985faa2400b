"""Lets the results of concurrent handlers share a call, and with it one log entry."""

import asyncio
import logging
from dataclasses import dataclass

from ._calls import REQUEST_BYTES_MAX
from ._client import AsyncClient
from ._errors import OutcomeUnknownError
from ._failure import pauses
from .v1.batch_service_pb2 import BatchOperation, BatchRequest, BatchResponse

log = logging.getLogger("millstream")

# A tenth of a node's limit, because all operations of a call also share its limit on examined entries.
OPERATIONS_MAX = 1_000


@dataclass(frozen=True, slots=True)
class _Waiting:
    request: BatchRequest
    # False if it is to be sent singly.
    is_stored: asyncio.Future[bool]


class SharedCalls:
    """Sends a consumer's results. Those that arrive during a call form the next one, which starts earlier if it is full.

    A node accepts all appends of a call to a full stream if any operation acknowledges or removes an entry of that stream. So
    only results of one stream and group share a call, and only if nothing but their settlement does that.
    """

    def __init__(self, client: AsyncClient) -> None:
        self.client = client
        self._waiting: list[_Waiting] = []
        self._operations = self._bytes = 0
        self.tasks: set[asyncio.Task[None]] = set()

    async def send(self, request: BatchRequest) -> None:
        """Stores a result, or raises an error that is its own."""
        if not _can_share(request) or not await self._join(request):
            await self.send_alone(request)

    async def send_alone(self, request: BatchRequest) -> None:
        await self.client._calls.call_unless_full(request, BatchResponse, self.client.options.timeout)

    def _join(self, request: BatchRequest) -> asyncio.Future[bool]:
        loop, operations, size = asyncio.get_running_loop(), len(request.operations), request.ByteSize()
        if self._operations + operations > OPERATIONS_MAX or self._bytes + size > REQUEST_BYTES_MAX:
            self._start_call()
        if not self.tasks and not self._waiting:
            # The other results of this iteration of the event loop join the call.
            loop.call_soon(self._start_call)
        self._waiting.append(_Waiting(request, loop.create_future()))
        self._operations += operations
        self._bytes += size
        return self._waiting[-1].is_stored

    def _start_call(self) -> None:
        # A consumer that has ended has cancelled its results.
        results = [waiting for waiting in self._waiting if not waiting.is_stored.done()]
        self._waiting, self._operations, self._bytes = [], 0, 0
        if results:
            task = asyncio.create_task(self._call(results))
            self.tasks.add(task)
            task.add_done_callback(self._call_ended)

    def _call_ended(self, task: asyncio.Task[None]) -> None:
        self.tasks.discard(task)
        self._start_call()

    async def _call(self, results: list[_Waiting]) -> None:
        is_stored, error = False, None
        try:
            if len(results) == 1:
                await self.send_alone(results[0].request)
            else:
                await self._send_together([waiting.request for waiting in results])
            is_stored = True
        except Exception as failure:
            # Singly, each result gets its own outcome, and one that waits for room delays no other.
            error = failure if len(results) == 1 else None
        finally:
            for waiting in results:
                if waiting.is_stored.done():
                    continue
                if error is None:
                    waiting.is_stored.set_result(is_stored)
                else:
                    waiting.is_stored.set_exception(error)

    async def _send_together(self, requests: list[BatchRequest]) -> None:
        joined, delays = _joined(requests), pauses()
        while True:
            try:
                await self.send_alone(joined)
                return
            except OutcomeUnknownError as error:
                # Only one batch with these tokens can succeed.
                log.warning("repeating %d results after: %s", len(requests), error)
            await asyncio.sleep(next(delays))


def _joined(requests: list[BatchRequest]) -> BatchRequest:
    """Puts all settlements into one operation, which a node applies faster than one for each."""
    operations = [request.operations[:] for request in requests]
    joined = BatchRequest(operations=[it for own in operations for it in own[:-1]])
    settle = joined.operations.add()
    for own in operations:
        settle.MergeFrom(own[-1])
    return joined


def _can_share(request: BatchRequest) -> bool:
    """A node checks guards, and whether a conditional append was stored before, only at the start of a call."""
    # The last operation is the settlement.
    return not request.guards and all(map(_is_plain_write, request.operations[:-1]))


def _is_plain_write(operation: BatchOperation) -> bool:
    if operation.HasField("append"):
        return not operation.append.HasField("if_key_last_id") and not operation.append.HasField("trim")
    return operation.WhichOneof("operation") in ("schedule", "set_string", "set_hash_fields", "delete_hash_fields")
