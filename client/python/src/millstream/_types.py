"""The values that the library takes and returns."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from datetime import datetime
from enum import Enum
from typing import Any, ClassVar, Protocol, TypeVar, cast

from . import _json
from ._errors import ClosedError, DecodeError, invalid
from ._fields import to_pairs
from ._handler import is_error

T = TypeVar("T")
Value = str | bytes | int | float


class _Dataclass(Protocol):
    __dataclass_fields__: ClassVar[dict[str, Any]]


class _PydanticModel(Protocol):
    def model_dump(self) -> dict[str, Any]: ...


# With Value instead of Any, mypy refuses a literal that has both text and numbers: for a union, it infers dict[str, object].
Fields = Mapping[str, Any] | Mapping[bytes, Any] | Iterable[tuple[str | bytes, Value]] | _Dataclass | _PydanticModel
"""The fields of a new entry: a mapping, pairs if a name occurs twice, or an object for `Entry.decode`.

A value is bytes, text, which is stored as UTF-8, or an int, finite float, Decimal, UUID, date or time, which is stored as text.
"""


@dataclass(frozen=True, order=True, slots=True)
class EntryId:
    """The id of an entry, or the ticket of a scheduled entry. `ms` is milliseconds since the Unix epoch."""

    ms: int
    seq: int = 0

    @staticmethod
    def parse(text: str) -> "EntryId":
        """Parses `ms-seq`. Raises InvalidArgumentError for other text."""
        match = re.fullmatch(r"([0-9]{1,20})-([0-9]{1,20})", text)
        if not match or max(int(match[1]), int(match[2])) >= 2**64:
            raise invalid("id", "must be two unsigned 64-bit numbers, as in 1700000000000-0")
        return EntryId(int(match[1]), int(match[2]))

    def __str__(self) -> str:
        return f"{self.ms}-{self.seq}"


Ids = Iterable[EntryId] | Iterable[EntryId | str]


@dataclass(frozen=True, slots=True)
class Entry:
    """An entry with its fields in their order."""

    id: EntryId
    fields: tuple[tuple[bytes, bytes], ...]

    def _bytes(self, name: str | bytes) -> bytes | None:
        wanted = name.encode() if isinstance(name, str) else name
        return next((value for key, value in self.fields if key == wanted), None)

    def get(self, name: str | bytes) -> str | None:
        """Returns `entry[name]`, or None if there is no such field."""
        value = self._bytes(name)
        return None if value is None else value.decode()

    def text(self, name: str | bytes) -> str:
        """Returns the value of the first field with this name. Raises KeyError or UnicodeDecodeError; `fields` has the bytes."""
        value = self.get(name)
        if value is None:
            raise KeyError(name)
        return value

    __getitem__ = text

    def __contains__(self, name: str | bytes) -> bool:
        return self._bytes(name) is not None

    def decode(self, wanted: type[T]) -> T:
        """Returns the dataclass, pydantic model or dict with these fields. Raises DecodeError if they do not fit.

        A plain field, as a Redis client writes it, is read as JSON if its type accepts no text. The fields that the server adds
        to ticks and dead letters are left out.
        """
        try:
            return cast(T, _json.decode(self.fields, wanted))
        except (ValueError, RecursionError) as error:
            raise DecodeError(f"cannot decode entry {self.id}: {error}") from error


class Outcomes(dict[int, Exception]):
    """What `Delivery.fail` was given during one call of a handler, by token."""

    is_closed = False


class _Handled(Entry):
    # This is no field of the dataclass, so that `asdict` and copies leave it out. Outside of a handler, it is missing.
    __slots__ = ("_outcomes",)
    _outcomes: Outcomes


@dataclass(frozen=True, slots=True)
class Delivery(_Handled):
    """An entry for a consumer. `delivery_count` includes this delivery; `token` identifies it in a `Settlement`."""

    delivery_count: int
    token: int
    cancelled: bool = field(default=False, compare=False, repr=False, kw_only=True)
    """Becomes true when the handler should stop: after `handler_timeout` or `grace`, or when the lease is lost."""

    def __post_init__(self) -> None:
        if type(self.fields) is not tuple:
            pairs = to_pairs(self.fields) if self.fields else []
            object.__setattr__(self, "fields", tuple(pairs))

    def fail(self, error: Exception | type[Exception]) -> None:
        """Gives only this entry the outcome of raising `error`, such as Reject, Retry or Wait, when the handler returns.

        The last error counts. A returned Batch is stored with the other entries of the call, and not at all if there are none.
        Raises ClosedError if no running handler has this delivery.
        """
        if not is_error(error):
            raise invalid("error", f"must be an exception, such as Reject(reason), not {type(error).__name__}")
        if not hasattr(self, "_outcomes") or self._outcomes.is_closed:
            raise ClosedError(f"no running handler has entry {self.id}; outside of a handler, use Client.settle")
        self._outcomes[self.token] = error() if isinstance(error, type) else error

    @property
    def error(self) -> Exception | None:
        """What `fail` was given, for the unit test of a handler."""
        return self._outcomes.get(self.token) if hasattr(self, "_outcomes") else None

    @staticmethod
    def of(fields: Fields, *, id: EntryId | str = "1-0", delivery_count: int = 1) -> "Delivery":
        """Makes a delivery for the unit test of a handler, from the fields of an append."""
        pairs = to_pairs(fields)
        delivery = Delivery(EntryId.parse(str(id)), tuple(pairs), delivery_count, 0)
        object.__setattr__(delivery, "_outcomes", Outcomes())
        return delivery


@dataclass(frozen=True, slots=True, kw_only=True)
class DeadLetter(Entry):
    """`id` is that in the dead-letter stream, and `fields` are those of the original entry."""

    stream: str
    original_id: EntryId
    group: str
    consumer: str
    """The last one. Empty if there was none."""
    delivery_count: int
    reason: str


@dataclass(frozen=True, kw_only=True)
class NamedSchedule:
    """A recurring schedule, or a scheduled entry with a name. Each tick is in exactly one of the last four counters."""

    name: str
    fields: tuple[tuple[bytes, bytes], ...]
    next_times: tuple[datetime, ...]
    """When up to three next entries are due. Empty during a pause."""
    every: float | None
    cron: str | None
    time_zone: str | None
    no_overlap_group: str | None
    paused: bool
    last_id: EntryId | None
    """The last entry that it has appended."""
    appended: int
    missed: int
    """Ticks without an entry of their own, because a later tick had passed too."""
    skipped_full: int
    skipped_overlap: int


@dataclass(frozen=True, slots=True, kw_only=True)
class PendingEntry:
    """An entry that a group has read, and that is not acknowledged."""

    id: EntryId
    consumer: str | None
    """None if no consumer has the entry, as after a release."""
    idle: float | None
    """Seconds since the last delivery. None if no consumer has the entry."""
    delivery_count: int


@dataclass(frozen=True, kw_only=True)
class GroupInfo:
    """The position of a group, and the numbers of its consumers and pending entries."""

    consumers: int
    pending: int
    last_delivered_id: EntryId
    lag: int | None
    """Entries that no consumer has received yet. None if deletions have made the number unknown."""


@dataclass(frozen=True, kw_only=True)
class StreamInfo:
    """A stream, with its groups by their names."""

    length: int
    size: int
    """Bytes of all entries."""
    first_id: EntryId | None
    """None if the stream is empty."""
    last_id: EntryId
    """The id that `if_last_id` is compared with. Deleting entries does not lower it."""
    entries_added: int
    """Entries that were ever appended."""
    groups: Mapping[str, GroupInfo]


@dataclass(frozen=True, kw_only=True)
class CapacityInfo:
    """The capacity of a stream, and the numbers that it limits."""

    capacity: "Capacity"
    length: int
    size: int
    """Bytes of all entries."""
    unfinished: int
    full: bool


@dataclass(frozen=True)
class Condition:
    """A condition of a filter on the first field with this name. Exactly one of the keyword arguments is needed."""

    field: str | bytes
    _: KW_ONLY
    equals: str | bytes | None = None
    one_of: Sequence[str | bytes] | None = None
    """1 to 1,000 values. Returned as a tuple."""
    prefix: str | bytes | None = None
    exists: bool = False


class Action(Enum):
    """What a consumer reports about a delivery."""

    ACK = 1
    """The entry is processed."""
    EXTEND = 2
    """The lease starts again."""
    RELEASE = 3
    """The entry was not tried: the delivery does not count, and there is no backoff."""
    FAIL = 4
    """The entry is delivered again after its backoff, or becomes a dead letter."""
    REJECT = 5
    """The entry must not be delivered again."""
    WAIT = 6
    """The entry is delivered again after a delay. The delivery does not count, and has not failed."""


@dataclass(frozen=True, init=False)
class Settlement:
    """The result of a delivery. The token 0 means any delivery to the consumer. The reason is shortened to 1,024 bytes."""

    id: EntryId
    action: Action
    token: int = 0
    reason: str = ""
    delay: float | None = None
    """Seconds, at most 30 days. For FAIL, they replace the backoff. WAIT requires them."""
    hold_tenant: bool = False
    """Only for WAIT: the group delivers no other entry of this entry's tenant during the delay either."""

    # Unlike a generated constructor, this one accepts text for an attribute that is always an EntryId.
    def __init__(
        self,
        id: EntryId | str,
        action: Action,
        token: int = 0,
        reason: str = "",
        delay: float | None = None,
        hold_tenant: bool = False,
    ) -> None:
        values = vars(self)
        values["id"] = EntryId.parse(id) if isinstance(id, str) else id
        values["action"], values["token"], values["reason"] = action, token, reason
        values["delay"], values["hold_tenant"] = delay, hold_tenant


