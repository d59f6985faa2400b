"""What the manual promises to a stock gRPC client, with the requests that it shows."""

import re

import grpc
from fixture import ROOT, ClusterCase
from google.protobuf import text_format
from millstream.v1.batch_service_pb2 import BatchRequest
from millstream.v1.batch_service_pb2_grpc import BatchServiceStub
from millstream.v1.consumer_group_service_pb2 import ReadGroupRequest
from millstream.v1.consumer_group_service_pb2_grpc import ConsumerGroupServiceStub
from millstream.v1.delivery_service_pb2 import ConsumeRequest
from millstream.v1.delivery_service_pb2_grpc import DeliveryServiceStub
from millstream.v1.stream_service_pb2 import AppendRequest, GetStreamRequest
from millstream.v1.stream_service_pb2_grpc import StreamServiceStub


def documented(page, heading, message):
    """Parses the first request below a heading of the manual."""
    text = re.search(rf"# {heading}\n.*?```text\n(.*?)```", (ROOT / "docs" / page).read_text(), re.DOTALL)[1]
    return text_format.Parse(text, message)


class Protocol(ClusterCase):
    def setUp(self):
        self.redis.flushall()
        # A follower, so that answers are also passed on between nodes.
        self.channel = self.enterContext(grpc.insecure_channel(self.nodes.endpoints[self.nodes.leader() % 3]))
        self.streams, self.batch = StreamServiceStub(self.channel), BatchServiceStub(self.channel).Batch

    def assert_refused(self, reason, call, request):
        with self.assertRaises(grpc.RpcError) as raised:
            call(request)
        self.assertEqual(dict(raised.exception.trailing_metadata()).get("millstream-reason"), reason, raised.exception)

    def test_errors_have_the_reason_trailer(self):
        self.assert_refused("STREAM_NOT_FOUND", self.streams.GetStream, GetStreamRequest(stream="missing"))
        self.assert_refused("INVALID_ARGUMENT", self.streams.Append, AppendRequest(stream="orders"))
        self.redis.xadd("orders", {"order": "1"})
        call = DeliveryServiceStub(self.channel).Consume(iter([ConsumeRequest(start={"stream": "orders", "group": "missing"})]))
        self.assert_refused("GROUP_NOT_FOUND", list, call)

    def test_gzip_is_accepted(self):
        # The client compresses only a message that gets smaller.
        order = "tea " * 10_000
        request = AppendRequest(stream="orders", fields=[{"name": b"order", "value": order.encode()}])
        self.streams.Append(request, compression=grpc.Compression.Gzip)
        self.assertEqual([fields for _, fields in self.redis.xrange("orders")], [{"order": order}])

    def test_the_size_limit_applies_after_decompression(self):
        append = {"append": {"stream": "orders", "fields": [{"name": b"order", "value": bytes(500_000)}]}}
        with self.assertRaises(grpc.RpcError) as raised:
            self.batch(BatchRequest(operations=[append] * 20), compression=grpc.Compression.Gzip)
        self.assertNotEqual(raised.exception.code(), grpc.StatusCode.UNIMPLEMENTED)
        self.assertEqual(self.redis.xlen("orders"), 0)

    def test_request_key(self):
        request = documented("reference/grpc-semantics.md", "Request keys", AppendRequest())
        self.assertEqual(self.streams.Append(request).id, self.streams.Append(request).id)
        request.fields[0].value = b"another"
        self.assert_refused("IDEMPOTENCY_CONFLICT", self.streams.Append, request)
        self.assertEqual(self.redis.xlen("orders"), 1)

    def test_exactly_once_processing(self):
        self.create_group("orders", lease_ms=60_000)
        self.redis.xadd("orders", {"order": "17"}, id="1700000000000-0")
        read = ReadGroupRequest(group="billing", consumer="worker-1", streams=[{"stream": "orders", "new_entries": True}])
        [delivery] = ConsumerGroupServiceStub(self.channel).ReadGroup(read).streams[0].entries
        request = documented("guide/grpc.md", "Exactly-once processing", BatchRequest())
        request.operations[0].settle.settlements[0].token = delivery.token
        self.assert_applied_once(request)
        self.assertEqual(self.redis.xlen("invoices"), 1)
        self.assertTrue(self.is_settled("orders"))

    def test_append_after_a_known_entry(self):
        self.redis.xadd("account-7", {"deposited": "50"}, id="1700000000000-0")
        self.assert_applied_once(documented("reference/grpc-semantics.md", "Append if the last id is X", BatchRequest()))
        self.assertEqual(self.redis.xlen("account-7"), 2)

    def assert_applied_once(self, request):
        first, second = self.batch(request), self.batch(request)
        self.assertEqual((first.receipt.repeated, second.receipt.repeated), (False, True))
        self.assertFalse(first.results[-1].append.duplicate)
        first.results[-1].append.duplicate = True
        self.assertEqual(first.results, second.results)
        request.request.key += "-again"
        self.assert_refused("GUARD_FAILED", self.batch, request)
