"""The conversions of the settings of streams and groups. These tests need no server."""

import dataclasses
import unittest
from typing import Any

import millstream as m
from google.protobuf.descriptor import Descriptor
from millstream import _convert as convert
from millstream.v1 import defaults_service_pb2 as patterns
from millstream.v1 import delivery_service_pb2 as delivery
from millstream.v1 import stream_service_pb2 as streams


def sample(message: Descriptor) -> dict[str, Any]:
    """Arguments that set each field of a message, also one that is added later, to a value of its own."""
    arguments: dict[str, Any] = {}
    for field in message.fields:
        value: Any
        if field.message_type is delivery.FieldCondition.DESCRIPTOR:
            value = {"field": b"kind", "one_of": {"values": [b"a", b"\xff"]}}
        elif field.message_type is not None:
            value = sample(field.message_type)
        elif field.enum_type is not None:
            value = field.enum_type.values[-1].number
        else:
            others = {field.TYPE_BOOL: True, field.TYPE_STRING: field.name, field.TYPE_BYTES: field.name.encode()}
            value = others.get(field.type, 1100 + field.number)
        arguments[field.name] = [value] if field.default_value == [] else value
    return arguments


class Settings(unittest.TestCase):
    def test_each_field_of_a_policy_survives_a_round_trip(self) -> None:
        for message in (delivery.Policy(), delivery.Policy(**sample(delivery.Policy.DESCRIPTOR))):
            policy = convert.from_policy_info(delivery.GetPolicyResponse(policy=message)).policy
            self.assertEqual(convert.to_policy(policy), message)

    def test_each_field_of_a_capacity_survives_a_round_trip(self) -> None:
        for message in (streams.Capacity(), streams.Capacity(**sample(streams.Capacity.DESCRIPTOR))):
            capacity = convert.from_capacity_info(streams.GetCapacityResponse(capacity=message)).capacity
            self.assertEqual(convert.to_capacity(capacity), message)

    def test_each_field_of_the_defaults_survives_a_round_trip(self) -> None:
        for message in (patterns.Defaults(), patterns.Defaults(**sample(patterns.Defaults.DESCRIPTOR))):
            self.assertEqual(convert.to_defaults(m.Defaults(**convert.from_message(message))), message)

    def test_each_change_of_a_stream_is_sent(self) -> None:
        request = streams.ConfigureStreamRequest(**sample(streams.ConfigureStreamRequest.DESCRIPTOR))
        request.ClearField("request")
        values = convert.from_message(request)
        stream, create_stream, _ = values.pop("stream"), values.pop("create_stream"), values.pop("request")
        self.assertEqual(convert.to_configure(stream, m.StreamChanges(**values), create_stream), request)

    def test_each_setting_of_a_stream_is_returned(self) -> None:
        settings = m.StreamSettings(**convert.from_message(streams.StreamConfig(**sample(streams.StreamConfig.DESCRIPTOR))))
        self.assertEqual((settings.idempotency_duration, settings.retention.max_age), (1101, 1.103))
        self.assertNotIn(None, vars(settings).values())

    def test_unknown_references_are_read_as_the_default(self) -> None:
        for number in (0, 99):
            self.assertEqual(m.Retention(**convert.from_message(streams.Retention(references=number))), m.Retention())

    def test_each_counter_is_returned(self) -> None:
        response = delivery.GetPolicyResponse(**sample(delivery.GetPolicyResponse.DESCRIPTOR))
        info = convert.from_policy_info(response)
        for field in dataclasses.fields(info)[1:]:
            self.assertEqual(getattr(info, field.name), getattr(response, field.name))
        self.assertIsNone(convert.from_policy_info(delivery.GetPolicyResponse()).policy)

    def test_durations_are_seconds_and_names_are_text(self) -> None:
        policy = m.Policy(lease=1.1, ordering_key="key", priority_field=b"\xff", rate_limit=m.RateLimit(5))
        limit = delivery.RateLimit(entries=5, period_ms=1000)
        message = delivery.Policy(lease_ms=1100, ordering_key=b"key", priority_field=b"\xff", rate_limit=limit)
        self.assertEqual(convert.to_policy(policy), message)
        self.assertEqual(convert.from_policy_info(delivery.GetPolicyResponse(policy=message)).policy, policy)

    def test_zero_is_sent_so_that_the_server_refuses_it(self) -> None:
        self.assertTrue(convert.to_capacity(m.Capacity(max_length=0)).HasField("max_length"))
        self.assertTrue(convert.to_policy(m.Policy(backoff=m.Backoff(0, 0))).HasField("backoff"))

    def test_an_error_names_the_option(self) -> None:
        for name, value in [("lease", -1), ("backoff", m.Backoff(1, None)), ("rate_limit", m.RateLimit(1, "1"))]:
            self.assertRaisesRegex(m.InvalidArgumentError, f"{name}: ", convert.to_policy, m.Policy(**{name: value}))
