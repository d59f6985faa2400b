"""Finds out what listens at an endpoint that accepts connections but does not answer like a node. gRPC does not tell."""

import socket
import threading
from contextlib import suppress

from ._options import DEFAULT_PORT

# A request that changes nothing. A Redis port answers it; the other protocols answer with their own kind of error.
_PING = b"*1\r\n$4\r\nPING\r\n"
_ANSWER_SECONDS = 3.0
_GRPC_PORT = f"use the node's gRPC port, by default {DEFAULT_PORT}"


class Port:
    """Asks once, in a thread, so that no call waits for the answer. The retries of the call then have it."""

    def __init__(self, address: str) -> None:
        self._first_byte = b""
        threading.Thread(target=self._ask, args=[address], name="millstream-port", daemon=True).start()

    def _ask(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        with suppress(OSError, ValueError), socket.create_connection((host.strip("[]"), int(port)), _ANSWER_SECONDS) as peer:
            peer.sendall(_PING)
            self._first_byte = peer.recv(1)

    def hint(self, uses_tls: bool, failure: str) -> str | None:
        """Tells what to do about a connection that has failed with this message."""
        match self._first_byte:
            case b"+" | b"-":
                return f"this is a port for Redis clients: {_GRPC_PORT}"
            case b"H":
                return f"this is an HTTP port, as for metrics: {_GRPC_PORT}"
            # The highest byte of the length of HTTP/2's first frame.
            case b"\0":
                return "the port does not use TLS: omit Options.tls and MILLSTREAM_TLS_CA" if uses_tls else None
        if not uses_tls:
            return "if the cluster uses TLS, set Options(tls=Tls(ca=...))"
        # The handshake has succeeded, but the port does not offer HTTP/2.
        return f"this may be a port for Redis clients: {_GRPC_PORT}" if "ALPN" in failure else None
