"""The window of a consumer follows the speed of its handlers."""

import asyncio
import unittest
from unittest import mock

import millstream as m
from cluster import Case, eventually
from millstream._window import Window


class Sizes(unittest.TestCase):
    def test_the_size_follows_the_time_of_a_whole_window(self):
        # The concurrency, max_entries, the seconds of handlers in phases, and the size after each phase.
        for concurrency, max_entries, phases, sizes in [
            (1, None, [0.00001, 0.0003, 0.001, 0.01, 1], [256, 256, 64, 8, 2]),
            (1, None, [0.02, 0.001], [2, 32]),
            (100, None, [0.02, 0.005, 0.0001, 0.04], [200, 800, 1600, 200]),
            (2000, None, [0.0001], [10_000]),
            (1, 5, [0.00001, 1], [5, 5]),
        ]:
            window, found = Window(concurrency, max_entries), []
            for seconds in phases:
                for _ in range(20_000):
                    window.record(seconds)
                found.append(window.size)
            self.assertEqual(found, sizes)


class Consumers(Case):
    # However slow the machine is, the handlers count as fast.
    @mock.patch.multiple("millstream._window", GROW_SECONDS=3600, SHRINK_SECONDS=3600)
    @mock.patch.multiple("millstream._consumer", STALL_SECONDS=3600, WAIT_SECONDS=3600)
    async def test_the_entries_of_a_grown_window_return_when_they_wait_behind_a_slow_handler(self):
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)
        with m.Producer(self.client, self.stream) as producer:
            for number in range(100):
                producer.send({"n": number})
        proceed, seen = asyncio.Event(), []

        async def handle(delivery):
            seen.append((int(delivery["n"]), delivery.delivery_count))
            if len(seen) == 63:
                await proceed.wait()
            elif len(seen) == 100:
                consumer.stop()

        consumer = m.AsyncConsumer(self.connect_async(), self.stream, "g", handle)
        running = asyncio.create_task(consumer.run())
        await eventually(lambda: len(seen) == 63 and len(consumer._waiting) == self.info().in_flight - 1 == 37)
        with mock.patch("millstream._consumer.WAIT_SECONDS", 0):
            consumer._check_wait()
        await eventually(lambda: (self.info().in_flight, self.info().ready) == (2, 36))
        proceed.set()
        await running
        self.assertEqual((seen, self.info().failed), ([(number, 1) for number in range(100)], 0))
