"""What all shops share: their data, their pace, and how they start and end."""

import os
import signal
import sys
import threading
import time

CUSTOMERS = ("ada", "bruno", "chen", "dora", "emil")
GROUP = "billing"
ORDER_INTERVAL = 0.1
INVOICE_TIME = 0.02
RETRY_PAUSE = 0.1


def addresses(variable):
    pairs = (address.rsplit(":", 1) for address in os.environ[variable].split(","))
    return [(host, int(port)) for host, port in pairs]


def new_order(number):
    """The same number always gives the same order, so it does not matter which attempt is stored."""
    return {"order": str(number), "customer": CUSTOMERS[number % len(CUSTOMERS)]}


def invoice_for(order):
    return {"order": order["order"], "customer": order["customer"]}


def prepare_invoice(order):
    """Takes a moment, as real work does."""
    time.sleep(INVOICE_TIME)
    return invoice_for(order)


def report(error):
    print(f"trying again after {type(error).__name__}: {error}", file=sys.stderr, flush=True)


def exit_on_sigterm():
    """A shop must survive a kill at any moment, so it has nothing to finish."""
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))


class ThreadedShop:
    """Calls `set_up`, and then runs `produce` and `work` in a thread each."""

    def run(self):
        exit_on_sigterm()
        self.set_up()
        for loop in (self.produce, self.work):
            threading.Thread(target=loop, daemon=True).start()
        while True:
            time.sleep(0.2)
