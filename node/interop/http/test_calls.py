"""Compares each unary call of millstream.v1 in the three forms of HTTP with the same call over gRPC.

A write is repeated in each form with one request key. The node returns the first result only if it has got an equal request.
"""

import base64
import importlib
import json
import pkgutil

import grpc
import millstream.v1
from case import Case
from dev import TIMEOUT_SECONDS, Dev
from google.protobuf import json_format
from google.protobuf.message_factory import GetMessageClass
from google.rpc import error_details_pb2, status_pb2
from samples import SAMPLES
from web import post

METHODS = {
    method.name: method
    for module in pkgutil.iter_modules(millstream.v1.__path__)
    for service in importlib.import_module(f"millstream.v1.{module.name}").DESCRIPTOR.services_by_name.values()
    for method in service.methods
    if not method.client_streaming and not method.server_streaming
}
FORMS = {
    "text": {"Content-Type": "application/json"},
    "standard": {"Content-Type": "application/json", "Connect-Protocol-Version": "1"},
    "binary": {"Content-Type": "application/proto"},
}
STATUSES = {"unauthenticated": 401, "permission_denied": 403, "already_exists": 409}
PASSWORD = "a password for the tests of this file"
# A repeated write says so, and has a log entry of its own.
REPETITION = {"duplicate", "repeated", "logIndex"}
# What differs between two reads, and between two new sessions.
VARYING = {
    "ListPending": {"idleMs"},
    "ListConsumers": {"idleMs", "inactiveMs"},
    "Report": {"timeMs", "waitingMs", "oldestPendingMs"},
    "OpenSession": {"sessionId"},
}
WITHOUT_PERMISSION = {"OpenSession", "CloseSession"}


def as_text(value, field=None):
    """A message, or one value of a field, in the text form that the manual describes."""
    if isinstance(value, bytes):
        try:
            return value.decode()
        except UnicodeDecodeError:
            return {"$base64": base64.b64encode(value).decode()}
    if field and field.enum_type:
        return field.enum_type.values_by_number[value].name
    if field and not field.message_type:
        return str(value) if field.cpp_type in (field.CPPTYPE_INT64, field.CPPTYPE_UINT64) else value
    if value.DESCRIPTOR.name == "EntryId":
        return f"{value.ms}-{value.seq}"
    if value.DESCRIPTOR.file.package == "google.protobuf":
        return json_format.MessageToDict(value)
    present = [field for field in value.DESCRIPTOR.fields if not field.has_presence or value.HasField(field.name)]
    return {field.json_name: field_as_text(getattr(value, field.name), field) for field in present}


def field_as_text(value, field):
    if not field.is_repeated:
        return as_text(value, field)
    if field.message_type and field.message_type.GetOptions().map_entry:
        return dict(value)
    if field.message_type and field.message_type.name == "Field":
        pairs = [[as_text(pair.name), as_text(pair.value)] for pair in value]
        return dict(pairs) if len({pair.name for pair in value}) == len(pairs) else pairs
    return [as_text(element, field) for element in value]


def without(names, value):
    if isinstance(value, dict):
        return {name: without(names, inner) for name, inner in value.items() if name not in names}
    return [without(names, inner) for inner in value] if isinstance(value, list) else value


def request_of(name, sample):
    return GetMessageClass(METHODS[name].input_type)(**sample)


def refusal(code, message, details):
    (info,) = [error_details_pb2.ErrorInfo.FromString(value) for kind, value in details if kind.endswith("rpc.ErrorInfo")]
    return {"code": code, "message": message, "reason": info.reason, "metadata": dict(info.metadata)}