@dataclass(frozen=True)
class Appended:
    """The result of `append_once`. If `duplicate` is true, the key was used before, and `id` is that of the first attempt.

    That attempt may be one of the library's own, whose answer was lost. Its entry may have been deleted since.
    """

    id: EntryId
    duplicate: bool


@dataclass(frozen=True)
class Scheduled:
    """The result of `schedule_once`. If `duplicate` is true, nothing was scheduled, and the ticket is that of the first call."""

    ticket: EntryId
    duplicate: bool


@dataclass(frozen=True)
class Redriven:
    """The numbers of the group's dead letters that were returned to it, and that stay in the dead-letter stream."""

    redriven: int
    skipped: int


# The rest of this file is generated from the .proto files by proto/generate.sh. Do not edit it.


class References(Enum):
    """What happens to the references of consumer groups when an entry is deleted from its stream. A group refers to an
    entry that it has not delivered yet, and to one that is pending."""

    KEEP = 1
    """References are kept: a pending entry stays pending although it is deleted (KEEPREF)."""
    DELETE = 2
    """References are deleted: the entry is no longer pending in any group (DELREF)."""
    ACKED = 3
    """Entries that a group refers to are not deleted (ACKED)."""


@dataclass(frozen=True, kw_only=True)
class Capacity:
    """A stream that has reached one of these limits refuses new entries with STREAM_FULL. Each is at least 1."""

    max_length: int | None = None
    """Number of entries. It must be greater than that of the retention. None: no limit."""
    max_bytes: int | None = None
    """Size of all entries in bytes; the last entry can exceed it. It must be greater than that of the retention. None:
    no limit."""
    max_unfinished: int | None = None
    """The lag and the pending entries of the group that has the most. A stream without groups has none. None: no
    limit."""


