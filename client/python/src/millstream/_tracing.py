"""Spans by OpenTelemetry's conventions for messaging, and W3C's trace context in the fields of an entry.

Only a client with `Options.tracing` imports this module, and with it OpenTelemetry.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from google.protobuf.message import Message
from opentelemetry import context, trace
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from ._handler import Wait
from ._types import Delivery
from .v1.batch_service_pb2 import BatchRequest
from .v1.delivery_service_pb2 import ConsumeStart, ScheduleRequest
from .v1.stream_service_pb2 import AppendRequest

T = TypeVar("T")

# Not the global propagator: its baggage would be stored with each entry.
_PROPAGATOR = TraceContextTextMapPropagator()


def _entries_of(request: Message) -> list[AppendRequest | ScheduleRequest]:
    """Omits those whose idempotency key is derived from their fields."""
    if isinstance(request, BatchRequest):
        parts = [getattr(it, kind) for it in request.operations if (kind := it.WhichOneof("operation")) in ("append", "schedule")]
    else:
        parts = [request]
    return [it for it in parts if isinstance(it, AppendRequest | ScheduleRequest) and not it.idempotency.from_fields]


def _attributes(operation: str) -> dict[str, str]:
    return {"messaging.system": "millstream", "messaging.operation.name": operation, "messaging.operation.type": operation}


def _context_of(delivery: Delivery) -> context.Context:
    carrier = {name: (delivery._bytes(name) or b"").decode(errors="replace") for name in ("traceparent", "tracestate")}
    return _PROPAGATOR.extract(carrier, context.Context())


class Tracing:
    """Makes spans with the global tracer provider."""

    def __init__(self) -> None:
        self._tracer = trace.get_tracer("millstream")

    @contextmanager
    def produce(self, operation: str, request: Message) -> Iterator[None]:
        """A span for the entries of a request, if it has any. It is added to those that have no trace yet."""
        entries = _entries_of(request)
        if not entries:
            yield
            return
        name, attributes = operation, _attributes(operation)
        if len({entry.stream for entry in entries}) == 1:
            name = f"{operation} {entries[0].stream}"
            attributes["messaging.destination.name"] = entries[0].stream
        with self._tracer.start_as_current_span(name, kind=trace.SpanKind.PRODUCER, attributes=attributes) as span:
            carrier: dict[str, str] = {}
            _PROPAGATOR.inject(carrier)
            for entry in entries:
                if entry.fields and all(field.name != b"traceparent" for field in entry.fields):
                    for key, value in carrier.items():
                        entry.fields.add(name=key.encode(), value=value.encode())
            try:
                yield
            except Exception as error:
                span.set_attribute("error.type", type(error).__name__)
                raise

    @contextmanager
    def process(self, start: ConsumeStart, deliveries: list[Delivery], is_bulk: bool) -> Iterator[None]:
        """The span of a handler, with links to its entries. That of a single entry also continues the trace of that entry."""
        attributes: dict[str, str | int] = {
            **_attributes("process"),
            "messaging.destination.name": start.stream,
            "messaging.consumer.group.name": start.group,
        }
        parent, links = context.Context(), []
        for delivery in deliveries:
            origin, identity = _context_of(delivery), {"messaging.message.id": str(delivery.id)}
            if (producer := trace.get_current_span(origin).get_span_context()).is_valid:
                links.append(trace.Link(producer, identity if is_bulk else None))
            if not is_bulk:
                parent = origin
                attributes.update(identity)
        if is_bulk:
            attributes["messaging.batch.message_count"] = len(deliveries)
        with self._tracer.start_as_current_span(f"process {start.stream}", parent, trace.SpanKind.CONSUMER, attributes, links):
            yield

    def fail(self, error: BaseException) -> None:
        """Marks the current span, unless the error is a Wait."""
        if isinstance(error, Wait):
            return
        span = trace.get_current_span()
        span.record_exception(error)
        span.set_attribute("error.type", type(error).__name__)
        span.set_status(trace.StatusCode.ERROR, type(error).__name__)

    def bind(self, function: Callable[[], T]) -> Callable[[], T]:
        """Lets a function run in the current span in another thread. Other context variables stay those of that thread."""
        current = context.get_current()

        def bound() -> T:
            token = context.attach(current)
            try:
                return function()
            finally:
                context.detach(token)

        return bound
