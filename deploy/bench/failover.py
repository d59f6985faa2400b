"""Kills or stops a leader while a client writes through another server, and prints the pause in milliseconds."""

import argparse
import http.client
import os
import signal
import socket
import time
from collections.abc import Callable

# The client gives up an attempt after this many seconds, and makes the next one on a new connection. It is short, because a
# server may drop a write that it has forwarded to the failed leader, and the rest of that attempt counts for the pause.
ATTEMPT = 0.1
LIMIT = 90


def exchange(host: str, port: int, request: bytes, is_complete: Callable[[bytes], bool]) -> bytes:
    """Sends a request on a new connection, and returns its whole reply."""
    with socket.create_connection((host, port), timeout=ATTEMPT) as connection:
        connection.sendall(request)
        reply = b""
        while not is_complete(reply):
            if not (received := connection.recv(4096)):
                raise ConnectionError("the server closed the connection")
            reply += received
        return reply


def write_resp(host: str, port: int) -> bool:
    return exchange(host, port, b"XADD bench * f v\r\n", lambda reply: b"\n" in reply).startswith(b"$")


def write_sentinel(host: str, port: int) -> bool:
    reply = exchange(host, port, b"SENTINEL get-master-addr-by-name bench\r\n", lambda reply: reply.count(b"\n") == 5)
    with socket.create_connection((host, int(reply.split()[-1])), timeout=ATTEMPT) as primary, primary.makefile("rb") as replies:
        primary.sendall(b"XADD bench * f v\r\n")
        if not replies.readline().startswith(b"$"):
            return False
        replies.readline()
        # In one pipeline with the XADD, this would take up to a second.
        primary.sendall(b"WAITAOF 1 1 0\r\n")
        return replies.readline().startswith(b"*")


def write_etcd(host: str, port: int) -> bool:
    connection = http.client.HTTPConnection(host, port, timeout=ATTEMPT)
    try:
        connection.request("POST", "/v3/kv/put", '{"key": "aw==", "value": "dg=="}')
        return connection.getresponse().status == http.client.OK
    finally:
        connection.close()


def write_nats(host: str, port: int) -> bool:
    inbox = f"_INBOX.{time.monotonic_ns()}"
    request = f'CONNECT {{"verbose":false}}\r\nSUB {inbox} 1\r\nPUB bench {inbox} 1\r\nv\r\n'.encode()
    reply = exchange(host, port, request, lambda reply: reply.partition(b"\nMSG ")[2].count(b"\n") >= 2)
    return b'"error"' not in reply


WRITES = {"nodes": write_resp, "sentinel": write_sentinel, "etcd": write_etcd, "nats": write_nats}


def write_once(kind: str, address: str) -> None:
    """Repeats a write until it is acknowledged. Raises TimeoutError after LIMIT seconds."""
    host, port = address.rsplit(":", 1)
    end = time.monotonic() + LIMIT
    while time.monotonic() < end:
        try:
            if WRITES[kind](host, int(port)):
                return
        except OSError:
            pass
        time.sleep(0.005)
    raise TimeoutError(f"{kind} has acknowledged no write for {LIMIT} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=WRITES)
    parser.add_argument("address", help="HOST:PORT of a server that survives")
    parser.add_argument("signal", choices=["SIGKILL", "SIGSTOP"])
    parser.add_argument("leader", type=int, help="the leader's process id")
    arguments = parser.parse_args()
    for _ in range(100):
        write_once(arguments.kind, arguments.address)
    began = time.monotonic()
    os.kill(arguments.leader, signal.Signals[arguments.signal])
    # The signal takes a moment, in which the leader could still acknowledge a write.
    time.sleep(0.005)
    write_once(arguments.kind, arguments.address)
    print(round((time.monotonic() - began) * 1000))


if __name__ == "__main__":
    main()
