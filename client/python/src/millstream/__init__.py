"""Client library of Millstream.

`Client`, `Consumer` and `Producer` block the calling thread. `AsyncClient`, `AsyncConsumer` and `AsyncProducer` have the same
methods for asyncio. All durations are seconds. `millstream.v1` and `millstream.admin.v1` contain the generated messages.
"""

from ._blocking import Client, Consumer, Producer
from ._client import AsyncClient
from ._consumer import AsyncConsumer, Reject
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
from ._types import Action, Backoff, Delivery, Entry, EntryId, Fields, Policy, PolicyInfo, Redriven, Settlement

__all__ = [
    "AccessDeniedError",
    "Action",
    "AlreadyExistsError",
    "AsyncClient",
    "AsyncConsumer",
    "AsyncProducer",
    "Backoff",
    "Client",
    "ClosedError",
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
    "Reason",
    "Redriven",
    "RefusedError",
    "Reject",
    "Settlement",
    "Tls",
    "UnavailableError",
]
