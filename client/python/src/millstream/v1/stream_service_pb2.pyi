# mypy: ignore-errors
from google.protobuf import duration_pb2 as _duration_pb2
from millstream.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Idempotency(_message.Message):
    __slots__ = ("producer_id", "key", "from_fields")
    PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELDS_FIELD_NUMBER: _ClassVar[int]
    producer_id: bytes
    key: bytes
    from_fields: bool
    def __init__(self, producer_id: _Optional[bytes] = ..., key: _Optional[bytes] = ..., from_fields: bool = ...) -> None: ...

class NewEntryId(_message.Message):
    __slots__ = ("explicit", "ms")
    EXPLICIT_FIELD_NUMBER: _ClassVar[int]
    MS_FIELD_NUMBER: _ClassVar[int]
    explicit: _common_pb2.EntryId
    ms: int
    def __init__(self, explicit: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., ms: _Optional[int] = ...) -> None: ...

class AppendRequest(_message.Message):
    __slots__ = ("stream", "fields", "id", "no_create", "trim", "request", "idempotency", "if_key_last_id")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NO_CREATE_FIELD_NUMBER: _ClassVar[int]
    TRIM_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_FIELD_NUMBER: _ClassVar[int]
    IF_KEY_LAST_ID_FIELD_NUMBER: _ClassVar[int]
    stream: str
    fields: _containers.RepeatedCompositeFieldContainer[_common_pb2.Field]
    id: NewEntryId
    no_create: bool
    trim: _common_pb2.TrimPolicy
    request: _common_pb2.RequestIdentity
    idempotency: Idempotency
    if_key_last_id: _common_pb2.EntryId
    def __init__(self, stream: _Optional[str] = ..., fields: _Optional[_Iterable[_Union[_common_pb2.Field, _Mapping]]] = ..., id: _Optional[_Union[NewEntryId, _Mapping]] = ..., no_create: bool = ..., trim: _Optional[_Union[_common_pb2.TrimPolicy, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ..., idempotency: _Optional[_Union[Idempotency, _Mapping]] = ..., if_key_last_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ...) -> None: ...

class AppendResponse(_message.Message):
    __slots__ = ("header", "id", "receipt", "trimmed", "duplicate")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    TRIMMED_FIELD_NUMBER: _ClassVar[int]
    DUPLICATE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    id: _common_pb2.EntryId
    receipt: _common_pb2.Receipt
    trimmed: int
    duplicate: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., trimmed: _Optional[int] = ..., duplicate: bool = ...) -> None: ...

class RangeRequest(_message.Message):
    __slots__ = ("stream", "start", "end", "reverse", "count", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    REVERSE_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    start: _common_pb2.IdBound
    end: _common_pb2.IdBound
    reverse: bool
    count: int
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., start: _Optional[_Union[_common_pb2.IdBound, _Mapping]] = ..., end: _Optional[_Union[_common_pb2.IdBound, _Mapping]] = ..., reverse: bool = ..., count: _Optional[int] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class RangeResponse(_message.Message):
    __slots__ = ("header", "entries", "more")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    entries: _containers.RepeatedCompositeFieldContainer[_common_pb2.Entry]
    more: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., entries: _Optional[_Iterable[_Union[_common_pb2.Entry, _Mapping]]] = ..., more: bool = ...) -> None: ...

class HistoryRequest(_message.Message):
    __slots__ = ("stream", "key", "start", "end", "reverse", "count", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    REVERSE_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    key: bytes
    start: _common_pb2.IdBound
    end: _common_pb2.IdBound
    reverse: bool
    count: int
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., key: _Optional[bytes] = ..., start: _Optional[_Union[_common_pb2.IdBound, _Mapping]] = ..., end: _Optional[_Union[_common_pb2.IdBound, _Mapping]] = ..., reverse: bool = ..., count: _Optional[int] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class HistoryResponse(_message.Message):
    __slots__ = ("header", "entries", "more")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    entries: _containers.RepeatedCompositeFieldContainer[_common_pb2.Entry]
    more: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., entries: _Optional[_Iterable[_Union[_common_pb2.Entry, _Mapping]]] = ..., more: bool = ...) -> None: ...

class EraseKeyRequest(_message.Message):
    __slots__ = ("stream", "key", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    key: bytes
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., key: _Optional[bytes] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class EraseKeyResponse(_message.Message):
    __slots__ = ("header", "receipt", "erased", "more")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    ERASED_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    erased: int
    more: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., erased: _Optional[int] = ..., more: bool = ...) -> None: ...

class ReadPosition(_message.Message):
    __slots__ = ("stream", "after", "new_entries", "last_entry")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    NEW_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    LAST_ENTRY_FIELD_NUMBER: _ClassVar[int]
    stream: str
    after: _common_pb2.EntryId
    new_entries: bool
    last_entry: bool
    def __init__(self, stream: _Optional[str] = ..., after: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., new_entries: bool = ..., last_entry: bool = ...) -> None: ...

class ReadRequest(_message.Message):
    __slots__ = ("streams", "count", "wait", "options", "total_count", "max_bytes")
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    TOTAL_COUNT_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    streams: _containers.RepeatedCompositeFieldContainer[ReadPosition]
    count: int
    wait: _duration_pb2.Duration
    options: _common_pb2.ReadOptions
    total_count: int
    max_bytes: int
    def __init__(self, streams: _Optional[_Iterable[_Union[ReadPosition, _Mapping]]] = ..., count: _Optional[int] = ..., wait: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., total_count: _Optional[int] = ..., max_bytes: _Optional[int] = ...) -> None: ...

class StreamEntries(_message.Message):
    __slots__ = ("stream", "entries", "next_after", "more", "trimmed_id")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_AFTER_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    TRIMMED_ID_FIELD_NUMBER: _ClassVar[int]
    stream: str
    entries: _containers.RepeatedCompositeFieldContainer[_common_pb2.Entry]
    next_after: _common_pb2.EntryId
    more: bool
    trimmed_id: _common_pb2.EntryId
    def __init__(self, stream: _Optional[str] = ..., entries: _Optional[_Iterable[_Union[_common_pb2.Entry, _Mapping]]] = ..., next_after: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., more: bool = ..., trimmed_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ...) -> None: ...

class ReadResponse(_message.Message):
    __slots__ = ("header", "streams")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    streams: _containers.RepeatedCompositeFieldContainer[StreamEntries]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., streams: _Optional[_Iterable[_Union[StreamEntries, _Mapping]]] = ...) -> None: ...

