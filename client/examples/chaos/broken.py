"""Five variants of orders.py, each with one common mistake: `python3 broken.py no-key`."""

import sys
import time

from orders import Shop


class NoKey(Shop):
    """Repeats an append without an idempotency key."""

    def place(self, order: int) -> None:
        self.call("XADD", "orders", "*", "order", order, "customer", order % 5)


class AcknowledgesFirst(Shop):
    """Acknowledges an order before it has written the invoice."""

    def bill(self, entry_id: str, order: str) -> None:
        self.call("XACK", "orders", "billing", entry_id)
        self.call("XADD", "invoices", "IDMP", "billing", order, "*", "order", order)


class OneNode(Shop):
    """Knows only the first node."""

    def addresses(self) -> list[str]:
        return super().addresses()[:1]


class ForgetsPending(Shop):
    """Reads only new entries."""

    def receive(self) -> list[tuple[str, dict[str, str]]]:
        return self.read(">")


class Hangs(Shop):
    """Waits at its end for an order that never comes, like a test without a timeout."""

    def run(self) -> None:
        super().run()
        while not self.receive():
            time.sleep(1)


VARIANTS = {
    "no-key": NoKey,
    "acknowledges-first": AcknowledgesFirst,
    "one-node": OneNode,
    "forgets-pending": ForgetsPending,
    "hangs": Hangs,
}

if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1] not in VARIANTS:
        sys.exit(f"usage: broken.py {'|'.join(VARIANTS)}")
    VARIANTS[sys.argv[1]]().run()
