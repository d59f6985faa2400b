"""The input and output of the producers in Python."""

import sys
import threading
from queue import Queue


def results(send):
    """Calls `send` for each line of the input, and yields the results of the futures that it returns, in the same order."""
    futures = Queue(32)

    def read():
        try:
            for line in sys.stdin:
                futures.put(send(line.rstrip("\n")))
        finally:
            futures.put(None)

    threading.Thread(target=read, daemon=True).start()
    return (future.result() for future in iter(futures.get, None))