@dataclass(frozen=True)
class Backoff:
    """An exponential backoff. If both pauses are 0, a failed entry is delivered again at once."""

    min: float
    """The pause after the first delivery. It doubles after each further one. In seconds."""
    max: float
    """The longest pause: at least the first one, and at most 30 days. In seconds."""


@dataclass(frozen=True)
class CircuitBreaker:
    """Stops the deliveries of a group while they all fail. While it is open, the group delivers one entry after each
    pause, and failed deliveries do not count against `max_deliveries`. The first acknowledgement closes it."""

    failures: int
    """It opens after this many failed deliveries without an acknowledgement between them: at least 1."""
    pause: float
    """The time between deliveries while it is open: 1 ms to 30 days. In seconds."""


@dataclass(frozen=True)
class RateLimit:
    """Spreads deliveries evenly over time. Retries count, too."""

    entries: int
    """Deliveries per period: 1 to 1,000,000,000."""
    period: float = 1.0
    """The period: 1 ms to 30 days. In seconds."""
    field: str | bytes | None = None
    """The limit applies to each value of this field, and the values take turns. It must not differ from
    `fairness_field`. None: the limit applies to the group. Returned as text if it is UTF-8."""
    burst: int | None = None
    """After a time without deliveries, this many entries may be delivered at once: 1 to `entries`. None: those of 4 %
    of the period or of 40 ms, whichever is longer, and one more."""


