"""The HTTP service: it adds items to orders, and shows the totals and a live feed."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path as File
from typing import Annotated

from fastapi import FastAPI, Header, HTTPException, Path, Request
from fastapi.responses import FileResponse, JSONResponse
from fastapi.sse import EventSourceResponse, ServerSentEvent
from millstream import AsyncClient, Batch, ConflictError, DecodeError, Options, OutcomeUnknownError, UnavailableError
from shop import EVENTS, NIGHTS, TOTALS, Item, ItemAdded, provider

ITEMS_MAX = 5
Order = Annotated[str, Path(max_length=200)]
EventId = Annotated[str, Header(pattern=r"^[0-9]{1,19}-[0-9]{1,19}$")]
client: AsyncClient


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    # A client that is closed stays closed, so each start, as in a test, makes its own.
    global client
    async with AsyncClient(Options.from_env(tracing=True)) as client:
        await client.set_key_field(EVENTS, "order")
        await client.set_recurring_schedule(NIGHTS, "report", {"job": "report"}, cron="0 3 * * *", time_zone="Europe/Berlin")
        yield
    provider.force_flush()


app = FastAPI(title="Orders", lifespan=lifespan)


async def unavailable(_request: Request, _error: Exception) -> JSONResponse:
    # The text of the error contains the addresses of nodes.
    return JSONResponse({"detail": "repeat the request"}, 503)


app.add_exception_handler(UnavailableError, unavailable)
app.add_exception_handler(OutcomeUnknownError, unavailable)


@app.post("/orders/{order}/items", status_code=201)
async def add_item(order: Order, item: Item, idempotency_key: Annotated[str, Header(min_length=1, max_length=200)]) -> ItemAdded:
    """Adds an item, unless the order is full. A repeated request adds nothing."""
    while True:
        history = await client.history(EVENTS, order)
        events: list[ItemAdded] = [entry.decode(ItemAdded) for entry in history]
        if earlier := next((event for event in events if event.request == idempotency_key), None):
            if (earlier.article, earlier.cents) != (item.article, item.cents):
                raise HTTPException(409, "the key belongs to another item")
            return earlier
        if len(history) >= ITEMS_MAX:
            raise HTTPException(409, "the order is full")
        event = ItemAdded(order=order, request=idempotency_key, **item.model_dump())
        with suppress(ConflictError):
            await client.append(EVENTS, event, if_key_last_id=history[-1].id if history else "0-0")
            return event


@app.get("/orders/{order}/total")
async def total(order: Order) -> int:
    """Returns the sum of an order in cents, as far as the worker has come."""
    return int((await client.get_hash(TOTALS, [order])).get(order, 0))


@app.post("/totals/rebuild", status_code=202)
async def rebuild() -> None:
    """Lets the worker compute all totals again."""
    await client.commit(Batch().delete_key(TOTALS).set_group_position(EVENTS, "totals", "0-0"))


@app.get("/feed", response_class=EventSourceResponse)
async def feed(last_event_id: EventId = "0-0") -> AsyncIterator[ServerSentEvent]:
    """Sends all events. A browser that connects again names the last one that it has."""
    # After an error, the browser would ask for the same events again and again, so trimmed and foreign ones are skipped.
    async for entry in client.tail(EVENTS, last_event_id, report_trims=False):
        with suppress(DecodeError):
            yield ServerSentEvent(id=str(entry.id), data=entry.decode(ItemAdded))


@app.get("/", include_in_schema=False)
def page() -> FileResponse:
    return FileResponse(File(__file__).with_name("index.html"))
