"""Generated stubs on grpcio in the suite for the contract of workers; see ../trial.py.

The worker follows the last section of docs/reference/workers.md, and does no more than that. The variable SLOW_LINK selects
its rule for slow links.
"""

import base64
import os
import signal
import sys
import threading
import time
import uuid
from functools import partial
from pathlib import Path
from queue import SimpleQueue

import grpc
from google.rpc.error_details_pb2 import RetryInfo
from google.rpc.status_pb2 import Status
from jobs import perform
from millstream.v1.batch_service_pb2 import BatchRequest
from millstream.v1.batch_service_pb2_grpc import BatchServiceStub
from millstream.v1.delivery_service_pb2 import ConsumeRequest, SetPolicyRequest
from millstream.v1.delivery_service_pb2_grpc import DeliveryServiceStub
from millstream.v1.stream_service_pb2 import AppendRequest, RangeRequest
from millstream.v1.stream_service_pb2_grpc import StreamServiceStub

PING_TIMEOUT_MS, MAX_BYTES = (20_000, 1 << 20) if "SLOW_LINK" in os.environ else (2000, 0)
OPTIONS = [
    ("grpc.service_config", (Path(__file__).resolve().parents[5] / "proto/service_config.json").read_text()),
    ("grpc.default_authority", "localhost"),
    ("grpc.keepalive_time_ms", 2000),
    ("grpc.keepalive_timeout_ms", PING_TIMEOUT_MS),
    ("grpc.http2.ping_timeout_ms", PING_TIMEOUT_MS),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.max_reconnect_backoff_ms", 1000),
]
PERMANENT = ("INVALID_ARGUMENT", "NOT_FOUND", "PERMISSION_DENIED", "UNAUTHENTICATED", "UNIMPLEMENTED")
LOGIN = []
if user := os.environ.get("MILLSTREAM_USER"):
    LOGIN = [("authorization", "Basic " + base64.b64encode(f"{user}:{os.environ['MILLSTREAM_PASSWORD']}".encode()).decode())]


def connect():
    target = f"ipv4:{os.environ['MILLSTREAM_ENDPOINTS']}"
    if ca := os.environ.get("MILLSTREAM_TLS_CA"):
        return grpc.secure_channel(target, grpc.ssl_channel_credentials(Path(ca).read_bytes()), OPTIONS)
    return grpc.insecure_channel(target, OPTIONS)


def retry_delay(error):
    """Returns the seconds to wait after STREAM_FULL or OVERLOADED, and otherwise None."""
    trailers, info = dict(error.trailing_metadata() or ()), RetryInfo()
    if trailers.get("millstream-reason") not in ("STREAM_FULL", "OVERLOADED"):
        return None
    [_] = [detail for detail in Status.FromString(trailers["grpc-status-details-bin"]).details if detail.Unpack(info)]
    return info.retry_delay.ToMilliseconds() / 1000


