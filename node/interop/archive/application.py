"""A producer and workers on redis-py that keep running during a drill, and the check of what they have seen.

    application = Application(stack, nodes.resp_ports.values())
    application.wait_for_progress()
    ...  # the mistake and the procedure, perhaps with application.move_to(other.resp_ports.values())
    application.check()

A job is a number in the field `job`. Each XADD has a new one, so a request whose outcome is unknown causes no duplicate.
"""

import itertools
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from threading import Event, Lock

import redis
from launcher import HOST
from redis.backoff import NoBackoff
from redis.retry import Retry
from servers import eventually

CLAIM_IDLE_MS = 1_000


def connect(port, **options):
    """A client that does not repeat requests."""
    return redis.Redis(HOST, port, protocol=2, decode_responses=True, socket_timeout=60, retry=Retry(NoBackoff(), 0), **options)


def some(jobs):
    return f"{len(jobs)} jobs, first {sorted(jobs)[:10]}"


class Application:
    """Starts at once, and stops when `stack` closes. After NOGROUP, the workers create their group again at `create_at`.

    `login` has the options `username` and `password` of redis-py.
    """

    def __init__(self, stack, ports, stream="orders", group="billing", create_at="$", interval=0.01, **login):
        self.stream, self.group = stream, group
        # The id that XADD has returned for each job.
        self.acknowledged = {}
        self.processed = set()
        # The jobs that a read has returned although it began after the reply to their XACK.
        self.repeated = set()
        # The longest time in seconds between two successful appends. A drill may set it to 0.
        self.longest_pause = 0.0
        self.errors = Counter()

        self._ports, self._create_at, self._interval = list(ports), create_at, interval
        self._login = login
        self._jobs = itertools.count()
        self._appended_at = None
        self._finished_at = {}
        self._producer_stops, self._workers_stop, self._workers_pause = Event(), Event(), Event()
        self._busy = {"worker-1": Lock(), "worker-2": Lock()}
        self._claims = dict.fromkeys(self._busy, (0.0, "0-0"))

        self._ask("the group", lambda client: self._create_group(client) or True)
        threads = stack.enter_context(ThreadPoolExecutor(1 + len(self._busy)))
        stack.callback(self._producer_stops.set)
        stack.callback(self._workers_stop.set)
        self._producer = threads.submit(self._run, self._produce, self._producer_stops, 0)
        self._workers = [
            threads.submit(self._run, partial(self._work, name), self._workers_stop, position)
            for position, name in enumerate(self._busy, 1)
        ]

    def move_to(self, ports):
        """Changes the addresses. As after a change in DNS, a client uses them only when its connection fails or is refused."""
        self._ports = list(ports)

    def pause_workers(self):
        """Lets a backlog grow. Returns when the workers have finished their jobs."""
        self._workers_pause.set()
        for busy in self._busy.values():
            with busy:
                pass

    def resume_workers(self):
        self._workers_pause.clear()

    def wait_for_appends(self, count=20):
        goal = len(self.acknowledged) + count
        self._wait("the producer appends", lambda: len(self.acknowledged) >= goal)

    def wait_for_progress(self, count=20):
        """Waits until the workers have processed this many jobs that are appended from now on."""
        newest = max(self.acknowledged.copy(), default=-1) + 1
        self._wait("the workers get new jobs", lambda: sum(job > newest for job in self.processed.copy()) >= count)

    def stop_producer(self):
        self._producer_stops.set()
        self._producer.result()

    def check(self, may_be_lost=(), may_repeat=()):
        """Checks that the application works, and stops it. Then each acknowledged job must be in the stream once, must have been
        processed, and must not have come again after its XACK. The arguments are the jobs for which a procedure promises less.
        """
        self.resume_workers()
        if not self._producer_stops.is_set():
            self.wait_for_progress()
        self.stop_producer()
        self._wait("the group has finished", lambda: self._ask("the state of the group", self._backlog) == (0, []))
        self._workers_stop.set()
        for worker in self._workers:
            worker.result()

        [stored] = self._ask("the entries", lambda client: [Counter(self._stored_jobs(client))])
        faults = {
            "acknowledged but not in the stream": self.acknowledged.keys() - stored.keys() - set(may_be_lost),
            "in the stream more than once": {job for job, count in stored.items() if count > 1},
            "never processed": stored.keys() - self.processed,
            "delivered again after XACK": self.repeated - set(may_repeat),
        }
        found = [f"{fault}: {some(jobs)}" for fault, jobs in faults.items() if jobs]
        assert not found, f"{self.stream}, {len(self.acknowledged)} jobs: {'; '.join(found)}; errors: {dict(self.errors)}"

    def _wait(self, what, holds):
        def check():
            for thread in (self._producer, *self._workers):
                if thread.done():
                    thread.result()
            return holds()

        try:
            eventually(what, check)
        except AssertionError as error:
            error.add_note(f"errors of the application: {dict(self.errors)}")
            raise

    def _ask(self, what, question):
        """The first true answer of a node. It begins with the first address."""
        ports = itertools.cycle(self._ports)

        def attempt():
            try:
                with connect(next(ports), **self._login) as client:
                    return question(client)
            except redis.RedisError as error:
                raise OSError(error) from error

        return eventually(what, attempt)

    def _backlog(self, client):
        """The number of pending entries, and the next entry that the group has not passed."""
        [group] = (group for group in client.xinfo_groups(self.stream) if group["name"] == self.group)
        return group["pending"], client.xrange(self.stream, f"({group['last-delivered-id']}", count=1)

    def _stored_jobs(self, client):
        start = "-"
        while entries := client.xrange(self.stream, start, count=200):
            yield from (int(fields["job"]) for _, fields in entries if "job" in fields)
            start = f"({entries[-1][0]}"

    def _run(self, step, stops, first_position):
        """Repeats a step, and connects to the next address after an error."""
        positions = itertools.count(first_position)
        while not stops.is_set():
            ports = self._ports
            try:
                with connect(ports[next(positions) % len(ports)], **self._login) as client:
                    while not stops.wait(self._interval):
                        step(client)
            except redis.RedisError as error:
                self.errors[f"{type(error).__name__}: {error}"] += 1
                stops.wait(0.05)

    def _produce(self, client):
        job = next(self._jobs)
        entry = client.xadd(self.stream, {"job": job})
        now = time.monotonic()
        self.longest_pause = max(self.longest_pause, now - (self._appended_at or now))
        self._appended_at = now
        self.acknowledged[job] = entry

    def _create_group(self, client):
        try:
            client.xgroup_create(self.stream, self.group, self._create_at, mkstream=True)
        except redis.ResponseError as error:
            if not str(error).startswith("BUSYGROUP"):
                raise

    def _work(self, name, client):
        with self._busy[name]:
            if self._workers_pause.is_set():
                return
            began = time.monotonic()
            entries = self._receive(name, client)
            jobs = [int(fields["job"]) for _, fields in entries if "job" in fields]
            self.repeated.update([job for job in jobs if self._finished_at.get(job, began) < began])
            self.processed.update(jobs)
            if entries:
                # The work takes a moment, so a mistake often falls between a delivery and its XACK.
                time.sleep(0.02)
                client.xack(self.stream, self.group, *(entry for entry, _ in entries))
                for job in jobs:
                    self._finished_at.setdefault(job, time.monotonic())

    def _receive(self, name, client):
        """New entries, or from time to time those that another consumer has left."""
        due, cursor = self._claims[name]
        try:
            if time.monotonic() >= due:
                cursor, entries, _ = client.xautoclaim(self.stream, self.group, name, CLAIM_IDLE_MS, cursor, count=50)
                self._claims[name] = (time.monotonic() + 0.5, cursor)
                return entries
            streams = client.xreadgroup(self.group, name, {self.stream: ">"}, count=50, block=100)
            return streams[0][1] if streams else []
        except redis.ResponseError as error:
            if not str(error).startswith("NOGROUP"):
                raise
            self._create_group(client)
            return []
