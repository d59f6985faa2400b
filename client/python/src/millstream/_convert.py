"""Checks arguments, and converts between the library's values and protobuf messages."""

import math
from collections.abc import Iterable, Mapping
from contextlib import suppress

from ._errors import encoding, invalid
from ._types import Backoff, Entry, EntryId, Fields, Policy, PolicyInfo, Settlement
from .v1 import common_pb2 as common
from .v1 import delivery_service_pb2 as delivery

# Ten years, the longest duration that the server accepts anywhere.
SECONDS_MAX = 3650 * 86400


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


def to_bytes(value: str | bytes) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, bytes):
        return value
    raise TypeError(f"expected str or bytes, not {type(value).__name__}")


def to_fields(fields: Fields) -> list[common.Field]:
    with encoding("fields"):
        pairs: Iterable[tuple[str | bytes, str | bytes]] = fields.items() if isinstance(fields, Mapping) else fields
        messages = []
        for pair in pairs:
            # A string of two characters would unpack like a pair.
            if not isinstance(pair, tuple | list):
                raise TypeError("expected a mapping, or pairs of name and value")
            name, value = pair
            messages.append(common.Field(name=to_bytes(name), value=to_bytes(value)))
    if not messages:
        raise invalid("fields", "at least one is needed")
    return messages


def to_id(entry_id: EntryId) -> common.EntryId:
    if not isinstance(entry_id, EntryId):
        raise invalid("id", f"expected an EntryId, not {type(entry_id).__name__}")
    return common.EntryId(ms=entry_id.ms, seq=entry_id.seq)


def to_bound(entry_id: EntryId | None) -> common.IdBound | None:
    return None if entry_id is None else common.IdBound(inclusive=to_id(entry_id))


def to_policy(policy: Policy) -> delivery.Policy:
    backoff = None
    if policy.backoff is not None:
        backoff = delivery.Backoff(min_ms=to_ms("backoff", policy.backoff.min), max_ms=to_ms("backoff", policy.backoff.max))
    return delivery.Policy(
        lease_ms=None if policy.lease is None else to_ms("lease", policy.lease),
        backoff=backoff,
        max_deliveries=policy.max_deliveries,
        dead_letter_stream=policy.dead_letter_stream,
        ordering_key=None if policy.ordering_key is None else to_bytes(policy.ordering_key),
        max_in_flight=policy.max_in_flight,
        max_in_flight_per_consumer=policy.max_in_flight_per_consumer,
    )


def to_settlement(settlement: Settlement) -> delivery.Settlement:
    action = f"SETTLE_ACTION_{settlement.action.name}"
    return delivery.Settlement(id=to_id(settlement.id), token=settlement.token, action=action, reason=settlement.reason)


def from_id(message: common.EntryId) -> EntryId:
    return EntryId(message.ms, message.seq)


def from_fields(fields: Iterable[common.Field]) -> tuple[tuple[bytes, bytes], ...]:
    return tuple((field.name, field.value) for field in fields)


def from_entry(message: common.Entry) -> Entry:
    return Entry(from_id(message.id), from_fields(message.fields))


def from_policy(message: delivery.Policy) -> Policy:
    key: str | bytes = message.ordering_key
    with suppress(UnicodeDecodeError):
        key = message.ordering_key.decode()
    backoff = Backoff(message.backoff.min_ms / 1000, message.backoff.max_ms / 1000)
    # A setting that is present is never 0 or empty.
    return Policy(
        lease=message.lease_ms / 1000 or None,
        backoff=backoff if message.HasField("backoff") else None,
        max_deliveries=message.max_deliveries or None,
        dead_letter_stream=message.dead_letter_stream or None,
        ordering_key=key or None,
        max_in_flight=message.max_in_flight or None,
        max_in_flight_per_consumer=message.max_in_flight_per_consumer or None,
    )


def from_policy_info(message: delivery.GetPolicyResponse) -> PolicyInfo:
    return PolicyInfo(
        policy=from_policy(message.policy) if message.HasField("policy") else None,
        paused=message.paused,
        in_flight=message.in_flight,
        ready=message.ready,
        in_backoff=message.in_backoff,
        held=message.held,
        dead=message.dead,
        failed=message.failed,
        leases_expired=message.leases_expired,
        dead_lettered=message.dead_lettered,
        redriven=message.redriven,
    )
