"""The handler of the two programs in Python."""

import os
import signal
import time


def say(line):
    # One write, so that the lines of several threads do not mix.
    os.write(1, f"{line}\n".encode())


def perform(job, delivery_count, body, store, is_cancelled):
    """Returns the result of `store`, which gets a stream and the name of the job, or None."""
    name, *steps = job.split()
    say(f"start {name} {delivery_count} {len(body)}")
    result = None
    for step in steps:
        match step.split("=", 1):
            case "sleep", seconds:
                time.sleep(int(seconds))
            case "wait", file:
                while not os.path.exists(file):
                    time.sleep(0.2)
            case ["watch"]:
                while not is_cancelled():
                    time.sleep(0.05)
                say(f"told {name}")
            case "need", file:
                if not os.path.exists(file):
                    raise RuntimeError("the dependency is down")
            case ["crash"]:
                os.kill(os.getpid(), signal.SIGKILL)
            case "store", stream:
                result = store(stream, name)
            case _:
                raise ValueError(f"unknown step {step}")
    say(f"done {name}")
    return result
