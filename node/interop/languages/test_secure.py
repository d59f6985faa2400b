"""Stock gRPC clients with TLS and a user, as docs/guide/grpc.md describes them."""

import base64
import re
import subprocess
from pathlib import Path

import grpc
import launcher
from cases import Case
from fixture import ROOT, WORK, ClusterCase, GrpcNodes
from google.rpc.error_details_pb2 import ErrorInfo
from google.rpc.status_pb2 import Status
from millstream.v1 import errors_pb2
from millstream.v1.session_service_pb2 import OpenSessionRequest
from millstream.v1.session_service_pb2_grpc import SessionServiceStub
from millstream.v1.stream_service_pb2 import AppendRequest, RangeRequest
from millstream.v1.stream_service_pb2_grpc import StreamServiceStub
from support import wait_for

STREAM = "orders-ζ"
# Several scripts, bytes that are not text, an empty value and a repeated name.
PAIRS = [(b"text", "grüße 日本語 🌊".encode()), (b"\xff\x00raw", bytes(range(256))), (b"empty", b""), (b"text", b"again")]
FIELDS = [{"name": name, "value": value} for name, value in PAIRS]
CONNECTION_FAILURES = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED, grpc.StatusCode.CANCELLED)


def error_info(error):
    """Returns None if the error does not come from a node."""
    info = ErrorInfo()
    status = Status.FromString(dict(error.trailing_metadata() or ()).get("grpc-status-details-bin", b""))
    return info if any(detail.Unpack(info) for detail in status.details) else None


def may_retry(error):
    """Reads the answer from the annotations in errors.proto."""
    if (info := error_info(error)) is None:
        return error.code() in CONNECTION_FAILURES
    reason = errors_pb2.ErrorReason.DESCRIPTOR.values_by_name[f"ERROR_REASON_{info.reason}"]
    return reason.GetOptions().Extensions[errors_pb2.traits].retryable


def call(method, request):
    """Repeats a call until its outcome is known."""

    def attempt():
        try:
            return [method(request, timeout=10)]
        except grpc.RpcError as error:
            if not may_retry(error):
                raise
            return None

    return wait_for("the outcome of a call", attempt)[0]


class Secure(ClusterCase):
    @classmethod
    def start_nodes(cls, stack):
        cls.nodes = GrpcNodes(stack, cls.folder, Case("standalone", clients=(), is_secure=True))

    def connect(self):
        """Returns one channel to all nodes. Its option comes from the manual, so that the advice is tested."""
        option = re.search(r'\("(grpc\.default_authority)", "([^"]+)"\)', (ROOT / "docs/guide/grpc.md").read_text()).groups()
        header = ("authorization", "Basic " + base64.b64encode(f"admin:{self.nodes.password}".encode()).decode())
        login = grpc.metadata_call_credentials(lambda _, done: done((header,), None))
        credentials = grpc.composite_channel_credentials(grpc.ssl_channel_credentials(Path(self.nodes.ca).read_bytes()), login)
        return self.enterContext(grpc.secure_channel("ipv4:" + ",".join(self.nodes.endpoints), credentials, [option]))

    def refusal(self, method, request):
        with self.assertRaises(grpc.RpcError) as raised:
            call(method, request)
        self.assertEqual(raised.exception.code(), grpc.StatusCode.FAILED_PRECONDITION, raised.exception)
        return error_info(raised.exception)

    def test_grpcio_repeats_an_append_of_a_session_after_a_failover(self):
        self.nodes.leader()
        channel = self.connect()
        streams = StreamServiceStub(channel)
        session = call(SessionServiceStub(channel).OpenSession, OpenSessionRequest()).session_id
        identity = {"session_id": session, "sequence": 1, "completed_below": 1}
        append = AppendRequest(stream=STREAM, fields=FIELDS, request=identity)
        first = call(streams.Append, append).id
        with self.nodes.fault("killed", self.nodes.leader()):
            self.assertEqual(call(streams.Append, append).id, first)
            info = self.refusal(streams.Append, AppendRequest(stream=STREAM, fields=FIELDS[:1], request=identity))
            self.assertEqual((info.domain, info.reason), ("millstream", "SEQUENCE_REUSED"))
            info = self.refusal(streams.Append, AppendRequest(stream=STREAM, fields=FIELDS, id={"explicit": {"ms": 1}}))
            self.assertEqual((info.reason, info.metadata["last_id"]), ("ID_NOT_GREATER", f"{first.ms}-{first.seq}"))
            [entry] = call(streams.Range, RangeRequest(stream=STREAM)).entries
            self.assertEqual((entry.id, list(entry.fields)), (first, list(append.fields)))
        self.nodes.leader()

    def test_grpc_js_needs_the_right_password(self):
        # Node.js refuses an IP address as the server name in TLS.
        endpoint = self.nodes.endpoints[self.nodes.leader() % 3].replace(launcher.HOST, "localhost")
        command = ["node", WORK / "secure/with_tls.mjs", endpoint, ROOT / "proto", self.nodes.ca]
        subprocess.run(command, env=launcher.ENVIRONMENT, input=self.nodes.password.encode(), check=True, timeout=60)
