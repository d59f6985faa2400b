# mypy: ignore-errors
from millstream.v1 import common_pb2 as _common_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class PolicyOption(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    POLICY_OPTION_UNSPECIFIED: _ClassVar[PolicyOption]
    POLICY_OPTION_LEASE: _ClassVar[PolicyOption]
    POLICY_OPTION_BACKOFF: _ClassVar[PolicyOption]
    POLICY_OPTION_MAX_DELIVERIES: _ClassVar[PolicyOption]
    POLICY_OPTION_DEAD_LETTER_STREAM: _ClassVar[PolicyOption]
    POLICY_OPTION_ORDERING_KEY: _ClassVar[PolicyOption]
    POLICY_OPTION_MAX_IN_FLIGHT: _ClassVar[PolicyOption]
    POLICY_OPTION_MAX_IN_FLIGHT_PER_CONSUMER: _ClassVar[PolicyOption]
    POLICY_OPTION_JITTER: _ClassVar[PolicyOption]
    POLICY_OPTION_CIRCUIT_BREAKER: _ClassVar[PolicyOption]
    POLICY_OPTION_FILTER: _ClassVar[PolicyOption]
    POLICY_OPTION_RATE_LIMIT: _ClassVar[PolicyOption]
    POLICY_OPTION_PRIORITY_FIELD: _ClassVar[PolicyOption]
    POLICY_OPTION_FAIRNESS_FIELD: _ClassVar[PolicyOption]
    POLICY_OPTION_LOOKAHEAD: _ClassVar[PolicyOption]
    POLICY_OPTION_MAX_IN_FLIGHT_PER_TENANT: _ClassVar[PolicyOption]
    POLICY_OPTION_MAX_WAIT: _ClassVar[PolicyOption]
    POLICY_OPTION_DEADLINE_FIELD: _ClassVar[PolicyOption]

class SettleAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SETTLE_ACTION_UNSPECIFIED: _ClassVar[SettleAction]
    SETTLE_ACTION_ACK: _ClassVar[SettleAction]
    SETTLE_ACTION_EXTEND: _ClassVar[SettleAction]
    SETTLE_ACTION_RELEASE: _ClassVar[SettleAction]
    SETTLE_ACTION_FAIL: _ClassVar[SettleAction]
    SETTLE_ACTION_REJECT: _ClassVar[SettleAction]
    SETTLE_ACTION_WAIT: _ClassVar[SettleAction]
POLICY_OPTION_UNSPECIFIED: PolicyOption
POLICY_OPTION_LEASE: PolicyOption
POLICY_OPTION_BACKOFF: PolicyOption
POLICY_OPTION_MAX_DELIVERIES: PolicyOption
POLICY_OPTION_DEAD_LETTER_STREAM: PolicyOption
POLICY_OPTION_ORDERING_KEY: PolicyOption
POLICY_OPTION_MAX_IN_FLIGHT: PolicyOption
POLICY_OPTION_MAX_IN_FLIGHT_PER_CONSUMER: PolicyOption
POLICY_OPTION_JITTER: PolicyOption
POLICY_OPTION_CIRCUIT_BREAKER: PolicyOption
POLICY_OPTION_FILTER: PolicyOption
POLICY_OPTION_RATE_LIMIT: PolicyOption
POLICY_OPTION_PRIORITY_FIELD: PolicyOption
POLICY_OPTION_FAIRNESS_FIELD: PolicyOption
POLICY_OPTION_LOOKAHEAD: PolicyOption
POLICY_OPTION_MAX_IN_FLIGHT_PER_TENANT: PolicyOption
POLICY_OPTION_MAX_WAIT: PolicyOption
POLICY_OPTION_DEADLINE_FIELD: PolicyOption
SETTLE_ACTION_UNSPECIFIED: SettleAction
SETTLE_ACTION_ACK: SettleAction
SETTLE_ACTION_EXTEND: SettleAction
SETTLE_ACTION_RELEASE: SettleAction
SETTLE_ACTION_FAIL: SettleAction
SETTLE_ACTION_REJECT: SettleAction
SETTLE_ACTION_WAIT: SettleAction

class Policy(_message.Message):
    __slots__ = ("lease_ms", "backoff", "max_deliveries", "dead_letter_stream", "ordering_key", "max_in_flight", "max_in_flight_per_consumer", "jitter_percent", "circuit_breaker", "filter", "rate_limit", "priority_field", "fairness_field", "lookahead", "max_in_flight_per_tenant", "max_wait_ms", "deadline_field")
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    BACKOFF_FIELD_NUMBER: _ClassVar[int]
    MAX_DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTER_STREAM_FIELD_NUMBER: _ClassVar[int]
    ORDERING_KEY_FIELD_NUMBER: _ClassVar[int]
    MAX_IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    MAX_IN_FLIGHT_PER_CONSUMER_FIELD_NUMBER: _ClassVar[int]
    JITTER_PERCENT_FIELD_NUMBER: _ClassVar[int]
    CIRCUIT_BREAKER_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    RATE_LIMIT_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_FIELD_NUMBER: _ClassVar[int]
    FAIRNESS_FIELD_FIELD_NUMBER: _ClassVar[int]
    LOOKAHEAD_FIELD_NUMBER: _ClassVar[int]
    MAX_IN_FLIGHT_PER_TENANT_FIELD_NUMBER: _ClassVar[int]
    MAX_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    DEADLINE_FIELD_FIELD_NUMBER: _ClassVar[int]
    lease_ms: int
    backoff: Backoff
    max_deliveries: int
    dead_letter_stream: str
    ordering_key: bytes
    max_in_flight: int
    max_in_flight_per_consumer: int
    jitter_percent: int
    circuit_breaker: CircuitBreaker
    filter: _containers.RepeatedCompositeFieldContainer[FieldCondition]
    rate_limit: RateLimit
    priority_field: bytes
    fairness_field: bytes
    lookahead: int
    max_in_flight_per_tenant: int
    max_wait_ms: int
    deadline_field: bytes
    def __init__(self, lease_ms: _Optional[int] = ..., backoff: _Optional[_Union[Backoff, _Mapping]] = ..., max_deliveries: _Optional[int] = ..., dead_letter_stream: _Optional[str] = ..., ordering_key: _Optional[bytes] = ..., max_in_flight: _Optional[int] = ..., max_in_flight_per_consumer: _Optional[int] = ..., jitter_percent: _Optional[int] = ..., circuit_breaker: _Optional[_Union[CircuitBreaker, _Mapping]] = ..., filter: _Optional[_Iterable[_Union[FieldCondition, _Mapping]]] = ..., rate_limit: _Optional[_Union[RateLimit, _Mapping]] = ..., priority_field: _Optional[bytes] = ..., fairness_field: _Optional[bytes] = ..., lookahead: _Optional[int] = ..., max_in_flight_per_tenant: _Optional[int] = ..., max_wait_ms: _Optional[int] = ..., deadline_field: _Optional[bytes] = ...) -> None: ...

class CircuitBreaker(_message.Message):
    __slots__ = ("failures", "pause_ms")
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    PAUSE_MS_FIELD_NUMBER: _ClassVar[int]
    failures: int
    pause_ms: int
    def __init__(self, failures: _Optional[int] = ..., pause_ms: _Optional[int] = ...) -> None: ...

class FieldCondition(_message.Message):
    __slots__ = ("field", "equals", "one_of", "prefix", "exists")
    FIELD_FIELD_NUMBER: _ClassVar[int]
    EQUALS_FIELD_NUMBER: _ClassVar[int]
    ONE_OF_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    EXISTS_FIELD_NUMBER: _ClassVar[int]
    field: bytes
    equals: bytes
    one_of: FieldValues
    prefix: bytes
    exists: bool
    def __init__(self, field: _Optional[bytes] = ..., equals: _Optional[bytes] = ..., one_of: _Optional[_Union[FieldValues, _Mapping]] = ..., prefix: _Optional[bytes] = ..., exists: bool = ...) -> None: ...

class FieldValues(_message.Message):
    __slots__ = ("values",)
    VALUES_FIELD_NUMBER: _ClassVar[int]
    values: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, values: _Optional[_Iterable[bytes]] = ...) -> None: ...

