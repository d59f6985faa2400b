"""Run with pytest. The fixture `millstream_node` starts a new node, to which each client connects."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor

import app as service
import pytest
import worker
from fastapi.testclient import TestClient
from millstream import AsyncClient, Batch, Client, DecodeError, Delivery
from shop import EVENTS, TOTALS, ItemAdded
from worker import add_to_total

pytest_plugins = ["millstream.pytest_plugin"]


@pytest.fixture
def client(millstream_node):
    with Client() as client:
        yield client


@pytest.fixture
def http(millstream_node):
    with TestClient(service.app) as http:
        yield http


def add(http, key):
    return http.post("/orders/7/items", json={"article": "tea", "cents": 250}, headers={"Idempotency-Key": key}).status_code


def test_an_order_has_at_most_five_items(http):
    assert [add(http, str(n)) for n in range(6)] == [201] * 5 + [409]


def test_a_repeated_request_adds_nothing(http, client):
    assert [add(http, "a"), add(http, "a"), client.info(EVENTS).length] == [201, 201, 1]


def test_an_item_is_added_to_the_total(client):
    client.commit(Batch().set_hash_fields(TOTALS, {"7": 100}))
    delivery = Delivery.of(ItemAdded(order="7", request="a", article="tea", cents=250))
    assert add_to_total(client, delivery) == Batch().set_hash_fields(TOTALS, {"7": 350})


def test_a_rebuild_while_a_handler_runs_counts_each_item_once(http, client, monkeypatch):
    handled = []

    def rebuild_during_the_third(client, delivery):
        batch = add_to_total(client, delivery)
        handled.append(delivery.id)
        if len(handled) == 3:
            http.post("/totals/rebuild").raise_for_status()
        return batch

    monkeypatch.setattr(worker, "add_to_total", rebuild_during_the_third)
    assert [add(http, key) for key in "abc"] == [201] * 3
    consumer, deadline = worker.totals(client), time.monotonic() + 60
    with ThreadPoolExecutor() as threads:
        running = threads.submit(consumer.run)
        while len(handled) < 6 and time.monotonic() < deadline:
            time.sleep(0.05)
        consumer.stop()
        running.result()
    assert handled == [entry.id for entry in client.range(EVENTS)] * 2
    assert http.get("/orders/7/total").json() == 750


def test_the_feed_skips_trimmed_and_foreign_events(client, monkeypatch):
    event = ItemAdded(order="7", request="a", article="tea", cents=250)
    ids = [client.append(EVENTS, fields, max_length=2) for fields in (event, event, {"order": "7"}, event)]

    async def resume():
        async with AsyncClient() as reader:
            monkeypatch.setattr(service, "client", reader, raising=False)
            return await anext(service.feed(str(ids[0])))

    assert asyncio.run(resume()).id == str(ids[3])


def test_another_kind_of_entry_is_refused():
    with pytest.raises(DecodeError):
        add_to_total(None, Delivery.of({"order": "7"}))
