# mypy: ignore-errors
from google.protobuf import duration_pb2 as _duration_pb2
from millstream.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class NackMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NACK_MODE_UNSPECIFIED: _ClassVar[NackMode]
    NACK_MODE_SILENT: _ClassVar[NackMode]
    NACK_MODE_FAIL: _ClassVar[NackMode]
    NACK_MODE_FATAL: _ClassVar[NackMode]
NACK_MODE_UNSPECIFIED: NackMode
NACK_MODE_SILENT: NackMode
NACK_MODE_FAIL: NackMode
NACK_MODE_FATAL: NackMode

class GroupPosition(_message.Message):
    __slots__ = ("after", "end")
    AFTER_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    after: _common_pb2.EntryId
    end: bool
    def __init__(self, after: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., end: bool = ...) -> None: ...

class CreateGroupRequest(_message.Message):
    __slots__ = ("stream", "group", "position", "create_stream", "entries_read", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    CREATE_STREAM_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_READ_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    position: GroupPosition
    create_stream: bool
    entries_read: int
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., position: _Optional[_Union[GroupPosition, _Mapping]] = ..., create_stream: bool = ..., entries_read: _Optional[int] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class CreateGroupResponse(_message.Message):
    __slots__ = ("header", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class SetGroupPositionRequest(_message.Message):
    __slots__ = ("stream", "group", "position", "entries_read", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_READ_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    position: GroupPosition
    entries_read: int
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., position: _Optional[_Union[GroupPosition, _Mapping]] = ..., entries_read: _Optional[int] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SetGroupPositionResponse(_message.Message):
    __slots__ = ("header", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class DeleteGroupRequest(_message.Message):
    __slots__ = ("stream", "group", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class DeleteGroupResponse(_message.Message):
    __slots__ = ("header", "deleted", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    deleted: bool
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., deleted: bool = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class CreateConsumerRequest(_message.Message):
    __slots__ = ("stream", "group", "consumer", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    consumer: str
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., consumer: _Optional[str] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class CreateConsumerResponse(_message.Message):
    __slots__ = ("header", "created", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    created: bool
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., created: bool = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class DeleteConsumerRequest(_message.Message):
    __slots__ = ("stream", "group", "consumer", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    consumer: str
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., consumer: _Optional[str] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class DeleteConsumerResponse(_message.Message):
    __slots__ = ("header", "pending", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    pending: int
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., pending: _Optional[int] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class GroupReadPosition(_message.Message):
    __slots__ = ("stream", "new_entries", "pending_after")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    NEW_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    PENDING_AFTER_FIELD_NUMBER: _ClassVar[int]
    stream: str
    new_entries: bool
    pending_after: _common_pb2.EntryId
    def __init__(self, stream: _Optional[str] = ..., new_entries: bool = ..., pending_after: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ...) -> None: ...

class ReadGroupRequest(_message.Message):
    __slots__ = ("group", "consumer", "streams", "count", "wait", "no_ack", "request", "claim_min_idle_ms", "total_count", "max_bytes")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    WAIT_FIELD_NUMBER: _ClassVar[int]
    NO_ACK_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    CLAIM_MIN_IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    TOTAL_COUNT_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    group: str
    consumer: str
    streams: _containers.RepeatedCompositeFieldContainer[GroupReadPosition]
    count: int
    wait: _duration_pb2.Duration
    no_ack: bool
    request: _common_pb2.RequestIdentity
    claim_min_idle_ms: int
    total_count: int
    max_bytes: int
    def __init__(self, group: _Optional[str] = ..., consumer: _Optional[str] = ..., streams: _Optional[_Iterable[_Union[GroupReadPosition, _Mapping]]] = ..., count: _Optional[int] = ..., wait: _Optional[_Union[_duration_pb2.Duration, _Mapping]] = ..., no_ack: bool = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ..., claim_min_idle_ms: _Optional[int] = ..., total_count: _Optional[int] = ..., max_bytes: _Optional[int] = ...) -> None: ...

class DeliveredEntry(_message.Message):
    __slots__ = ("entry", "deleted", "redelivery", "token", "delivery_count")
    ENTRY_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    REDELIVERY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    entry: _common_pb2.Entry
    deleted: bool
    redelivery: Redelivery
    token: int
    delivery_count: int
    def __init__(self, entry: _Optional[_Union[_common_pb2.Entry, _Mapping]] = ..., deleted: bool = ..., redelivery: _Optional[_Union[Redelivery, _Mapping]] = ..., token: _Optional[int] = ..., delivery_count: _Optional[int] = ...) -> None: ...

class Redelivery(_message.Message):
    __slots__ = ("idle_ms", "delivery_count")
    IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    idle_ms: int
    delivery_count: int
    def __init__(self, idle_ms: _Optional[int] = ..., delivery_count: _Optional[int] = ...) -> None: ...

class StreamDelivery(_message.Message):
    __slots__ = ("stream", "entries")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    stream: str
    entries: _containers.RepeatedCompositeFieldContainer[DeliveredEntry]
    def __init__(self, stream: _Optional[str] = ..., entries: _Optional[_Iterable[_Union[DeliveredEntry, _Mapping]]] = ...) -> None: ...

class ReadGroupResponse(_message.Message):
    __slots__ = ("header", "streams", "receipt", "more")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    streams: _containers.RepeatedCompositeFieldContainer[StreamDelivery]
    receipt: _common_pb2.Receipt
    more: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., streams: _Optional[_Iterable[_Union[StreamDelivery, _Mapping]]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., more: bool = ...) -> None: ...

class AckRequest(_message.Message):
    __slots__ = ("stream", "group", "ids", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    ids: _containers.RepeatedCompositeFieldContainer[_common_pb2.EntryId]
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., ids: _Optional[_Iterable[_Union[_common_pb2.EntryId, _Mapping]]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class AckResponse(_message.Message):
    __slots__ = ("header", "acknowledged", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ACKNOWLEDGED_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    acknowledged: int
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., acknowledged: _Optional[int] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class AckAndDeleteRequest(_message.Message):
    __slots__ = ("stream", "group", "ids", "references", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    REFERENCES_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    ids: _containers.RepeatedCompositeFieldContainer[_common_pb2.EntryId]
    references: _common_pb2.References
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., ids: _Optional[_Iterable[_Union[_common_pb2.EntryId, _Mapping]]] = ..., references: _Optional[_Union[_common_pb2.References, str]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class AckAndDeleteResponse(_message.Message):
    __slots__ = ("header", "results", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    results: _containers.RepeatedScalarFieldContainer[_common_pb2.Removal]
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., results: _Optional[_Iterable[_Union[_common_pb2.Removal, str]]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class NackRequest(_message.Message):
    __slots__ = ("stream", "group", "ids", "mode", "delivery_count", "force", "request", "consumer")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    ids: _containers.RepeatedCompositeFieldContainer[_common_pb2.EntryId]
    mode: NackMode
    delivery_count: int
    force: bool
    request: _common_pb2.RequestIdentity
    consumer: str
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., ids: _Optional[_Iterable[_Union[_common_pb2.EntryId, _Mapping]]] = ..., mode: _Optional[_Union[NackMode, str]] = ..., delivery_count: _Optional[int] = ..., force: bool = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ..., consumer: _Optional[str] = ...) -> None: ...

class NackResponse(_message.Message):
    __slots__ = ("header", "released", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RELEASED_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    released: int
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., released: _Optional[int] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class ClaimRequest(_message.Message):
    __slots__ = ("stream", "group", "consumer", "min_idle_ms", "ids", "idle_ms", "unix_ms", "delivery_count", "force", "ids_only", "last_id", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    MIN_IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    IDS_ONLY_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    consumer: str
    min_idle_ms: int
    ids: _containers.RepeatedCompositeFieldContainer[_common_pb2.EntryId]
    idle_ms: int
    unix_ms: int
    delivery_count: int
    force: bool
    ids_only: bool
    last_id: _common_pb2.EntryId
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., consumer: _Optional[str] = ..., min_idle_ms: _Optional[int] = ..., ids: _Optional[_Iterable[_Union[_common_pb2.EntryId, _Mapping]]] = ..., idle_ms: _Optional[int] = ..., unix_ms: _Optional[int] = ..., delivery_count: _Optional[int] = ..., force: bool = ..., ids_only: bool = ..., last_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class ClaimResponse(_message.Message):
    __slots__ = ("header", "entries", "receipt", "more")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    entries: _containers.RepeatedCompositeFieldContainer[_common_pb2.Entry]
    receipt: _common_pb2.Receipt
    more: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., entries: _Optional[_Iterable[_Union[_common_pb2.Entry, _Mapping]]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., more: bool = ...) -> None: ...

class AutoClaimRequest(_message.Message):
    __slots__ = ("stream", "group", "consumer", "min_idle_ms", "start", "count", "ids_only", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    MIN_IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    IDS_ONLY_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    consumer: str
    min_idle_ms: int
    start: _common_pb2.IdBound
    count: int
    ids_only: bool
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., consumer: _Optional[str] = ..., min_idle_ms: _Optional[int] = ..., start: _Optional[_Union[_common_pb2.IdBound, _Mapping]] = ..., count: _Optional[int] = ..., ids_only: bool = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class AutoClaimResponse(_message.Message):
    __slots__ = ("header", "cursor", "entries", "deleted_ids", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    DELETED_IDS_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    cursor: _common_pb2.EntryId
    entries: _containers.RepeatedCompositeFieldContainer[_common_pb2.Entry]
    deleted_ids: _containers.RepeatedCompositeFieldContainer[_common_pb2.EntryId]
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., cursor: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., entries: _Optional[_Iterable[_Union[_common_pb2.Entry, _Mapping]]] = ..., deleted_ids: _Optional[_Iterable[_Union[_common_pb2.EntryId, _Mapping]]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class GetPendingRequest(_message.Message):
    __slots__ = ("stream", "group", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class ConsumerPending(_message.Message):
    __slots__ = ("consumer", "count")
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    consumer: str
    count: int
    def __init__(self, consumer: _Optional[str] = ..., count: _Optional[int] = ...) -> None: ...

class GetPendingResponse(_message.Message):
    __slots__ = ("header", "count", "min_id", "max_id", "consumers", "more_consumers")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    MIN_ID_FIELD_NUMBER: _ClassVar[int]
    MAX_ID_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    MORE_CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    count: int
    min_id: _common_pb2.EntryId
    max_id: _common_pb2.EntryId
    consumers: _containers.RepeatedCompositeFieldContainer[ConsumerPending]
    more_consumers: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., count: _Optional[int] = ..., min_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., max_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., consumers: _Optional[_Iterable[_Union[ConsumerPending, _Mapping]]] = ..., more_consumers: bool = ...) -> None: ...

class ListPendingRequest(_message.Message):
    __slots__ = ("stream", "group", "start", "end", "count", "consumer", "min_idle_ms", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    MIN_IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    start: _common_pb2.IdBound
    end: _common_pb2.IdBound
    count: int
    consumer: str
    min_idle_ms: int
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., start: _Optional[_Union[_common_pb2.IdBound, _Mapping]] = ..., end: _Optional[_Union[_common_pb2.IdBound, _Mapping]] = ..., count: _Optional[int] = ..., consumer: _Optional[str] = ..., min_idle_ms: _Optional[int] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class PendingEntry(_message.Message):
    __slots__ = ("id", "consumer", "idle_ms", "delivery_count")
    ID_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    id: _common_pb2.EntryId
    consumer: str
    idle_ms: int
    delivery_count: int
    def __init__(self, id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., consumer: _Optional[str] = ..., idle_ms: _Optional[int] = ..., delivery_count: _Optional[int] = ...) -> None: ...

class ListPendingResponse(_message.Message):
    __slots__ = ("header", "entries", "more", "next_start")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    NEXT_START_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    entries: _containers.RepeatedCompositeFieldContainer[PendingEntry]
    more: bool
    next_start: _common_pb2.EntryId
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., entries: _Optional[_Iterable[_Union[PendingEntry, _Mapping]]] = ..., more: bool = ..., next_start: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ...) -> None: ...

class ListGroupsRequest(_message.Message):
    __slots__ = ("stream", "options", "page_size", "page_token")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    stream: str
    options: _common_pb2.ReadOptions
    page_size: int
    page_token: bytes
    def __init__(self, stream: _Optional[str] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., page_size: _Optional[int] = ..., page_token: _Optional[bytes] = ...) -> None: ...

class GroupInfo(_message.Message):
    __slots__ = ("group", "consumers", "pending", "last_delivered_id", "entries_read", "lag", "released")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    LAST_DELIVERED_ID_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_READ_FIELD_NUMBER: _ClassVar[int]
    LAG_FIELD_NUMBER: _ClassVar[int]
    RELEASED_FIELD_NUMBER: _ClassVar[int]
    group: str
    consumers: int
    pending: int
    last_delivered_id: _common_pb2.EntryId
    entries_read: int
    lag: int
    released: int
    def __init__(self, group: _Optional[str] = ..., consumers: _Optional[int] = ..., pending: _Optional[int] = ..., last_delivered_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., entries_read: _Optional[int] = ..., lag: _Optional[int] = ..., released: _Optional[int] = ...) -> None: ...

class ListGroupsResponse(_message.Message):
    __slots__ = ("header", "groups", "next_page_token")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    groups: _containers.RepeatedCompositeFieldContainer[GroupInfo]
    next_page_token: bytes
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., groups: _Optional[_Iterable[_Union[GroupInfo, _Mapping]]] = ..., next_page_token: _Optional[bytes] = ...) -> None: ...

class ListConsumersRequest(_message.Message):
    __slots__ = ("stream", "group", "options", "page_size", "page_token")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    options: _common_pb2.ReadOptions
    page_size: int
    page_token: bytes
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ..., page_size: _Optional[int] = ..., page_token: _Optional[bytes] = ...) -> None: ...

class ConsumerInfo(_message.Message):
    __slots__ = ("consumer", "pending", "idle_ms", "inactive_ms")
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    INACTIVE_MS_FIELD_NUMBER: _ClassVar[int]
    consumer: str
    pending: int
    idle_ms: int
    inactive_ms: int
    def __init__(self, consumer: _Optional[str] = ..., pending: _Optional[int] = ..., idle_ms: _Optional[int] = ..., inactive_ms: _Optional[int] = ...) -> None: ...

class ListConsumersResponse(_message.Message):
    __slots__ = ("header", "consumers", "next_page_token")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    consumers: _containers.RepeatedCompositeFieldContainer[ConsumerInfo]
    next_page_token: bytes
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., consumers: _Optional[_Iterable[_Union[ConsumerInfo, _Mapping]]] = ..., next_page_token: _Optional[bytes] = ...) -> None: ...
