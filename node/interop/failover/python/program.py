"""The settings and the output of a program, as ../workload.py describes them."""

import json
import os
import time

SETTINGS = json.loads(os.environ["SETTINGS"])
Addresses = list[tuple[str, int]]
ADDRESSES: Addresses = [(host, port) for host, port in SETTINGS["addresses"]]
# Seconds between two entries, and before the next attempt after an error.
PAUSE = 0.1


def report(kind: str, text: object) -> None:
    # One write for each line, because two threads report.
    os.write(1, f"{time.time():.3f} {kind} {text}\n".encode())
