"""The threads of the blocking interface: one event loop for the process, and workers for handlers."""

import asyncio
import functools
import os
import queue
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar

T = TypeVar("T")

_starting = threading.Lock()


@functools.cache
def _loop_of(process_id: int) -> asyncio.AbstractEventLoop:
    # The key is the process id, because the child of a fork does not inherit the thread.
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="millstream-loop", daemon=True).start()
    return loop


def background_loop() -> asyncio.AbstractEventLoop:
    with _starting:
        return _loop_of(os.getpid())


def wait(loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in `loop` and returns its result. An interruption of the caller cancels it."""
    if threading.current_thread().name == "millstream-loop":
        coroutine.close()
        raise RuntimeError("a blocking call in the callback of a future would never return")
    future = asyncio.run_coroutine_threadsafe(coroutine, loop)
    try:
        return future.result()
    finally:
        future.cancel()


class Workers:
    """Runs functions in daemon threads. ThreadPoolExecutor would let a stuck handler prevent the exit of the process."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[tuple[Callable[[], object], Future[BaseException | None]] | None] = queue.SimpleQueue()
        self._threads = self._busy = 0

    async def run(self, function: Callable[[], object]) -> None:
        """Calls `function` in a thread, and raises its exception. Starts a thread if all are busy."""
        if self._busy == self._threads:
            threading.Thread(target=self._work, name=f"millstream-handler-{self._threads}", daemon=True).start()
            self._threads += 1
        outcome: Future[BaseException | None] = Future()
        outcome.set_running_or_notify_cancel()
        self._jobs.put((function, outcome))
        self._busy += 1
        try:
            error = await asyncio.wrap_future(outcome)
        finally:
            self._busy -= 1
        if isinstance(error, Exception):
            raise error
        if error is not None:
            # SystemExit would end the event loop of all clients.
            raise RuntimeError(repr(error)) from error

    def _work(self) -> None:
        for function, outcome in iter(self._jobs.get, None):
            try:
                function()
            except BaseException as error:
                outcome.set_result(error)
            else:
                outcome.set_result(None)

    def close(self) -> None:
        """Ends each thread after its current function."""
        for _ in range(self._threads):
            self._jobs.put(None)
