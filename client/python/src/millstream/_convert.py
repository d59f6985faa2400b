"""Checks arguments, and converts between the library's values and protobuf messages."""

import math
from collections.abc import Callable, Iterable
from datetime import datetime
from typing import TYPE_CHECKING, Any, SupportsIndex, TypeAlias

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message

from . import _types
from ._errors import encoding, invalid
from ._fields import named_bytes, to_bytes, to_pairs
from ._types import (
    Action,
    Capacity,
    CapacityInfo,
    Condition,
    Defaults,
    Delivery,
    Entry,
    EntryId,
    Fields,
    GroupInfo,
    Ids,
    PendingEntry,
    Policy,
    PolicyInfo,
    References,
    Settlement,
    StreamChanges,
    StreamInfo,
)
from .v1 import common_pb2 as common
from .v1 import consumer_group_service_pb2 as groups
from .v1 import defaults_service_pb2 as patterns
from .v1 import delivery_service_pb2 as delivery
from .v1 import stream_service_pb2 as streams

if TYPE_CHECKING:
    from google._upb import _message as native

# Each implementation of protobuf has its own class.
Field: TypeAlias = "FieldDescriptor | native.FieldDescriptor"

# Ten years, the longest duration that the server accepts anywhere.
SECONDS_MAX = 3650 * 86400
KEY_BYTES_MAX = 1024
_ACTIONS: dict[Action, Any] = {action: delivery.SettleAction.Value(f"SETTLE_ACTION_{action.name}") for action in Action}


def is_duration(field: Field) -> bool:
    return bool(field.type == field.TYPE_UINT64 and field.name.endswith("_ms"))


def attribute_name(field: Field) -> str:
    name: str = field.name
    if field.type == field.TYPE_UINT32:
        return name.removesuffix("_s")
    return name.removesuffix("_ms") if is_duration(field) else name


# By the names of the attributes of Policy. An option has the number of its field.
POLICY_OPTIONS: dict[str, Any] = {attribute_name(field): field.number for field in delivery.Policy.DESCRIPTOR.fields}


def check_count(field: str, value: int, maximum: int) -> int:
    if not isinstance(value, int) or not 1 <= value <= maximum:
        raise invalid(field, f"must be an integer from 1 to {maximum}")
    return value


def check_seconds(field: str, value: float, *, allow_zero: bool = False) -> float:
    if not isinstance(value, int | float) or not 0 <= value <= SECONDS_MAX or (value == 0 and not allow_zero):
        raise invalid(field, f"must be a {'non-negative' if allow_zero else 'positive'} number of seconds, at most ten years")
    return value


def to_ms(field: str, seconds: float) -> int:
    # Rounds to microseconds first, because 1.1 * 1000 is slightly more than 1100.
    return math.ceil(round(check_seconds(field, seconds, allow_zero=True) * 1000, 3))


def to_optional_bytes(value: str | bytes | None) -> bytes | None:
    return None if value is None else to_bytes(value)


def to_fields(fields: Fields) -> list[common.Field]:
    return [common.Field(name=name, value=value) for name, value in to_pairs(fields)]


def set_append(
    append: streams.AppendRequest,
    stream: str,
    fields: Fields,
    max_length: int | None = None,
    if_key_last_id: EntryId | str | None = None,
) -> None:
    append.stream = stream
    add = append.fields.add
    for name, value in to_pairs(fields):
        field = add()
        field.name, field.value = name, value
    if max_length is not None:
        with encoding("max_length"):
            append.trim.max_length = max_length
    if if_key_last_id is not None:
        set_id(append.if_key_last_id, if_key_last_id)


def set_producer(append: streams.AppendRequest, producer: str | bytes | None, idempotency_key: str | bytes | None) -> None:
    if (producer is None) != (idempotency_key is None):
        raise invalid("idempotency_key", "must be given together with a producer")
    if producer is not None:
        set_idempotency(append.idempotency, producer, idempotency_key, "idempotency_key")


def check_key(key: str, field: str = "key") -> str:
    # In a request, an empty key cannot be distinguished from none.
    if not isinstance(key, str) or not 1 <= len(named_bytes(field, key)) <= KEY_BYTES_MAX:
        raise invalid(field, f"must be text of 1 to {KEY_BYTES_MAX} bytes")
    return key


