"""The HTTP service: it accepts orders, and lists their invoices."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated

from fastapi import FastAPI, Header, Query, Request
from fastapi.responses import JSONResponse
from millstream import (
    AlreadyExistsError,
    AsyncClient,
    InvalidArgumentError,
    MillstreamError,
    OutcomeUnknownError,
    StreamFullError,
    UnavailableError,
)
from pydantic import BaseModel, Field
from streams import INVOICES, ORDERS

STATUS_CODES = {
    AlreadyExistsError: 409,
    InvalidArgumentError: 422,
    OutcomeUnknownError: 503,
    StreamFullError: 503,
    UnavailableError: 503,
}


class Order(BaseModel):
    customer: str = Field(min_length=1, max_length=200)
    article: str = Field(min_length=1, max_length=200)
    quantity: int = Field(ge=1, le=1000)


class Invoice(BaseModel):
    id: str
    order: str
    cents: int


client = AsyncClient()


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with client:
        yield


app = FastAPI(title="Orders", lifespan=lifespan)


@app.exception_handler(MillstreamError)
async def report(_: Request, error: MillstreamError) -> JSONResponse:
    if type(error) not in STATUS_CODES:
        raise error
    status = STATUS_CODES[type(error)]
    # The text of an outage contains the addresses of nodes.
    return JSONResponse({"detail": "repeat the request" if status == 503 else str(error)}, status)


@app.post("/orders", status_code=201)
async def place_order(order: Order, idempotency_key: Annotated[str, Header(min_length=1, max_length=200)]) -> dict[str, str]:
    """Stores an order. For 5 minutes, a request with the same key returns the same id."""
    # The prefix separates these keys from those of the user's other streams.
    order_id = await client.append(ORDERS, order.model_dump(), key=f"{ORDERS}:{idempotency_key}")
    return {"id": str(order_id)}


@app.get("/invoices")
async def list_invoices(after: str = "0-0", wait: Annotated[int, Query(ge=0, le=60)] = 0) -> list[Invoice]:
    """Returns up to 100 invoices after an id. If there is none, it waits up to `wait` seconds."""
    entries = await client.read(INVOICES, after, count=100, wait=wait)
    return [Invoice(id=str(entry.id), order=entry.text("order"), cents=int(entry.text("cents"))) for entry in entries]
