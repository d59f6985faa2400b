"""The blocking interface. It runs the asyncio classes in background threads, and can be used from several threads."""

import asyncio
import functools
import inspect
import os
import signal
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any, Concatenate, ParamSpec, TypeVar, overload

from google.protobuf.message import Message

from ._call_threads import call
from ._calls import Response
from ._client import AsyncClient
from ._consumer import AsyncConsumer
from ._errors import invalid
from ._future import EntryFuture
from ._options import Options
from ._process import uses_gevent
from ._producer import AsyncProducer
from ._threads import Workers, background_loop, wait
from ._types import Delivery, Entry, EntryId, Fields

P = ParamSpec("P")
T = TypeVar("T")

# A launcher such as npm forwards a signal that the whole process group has received.
REPEATED_SIGNAL_SECONDS = 1.0


def _blocking(method: Callable[Concatenate[AsyncClient, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate["Client", P], T]:
    """Turns a method of AsyncClient into one of Client, with the same parameters and documentation."""

    @functools.wraps(method)
    def blocking(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return call(method(self._inner, *args, **kwargs))

    return blocking


class Client:
    """The blocking form of `AsyncClient`. In the child of a fork, it opens connections and a session of its own."""

    def __init__(self, options: Options | str | Sequence[str] | None = None) -> None:
        """Takes the options, or only the endpoints. Without an argument it uses `Options.from_env`."""
        self._inner = AsyncClient(options)
        self.options = self._inner.options

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *exception: object) -> None:
        wait(self._inner.__aexit__(*exception))

    def call(self, request: Message, response_type: type[Response], *, timeout: float | None = None) -> Response:
        """See `AsyncClient.call`."""
        return call(self._inner.call(request, response_type, timeout=timeout))

    def tail(self, stream: str, after: EntryId | str | None = None, *, report_trims: bool = True) -> Iterator[Entry]:
        """See `AsyncClient.tail`. If another thread closes the client, the iterator raises ClosedError."""
        entries, last_id = call(self._inner._start_tail(stream, after, report_trims))
        while True:
            yield from entries
            entries, last_id = call(self._inner._continue_tail(stream, last_id, report_trims))

    def close(self) -> None:
        """See `AsyncClient.close`."""
        wait(self._inner.close())

    append = _blocking(AsyncClient.append)
    append_once = _blocking(AsyncClient.append_once)
    set_idempotency_window = _blocking(AsyncClient.set_idempotency_window)
    range = _blocking(AsyncClient.range)
    read = _blocking(AsyncClient.read)
    trim = _blocking(AsyncClient.trim)
    info = _blocking(AsyncClient.info)
    configure_stream = _blocking(AsyncClient.configure_stream)
    get_stream_settings = _blocking(AsyncClient.get_stream_settings)
    set_defaults = _blocking(AsyncClient.set_defaults)
    delete_defaults = _blocking(AsyncClient.delete_defaults)
    list_defaults = _blocking(AsyncClient.list_defaults)
    set_capacity = _blocking(AsyncClient.set_capacity)
    get_capacity = _blocking(AsyncClient.get_capacity)
    delete_stream = _blocking(AsyncClient.delete_stream)
    declare_queue = _blocking(AsyncClient.declare_queue)
    create_group = _blocking(AsyncClient.create_group)
    delete_group = _blocking(AsyncClient.delete_group)
    read_group = _blocking(AsyncClient.read_group)
    ack = _blocking(AsyncClient.ack)
    pending = _blocking(AsyncClient.pending)
    set_policy = _blocking(AsyncClient.set_policy)
    update_policy = _blocking(AsyncClient.update_policy)
    get_policy = _blocking(AsyncClient.get_policy)
    pause_group = _blocking(AsyncClient.pause_group)
    resume_group = _blocking(AsyncClient.resume_group)
    settle = _blocking(AsyncClient.settle)
    redrive = _blocking(AsyncClient.redrive)
    schedule = _blocking(AsyncClient.schedule)
    schedule_once = _blocking(AsyncClient.schedule_once)
    run_scheduled = _blocking(AsyncClient.run_scheduled)
    list_scheduled = _blocking(AsyncClient.list_scheduled)
    cancel_scheduled = _blocking(AsyncClient.cancel_scheduled)
    set_group_position = _blocking(AsyncClient.set_group_position)
    set_recurring_schedule = _blocking(AsyncClient.set_recurring_schedule)
    list_schedules = _blocking(AsyncClient.list_schedules)
    pause_schedule = _blocking(AsyncClient.pause_schedule)
    resume_schedule = _blocking(AsyncClient.resume_schedule)
    trigger_schedule = _blocking(AsyncClient.trigger_schedule)
    delete_schedule = _blocking(AsyncClient.delete_schedule)
    dead_letters = _blocking(AsyncClient.dead_letters)
    discard_dead_letters = _blocking(AsyncClient.discard_dead_letters)
    cancel = _blocking(AsyncClient.cancel)
    set_key_field = _blocking(AsyncClient.set_key_field)
    get_key_field = _blocking(AsyncClient.get_key_field)
    set_compaction = _blocking(AsyncClient.set_compaction)
    get_compaction = _blocking(AsyncClient.get_compaction)
    history = _blocking(AsyncClient.history)
    erase_key = _blocking(AsyncClient.erase_key)
    commit = _blocking(AsyncClient.commit)
    get_string = _blocking(AsyncClient.get_string)
    get_hash = _blocking(AsyncClient.get_hash)


class Producer:
    """The blocking form of `AsyncProducer`. Close it or its client before the process exits, to store the queued entries."""

    def __init__(
        self, client: Client, stream: str, *, max_entries: int = 10_000, max_bytes: int = 32 << 20, timeout: float = 60.0
    ) -> None:
        self._inner = AsyncProducer(client._inner, stream, max_entries=max_entries, max_bytes=max_bytes, timeout=timeout)

    def __enter__(self) -> "Producer":
        return self

    def __exit__(self, *exception: object) -> None:
        wait(self._inner.__aexit__(*exception))

    def send(
        self,
        fields: Fields,
        *,
        key: str | None = None,
        producer: str | bytes | None = None,
        idempotency_key: str | bytes | None = None,
    ) -> Future[EntryId]:
        """Queues an entry, and blocks while the queue is full. Returns the future of its id, whose callbacks must not block.

        See `AsyncProducer.send` for the keys.
        """
        inner, process_id = self._inner, os.getpid()
        result = EntryFuture(process_id)
        queued = inner._prepare(fields, key, producer, idempotency_key, result)
        # Under gevent, the loop runs only while the caller waits. It sends the entries, and also heartbeats and lease extensions.
        if uses_gevent() or not inner._offer(queued, process_id):
            wait(inner._enqueue(queued))
        elif not inner._is_sending():
            background_loop().call_soon_threadsafe(inner._start_sender)
        if inner._closed or inner._client._closing:
            # Another thread has begun to close during this call, perhaps too early to wait for this entry.
            wait(inner._confirm(result))
        return result

    def flush(self) -> None:
        """Waits for the results of all entries sent before. Raises the first error of an entry since the last flush."""
        wait(self._inner.flush())

    def close(self) -> None:
        """Refuses further entries, flushes, and closes the session."""
        wait(self._inner.close())


class Consumer:
    """The blocking form of `AsyncConsumer`. Handlers run in up to `concurrency` threads, and may use the client.

    A thread cannot be cancelled: a handler that exceeds `handler_timeout` or `grace` continues until it ends or the process
    exits, and its result is ignored. It can look at `Delivery.cancelled` to end early.
    """

    @overload
    def __init__(
        self,
        client: Client,
        stream: str,
        group: str,
        handler: Callable[[Delivery], object],
        *,
        bulk: None = None,
        name: str | None = None,
        concurrency: int = 1,
        max_entries: int | None = None,
        max_bytes: int = 16 << 20,
        grace: float = 30.0,
        handler_timeout: float | None = None,
    ) -> None: ...

    @overload
    def __init__(
        self,
        client: Client,
        stream: str,
        group: str,
        handler: Callable[[list[Delivery]], object],
        *,
        bulk: int,
        name: str | None = None,
        concurrency: int = 1,
        max_entries: int | None = None,
        max_bytes: int = 16 << 20,
        grace: float = 30.0,
        handler_timeout: float | None = None,
    ) -> None: ...

    def __init__(
        self,
        client: Client,
        stream: str,
        group: str,
        handler: Callable[[Delivery], object] | Callable[[list[Delivery]], object],
        *,
        bulk: int | None = None,
        name: str | None = None,
        concurrency: int = 1,
        max_entries: int | None = None,
        max_bytes: int = 16 << 20,
        grace: float = 30.0,
        handler_timeout: float | None = None,
    ) -> None:
        if not callable(handler) or inspect.iscoroutinefunction(handler):
            raise invalid("handler", "must be a blocking function; AsyncConsumer takes a coroutine function")
        if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
            raise invalid("handler", "must not be a generator function, whose body would never run")

        def handle(argument: Any) -> object:
            # The entry must not be acknowledged if the work was never started.
            if inspect.iscoroutine(result := handler(argument)):
                result.close()
                raise TypeError("the handler returned a coroutine; use AsyncConsumer")
            return result

        def handle_several(delivery: Delivery, take_next: Callable[[], Delivery | None]) -> object:
            # The way to the loop and back costs several times as much as a fast handler.
            while (result := handle(delivery)) is None and (following := self._workers.if_idle(take_next)) is not None:
                delivery = following
            return result

        def run_in_thread(argument: Any) -> Awaitable[object]:
            if (tracing := client._inner._tracing) is not None:
                # The span belongs to the task, so each call needs its own.
                return self._workers.run(tracing.bind(functools.partial(handle, argument)))
            if bulk is not None:
                # The entries of a call already share the way to the loop and back.
                return self._workers.run(functools.partial(handle, argument))
            task = asyncio.current_task()
            assert task is not None
            return self._workers.run(lambda: handle_several(argument, lambda: self._inner._take_next(task)))

        self._workers: Workers
        self._inner = AsyncConsumer(
            client._inner,
            stream,
            group,
            run_in_thread,
            bulk=bulk,
            name=name,
            concurrency=concurrency,
            max_entries=max_entries,
            max_bytes=max_bytes,
            grace=grace,
            handler_timeout=handler_timeout,
        )
        self.name = self._inner.name

    def run(self) -> None:
        """Consumes until `stop`, with the errors of `AsyncConsumer.run`.

        In the main thread, the first SIGINT or SIGTERM calls `stop`. After a second, another signal has its previous effect.
        """
        with _on_first_signal(self.stop):
            wait(self._run())

    async def _run(self) -> None:
        # A second run is refused, and must not end the threads of the first.
        is_first = not self._inner._has_run
        if is_first:
            self._workers = Workers()
            self.name = self._inner._name_in_this_process()
        try:
            await self._inner.run()
        finally:
            if is_first:
                self._workers.close()

    def stop(self) -> None:
        """Starts a shutdown: waiting entries are released, running handlers finish, and `run` returns. Any thread may call it."""
        background_loop().call_soon_threadsafe(self._inner.stop)


@contextmanager
def _on_first_signal(action: Callable[[], None]) -> Iterator[None]:
    process_id = os.getpid()
    first_at: float | None = None
    is_main = threading.current_thread() is threading.main_thread()
    previous = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM) if is_main}

    def restore() -> None:
        for number, handler in previous.items():
            signal.signal(number, signal.SIG_DFL if handler is None else handler)

    def handle(number: int, _: object) -> None:
        nonlocal first_at
        # The child of a fork has inherited this handler, but the consumer does not run there.
        if os.getpid() != process_id or (first_at is not None and time.monotonic() - first_at >= REPEATED_SIGNAL_SECONDS):
            restore()
            signal.raise_signal(number)
        elif first_at is None:
            first_at = time.monotonic()
            action()

    for number in previous:
        signal.signal(number, handle)
    try:
        yield
    finally:
        restore()