def set_idempotency(
    message: streams.Idempotency | delivery.ScheduleIdempotency, producer: str | bytes, key: str | bytes | None, key_name: str
) -> None:
    message.producer_id = named_bytes("producer", producer)
    if key is None:
        message.from_fields = True
    else:
        message.key = named_bytes(key_name, key)


def set_id(message: common.EntryId, entry_id: EntryId | str) -> None:
    if isinstance(entry_id, str):
        entry_id = EntryId.parse(entry_id)
    if not isinstance(entry_id, EntryId):
        raise invalid("id", f"expected an EntryId or its text, not {type(entry_id).__name__}")
    message.ms, message.seq = entry_id.ms, entry_id.seq


def to_id(entry_id: EntryId | str) -> common.EntryId:
    message = common.EntryId()
    set_id(message, entry_id)
    return message


def to_ids(field: str, ids: Ids) -> list[common.EntryId]:
    if isinstance(ids, str | EntryId):
        raise invalid(field, "must be a list, also for one id")
    with encoding(field):
        return [to_id(entry_id) for entry_id in ids]


def to_bound(entry_id: EntryId | str | None) -> common.IdBound | None:
    return None if entry_id is None else common.IdBound(inclusive=to_id(entry_id))


def to_start(start: EntryId | str | None, after: EntryId | str | None) -> common.IdBound | None:
    if start is not None and after is not None:
        raise invalid("after", "cannot be combined with start")
    return to_bound(start) if after is None else common.IdBound(exclusive=to_id(after))


def to_position(after: EntryId | str | None) -> groups.GroupPosition:
    if after == "$":
        return groups.GroupPosition(end=True)
    return groups.GroupPosition(after=to_id(EntryId(0) if after is None else after))


def to_condition(condition: Condition) -> delivery.FieldCondition:
    tests = [condition.equals is not None, condition.one_of is not None, condition.prefix is not None, condition.exists]
    if sum(tests) != 1:
        raise invalid("filter", "a condition needs exactly one of equals, one_of, prefix and exists")
    # A string would become a list of its characters.
    if isinstance(condition.one_of, str | bytes):
        raise invalid("filter", "one_of must be a sequence of values")
    message = delivery.FieldCondition(
        field=to_bytes(condition.field),
        equals=to_optional_bytes(condition.equals),
        one_of=None if condition.one_of is None else delivery.FieldValues(values=map(to_bytes, condition.one_of)),
        prefix=to_optional_bytes(condition.prefix),
    )
    if condition.exists:
        message.exists = True
    return message


def to_arguments(fields: Iterable[Field], settings: object, option: str | None = None) -> dict[str, Any]:
    """Converts a generated dataclass to the arguments of its message. Errors name the `option` that contains it."""
    arguments: dict[str, Any] = {}
    for field in fields:
        name = attribute_name(field)
        value = getattr(settings, name)
        with encoding(option or name):
            # The default of a repeated field is an empty list.
            if field.default_value == []:
                arguments[field.name] = [to_argument(field, element, option or name) for element in value]
            elif value is not None or not field.has_presence:
                arguments[field.name] = to_argument(field, value, option or name)
    return arguments


def to_argument(field: Field, value: Any, option: str) -> Any:
    # Python takes False for 0, and a retention of 0 entries empties the stream.
    if isinstance(value, bool) and field.type != field.TYPE_BOOL:
        raise invalid(option, f"{attribute_name(field)} cannot be {value}")
    if field.message_type is delivery.FieldCondition.DESCRIPTOR:
        return to_condition(value)
    if field.message_type is common.EntryId.DESCRIPTOR:
        return to_id(value)
    if field.enum_type is common.References.DESCRIPTOR:
        return to_references(value)
    if field.message_type is not None:
        # Different settings have attributes with the same names.
        if not isinstance(value, getattr(_types, field.message_type.name)):
            raise invalid(option, f"expected {field.message_type.name}, not {type(value).__name__}")
        return to_arguments(field.message_type.fields, value, option)
    if is_duration(field):
        return to_ms(option, value)
    if field.type in (field.TYPE_UINT32, field.TYPE_UINT64) and not isinstance(value, SupportsIndex):
        raise invalid(option, f"{attribute_name(field)} must be an integer, not {type(value).__name__}")
    if field.type == field.TYPE_STRING and not isinstance(value, str | bytes | None):
        raise invalid(option, f"{attribute_name(field)} must be text, not {type(value).__name__}")
    return to_bytes(value) if field.type == field.TYPE_BYTES else value