class DeleteEntriesRequest(_message.Message):
    __slots__ = ("stream", "ids", "request", "references")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    REFERENCES_FIELD_NUMBER: _ClassVar[int]
    stream: str
    ids: _containers.RepeatedCompositeFieldContainer[_common_pb2.EntryId]
    request: _common_pb2.RequestIdentity
    references: _common_pb2.References
    def __init__(self, stream: _Optional[str] = ..., ids: _Optional[_Iterable[_Union[_common_pb2.EntryId, _Mapping]]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ..., references: _Optional[_Union[_common_pb2.References, str]] = ...) -> None: ...

class DeleteEntriesResponse(_message.Message):
    __slots__ = ("header", "deleted", "receipt", "results")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    deleted: int
    receipt: _common_pb2.Receipt
    results: _containers.RepeatedScalarFieldContainer[_common_pb2.Removal]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., deleted: _Optional[int] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., results: _Optional[_Iterable[_Union[_common_pb2.Removal, str]]] = ...) -> None: ...

class TrimRequest(_message.Message):
    __slots__ = ("stream", "policy", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    policy: _common_pb2.TrimPolicy
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., policy: _Optional[_Union[_common_pb2.TrimPolicy, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class TrimResponse(_message.Message):
    __slots__ = ("header", "trimmed", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    TRIMMED_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    trimmed: int
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., trimmed: _Optional[int] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class GetStreamRequest(_message.Message):
    __slots__ = ("stream", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class GetStreamResponse(_message.Message):
    __slots__ = ("header", "stream", "length", "last_id", "max_deleted_id", "entries_added", "groups", "first_entry", "last_entry", "bytes", "last_change_index", "config", "producers")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STREAM_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    MAX_DELETED_ID_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_ADDED_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    FIRST_ENTRY_FIELD_NUMBER: _ClassVar[int]
    LAST_ENTRY_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    LAST_CHANGE_INDEX_FIELD_NUMBER: _ClassVar[int]
    CONFIG_FIELD_NUMBER: _ClassVar[int]
    PRODUCERS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    stream: str
    length: int
    last_id: _common_pb2.EntryId
    max_deleted_id: _common_pb2.EntryId
    entries_added: int
    groups: int
    first_entry: _common_pb2.Entry
    last_entry: _common_pb2.Entry
    bytes: int
    last_change_index: int
    config: StreamConfig
    producers: ProducerInfo
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., stream: _Optional[str] = ..., length: _Optional[int] = ..., last_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., max_deleted_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., entries_added: _Optional[int] = ..., groups: _Optional[int] = ..., first_entry: _Optional[_Union[_common_pb2.Entry, _Mapping]] = ..., last_entry: _Optional[_Union[_common_pb2.Entry, _Mapping]] = ..., bytes: _Optional[int] = ..., last_change_index: _Optional[int] = ..., config: _Optional[_Union[StreamConfig, _Mapping]] = ..., producers: _Optional[_Union[ProducerInfo, _Mapping]] = ...) -> None: ...

class ProducerInfo(_message.Message):
    __slots__ = ("producers", "keys", "keys_added", "duplicates")
    PRODUCERS_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    KEYS_ADDED_FIELD_NUMBER: _ClassVar[int]
    DUPLICATES_FIELD_NUMBER: _ClassVar[int]
    producers: int
    keys: int
    keys_added: int
    duplicates: int
    def __init__(self, producers: _Optional[int] = ..., keys: _Optional[int] = ..., keys_added: _Optional[int] = ..., duplicates: _Optional[int] = ...) -> None: ...

class StreamConfig(_message.Message):
    __slots__ = ("idempotency_duration_s", "idempotency_keys_max", "retention")
    IDEMPOTENCY_DURATION_S_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_KEYS_MAX_FIELD_NUMBER: _ClassVar[int]
    RETENTION_FIELD_NUMBER: _ClassVar[int]
    idempotency_duration_s: int
    idempotency_keys_max: int
    retention: Retention
    def __init__(self, idempotency_duration_s: _Optional[int] = ..., idempotency_keys_max: _Optional[int] = ..., retention: _Optional[_Union[Retention, _Mapping]] = ...) -> None: ...

class Retention(_message.Message):
    __slots__ = ("max_length", "min_id", "max_age_ms", "max_bytes", "references")
    MAX_LENGTH_FIELD_NUMBER: _ClassVar[int]
    MIN_ID_FIELD_NUMBER: _ClassVar[int]
    MAX_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    REFERENCES_FIELD_NUMBER: _ClassVar[int]
    max_length: int
    min_id: _common_pb2.EntryId
    max_age_ms: int
    max_bytes: int
    references: _common_pb2.References
    def __init__(self, max_length: _Optional[int] = ..., min_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., max_age_ms: _Optional[int] = ..., max_bytes: _Optional[int] = ..., references: _Optional[_Union[_common_pb2.References, str]] = ...) -> None: ...

class InspectStreamRequest(_message.Message):
    __slots__ = ("stream", "count", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    count: int
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., count: _Optional[int] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class PendingDetails(_message.Message):
    __slots__ = ("id", "consumer", "delivered_ms", "delivery_count")
    ID_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    DELIVERED_MS_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    id: _common_pb2.EntryId
    consumer: str
    delivered_ms: int
    delivery_count: int
    def __init__(self, id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., consumer: _Optional[str] = ..., delivered_ms: _Optional[int] = ..., delivery_count: _Optional[int] = ...) -> None: ...

class ConsumerDetails(_message.Message):
    __slots__ = ("consumer", "seen_ms", "active_ms", "pending_count", "pending")
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    SEEN_MS_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_MS_FIELD_NUMBER: _ClassVar[int]
    PENDING_COUNT_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    consumer: str
    seen_ms: int
    active_ms: int
    pending_count: int
    pending: _containers.RepeatedCompositeFieldContainer[PendingDetails]
    def __init__(self, consumer: _Optional[str] = ..., seen_ms: _Optional[int] = ..., active_ms: _Optional[int] = ..., pending_count: _Optional[int] = ..., pending: _Optional[_Iterable[_Union[PendingDetails, _Mapping]]] = ...) -> None: ...

class GroupDetails(_message.Message):
    __slots__ = ("group", "last_delivered_id", "entries_read", "lag", "pending_count", "released_count", "pending", "consumers")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    LAST_DELIVERED_ID_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_READ_FIELD_NUMBER: _ClassVar[int]
    LAG_FIELD_NUMBER: _ClassVar[int]
    PENDING_COUNT_FIELD_NUMBER: _ClassVar[int]
    RELEASED_COUNT_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    group: str
    last_delivered_id: _common_pb2.EntryId
    entries_read: int
    lag: int
    pending_count: int
    released_count: int
    pending: _containers.RepeatedCompositeFieldContainer[PendingDetails]
    consumers: _containers.RepeatedCompositeFieldContainer[ConsumerDetails]
    def __init__(self, group: _Optional[str] = ..., last_delivered_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., entries_read: _Optional[int] = ..., lag: _Optional[int] = ..., pending_count: _Optional[int] = ..., released_count: _Optional[int] = ..., pending: _Optional[_Iterable[_Union[PendingDetails, _Mapping]]] = ..., consumers: _Optional[_Iterable[_Union[ConsumerDetails, _Mapping]]] = ...) -> None: ...

class InspectStreamResponse(_message.Message):
    __slots__ = ("stream", "entries", "groups", "truncated")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    stream: GetStreamResponse
    entries: _containers.RepeatedCompositeFieldContainer[_common_pb2.Entry]
    groups: _containers.RepeatedCompositeFieldContainer[GroupDetails]
    truncated: bool
    def __init__(self, stream: _Optional[_Union[GetStreamResponse, _Mapping]] = ..., entries: _Optional[_Iterable[_Union[_common_pb2.Entry, _Mapping]]] = ..., groups: _Optional[_Iterable[_Union[GroupDetails, _Mapping]]] = ..., truncated: bool = ...) -> None: ...

class SetLastIdRequest(_message.Message):
    __slots__ = ("stream", "last_id", "entries_added", "max_deleted_id", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_ADDED_FIELD_NUMBER: _ClassVar[int]
    MAX_DELETED_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    last_id: _common_pb2.EntryId
    entries_added: int
    max_deleted_id: _common_pb2.EntryId
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., last_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., entries_added: _Optional[int] = ..., max_deleted_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SetLastIdResponse(_message.Message):
    __slots__ = ("header", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class ConfigureStreamRequest(_message.Message):
    __slots__ = ("stream", "create_stream", "idempotency_duration_s", "idempotency_keys_max", "retention", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    CREATE_STREAM_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_DURATION_S_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_KEYS_MAX_FIELD_NUMBER: _ClassVar[int]
    RETENTION_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    create_stream: bool
    idempotency_duration_s: int
    idempotency_keys_max: int
    retention: Retention
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., create_stream: bool = ..., idempotency_duration_s: _Optional[int] = ..., idempotency_keys_max: _Optional[int] = ..., retention: _Optional[_Union[Retention, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class ConfigureStreamResponse(_message.Message):
    __slots__ = ("header", "config", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CONFIG_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    config: StreamConfig
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., config: _Optional[_Union[StreamConfig, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class Capacity(_message.Message):
    __slots__ = ("max_length", "max_bytes", "max_unfinished")
    MAX_LENGTH_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_UNFINISHED_FIELD_NUMBER: _ClassVar[int]
    max_length: int
    max_bytes: int
    max_unfinished: int
    def __init__(self, max_length: _Optional[int] = ..., max_bytes: _Optional[int] = ..., max_unfinished: _Optional[int] = ...) -> None: ...

class SetCapacityRequest(_message.Message):
    __slots__ = ("stream", "capacity", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    CAPACITY_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    capacity: Capacity
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., capacity: _Optional[_Union[Capacity, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SetCapacityResponse(_message.Message):
    __slots__ = ("header", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class GetCapacityRequest(_message.Message):
    __slots__ = ("stream", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class GetCapacityResponse(_message.Message):
    __slots__ = ("header", "capacity", "length", "bytes", "unfinished", "full", "waits_for_group")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CAPACITY_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    UNFINISHED_FIELD_NUMBER: _ClassVar[int]
    FULL_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_GROUP_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    capacity: Capacity
    length: int
    bytes: int
    unfinished: int
    full: bool
    waits_for_group: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., capacity: _Optional[_Union[Capacity, _Mapping]] = ..., length: _Optional[int] = ..., bytes: _Optional[int] = ..., unfinished: _Optional[int] = ..., full: bool = ..., waits_for_group: bool = ...) -> None: ...

class SetKeyFieldRequest(_message.Message):
    __slots__ = ("stream", "key_field", "create_stream", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_FIELD_NUMBER: _ClassVar[int]
    CREATE_STREAM_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    key_field: bytes
    create_stream: bool
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., key_field: _Optional[bytes] = ..., create_stream: bool = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SetKeyFieldResponse(_message.Message):
    __slots__ = ("header", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class GetKeyFieldRequest(_message.Message):
    __slots__ = ("stream", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class GetKeyFieldResponse(_message.Message):
    __slots__ = ("header", "key_field", "indexed", "length", "index_bytes")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_FIELD_NUMBER: _ClassVar[int]
    INDEXED_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    INDEX_BYTES_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    key_field: bytes
    indexed: int
    length: int
    index_bytes: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., key_field: _Optional[bytes] = ..., indexed: _Optional[int] = ..., length: _Optional[int] = ..., index_bytes: _Optional[int] = ...) -> None: ...

class Compaction(_message.Message):
    __slots__ = ("keep", "tombstone")
    KEEP_FIELD_NUMBER: _ClassVar[int]
    TOMBSTONE_FIELD_NUMBER: _ClassVar[int]
    keep: int
    tombstone: Tombstone
    def __init__(self, keep: _Optional[int] = ..., tombstone: _Optional[_Union[Tombstone, _Mapping]] = ...) -> None: ...

class Tombstone(_message.Message):
    __slots__ = ("field", "value", "lifetime_ms")
    FIELD_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    LIFETIME_MS_FIELD_NUMBER: _ClassVar[int]
    field: bytes
    value: bytes
    lifetime_ms: int
    def __init__(self, field: _Optional[bytes] = ..., value: _Optional[bytes] = ..., lifetime_ms: _Optional[int] = ...) -> None: ...

class SetCompactionRequest(_message.Message):
    __slots__ = ("stream", "compaction", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    COMPACTION_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    compaction: Compaction
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., compaction: _Optional[_Union[Compaction, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SetCompactionResponse(_message.Message):
    __slots__ = ("header", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class GetCompactionRequest(_message.Message):
    __slots__ = ("stream", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class GetCompactionResponse(_message.Message):
    __slots__ = ("header", "compaction", "cleaned_id", "deleted", "waits_for_group")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    COMPACTION_FIELD_NUMBER: _ClassVar[int]
    CLEANED_ID_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_GROUP_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    compaction: Compaction
    cleaned_id: _common_pb2.EntryId
    deleted: int
    waits_for_group: str
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., compaction: _Optional[_Union[Compaction, _Mapping]] = ..., cleaned_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., deleted: _Optional[int] = ..., waits_for_group: _Optional[str] = ...) -> None: ...

class RecordIdempotencyRequest(_message.Message):
    __slots__ = ("stream", "producer_id", "key", "id", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    producer_id: bytes
    key: bytes
    id: _common_pb2.EntryId
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., producer_id: _Optional[bytes] = ..., key: _Optional[bytes] = ..., id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class RecordIdempotencyResponse(_message.Message):
    __slots__ = ("header", "added", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ADDED_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    added: bool
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., added: bool = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class ListStreamsRequest(_message.Message):
    __slots__ = ("prefix", "page_size", "page_token", "options")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    page_size: int
    page_token: str
    options: _common_pb2.ReadOptions
    def __init__(self, prefix: _Optional[str] = ..., page_size: _Optional[int] = ..., page_token: _Optional[str] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class StreamSummary(_message.Message):
    __slots__ = ("stream", "length", "last_id", "groups", "bytes")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    stream: str
    length: int
    last_id: _common_pb2.EntryId
    groups: int
    bytes: int
    def __init__(self, stream: _Optional[str] = ..., length: _Optional[int] = ..., last_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., groups: _Optional[int] = ..., bytes: _Optional[int] = ...) -> None: ...

class ListStreamsResponse(_message.Message):
    __slots__ = ("header", "streams", "next_page_token")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    streams: _containers.RepeatedCompositeFieldContainer[StreamSummary]
    next_page_token: str
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., streams: _Optional[_Iterable[_Union[StreamSummary, _Mapping]]] = ..., next_page_token: _Optional[str] = ...) -> None: ...

class DeleteStreamRequest(_message.Message):
    __slots__ = ("stream", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class DeleteStreamResponse(_message.Message):
    __slots__ = ("header", "deleted", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    deleted: bool
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., deleted: bool = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class DeleteAllRequest(_message.Message):
    __slots__ = ("request",)
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    request: _common_pb2.RequestIdentity
    def __init__(self, request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class DeleteAllResponse(_message.Message):
    __slots__ = ("header", "streams", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    streams: int
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., streams: _Optional[int] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...
