# mypy: ignore-errors
from millstream.v1 import common_pb2 as _common_pb2
from millstream.v1 import consumer_group_service_pb2 as _consumer_group_service_pb2
from millstream.v1 import delivery_service_pb2 as _delivery_service_pb2
from millstream.v1 import errors_pb2 as _errors_pb2
from millstream.v1 import stream_service_pb2 as _stream_service_pb2
from millstream.v1 import value_service_pb2 as _value_service_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class BatchMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    BATCH_MODE_UNSPECIFIED: _ClassVar[BatchMode]
    BATCH_MODE_ALL_OR_NOTHING: _ClassVar[BatchMode]
    BATCH_MODE_CONTINUE_ON_ERROR: _ClassVar[BatchMode]
BATCH_MODE_UNSPECIFIED: BatchMode
BATCH_MODE_ALL_OR_NOTHING: BatchMode
BATCH_MODE_CONTINUE_ON_ERROR: BatchMode

class Guard(_message.Message):
    __slots__ = ("stream", "last_change_index", "absent", "last_id")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    LAST_CHANGE_INDEX_FIELD_NUMBER: _ClassVar[int]
    ABSENT_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    stream: str
    last_change_index: int
    absent: bool
    last_id: _common_pb2.EntryId
    def __init__(self, stream: _Optional[str] = ..., last_change_index: _Optional[int] = ..., absent: bool = ..., last_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ...) -> None: ...

