"""Client library of Millstream.

`Client`, `Consumer` and `Producer` block the calling thread. `AsyncClient`, `AsyncConsumer` and `AsyncProducer` have the same
methods for asyncio. All durations are seconds. `millstream.v1` and `millstream.admin.v1` contain the generated messages.
"""

from ._blocking import Client, Consumer, Producer
from ._client import AsyncClient
from ._consumer import AsyncConsumer, Reject, Retry
from ._errors import (
    AccessDeniedError,
    AlreadyExistsError,
    ClosedError,
    InvalidArgumentError,
    MillstreamError,
    NotFoundError,
    OutcomeUnknownError,
    Reason,
    RefusedError,
    UnavailableError,
)
from ._options import Options, Tls
from ._producer import AsyncProducer
from ._types import (
    Action,
    Backoff,
    CircuitBreaker,
    Condition,
    Delivery,
    Entry,
    EntryId,
    Fields,
    Policy,
    PolicyInfo,
    RateLimit,
    Redriven,
    Scheduled,
    Settlement,
)

__all__ = [
    "AccessDeniedError",
    "Action",
    "AlreadyExistsError",
    "AsyncClient",
    "AsyncConsumer",
    "AsyncProducer",
    "Backoff",
    "CircuitBreaker",
    "Client",
    "ClosedError",
    "Condition",
    "Consumer",
    "Delivery",
    "Entry",
    "EntryId",
    "Fields",
    "InvalidArgumentError",
    "MillstreamError",
    "NotFoundError",
    "Options",
    "OutcomeUnknownError",
    "Policy",
    "PolicyInfo",
    "Producer",
    "RateLimit",
    "Reason",
    "Redriven",
    "RefusedError",
    "Reject",
    "Retry",
    "Scheduled",
    "Settlement",
    "Tls",
    "UnavailableError",
]
