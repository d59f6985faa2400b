"""The calls for event sourcing: the key field of a stream and its compaction, batches, and the values of views."""

from collections.abc import Iterable

from . import _convert as convert
from ._base import ClientBase
from ._batch import Batch, from_result, to_names
from ._errors import encoding, invalid
from ._fields import named_value
from ._types import Compaction, CompactionInfo, Entry, EntryId, Value
from .v1 import batch_service_pb2 as batches
from .v1 import stream_service_pb2 as streams
from .v1 import value_service_pb2 as values


class EventSourcingCalls(ClientBase):
    async def set_key_field(self, stream: str, field: str | bytes | None) -> None:
        """Lets a stream index its entries by a field, for `history` and `if_key_last_id`. None removes the index.

        A missing stream is created. Existing entries are indexed after the call.
        """
        with encoding("field", stream=stream):
            request = streams.SetKeyFieldRequest(stream=stream, key_field=convert.to_optional_bytes(field), create_stream=True)
        await self.call(request, streams.SetKeyFieldResponse)

    async def get_key_field(self, stream: str) -> str | bytes | None:
        """Returns the name of the key field, as text if it is UTF-8. Raises NotFoundError for a missing stream."""
        with encoding(stream=stream):
            request = streams.GetKeyFieldRequest(stream=stream)
        return convert.from_bytes((await self.call(request, streams.GetKeyFieldResponse)).key_field) or None

    async def set_compaction(self, stream: str, compaction: Compaction | None) -> None:
        """Makes a stream with a key field keep only the last entries of each key. None keeps all entries from now on.

        The server deletes the others after the call, once all groups have finished them.
        """
        with encoding("compaction", stream=stream):
            request = streams.SetCompactionRequest(stream=stream)
            if compaction is not None:
                settings = convert.to_arguments(streams.Compaction.DESCRIPTOR.fields, compaction)
                request.compaction.CopyFrom(streams.Compaction(**settings))
        await self.call(request, streams.SetCompactionResponse)

    async def get_compaction(self, stream: str) -> CompactionInfo:
        """Returns the compaction of a stream, and how far it has come. Raises NotFoundError for a missing stream."""
        with encoding(stream=stream):
            request = streams.GetCompactionRequest(stream=stream)
        return CompactionInfo(**convert.from_message(await self.call(request, streams.GetCompactionResponse)))

    async def history(
        self, stream: str, key: Value, *, after: EntryId | str | None = None, count: int | None = None, reverse: bool = False
    ) -> list[Entry]:
        """Returns the entries with this value in the key field, like `range`. Raises InvalidArgumentError without an index."""
        with encoding(stream=stream):
            start = convert.to_start(None, after)
            request = streams.HistoryRequest(stream=stream, key=named_value("key", key), start=start, reverse=reverse)
        return await self._entries(request, count)

    async def erase_key(self, stream: str, key: Value) -> int:
        """Deletes the entries with this key, also retries, dead letters and scheduled ones. Returns their number.

        Each 1,000 entries are one command, so an error can leave a part of them deleted.
        """
        with encoding(stream=stream):
            request = streams.EraseKeyRequest(stream=stream, key=named_value("key", key))
        erased = 0
        while True:
            response = await self.call(request, streams.EraseKeyResponse)
            erased += response.erased
            if not response.more:
                return erased

    async def commit(self, batch: Batch, *, key: str | None = None) -> list[EntryId | int | bool]:
        """Applies a batch, and returns one result for each operation. `key` is a request key, as in `append`.

        Raises ConflictError if a condition does not hold. In a refusal, `metadata["operation"]` is the index of its cause.
        If an append with a condition repeats an idempotency key, the batch was stored before. Its other writes are then not
        repeated: this raises AlreadyExistsError with the id of that append as `metadata["first_id"]`.
        """
        if not isinstance(batch, Batch):
            raise invalid("batch", "must be a Batch")
        request = batches.BatchRequest(operations=batch.operations, guards=batch.guards)
        if key is not None:
            request.request.key = convert.check_key(key)
        return [from_result(result) for result in (await self.call(request, batches.BatchResponse)).results]

    async def get_string(self, key: str) -> str | None:
        """Returns a string, or None for a missing key. `encode(errors="surrogateescape")` restores bytes that are no text."""
        with encoding(key=key):
            request = values.GetStringRequest(key=key)
        response = await self.call(request, values.GetStringResponse)
        return response.value.decode(errors="surrogateescape") if response.HasField("value") else None

    async def get_hash(self, key: str, names: Iterable[str | bytes] | None = None) -> dict[str, str]:
        """Returns all fields of a hash, or those of up to 10,000 `names` that it has, as text like `get_string`.

        Without `names`, each 1,000 fields take a call, so they can be from different times. A missing hash is empty.
        """
        with encoding(key=key):
            request = values.GetHashFieldsRequest(key=key, names=None if names is None else to_names(names))
        fields: dict[str, str] = {}
        while names is None or request.names:
            page = await self.call(request, values.GetHashFieldsResponse)
            for field in page.fields:
                fields[field.name.decode(errors="surrogateescape")] = field.value.decode(errors="surrogateescape")
            if not page.next_cursor:
                break
            request.cursor = page.next_cursor
        return fields
