"""The threads of the blocking interface: one event loop for the process, and workers for handlers."""

import asyncio
import os
import queue
import selectors
import sys
import threading
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import TimeoutError as FutureTimeoutError
from contextlib import suppress
from typing import Any, TypeVar

from ._process import uses_gevent

T = TypeVar("T")

# Python runs signal handlers only in the main thread, and a signal that another thread receives does not wake it.
SIGNAL_CHECK_SECONDS = 0.25


class BackgroundLoop(asyncio.SelectorEventLoop):
    """Holds `turn` except while it waits for events. A thread that takes it may use the loop and all that belongs to it.

    That does not wake the loop, so a timer that such a thread adds is noticed only after the next event.
    """

    def __init__(self, process_id: int) -> None:
        self.turn = turn = threading.Lock()
        self._process_id = process_id

        # gevent replaces the base class, perhaps after this module was imported.
        class Selector(selectors.DefaultSelector):
            def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
                turn.release()
                events = super().select(timeout)
                # A greenlet survives a fork. The loop must not repeat the work of the parent in the child.
                if os.getpid() != process_id:
                    threading.Event().wait()
                turn.acquire()
                return events

        super().__init__(Selector())
        # The debug mode refuses other threads.
        self.set_debug(False)

    def take_turn_if_idle(self) -> bool:
        """Takes `turn` only if no callback waits, so that the caller overtakes nothing that was reported to the loop."""
        # The child of a fork must not do the work of its parent. A greenlet that never waits would keep the loop from running.
        if os.getpid() != self._process_id or uses_gevent() or not self.turn.acquire(blocking=False):
            return False
        if self._ready:  # type: ignore[attr-defined]  # asyncio has no public way to ask.
            self.turn.release()
            return False
        return True


# The key is the process id, because the child of a fork does not inherit the thread.
_loops: dict[int, BackgroundLoop] = {}


def background_loop() -> BackgroundLoop:
    """Returns the loop of this process, and starts it at the first call."""
    process_id = os.getpid()
    if process_id not in _loops:
        # A lock could be inherited while it is held, or be created before gevent patches the locks.
        loop = BackgroundLoop(process_id)
        if _loops.setdefault(process_id, loop) is loop:
            threading.Thread(target=_run, args=[loop], name="millstream-loop", daemon=True).start()
        else:
            loop.close()
    return _loops[process_id]


def _run(loop: BackgroundLoop) -> None:
    if uses_gevent():
        _hide_from_other_greenlets(loop)
    loop.turn.acquire()
    loop.run_forever()


def _hide_from_other_greenlets(loop: asyncio.AbstractEventLoop) -> None:
    """asyncio has one running loop for all greenlets of a thread. Code that finds one, such as Django's, refuses to block."""
    greenlet = sys.modules["greenlet"]
    own, outer = greenlet.getcurrent(), asyncio._get_running_loop()
    asyncio._set_running_loop(None)

    def on_switch(event: str, greenlets: tuple[object, object]) -> None:
        nonlocal outer
        origin, target = greenlets
        if target is own:
            outer = asyncio._get_running_loop()
            asyncio._set_running_loop(loop)
        elif origin is own:
            asyncio._set_running_loop(outer)
        if previous is not None:
            previous(event, greenlets)

    previous = greenlet.settrace(on_switch)


def wait(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in the background loop and returns its result. An interruption of the caller cancels it."""
    loop = background_loop()
    if asyncio._get_running_loop() is loop:
        coroutine.close()
        raise RuntimeError("a blocking call in the callback of a future would never return")
    future = asyncio.run_coroutine_threadsafe(coroutine, loop)
    try:
        while not future.done():
            with suppress(FutureTimeoutError):
                future.exception(SIGNAL_CHECK_SECONDS)
        return future.result()
    finally:
        future.cancel()


class _Outcome(asyncio.Future[object]):
    def cancel(self, msg: object = None) -> bool:
        """A thread cannot be cancelled. The task that waits for it gets its CancelledError when the function has ended."""
        return False


class Workers:
    """Runs functions in daemon threads. ThreadPoolExecutor would let a stuck handler prevent the exit of the process.

    Waking a thread costs more than a fast function. So only one is woken at a time, which wakes the next before it calls a
    function, and the loop is woken once for all functions that end before it runs.
    """

    def __init__(self) -> None:
        self._loop = background_loop()
        self._jobs: deque[tuple[Callable[[], object], _Outcome]] = deque()
        # With what the function has returned, and what it has raised.
        self._ended: deque[tuple[_Outcome, object, BaseException | None]] = deque()
        # True lets a thread look for jobs, and False ends it.
        self._wakeups: queue.SimpleQueue[bool] = queue.SimpleQueue()
        # Each is cleared before its queue is read, so that nothing stays there unnoticed.
        self._is_waking_thread = self._is_waking_loop = False
        self._threads = self._busy = 0

    def run(self, function: Callable[[], object]) -> asyncio.Future[object]:
        """Calls `function` in a thread, and returns the future of its result. Starts a thread if all are busy."""
        if self._busy == self._threads:
            threading.Thread(target=self._work, name=f"millstream-handler-{self._threads}", daemon=True).start()
            self._threads += 1
        outcome = _Outcome(loop=self._loop)
        self._busy += 1
        self._jobs.append((function, outcome))
        self._wake_thread()
        return outcome

    def if_idle(self, action: Callable[[], T]) -> T | None:
        """Lets a function call `action` with the loop's turn. Returns None instead if the loop or another function waits."""
        if self._jobs or not self._loop.take_turn_if_idle():
            return None
        try:
            # The loop can have added one after the first look.
            return None if self._jobs else action()
        finally:
            self._loop.turn.release()

    def _wake_thread(self) -> None:
        if self._jobs and not self._is_waking_thread:
            self._is_waking_thread = True
            self._wakeups.put(True)

    def _work(self) -> None:
        while self._wakeups.get():
            self._is_waking_thread = False
            while self._run_next():
                pass

    def _run_next(self) -> bool:
        try:
            function, outcome = self._jobs.popleft()
        except IndexError:
            return False
        self._wake_thread()
        try:
            self._ended.append((outcome, function(), None))
        except BaseException as error:
            self._ended.append((outcome, None, error))
        if not self._is_waking_loop:
            self._is_waking_loop = True
            self._loop.call_soon_threadsafe(self._report)
        return True

    def _report(self) -> None:
        self._is_waking_loop = False
        while self._ended:
            outcome, value, error = self._ended.popleft()
            self._busy -= 1
            if error is None:
                outcome.set_result(value)
            elif isinstance(error, Exception) and not isinstance(error, StopIteration):
                outcome.set_exception(error)
            else:
                # SystemExit would end the event loop of all clients, and a future refuses StopIteration.
                replacement = RuntimeError(repr(error))
                replacement.__cause__ = error
                outcome.set_exception(replacement)

    def close(self) -> None:
        """Ends each thread when no function is left for it."""
        for _ in range(self._threads):
            self._wakeups.put(False)
