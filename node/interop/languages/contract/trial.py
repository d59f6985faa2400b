"""A trial is one row of the contract with one client. It has a stream of its own, with the group `billing`.

Each client has a program in `programs`. It connects as the variables MILLSTREAM_* say, and writes what its library reports to
stderr. Times are seconds.

  work STREAM CONCURRENCY PREFETCH LIMIT GRACE   consumes until SIGTERM, under a generated name. LIMIT 0: no time limit
  send STREAM COUNT BYTES TIMEOUT                appends the job `sent` with a field `body`; more than one with a producer
  read STREAM TIMEOUT                            prints the size of the body of each entry
  policy STREAM                                  sets a policy with a limit of deliveries and no backoff

With the variable DEFAULT_WINDOW, a worker ignores PREFETCH, and leaves its window to the library.

The field `job` has a name and steps, separated by spaces. A handler prints `start NAME DELIVERY_COUNT BODY_BYTES`, performs the
steps, and prints `done NAME`.

  sleep=SECONDS
  block=SECONDS   blocks the event loop of Node.js
  wait=FILE       waits until the file exists
  watch           waits until the worker tells it that the job is cancelled, and prints `told NAME`
  need=FILE       fails unless the file exists
  crash           ends the worker's process
  store=STREAM    appends a result together with the acknowledgement
"""

import os
import subprocess
import threading
import time
from collections import namedtuple
from concurrent.futures import Future
from contextlib import ExitStack
from pathlib import Path

import launcher
from support import check, wait_for

WORK = Path(os.environ["LANGUAGES_WORK"])
# Without the messages that gRPC's core prints by itself, and without the user's proxy.
ENVIRONMENT = {name: value for name, value in launcher.ENVIRONMENT.items() if not name.lower().endswith("_proxy")}
ENVIRONMENT["GRPC_VERBOSITY"] = "NONE"

Start = namedtuple("Start", "time name delivery_count size")
Line = namedtuple("Line", "time text")


class NotApplicable(Exception):
    """The row does not apply to the client."""


def equal(actual, expected, what):
    check(actual == expected, f"{what}: {actual!r}, but expected {expected!r}")


class Program:
    """A running program, and what it has printed. `ends` has the time at which each job was done."""

    def __init__(self, stack, command, environment, log):
        self.starts, self.ends, self.output, self.errors = [], {}, [], []
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True, "errors": "replace"}
        self.process = launcher.start(stack, command, log, env=environment, **pipes)
        self._log = log
        self._readers = [
            threading.Thread(target=self._read, args=arguments, daemon=True)
            for arguments in ((self.process.stdout, self.output), (self.process.stderr, self.errors))
        ]
        for reader in self._readers:
            reader.start()

    @property
    def stderr(self):
        return "\n".join(line.text for line in self.errors)

    @property
    def deliveries(self):
        """The name and the delivery count of each start of a handler, sorted."""
        return sorted((start.name, start.delivery_count) for start in self.starts)

    def wait_for(self, what, probe, seconds=60):
        """Fails at once if the program ends before the event."""

        def probe_while_running():
            status = self.process.poll()
            result = probe()
            check(result or status is None, f"the worker has ended with {status} before {what}: {self.stderr[-500:]}")
            return result

        return wait_for(what, probe_while_running, seconds)

    def wait_for_starts(self, count):
        self.wait_for(f"the start of {count} jobs", lambda: len(self.starts) >= count)

    def wait_for_ends(self, *names, seconds=60):
        self.wait_for(f"the end of the jobs {names[:3]}", lambda: all(name in self.ends for name in names), seconds)

    def finish(self):
        """Waits for the end, and returns the exit code."""
        wait_for("the end of a program", lambda: self.process.poll() is not None, 90)
        for reader in self._readers:
            reader.join(10)
        return self.process.returncode

    def succeed(self):
        check(self.finish() == 0, f"a program has ended with {self.process.returncode}: {self.stderr[-500:]}")
        return self

    def _read(self, pipe, lines):
        with pipe, self._log.open("a", buffering=1) as log:
            for text in pipe:
                now = time.monotonic()
                lines.append(Line(now, text.rstrip()))
                log.write(f"{now:.2f} [{self.process.pid}] {text}")
                match text.split() if lines is self.output else None:
                    case "start", name, delivery_count, size:
                        self.starts.append(Start(now, name, int(delivery_count), int(size)))
                    case "done", name:
                        self.ends[name] = now


