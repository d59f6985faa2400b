"""A TCP forwarder for the faults that `millstream dev` lacks. A subclass chooses the servers, or delays the data."""

import socket
import threading
from contextlib import ExitStack, suppress
from typing import NamedTuple

from launcher import HOST


class Connection(NamedTuple):
    client: socket.socket
    server: socket.socket
    client_host: str


class Forwarder:
    """Forwards connections from `port` to `target` until `stack` closes. A change of `target` affects only new connections."""

    PACKET_BYTES = 1 << 16

    def __init__(self, stack: ExitStack, target: int) -> None:
        self.target = target
        listener = stack.enter_context(socket.create_server((HOST, 0)))
        self.port: int = listener.getsockname()[1]
        stack.callback(listener.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()

    def next_target(self) -> int:
        """The port for a new connection."""
        return self.target

    def relay(self, connection: Connection, is_request: bool, packet: bytes) -> None:
        """Passes on a packet; an empty one is the end. Each direction of each connection has its own thread."""
        receiver = connection.server if is_request else connection.client
        if packet:
            receiver.sendall(packet)
        else:
            receiver.shutdown(socket.SHUT_WR)

    def _accept(self, listener: socket.socket) -> None:
        with suppress(OSError):
            while True:
                client, (host, _) = listener.accept()
                threading.Thread(target=self._forward, args=(client, host, self.next_target()), daemon=True).start()

    def _forward(self, client: socket.socket, client_host: str, target: int) -> None:
        with client, suppress(OSError), socket.create_connection((HOST, target)) as server:
            connection = Connection(client, server, client_host)
            replies = threading.Thread(target=self._copy, args=(connection, False), daemon=True)
            replies.start()
            self._copy(connection, True)
            replies.join()

    def _copy(self, connection: Connection, is_request: bool) -> None:
        sender = connection.client if is_request else connection.server
        with suppress(OSError):
            sender.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while packet := sender.recv(self.PACKET_BYTES):
                self.relay(connection, is_request, packet)
        with suppress(OSError):
            self.relay(connection, is_request, b"")