class BatchOperation(_message.Message):
    __slots__ = ("append", "delete_entries", "trim", "delete_stream", "delete_all", "set_last_id", "configure_stream", "record_idempotency", "create_group", "set_group_position", "delete_group", "create_consumer", "delete_consumer", "read_group", "ack", "ack_and_delete", "nack", "claim", "auto_claim", "range", "read", "get_stream", "inspect_stream", "get_pending", "list_pending", "list_groups", "list_consumers", "settle", "schedule", "cancel_scheduled", "set_string", "set_hash_fields", "delete_hash_fields")
    APPEND_FIELD_NUMBER: _ClassVar[int]
    DELETE_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    TRIM_FIELD_NUMBER: _ClassVar[int]
    DELETE_STREAM_FIELD_NUMBER: _ClassVar[int]
    DELETE_ALL_FIELD_NUMBER: _ClassVar[int]
    SET_LAST_ID_FIELD_NUMBER: _ClassVar[int]
    CONFIGURE_STREAM_FIELD_NUMBER: _ClassVar[int]
    RECORD_IDEMPOTENCY_FIELD_NUMBER: _ClassVar[int]
    CREATE_GROUP_FIELD_NUMBER: _ClassVar[int]
    SET_GROUP_POSITION_FIELD_NUMBER: _ClassVar[int]
    DELETE_GROUP_FIELD_NUMBER: _ClassVar[int]
    CREATE_CONSUMER_FIELD_NUMBER: _ClassVar[int]
    DELETE_CONSUMER_FIELD_NUMBER: _ClassVar[int]
    READ_GROUP_FIELD_NUMBER: _ClassVar[int]
    ACK_FIELD_NUMBER: _ClassVar[int]
    ACK_AND_DELETE_FIELD_NUMBER: _ClassVar[int]
    NACK_FIELD_NUMBER: _ClassVar[int]
    CLAIM_FIELD_NUMBER: _ClassVar[int]
    AUTO_CLAIM_FIELD_NUMBER: _ClassVar[int]
    RANGE_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    GET_STREAM_FIELD_NUMBER: _ClassVar[int]
    INSPECT_STREAM_FIELD_NUMBER: _ClassVar[int]
    GET_PENDING_FIELD_NUMBER: _ClassVar[int]
    LIST_PENDING_FIELD_NUMBER: _ClassVar[int]
    LIST_GROUPS_FIELD_NUMBER: _ClassVar[int]
    LIST_CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    CANCEL_SCHEDULED_FIELD_NUMBER: _ClassVar[int]
    SET_STRING_FIELD_NUMBER: _ClassVar[int]
    SET_HASH_FIELDS_FIELD_NUMBER: _ClassVar[int]
    DELETE_HASH_FIELDS_FIELD_NUMBER: _ClassVar[int]
    append: _stream_service_pb2.AppendRequest
    delete_entries: _stream_service_pb2.DeleteEntriesRequest
    trim: _stream_service_pb2.TrimRequest
    delete_stream: _stream_service_pb2.DeleteStreamRequest
    delete_all: _stream_service_pb2.DeleteAllRequest
    set_last_id: _stream_service_pb2.SetLastIdRequest
    configure_stream: _stream_service_pb2.ConfigureStreamRequest
    record_idempotency: _stream_service_pb2.RecordIdempotencyRequest
    create_group: _consumer_group_service_pb2.CreateGroupRequest
    set_group_position: _consumer_group_service_pb2.SetGroupPositionRequest
    delete_group: _consumer_group_service_pb2.DeleteGroupRequest
    create_consumer: _consumer_group_service_pb2.CreateConsumerRequest
    delete_consumer: _consumer_group_service_pb2.DeleteConsumerRequest
    read_group: _consumer_group_service_pb2.ReadGroupRequest
    ack: _consumer_group_service_pb2.AckRequest
    ack_and_delete: _consumer_group_service_pb2.AckAndDeleteRequest
    nack: _consumer_group_service_pb2.NackRequest
    claim: _consumer_group_service_pb2.ClaimRequest
    auto_claim: _consumer_group_service_pb2.AutoClaimRequest
    range: _stream_service_pb2.RangeRequest
    read: _stream_service_pb2.ReadRequest
    get_stream: _stream_service_pb2.GetStreamRequest
    inspect_stream: _stream_service_pb2.InspectStreamRequest
    get_pending: _consumer_group_service_pb2.GetPendingRequest
    list_pending: _consumer_group_service_pb2.ListPendingRequest
    list_groups: _consumer_group_service_pb2.ListGroupsRequest
    list_consumers: _consumer_group_service_pb2.ListConsumersRequest
    settle: _delivery_service_pb2.SettleRequest
    schedule: _delivery_service_pb2.ScheduleRequest
    cancel_scheduled: _delivery_service_pb2.CancelScheduledRequest
    set_string: _value_service_pb2.SetStringRequest
    set_hash_fields: _value_service_pb2.SetHashFieldsRequest
    delete_hash_fields: _value_service_pb2.DeleteHashFieldsRequest
    def __init__(self, append: _Optional[_Union[_stream_service_pb2.AppendRequest, _Mapping]] = ..., delete_entries: _Optional[_Union[_stream_service_pb2.DeleteEntriesRequest, _Mapping]] = ..., trim: _Optional[_Union[_stream_service_pb2.TrimRequest, _Mapping]] = ..., delete_stream: _Optional[_Union[_stream_service_pb2.DeleteStreamRequest, _Mapping]] = ..., delete_all: _Optional[_Union[_stream_service_pb2.DeleteAllRequest, _Mapping]] = ..., set_last_id: _Optional[_Union[_stream_service_pb2.SetLastIdRequest, _Mapping]] = ..., configure_stream: _Optional[_Union[_stream_service_pb2.ConfigureStreamRequest, _Mapping]] = ..., record_idempotency: _Optional[_Union[_stream_service_pb2.RecordIdempotencyRequest, _Mapping]] = ..., create_group: _Optional[_Union[_consumer_group_service_pb2.CreateGroupRequest, _Mapping]] = ..., set_group_position: _Optional[_Union[_consumer_group_service_pb2.SetGroupPositionRequest, _Mapping]] = ..., delete_group: _Optional[_Union[_consumer_group_service_pb2.DeleteGroupRequest, _Mapping]] = ..., create_consumer: _Optional[_Union[_consumer_group_service_pb2.CreateConsumerRequest, _Mapping]] = ..., delete_consumer: _Optional[_Union[_consumer_group_service_pb2.DeleteConsumerRequest, _Mapping]] = ..., read_group: _Optional[_Union[_consumer_group_service_pb2.ReadGroupRequest, _Mapping]] = ..., ack: _Optional[_Union[_consumer_group_service_pb2.AckRequest, _Mapping]] = ..., ack_and_delete: _Optional[_Union[_consumer_group_service_pb2.AckAndDeleteRequest, _Mapping]] = ..., nack: _Optional[_Union[_consumer_group_service_pb2.NackRequest, _Mapping]] = ..., claim: _Optional[_Union[_consumer_group_service_pb2.ClaimRequest, _Mapping]] = ..., auto_claim: _Optional[_Union[_consumer_group_service_pb2.AutoClaimRequest, _Mapping]] = ..., range: _Optional[_Union[_stream_service_pb2.RangeRequest, _Mapping]] = ..., read: _Optional[_Union[_stream_service_pb2.ReadRequest, _Mapping]] = ..., get_stream: _Optional[_Union[_stream_service_pb2.GetStreamRequest, _Mapping]] = ..., inspect_stream: _Optional[_Union[_stream_service_pb2.InspectStreamRequest, _Mapping]] = ..., get_pending: _Optional[_Union[_consumer_group_service_pb2.GetPendingRequest, _Mapping]] = ..., list_pending: _Optional[_Union[_consumer_group_service_pb2.ListPendingRequest, _Mapping]] = ..., list_groups: _Optional[_Union[_consumer_group_service_pb2.ListGroupsRequest, _Mapping]] = ..., list_consumers: _Optional[_Union[_consumer_group_service_pb2.ListConsumersRequest, _Mapping]] = ..., settle: _Optional[_Union[_delivery_service_pb2.SettleRequest, _Mapping]] = ..., schedule: _Optional[_Union[_delivery_service_pb2.ScheduleRequest, _Mapping]] = ..., cancel_scheduled: _Optional[_Union[_delivery_service_pb2.CancelScheduledRequest, _Mapping]] = ..., set_string: _Optional[_Union[_value_service_pb2.SetStringRequest, _Mapping]] = ..., set_hash_fields: _Optional[_Union[_value_service_pb2.SetHashFieldsRequest, _Mapping]] = ..., delete_hash_fields: _Optional[_Union[_value_service_pb2.DeleteHashFieldsRequest, _Mapping]] = ...) -> None: ...

