# mypy: ignore-errors
from google.protobuf import descriptor_pb2 as _descriptor_pb2
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Optional as _Optional

DESCRIPTOR: _descriptor.FileDescriptor

class ErrorReason(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ERROR_REASON_UNSPECIFIED: _ClassVar[ErrorReason]
    ERROR_REASON_INVALID_ARGUMENT: _ClassVar[ErrorReason]
    ERROR_REASON_LIMIT_EXCEEDED: _ClassVar[ErrorReason]
    ERROR_REASON_ID_ZERO: _ClassVar[ErrorReason]
    ERROR_REASON_ID_NOT_GREATER: _ClassVar[ErrorReason]
    ERROR_REASON_ID_EXHAUSTED: _ClassVar[ErrorReason]
    ERROR_REASON_STREAM_NOT_FOUND: _ClassVar[ErrorReason]
    ERROR_REASON_GROUP_NOT_FOUND: _ClassVar[ErrorReason]
    ERROR_REASON_GROUP_EXISTS: _ClassVar[ErrorReason]
    ERROR_REASON_SESSION_NOT_FOUND: _ClassVar[ErrorReason]
    ERROR_REASON_SEQUENCE_OUT_OF_WINDOW: _ClassVar[ErrorReason]
    ERROR_REASON_SEQUENCE_REUSED: _ClassVar[ErrorReason]
    ERROR_REASON_NOT_LEADER: _ClassVar[ErrorReason]
    ERROR_REASON_NO_LEADER: _ClassVar[ErrorReason]
    ERROR_REASON_COMMIT_UNKNOWN: _ClassVar[ErrorReason]
    ERROR_REASON_OVERLOADED: _ClassVar[ErrorReason]
    ERROR_REASON_NOT_READY: _ClassVar[ErrorReason]
    ERROR_REASON_NODE_STOPPED: _ClassVar[ErrorReason]
    ERROR_REASON_LAST_ID_TOO_SMALL: _ClassVar[ErrorReason]
    ERROR_REASON_ENTRIES_ADDED_TOO_SMALL: _ClassVar[ErrorReason]
    ERROR_REASON_ENTRY_NOT_FOUND: _ClassVar[ErrorReason]
    ERROR_REASON_IDEMPOTENCY_CONFLICT: _ClassVar[ErrorReason]
    ERROR_REASON_GUARD_FAILED: _ClassVar[ErrorReason]
    ERROR_REASON_DISK_FULL: _ClassVar[ErrorReason]
    ERROR_REASON_MEMBER_NOT_FOUND: _ClassVar[ErrorReason]
    ERROR_REASON_MEMBERSHIP_REFUSED: _ClassVar[ErrorReason]
    ERROR_REASON_MEMBERSHIP_NOT_READY: _ClassVar[ErrorReason]
    ERROR_REASON_DEADLINE_EXCEEDED: _ClassVar[ErrorReason]
    ERROR_REASON_UNAUTHENTICATED: _ClassVar[ErrorReason]
    ERROR_REASON_PERMISSION_DENIED: _ClassVar[ErrorReason]
    ERROR_REASON_STREAM_FULL: _ClassVar[ErrorReason]
ERROR_REASON_UNSPECIFIED: ErrorReason
ERROR_REASON_INVALID_ARGUMENT: ErrorReason
ERROR_REASON_LIMIT_EXCEEDED: ErrorReason
ERROR_REASON_ID_ZERO: ErrorReason
ERROR_REASON_ID_NOT_GREATER: ErrorReason
ERROR_REASON_ID_EXHAUSTED: ErrorReason
ERROR_REASON_STREAM_NOT_FOUND: ErrorReason
ERROR_REASON_GROUP_NOT_FOUND: ErrorReason
ERROR_REASON_GROUP_EXISTS: ErrorReason
ERROR_REASON_SESSION_NOT_FOUND: ErrorReason
ERROR_REASON_SEQUENCE_OUT_OF_WINDOW: ErrorReason
ERROR_REASON_SEQUENCE_REUSED: ErrorReason
ERROR_REASON_NOT_LEADER: ErrorReason
ERROR_REASON_NO_LEADER: ErrorReason
ERROR_REASON_COMMIT_UNKNOWN: ErrorReason
ERROR_REASON_OVERLOADED: ErrorReason
ERROR_REASON_NOT_READY: ErrorReason
ERROR_REASON_NODE_STOPPED: ErrorReason
ERROR_REASON_LAST_ID_TOO_SMALL: ErrorReason
ERROR_REASON_ENTRIES_ADDED_TOO_SMALL: ErrorReason
ERROR_REASON_ENTRY_NOT_FOUND: ErrorReason
ERROR_REASON_IDEMPOTENCY_CONFLICT: ErrorReason
ERROR_REASON_GUARD_FAILED: ErrorReason
ERROR_REASON_DISK_FULL: ErrorReason
ERROR_REASON_MEMBER_NOT_FOUND: ErrorReason
ERROR_REASON_MEMBERSHIP_REFUSED: ErrorReason
ERROR_REASON_MEMBERSHIP_NOT_READY: ErrorReason
ERROR_REASON_DEADLINE_EXCEEDED: ErrorReason
ERROR_REASON_UNAUTHENTICATED: ErrorReason
ERROR_REASON_PERMISSION_DENIED: ErrorReason
ERROR_REASON_STREAM_FULL: ErrorReason
TRAITS_FIELD_NUMBER: _ClassVar[int]
traits: _descriptor.FieldDescriptor

class ErrorTraits(_message.Message):
    __slots__ = ("code", "retryable", "no_side_effects")
    CODE_FIELD_NUMBER: _ClassVar[int]
    RETRYABLE_FIELD_NUMBER: _ClassVar[int]
    NO_SIDE_EFFECTS_FIELD_NUMBER: _ClassVar[int]
    code: int
    retryable: bool
    no_side_effects: bool
    def __init__(self, code: _Optional[int] = ..., retryable: bool = ..., no_side_effects: bool = ...) -> None: ...
