# mypy: ignore-errors
from millstream.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Finding(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    FINDING_UNSPECIFIED: _ClassVar[Finding]
    FINDING_NOT_APPENDED: _ClassVar[Finding]
    FINDING_NOT_DELIVERED: _ClassVar[Finding]
    FINDING_IN_FLIGHT: _ClassVar[Finding]
    FINDING_READY: _ClassVar[Finding]
    FINDING_IN_BACKOFF: _ClassVar[Finding]
    FINDING_HELD: _ClassVar[Finding]
    FINDING_DEAD: _ClassVar[Finding]
    FINDING_DEAD_LETTERED: _ClassVar[Finding]
    FINDING_ACKNOWLEDGED: _ClassVar[Finding]
    FINDING_REMOVED_BEFORE_DELIVERY: _ClassVar[Finding]
    FINDING_REMOVED: _ClassVar[Finding]
    FINDING_PAUSED: _ClassVar[Finding]
    FINDING_UP_TO_DATE: _ClassVar[Finding]
    FINDING_CATCHING_UP: _ClassVar[Finding]
    FINDING_BEHIND: _ClassVar[Finding]
    FINDING_STUCK: _ClassVar[Finding]
    FINDING_FILTERED: _ClassVar[Finding]
    FINDING_DEFERRED: _ClassVar[Finding]
    FINDING_RATE_LIMITED: _ClassVar[Finding]
    FINDING_CIRCUIT_OPEN: _ClassVar[Finding]
    FINDING_SKIPPING: _ClassVar[Finding]
    FINDING_TRIMMED_UNREAD: _ClassVar[Finding]
    FINDING_TENANT_AT_LIMIT: _ClassVar[Finding]
    FINDING_STREAM_FULL: _ClassVar[Finding]
    FINDING_FILTER_MATCHES_NOTHING: _ClassVar[Finding]
    FINDING_FIELD_MISSING: _ClassVar[Finding]
    FINDING_HOLDS_RETENTION: _ClassVar[Finding]
    FINDING_HOLDS_COMPACTION: _ClassVar[Finding]

class GroupHealth(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    GROUP_HEALTH_UNSPECIFIED: _ClassVar[GroupHealth]
    GROUP_HEALTH_OK: _ClassVar[GroupHealth]
    GROUP_HEALTH_DEAD_LETTERS: _ClassVar[GroupHealth]
    GROUP_HEALTH_BEHIND: _ClassVar[GroupHealth]
    GROUP_HEALTH_PAUSED: _ClassVar[GroupHealth]
    GROUP_HEALTH_STUCK: _ClassVar[GroupHealth]
FINDING_UNSPECIFIED: Finding
FINDING_NOT_APPENDED: Finding
FINDING_NOT_DELIVERED: Finding
FINDING_IN_FLIGHT: Finding
FINDING_READY: Finding
FINDING_IN_BACKOFF: Finding
FINDING_HELD: Finding
FINDING_DEAD: Finding
FINDING_DEAD_LETTERED: Finding
FINDING_ACKNOWLEDGED: Finding
FINDING_REMOVED_BEFORE_DELIVERY: Finding
FINDING_REMOVED: Finding
FINDING_PAUSED: Finding
FINDING_UP_TO_DATE: Finding
FINDING_CATCHING_UP: Finding
FINDING_BEHIND: Finding
FINDING_STUCK: Finding
FINDING_FILTERED: Finding
FINDING_DEFERRED: Finding
FINDING_RATE_LIMITED: Finding
FINDING_CIRCUIT_OPEN: Finding
FINDING_SKIPPING: Finding
FINDING_TRIMMED_UNREAD: Finding
FINDING_TENANT_AT_LIMIT: Finding
FINDING_STREAM_FULL: Finding
FINDING_FILTER_MATCHES_NOTHING: Finding
FINDING_FIELD_MISSING: Finding
FINDING_HOLDS_RETENTION: Finding
FINDING_HOLDS_COMPACTION: Finding
GROUP_HEALTH_UNSPECIFIED: GroupHealth
GROUP_HEALTH_OK: GroupHealth
GROUP_HEALTH_DEAD_LETTERS: GroupHealth
GROUP_HEALTH_BEHIND: GroupHealth
GROUP_HEALTH_PAUSED: GroupHealth
GROUP_HEALTH_STUCK: GroupHealth

class ExplainRequest(_message.Message):
    __slots__ = ("stream", "group", "id", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    id: _common_pb2.EntryId
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class ExplainResponse(_message.Message):
    __slots__ = ("header", "finding", "sentences", "next_step", "consumer", "related_id", "delivery_count")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    FINDING_FIELD_NUMBER: _ClassVar[int]
    SENTENCES_FIELD_NUMBER: _ClassVar[int]
    NEXT_STEP_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    RELATED_ID_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    finding: Finding
    sentences: _containers.RepeatedScalarFieldContainer[str]
    next_step: str
    consumer: str
    related_id: _common_pb2.EntryId
    delivery_count: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., finding: _Optional[_Union[Finding, str]] = ..., sentences: _Optional[_Iterable[str]] = ..., next_step: _Optional[str] = ..., consumer: _Optional[str] = ..., related_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., delivery_count: _Optional[int] = ...) -> None: ...

class ReportRequest(_message.Message):
    __slots__ = ("prefix", "count", "by_name", "options")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    BY_NAME_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    count: int
    by_name: ReportCursor
    options: _common_pb2.ReadOptions
    def __init__(self, prefix: _Optional[str] = ..., count: _Optional[int] = ..., by_name: _Optional[_Union[ReportCursor, _Mapping]] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class ReportCursor(_message.Message):
    __slots__ = ("stream", "group")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ...) -> None: ...

class GroupReport(_message.Message):
    __slots__ = ("stream", "group", "health", "lag", "pending", "oldest_pending_id", "oldest_pending_ms", "waiting_ms", "dead_letters", "consumers", "entries_added", "trimmed_unread", "trimmed_unread_ago_ms", "stream_full")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    LAG_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    OLDEST_PENDING_ID_FIELD_NUMBER: _ClassVar[int]
    OLDEST_PENDING_MS_FIELD_NUMBER: _ClassVar[int]
    WAITING_MS_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_ADDED_FIELD_NUMBER: _ClassVar[int]
    TRIMMED_UNREAD_FIELD_NUMBER: _ClassVar[int]
    TRIMMED_UNREAD_AGO_MS_FIELD_NUMBER: _ClassVar[int]
    STREAM_FULL_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    health: GroupHealth
    lag: int
    pending: int
    oldest_pending_id: _common_pb2.EntryId
    oldest_pending_ms: int
    waiting_ms: int
    dead_letters: int
    consumers: int
    entries_added: int
    trimmed_unread: int
    trimmed_unread_ago_ms: int
    stream_full: bool
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., health: _Optional[_Union[GroupHealth, str]] = ..., lag: _Optional[int] = ..., pending: _Optional[int] = ..., oldest_pending_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., oldest_pending_ms: _Optional[int] = ..., waiting_ms: _Optional[int] = ..., dead_letters: _Optional[int] = ..., consumers: _Optional[int] = ..., entries_added: _Optional[int] = ..., trimmed_unread: _Optional[int] = ..., trimmed_unread_ago_ms: _Optional[int] = ..., stream_full: bool = ...) -> None: ...

class ReportTotals(_message.Message):
    __slots__ = ("streams", "groups", "unhealthy_groups", "entries_added", "lag", "pending", "dead_letters")
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    UNHEALTHY_GROUPS_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_ADDED_FIELD_NUMBER: _ClassVar[int]
    LAG_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_FIELD_NUMBER: _ClassVar[int]
    streams: int
    groups: int
    unhealthy_groups: int
    entries_added: int
    lag: int
    pending: int
    dead_letters: int
    def __init__(self, streams: _Optional[int] = ..., groups: _Optional[int] = ..., unhealthy_groups: _Optional[int] = ..., entries_added: _Optional[int] = ..., lag: _Optional[int] = ..., pending: _Optional[int] = ..., dead_letters: _Optional[int] = ...) -> None: ...

class ReportResponse(_message.Message):
    __slots__ = ("header", "groups", "totals", "next", "time_ms", "waiting_for_group")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    TOTALS_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    WAITING_FOR_GROUP_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    groups: _containers.RepeatedCompositeFieldContainer[GroupReport]
    totals: ReportTotals
    next: ReportCursor
    time_ms: int
    waiting_for_group: _containers.RepeatedCompositeFieldContainer[WaitingStream]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., groups: _Optional[_Iterable[_Union[GroupReport, _Mapping]]] = ..., totals: _Optional[_Union[ReportTotals, _Mapping]] = ..., next: _Optional[_Union[ReportCursor, _Mapping]] = ..., time_ms: _Optional[int] = ..., waiting_for_group: _Optional[_Iterable[_Union[WaitingStream, _Mapping]]] = ...) -> None: ...

class WaitingStream(_message.Message):
    __slots__ = ("stream", "length")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    stream: str
    length: int
    def __init__(self, stream: _Optional[str] = ..., length: _Optional[int] = ...) -> None: ...
