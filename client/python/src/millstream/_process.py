"""Decides whether grpcio can be used in this process, which may be the child of a fork, and prepares it for gevent.

The child of a fork inherits the state of grpcio without its threads. grpcio repairs that state, unless GRPC_ENABLE_FORK_SUPPORT
forbids it. During a call it does so only if that variable demands it. Without the repair, calls of the child hang, and can take
events that belong to the parent.
"""

import importlib
import os
import sys
import weakref

import grpc

from ._errors import ClosedError

# grpcio reads the variable only once, too.
_FORK_SUPPORT = os.environ.get("GRPC_ENABLE_FORK_SUPPORT", "").lower()
_FORKS_DURING_CALLS = _FORK_SUPPORT in ("1", "true", "yes")
# The default size of gevent's pool of threads, which the application needs for other work.
_GEVENT_THREADS = 10


def uses_gevent() -> bool:
    """Returns True if gevent has replaced threads by greenlets."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def needs_grpc_threads() -> bool:
    """Returns True if only grpcio's own threads may wait for answers.

    It can pause no others for a fork. Under gevent, each waiting call would occupy a thread of the application's pool.
    """
    return _FORKS_DURING_CALLS or uses_gevent()


class _Calling:
    """Marks the time in which a call is in progress. It is a class, because `contextmanager` is slow."""

    def __init__(self) -> None:
        # One item for each call. Unlike a number, a list can be changed atomically.
        self.calls: list[None] = []

    def __enter__(self) -> None:
        self.calls.append(None)

    def __exit__(self, *exception: object) -> None:
        self.calls.pop()


class Process:
    """What all clients of one process do with grpcio."""

    def __init__(self, obstacle: str | None = None) -> None:
        self.id = os.getpid()
        self._obstacle = obstacle
        self._has_connected = self._is_prepared_for_gevent = False
        self._channels: weakref.WeakSet[grpc.Channel] = weakref.WeakSet()
        self.calling = _Calling()

    def child(self) -> "Process":
        """Returns the state for a process that has inherited this one."""
        if self._has_connected and _FORK_SUPPORT in ("0", "false", "no"):
            return Process("after a connection, and GRPC_ENABLE_FORK_SUPPORT is off")
        if self.calling.calls and not _FORKS_DURING_CALLS:
            return Process("during a call or while a consumer ran, and GRPC_ENABLE_FORK_SUPPORT is not 1")
        return Process(self._obstacle)

    def prepare_channel(self) -> None:
        """Must precede the creation of a channel. Raises ClosedError if grpcio cannot work in this process."""
        if self._obstacle is not None:
            raise ClosedError(f"grpcio cannot be used, because this process was forked {self._obstacle}")
        self._has_connected = True
        if uses_gevent():
            if not self._is_prepared_for_gevent:
                importlib.import_module("grpc.experimental.gevent").init_gevent()
                self._is_prepared_for_gevent = True
            # Each channel with a call occupies one thread of this pool.
            pool = sys.modules["gevent"].get_hub().threadpool
            pool.maxsize = max(pool.maxsize, _GEVENT_THREADS + len(self._channels) + 1)

    def add_channel(self, channel: grpc.Channel) -> None:
        self._channels.add(channel)


_process = Process()
_kept: list[object] = []


def current_process() -> Process:
    # Some servers fork without running the hooks of `os.register_at_fork`, so this compares the id.
    global _process
    if _process.id != os.getpid():
        _process = _process.child()
    return _process


def keep(unusable: object) -> None:
    """Prevents the destruction of an object, which could wait for missing threads or close connections of the parent."""
    _kept.append(unusable)
