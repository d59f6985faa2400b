"""Entries with the types of Python. node/interop/languages/test_abilities.py exchanges them with the other libraries."""

import json
import random
import unittest
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass, field, make_dataclass
from datetime import datetime, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID

import pydantic
from millstream import DecodeError, Delivery, InvalidArgumentError, json_fields


def decode(wanted, text):
    return Delivery.of({"value": text, "json-fields": '["value"]'}).decode(make_dataclass("Holder", [("value", wanted)])).value


TEXTS = ["", "null", "7", "-1.50", "true", "[]", '{"a":1}', '"quoted"', " 7", "Zoë 🌊", "\0\n"]


def generate(rng, depth=0):
    """Returns a random type, and a function that makes values of it."""
    scalars = [
        (str, lambda: rng.choice(TEXTS)),
        (int, lambda: rng.randint(-(2**70), 2**70) >> rng.randrange(72)),
        (float, lambda: rng.uniform(-1, 1) * 10 ** rng.randint(-30, 30)),
        (bool, lambda: rng.random() < 0.5),
        (Decimal, lambda: Decimal(rng.getrandbits(80)).scaleb(-rng.randrange(20))),
        (UUID, lambda: UUID(int=rng.getrandbits(128))),
        (datetime, lambda: datetime.fromtimestamp(rng.uniform(0, 2**32), timezone.utc)),
        (int | str, lambda: rng.choice([7, *TEXTS])),
    ]
    if depth == 3 or rng.random() < 0.5:
        return rng.choice(scalars)
    inner, make = generate(rng, depth + 1)
    nested = make_dataclass("Nested", [("value", inner)])
    return rng.choice(
        [
            (inner | None, lambda: rng.choice([None, make()])),
            (list[inner], lambda: [make() for _ in range(rng.randrange(3))]),
            (dict[str, inner], lambda: {key: make() for key in rng.sample(TEXTS, rng.randrange(3))}),
            (nested, lambda: nested(make())),
        ]
    )


def both_kinds(**types):
    """Returns a dataclass and a strict pydantic model with these fields."""
    config = pydantic.ConfigDict(extra="forbid", strict=True)
    return make_dataclass("Plain", types.items()), pydantic.create_model("Model", __config__=config, **types)


