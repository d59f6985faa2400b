"""Client library of Millstream.

`Client`, `Consumer` and `Producer` block the calling thread. `AsyncClient`, `AsyncConsumer` and `AsyncProducer` have the same
methods for asyncio. All durations are seconds. `millstream.v1` and `millstream.admin.v1` contain the generated messages.
"""

from ._batch import Batch, Result
from ._blocking import Client, Consumer, Producer
from ._client import AsyncClient
from ._consumer import AsyncConsumer
from ._errors import (
    AccessDeniedError,
    AlreadyExistsError,
    ClosedError,
    ConflictError,
    DecodeError,
    InvalidArgumentError,
    MillstreamError,
    NotFoundError,
    OutcomeUnknownError,
    Reason,
    RefusedError,
    StreamFullError,
    TrimmedError,
    UnavailableError,
)
from ._handler import Reject, Retry, Wait
from ._json import json_fields
from ._options import Options, Tls
from ._producer import AsyncProducer
from ._types import (
    Action,
    Appended,
    CapacityInfo,
    Condition,
    DeadLetter,
    Delivery,
    Entry,
    EntryId,
    Fields,
    GroupInfo,
    NamedSchedule,
    PendingEntry,
    Redriven,
    Scheduled,
    Settlement,
    StreamInfo,
)

__all__ = [
    "AccessDeniedError",
    "Action",
    "AlreadyExistsError",
    "Appended",
    "AsyncClient",
    "AsyncConsumer",
    "AsyncProducer",
    "Batch",
    "CapacityInfo",
    "Client",
    "ClosedError",
    "Condition",
    "ConflictError",
    "Consumer",
    "DeadLetter",
    "DecodeError",
    "Delivery",
    "Entry",
    "EntryId",
    "Fields",
    "GroupInfo",
    "InvalidArgumentError",
    "MillstreamError",
    "NamedSchedule",
    "NotFoundError",
    "Options",
    "OutcomeUnknownError",
    "PendingEntry",
    "Producer",
    "Reason",
    "Redriven",
    "RefusedError",
    "Reject",
    "Result",
    "Retry",
    "Scheduled",
    "Settlement",
    "StreamFullError",
    "StreamInfo",
    "Tls",
    "TrimmedError",
    "UnavailableError",
    "Wait",
    "json_fields",
]

# The rest of this file is generated from the .proto files by proto/generate.sh. Do not edit it.

from ._types import (
    Capacity,
    Backoff,
    CircuitBreaker,
    RateLimit,
    Policy,
    PolicyInfo,
    Retention,
    StreamSettings,
    StreamChanges,
    OffloadLimits,
    Defaults,
    Tombstone,
    Compaction,
    CompactionInfo,
    References,
)

__all__ += [
    "Capacity",
    "Backoff",
    "CircuitBreaker",
    "RateLimit",
    "Policy",
    "PolicyInfo",
    "Retention",
    "StreamSettings",
    "StreamChanges",
    "OffloadLimits",
    "Defaults",
    "Tombstone",
    "Compaction",
    "CompactionInfo",
    "References",
]
