"""The producer and the worker of the scenario, with stubs and the service config on gRPC's C core, which grpcio wraps."""

import sys
import time
from pathlib import Path
from queue import SimpleQueue

import grpc
from lines import results
from millstream.v1.delivery_service_pb2 import ConsumeRequest, LeasedEntry
from millstream.v1.delivery_service_pb2_grpc import DeliveryServiceStub
from millstream.v1.stream_service_pb2 import AppendRequest
from millstream.v1.stream_service_pb2_grpc import StreamServiceStub

OPTIONS = [
    ("grpc.service_config", (Path(__file__).resolve().parents[4] / "proto/service_config.json").read_text()),
    ("grpc.default_authority", "localhost"),
    ("grpc.keepalive_time_ms", 2000),
    ("grpc.keepalive_timeout_ms", 2000),
    ("grpc.http2.ping_timeout_ms", 2000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.max_reconnect_backoff_ms", 1000),
]


def produce(stub: StreamServiceStub, stream: str) -> None:
    def send(order: str) -> grpc.Future:
        fields = [{"name": b"order", "value": order.encode()}]
        return stub.Append.future(AppendRequest(stream=stream, fields=fields, request={"key": f"{stream}/{order}"}))

    for response in results(send):
        print(f"{response.id.ms}-{response.id.seq}", flush=True)


def bill(leased: LeasedEntry) -> dict[str, str]:
    order = leased.entry.fields[0].value.decode()
    if order.endswith("declined") or (order.endswith("busy") and leased.delivery_count == 1):
        return {"action": "SETTLE_ACTION_FAIL", "reason": "payment failed"}
    print(order, flush=True)
    return {"action": "SETTLE_ACTION_ACK"}


def work(stub: DeliveryServiceStub, stream: str) -> None:
    start = {"stream": stream, "group": "billing", "consumer": "c-core", "max_entries": 10, "max_processing_ms": 300_000}
    while True:
        requests: SimpleQueue[ConsumeRequest | None] = SimpleQueue()
        requests.put(ConsumeRequest(start=start))
        try:
            for response in stub.Consume(iter(requests.get, None)):
                settled = [{"id": leased.entry.id, "token": leased.token, **bill(leased)} for leased in response.entries.entries]
                if settled:
                    requests.put(ConsumeRequest(settle={"settlements": settled}))
        except grpc.RpcError as error:
            print(error.code(), error.details(), file=sys.stderr)
        requests.put(None)
        time.sleep(0.2)


role, endpoints, name = sys.argv[1:]
with grpc.insecure_channel(f"ipv4:{endpoints}", OPTIONS) as channel:
    if role == "produce":
        produce(StreamServiceStub(channel), name)
    else:
        work(DeliveryServiceStub(channel), name)
