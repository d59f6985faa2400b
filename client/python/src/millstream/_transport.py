"""Connections to the nodes, and single attempts of calls.

This module connects the threaded API of grpcio to asyncio. `grpc.aio` shares one poller between all event loops of a process and
logs errors if there are several, as there are in a program that uses both the blocking and the asyncio interface.
"""

import asyncio
import base64
import queue
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache, partial
from typing import Any

import grpc

from ._call_threads import Job, current_job
from ._errors import ClosedError, InvalidArgumentError, Reason, invalid
from ._failure import Failure
from ._options import DEFAULT_TIMEOUT, Options, PasswordFromFile, Tls, read_text
from ._port import Port
from ._process import current_process, keep
from ._proxy import is_loopback, proxy_for
from ._watch import TICK_SECONDS, Watch

_CHANNEL_OPTIONS = [
    # Watch notices a silent node. The pings with which gRPC measures a link wait behind all data on a slow one.
    ("grpc.http2.ping_timeout_ms", 600_000),
    ("grpc.http2.max_pings_without_data", 0),
    # Despite its name, this is the time limit of a connection attempt.
    ("grpc.min_reconnect_backoff_ms", 2000),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.enable_retries", 0),
    # The server limits the size of its responses.
    ("grpc.max_receive_message_length", -1),
    # The thread that iterates over the responses of `unary_stream` reads them itself.
    ("SingleThreadedUnaryStream", 1),
]
# After this time beyond its deadline, grpcio is not expected to end a call any more.
_OVERDUE_SECONDS = 1.0
# How much longer than the default time limit a large message may take: the largest page at 1 Mbit/s.
_OVERTIME_SECONDS = 50.0
_LARGE_REQUEST_BYTES = 32 << 10
# The calls whose responses can be large.
_PAGES = ("/Range", "/History", "/Read", "/ReadGroup", "/ListScheduled", "/GetString", "/GetHashFields")

# The metadata that name the cluster with which this client stays. The node decides.
_CLUSTER = "millstream-cluster"
# A follower that has forwarded a call names the leader, where calls are faster.
_LEADER = "millstream-leader"
# A follower refuses a call of Consume if the leader is among these addresses.
_ENDPOINTS = "millstream-endpoints"
# A leader that this client could not reach is not preferred for this time.
_AVOID_SECONDS = 30.0

_Metadata = tuple[tuple[str, str], ...]


def _notify(loop: asyncio.AbstractEventLoop, callback: Callable[..., object], *arguments: object) -> None:
    # A cancelled call can end after its loop was closed.
    with suppress(RuntimeError):
        loop.call_soon_threadsafe(callback, *arguments)


def _credentials(tls: Tls) -> grpc.ChannelCredentials:
    def pem(name: str) -> bytes | None:
        path = getattr(tls, name)
        # Tools write comments in any encoding between the blocks.
        content = None if path is None else read_text(f"tls.{name}", path, errors="replace").encode()
        if content is not None and b"-----BEGIN " not in content:
            raise invalid(f"tls.{name}", "is not a PEM file")
        return content

    return grpc.ssl_channel_credentials(pem("ca"), pem("key"), pem("cert"))


def _login(user: str | None, password: str | None) -> _Metadata:
    if user is None:
        return ()
    login = f"{user}:{password}".encode(errors="surrogateescape")
    return (("authorization", f"Basic {base64.b64encode(login).decode()}"),)


class _Connection:
    """The channel to one address."""

    def __init__(self, address: str, open_channel: Callable[[], grpc.Channel]) -> None:
        self.address = address
        self.channel = open_channel()
        self.unary_method: Callable[[str], Any] = cache(self.channel.unary_unary)
        self.unary_stream_method: Callable[[str], Any] = cache(self.channel.unary_stream)
        self.watch = Watch(self.channel, open_channel, self.close)
        # Why it was closed. gRPC reports only that its calls were cancelled.
        self.problem: str | None = None

    def close(self, problem: str) -> None:
        if self.problem is None:
            self.problem = problem
            self.watch.close()
            self.channel.close()


class _LoopAttempt:
    """A unary call of an event loop. A thread of grpcio waits for its answer."""

    def __init__(self, connection: _Connection, path: str, request: bytes, timeout: float, metadata: _Metadata) -> None:
        loop, done = asyncio.get_running_loop(), asyncio.Event()

        def on_end(call: Any) -> None:
            connection.watch.ended(call)
            _notify(loop, done.set)

        self.call = connection.unary_method(path).future(request, timeout=timeout, metadata=metadata)
        self.call.add_done_callback(on_end)
        self.wait, self.stop_waiting, self.response = done.wait, done.set, self.call.result


