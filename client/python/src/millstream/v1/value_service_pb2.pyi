# mypy: ignore-errors
from millstream.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class SetStringRequest(_message.Message):
    __slots__ = ("key", "value", "ttl_ms", "request")
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    key: str
    value: bytes
    ttl_ms: int
    request: _common_pb2.RequestIdentity
    def __init__(self, key: _Optional[str] = ..., value: _Optional[bytes] = ..., ttl_ms: _Optional[int] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SetStringResponse(_message.Message):
    __slots__ = ("header", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class GetStringRequest(_message.Message):
    __slots__ = ("key", "options")
    KEY_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    key: str
    options: _common_pb2.ReadOptions
    def __init__(self, key: _Optional[str] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class GetStringResponse(_message.Message):
    __slots__ = ("header", "value")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    value: bytes
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., value: _Optional[bytes] = ...) -> None: ...

class SetHashFieldsRequest(_message.Message):
    __slots__ = ("key", "fields", "request")
    KEY_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    key: str
    fields: _containers.RepeatedCompositeFieldContainer[_common_pb2.Field]
    request: _common_pb2.RequestIdentity
    def __init__(self, key: _Optional[str] = ..., fields: _Optional[_Iterable[_Union[_common_pb2.Field, _Mapping]]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SetHashFieldsResponse(_message.Message):
    __slots__ = ("header", "receipt", "added")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    ADDED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    added: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., added: _Optional[int] = ...) -> None: ...

class DeleteHashFieldsRequest(_message.Message):
    __slots__ = ("key", "names", "request")
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    key: str
    names: _containers.RepeatedScalarFieldContainer[bytes]
    request: _common_pb2.RequestIdentity
    def __init__(self, key: _Optional[str] = ..., names: _Optional[_Iterable[bytes]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class DeleteHashFieldsResponse(_message.Message):
    __slots__ = ("header", "receipt", "deleted")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    deleted: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., deleted: _Optional[int] = ...) -> None: ...

class GetHashFieldsRequest(_message.Message):
    __slots__ = ("key", "names", "cursor", "options")
    KEY_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    key: str
    names: _containers.RepeatedScalarFieldContainer[bytes]
    cursor: int
    options: _common_pb2.ReadOptions
    def __init__(self, key: _Optional[str] = ..., names: _Optional[_Iterable[bytes]] = ..., cursor: _Optional[int] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class GetHashFieldsResponse(_message.Message):
    __slots__ = ("header", "fields", "next_cursor")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    NEXT_CURSOR_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    fields: _containers.RepeatedCompositeFieldContainer[_common_pb2.Field]
    next_cursor: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., fields: _Optional[_Iterable[_Union[_common_pb2.Field, _Mapping]]] = ..., next_cursor: _Optional[int] = ...) -> None: ...