def to_references(references: References | None) -> int:
    try:
        return common.REFERENCES_UNSPECIFIED if references is None else References(references).value
    except ValueError:
        raise invalid("references", f"must be {', '.join(map(str, References))} or None, not {references!r}") from None


def to_capacity(capacity: Capacity) -> streams.Capacity:
    return streams.Capacity(**to_arguments(streams.Capacity.DESCRIPTOR.fields, capacity))


def to_configure(stream: str, changes: StreamChanges, create_stream: bool) -> streams.ConfigureStreamRequest:
    others = ("stream", "create_stream", "request")
    settings = [field for field in streams.ConfigureStreamRequest.DESCRIPTOR.fields if field.name not in others]
    return streams.ConfigureStreamRequest(stream=stream, create_stream=create_stream, **to_arguments(settings, changes))


def to_defaults(defaults: Defaults) -> patterns.Defaults:
    return patterns.Defaults(**to_arguments(patterns.Defaults.DESCRIPTOR.fields, defaults))


def options_of(policy: Policy) -> set[delivery.PolicyOption]:
    """Returns the options that are set."""
    return {option for name, option in POLICY_OPTIONS.items() if getattr(policy, name) not in (None, (), [])}


def to_update(changes: Policy, remove: Iterable[str]) -> list[delivery.PolicyOption]:
    if isinstance(remove, str):
        raise invalid("remove", "must be a list of names")
    given = options_of(changes)
    removed = set()
    for name in remove:
        if name not in POLICY_OPTIONS:
            raise invalid("remove", f"Policy has no option {name!r}")
        if POLICY_OPTIONS[name] in given:
            raise invalid("remove", f"{name} cannot be both set and removed")
        removed.add(POLICY_OPTIONS[name])
    # A request without options would replace the whole policy.
    if not given and not removed:
        raise invalid("update", "at least one option is needed")
    return sorted(given | removed)


def to_policy(policy: Policy) -> delivery.Policy:
    return delivery.Policy(**to_arguments(delivery.Policy.DESCRIPTOR.fields, policy))


def to_queue(stream: str, group: str, delete_finished: bool, options: dict[str, Any]) -> delivery.DeclareQueueRequest:
    if unknown := [name for name in options if name not in POLICY_OPTIONS]:
        raise invalid(unknown[0], f"is not an option of a queue; these are delete_finished, {', '.join(POLICY_OPTIONS)}")
    policy = to_policy(Policy(**options))
    return delivery.DeclareQueueRequest(stream=stream, group=group, policy=policy, delete_finished=delete_finished)


def to_schedule(
    stream: str, fields: Fields, delay: float | None, at: datetime | None, name: str | None = None, keep_due: bool = False
) -> delivery.ScheduleRequest:
    if name == "":
        raise invalid("name", "must not be empty")
    if (delay is None) == (at is None):
        raise invalid("due", "exactly one of delay and at is needed")
    if at is not None and not hasattr(at, "timestamp"):
        raise invalid("at", "must be a datetime")
    return delivery.ScheduleRequest(
        stream=stream,
        fields=to_fields(fields),
        delay_ms=None if delay is None else to_ms("delay", delay),
        unix_ms=None if at is None else max(0, round(at.timestamp() * 1000)),
        name=name,
        keep_due=keep_due,
    )


def add_settlement(request: delivery.SettleRequest | delivery.Settlements, settlement: Settlement) -> None:
    # Constructors and copies of messages cost several times as much as assignments.
    message = request.settlements.add()
    set_id(message.id, settlement.id)
    message.token, message.action = settlement.token, _ACTIONS[settlement.action]
    if settlement.reason:
        message.reason = settlement.reason
    if settlement.delay is not None:
        message.delay_ms = to_ms("delay", settlement.delay)
    if settlement.hold_tenant:
        message.hold_tenant = True


def from_id(message: common.EntryId) -> EntryId:
    return EntryId(message.ms, message.seq)


def from_fields(fields: Iterable[common.Field]) -> tuple[tuple[bytes, bytes], ...]:
    return tuple([(field.name, field.value) for field in fields])


