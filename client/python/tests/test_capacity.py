"""Appends, producers and workers that meet a full stream."""

import asyncio
import time

import millstream as m
from cluster import PATIENCE, Case, eventually


class FullStreams(Case):
    def limit(self, length: int) -> None:
        self.client.set_capacity(self.stream, m.Capacity(max_length=length))

    def test_a_capacity_is_set_and_removed(self) -> None:
        self.fill(2)
        capacity = m.Capacity(max_length=5, max_bytes=1000, max_unfinished=2)
        self.client.set_capacity(self.stream, capacity)
        size = self.client.info(self.stream).size
        expected = m.CapacityInfo(capacity=capacity, length=2, size=size, unfinished=2, full=True)
        self.assertEqual(self.client.get_capacity(self.stream), expected)
        for invalid in (m.Capacity(max_length=0), m.Capacity(max_bytes=-1), 5):
            self.assertRaises(m.InvalidArgumentError, self.client.set_capacity, self.stream, invalid)
        self.assertRaises(m.NotFoundError, self.client.set_capacity, self.dead, capacity)
        self.client.set_capacity(self.stream, None)
        self.assertEqual(self.client.get_capacity(self.stream).capacity, m.Capacity())

    async def test_an_append_waits_for_room_until_its_deadline(self) -> None:
        self.fill(1)
        self.limit(1)
        for number, key in enumerate([None, self.stream], 1):
            started = time.monotonic()
            with self.assertRaises(m.StreamFullError) as raised:
                await self.connect_async(timeout=1.5).append(self.stream, {"n": number}, key=key)
            self.assertGreaterEqual(time.monotonic() - started, 1)
            self.assertEqual(raised.exception.metadata["field"], "max_length")
            waiting = asyncio.create_task(self.connect_async().append(self.stream, {"n": number}, key=key))
            await asyncio.sleep(0.2)
            self.limit(number + 1)
            await waiting
        self.assertEqual(self.numbers(), [0, 1, 2])

    async def test_a_producer_outlasts_its_timeout_and_keeps_the_order(self) -> None:
        self.limit(3)
        producer = m.AsyncProducer(self.connect_async(), self.stream, max_entries=20, timeout=2)
        results: list[asyncio.Future[m.EntryId]] = []

        async def produce() -> None:
            async with producer:
                for number in range(60):
                    results.append(await producer.send({"n": number}, key=None if number % 10 else f"{self.stream}{number}"))

        producing = asyncio.create_task(produce())
        await eventually(lambda: len(results) == 23)
        await asyncio.sleep(2.5)
        self.assertEqual([result.done() for result in results], [True] * 3 + [False] * 20)
        for length in (10, 11, 35, 60):
            self.limit(length)
            await eventually(lambda: self.client.get_capacity(self.stream).full)
        await producing
        self.assertEqual(self.numbers(), list(range(60)))
        self.assertEqual([result.result() for result in results], [entry.id for entry in self.client.range(self.stream)])

    def test_closing_the_client_limits_the_wait_of_a_producer(self) -> None:
        self.limit(1)
        with self.assertRaises(m.StreamFullError), self.connect() as client:
            producer = m.Producer(client, self.stream, timeout=3)
            results = [producer.send({"n": number}) for number in range(3)]
            results[0].result(PATIENCE)
        self.assertIsInstance(results[2].exception(0), m.StreamFullError)
        self.assertEqual(self.numbers(), [0])

    def test_an_interrupt_limits_the_wait_of_a_producer(self) -> None:
        self.limit(1)
        with self.assertRaises(KeyboardInterrupt), m.Producer(self.client, self.stream, timeout=2) as producer:
            results = [producer.send({"n": number}) for number in range(3)]
            raise KeyboardInterrupt
        self.assertIsInstance(results[2].exception(0), m.StreamFullError)
        self.assertEqual(self.numbers(), [0])

    async def test_the_wait_of_a_result_is_beyond_the_time_limit_and_ends_with_a_release(self) -> None:
        output = f"{self.stream}:output"
        self.client.append(output, {"n": -1})
        self.client.set_capacity(output, m.Capacity(max_length=1))
        self.set_policy()
        self.fill(1)
        seen: list[m.Delivery] = []

        async def copy(delivery: m.Delivery) -> m.Batch:
            seen.append(delivery)
            return m.Batch().append(output, delivery.fields)

        consumer = m.AsyncConsumer(self.connect_async(), self.stream, "g", copy, handler_timeout=0.1)
        running = asyncio.create_task(consumer.run())
        await eventually(lambda: seen)
        await asyncio.sleep(0.5)
        consumer.stop()
        await running
        self.assertEqual((len(seen), self.info().failed, self.info().ready), (1, 0, 1))
