"""What the parts of the asyncio client share. Each part is a base class with the calls of one subject."""

import copy
from collections.abc import Sequence
from typing import TYPE_CHECKING

from google.protobuf.message import Message

from . import _convert as convert
from ._calls import Calls, Response, wait_of
from ._errors import invalid
from ._options import Options
from ._transport import Transport
from ._types import Entry
from .v1 import stream_service_pb2 as streams

if TYPE_CHECKING:
    from ._consumer import AsyncConsumer
    from ._producer import AsyncProducer
    from ._tracing import Tracing

PAGE_ENTRIES_MAX = 10_000


def _tracing() -> "Tracing":
    try:
        from ._tracing import Tracing
    except ModuleNotFoundError as error:
        raise invalid("tracing", "needs the package opentelemetry-api") from error
    return Tracing()


class ClientBase:
    def __init__(self, options: Options | str | Sequence[str] | None = None) -> None:
        """Takes the options, or only the endpoints. Without an argument it uses `Options.from_env`."""
        if options is None:
            options = Options.from_env()
        self.options = options if isinstance(options, Options) else Options(endpoints=options)
        self._transport = Transport(self.options)
        self._calls = Calls(self._transport)
        self._tracing = _tracing() if self.options.tracing else None
        # Those with entries that are not stored, and whose failure no flush has reported.
        self._producers: set[AsyncProducer] = set()
        # Those that run.
        self._consumers: set[AsyncConsumer] = set()
        self._closing = False

    async def call(self, request: Message, response_type: type[Response], *, timeout: float | None = None) -> Response:
        """Makes any unary call of `millstream.v1`, with retries. The client fills `request` of a write that has no key there.

        `timeout` limits the whole call. By default it is `Options.timeout` plus the `wait` of the request.
        """
        seconds = self.options.timeout + wait_of(request) if timeout is None else convert.check_seconds("timeout", timeout)
        if self._tracing is None:
            return await self._calls.call(request, response_type, seconds)
        request = copy.deepcopy(request)
        with self._tracing.produce("send", request):
            return await self._calls.call(request, response_type, seconds)

    async def _entries(self, request: streams.RangeRequest | streams.HistoryRequest, count: int | None) -> list[Entry]:
        """Reads all pages, or the first `count` entries."""
        limit = 2**63 if count is None else convert.check_count("count", count, 2**63)
        entries: list[Entry] = []
        while True:
            request.count = min(limit - len(entries), PAGE_ENTRIES_MAX)
            page: streams.RangeResponse | streams.HistoryResponse
            if isinstance(request, streams.RangeRequest):
                page = await self.call(request, streams.RangeResponse)
            else:
                page = await self.call(request, streams.HistoryResponse)
            entries.extend(map(convert.from_entry, page.entries))
            if not page.more or not page.entries or len(entries) == limit:
                return entries
            (request.end if request.reverse else request.start).exclusive.CopyFrom(page.entries[-1].id)