class CallsTest(Case):
    maxDiff = None

    def setUp(self):
        super().setUp()
        (self.folder / "admin").write_text(f"admin:{PASSWORD}")
        (self.folder / "password").write_text(PASSWORD)
        login = {"MILLSTREAM_ADMIN_FILE": f"{self.folder}/admin", "MILLSTREAM_USER": "admin", "MILLSTREAM_PASSWORD": PASSWORD}
        cluster = Dev(self.stack, self.folder, "--nodes=1", "--free-ports", **login)
        cluster.do("users set --add-password-file password guest on")
        self.address = cluster.endpoints
        self.channel = self.enterContext(grpc.insecure_channel(self.address))

    def send(self, form, name, request, user="admin", key=None):
        """Returns the response in the text form, or the refusal."""
        method = METHODS[name]
        path, response = f"/{method.containing_service.full_name}/{name}", GetMessageClass(method.output_type)
        headers = {"authorization": "Basic " + base64.b64encode(f"{user}:{PASSWORD}".encode()).decode()}
        if form == "grpc":
            keyed = type(request)(**({"request": {"key": key}} if key else {}))
            keyed.MergeFrom(request)
            call = self.channel.unary_unary(path, type(request).SerializeToString, response.FromString)
            try:
                return as_text(call(keyed, TIMEOUT_SECONDS, list(headers.items())))
            except grpc.RpcError as error:
                details = status_pb2.Status.FromString(dict(error.trailing_metadata())["grpc-status-details-bin"]).details
                return refusal(error.code().name.lower(), error.details(), [(each.type_url, each.value) for each in details])
        encode = {"text": lambda it: json.dumps(as_text(it)), "standard": json_format.MessageToJson}
        body = encode.get(form, type(request).SerializeToString)(request)
        status, body = post(self.address, path, body, headers | FORMS[form] | ({"Idempotency-Key": key} if key else {}))
        if status != 200:
            error = json.loads(body)
            details = [(each["type"], base64.b64decode(each["value"] + "==")) for each in error.pop("details")]
            self.assertEqual(error, refusal(error["code"], error["message"], details))
            self.assertEqual(status, STATUSES.get(error["code"]), error)
            return error
        if form == "text":
            return json.loads(body)
        return as_text(response.FromString(body) if form == "binary" else json_format.Parse(body, response()))

    def applied_index(self):
        return self.send("grpc", "ListStreams", request_of("ListStreams", {}))["header"]["appliedIndex"]

    def check_refusals(self, name, request):
        """Tells whether the log has stayed as it was."""
        before = self.applied_index()
        for user, reason in (("stranger", "UNAUTHENTICATED"), ("guest", "PERMISSION_DENIED")):
            if user == "guest" and name in WITHOUT_PERMISSION:
                continue
            expected = self.send("grpc", name, request, user)
            self.assertEqual(expected.get("reason"), reason, expected)
            for form in FORMS:
                self.assertEqual(self.send(form, name, request, user), expected, form)
        return self.applied_index() == before

    def check_results(self, name, request, key):
        """Returns the result."""
        user, results = "guest" if name in WITHOUT_PERMISSION else "admin", {}
        for form in ("text", "grpc", "standard", "binary"):
            if name == "CloseSession":
                request.session_id = int(self.send("grpc", "OpenSession", request_of("OpenSession", {}), user)["sessionId"])
            results[form] = self.send(form, name, request, user, key)
            self.assertNotIn("code", results[form])
            varying = {"appliedIndex"} | (REPETITION if key else VARYING.get(name, set()))
            self.assertEqual(without(varying, results[form]), without(varying, results["text"]), form)
            if key:
                self.assertEqual(results[form]["receipt"]["repeated"], form != "text", form)
        return results["text"]

    def test_each_call_has_the_result_and_the_permission_of_grpc(self):
        self.assertEqual({name for name, _ in SAMPLES}, set(METHODS), "each call needs a request in samples.py")
        results = {}
        for number, (name, sample) in enumerate(SAMPLES):
            with self.subTest(name):
                request = request_of(name, sample(results) if callable(sample) else sample)
                # The node sometimes adds a log entry of its own, but a refusal that wrote one would do so each time.
                self.assertTrue(any(self.check_refusals(name, request) for _ in range(5)), "a refusal has changed the log")
                is_write = "request" in request.DESCRIPTOR.fields_by_name
                results[name] = self.check_results(name, request, f"key-{number}" if is_write else None)

    def test_a_key_with_another_request_is_refused(self):
        """The comparison of writes relies on this."""
        self.send("grpc", "SetString", request_of("SetString", {"key": "text", "value": b"a"}), key="key")
        for form in FORMS:
            error = self.send(form, "SetString", request_of("SetString", {"key": "text", "value": b"b"}), key="key")
            self.assertEqual(error["reason"], "IDEMPOTENCY_CONFLICT")
