"""The values that the library takes and returns."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum

from ._errors import invalid

Fields = Mapping[str, str | bytes] | Mapping[bytes, str | bytes] | Iterable[tuple[str | bytes, str | bytes]]
"""The fields of a new entry: a mapping, or pairs if a name occurs twice. Text is encoded as UTF-8."""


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


@dataclass(frozen=True, slots=True)
class Entry:
    """An entry with its fields in their order."""

    id: EntryId
    fields: tuple[tuple[bytes, bytes], ...]

    def get(self, name: str | bytes) -> bytes | None:
        """Returns the value of the first field with this name, or None."""
        wanted = name.encode() if isinstance(name, str) else name
        return next((value for field, value in self.fields if field == wanted), None)

    def text(self, name: str | bytes) -> str:
        """Returns the value of the first field with this name. Raises KeyError or UnicodeDecodeError."""
        value = self.get(name)
        if value is None:
            raise KeyError(name)
        return value.decode()


@dataclass(frozen=True, slots=True)
class Delivery(Entry):
    """An entry for a handler. `delivery_count` includes this delivery; `token` identifies it in a `Settlement`."""

    delivery_count: int
    token: int


@dataclass(frozen=True)
class Backoff:
    """The pause after a failed delivery, in seconds. It starts at `min` and doubles up to `max`."""

    min: float
    max: float


@dataclass(frozen=True, kw_only=True)
class Policy:
    """How the server retries, limits and orders the deliveries of a group."""

    lease: float | None = None
    """A delivery fails if it is not acknowledged or extended within this number of seconds. A consumer requires it."""
    backoff: Backoff | None = None
    max_deliveries: int | None = None
    """An entry becomes a dead letter after this number of failed deliveries. Requires `dead_letter_stream`."""
    dead_letter_stream: str | None = None
    ordering_key: str | bytes | None = None
    """Entries with the same value in this field are delivered in order, one at a time. Returned as text if it is UTF-8."""
    max_in_flight: int | None = None
    max_in_flight_per_consumer: int | None = None


@dataclass(frozen=True, kw_only=True)
class PolicyInfo:
    """The policy of a group, its pending entries by state, and its counters since it got a policy."""

    policy: Policy | None
    paused: bool
    in_flight: int
    """Entries that consumers have."""
    ready: int
    """Pending entries that the next reader gets."""
    in_backoff: int
    held: int
    """Entries that wait for an earlier one with the same ordering key."""
    dead: int
    """Entries that wait for their append to the dead-letter stream."""
    failed: int
    """Failed deliveries, including expired leases."""
    leases_expired: int
    dead_lettered: int
    redriven: int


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


@dataclass(frozen=True)
class Settlement:
    """The result of a delivery. The token 0 means any delivery to the consumer. The reason has at most 1,024 bytes."""

    id: EntryId
    action: Action
    token: int = 0
    reason: str = ""


@dataclass(frozen=True)
class Redriven:
    """The numbers of the group's dead letters that were returned to it, and that stay in the dead-letter stream."""

    redriven: int
    skipped: int
