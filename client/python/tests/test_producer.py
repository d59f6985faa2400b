import asyncio
import os
import subprocess
import sys
import threading
from concurrent import futures
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import millstream as m
from cluster import PATIENCE, Case, unused_address
from millstream._threads import background_loop


class Producer(Case):
    def test_entries_keep_their_order_and_each_gets_its_id(self):
        with m.Producer(self.client, self.stream) as producer:
            results = [producer.send({"n": str(number)}) for number in range(300)]
        self.assertEqual([result.result(0) for result in results], [entry.id for entry in self.client.range(self.stream)])
        self.assertEqual(self.numbers(), list(range(300)))
        self.assertRaises(m.ClosedError, producer.send, {"n": "late"})

    async def test_a_new_entry_does_not_pass_one_that_waits_for_room(self):
        async def send(*numbers):
            for number in numbers:
                await producer.send({"n": number})

        async with m.AsyncProducer(self.connect_async(), self.stream, max_entries=3) as producer:
            await send(0, 1, 2)
            # Entry 5 is sent directly after 3 has got its place, before the task of 4 runs again.
            await asyncio.gather(send(3, 5), send(4))
        self.assertEqual(self.numbers(), list(range(6)))

    def test_a_producer_that_was_not_closed_warns_of_its_lost_entries(self):
        def errors(program):
            environment = {**os.environ, "MILLSTREAM_ENDPOINTS": ",".join(self.client.options.addresses())}
            start = f"import asyncio, millstream as m\nstream = {self.stream!r}\n"
            command = [sys.executable, "-c", start + program]
            return subprocess.run(command, env=environment, capture_output=True, text=True, check=True, timeout=120).stderr

        self.assertNotIn("was not closed", errors("m.Producer(m.Client(), stream).send({'n': 1}).result()"))
        forgets = f"m.Producer(m.Client({unused_address()!r}), stream).send({{'n': 1}})"
        self.assertIn("was not closed; entries that may be lost: 1", errors(forgets))

    def test_closing_the_client_stores_the_entries_of_its_producers(self):
        with self.connect() as client:
            producer = m.Producer(client, self.stream)
            for number in range(300):
                producer.send({"n": number})
            last = m.Producer(client, self.dead).send({"n": 0})
        self.assertEqual((self.numbers(), last.result(0)), (list(range(300)), self.client.range(self.dead)[0].id))
        self.assertRaises(m.ClosedError, producer.send, {"n": "late"})

    async def test_closing_the_client_raises_the_error_of_an_entry_unless_it_is_interrupted(self):
        async def send(then=None):
            async with m.AsyncClient(unused_address()) as client:
                producer = m.AsyncProducer(client, self.stream, timeout=0.2)
                results.extend([await producer.send({"n": bytes(400_000)}) for _ in range(3)])
                if then:
                    raise then

        results = []
        with self.assertRaises(m.UnavailableError):
            await send()
        with self.assertLogs("millstream"), self.assertRaises(asyncio.CancelledError):
            await send(asyncio.CancelledError)
        self.assertEqual([type(result.exception()) for result in results], [m.UnavailableError] * 6)

    async def test_closing_the_client_outlasts_the_cancelled_task_of_a_producer(self):
        async with self.connect_async() as client:
            producer = m.AsyncProducer(client, self.stream)
            await producer.send({"n": 0})
            producer._sender.cancel()
            await asyncio.sleep(0)
        self.assertEqual(self.numbers(), [0])
        with self.assertRaises(m.OutcomeUnknownError):
            async with self.connect_async() as client:
                producer = m.AsyncProducer(client, self.stream)
                # While the session is opened, `wait_for` of Python 3.11 can swallow a cancellation.
                await (await producer.send({"n": 1}))
                await producer.send({"n": 2})
                await asyncio.sleep(0)
                producer._sender.cancel()

    async def test_send_does_not_wait_for_the_loop_and_returns_ordinary_futures(self):
        proceed, called = threading.Event(), []
        self.addCleanup(proceed.set)
        background_loop().call_soon_threadsafe(proceed.wait, PATIENCE)
        with m.Producer(self.client, self.stream) as producer:
            sent = [producer.send({"n": number}) for number in range(4)]
            # The first two are used before they have their ids, and the others only afterwards.
            self.assertEqual((sent[0].done(), sent[0].running(), sent[0].cancel()), (False, True, False))
            self.assertRaises(futures.TimeoutError, sent[0].result, 0)
            sent[1].add_done_callback(called.append)
            proceed.set()
            self.assertEqual(futures.wait(sent[:2], PATIENCE).done, set(sent[:2]))
        sent[2].add_done_callback(called.append)
        self.assertEqual((called, set(futures.as_completed(sent, 0))), (sent[1:3], set(sent)))
        self.assertEqual((sent[3].done(), sent[3].running(), sent[3].cancel(), sent[3].exception()), (True, False, False, None))
        ids = [entry.id for entry in self.client.range(self.stream)]
        self.assertEqual(await asyncio.gather(*map(asyncio.wrap_future, sent)), ids)

    def test_an_entry_that_a_close_overtakes_is_stored_or_refused_when_send_returns(self):
        def send_while(close):
            producer, has_room = m.Producer(client, self.stream), m.AsyncProducer._has_room
            with mock.patch.object(m.AsyncProducer, "_has_room", lambda *both: close(producer) or has_room(*both)):
                return producer.send({"n": 0})

        client = self.connect()
        self.assertEqual(send_while(m.Producer.close).result(0), self.client.range(self.stream)[0].id)
        self.assertRaises(m.ClosedError, send_while, lambda _: client.close())
        self.assertEqual(self.numbers(), [0])

    def test_threads_share_a_producer(self):
        with m.Producer(self.client, self.stream, max_entries=8) as producer, ThreadPoolExecutor(4) as threads:
            list(threads.map(lambda number: producer.send({"n": str(number)}), range(100)))
        self.assertEqual(sorted(self.numbers()), list(range(100)))

    async def test_send_waits_at_the_limits(self):
        for limit in [{"max_entries": 3}, {"max_bytes": 3500}]:
            async with m.AsyncProducer(self.connect_async(), self.stream, **limit) as producer:
                results = [await producer.send({"n": bytes(1000)}) for _ in range(3)]
                self.assertEqual(self.client.range(self.stream), [])
                await producer.send({"n": bytes(1000)})
                self.assertTrue(all(result.done() for result in results))
            self.client.delete_stream(self.stream)

    async def test_an_invalid_entry_fails_alone(self):
        producer = m.AsyncProducer(self.connect_async(), self.stream)
        entries = [{"n": "0"}, [("a", "")] * 20_000, {"n": "1"}, {"n": bytes(2 << 20)}, {"n": "2"}]
        results = [await producer.send(fields) for fields in entries]
        with self.assertRaises(m.InvalidArgumentError):
            await producer.flush()
        await producer.close()
        outcomes = await asyncio.gather(*results, return_exceptions=True)
        self.assertEqual([type(outcome) for outcome in outcomes], [m.EntryId, m.InvalidArgumentError] * 2 + [m.EntryId])
        self.assertEqual(self.numbers(), [0, 1, 2])
        for error in outcomes[1::2]:
            self.assertEqual((str(error).split()[0], error.metadata["field"]), ("fields", "fields"))
            self.assertNotIn("operation", error.metadata)

    def test_the_error_for_a_wrong_type_names_the_argument(self):
        client, producer, fields = self.client, m.Producer(self.client, self.stream), {"a": 1}
        for name, call in [
            ("idempotency_key", lambda: producer.send(fields, producer="p", idempotency_key=1)),
            ("producer", lambda: producer.send(fields, producer=1, idempotency_key="k")),
            ("key", lambda: producer.send(fields, key="\ud800")),
            ("stream", lambda: m.Producer(client, 1).send(fields)),
            ("stream", lambda: client.append("\ud800", fields)),
            ("max_length", lambda: client.append("s", fields, max_length="1")),
            ("max_length", lambda: client.trim("s", max_length=-1)),
            ("key", lambda: client.schedule_once("s", fields, producer="p", key=1, delay=1)),
            ("cron", lambda: client.set_recurring_schedule("s", "n", fields, cron=1)),
            ("group", lambda: client.ack("s", 1, [])),
            ("ids", lambda: client.ack("s", "g", 1)),
            ("name", lambda: m.Consumer(client, "s", "g", print, name=1)),
            ("pattern", lambda: client.delete_defaults(1)),
            ("field", lambda: client.set_key_field("s", 1)),
            ("key", lambda: client.history("s", None)),
            ("names", lambda: client.get_hash("h", [1])),
            ("value", lambda: m.Batch().set_string("k", None)),
            ("policy", lambda: client.set_policy("s", "g", 1)),
            ("dead_letter_stream", lambda: client.declare_queue("s", "g", dead_letter_stream=1)),
            ("filter", lambda: client.declare_queue("s", "g", filter=[m.Condition("a", equals=1)])),
        ]:
            with self.subTest(name), self.assertRaisesRegex(m.InvalidArgumentError, f"^{name}: "):
                call()

    async def test_batches_are_just_small_enough_for_nginx(self):
        client = self.connect_async()
        with mock.patch.object(client._transport, "unary", wraps=client._transport.unary) as unary:
            async with m.AsyncProducer(client, self.stream) as producer:
                for number in range(1500):
                    (await producer.send({"n": number, "filler": bytes(1000)})).cancel()
        self.assertEqual(self.numbers(), list(range(1500)))
        largest = max(len(call.args[2]) for call in unary.call_args_list)
        # gRPC puts five bytes before a message.
        self.assertTrue((1 << 20) - 4096 < largest <= (1 << 20) - 5, largest)