@dataclass(frozen=True, kw_only=True)
class Policy:
    """How the server retries, limits and orders the deliveries of a group. Each setting is optional; a number that is
    set must be at least 1. Durations have the precision of a millisecond."""

    lease: float | None = None
    """A delivery fails if it is not acknowledged or extended within this time: at most 30 days. The consumers of the
    libraries require it. In seconds."""
    backoff: Backoff | None = None
    """The pause between a failed delivery and the next one. None: one second at first, and at most one minute."""
    max_deliveries: int | None = None
    """An entry becomes a dead letter when this many deliveries have failed. Requires `dead_letter_stream`."""
    dead_letter_stream: str | None = None
    """The stream that receives the dead letters. It is created when it is needed, and must not be the group's
    stream."""
    ordering_key: str | bytes | None = None
    """The name of a field, 1 to 1,024 bytes. Entries with the same value in it are delivered in order, one at a time.
    It can only be changed while no entries are pending, waiting or deferred. Returned as text if it is UTF-8."""
    max_in_flight: int | None = None
    """Maximum number of entries that the consumers of the group have together."""
    max_in_flight_per_consumer: int | None = None
    """Maximum number of entries that one consumer has."""
    jitter_percent: int | None = None
    """Shortens each backoff by up to this many percent, 1 to 100, so that entries that failed together are not retried
    together."""
    circuit_breaker: CircuitBreaker | None = None
    """Stops the deliveries while they all fail. None: they continue."""
    filter: Sequence[Condition] = ()
    """The group receives only entries that meet all of these conditions, at most 16. The others count as acknowledged.
    Returned as a tuple."""
    rate_limit: RateLimit | None = None
    """Limits the deliveries per period. None: no limit."""
    priority_field: str | bytes | None = None
    """The name of a field, 1 to 1,024 bytes. Entries with a greater number in it are delivered first. An entry without
    a number has the priority 0. Returned as text if it is UTF-8."""
    fairness_field: str | bytes | None = None
    """The name of a field, 1 to 1,024 bytes. Its values take turns, so that the backlog of one does not delay the
    others. Returned as text if it is UTF-8."""
    lookahead: int | None = None
    """How many entries of one ordering key, or with one value and priority, may wait for their delivery: 1 to 1,000.
    Further ones are deferred: they stay in the stream until there is room. None: 1,000."""
    max_in_flight_per_tenant: int | None = None
    """Maximum number of entries of one tenant that the consumers have together. A tenant is a value of `fairness_field`
    or of the field of `rate_limit`, one of which is required."""
    max_wait: float | None = None
    """An entry that has had no delivery this long after the time in its id becomes a dead letter with the reason
    "expired": at most 30 days. Requires `dead_letter_stream`. In seconds."""
    deadline_field: str | bytes | None = None
    """The name of a field, 1 to 1,024 bytes, with such a deadline in milliseconds since the Unix epoch. An entry
    without a value, or with 0, has none. Requires `dead_letter_stream`. Returned as text if it is UTF-8."""


@dataclass(frozen=True, kw_only=True)
class PolicyInfo:
    """The result of `get_policy`. With a policy, each pending or waiting entry counts in exactly one of `in_flight`,
    `ready`, `in_backoff`, `held` and `dead`."""

    policy: Policy | None
    """None: the group has no policy."""
    paused: bool
    """The group delivers nothing."""
    in_flight: int
    """Entries that consumers have."""
    ready: int
    """Entries that the next reader gets."""
    in_backoff: int
    """Entries that wait for the end of their backoff."""
    held: int
    """Entries that wait for an earlier one with the same ordering key."""
    dead: int
    """Entries that wait for their append to the dead-letter stream."""
    failed: int
    """Deliveries that have failed since the group got a policy, including expired leases."""
    leases_expired: int
    """Leases that have expired since then."""
    dead_lettered: int
    """Entries that were appended to the dead-letter stream since then."""
    redriven: int
    """Dead letters that were returned to the group since then."""
    filtered: int = 0
    """Entries that the filter has skipped since then."""
    deferred: int = 0
    """Entries that the group has passed and will read later, because enough entries with their key or value wait. They
    are not pending, and count in the lag."""
    circuit_open: bool = False
    """The circuit breaker is open."""
    rate_limited: bool = False
    """The rate limit holds entries back: those of the group, or those of at least one value."""
    waiting: int = 0
    """The `ready` and `held` entries that no consumer has received yet. They are not pending, and count in the lag."""
    expired: int = 0
    """Entries that have become dead letters because of their deadlines since the group got a policy."""


