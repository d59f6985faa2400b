"""Each language appends and bills 10,000 orders, while the leader of their common cluster fails, hands over and stops."""

import threading
import time

from cases import FAULTS
from checker import Append, Bill, Fault, History, pause, violations
from fixture import COMMANDS, ORDERLY_CHANGES, ClusterCase
from support import check, wait_for

KINDS = (*FAULTS, *ORDERLY_CHANGES)
ORDERS = [f"{n} {'declined' if n % 100 == 99 else 'busy' if n % 20 == 10 else 'ok'}" for n in range(10_000)]


class Traffic:
    """Gives a producer up to 32 orders at a time, and records what it and the worker print."""

    def __init__(self, language, producer, worker):
        self.language, self._producer, self._worker = language, producer, worker
        self.appends, self.bills = [], []
        self.sent = []
        self._room = threading.Semaphore(32)
        # Later orders are sent slowly, so that a fast language has some left for the next fault.
        self.full_speed_until = 0
        self._threads = [threading.Thread(target=run, daemon=True) for run in (self._send, self._read_ids, self._read_bills)]
        for thread in self._threads:
            thread.start()

    def wait_for_order(self, number):
        """Waits until this order is confirmed, and it or a later one is billed."""

        def has_passed():
            check(self._producer.poll() in (None, 0), f"the producer in {self.language} has failed")
            check(self._worker.poll() is None, f"the worker in {self.language} has ended")
            return len(self.appends) > number and any(int(bill.order.split()[0]) >= number for bill in self.bills[::-1])

        wait_for(f"order {number} in {self.language}", has_passed, 90)

    def wait_for_producer(self):
        for number in range(0, len(ORDERS), 500):
            self.wait_for_order(number)
        check(self._producer.wait(90) == 0, f"the producer in {self.language} has failed")

    def stop(self):
        self._worker.terminate()
        for thread in self._threads:
            thread.join()

    def _send(self):
        with self._producer.stdin as orders:
            for number, order in enumerate(ORDERS):
                if number >= self.full_speed_until:
                    time.sleep(0.04)
                self._room.acquire()
                self.sent.append(time.monotonic())
                print(order, file=orders, flush=True)

    def _read_ids(self):
        for number, line in enumerate(self._producer.stdout):
            self.appends.append(Append(ORDERS[number], line.strip(), self.sent[number], time.monotonic()))
            self._room.release()

    def _read_bills(self):
        for line in self._worker.stdout:
            self.bills.append(Bill(line.strip(), time.monotonic()))


class Scenario(ClusterCase):
    maxDiff = None

    def test_each_order_is_stored_once_and_is_billed_or_a_dead_letter(self):
        self.traffic = []
        for name in COMMANDS:
            self.create_group(name, lease_ms=5000)
            self.traffic.append(Traffic(name, self.start(name, "produce", name), self.start(name, "work", name)))
        self.advance(1)
        faults = [self.inject(kind) for kind in KINDS]
        self.nodes.leader()
        self.set_full_speed(len(ORDERS))
        histories = {traffic.language: self.finish(traffic, faults) for traffic in self.traffic}
        self.assertEqual({name: found for name, history in histories.items() if (found := violations(history))}, {})
        print_table(histories)

    def set_full_speed(self, orders):
        for traffic in self.traffic:
            traffic.full_speed_until = len(traffic.sent) + orders

    def advance(self, orders):
        for traffic, number in [(traffic, len(traffic.sent) + orders) for traffic in self.traffic]:
            traffic.wait_for_order(number)

    def inject(self, kind):
        """Applies a fault while appends are in flight, and repairs it only when all languages work again."""
        self.nodes.leader()
        self.advance(10)
        leader = self.nodes.leader()
        other = self.nodes.admin[leader % 3 + 1]
        self.set_full_speed(1000)
        goals = [(traffic, len(traffic.sent) + 10) for traffic in self.traffic]
        wait_for("a burst of orders", lambda: all(len(traffic.sent) >= goal for traffic, goal in goals))
        start = time.monotonic()
        with self.nodes.fault(kind, leader):
            self.set_full_speed(0)
            self.advance(30)
            successor = wait_for("a leader", lambda: other.info("replication").get("millstream_leader_id"))
            return Fault(kind, start, time.monotonic(), leader, successor)

    def finish(self, traffic, faults):
        stream = traffic.language
        traffic.wait_for_producer()
        wait_for(f"the last settlement in {stream}", lambda: self.is_settled(stream))
        traffic.stop()
        entries, dead_letters = self.redis.xrange(stream), self.redis.xrange(f"{stream}:dead")
        return History(ORDERS, traffic.appends, traffic.bills, faults, entries, dead_letters)


def print_table(histories):
    rows = [["language", "stored", "billed", "billed again", "dead letters", *(f"pause: {kind}" for kind in KINDS)]]
    for name, history in histories.items():
        billed = len({bill.order for bill in history.bills})
        pauses = [f"{pause(history, fault):.2f} s" for fault in history.faults]
        rows.append([name, len(history.entries), billed, len(history.bills) - billed, len(history.dead_letters), *pauses])
    print()
    for name, *cells in rows:
        print(f"{name:<10}", *(f"{cell:>18}" for cell in cells), flush=True)
