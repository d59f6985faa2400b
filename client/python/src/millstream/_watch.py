"""Notices a node that is frozen or cut off within about three seconds, without mistaking a slow link for one.

The pings of gRPC cannot do that: they wait behind a large message, and grpcio does not show that parts of it arrive. So a silent
connection gets health checks. If those are late too, the same node must answer on a second connection, which has no queue.
"""

import asyncio
import time
from collections import deque
from collections.abc import Callable
from itertools import pairwise
from typing import Any

import grpc

CHECK_PATH = "/grpc.health.v1.Health/Check"
# The id of the node, in the first response of a connection and in that of a health check.
NODE_KEY = "millstream-node"

# Silence is counted in ticks, so that the time in which this process or its loop stood still is not blamed on the node.
TICK_SECONDS = 0.5
# The first health check follows one silent tick, and has 2 s for its answer.
DEAD_TICKS = 5
# A connection is given up after a minute of silence, even if its node runs.
SLOW_TICKS = 120
# After this time without calls, a firewall may have dropped the connection.
IDLE_SECONDS = 1.0
NODES_KEPT = 8


def _node_of(call: Any) -> str | None:
    # An error without a response has only trailers. Asking for them waits for the end of the call.
    for key, value in call.initial_metadata() or (call.done() and call.trailing_metadata()) or ():
        if key == NODE_KEY:
            return str(value)
    return None


def _check(channel: grpc.Channel) -> Any:
    method: Any = channel.unary_unary(CHECK_PATH)
    return method.future(b"")


class Watch:
    """Watches one channel while it has calls. Any thread may call `heard` and `ended`, and the rest belongs to the loop."""

    def __init__(self, channel: grpc.Channel, open_channel: Callable[[], grpc.Channel], give_up: Callable[[str], None]) -> None:
        self.calls = 0
        self._channel, self._open_channel, self._give_up = channel, open_channel, give_up
        # The nodes that have last answered on this connection.
        self._nodes: deque[str] = deque(maxlen=NODES_KEPT)
        # When something has last arrived, and what the last tick has seen of that. 0 means never.
        self._heard_at = self._noticed_at = 0.0
        # When a health check was sent ahead of the first call after an idle time. No large message can delay its answer.
        self._woken_at = 0.0
        # The ticks since the last sign of life on this connection, and on either connection.
        self._silent = self._unconfirmed = 0
        self._checks: list[Any] = []
        self._second: tuple[grpc.Channel, Any] | None = None
        # The loop that has the next tick. A client can outlive a loop.
        self._loop: asyncio.AbstractEventLoop | None = None

    def is_stale(self) -> bool:
        """Tells whether the connection has not answered calls that were too short for the ticks to give it up."""
        return not self.calls and self._heard_at < self._woken_at < time.monotonic() - DEAD_TICKS * TICK_SECONDS

    def is_transferring(self) -> bool:
        """Tells whether a large message delays the health checks, although the node answers on the second connection."""
        return self._unconfirmed + 1 < self._silent

    def begin(self, loop: asyncio.AbstractEventLoop) -> None:
        """Must precede the start of a call."""
        if not self.calls and (now := time.monotonic()) - self._heard_at >= IDLE_SECONDS:
            if self._woken_at < self._heard_at:
                self._woken_at = now
            # The first tick can follow at once, and must not shorten the time for the answer.
            self._noticed_at, self._silent, self._unconfirmed = self._heard_at, -1, -1
            self._send_check()
        self.calls += 1
        if self._loop is not loop:
            self._loop = loop
            # This wakes the loop if a call thread has its turn. From then on, the ticks let it notice the timers of calls.
            loop.call_soon_threadsafe(loop.call_later, TICK_SECONDS, self._tick, loop)

    def end(self) -> None:
        """Must follow each `begin`."""
        self.calls -= 1
        # grpcio survives a fork only without calls.
        if not self.calls and self._checks:
            self._cancel_checks()

    def heard(self, call: Any) -> None:
        """Records that a response has arrived."""
        if (node := _node_of(call)) is not None:
            self._nodes.append(node)
        self._heard_at = time.monotonic()

    def heard_more(self) -> None:
        """Records a further response of a call."""
        self._heard_at = time.monotonic()

    def ended(self, call: Any) -> None:
        """Records the end of a unary call."""
        if call.code() not in (grpc.StatusCode.CANCELLED, grpc.StatusCode.DEADLINE_EXCEEDED):
            self.heard(call)

    def close(self) -> None:
        self._loop = None
        self._cancel_checks()

    def _tick(self, loop: asyncio.AbstractEventLoop) -> None:
        if self._loop is not loop:
            return
        if not self.calls:
            self._loop = None
            return
        if self._noticed_at != (heard_at := self._heard_at):
            self._noticed_at, self._silent, self._unconfirmed = heard_at, 0, 0
            self._cancel_checks()
        else:
            self._silent += 1
            self._unconfirmed = 0 if self._is_confirmed() else self._unconfirmed + 1
            if self._unconfirmed >= DEAD_TICKS or self._silent >= SLOW_TICKS:
                self._give_up(f"the connection was silent for {(self._silent + 1) * TICK_SECONDS:g} s")
                return
            # Also if earlier ones have no answer: a node closes a connection from which it reads nothing for 20 s.
            if self._silent % 2:
                self._send_check()
            if self._silent >= 2 and self._woken_at <= heard_at:
                self._ask_on_second_connection()
        loop.call_later(TICK_SECONDS, self._tick, loop)

    def _send_check(self) -> None:
        self._checks.append(_check(self._channel))
        self._checks[-1].add_done_callback(self.ended)

    def _is_confirmed(self) -> bool:
        """Tells whether the node of this connection has answered the last check on the second one."""
        if self._second is None or not self._second[1].done():
            return False
        node = _node_of(self._second[1])
        nodes = list(self._nodes)
        # One change is a new connection. More of them mean a proxy that chooses a node for each call, so any node counts.
        is_any_node = not nodes or sum(first != second for first, second in pairwise(nodes)) > 1
        if node is not None and (is_any_node or node == nodes[-1]):
            return True
        # A load balancer may choose the right node for the next connection.
        self._close_second()
        return False

    def _ask_on_second_connection(self) -> None:
        if self._second is None:
            channel = self._open_channel()
            self._second = channel, _check(channel)
        elif self._unconfirmed == 0:
            self._second = self._second[0], _check(self._second[0])

    def _close_second(self) -> None:
        if self._second is not None:
            self._second[0].close()
            self._second = None

    def _cancel_checks(self) -> None:
        while self._checks:
            self._checks.pop().cancel()
        self._close_second()
