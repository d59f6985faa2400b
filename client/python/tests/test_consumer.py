import asyncio
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import millstream as m
from cluster import PATIENCE, Case, eventually, until
from millstream.v1 import consumer_group_service_pb2 as groups


class Consumer(Case):
    @contextmanager
    def running(self, consumer: m.Consumer) -> Iterator[None]:
        with ThreadPoolExecutor() as threads:
            run = threads.submit(consumer.run)
            try:
                yield
            finally:
                consumer.stop()
            run.result()

    def letters(self) -> list[tuple[str, str]]:
        letters = sorted(self.client.range(self.dead), key=lambda letter: letter.text("n"))
        return [(letter.text("dead-letter-reason"), letter.text("dead-letter-deliveries")) for letter in letters]

    def test_a_group_without_a_policy_is_refused_with_a_hint(self):
        self.client.create_group(self.stream, "plain")
        for stream, group, error in [
            (self.stream, "plain", m.InvalidArgumentError),
            (self.stream, "missing", m.NotFoundError),
            (self.dead, "g", m.NotFoundError),
        ]:
            with self.assertRaises(error) as raised:
                m.Consumer(self.client, stream, group, print).run()
            self.assertIn(f"declare_queue({stream!r}, {group!r})", str(raised.exception))

    def test_the_log_names_the_stream_and_the_group_of_a_failed_delivery(self):
        self.set_policy()
        [entry_id] = self.fill(1)
        consumer = m.Consumer(self.client, self.stream, "g", lambda _: consumer.stop() or ValueError())
        with self.assertLogs("millstream", "WARNING") as logs:
            consumer.run()
        self.assertIn(f"delivery 1 of entry {entry_id} (stream {self.stream!r}, group 'g') failed", logs.output[0])

    async def test_a_closing_client_stops_its_consumers_and_uses_up_no_delivery(self):
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)
        self.fill(5)
        full = f"{self.stream}:full"
        self.client.append(full, {"n": 0})
        self.client.set_capacity(full, m.Capacity(max_length=1))
        client, calls = self.connect_async(), []
        producer = m.AsyncProducer(client, full)
        await producer.send({"n": 1})

        async def handle(_):
            calls.append(asyncio.create_task(client.close()))
            await asyncio.sleep(0)
            await producer.send({"n": 2})

        with self.assertRaises(m.ClosedError):
            await asyncio.wait_for(m.AsyncConsumer(client, self.stream, "g", handle).run(), PATIENCE)
        info = self.info()
        self.assertEqual((len(calls), info.failed, info.in_flight, info.dead_lettered), (1, 0, 0, 0))
        self.client.set_capacity(full, m.Capacity(max_length=2))
        await calls[0]

    def test_failures_become_dead_letters_with_their_reasons_and_are_redriven(self):
        self.set_policy(max_deliveries=2, dead_letter_stream=self.dead)
        errors = [ValueError("x" + "é" * 1000), m.Reject("malformed"), KeyError(), SystemExit(3), ValueError("\ud800")]
        self.fill(len(errors) + 1)
        processed = []

        def handle(delivery):
            number = int(delivery.text("n"))
            if number < len(errors):
                raise errors[number]
            processed.append(number)

        consumer = m.Consumer(self.client, self.stream, "g", handle, concurrency=2)
        with ThreadPoolExecutor() as threads:
            running = threads.submit(consumer.run)
            try:
                until(lambda: self.info().dead_lettered == 5 and processed)
                letters = sorted(self.client.range(self.dead), key=lambda letter: letter.text("n"))
                self.assertEqual(
                    [(letter.text("dead-letter-reason"), letter.text("dead-letter-deliveries")) for letter in letters],
                    [
                        ("ValueError: x" + "é" * 505, "2"),
                        ("malformed", "1"),
                        ("KeyError", "2"),
                        ("RuntimeError: SystemExit(3)", "2"),
                        ("ValueError: ?", "2"),
                    ],
                )
                self.assertRaises(m.ClosedError, consumer.run)
                errors.clear()
                self.assertEqual(self.client.redrive(self.stream, "g", self.dead), m.Redriven(5, 0))
                until(lambda: len(processed) == 6)
            finally:
                consumer.stop()
            running.result()
        self.assertEqual((sorted(processed), self.info().in_flight), (list(range(6)), 0))

    async def test_an_asyncio_consumer_refuses_a_blocking_handler(self):
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)
        self.fill(3)
        client, seen = self.connect_async(), []

        def blocking(delivery):
            seen.append(delivery)

        self.assertRaises(m.InvalidArgumentError, m.AsyncConsumer, client, self.stream, "g", blocking)
        # Only its result shows that this one is blocking.
        with self.assertRaises(m.InvalidArgumentError):
            await m.AsyncConsumer(client, self.stream, "g", lambda delivery: blocking(delivery)).run()
        self.assertEqual((len(seen), self.info().in_flight, self.info().dead_lettered), (1, 0, 0))

        async def handle(delivery, found):
            found.append(delivery)
            if len(found) == 4:
                consumer.stop()

        consumer = m.AsyncConsumer(client, self.stream, "g", lambda delivery: handle(delivery, seen) if seen else None)
        await consumer.run()
        self.assertEqual((len(seen), self.info().dead_lettered), (4, 0))

    def test_blocking_handlers_run_concurrently_and_can_use_the_client(self):
        self.set_policy()
        self.fill(4)
        together = threading.Barrier(4, lambda: consumer.stop(), PATIENCE)

        def handle(delivery):
            together.wait()
            self.client.append(self.dead, delivery.fields)

        consumer = m.Consumer(self.client, self.stream, "g", handle, concurrency=4)
        consumer.run()
        self.assertEqual((len(self.client.range(self.dead)), self.info().in_flight, self.info().failed), (4, 0, 0))

    async def test_the_leases_of_running_and_waiting_entries_are_extended(self):
        self.set_policy(lease=1.5)
        self.fill(2)
        counts = []

        async def handle(delivery):
            counts.append(delivery.delivery_count)
            if len(counts) == 1:
                await asyncio.sleep(2.5)
            else:
                consumer.stop()

        consumer = m.AsyncConsumer(self.connect_async(), self.stream, "g", handle)
        await consumer.run()
        self.assertEqual((counts, self.info().leases_expired, self.info().in_flight), ([1, 1], 0, 0))

    async def test_a_waiting_entry_whose_lease_is_lost_is_not_processed(self):
        self.set_policy(lease=1.5)
        _, lost, _ = self.fill(3)
        client, processed = self.connect_async(), []

        async def handle(delivery):
            processed.append(delivery.text("n"))
            if len(processed) == 1:
                request = groups.AckRequest(stream=self.stream, group="g", ids=[{"ms": lost.ms, "seq": lost.seq}])
                await client.call(request, groups.AckResponse)
                await eventually(lambda: any(f"lease of entry {lost} " in line for line in logs.output))
            else:
                consumer.stop()

        consumer = m.AsyncConsumer(client, self.stream, "g", handle)
        with self.assertLogs("millstream", "WARNING") as logs:
            await consumer.run()
        self.assertEqual((processed, self.info().in_flight, self.info().failed), (["0", "2"], 0, 0))

    def test_a_returned_exception_is_like_a_raised_one(self) -> None:
        self.set_policy(max_deliveries=2, dead_letter_stream=self.dead)
        values = [m.Reject("malformed"), m.Reject, m.Retry(0, "busy"), KeyError("k")]
        self.fill(len(values))
        consumer = m.Consumer(self.client, self.stream, "g", lambda delivery: values[int(delivery.text("n"))])
        with self.running(consumer):
            until(lambda: self.info().dead_lettered == len(values))
        self.assertEqual(self.letters(), [("malformed", "1"), ("Reject", "1"), ("busy", "2"), ("KeyError: 'k'", "2")])

    def test_threads_beyond_the_time_limit_are_told_counted_and_ignored(self) -> None:
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)
        self.fill(3)
        output, proceed, told = f"{self.stream}:output", threading.Event(), []

        def handle(delivery: m.Delivery) -> m.Batch:
            if delivery.text("n") != "2":
                proceed.wait(PATIENCE)
            told.append(delivery.cancelled)
            return m.Batch().append(output, delivery.fields)

        consumer = m.Consumer(self.client, self.stream, "g", handle, handler_timeout=0.5)
        with self.assertLogs("millstream", "WARNING") as logs, self.running(consumer):
            until(lambda: self.client.range(output) and self.info().dead_lettered == 2)
            proceed.set()
            until(lambda: len(told) == 3)
        self.assertEqual((told, [entry.text("n") for entry in self.client.range(output)]), ([False, True, True], ["2"]))
        self.assertEqual(self.letters(), [("the handler exceeded its time limit of 0.5 s", "1")] * 2)
        self.assertIn("1 earlier handlers still run", "".join(logs.output))

    async def test_a_coroutine_beyond_the_time_limit_is_cancelled_and_ignored(self) -> None:
        self.set_policy()
        self.fill(1)
        output = f"{self.stream}:output"

        async def handle(delivery: m.Delivery) -> m.Batch:
            if delivery.delivery_count == 1:
                with self.assertRaises(asyncio.CancelledError):
                    await asyncio.Future()
            else:
                consumer.stop()
            return m.Batch().append(output, {"n": delivery.delivery_count})

        consumer = m.AsyncConsumer(self.connect_async(), self.stream, "g", handle, handler_timeout=0.1)
        await consumer.run()
        self.assertEqual(([entry.text("n") for entry in self.client.range(output)], self.info().failed), (["2"], 1))

    async def test_cancelling_the_run_cancels_handlers_and_releases_their_entries(self) -> None:
        self.set_policy()
        self.fill(2)
        never, started = asyncio.Future(), []

        async def handle(delivery: m.Delivery) -> None:
            started.append(delivery)
            await never

        running = asyncio.create_task(m.AsyncConsumer(self.connect_async(), self.stream, "g", handle).run())
        await eventually(lambda: started)
        running.cancel()
        with self.assertRaises(asyncio.CancelledError):
            await running
        await eventually(lambda: not self.client.info(self.stream).groups["g"].consumers)
        self.assertEqual((never.cancelled(), self.info().ready, self.info().failed), (True, 2, 0))

    def test_a_signal_stops_a_blocking_consumer(self):
        self.set_policy()
        for number in (signal.SIGINT, signal.SIGTERM):
            self.fill(1)
            before = signal.getsignal(number)
            main = threading.get_ident()
            m.Consumer(self.client, self.stream, "g", lambda _, main=main, number=number: signal.pthread_kill(main, number)).run()
            self.assertEqual((self.info().in_flight, self.info().ready, signal.getsignal(number)), (0, 0, before))

    def test_a_signal_that_another_thread_receives_stops_the_consumer(self):
        self.set_policy()
        self.fill(1)
        program = (
            "import millstream as m, signal, sys\n"
            "m.Consumer(m.Client(), sys.argv[1], 'g', lambda _: signal.raise_signal(signal.SIGTERM)).run()"
        )
        self.assertEqual(self.start(sys.executable, "-c", program, self.stream).wait(PATIENCE), 0)

    def test_only_a_later_signal_ends_a_stopping_worker(self) -> None:
        self.set_policy()
        self.fill(1)
        program = (
            "import millstream as m, os, sys, time\n"
            "def handle(_):\n"
            "    for pause in (0.3, 1.5, 20):\n"
            "        print(pause, flush=True), os.kill(os.getpid(), 15), time.sleep(pause)\n"
            "m.Consumer(m.Client(), sys.argv[1], 'g', handle).run()"
        )
        process = self.start(sys.executable, "-c", program, self.stream, stdout=subprocess.PIPE)
        self.assertEqual((process.wait(PATIENCE), process.stdout.read().split()), (-signal.SIGTERM, ["0.3", "1.5", "20"]))

    def test_a_stuck_handler_does_not_prevent_the_exit(self):
        self.set_policy()
        self.fill(1)
        program = (
            "import millstream as m, sys, time\n"
            "consumer = m.Consumer(m.Client(), sys.argv[1], 'g', lambda _: (consumer.stop(), time.sleep(600)), grace=0)\n"
            "consumer.run()"
        )
        self.assertEqual(self.start(sys.executable, "-c", program, self.stream).wait(PATIENCE), 0)

    def test_the_deletion_of_the_group_ends_the_run(self):
        self.set_policy()
        self.fill(1)
        consumer = m.Consumer(self.client, self.stream, "g", lambda _: self.client.delete_group(self.stream, "g"))
        self.assertRaises(m.NotFoundError, consumer.run)
