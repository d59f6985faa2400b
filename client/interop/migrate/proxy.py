"""A proxy that delays a request beyond the end of its connection, as a frozen node does."""

import select
import socket
import threading
from contextlib import ExitStack, suppress

from servers import HOST


class DelayingProxy(ExitStack):
    """Keeps the first packet that contains `marker`, and closes the connection of its client."""

    def __init__(self, server_port: int, marker: bytes) -> None:
        super().__init__()
        self.server_port, self.marker = server_port, marker
        self.listener = self.enter_context(socket.create_server((HOST, 0)))
        self.port: int = self.listener.getsockname()[1]
        self.delayed: tuple[socket.socket, bytes] | None = None
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                threading.Thread(target=self.forward, args=(self.listener.accept()[0],), daemon=True).start()

    def forward(self, client: socket.socket) -> None:
        with suppress(OSError, ValueError), client:
            server = self.enter_context(socket.create_connection((HOST, self.server_port), timeout=60))
            while True:
                for sender in select.select([client, server], [], [])[0]:
                    packet = sender.recv(1 << 16)
                    if not packet:
                        return
                    if sender is client and self.marker in packet and not self.delayed:
                        self.delayed = server, packet
                        return
                    (server if sender is client else client).sendall(packet)

    def deliver(self) -> None:
        """Sends the packet, and waits until the server has executed it."""
        assert self.delayed
        server, packet = self.delayed
        assert b"EXEC" in packet
        server.sendall(packet + b"PING\r\n")
        assert b"+PONG\r\n" in server.makefile("rb")
