"""Proxies that stand for a frozen node and for a load balancer."""

import select
import socket
import threading
from contextlib import ExitStack, suppress

from launcher import HOST


class RotatingProxy(ExitStack):
    """Connects each client to the next server."""

    def __init__(self, server_ports: list[int]) -> None:
        super().__init__()
        self.server_ports, self.connections = server_ports, 0
        self.listener = self.enter_context(socket.create_server((HOST, 0)))
        self.port: int = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                client, port = self.listener.accept()[0], self.server_ports[self.connections % len(self.server_ports)]
                self.connections += 1
                threading.Thread(target=self.forward, args=(client, port), daemon=True).start()

    def forward(self, client: socket.socket, port: int) -> None:
        with suppress(OSError, ValueError), client:
            server = self.enter_context(socket.create_connection((HOST, port), timeout=60))
            while True:
                for sender in select.select([client, server], [], [])[0]:
                    packet = sender.recv(1 << 16)
                    if not packet or (sender is client and self.keeps(server, packet)):
                        return
                    (server if sender is client else client).sendall(packet)

    def keeps(self, server: socket.socket, packet: bytes) -> bool:
        """True ends the connection of the client instead of forwarding its packet."""
        return False


class DelayingProxy(RotatingProxy):
    """Keeps the first packet that contains `marker`, and closes the connection of its client."""

    def __init__(self, server_port: int, marker: bytes) -> None:
        self.marker = marker
        self.delayed: tuple[socket.socket, bytes] | None = None
        super().__init__([server_port])

    def keeps(self, server: socket.socket, packet: bytes) -> bool:
        if self.delayed or self.marker not in packet:
            return False
        self.delayed = server, packet
        return True

    def deliver(self) -> None:
        """Sends the packet, and waits until the server has executed it."""
        assert self.delayed
        server, packet = self.delayed
        assert b"EXEC" in packet
        server.sendall(packet + b"PING\r\n")
        assert b"+PONG\r\n" in server.makefile("rb")
