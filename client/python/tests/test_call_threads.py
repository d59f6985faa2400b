"""Blocking calls, which run in call threads."""

import gc
import itertools
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import cluster
import millstream as m
from cluster import PATIENCE, Case, until
from millstream import _call_threads, _transport


class CallThreads(Case):
    def when_reading(self, action):
        """Runs `action` in a signal handler of the main thread, as soon as a call of that thread waits."""
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, lambda *_: action()))
        read, numbers = _transport._ThreadAttempt._read, itertools.count()

        def signal_and_read(attempt):
            if next(numbers) == 0:
                signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
            read(attempt)

        return mock.patch.object(_transport._ThreadAttempt, "_read", signal_and_read)

    @mock.patch("millstream._watch.IDLE_SECONDS", PATIENCE)
    @mock.patch("millstream._watch.TICK_SECONDS", PATIENCE)
    def test_calls_start_no_thread_of_grpcio(self):
        client = self.connect(cluster.leader())
        client.append(self.stream, {"n": 0})
        with mock.patch("grpc._channel._run_channel_spin_thread", side_effect=AssertionError):
            client.append(self.stream, {"n": 1, "filler": bytes(100_000)})
            self.assertEqual([entry["n"] for entry in client.range(self.stream)], ["0", "1"])

    def test_more_callers_than_threads_share_a_session(self):
        with ThreadPoolExecutor(3 * _call_threads.THREADS_MAX) as threads:
            ids = list(threads.map(lambda number: self.client.append(self.stream, {"n": number}), range(200)))
        self.assertEqual({int(entry["n"]): entry.id for entry in self.client.range(self.stream)}, dict(enumerate(ids)))

    def test_an_interrupt_cancels_and_frees_the_call(self):
        def interrupt():
            raise KeyboardInterrupt

        def calls_of_grpcio():
            gc.collect()
            return sum(type(it).__name__ == "_CallState" for it in gc.get_objects())

        transport, before = self.client._inner._transport, calls_of_grpcio()
        with self.when_reading(interrupt), self.assertRaises(KeyboardInterrupt):
            self.client.read_group(self.stream, "g", "c", wait=86400)
        until(lambda: not any(connection.watch.calls for connection in transport._connections.values()))
        self.assertEqual(self.client._inner._calls._session.unfinished, set())
        until(lambda: calls_of_grpcio() <= before)

    def test_a_signal_handler_can_use_and_close_the_client_during_a_call(self):
        with self.when_reading(lambda: (self.client.append(self.dead, {"n": 0}), self.client.close())):
            self.assertRaises(m.ClosedError, self.client.read, self.stream, wait=86400)
        self.assertEqual(len(self.connect().range(self.dead)), 1)

    def test_a_call_that_grpcio_never_ends_fails(self):
        client, ended = self.connect(timeout=0.2), threading.Event()
        self.addCleanup(ended.set)
        with mock.patch.object(_transport._ThreadAttempt, "_read", lambda _: ended.wait()):
            self.assertRaises(m.UnavailableError, client.range, self.stream)

    def test_a_frozen_node_is_left(self):
        node = cluster.follower()
        self.addCleanup(cluster.leader)
        with m.Client(m.Options(endpoints=cluster.staying_at(node), timeout=PATIENCE)) as client:
            client.append(self.stream, {"n": 0})
            with cluster.frozen(node):
                client.append(self.stream, {"n": 1})
        self.assertEqual(self.numbers(), [0, 1])