class RateLimit(_message.Message):
    __slots__ = ("entries", "period_ms", "field", "burst")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    PERIOD_MS_FIELD_NUMBER: _ClassVar[int]
    FIELD_FIELD_NUMBER: _ClassVar[int]
    BURST_FIELD_NUMBER: _ClassVar[int]
    entries: int
    period_ms: int
    field: bytes
    burst: int
    def __init__(self, entries: _Optional[int] = ..., period_ms: _Optional[int] = ..., field: _Optional[bytes] = ..., burst: _Optional[int] = ...) -> None: ...

class Backoff(_message.Message):
    __slots__ = ("min_ms", "max_ms")
    MIN_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_MS_FIELD_NUMBER: _ClassVar[int]
    min_ms: int
    max_ms: int
    def __init__(self, min_ms: _Optional[int] = ..., max_ms: _Optional[int] = ...) -> None: ...

class DeclareQueueRequest(_message.Message):
    __slots__ = ("stream", "group", "policy", "delete_finished", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    DELETE_FINISHED_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    policy: Policy
    delete_finished: bool
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., delete_finished: bool = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class DeclareQueueResponse(_message.Message):
    __slots__ = ("header", "receipt", "changed")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    changed: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., changed: bool = ...) -> None: ...

class SetPolicyRequest(_message.Message):
    __slots__ = ("stream", "group", "policy", "request", "update")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    UPDATE_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    policy: Policy
    request: _common_pb2.RequestIdentity
    update: _containers.RepeatedScalarFieldContainer[PolicyOption]
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ..., update: _Optional[_Iterable[_Union[PolicyOption, str]]] = ...) -> None: ...

