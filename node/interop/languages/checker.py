"""Judges one language's run of the scenario. It uses no gRPC client: the streams are read over the Redis protocol."""

from collections import Counter
from dataclasses import dataclass
from typing import NamedTuple

# More than the five faults and the one failure of a "busy" order can use up.
MAX_DELIVERIES = 7


class Append(NamedTuple):
    """An order that the producer has confirmed. All times are seconds of the monotonic clock."""

    order: str
    id: str
    sent: float
    confirmed: float


class Bill(NamedTuple):
    """An order that the worker has printed."""

    order: str
    time: float


class Fault(NamedTuple):
    """A fault of `node`. `successor` was the leader just before the repair at `end`."""

    kind: str
    start: float
    end: float
    node: int
    successor: int


@dataclass
class History:
    orders: list[str]
    appends: list[Append]
    bills: list[Bill]
    faults: list[Fault]
    # The replies of XRANGE.
    entries: list[tuple[str, dict[str, str]]]
    dead_letters: list[tuple[str, dict[str, str]]]


def violations(history: History) -> dict[str, list[str]]:
    """Returns each broken rule with its first orders or faults."""
    orders = Counter(history.orders)
    declined = Counter(order for order in orders if order.endswith("declined"))
    stored = Counter(fields["order"] for _, fields in history.entries)
    dead = Counter(fields["order"] for _, fields in history.dead_letters)
    billed = {bill.order for bill in history.bills}
    by_id = {entry_id: fields["order"] for entry_id, fields in history.entries}
    rules = {
        "not stored": orders - stored,
        "stored too often": stored - orders,
        "confirmed with a wrong id": [append.order for append in history.appends if by_id.get(append.id) != append.order],
        "not billed": set(orders - declined) - billed,
        "wrongly billed": billed - set(orders - declined),
        "dead letter missing": declined - dead,
        "unexpected dead letter": dead - declined,
        "wrong number of deliveries": [
            fields["order"] for _, fields in history.dead_letters if int(fields["dead-letter-deliveries"]) != MAX_DELIVERIES
        ],
        "leader not replaced": [fault.kind for fault in history.faults if fault.successor in (0, fault.node)],
        "no work around the fault": [fault.kind for fault in history.faults if not _interrupts_work(history, fault)],
    }
    return {rule: sorted(cases)[:5] for rule, cases in rules.items() if cases}


def pause(history: History, fault: Fault) -> float:
    """Returns the seconds of the longest append that overlaps the fault."""
    return max(each.confirmed - each.sent for each in history.appends if each.confirmed > fault.start and each.sent < fault.end)


def _interrupts_work(history: History, fault: Fault) -> bool:
    """Orders went from the producer to the worker since the previous fault, and again before the repair of this one."""
    previous = max((other.end for other in history.faults if other.end < fault.start), default=0)
    return _has_work(history, previous, fault.start) and _has_work(history, fault.start, fault.end)


def _has_work(history: History, start: float, end: float) -> bool:
    appended = {append.order for append in history.appends if start < append.sent and append.confirmed < end}
    return any(bill.order in appended and bill.time < end for bill in history.bills)
