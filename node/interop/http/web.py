"""Requests over HTTP/1.1, each on a new connection."""

import json
from contextlib import closing
from http.client import HTTPConnection
from uuid import uuid4

from dev import TIMEOUT_SECONDS
from support import wait_for


def post(address, path, body, headers=None, timeout=TIMEOUT_SECONDS):
    """Returns the status and the body."""
    with closing(HTTPConnection(address, timeout=timeout)) as connection:
        connection.request("POST", path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read()


def call(address, name, **request):
    """Makes a call that must succeed, such as StreamService/Append."""
    status, body = post(address, f"/millstream.v1.{name}", json.dumps(request), {"Content-Type": "application/json"})
    assert status == 200, body
    return json.loads(body)


def entries(address, stream):
    found, page = [], {"more": True}
    while page["more"]:
        start = {"exclusive": found[-1]["id"]} if found else None
        page = call(address, "StreamService/Range", stream=stream, start=start)
        found += page["entries"]
    return found


def leader_first(cluster):
    """The addresses of the nodes, so that a client begins at the leader."""
    leader = wait_for("a leader", cluster.leader)
    return [cluster.nodes[node]["grpc"] for node in sorted(cluster.nodes, key=lambda node: node != leader)]


def append(address, stream, **fields):
    """Repeats the call until the node can serve it."""
    headers = {"Content-Type": "application/json", "Idempotency-Key": str(uuid4())}
    body = json.dumps({"stream": stream, "fields": fields})
    wait_for("an append", lambda: post(address, "/millstream.v1.StreamService/Append", body, headers)[0] == 200)