class Worker:
    def __init__(self, stream, handlers, limit, grace):
        self._names = {"stream": stream, "group": "billing", "consumer": f"stubs-{uuid.uuid4()}"}
        self._limit, self._grace = limit or 3600, grace
        self._start = {"max_entries": handlers, "max_processing_ms": self._limit * 1000, "delete_consumer": True}
        self._start["max_bytes"] = MAX_BYTES
        self._requests = SimpleQueue()
        # The entries without a settlement, by their tokens.
        self._unsettled = {}
        self._stopping = False

    def run(self):
        signal.signal(signal.SIGTERM, self._stop)
        while not self._stopping:
            self._requests = requests = SimpleQueue()
            requests.put(ConsumeRequest(start=self._names | self._start))
            with connect() as self._channel:
                try:
                    for response in DeliveryServiceStub(self._channel).Consume(iter(requests.get, None), metadata=LOGIN):
                        self._receive(response)
                except grpc.RpcError as error:
                    print(error.code().name, error.details(), file=sys.stderr)
                    if error.code().name in PERMANENT:
                        sys.exit(1)
                    time.sleep(0.5)
                finally:
                    requests.put(None)

    def _stop(self, *_):
        if not self._stopping:
            self._stopping = True
            self._requests.put(ConsumeRequest(drain=True))

    def _receive(self, response):
        match response.WhichOneof("message"):
            case "entries":
                for leased in response.entries.entries:
                    self._unsettled[leased.token] = leased
                    threading.Thread(target=self._handle, args=[leased], daemon=True).start()
            case "heartbeat":
                self._requests.put(ConsumeRequest(heartbeat=True))
            case "cancelled":
                for leased in list(self._unsettled.values()):
                    if leased.entry.id in response.cancelled.ids:
                        self._unsettled.pop(leased.token, None)
            case "drained":
                threading.Thread(target=self._finish, daemon=True).start()

    def _finish(self):
        end = time.monotonic() + self._grace
        while self._unsettled and time.monotonic() < end:
            time.sleep(0.1)
        for leased in list(self._unsettled.values()):
            self._settle(leased, "RELEASE")
        self._requests.put(None)

    def _handle(self, leased):
        fields = {field.name: field.value for field in leased.entry.fields}
        limit = threading.Timer(self._limit, self._settle, [leased, "FAIL", "timed out"])
        limit.start()
        try:
            job, body, store = fields[b"job"].decode(), fields.get(b"body", b""), partial(self._store, leased)
            perform(job, leased.delivery_count, body, store, lambda: leased.token not in self._unsettled)
            self._settle(leased, "ACK")
        except (RuntimeError, grpc.RpcError) as error:
            self._settle(leased, "FAIL", str(error))
        limit.cancel()

    def _store(self, leased, stream, name):
        ack = {"id": leased.entry.id, "token": leased.token, "action": "SETTLE_ACTION_ACK"}
        result = {"stream": stream, "fields": [{"name": b"job", "value": name.encode()}]}
        key = f"{self._names['stream']}/billing/{leased.entry.id.ms}-{leased.entry.id.seq}/{leased.token}"
        operations = [{"settle": self._names | {"settlements": [ack]}}, {"append": result}]
        batch = BatchRequest(operations=operations, request={"key": key})
        while leased.token in self._unsettled:
            try:
                BatchServiceStub(self._channel).Batch(batch, metadata=LOGIN)
                self._unsettled.pop(leased.token, None)
            except grpc.RpcError as error:
                if (delay := retry_delay(error)) is None:
                    raise
                time.sleep(delay)

    def _settle(self, leased, action, reason=""):
        if self._unsettled.pop(leased.token, None):
            settlement = {"id": leased.entry.id, "token": leased.token, "action": f"SETTLE_ACTION_{action}", "reason": reason}
            self._requests.put(ConsumeRequest(settle={"settlements": [settlement]}))


def work(stream, concurrency, _prefetch, limit, grace):
    Worker(stream, concurrency, limit, grace).run()


def send(stream, count, size, timeout):
    fields = [{"name": b"job", "value": b"sent"}, {"name": b"body", "value": b"x" * size}]
    with connect() as channel:
        for _ in range(count):
            request = AppendRequest(stream=stream, fields=fields, request={"key": str(uuid.uuid4())})
            StreamServiceStub(channel).Append(request, timeout=timeout)


def read(stream, timeout):
    with connect() as channel:
        for entry in StreamServiceStub(channel).Range(RangeRequest(stream=stream), timeout=timeout).entries:
            print(len(entry.fields[1].value))


def policy(stream):
    options = {"max_deliveries": 5, "dead_letter_stream": f"{stream}:dead"}
    request = SetPolicyRequest(stream=stream, group="billing", policy=options)
    with connect() as channel:
        DeliveryServiceStub(channel).SetPolicy(request)


role, stream_name, *numbers = sys.argv[1:]
{"work": work, "send": send, "read": read, "policy": policy}[role](stream_name, *map(int, numbers))