class _ThreadAttempt:
    """A unary call of a call thread. grpcio cannot cancel a blocking unary call, so this reads a stream with one response."""

    def __init__(
        self, job: Job[Any], connection: _Connection, path: str, request: bytes, timeout: float, metadata: _Metadata
    ) -> None:
        self._job, self._watch = job, connection.watch
        self._response = b""
        self.call = connection.unary_stream_method(path)(request, timeout=timeout, metadata=metadata)
        self.stop_waiting = job.stop_blocking

    async def wait(self) -> None:
        await self._job.block(self._read, self.call.cancel)

    def _read(self) -> None:
        call = self.call
        with suppress(grpc.RpcError):
            self._response = next(call, b"")
        try:
            # grpcio frees a call only after all its events, and has no public way to read those that follow a cancellation.
            # This also gets the status without asking for a second response.
            while call._state.due:
                call._consume_next_event()
        except AttributeError:
            with suppress(grpc.RpcError):
                next(call, None)
        self._watch.ended(call)

    def response(self) -> bytes:
        return self._response


class Stream:
    """A bidirectional call. The flow control of the call limits the responses that wait in memory."""

    def __init__(self, start: Callable[[Iterator[bytes]], Any], watch: Watch, failure: Callable[[Any], Failure]) -> None:
        self._watch, self._failure = watch, failure
        self._requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._responses: asyncio.Queue[bytes | None] = asyncio.Queue()
        loop = asyncio.get_running_loop()
        watch.begin(loop)
        self._is_watched = True
        self._call = start(iter(self._requests.get, None))
        threading.Thread(target=self._read, args=[loop], name="millstream-stream", daemon=True).start()

    def _read(self, loop: asyncio.AbstractEventLoop) -> None:
        with current_process().calling, suppress(grpc.RpcError):
            for number, response in enumerate(self._call):
                if number == 0:
                    self._watch.heard(self._call)
                else:
                    self._watch.heard_more()
                _notify(loop, self._responses.put_nowait, response)
        _notify(loop, self._responses.put_nowait, None)

    def send(self, request: bytes) -> None:
        self._requests.put(request)

    async def receive(self) -> bytes:
        """Returns the next response. Raises Failure when the call has ended."""
        response = await self._responses.get()
        if response is None:
            self.cancel()
            raise self._failure(self._call)
        return response

    def finish(self) -> None:
        """Closes the client's side. The responses continue until the node ends the call."""
        self._requests.put(None)

    def cancel(self) -> None:
        self._call.cancel()
        self.finish()
        if self._is_watched:
            self._is_watched = False
            self._watch.end()


