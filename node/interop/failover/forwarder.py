"""A TCP forwarder, which simulates partitions and NAT without root."""

import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from launcher import HOST, free_port


class Forwarder:
    """Forwards connections from `port` to `target`. A change of `target` affects only new connections.

    `is_blocked` gets both ports of an incoming connection. While it returns true, the data of that connection wait, as they do
    in TCP when packets are lost.
    """

    def __init__(self, target: int, is_blocked: Callable[[int, int], bool] = lambda *_: False) -> None:
        self.port = free_port()
        # The source ports of the connections to the target.
        self.outgoing_ports: set[int] = set()
        self.target = target
        self._is_blocked = is_blocked
        self._listener = self._listen()

    def holds_back(self, source: tuple[str, int]) -> bool:
        """Returns true while the data of the connection from this host and port must wait."""
        return self._is_blocked(source[1], self.port)

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    @contextmanager
    def refusing(self) -> Iterator[None]:
        """Refuses new connections for a while, as the port of a killed process does."""
        self.close()
        try:
            yield
        finally:
            self._listener = self._listen()

    def _listen(self) -> socket.socket:
        listener = socket.create_server((HOST, self.port))
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()
        return listener

    def _accept(self, listener: socket.socket) -> None:
        with suppress(OSError):
            while True:
                connection, source = listener.accept()
                threading.Thread(target=self._forward, args=(connection, source), daemon=True).start()

    def _forward(self, incoming: socket.socket, source: tuple[str, int]) -> None:
        with incoming, suppress(OSError), socket.create_connection((HOST, self.target)) as outgoing:
            self.outgoing_ports.add(outgoing.getsockname()[1])
            replies = threading.Thread(target=self._copy, args=(outgoing, incoming, source), daemon=True)
            replies.start()
            self._copy(incoming, outgoing, source)
            replies.join()

    def _copy(self, reader: socket.socket, writer: socket.socket, source: tuple[str, int]) -> None:
        with suppress(OSError):
            writer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while True:
                data = reader.recv(1 << 16)
                while self.holds_back(source):
                    time.sleep(0.05)
                if not data:
                    break
                writer.sendall(data)
        with suppress(OSError):
            writer.shutdown(socket.SHUT_RDWR)