class Json(unittest.TestCase):
    def test_values_return_with_their_types(self):
        @dataclass
        class Order:
            id: UUID
            at: datetime
            price: Decimal
            weight: float
            counts: dict[int, int]
            tags: list[str] | None

        order = Order(UUID(int=7), datetime.now(timezone.utc), Decimal("0.10"), 1.5, {7: 2}, None)
        self.assertEqual(Delivery.of(order).decode(Order), order)
        self.assertIs(type(Delivery.of(order).decode(dict)["weight"]), float)

    def test_values_of_other_languages(self):
        self.assertEqual(decode(Decimal, "12345678901234567.89"), Decimal("12345678901234567.89"))
        self.assertEqual((decode(list[str], "null"), decode(dict[str, int], "null")), ([], {}))
        for fraction, microseconds in (("123456789", 123456), ("5", 500000)):
            self.assertEqual(decode(datetime, f'"2027-01-04T01:02:03.{fraction}Z"').microsecond, microseconds)

    def test_a_union_and_an_attribute_keep_their_values(self):
        small, large = make_dataclass("Small", [("x", int)]), make_dataclass("Large", [("x", int), ("y", int)])
        self.assertEqual((decode(small | large, '{"x":1,"y":2}'), decode(float | int, str(2**60 + 1))), (large(1, 2), 2**60 + 1))
        self.assertEqual(decode(make_dataclass("Counted", [("n", int, field(init=False, default=0))]), '{"n":5}').n, 5)

    def test_a_union_reads_text_as_json_only_if_no_member_takes_it(self):
        for number, text, flag in zip(both_kinds(id=int), both_kinds(id=str), both_kinds(id=bool), strict=True):
            for value in (number(id=7), text(id="7")):
                self.assertEqual([Delivery.of(value).decode(it) for it in (number | text, text | number)], [value] * 2)
            self.assertEqual(Delivery.of({"id": "7"}).decode(flag | number), number(id=7))

    def test_a_model_reads_its_own_entry_or_is_refused(self):
        class Order(pydantic.BaseModel, extra="forbid"):
            counts: pydantic.Json[list[int]]

            @pydantic.computed_field
            def total(self) -> int:
                return sum(self.counts)

        self.assertEqual(Delivery.of(Order(counts="[1,2]")).decode(Order).counts, [1, 2])
        for wanted in (pydantic.SecretStr, bytes):
            self.assertRaises(InvalidArgumentError, json_fields, pydantic.create_model("Login", key=list[wanted])(key=["a"]))

    def test_a_model_is_stored_by_the_names_of_its_fields(self):
        class Order(pydantic.BaseModel):
            order_id: str = pydantic.Field(alias="orderId")

        order = Order(orderId="7")
        self.assertEqual(Delivery.of(order).fields, ((b"order_id", b"7"),))
        self.assertEqual([Delivery.of(fields).decode(Order) for fields in (order, {"orderId": 7})], [order] * 2)

    def test_generated_values_survive_a_round_trip(self):
        for seed in range(200):
            rng = random.Random(seed)
            generated = {f"f{n}": generate(rng) for n in range(rng.randrange(5))}
            values = {name: make() for name, (_, make) in generated.items()}
            for wanted in both_kinds(**{name: kind for name, (kind, _) in generated.items()}):
                with self.subTest(seed=seed, wanted=wanted):
                    entry = Delivery.of(wanted(**values))
                    self.assertEqual(entry.decode(wanted), wanted(**values))
                    self.assertEqual([name in entry for name in values], [value is not None for value in values.values()])

    def test_none_has_no_field_and_an_entry_with_the_text_null_is_read_alike(self):
        self.assertEqual(json_fields({"a": None, "b": [None]}), {"b": "[null]", "json-fields": '["a","b"]'})
        wanted = make_dataclass("Job", [("a", int | None, 5)])
        for fields in ({"json-fields": '["a"]'}, {"a": "null", "json-fields": '["a"]'}):
            self.assertEqual(Delivery.of(fields).decode(wanted), wanted(None))

    def test_the_fields_of_the_server_reach_no_model(self):
        origin = ("stream", "id", "group", "consumer", "deliveries", "reason")
        names = ["schedule-name", "schedule-planned", "schedule-missed", *(f"dead-letter-{name}" for name in origin)]
        entry = Delivery.of({"job": "a", **dict.fromkeys(names, "1")})
        _, model = both_kinds(job=str)
        self.assertEqual((entry.decode(model), entry.decode(dict), entry["schedule-name"]), (model(job="a"), {"job": "a"}, "1"))
        self.assertRaisesRegex(InvalidArgumentError, "schedule-name is reserved", json_fields, {"schedule-name": "a"})

    def test_the_fields_of_a_redis_client_are_read_as_the_type_asks(self):
        item = make_dataclass("Item", [("sku", str)])
        for kind, text, expected in [
            (int, "7", 7),
            (int | None, "-7", -7),
            (float, "7", 7.0),
            (Decimal, "12345678901234567.89", Decimal("12345678901234567.89")),
            (bool, "false", False),
            (list[item], json.dumps([{"sku": "7"}]), [item("7")]),
            (dict[str, int] | None, '{"a": 1}', {"a": 1}),
            *((kind, text, text) for kind in (str, str | None, int | str, Any) for text in TEXTS),
        ]:
            for wanted in both_kinds(value=kind, other=str):
                with self.subTest(wanted=wanted, kind=kind, text=text):
                    self.assertEqual(Delivery.of({"value": text, "other": "1"}).decode(wanted), wanted(value=expected, other="1"))
        for kind, text in [(int, "1.5"), (int, '"7"'), (int, "true"), (bool, "1"), (list[int], "[1"), (list[int], '["1"]')]:
            for wanted in both_kinds(value=kind):
                self.assertRaises(DecodeError, Delivery.of({"value": text}).decode, wanted)

    def test_aliases_change_no_value(self):
        class Price(pydantic.BaseModel, serialize_by_alias=True):
            cents: int = pydantic.Field(0, serialization_alias="amount")

        class Swapped(pydantic.BaseModel):
            first: int = pydantic.Field(alias="second")
            second: int = pydantic.Field(validation_alias=pydantic.AliasChoices("third", "first"))

        class Outer(pydantic.BaseModel):
            parts: list[Price | Swapped]

        price, swapped = Price(cents=250), Swapped(second=1, third=2)
        for value in (price, swapped, Outer(parts=[price, swapped]), make_dataclass("Holder", [("inner", Swapped)])(swapped)):
            self.assertEqual(Delivery.of(value).decode(type(value)), value)

    def test_a_decimal_in_a_model_keeps_the_digits_of_a_json_number(self):
        _, model = both_kinds(prices=list[Decimal], weight=float)
        fields = {"prices": "[12345678901234567.89,0.5]", "weight": "0.10000000000000001", "json-fields": '["prices","weight"]'}
        expected = model(prices=[Decimal("12345678901234567.89"), Decimal("0.5")], weight=0.1)
        self.assertEqual(Delivery.of(fields).decode(model), expected)

    def test_a_model_is_refused_if_pydantic_would_change_a_value(self):
        secret = pydantic.SecretStr
        collections = [(kind[secret], ["a"]) for kind in (frozenset, deque, Iterable)]
        for kind, value in [*collections, (dict[secret, int], {"a": 1}), (Any, float("inf")), (Any, bytearray(b"a"))]:
            with self.subTest(kind):
                self.assertRaises(InvalidArgumentError, json_fields, pydantic.create_model("Login", key=kind)(key=value))

    def test_mistakes_are_named(self):
        for wanted, text in ((int, "true"), (int, "1.5"), (list[int], '["1"]'), (float, "NaN"), (dict[int, int], '{"a":1}')):
            self.assertRaises(DecodeError, decode, wanted, text)
        for value in ([1], {"a": float("nan")}, {"a": {1}}, {"json-fields": "x"}, {"traceparent": "x"}):
            self.assertRaises(InvalidArgumentError, json_fields, value)