class Transport:
    """One channel for each node, and the node that gets the next attempt."""

    def __init__(self, options: Options) -> None:
        self._addresses = options.addresses()
        self._may_send_to = options._may_send_to
        self._tls = options.tls
        self._credentials = None if options.tls is None else _credentials(options.tls)
        self._tls_problem: str | None = None
        # When the last attempt failed for a known cause, and that cause.
        self._cause = (-1.0, "")
        self._user, self._password = options.user, options.password
        self._login = _login(self._user, self._password)
        self._cluster = "new"
        self._connections: dict[str, _Connection] = {}
        self._ports: dict[str, Port] = {}
        self._avoided_until = dict.fromkeys(self._addresses, 0.0)
        self._process = current_process()
        self._closed = False
        self._allows_overtime = options.timeout == DEFAULT_TIMEOUT
        self.address = self._addresses[0]

    def move_on(self, failed: str, failure: Failure) -> None:
        """Selects the leader or the next node, unless another call has already left the node that failed."""
        if failure.reason is Reason.UNSPECIFIED and failed in self._avoided_until:
            self._avoided_until[failed] = time.monotonic() + _AVOID_SECONDS
        if self.address == failed:
            leader = failure.metadata.get("leader_address")
            position = self._addresses.index(failed) if failed in self._addresses else -1
            if leader and leader != failed and self._may_send_to(leader):
                self.address = leader
            else:
                self.address = self._addresses[(position + 1) % len(self._addresses)]

    def _preferable(self) -> list[str]:
        """Returns the endpoints to which the client moves if it learns that they lead."""
        now = time.monotonic()
        return [address for address, until in self._avoided_until.items() if until <= now]

    def check_open(self) -> None:
        if self._closed:
            raise ClosedError("the client is closed")

    def with_cause(self, message: str, since: float) -> str:
        """Completes the message about a time limit with the last cause of a failure after `since` (of `time.monotonic`)."""
        failed_at, cause = self._cause
        return f"{message}; the last failure was: {cause}" if since <= failed_at else message

    def add_cause(self, failure: Failure, since: float) -> None:
        """Does that for a failure that only says that the time is up."""
        if failure.timed_out:
            failure.args = (self.with_cause(str(failure), since),)

    def _forget_inherited_channels(self) -> None:
        if self._process is not current_process():
            keep(self._connections)
            self._process, self._connections = current_process(), {}

    def _connection(self, address: str) -> _Connection:
        self.check_open()
        self._forget_inherited_channels()
        connection = self._connections.get(address)
        if connection is not None and connection.watch.is_stale():
            connection.close("the connection was silent")
        if connection is None or connection.problem is not None:
            connection = self._connections[address] = _Connection(address, partial(self._open_channel, address))
        return connection

    def _open_channel(self, address: str) -> grpc.Channel:
        self._process.prepare_channel()
        target, options = f"dns:///{address}", [*_CHANNEL_OPTIONS, ("grpc.enable_http_proxy", int(not is_loopback(address)))]
        self._renew_credentials()
        if self._credentials is None:
            channel = grpc.insecure_channel(target, options)
        else:
            channel = grpc.secure_channel(target, self._credentials, options)
        self._process.add_channel(channel)
        return channel

    def _renew_credentials(self) -> None:
        if self._tls is not None:
            try:
                self._credentials, self._tls_problem = _credentials(self._tls), None
            except InvalidArgumentError as error:
                # A file can be missing or empty while it is replaced.
                self._tls_problem = f"the earlier certificates were used, because of {error}"

    def _metadata(self) -> _Metadata:
        return ((_CLUSTER, self._cluster), *self._login)

    def _failure(self, connection: _Connection, sent: _Metadata, call: Any) -> Failure:
        failure = Failure(connection.address, call, connection.problem)
        (_, sent_cluster), sent_login = sent[0], sent[1:]
        if failure.metadata.get("cluster", sent_cluster) != sent_cluster:
            # Of concurrent attempts, the first one decides.
            if self._cluster == sent_cluster:
                self._cluster = failure.metadata["cluster"]
            failure.repeats_at_once = True
            return failure
        if failure.reason is Reason.UNAUTHENTICATED and isinstance(self._password, PasswordFromFile):
            self._password = self._password.renewed()
            self._login = _login(self._user, self._password)
            if self._login != sent_login:
                failure.retryable = True
                failure.add_hint("the next attempt has the new password")
        if failure.reason is Reason.UNSPECIFIED and failure.retryable:
            if proxy := proxy_for(connection.address):
                failure.add_hint(f"the connection uses the proxy {proxy}, unless no_proxy names the host")
            elif failure.not_connected and "Connection refused" not in str(failure):
                if connection.address not in self._ports:
                    self._ports[connection.address] = Port(connection.address)
                if hint := self._ports[connection.address].hint(self._tls is not None, str(failure)):
                    failure.add_hint(hint)
            if self._tls_problem is not None:
                failure.add_hint(self._tls_problem)
            # Only a new channel uses renewed certificates. Older versions of grpcio also advance a reconnection only while a
            # call waits, and calls on a failed channel do not wait.
            is_broken = failure.not_connected or not (failure.timed_out or connection.watch.calls)
            if is_broken and self._connections.get(connection.address) is connection:
                connection.close(f"the connection was closed after another call had failed: {call.details()}")
        if failure.retryable and not failure.timed_out and failure.reason is not Reason.STREAM_FULL:
            self._cause = time.monotonic(), str(failure)
        return failure

    async def unary(self, address: str, path: str, request: bytes, timeout: float) -> bytes:
        """Makes one attempt. Raises Failure."""
        loop, job = asyncio.get_running_loop(), current_job()
        connection, metadata = self._connection(address), self._metadata()
        may_take_overtime = self._allows_overtime and (len(request) > _LARGE_REQUEST_BYTES or path.endswith(_PAGES))
        began, limit = loop.time(), timeout + _OVERTIME_SECONDS if may_take_overtime else timeout
        overdue: asyncio.TimerHandle

        def on_time_limit() -> None:
            nonlocal overdue
            if not connection.watch.is_transferring() or loop.time() >= began + limit:
                call.cancel()
                overdue = loop.call_later(_OVERDUE_SECONDS, attempt.stop_waiting)
            else:
                overdue = loop.call_later(TICK_SECONDS, on_time_limit)

        with self._process.calling:
            connection.watch.begin(loop)
            try:
                arguments = connection, path, request, limit, metadata
                attempt = _LoopAttempt(*arguments) if job is None else _ThreadAttempt(job, *arguments)
            except BaseException:
                connection.watch.end()
                raise
            call = attempt.call
            if may_take_overtime:
                overdue = loop.call_later(timeout, on_time_limit)
            else:
                overdue = loop.call_later(timeout + _OVERDUE_SECONDS, attempt.stop_waiting)
            has_ended = False
            try:
                await attempt.wait()
                has_ended = call.done()
                # Closing a channel waits for its calls, so one whose call did not end is left open.
                if not has_ended and self._connections.get(address) is connection:
                    keep(self._connections.pop(address))
            finally:
                overdue.cancel()
                if not has_ended:
                    call.cancel()
                connection.watch.end()
        if call.code() is not grpc.StatusCode.OK:
            raise self._failure(connection, metadata, call)
        for key, leader in call.initial_metadata() or ():
            if key == _LEADER and leader in self._preferable():
                self.address = leader
        response: bytes = attempt.response()
        return response

    def stream(self, address: str, path: str, *, seeks_leader: bool) -> Stream:
        """With `seeks_leader`, a follower may refuse the call with NOT_LEADER."""
        connection = self._connection(address)
        method: Any = connection.channel.stream_stream(path)
        metadata = self._metadata()
        endpoints = ((_ENDPOINTS, ",".join(self._preferable())),) if seeks_leader else ()
        start = partial(method, metadata=metadata + endpoints)
        return Stream(start, connection.watch, partial(self._failure, connection, metadata))

    def close(self) -> None:
        self._closed = True
        self._forget_inherited_channels()
        while self._connections:
            self._connections.popitem()[1].close("the client was closed")
