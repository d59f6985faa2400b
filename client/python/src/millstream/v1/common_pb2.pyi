# mypy: ignore-errors
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class References(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REFERENCES_UNSPECIFIED: _ClassVar[References]
    REFERENCES_KEEP: _ClassVar[References]
    REFERENCES_DELETE: _ClassVar[References]
    REFERENCES_ACKED: _ClassVar[References]

class Removal(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    REMOVAL_UNSPECIFIED: _ClassVar[Removal]
    REMOVAL_DELETED: _ClassVar[Removal]
    REMOVAL_NOT_FOUND: _ClassVar[Removal]
    REMOVAL_REFERENCED: _ClassVar[Removal]

class TrimPrecision(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TRIM_PRECISION_UNSPECIFIED: _ClassVar[TrimPrecision]
    TRIM_PRECISION_EXACT: _ClassVar[TrimPrecision]
    TRIM_PRECISION_APPROXIMATE: _ClassVar[TrimPrecision]

class Consistency(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CONSISTENCY_UNSPECIFIED: _ClassVar[Consistency]
    CONSISTENCY_LINEARIZABLE: _ClassVar[Consistency]
    CONSISTENCY_LOCAL: _ClassVar[Consistency]
REFERENCES_UNSPECIFIED: References
REFERENCES_KEEP: References
REFERENCES_DELETE: References
REFERENCES_ACKED: References
REMOVAL_UNSPECIFIED: Removal
REMOVAL_DELETED: Removal
REMOVAL_NOT_FOUND: Removal
REMOVAL_REFERENCED: Removal
TRIM_PRECISION_UNSPECIFIED: TrimPrecision
TRIM_PRECISION_EXACT: TrimPrecision
TRIM_PRECISION_APPROXIMATE: TrimPrecision
CONSISTENCY_UNSPECIFIED: Consistency
CONSISTENCY_LINEARIZABLE: Consistency
CONSISTENCY_LOCAL: Consistency

class EntryId(_message.Message):
    __slots__ = ("ms", "seq")
    MS_FIELD_NUMBER: _ClassVar[int]
    SEQ_FIELD_NUMBER: _ClassVar[int]
    ms: int
    seq: int
    def __init__(self, ms: _Optional[int] = ..., seq: _Optional[int] = ...) -> None: ...

class Field(_message.Message):
    __slots__ = ("name", "value")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: bytes
    value: bytes
    def __init__(self, name: _Optional[bytes] = ..., value: _Optional[bytes] = ...) -> None: ...

class Entry(_message.Message):
    __slots__ = ("id", "fields")
    ID_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    id: EntryId
    fields: _containers.RepeatedCompositeFieldContainer[Field]
    def __init__(self, id: _Optional[_Union[EntryId, _Mapping]] = ..., fields: _Optional[_Iterable[_Union[Field, _Mapping]]] = ...) -> None: ...

class IdBound(_message.Message):
    __slots__ = ("inclusive", "exclusive")
    INCLUSIVE_FIELD_NUMBER: _ClassVar[int]
    EXCLUSIVE_FIELD_NUMBER: _ClassVar[int]
    inclusive: EntryId
    exclusive: EntryId
    def __init__(self, inclusive: _Optional[_Union[EntryId, _Mapping]] = ..., exclusive: _Optional[_Union[EntryId, _Mapping]] = ...) -> None: ...

class TrimPolicy(_message.Message):
    __slots__ = ("max_length", "min_id", "precision", "limit", "references")
    MAX_LENGTH_FIELD_NUMBER: _ClassVar[int]
    MIN_ID_FIELD_NUMBER: _ClassVar[int]
    PRECISION_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    REFERENCES_FIELD_NUMBER: _ClassVar[int]
    max_length: int
    min_id: EntryId
    precision: TrimPrecision
    limit: int
    references: References
    def __init__(self, max_length: _Optional[int] = ..., min_id: _Optional[_Union[EntryId, _Mapping]] = ..., precision: _Optional[_Union[TrimPrecision, str]] = ..., limit: _Optional[int] = ..., references: _Optional[_Union[References, str]] = ...) -> None: ...

class ResponseHeader(_message.Message):
    __slots__ = ("cluster_id", "node_id", "term", "applied_index", "group_id")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node_id: int
    term: int
    applied_index: int
    group_id: int
    def __init__(self, cluster_id: _Optional[str] = ..., node_id: _Optional[int] = ..., term: _Optional[int] = ..., applied_index: _Optional[int] = ..., group_id: _Optional[int] = ...) -> None: ...

class Receipt(_message.Message):
    __slots__ = ("log_index", "term", "group_id", "repeated")
    LOG_INDEX_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    REPEATED_FIELD_NUMBER: _ClassVar[int]
    log_index: int
    term: int
    group_id: int
    repeated: bool
    def __init__(self, log_index: _Optional[int] = ..., term: _Optional[int] = ..., group_id: _Optional[int] = ..., repeated: bool = ...) -> None: ...

class RequestIdentity(_message.Message):
    __slots__ = ("session_id", "sequence", "completed_below", "key")
    SESSION_ID_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    COMPLETED_BELOW_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    session_id: int
    sequence: int
    completed_below: int
    key: str
    def __init__(self, session_id: _Optional[int] = ..., sequence: _Optional[int] = ..., completed_below: _Optional[int] = ..., key: _Optional[str] = ...) -> None: ...

class ReadOptions(_message.Message):
    __slots__ = ("consistency", "min_applied_index")
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    MIN_APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    consistency: Consistency
    min_applied_index: int
    def __init__(self, consistency: _Optional[_Union[Consistency, str]] = ..., min_applied_index: _Optional[int] = ...) -> None: ...
