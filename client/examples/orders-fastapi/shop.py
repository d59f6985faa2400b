"""What the service and the workers share: the events, the names of the keys, and the tracer."""

import os

from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter
from pydantic import BaseModel, Field

EVENTS = "shop:events"
TOTALS = "shop:totals"
NIGHTS = "shop:nights"
REPORTS = "shop:reports"


class Item(BaseModel):
    article: str = Field(min_length=1, max_length=200)
    cents: int = Field(ge=1, le=1_000_000, strict=True)


class ItemAdded(Item):
    order: str
    request: str
    """The Idempotency-Key of the request."""


provider = TracerProvider()
trace.set_tracer_provider(provider)
if os.environ.get("PRINT_SPANS"):
    provider.add_span_processor(BatchSpanProcessor(ConsoleSpanExporter()))