@dataclass(frozen=True, kw_only=True)
class Retention:
    """Automatic trimming. The server deletes the oldest entries within about a second until every limit that is set
    holds. It retries for entries that are kept because a group refers to them: after one second at first, later every
    30 seconds."""

    max_length: int | None = None
    """Maximum number of entries. None: no limit."""
    min_id: EntryId | str | None = None
    """Delete entries with ids smaller than this. None: no such limit. Returned as an EntryId."""
    max_age: float | None = None
    """Maximum age, at least 1 ms, by the millisecond part of the entry's id. None: no limit. In seconds."""
    max_bytes: int | None = None
    """Maximum size in bytes, as in StreamInfo.size. None: no limit."""
    references: References | None = None
    """What happens to the groups' references. By default, entries that a group still needs are spared, and a stream
    without groups is trimmed to its limits. ACKED also keeps all entries until the stream has a group. KEEP and DELETE
    delete unfinished entries too."""


@dataclass(frozen=True, kw_only=True)
class StreamSettings:
    """The settings of a stream."""

    idempotency_duration: int
    """How long an idempotency key is remembered, in seconds: 1 to 86,400; 100 by default (IDMP-DURATION). Counted from
    the millisecond part of the entry's id."""
    idempotency_keys_max: int
    """How many idempotency keys are remembered per producer: 1 to 10,000; 10,000 by default (IDMP-MAXSIZE)."""
    retention: Retention
    """Which entries the server deletes by itself. Default: none."""


@dataclass(frozen=True, kw_only=True)
class StreamChanges:
    """The settings for `configure_stream`. At least one setting is required; absent settings are unchanged."""

    idempotency_duration: int | None = None
    """See StreamSettings. A change of the value discards all remembered keys of the stream."""
    idempotency_keys_max: int | None = None
    """See StreamSettings. A change of the value discards all remembered keys of the stream."""
    retention: Retention | None = None
    """Replaces the limits of the retention. If it names no `references`, the present ones stay. One without limits
    removes the retention."""


@dataclass(frozen=True, kw_only=True)
class OffloadLimits:
    """How much of a stream stays on the nodes. An entry moves to the object store when it is beyond one of the
    limits."""

    max_age: float | None = None
    """By the time in an entry's id. None: no limit. In seconds."""
    max_bytes: int | None = None
    """The size of the newest entries in bytes. None: no limit."""


@dataclass(frozen=True, kw_only=True)
class Defaults:
    """The settings for one pattern. A stream gets each setting from the longest matching pattern that has it. A setting
    without any limit or option therefore makes an exception from a shorter pattern, and an absent one does not."""

    retention: Retention | None = None
    """Which entries the server deletes by itself."""
    capacity: Capacity | None = None
    """When the stream refuses new entries."""
    offload: OffloadLimits | None = None
    """Which entries move to the object store. A node without an archive refuses limits with INVALID_ARGUMENT."""
    policy: Policy | None = None
    """For new groups. The first `*` in `dead_letter_stream` stands for the name of the group's stream."""
    key_field: str | bytes | None = None
    """The field by which the stream indexes its entries, at most 1,024 bytes. Empty: none. Returned as text if it is
    UTF-8."""


@dataclass(frozen=True, kw_only=True)
class Tombstone:
    """Describes the entries that mark their keys as deleted. Such an entry disappears after its lifetime, and with it
    the key."""

    field: str | bytes
    """The name of a field other than the key field, 1 to 1,024 bytes. Returned as text if it is UTF-8."""
    value: str | bytes
    """The value that this field has in a tombstone, at most 1,024 bytes. Returned as text if it is UTF-8."""
    lifetime: float | None = None
    """How long a tombstone stays after the earlier entries of its key were deleted. A reader without a group must reach
    the end of the stream within this time. None: one day. In seconds."""


@dataclass(frozen=True, kw_only=True)
class Compaction:
    """Which entries a compacted stream keeps for each value of its key field. Entries without that field stay."""

    keep: int | None = None
    """How many of its last entries each key keeps, at most 10,000. None: 1."""
    tombstone: Tombstone | None = None
    """Which entries mark their keys as deleted. This needs a `keep` of 1. None: every key stays."""


@dataclass(frozen=True, kw_only=True)
class CompactionInfo:
    """The result of `get_compaction`."""

    compaction: Compaction | None = None
    """None: the stream is not compacted."""
    cleaned_id: EntryId | str | None = None
    """Up to this id, no key has more entries than it keeps. 0-0 at first. Returned as an EntryId."""
    deleted: int
    """The number of entries that compaction has deleted from the stream."""
    waits_for_group: str | None = None
    """The group that must finish entries before compaction can get further. None: there is none."""