class SetPolicyResponse(_message.Message):
    __slots__ = ("header", "receipt")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ...) -> None: ...

class GetPolicyRequest(_message.Message):
    __slots__ = ("stream", "group", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class GetPolicyResponse(_message.Message):
    __slots__ = ("header", "policy", "paused", "in_flight", "ready", "in_backoff", "held", "dead", "failed", "leases_expired", "dead_lettered", "redriven", "filtered", "deferred", "circuit_open", "rate_limited", "waiting", "expired")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    IN_BACKOFF_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    DEAD_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    LEASES_EXPIRED_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERED_FIELD_NUMBER: _ClassVar[int]
    REDRIVEN_FIELD_NUMBER: _ClassVar[int]
    FILTERED_FIELD_NUMBER: _ClassVar[int]
    DEFERRED_FIELD_NUMBER: _ClassVar[int]
    CIRCUIT_OPEN_FIELD_NUMBER: _ClassVar[int]
    RATE_LIMITED_FIELD_NUMBER: _ClassVar[int]
    WAITING_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    policy: Policy
    paused: bool
    in_flight: int
    ready: int
    in_backoff: int
    held: int
    dead: int
    failed: int
    leases_expired: int
    dead_lettered: int
    redriven: int
    filtered: int
    deferred: int
    circuit_open: bool
    rate_limited: bool
    waiting: int
    expired: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., paused: bool = ..., in_flight: _Optional[int] = ..., ready: _Optional[int] = ..., in_backoff: _Optional[int] = ..., held: _Optional[int] = ..., dead: _Optional[int] = ..., failed: _Optional[int] = ..., leases_expired: _Optional[int] = ..., dead_lettered: _Optional[int] = ..., redriven: _Optional[int] = ..., filtered: _Optional[int] = ..., deferred: _Optional[int] = ..., circuit_open: bool = ..., rate_limited: bool = ..., waiting: _Optional[int] = ..., expired: _Optional[int] = ...) -> None: ...

class PauseGroupRequest(_message.Message):
    __slots__ = ("stream", "group", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class PauseGroupResponse(_message.Message):
    __slots__ = ("header", "receipt", "changed")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    changed: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., changed: bool = ...) -> None: ...

class ResumeGroupRequest(_message.Message):
    __slots__ = ("stream", "group", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class ResumeGroupResponse(_message.Message):
    __slots__ = ("header", "receipt", "changed")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    changed: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., changed: bool = ...) -> None: ...

class Settlement(_message.Message):
    __slots__ = ("id", "token", "action", "reason", "delay_ms", "hold_tenant")
    ID_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    HOLD_TENANT_FIELD_NUMBER: _ClassVar[int]
    id: _common_pb2.EntryId
    token: int
    action: SettleAction
    reason: str
    delay_ms: int
    hold_tenant: bool
    def __init__(self, id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., token: _Optional[int] = ..., action: _Optional[_Union[SettleAction, str]] = ..., reason: _Optional[str] = ..., delay_ms: _Optional[int] = ..., hold_tenant: bool = ...) -> None: ...

