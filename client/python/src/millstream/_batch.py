"""Operations that are applied atomically."""

from collections.abc import Iterable
from datetime import datetime

from google.protobuf import text_format

from . import _convert as convert
from ._errors import OutcomeUnknownError, encoding, invalid
from ._fields import named_value, to_bytes
from ._json import null_names
from ._types import EntryId, Fields, Ids, Value
from .v1 import consumer_group_service_pb2 as groups
from .v1 import stream_service_pb2 as streams
from .v1 import value_service_pb2 as values
from .v1.batch_service_pb2 import BatchOperation, BatchResult, Guard


class Batch:
    """Up to 9,999 operations with 4 MiB together, which are applied in their order, all or none.

    Pass it to `commit`, or return it from a handler. It is then stored atomically with the acknowledgement: once, however often
    the handler runs. If a node refuses it, the delivery fails. An AccessDeniedError releases the entry and ends the consumer
    instead. While a stream is full, it waits.

    The methods return the batch itself, and raise InvalidArgumentError. Batches with the same contents are equal.
    """

    # Unlike the class, this name is the same in all copies of the package.
    _is_millstream_result = True

    def __init__(self) -> None:
        self.operations: list[BatchOperation] = []
        self.guards: list[Guard] = []

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Batch) and (self.operations, self.guards) == (other.operations, other.guards)

    def __hash__(self) -> int:
        # The contents can change.
        return 0

    def __repr__(self) -> str:
        parts = [text_format.MessageToString(part, as_one_line=True, as_utf8=True) for part in (*self.guards, *self.operations)]
        return f"Batch({', '.join(parts)})"

    def _add(self, operation: BatchOperation) -> "Batch":
        self.operations.append(operation)
        return self

    def if_last_id(self, stream: str, last_id: EntryId | str) -> "Batch":
        """Fails the batch with ConflictError unless the stream has this last id before it. "0-0": it has never had an entry."""
        with encoding(stream=stream):
            self.guards.append(Guard(stream=stream, last_id=convert.to_id(last_id)))
        return self

    def append(
        self,
        stream: str,
        fields: Fields,
        *,
        max_length: int | None = None,
        if_key_last_id: EntryId | str | None = None,
        producer: str | bytes | None = None,
        idempotency_key: str | bytes | None = None,
    ) -> "Batch":
        """Adds an entry for a stream, with the options of `Client.append_once`. Its result is the id."""
        operation = BatchOperation()
        append = operation.append
        with encoding(stream=stream):
            convert.set_append(append, stream, fields, max_length, if_key_last_id)
            convert.set_producer(append, producer, idempotency_key)
        return self._add(operation)

    def schedule(
        self,
        stream: str,
        fields: Fields,
        *,
        delay: float | None = None,
        at: datetime | None = None,
        name: str | None = None,
        keep_due: bool = False,
    ) -> "Batch":
        """Adds an entry that the server appends later, as `Client.schedule` does. Its result is the ticket."""
        with encoding(stream=stream, name=name):
            schedule = convert.to_schedule(stream, fields, delay, at, name, keep_due)
        return self._add(BatchOperation(schedule=schedule))

    def ack(self, stream: str, group: str, ids: Ids) -> "Batch":
        """Its result is the number of acknowledged entries. A handler must not add its own entry."""
        with encoding(stream=stream, group=group):
            return self._add(BatchOperation(ack=groups.AckRequest(stream=stream, group=group, ids=convert.to_ids("ids", ids))))

    def set_group_position(self, stream: str, group: str, after: EntryId | str) -> "Batch":
        """Moves a group, as `Client.set_group_position` does. Its result is True."""
        with encoding(stream=stream, group=group):
            request = groups.SetGroupPositionRequest(stream=stream, group=group, position=convert.to_position(after))
        return self._add(BatchOperation(set_group_position=request))

    def set_string(self, key: str, value: Value, *, ttl: float | None = None) -> "Batch":
        """Sets a string, which is deleted after `ttl` seconds. A key of another type is refused. Its result is True."""
        ttl_ms = 0 if ttl is None else max(1, convert.to_ms("ttl", convert.check_seconds("ttl", ttl)))
        with encoding(key=key):
            request = values.SetStringRequest(key=key, value=named_value("value", value), ttl_ms=ttl_ms)
        return self._add(BatchOperation(set_string=request))

    def set_hash_fields(self, key: str, fields: Fields) -> "Batch":
        """Sets up to 10,000 fields of a hash, and keeps the others. Its result is the number of new fields."""
        with encoding(key=key):
            request = values.SetHashFieldsRequest(key=key, fields=convert.to_fields(fields))
        # Without a field, a property that is None would keep its old value in the hash.
        for name in null_names((field.name, field.value) for field in request.fields):
            request.fields.add(name=name.encode(), value=b"null")
        return self._add(BatchOperation(set_hash_fields=request))

    def delete_hash_fields(self, key: str, names: Iterable[str | bytes]) -> "Batch":
        """Its result is the number of deleted fields."""
        with encoding(key=key):
            return self._add(BatchOperation(delete_hash_fields=values.DeleteHashFieldsRequest(key=key, names=to_names(names))))

    def delete_key(self, key: str) -> "Batch":
        """Deletes a key of any type, also a stream. Its result is whether the key existed."""
        with encoding(key=key):
            return self._add(BatchOperation(delete_stream=streams.DeleteStreamRequest(stream=key)))


Result = Batch


def to_names(names: Iterable[str | bytes]) -> list[bytes]:
    if isinstance(names, str | bytes):
        raise invalid("names", "must be a list, also for one name")
    with encoding("names"):
        return [to_bytes(name) for name in names]


def from_result(result: BatchResult) -> EntryId | int | bool:
    match result.WhichOneof("result"):
        case "append":
            return convert.from_id(result.append.id)
        case "schedule":
            return convert.from_id(result.schedule.ticket)
        case "ack":
            return result.ack.acknowledged
        case "set_hash_fields":
            return result.set_hash_fields.added
        case "delete_hash_fields":
            return result.delete_hash_fields.deleted
        case "delete_stream":
            return result.delete_stream.deleted
        case "set_string" | "set_group_position":
            return True
    raise OutcomeUnknownError("the response has the result of another operation")
