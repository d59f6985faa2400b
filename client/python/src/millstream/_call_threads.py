"""Runs the coroutines of blocking calls in threads that wait for the network themselves.

If the event loop makes a call, grpcio starts a thread for the answer, which costs more than the call. A call thread needs none.
It runs its coroutine only while it has the loop's turn, so sessions and connections need no locks of their own.

The caller's own thread would save one more switch. But a signal handler or KeyboardInterrupt can interrupt it while grpcio holds
the lock of a channel, and the loop would then wait for that lock forever.
"""

import asyncio
import contextvars
import os
import queue
import threading
import types
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import CancelledError
from contextlib import suppress
from typing import Any, Generic, TypeVar

from ._process import needs_grpc_threads
from ._threads import SIGNAL_CHECK_SECONDS, BackgroundLoop, background_loop, wait

T = TypeVar("T")
# A function that blocks, and one that makes it return.
_Step = tuple[Callable[[], object], Callable[[], object]]

# The loop makes further calls. So many overlap, and then share one thread of grpcio.
THREADS_MAX = 8


class _Current(threading.local):
    job: "Job[Any] | None" = None


_current = _Current()


class Job(Generic[T]):
    """The coroutine of one blocking call. It may only await `block`."""

    def __init__(self, coroutine: Coroutine[Any, Any, T], loop: BackgroundLoop) -> None:
        self._coroutine, self._loop, self._context = coroutine, loop, contextvars.copy_context()
        self._step: _Step | None = None
        self._is_cancelled = False
        self._value: T
        self._error: BaseException | None = None
        self._ended = threading.Lock()
        self._ended.acquire()

    @types.coroutine
    def block(self, function: Callable[[], object], cancel: Callable[[], object]) -> Generator[_Step, None, None]:
        """Calls `function` without the loop's turn. It must not raise."""
        yield function, cancel

    def stop_blocking(self) -> None:
        """Continues in a new thread, without waiting for the function of `block`."""
        self._step = None
        threading.Thread(target=self.run, name="millstream-call", daemon=True).start()

    def run(self) -> None:
        asyncio._set_running_loop(self._loop)
        _current.job, step = self, None
        try:
            while step := self._advance(step):
                step[0]()
        finally:
            _current.job = None

    def _advance(self, last: _Step | None) -> _Step | None:
        with self._loop.turn:
            # Another thread has taken over.
            if self._step is not last:
                return None
            self._step = None
            try:
                if self._is_cancelled:
                    self._context.run(self._coroutine.close)
                else:
                    self._step = self._context.run(self._coroutine.send, None)
            except StopIteration as end:
                self._value = end.value
            except BaseException as error:
                self._error = error
            step = self._step
        if step is None:
            self._ended.release()
        return step

    def result(self) -> T:
        """Waits for the end. An interruption of the caller cancels the job."""
        try:
            while not self._ended.acquire(timeout=SIGNAL_CHECK_SECONDS):
                pass
        except BaseException:
            self._loop.call_soon_threadsafe(self._cancel)
            raise
        if self._error is not None:
            raise self._error
        return self._value

    def _cancel(self) -> None:
        self._is_cancelled = True
        if self._step is not None:
            self._step[1]()


class _Pool:
    """Takes no lock, because a signal handler can make a call while its thread is in here."""

    def __init__(self) -> None:
        self._idle: list[queue.SimpleQueue[Job[Any]]] = []
        self._threads = 0

    def start(self, job: Job[Any]) -> bool:
        """Returns False if all threads are busy."""
        try:
            jobs = self._idle.pop()
        except IndexError:
            if self._threads >= THREADS_MAX:
                return False
            jobs = queue.SimpleQueue()
            threading.Thread(target=self._work, args=[jobs], name="millstream-call", daemon=True).start()
            self._threads += 1
        jobs.put(job)
        return True

    def _work(self, jobs: "queue.SimpleQueue[Job[Any]]") -> None:
        while True:
            jobs.get().run()
            self._idle.append(jobs)


# The key is the process id, because the child of a fork does not inherit the threads.
_pools: dict[int, _Pool] = {}


def call(coroutine: Coroutine[Any, Any, T]) -> T:
    """Like `wait`, for a coroutine that awaits only `Transport.unary` and `on_loop`."""
    loop = background_loop()
    if not needs_grpc_threads() and asyncio._get_running_loop() is not loop:
        job, process_id = Job(coroutine, loop), os.getpid()
        if (_pools.get(process_id) or _pools.setdefault(process_id, _Pool())).start(job):
            return job.result()
    return wait(coroutine)


def current_job() -> Job[Any] | None:
    """Returns None in an event loop."""
    return _current.job


async def on_loop(coroutine: Coroutine[Any, Any, T]) -> T:
    """Awaits a coroutine that needs an event loop, also in a call thread."""
    if (job := current_job()) is None:
        return await coroutine
    future = asyncio.run_coroutine_threadsafe(coroutine, asyncio.get_running_loop())

    def wait_for_end() -> None:
        with suppress(CancelledError):
            future.exception()

    await job.block(wait_for_end, future.cancel)
    return future.result()