class SettlementResult(_message.Message):
    __slots__ = ("id", "token", "action", "accepted")
    ID_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    ACCEPTED_FIELD_NUMBER: _ClassVar[int]
    id: _common_pb2.EntryId
    token: int
    action: SettleAction
    accepted: bool
    def __init__(self, id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., token: _Optional[int] = ..., action: _Optional[_Union[SettleAction, str]] = ..., accepted: bool = ...) -> None: ...

class SettleRequest(_message.Message):
    __slots__ = ("stream", "group", "consumer", "settlements", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    SETTLEMENTS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    consumer: str
    settlements: _containers.RepeatedCompositeFieldContainer[Settlement]
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., consumer: _Optional[str] = ..., settlements: _Optional[_Iterable[_Union[Settlement, _Mapping]]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SettleResponse(_message.Message):
    __slots__ = ("header", "receipt", "results")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    results: _containers.RepeatedCompositeFieldContainer[SettlementResult]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., results: _Optional[_Iterable[_Union[SettlementResult, _Mapping]]] = ...) -> None: ...

class RedriveRequest(_message.Message):
    __slots__ = ("stream", "group", "dead_letter_stream", "start", "end", "count", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTER_STREAM_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    dead_letter_stream: str
    start: _common_pb2.IdBound
    end: _common_pb2.IdBound
    count: int
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., dead_letter_stream: _Optional[str] = ..., start: _Optional[_Union[_common_pb2.IdBound, _Mapping]] = ..., end: _Optional[_Union[_common_pb2.IdBound, _Mapping]] = ..., count: _Optional[int] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class RedriveResponse(_message.Message):
    __slots__ = ("header", "receipt", "redriven", "skipped", "next_start")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    REDRIVEN_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    NEXT_START_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    redriven: int
    skipped: int
    next_start: _common_pb2.EntryId
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., redriven: _Optional[int] = ..., skipped: _Optional[int] = ..., next_start: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ...) -> None: ...

class ScheduleRequest(_message.Message):
    __slots__ = ("stream", "fields", "delay_ms", "unix_ms", "request", "idempotency", "name", "keep_due")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    IDEMPOTENCY_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    KEEP_DUE_FIELD_NUMBER: _ClassVar[int]
    stream: str
    fields: _containers.RepeatedCompositeFieldContainer[_common_pb2.Field]
    delay_ms: int
    unix_ms: int
    request: _common_pb2.RequestIdentity
    idempotency: ScheduleIdempotency
    name: str
    keep_due: bool
    def __init__(self, stream: _Optional[str] = ..., fields: _Optional[_Iterable[_Union[_common_pb2.Field, _Mapping]]] = ..., delay_ms: _Optional[int] = ..., unix_ms: _Optional[int] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ..., idempotency: _Optional[_Union[ScheduleIdempotency, _Mapping]] = ..., name: _Optional[str] = ..., keep_due: bool = ...) -> None: ...

class ScheduleIdempotency(_message.Message):
    __slots__ = ("producer_id", "key", "from_fields")
    PRODUCER_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELDS_FIELD_NUMBER: _ClassVar[int]
    producer_id: bytes
    key: bytes
    from_fields: bool
    def __init__(self, producer_id: _Optional[bytes] = ..., key: _Optional[bytes] = ..., from_fields: bool = ...) -> None: ...

class ScheduleResponse(_message.Message):
    __slots__ = ("header", "receipt", "ticket", "duplicate")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    TICKET_FIELD_NUMBER: _ClassVar[int]
    DUPLICATE_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    ticket: _common_pb2.EntryId
    duplicate: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., ticket: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., duplicate: bool = ...) -> None: ...

