"""Entries with the types of Python. node/interop/languages/test_abilities.py exchanges them with the other libraries."""

import unittest
from dataclasses import dataclass, field, make_dataclass
from datetime import datetime, timezone
from decimal import Decimal
from uuid import UUID

import pydantic
from millstream import DecodeError, Delivery, InvalidArgumentError, json_fields


def decode(wanted, text):
    return Delivery.of({"value": text, "json-fields": '["value"]'}).decode(make_dataclass("Holder", [("value", wanted)])).value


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

    def test_mistakes_are_named(self):
        for wanted, text in ((int, "true"), (int, "1.5"), (list[int], '["1"]'), (float, "NaN"), (dict[int, int], '{"a":1}')):
            self.assertRaises(DecodeError, decode, wanted, text)
        for value in ([1], {"a": float("nan")}, {"a": {1}}, {"json-fields": "x"}, {"traceparent": "x"}):
            self.assertRaises(InvalidArgumentError, json_fields, value)
