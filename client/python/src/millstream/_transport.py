"""Connections to the nodes, and single attempts of calls.

This module connects the threaded API of grpcio to asyncio. `grpc.aio` shares one poller between all event loops of a process and
logs errors if there are several, as there are in a program that uses both the blocking and the asyncio interface.
"""

import asyncio
import base64
import queue
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any

import grpc

from ._errors import ClosedError, invalid
from ._failure import Failure
from ._options import Options, Tls, read_file
from ._process import current_process, keep

_CHANNEL_OPTIONS = [
    # Pings detect a node that is frozen or cut off within about three seconds, also during a call that waits for entries.
    ("grpc.keepalive_time_ms", 1000),
    ("grpc.keepalive_timeout_ms", 2000),
    ("grpc.http2.ping_timeout_ms", 2000),
    ("grpc.http2.max_pings_without_data", 0),
    # Despite its name, this is the time limit of a connection attempt.
    ("grpc.min_reconnect_backoff_ms", 2000),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_retries", 0),
    # The server limits the size of its responses.
    ("grpc.max_receive_message_length", -1),
]
# After this time beyond its deadline, grpcio is not expected to end a call any more.
_OVERDUE_SECONDS = 1.0


def _notify(loop: asyncio.AbstractEventLoop, callback: Callable[..., object], *arguments: object) -> None:
    # A cancelled call can end after its loop was closed.
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(callback, *arguments)


def _credentials(tls: Tls) -> grpc.ChannelCredentials:
    def pem(name: str) -> bytes | None:
        path = getattr(tls, name)
        content = None if path is None else read_file(f"tls.{name}", path)
        if content is not None and b"-----BEGIN " not in content:
            raise invalid(f"tls.{name}", "is not a PEM file")
        return content

    return grpc.ssl_channel_credentials(pem("ca"), pem("key"), pem("cert"))


class Stream:
    """A bidirectional call. The flow control of the call limits the responses that wait in memory."""

    def __init__(self, start: Callable[[Iterator[bytes]], Any], failure: Callable[[grpc.Call], Failure]) -> None:
        self._failure = failure
        self._requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._responses: asyncio.Queue[bytes | None] = asyncio.Queue()
        self._call = start(iter(self._requests.get, None))
        threading.Thread(target=self._read, args=[asyncio.get_running_loop()], name="millstream-stream", daemon=True).start()

    def _read(self, loop: asyncio.AbstractEventLoop) -> None:
        with current_process().calling(), suppress(grpc.RpcError):
            for response in self._call:
                _notify(loop, self._responses.put_nowait, response)
        _notify(loop, self._responses.put_nowait, None)

    def send(self, request: bytes) -> None:
        self._requests.put(request)

    async def receive(self) -> bytes:
        """Returns the next response. Raises Failure when the call has ended."""
        response = await self._responses.get()
        if response is None:
            raise self._failure(self._call)
        return response

    def cancel(self) -> None:
        self._call.cancel()
        self._requests.put(None)


class Transport:
    """One channel for each node, and the node that gets the next attempt."""

    def __init__(self, options: Options) -> None:
        self._addresses = options.addresses()
        self._credentials = None if options.tls is None else _credentials(options.tls)
        self._metadata: tuple[tuple[str, str], ...] = ()
        if options.user is not None:
            login = f"{options.user}:{options.password}".encode(errors="surrogateescape")
            self._metadata = (("authorization", f"Basic {base64.b64encode(login).decode()}"),)
        self._channels: dict[str, grpc.Channel] = {}
        self._process = current_process()
        self._closed = False
        self.address = self._addresses[0]

    def move_on(self, failed: str, leader: str | None = None) -> None:
        """Selects the leader or the next node, unless another call has already left the node that failed."""
        if self.address == failed:
            position = self._addresses.index(failed) if failed in self._addresses else -1
            self.address = leader if leader and leader != failed else self._addresses[(position + 1) % len(self._addresses)]

    def check_open(self) -> None:
        if self._closed:
            raise ClosedError("the client is closed")

    def _forget_inherited_channels(self) -> None:
        if self._process is not current_process():
            keep(self._channels)
            self._process, self._channels = current_process(), {}

    def _channel(self, address: str) -> grpc.Channel:
        self.check_open()
        self._forget_inherited_channels()
        if address not in self._channels:
            self._process.prepare_channel()
            target = f"dns:///{address}"
            if self._credentials is None:
                self._channels[address] = grpc.insecure_channel(target, _CHANNEL_OPTIONS)
            else:
                self._channels[address] = grpc.secure_channel(target, self._credentials, _CHANNEL_OPTIONS)
            self._process.add_channel(self._channels[address])
        return self._channels[address]

    def _failure(self, address: str, channel: grpc.Channel, call: grpc.Call) -> Failure:
        failure = Failure(address, call)
        # A port with TLS accepts the connection, and then closes it.
        if self._credentials is None and failure.not_connected and "Connection refused" not in str(failure):
            failure.add_hint("if the cluster uses TLS, set Options(tls=Tls(ca=...))")
        # Older versions of grpcio advance a reconnection only while a call waits, and calls on a failed channel do not wait.
        if failure.not_connected and self._channels.get(address) is channel:
            self._channels.pop(address).close()
        return failure

    async def unary(self, address: str, path: str, request: bytes, timeout: float) -> bytes:
        """Makes one attempt. Raises Failure."""
        loop, done = asyncio.get_running_loop(), asyncio.Event()
        channel = self._channel(address)
        method: Any = channel.unary_unary(path)
        with self._process.calling():
            call = method.future(request, timeout=timeout, metadata=self._metadata)
            call.add_done_callback(lambda _: _notify(loop, done.set))
            overdue = loop.call_later(timeout + _OVERDUE_SECONDS, done.set)
            try:
                await done.wait()
                # Closing a channel waits for its calls, so one whose call did not end is left open.
                if not call.done() and self._channels.get(address) is channel:
                    keep(self._channels.pop(address))
            finally:
                overdue.cancel()
                call.cancel()
        if call.code() is not grpc.StatusCode.OK:
            raise self._failure(address, channel, call)
        response: bytes = call.result()
        return response

    def stream(self, address: str, path: str) -> Stream:
        channel = self._channel(address)
        method: Any = channel.stream_stream(path)
        return Stream(partial(method, metadata=self._metadata), partial(self._failure, address, channel))

    def close(self) -> None:
        self._closed = True
        self._forget_inherited_channels()
        while self._channels:
            self._channels.popitem()[1].close()