def from_entry(message: common.Entry) -> Entry:
    return Entry(from_id(message.id), from_fields(message.fields))


def _setters(cls: type, *names: str) -> list[Callable[[object, object], None]]:
    """Each delivery needs two frozen dataclasses, whose constructors are much slower than the setters of their slots."""
    return [getattr(cls, name).__set__ for name in names]


_set_ms, _set_seq = _setters(EntryId, "ms", "seq")
_set_id, _set_fields, _set_count, _set_token = _setters(Delivery, "id", "fields", "delivery_count", "token")
set_cancelled, set_outcomes = _setters(Delivery, "cancelled", "_outcomes")


def from_delivery(message: groups.DeliveredEntry | delivery.LeasedEntry) -> Delivery:
    entry, entry_id, result = message.entry, object.__new__(EntryId), object.__new__(Delivery)
    source_id = entry.id
    _set_ms(entry_id, source_id.ms)
    _set_seq(entry_id, source_id.seq)
    _set_id(result, entry_id)
    # A slice is faster than the iterator of protobuf, which ends with an exception.
    _set_fields(result, from_fields(entry.fields[:]))
    _set_count(result, message.delivery_count)
    _set_token(result, message.token)
    set_cancelled(result, False)
    return result


def from_pending(message: groups.PendingEntry) -> PendingEntry:
    return PendingEntry(
        id=from_id(message.id),
        consumer=message.consumer if message.HasField("consumer") else None,
        idle=message.idle_ms / 1000 if message.HasField("idle_ms") else None,
        delivery_count=message.delivery_count,
    )


def from_group_info(message: groups.GroupInfo) -> GroupInfo:
    return GroupInfo(
        consumers=message.consumers,
        pending=message.pending,
        last_delivered_id=from_id(message.last_delivered_id),
        lag=message.lag if message.HasField("lag") else None,
    )


def from_stream_info(message: streams.GetStreamResponse, its_groups: Iterable[groups.GroupInfo]) -> StreamInfo:
    return StreamInfo(
        length=message.length,
        size=message.bytes,
        first_id=from_id(message.first_entry.id) if message.HasField("first_entry") else None,
        last_id=from_id(message.last_id),
        entries_added=message.entries_added,
        groups={group.group: from_group_info(group) for group in its_groups},
    )


def from_capacity_info(message: streams.GetCapacityResponse) -> CapacityInfo:
    capacity = Capacity(**from_message(message.capacity))
    return CapacityInfo(
        capacity=capacity, length=message.length, size=message.bytes, unfinished=message.unfinished, full=message.full
    )


def from_bytes(value: bytes) -> str | bytes:
    """Returns text if the value is UTF-8."""
    try:
        return value.decode()
    except UnicodeDecodeError:
        return value


def from_condition(message: delivery.FieldCondition) -> Condition:
    return Condition(
        from_bytes(message.field),
        equals=from_bytes(message.equals) if message.HasField("equals") else None,
        one_of=tuple(map(from_bytes, message.one_of.values)) if message.HasField("one_of") else None,
        prefix=from_bytes(message.prefix) if message.HasField("prefix") else None,
        exists=message.exists,
    )


def from_message(message: Message) -> dict[str, Any]:
    """Converts a message to the arguments of its generated dataclass."""
    arguments: dict[str, Any] = {}
    for field in message.DESCRIPTOR.fields:
        if field.name == "header":
            continue
        name, value = attribute_name(field), getattr(message, field.name)
        if field.default_value == []:
            arguments[name] = tuple(from_value(field, element) for element in value)
        elif field.has_presence and not message.HasField(field.name):
            arguments[name] = None
        else:
            arguments[name] = from_value(field, value)
    return arguments


def from_value(field: Field, value: Any) -> Any:
    if isinstance(value, delivery.FieldCondition):
        return from_condition(value)
    if isinstance(value, Message):
        return getattr(_types, value.DESCRIPTOR.name)(**from_message(value))
    if field.enum_type is common.References.DESCRIPTOR:
        return next((known for known in References if known.value == value), None)
    if is_duration(field):
        return value / 1000
    return from_bytes(value) if isinstance(value, bytes) else value


def from_policy_info(message: delivery.GetPolicyResponse) -> PolicyInfo:
    return PolicyInfo(**from_message(message))