class BatchRequest(_message.Message):
    __slots__ = ("operations", "guards", "mode", "request")
    OPERATIONS_FIELD_NUMBER: _ClassVar[int]
    GUARDS_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    operations: _containers.RepeatedCompositeFieldContainer[BatchOperation]
    guards: _containers.RepeatedCompositeFieldContainer[Guard]
    mode: BatchMode
    request: _common_pb2.RequestIdentity
    def __init__(self, operations: _Optional[_Iterable[_Union[BatchOperation, _Mapping]]] = ..., guards: _Optional[_Iterable[_Union[Guard, _Mapping]]] = ..., mode: _Optional[_Union[BatchMode, str]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class OperationError(_message.Message):
    __slots__ = ("reason", "message", "metadata")
    class MetadataEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    reason: _errors_pb2.ErrorReason
    message: str
    metadata: _containers.ScalarMap[str, str]
    def __init__(self, reason: _Optional[_Union[_errors_pb2.ErrorReason, str]] = ..., message: _Optional[str] = ..., metadata: _Optional[_Mapping[str, str]] = ...) -> None: ...

class BatchResult(_message.Message):
    __slots__ = ("append", "delete_entries", "trim", "delete_stream", "delete_all", "set_last_id", "configure_stream", "record_idempotency", "create_group", "set_group_position", "delete_group", "create_consumer", "delete_consumer", "read_group", "ack", "ack_and_delete", "nack", "claim", "auto_claim", "range", "read", "get_stream", "inspect_stream", "get_pending", "list_pending", "list_groups", "list_consumers", "error", "settle", "schedule", "cancel_scheduled", "set_string", "set_hash_fields", "delete_hash_fields")
    APPEND_FIELD_NUMBER: _ClassVar[int]
    DELETE_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    TRIM_FIELD_NUMBER: _ClassVar[int]
    DELETE_STREAM_FIELD_NUMBER: _ClassVar[int]
    DELETE_ALL_FIELD_NUMBER: _ClassVar[int]
    SET_LAST_ID_FIELD_NUMBER: _ClassVar[int]
    CONFIGURE_STREAM_FIELD_NUMBER: _ClassVar[int]
    RECORD_IDEMPOTENCY_FIELD_NUMBER: _ClassVar[int]
    CREATE_GROUP_FIELD_NUMBER: _ClassVar[int]
    SET_GROUP_POSITION_FIELD_NUMBER: _ClassVar[int]
    DELETE_GROUP_FIELD_NUMBER: _ClassVar[int]
    CREATE_CONSUMER_FIELD_NUMBER: _ClassVar[int]
    DELETE_CONSUMER_FIELD_NUMBER: _ClassVar[int]
    READ_GROUP_FIELD_NUMBER: _ClassVar[int]
    ACK_FIELD_NUMBER: _ClassVar[int]
    ACK_AND_DELETE_FIELD_NUMBER: _ClassVar[int]
    NACK_FIELD_NUMBER: _ClassVar[int]
    CLAIM_FIELD_NUMBER: _ClassVar[int]
    AUTO_CLAIM_FIELD_NUMBER: _ClassVar[int]
    RANGE_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    GET_STREAM_FIELD_NUMBER: _ClassVar[int]
    INSPECT_STREAM_FIELD_NUMBER: _ClassVar[int]
    GET_PENDING_FIELD_NUMBER: _ClassVar[int]
    LIST_PENDING_FIELD_NUMBER: _ClassVar[int]
    LIST_GROUPS_FIELD_NUMBER: _ClassVar[int]
    LIST_CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    CANCEL_SCHEDULED_FIELD_NUMBER: _ClassVar[int]
    SET_STRING_FIELD_NUMBER: _ClassVar[int]
    SET_HASH_FIELDS_FIELD_NUMBER: _ClassVar[int]
    DELETE_HASH_FIELDS_FIELD_NUMBER: _ClassVar[int]
    append: _stream_service_pb2.AppendResponse
    delete_entries: _stream_service_pb2.DeleteEntriesResponse
    trim: _stream_service_pb2.TrimResponse
    delete_stream: _stream_service_pb2.DeleteStreamResponse
    delete_all: _stream_service_pb2.DeleteAllResponse
    set_last_id: _stream_service_pb2.SetLastIdResponse
    configure_stream: _stream_service_pb2.ConfigureStreamResponse
    record_idempotency: _stream_service_pb2.RecordIdempotencyResponse
    create_group: _consumer_group_service_pb2.CreateGroupResponse
    set_group_position: _consumer_group_service_pb2.SetGroupPositionResponse
    delete_group: _consumer_group_service_pb2.DeleteGroupResponse
    create_consumer: _consumer_group_service_pb2.CreateConsumerResponse
    delete_consumer: _consumer_group_service_pb2.DeleteConsumerResponse
    read_group: _consumer_group_service_pb2.ReadGroupResponse
    ack: _consumer_group_service_pb2.AckResponse
    ack_and_delete: _consumer_group_service_pb2.AckAndDeleteResponse
    nack: _consumer_group_service_pb2.NackResponse
    claim: _consumer_group_service_pb2.ClaimResponse
    auto_claim: _consumer_group_service_pb2.AutoClaimResponse
    range: _stream_service_pb2.RangeResponse
    read: _stream_service_pb2.ReadResponse
    get_stream: _stream_service_pb2.GetStreamResponse
    inspect_stream: _stream_service_pb2.InspectStreamResponse
    get_pending: _consumer_group_service_pb2.GetPendingResponse
    list_pending: _consumer_group_service_pb2.ListPendingResponse
    list_groups: _consumer_group_service_pb2.ListGroupsResponse
    list_consumers: _consumer_group_service_pb2.ListConsumersResponse
    error: OperationError
    settle: _delivery_service_pb2.SettleResponse
    schedule: _delivery_service_pb2.ScheduleResponse
    cancel_scheduled: _delivery_service_pb2.CancelScheduledResponse
    set_string: _value_service_pb2.SetStringResponse
    set_hash_fields: _value_service_pb2.SetHashFieldsResponse
    delete_hash_fields: _value_service_pb2.DeleteHashFieldsResponse
    def __init__(self, append: _Optional[_Union[_stream_service_pb2.AppendResponse, _Mapping]] = ..., delete_entries: _Optional[_Union[_stream_service_pb2.DeleteEntriesResponse, _Mapping]] = ..., trim: _Optional[_Union[_stream_service_pb2.TrimResponse, _Mapping]] = ..., delete_stream: _Optional[_Union[_stream_service_pb2.DeleteStreamResponse, _Mapping]] = ..., delete_all: _Optional[_Union[_stream_service_pb2.DeleteAllResponse, _Mapping]] = ..., set_last_id: _Optional[_Union[_stream_service_pb2.SetLastIdResponse, _Mapping]] = ..., configure_stream: _Optional[_Union[_stream_service_pb2.ConfigureStreamResponse, _Mapping]] = ..., record_idempotency: _Optional[_Union[_stream_service_pb2.RecordIdempotencyResponse, _Mapping]] = ..., create_group: _Optional[_Union[_consumer_group_service_pb2.CreateGroupResponse, _Mapping]] = ..., set_group_position: _Optional[_Union[_consumer_group_service_pb2.SetGroupPositionResponse, _Mapping]] = ..., delete_group: _Optional[_Union[_consumer_group_service_pb2.DeleteGroupResponse, _Mapping]] = ..., create_consumer: _Optional[_Union[_consumer_group_service_pb2.CreateConsumerResponse, _Mapping]] = ..., delete_consumer: _Optional[_Union[_consumer_group_service_pb2.DeleteConsumerResponse, _Mapping]] = ..., read_group: _Optional[_Union[_consumer_group_service_pb2.ReadGroupResponse, _Mapping]] = ..., ack: _Optional[_Union[_consumer_group_service_pb2.AckResponse, _Mapping]] = ..., ack_and_delete: _Optional[_Union[_consumer_group_service_pb2.AckAndDeleteResponse, _Mapping]] = ..., nack: _Optional[_Union[_consumer_group_service_pb2.NackResponse, _Mapping]] = ..., claim: _Optional[_Union[_consumer_group_service_pb2.ClaimResponse, _Mapping]] = ..., auto_claim: _Optional[_Union[_consumer_group_service_pb2.AutoClaimResponse, _Mapping]] = ..., range: _Optional[_Union[_stream_service_pb2.RangeResponse, _Mapping]] = ..., read: _Optional[_Union[_stream_service_pb2.ReadResponse, _Mapping]] = ..., get_stream: _Optional[_Union[_stream_service_pb2.GetStreamResponse, _Mapping]] = ..., inspect_stream: _Optional[_Union[_stream_service_pb2.InspectStreamResponse, _Mapping]] = ..., get_pending: _Optional[_Union[_consumer_group_service_pb2.GetPendingResponse, _Mapping]] = ..., list_pending: _Optional[_Union[_consumer_group_service_pb2.ListPendingResponse, _Mapping]] = ..., list_groups: _Optional[_Union[_consumer_group_service_pb2.ListGroupsResponse, _Mapping]] = ..., list_consumers: _Optional[_Union[_consumer_group_service_pb2.ListConsumersResponse, _Mapping]] = ..., error: _Optional[_Union[OperationError, _Mapping]] = ..., settle: _Optional[_Union[_delivery_service_pb2.SettleResponse, _Mapping]] = ..., schedule: _Optional[_Union[_delivery_service_pb2.ScheduleResponse, _Mapping]] = ..., cancel_scheduled: _Optional[_Union[_delivery_service_pb2.CancelScheduledResponse, _Mapping]] = ..., set_string: _Optional[_Union[_value_service_pb2.SetStringResponse, _Mapping]] = ..., set_hash_fields: _Optional[_Union[_value_service_pb2.SetHashFieldsResponse, _Mapping]] = ..., delete_hash_fields: _Optional[_Union[_value_service_pb2.DeleteHashFieldsResponse, _Mapping]] = ...) -> None: ...

class BatchResponse(_message.Message):
    __slots__ = ("header", "results", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    results: _containers.RepeatedCompositeFieldContainer[BatchResult]
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., results: _Optional[_Iterable[_Union[BatchResult, _Mapping]]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...
