"""Proxies that stand for a frozen node and for a load balancer."""

import socket
from contextlib import ExitStack

from forwarder import Connection, Forwarder
from servers import wait_for


class RotatingProxy(Forwarder):
    """Connects each client to the next server."""

    def __init__(self, stack: ExitStack, server_ports: list[int]) -> None:
        self.server_ports, self.connections = server_ports, 0
        super().__init__(stack, server_ports[0])

    def next_target(self) -> int:
        port = self.server_ports[self.connections % len(self.server_ports)]
        self.connections += 1
        return port


class DelayingProxy(Forwarder):
    """Keeps the first request that contains `marker`, and closes the connection of its client."""

    def __init__(self, stack: ExitStack, server_port: int, marker: bytes) -> None:
        self.marker = marker
        self.delayed: tuple[Connection, bytes] | None = None
        self.late_replies = b""
        super().__init__(stack, server_port)

    def relay(self, connection: Connection, is_request: bool, packet: bytes) -> None:
        if not self.delayed and is_request and self.marker in packet:
            self.delayed = connection, packet
            connection.client.shutdown(socket.SHUT_RDWR)
        elif not self.delayed or connection is not self.delayed[0]:
            super().relay(connection, is_request, packet)
        elif not is_request:
            self.late_replies += packet

    def deliver(self) -> None:
        """Sends the request, and waits until the server has executed it."""
        assert self.delayed
        connection, packet = self.delayed
        assert b"EXEC" in packet
        connection.server.sendall(packet + b"PING\r\n")
        wait_for("the reply to the delayed request", lambda: b"+PONG\r\n" in self.late_replies)
