# mypy: ignore-errors
from millstream.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Quota(_message.Message):
    __slots__ = ("max_bytes", "max_memory_bytes", "max_keys")
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_KEYS_FIELD_NUMBER: _ClassVar[int]
    max_bytes: int
    max_memory_bytes: int
    max_keys: int
    def __init__(self, max_bytes: _Optional[int] = ..., max_memory_bytes: _Optional[int] = ..., max_keys: _Optional[int] = ...) -> None: ...

class SetQuotaRequest(_message.Message):
    __slots__ = ("prefix", "quota", "request")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    QUOTA_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    prefix: bytes
    quota: Quota
    request: _common_pb2.RequestIdentity
    def __init__(self, prefix: _Optional[bytes] = ..., quota: _Optional[_Union[Quota, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SetQuotaResponse(_message.Message):
    __slots__ = ("header", "receipt", "replaced")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    REPLACED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    replaced: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., replaced: bool = ...) -> None: ...

class DeleteQuotaRequest(_message.Message):
    __slots__ = ("prefix", "request")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    prefix: bytes
    request: _common_pb2.RequestIdentity
    def __init__(self, prefix: _Optional[bytes] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class DeleteQuotaResponse(_message.Message):
    __slots__ = ("header", "receipt", "deleted")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    deleted: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., deleted: bool = ...) -> None: ...

class ListQuotasRequest(_message.Message):
    __slots__ = ("options",)
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    options: _common_pb2.ReadOptions
    def __init__(self, options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class QuotaInfo(_message.Message):
    __slots__ = ("prefix", "quota", "bytes", "memory_bytes", "keys", "counting")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    QUOTA_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    COUNTING_FIELD_NUMBER: _ClassVar[int]
    prefix: bytes
    quota: Quota
    bytes: int
    memory_bytes: int
    keys: int
    counting: bool
    def __init__(self, prefix: _Optional[bytes] = ..., quota: _Optional[_Union[Quota, _Mapping]] = ..., bytes: _Optional[int] = ..., memory_bytes: _Optional[int] = ..., keys: _Optional[int] = ..., counting: bool = ...) -> None: ...

class ListQuotasResponse(_message.Message):
    __slots__ = ("header", "quotas")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    QUOTAS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    quotas: _containers.RepeatedCompositeFieldContainer[QuotaInfo]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., quotas: _Optional[_Iterable[_Union[QuotaInfo, _Mapping]]] = ...) -> None: ...