class ListScheduledRequest(_message.Message):
    __slots__ = ("stream", "start", "count", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    start: _common_pb2.IdBound
    count: int
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., start: _Optional[_Union[_common_pb2.IdBound, _Mapping]] = ..., count: _Optional[int] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class ScheduledEntry(_message.Message):
    __slots__ = ("ticket", "fields")
    TICKET_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    ticket: _common_pb2.EntryId
    fields: _containers.RepeatedCompositeFieldContainer[_common_pb2.Field]
    def __init__(self, ticket: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., fields: _Optional[_Iterable[_Union[_common_pb2.Field, _Mapping]]] = ...) -> None: ...

class ListScheduledResponse(_message.Message):
    __slots__ = ("header", "entries", "next_start", "total")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_START_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    entries: _containers.RepeatedCompositeFieldContainer[ScheduledEntry]
    next_start: _common_pb2.EntryId
    total: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., entries: _Optional[_Iterable[_Union[ScheduledEntry, _Mapping]]] = ..., next_start: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., total: _Optional[int] = ...) -> None: ...

class CancelScheduledRequest(_message.Message):
    __slots__ = ("stream", "tickets", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    TICKETS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    tickets: _containers.RepeatedCompositeFieldContainer[_common_pb2.EntryId]
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., tickets: _Optional[_Iterable[_Union[_common_pb2.EntryId, _Mapping]]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class CancelScheduledResponse(_message.Message):
    __slots__ = ("header", "receipt", "cancelled")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    cancelled: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., cancelled: _Optional[int] = ...) -> None: ...

class RunScheduledRequest(_message.Message):
    __slots__ = ("stream", "tickets", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    TICKETS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    tickets: _containers.RepeatedCompositeFieldContainer[_common_pb2.EntryId]
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., tickets: _Optional[_Iterable[_Union[_common_pb2.EntryId, _Mapping]]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class RunScheduledResponse(_message.Message):
    __slots__ = ("header", "receipt", "ids")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    ids: _containers.RepeatedCompositeFieldContainer[_common_pb2.EntryId]
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., ids: _Optional[_Iterable[_Union[_common_pb2.EntryId, _Mapping]]] = ...) -> None: ...

class Recurrence(_message.Message):
    __slots__ = ("every_ms", "cron", "time_zone", "no_overlap_group")
    EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    CRON_FIELD_NUMBER: _ClassVar[int]
    TIME_ZONE_FIELD_NUMBER: _ClassVar[int]
    NO_OVERLAP_GROUP_FIELD_NUMBER: _ClassVar[int]
    every_ms: int
    cron: str
    time_zone: str
    no_overlap_group: str
    def __init__(self, every_ms: _Optional[int] = ..., cron: _Optional[str] = ..., time_zone: _Optional[str] = ..., no_overlap_group: _Optional[str] = ...) -> None: ...

class SetRecurringScheduleRequest(_message.Message):
    __slots__ = ("stream", "name", "recurrence", "fields", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    RECURRENCE_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    name: str
    recurrence: Recurrence
    fields: _containers.RepeatedCompositeFieldContainer[_common_pb2.Field]
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., name: _Optional[str] = ..., recurrence: _Optional[_Union[Recurrence, _Mapping]] = ..., fields: _Optional[_Iterable[_Union[_common_pb2.Field, _Mapping]]] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class SetRecurringScheduleResponse(_message.Message):
    __slots__ = ("header", "receipt", "changed", "next_unix_ms")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    NEXT_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    changed: bool
    next_unix_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., changed: bool = ..., next_unix_ms: _Optional[int] = ...) -> None: ...

class ListSchedulesRequest(_message.Message):
    __slots__ = ("stream", "start", "count", "options")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    start: str
    count: int
    options: _common_pb2.ReadOptions
    def __init__(self, stream: _Optional[str] = ..., start: _Optional[str] = ..., count: _Optional[int] = ..., options: _Optional[_Union[_common_pb2.ReadOptions, _Mapping]] = ...) -> None: ...

class NamedSchedule(_message.Message):
    __slots__ = ("name", "fields", "next_unix_ms", "ticket", "recurrence", "paused", "last_id", "last_planned_unix_ms", "appended", "missed", "skipped_full", "skipped_overlap")
    NAME_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    NEXT_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    TICKET_FIELD_NUMBER: _ClassVar[int]
    RECURRENCE_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    LAST_PLANNED_UNIX_MS_FIELD_NUMBER: _ClassVar[int]
    APPENDED_FIELD_NUMBER: _ClassVar[int]
    MISSED_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FULL_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_OVERLAP_FIELD_NUMBER: _ClassVar[int]
    name: str
    fields: _containers.RepeatedCompositeFieldContainer[_common_pb2.Field]
    next_unix_ms: _containers.RepeatedScalarFieldContainer[int]
    ticket: _common_pb2.EntryId
    recurrence: Recurrence
    paused: bool
    last_id: _common_pb2.EntryId
    last_planned_unix_ms: int
    appended: int
    missed: int
    skipped_full: int
    skipped_overlap: int
    def __init__(self, name: _Optional[str] = ..., fields: _Optional[_Iterable[_Union[_common_pb2.Field, _Mapping]]] = ..., next_unix_ms: _Optional[_Iterable[int]] = ..., ticket: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., recurrence: _Optional[_Union[Recurrence, _Mapping]] = ..., paused: bool = ..., last_id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ..., last_planned_unix_ms: _Optional[int] = ..., appended: _Optional[int] = ..., missed: _Optional[int] = ..., skipped_full: _Optional[int] = ..., skipped_overlap: _Optional[int] = ...) -> None: ...

class ListSchedulesResponse(_message.Message):
    __slots__ = ("header", "schedules", "next_start", "total")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    SCHEDULES_FIELD_NUMBER: _ClassVar[int]
    NEXT_START_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    schedules: _containers.RepeatedCompositeFieldContainer[NamedSchedule]
    next_start: str
    total: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., schedules: _Optional[_Iterable[_Union[NamedSchedule, _Mapping]]] = ..., next_start: _Optional[str] = ..., total: _Optional[int] = ...) -> None: ...

class PauseScheduleRequest(_message.Message):
    __slots__ = ("stream", "name", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    name: str
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., name: _Optional[str] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class PauseScheduleResponse(_message.Message):
    __slots__ = ("header", "receipt", "changed")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    changed: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., changed: bool = ...) -> None: ...

class ResumeScheduleRequest(_message.Message):
    __slots__ = ("stream", "name", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    name: str
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., name: _Optional[str] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class ResumeScheduleResponse(_message.Message):
    __slots__ = ("header", "receipt", "changed")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    changed: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., changed: bool = ...) -> None: ...

class TriggerScheduleRequest(_message.Message):
    __slots__ = ("stream", "name", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    name: str
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., name: _Optional[str] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class TriggerScheduleResponse(_message.Message):
    __slots__ = ("header", "receipt", "id")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    id: _common_pb2.EntryId
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., id: _Optional[_Union[_common_pb2.EntryId, _Mapping]] = ...) -> None: ...

class DeleteScheduleRequest(_message.Message):
    __slots__ = ("stream", "name", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    name: str
    request: _common_pb2.RequestIdentity
    def __init__(self, stream: _Optional[str] = ..., name: _Optional[str] = ..., request: _Optional[_Union[_common_pb2.RequestIdentity, _Mapping]] = ...) -> None: ...

class DeleteScheduleResponse(_message.Message):
    __slots__ = ("header", "receipt", "deleted")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RECEIPT_FIELD_NUMBER: _ClassVar[int]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    receipt: _common_pb2.Receipt
    deleted: bool
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., receipt: _Optional[_Union[_common_pb2.Receipt, _Mapping]] = ..., deleted: bool = ...) -> None: ...

class ConsumeRequest(_message.Message):
    __slots__ = ("start", "settle", "drain", "max_entries", "heartbeat")
    START_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    DRAIN_FIELD_NUMBER: _ClassVar[int]
    MAX_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    start: ConsumeStart
    settle: Settlements
    drain: bool
    max_entries: int
    heartbeat: bool
    def __init__(self, start: _Optional[_Union[ConsumeStart, _Mapping]] = ..., settle: _Optional[_Union[Settlements, _Mapping]] = ..., drain: bool = ..., max_entries: _Optional[int] = ..., heartbeat: bool = ...) -> None: ...

class ConsumeStart(_message.Message):
    __slots__ = ("stream", "group", "consumer", "max_entries", "max_bytes", "max_processing_ms", "extends_leases", "delete_consumer")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    MAX_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    MAX_BYTES_FIELD_NUMBER: _ClassVar[int]
    MAX_PROCESSING_MS_FIELD_NUMBER: _ClassVar[int]
    EXTENDS_LEASES_FIELD_NUMBER: _ClassVar[int]
    DELETE_CONSUMER_FIELD_NUMBER: _ClassVar[int]
    stream: str
    group: str
    consumer: str
    max_entries: int
    max_bytes: int
    max_processing_ms: int
    extends_leases: bool
    delete_consumer: bool
    def __init__(self, stream: _Optional[str] = ..., group: _Optional[str] = ..., consumer: _Optional[str] = ..., max_entries: _Optional[int] = ..., max_bytes: _Optional[int] = ..., max_processing_ms: _Optional[int] = ..., extends_leases: bool = ..., delete_consumer: bool = ...) -> None: ...

class Settlements(_message.Message):
    __slots__ = ("settlements",)
    SETTLEMENTS_FIELD_NUMBER: _ClassVar[int]
    settlements: _containers.RepeatedCompositeFieldContainer[Settlement]
    def __init__(self, settlements: _Optional[_Iterable[_Union[Settlement, _Mapping]]] = ...) -> None: ...

class ConsumeResponse(_message.Message):
    __slots__ = ("started", "entries", "settled", "drained", "heartbeat", "cancelled")
    STARTED_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    SETTLED_FIELD_NUMBER: _ClassVar[int]
    DRAINED_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    started: ConsumeStarted
    entries: LeasedEntries
    settled: SettlementResults
    drained: bool
    heartbeat: ConsumeHeartbeat
    cancelled: CancelledEntries
    def __init__(self, started: _Optional[_Union[ConsumeStarted, _Mapping]] = ..., entries: _Optional[_Union[LeasedEntries, _Mapping]] = ..., settled: _Optional[_Union[SettlementResults, _Mapping]] = ..., drained: bool = ..., heartbeat: _Optional[_Union[ConsumeHeartbeat, _Mapping]] = ..., cancelled: _Optional[_Union[CancelledEntries, _Mapping]] = ...) -> None: ...

class CancelledEntries(_message.Message):
    __slots__ = ("ids",)
    IDS_FIELD_NUMBER: _ClassVar[int]
    ids: _containers.RepeatedCompositeFieldContainer[_common_pb2.EntryId]
    def __init__(self, ids: _Optional[_Iterable[_Union[_common_pb2.EntryId, _Mapping]]] = ...) -> None: ...

class ConsumeStarted(_message.Message):
    __slots__ = ("header", "lease_ms", "max_processing_ms", "heartbeat_ms")
    HEADER_FIELD_NUMBER: _ClassVar[int]
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    MAX_PROCESSING_MS_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    header: _common_pb2.ResponseHeader
    lease_ms: int
    max_processing_ms: int
    heartbeat_ms: int
    def __init__(self, header: _Optional[_Union[_common_pb2.ResponseHeader, _Mapping]] = ..., lease_ms: _Optional[int] = ..., max_processing_ms: _Optional[int] = ..., heartbeat_ms: _Optional[int] = ...) -> None: ...

class ConsumeHeartbeat(_message.Message):
    __slots__ = ("lease_ms",)
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    lease_ms: int
    def __init__(self, lease_ms: _Optional[int] = ...) -> None: ...

class LeasedEntries(_message.Message):
    __slots__ = ("entries", "lease_ms")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[LeasedEntry]
    lease_ms: int
    def __init__(self, entries: _Optional[_Iterable[_Union[LeasedEntry, _Mapping]]] = ..., lease_ms: _Optional[int] = ...) -> None: ...

class LeasedEntry(_message.Message):
    __slots__ = ("entry", "token", "delivery_count")
    ENTRY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_COUNT_FIELD_NUMBER: _ClassVar[int]
    entry: _common_pb2.Entry
    token: int
    delivery_count: int
    def __init__(self, entry: _Optional[_Union[_common_pb2.Entry, _Mapping]] = ..., token: _Optional[int] = ..., delivery_count: _Optional[int] = ...) -> None: ...

class SettlementResults(_message.Message):
    __slots__ = ("results",)
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[SettlementResult]
    def __init__(self, results: _Optional[_Iterable[_Union[SettlementResult, _Mapping]]] = ...) -> None: ...
