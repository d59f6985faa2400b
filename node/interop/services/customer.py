"""The customers in a chaos run. `customer.py PORT` adds items until it is ended, and `customer.py verify` checks the totals."""

import http.client
import json
import sys
import time
import uuid
from collections import Counter
from contextlib import closing, suppress

from millstream import Client


def request(port, method, path, body=None, **headers):
    """Returns the status and the JSON of the response."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        headers = {name.replace("_", "-"): value for name, value in headers.items()} | {"Content-Type": "application/json"}
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        return response.status, json.load(response)


def add_item(port, order, key, article="tea", cents=250):
    return request(port, "POST", f"/orders/{order}/items", {"article": article, "cents": cents}, Idempotency_Key=key)[0]


def shop(port):
    while True:
        order = uuid.uuid4()
        for position in range(3):
            status = None
            while status != 201:
                time.sleep(0.05)
                with suppress(OSError, http.client.HTTPException):
                    status = add_item(port, order, f"{order}-{position}")
                assert status in (None, 201, 503), status


def verify():
    """Each total is the sum of the items that the group has acknowledged."""
    with Client() as client:
        unread = client.read_group("shop:events", "totals", "verify", count=1000)
        unfinished = {entry.id for entry in (*unread, *client.pending("shop:events", "totals"))}
        events = client.range("shop:events")
        unfinished_orders = {event["order"] for event in events if event.id in unfinished}
        expected = Counter()
        for event in events:
            expected[event["order"]] += int(event["cents"])
        totals = client.get_hash("shop:totals")
    wrong = [order for order in expected.keys() - unfinished_orders if totals.get(order) != str(expected[order])]
    assert not wrong and len(unfinished_orders) <= 3 < len(expected), (wrong, unfinished_orders, len(expected))


if __name__ == "__main__":
    if sys.argv[1] == "verify":
        verify()
    else:
        shop(int(sys.argv[1]))
