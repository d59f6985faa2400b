"""Run with pytest. The fixture `millstream_node` starts a new node, to which each client connects."""

import pytest
from app import app
from fastapi.testclient import TestClient
from millstream import Batch, Client, DecodeError, Delivery
from shop import EVENTS, TOTALS, ItemAdded
from worker import add_to_total

pytest_plugins = ["millstream.pytest_plugin"]


@pytest.fixture
def client(millstream_node):
    with Client() as client:
        yield client


@pytest.fixture
def http(millstream_node):
    with TestClient(app) as http:
        yield http


def add(http, key):
    return http.post("/orders/7/items", json={"article": "tea", "cents": 250}, headers={"Idempotency-Key": key}).status_code


def test_an_order_has_at_most_five_items(http):
    assert [add(http, str(n)) for n in range(6)] == [201] * 5 + [409]


def test_a_repeated_request_adds_nothing(http, client):
    assert [add(http, "a"), add(http, "a"), client.info(EVENTS).length] == [201, 201, 1]


def test_an_item_is_added_to_the_total(client):
    client.commit(Batch().set_hash_fields(TOTALS, {"7": 100}))
    delivery = Delivery.of(ItemAdded(order="7", request="a", position=1, article="tea", cents=250))
    assert add_to_total(client, delivery) == Batch().set_hash_fields(TOTALS, {"7": 350})


def test_another_kind_of_entry_is_refused():
    with pytest.raises(DecodeError):
        add_to_total(None, Delivery.of({"order": "7"}))
