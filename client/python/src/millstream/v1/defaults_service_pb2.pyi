# mypy: ignore-errors
from millstream.v1 import common_pb2 as _common_pb2
from millstream.v1 import delivery_service_pb2 as _delivery_service_pb2
from millstream.v1 import stream_service_pb2 as _stream_service_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Defaults(_message.Message):
    __slots__ = ("retention", "capacity", "offload", "policy", "key_field")
    RETENTION_FIELD_NUMBER: _ClassVar[int]
    CAPACITY_FIELD_NUMBER: _ClassVar[int]
    OFFLOAD_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_FIELD_NUMBER: _ClassVar[int]
    retention: _stream_service_pb2.Retention
    capacity: _stream_service_pb2.Capacity
    offload: OffloadLimits
    policy: _delivery_service_pb2.Policy
    key_field: bytes
    def __init__(self, retention: _Optional[_Union[_stream_service_pb2.Retention, _Mapping]] = ..., capacity: _Optional[_Union[_stream_service_pb2.Capacity, _Mapping]] = ..., offload: _Optional[_Union[OffloadLimits, _Mapping]] = ..., policy: _Optional[_Union[_delivery_service_pb2.Policy, _Mapping]] = ..., key_field: _Optional[bytes] = ...) -> None: ...

class OffloadLimits(_message.Message):
    __slots__ = ("max_age_ms", "max_bytes")
    MAX_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    max_age_ms: int
    max_bytes: int
    def __init__(self, max_age_ms: _Optional[int] = ..., max_bytes: _Optional[int] = ...) -> None: ...

class SetDefaultsRequest(_message.Message):
    __slots__ = ("pattern", "defaults", "request")
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    DEFAULTS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    pattern: bytes
    defaults: Defaults
    request: _common_pb2.RequestIdentity
    def __init__(self, pattern: _Optional[bytes] = ..., defaults: _Optional[_Union[Defaults, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SetDefaultsResponse(_message.Message):
    __slots__ = ("header", "receipt", "replaced")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    REPLACED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    replaced: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., replaced: bool = ...) -> None: ...

class DeleteDefaultsRequest(_message.Message):
    __slots__ = ("pattern", "request")
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    pattern: bytes
    request: _common_pb2.RequestIdentity
    def __init__(self, pattern: _Optional[bytes] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class DeleteDefaultsResponse(_message.Message):
    __slots__ = ("header", "receipt", "deleted")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    deleted: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., deleted: bool = ...) -> None: ...

class ListDefaultsRequest(_message.Message):
    __slots__ = ("page_token", "options")
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    page_token: bytes
    options: _common_pb2.ReadOptions
    def __init__(self, page_token: _Optional[bytes] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class PatternDefaults(_message.Message):
    __slots__ = ("pattern", "defaults")
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    DEFAULTS_FIELD_NUMBER: _ClassVar[int]
    pattern: bytes
    defaults: Defaults
    def __init__(self, pattern: _Optional[bytes] = ..., defaults: _Optional[_Union[Defaults, _Mapping]] = ...) -> None: ...

class ListDefaultsResponse(_message.Message):
    __slots__ = ("header", "patterns", "next_page_token")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PATTERNS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    patterns: _containers.RepeatedCompositeFieldContainer[PatternDefaults]
    next_page_token: bytes
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., patterns: _Optional[_Iterable[_Union[PatternDefaults, _Mapping]]] = ..., next_page_token: _Optional[bytes] = ...) -> None: ...

class SettingChange(_message.Message):
    __slots__ = ("stream", "setting", "group", "entries_beyond", "replaces", "problem")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    SETTING_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_BEYOND_FIELD_NUMBER: _ClassVar[int]
    REPLACES_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    stream: str
    setting: str
    group: str
    entries_beyond: int
    replaces: bool
    problem: str
    def __init__(self, stream: _Optional[str] = ..., setting: _Optional[str] = ..., group: _Optional[str] = ..., entries_beyond: _Optional[int] = ..., replaces: bool = ..., problem: _Optional[str] = ...) -> None: ...

class PreviewDefaultsRequest(_message.Message):
    __slots__ = ("pattern", "cursor", "request")
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    pattern: bytes
    cursor: int
    request: _common_pb2.RequestIdentity
    def __init__(self, pattern: _Optional[bytes] = ..., cursor: _Optional[int] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class PreviewDefaultsResponse(_message.Message):
    __slots__ = ("header", "receipt", "changes", "cursor")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    changes: _containers.RepeatedCompositeFieldContainer[SettingChange]
    cursor: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., changes: _Optional[_Iterable[_Union[SettingChange, _Mapping]]] = ..., cursor: _Optional[int] = ...) -> None: ...

class ApplyDefaultsRequest(_message.Message):
    __slots__ = ("pattern", "cursor", "request")
    PATTERN_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    pattern: bytes
    cursor: int
    request: _common_pb2.RequestIdentity
    def __init__(self, pattern: _Optional[bytes] = ..., cursor: _Optional[int] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class ApplyDefaultsResponse(_message.Message):
    __slots__ = ("header", "receipt", "changes", "cursor")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    changes: _containers.RepeatedCompositeFieldContainer[SettingChange]
    cursor: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., changes: _Optional[_Iterable[_Union[SettingChange, _Mapping]]] = ..., cursor: _Optional[int] = ...) -> None: ...