class Team:
    """What the trials of one row share."""

    def __init__(self, stack, folder, size):
        self.stack, self.folder = stack, folder
        self._running, self._waiting = size, 0
        self._changed = threading.Condition()
        self._results = {}

    def once(self, name, action):
        """Returns the result of the first action with this name, or raises its error."""
        with self._changed:
            if name not in self._results:
                self._results[name] = result = Future()
                try:
                    result.set_result(action())
                except Exception as error:
                    result.set_exception(error)
            return self._results[name].result()

    def together(self, name, action):
        """Like `once`, when all trials that have not failed have come this far."""
        with self._changed:
            self._waiting += 1
            self._changed.wait_for(lambda: name in self._results or self._waiting == self._running)
            if name not in self._results:
                self._waiting = 0
                self._changed.notify_all()
            return self.once(name, action)

    def leave(self):
        with self._changed:
            self._running -= 1
            self._changed.notify_all()


class Trial:
    def __init__(self, row, client, nodes, team):
        self.client, self.nodes, self.team = client, nodes, team
        self.stream = f"{row}-{client}"
        self.stack = ExitStack()
        self.command = (WORK / f"contract-{client}.words").read_text().splitlines()

    @property
    def redis(self):
        return self.nodes.redis

    def create_group(self, lease, deliveries=3, options=()):
        self.redis.xgroup_create(self.stream, "billing", "0", mkstream=True)
        if "BACKOFF" not in options:
            options = ("BACKOFF", 0, 0, *options)
        self.set_policy("LEASE", lease * 1000, "MAXDELIVERIES", deliveries, "DEADLETTER", f"{self.stream}:dead", *options)

    def set_policy(self, *words):
        self.redis.execute_command("XGROUP", "POLICY", self.stream, "billing", *words)

    def policy(self):
        words = self.redis.execute_command("XINFO", "POLICY", self.stream, "billing")
        return dict(zip(words[::2], words[1::2], strict=True))

    def add(self, *jobs, **fields):
        with self.redis.pipeline() as transaction:
            for job in jobs:
                transaction.xadd(self.stream, {"job": job, **fields})
            transaction.execute()

    def file(self, name):
        """A file that does not exist yet."""
        return self.team.folder / f"{self.client}-{name}"

    def consumers(self):
        return [consumer["name"] for consumer in self.redis.xinfo_consumers(self.stream, "billing")]

    def dead_letters(self):
        letters = self.redis.xrange(f"{self.stream}:dead")
        return [(fields["job"].split()[0], fields["dead-letter-reason"]) for _, fields in letters]

    def is_settled(self):
        [group] = self.redis.xinfo_groups(self.stream)
        return group["pending"] == 0 and group["lag"] == 0

    def expect_success(self, worker):
        """Waits until all entries are acknowledged."""
        worker.wait_for("the last settlement", self.is_settled)
        equal(self.dead_letters(), [], "the dead letters")

    def start(self, command, **variables):
        environment = ENVIRONMENT | {"MILLSTREAM_ENDPOINTS": self.nodes.endpoints} | variables
        return Program(self.stack, command, environment, self.team.folder / f"{self.client}.log")

    def run(self, role, *numbers, **variables):
        return self.start([*self.command, role, self.stream, *numbers], **variables)

    def work(self, concurrency=1, prefetch=0, limit=0, grace=30, **variables):
        """The command line and stubs do not prefetch."""
        return self.run("work", concurrency, prefetch, limit, grace, **variables)

    def cli(self, *words):
        return "\n".join(line.text for line in self.start(["millstream", *words]).succeed().output)
