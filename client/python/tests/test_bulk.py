"""Handlers for many entries."""

import asyncio
import concurrent.futures
import dataclasses
import pickle
import threading
import unittest
from unittest import mock

import cluster
import millstream as m
from cluster import PATIENCE, Case, eventually, until
from millstream._window import Window


def numbers(entries):
    return [int(entry["n"]) for entry in entries]


class WithoutNodes(unittest.TestCase):
    def test_invalid_sizes_are_refused(self):
        with m.Client(cluster.unused_address()) as client:
            for bulk in (0, 1001, 1.5, "2", True, False):
                self.assertRaisesRegex(m.InvalidArgumentError, "^bulk: ", m.Consumer, client, "s", "g", print, bulk=bulk)

    def test_a_unit_test_sees_the_last_error_of_a_delivery(self):
        delivery, wait = m.Delivery.of({"n": 1}), m.Wait(1)
        self.assertIsNone(delivery.error)
        delivery.fail(m.Reject)
        self.assertIsInstance(delivery.error, m.Reject)
        delivery.fail(wait)
        self.assertIs(delivery.error, wait)
        for value in (None, "text", KeyboardInterrupt()):
            self.assertRaisesRegex(m.InvalidArgumentError, "^error: ", delivery.fail, value)

    def test_a_copy_for_another_process_refuses_an_error_that_would_be_lost(self):
        delivery = m.Delivery.of({"n": 1})
        copy = pickle.loads(pickle.dumps(delivery))
        self.assertEqual((copy, copy.error), (delivery, None))
        self.assertRaises(m.ClosedError, copy.fail, m.Reject())
        self.assertRaises(m.ClosedError, dataclasses.replace(delivery, fields=()).fail, m.Reject())
        self.assertEqual(list(dataclasses.asdict(copy)), ["id", "fields", "delivery_count", "token", "cancelled"])

    def test_the_window_counts_entries_and_the_time_of_calls(self):
        self.assertEqual([Window(concurrency, None, 100).size for concurrency in (1, 3, 60)], [200, 600, 10_000])
        window, sizes = Window(1, None, 100), []
        for seconds in (0.001, 0.03, 1):
            for _ in range(100):
                window.record(seconds, 100)
            sizes.append(window.size)
        self.assertEqual(sizes, [1600, 200, 200])


# Only a full call, or a full window, starts a handler.
@mock.patch.multiple("millstream._consumer", GATHER_SECONDS=3600, STALL_SECONDS=3600)
class Bulk(Case):
    def setUp(self):
        super().setUp()
        self.output, self.calls = f"{self.stream}:output", []
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)

    def copy(self, deliveries):
        batch = m.Batch()
        for delivery in deliveries:
            batch.append(self.output, delivery.fields)
        return batch

    def outputs(self):
        return numbers(self.client.range(self.output))

    def letters(self):
        return {int(letter["n"]): letter["dead-letter-reason"] for letter in self.client.range(self.dead)}

    def is_finished(self):
        group = self.client.info(self.stream).groups["g"]
        return (group.lag, group.pending) == (0, 0)

    def assert_released(self, count):
        info = self.info()
        self.assertEqual((info.ready, info.in_flight, info.failed), (count, 0, 0))

    async def consume(self, handler, done=None, **settings):
        """Runs a consumer until `done`, by default until the group has no more work. A plain function gets the blocking one."""

        def blocking(deliveries):
            self.calls.append(numbers(deliveries))
            return handler(deliveries)

        if is_async := asyncio.iscoroutinefunction(handler):
            self.consumer = m.AsyncConsumer(self.connect_async(), self.stream, "g", blocking, name="c", **settings)
        else:
            self.consumer = m.Consumer(self.client, self.stream, "g", blocking, name="c", **settings)
        running = asyncio.create_task(self.consumer.run() if is_async else asyncio.to_thread(self.consumer.run))
        try:
            await eventually(lambda: running.done() or (done or self.is_finished)())
        finally:
            self.consumer.stop()
            await running

    async def test_calls_have_the_entries_in_order_and_may_change_their_list(self):
        self.fill(12)
        await self.consume(lambda deliveries: deliveries.clear(), bulk=4)
        self.assertEqual((self.calls, self.letters()), ([[0, 1, 2, 3], [4, 5, 6, 7], [8, 9, 10, 11]], {}))

    async def test_a_call_for_one_entry_gets_a_list(self):
        self.fill(2)
        await self.consume(self.copy, bulk=1)
        self.assertEqual((self.calls, self.outputs()), ([[0], [1]], [0, 1]))

    async def test_a_call_waits_for_entries_that_arrive_singly(self):
        consuming = asyncio.create_task(self.consume(self.copy, self.outputs, bulk=3))
        for number in range(3):
            await eventually(lambda number=number: self.info().in_flight == number)
            self.client.append(self.stream, {"n": number})
        await consuming
        self.assertEqual(self.calls, [[0, 1, 2]])

    async def test_a_call_starts_with_fewer_entries_after_the_wait(self):
        self.fill(3)
        with mock.patch("millstream._consumer.GATHER_SECONDS", 0.05):
            await self.consume(self.copy, bulk=1000)
        self.assertEqual((self.calls, self.outputs()), ([[0, 1, 2]], [0, 1, 2]))

    async def test_a_call_does_not_wait_if_the_window_allows_no_more(self):
        self.fill(4)
        await self.consume(lambda _: None, bulk=100, max_entries=2)
        self.fill(2)
        await self.consume(lambda _: None, bulk=100, max_bytes=1)
        self.assertEqual(self.calls, [[0, 1], [2, 3], [0], [1]])

    async def test_a_stop_releases_the_entries_that_wait_for_others(self):
        self.fill(3)
        await self.consume(self.copy, lambda: self.info().in_flight == 3, bulk=4)
        self.assertEqual(self.calls, [])
        self.assert_released(3)

    async def test_concurrency_counts_calls(self):
        self.fill(6)
        together = threading.Barrier(3)
        await self.consume(lambda _: together.wait(PATIENCE), bulk=2, concurrency=3)
        self.assertEqual((sorted(self.calls), self.letters()), ([[0, 1], [2, 3], [4, 5]], {}))

    async def test_each_entry_has_its_own_outcome_and_the_batch_goes_with_the_others(self):
        self.fill(6)

        async def handle(deliveries):
            for delivery, error in zip(deliveries[1:], [m.Reject("bad"), KeyError("k"), m.Retry(0, "busy")], strict=False):
                delivery.fail(error)
            try:
                deliveries[4].decode(dataclasses.make_dataclass("Order", [("cents", int)]))
            except m.DecodeError as error:
                deliveries[4].fail(error)
            return self.copy(it for it in deliveries if it.error is None)

        await self.consume(handle, bulk=6)
        letters = self.letters()
        self.assertIn("cannot decode", letters.pop(4))
        self.assertEqual((len(self.calls), self.outputs(), letters), (1, [0, 5], {1: "bad", 2: "KeyError: 'k'", 3: "busy"}))

    def test_a_single_handler_can_fail_its_delivery_but_not_after_its_end(self):
        self.fill(40)
        seen = []

        def handle(delivery):
            seen.append(delivery)
            if len(seen) == 40:
                consumer.stop()
            if len(seen) % 10 == 0:
                delivery.fail(m.Reject("bad"))
            return self.copy([delivery]) if len(seen) == 20 else None

        consumer = m.Consumer(self.client, self.stream, "g", handle, max_entries=40)
        consumer.run()
        until(self.is_finished)
        self.assertEqual((self.letters(), self.outputs()), (dict.fromkeys([9, 19, 29, 39], "bad"), []))
        self.fill(1)
        for delivery in [*seen, *self.client.read_group(self.stream, "g", "reader")]:
            self.assertRaises(m.ClosedError, delivery.fail, m.Reject())

    async def test_halves_find_the_bad_entry_and_forget_the_outcomes_of_failed_calls(self):
        for error, reason in [(KeyError("k"), "KeyError: 'k'"), (m.Reject("bad"), "bad"), (m.DecodeError("unfit"), "unfit")]:

            def handle(deliveries, error=error):
                if 2 in numbers(deliveries):
                    deliveries[0].fail(m.Reject("forgotten"))
                    raise error
                return self.copy(deliveries)

            self.fill(8)
            with self.assertLogs("millstream") as logs:
                await self.consume(handle, bulk=8)
            self.assertEqual(self.calls, [list(range(8)), [0, 1, 2, 3], [0, 1], [2, 3], [2], [3], [4, 5, 6, 7]])
            self.assertEqual((self.outputs(), self.letters()), ([0, 1, 3, 4, 5, 6, 7], {2: reason}))
            self.assertEqual([bool(it.exc_info) for it in logs.records if "in halves" in it.message], [True, False, False])
            self.calls.clear()
            self.client.commit(m.Batch().delete_key(self.output).delete_key(self.dead))

    async def test_a_raised_retry_applies_to_all_entries(self):
        self.fill(3)
        await self.consume(lambda _: m.Retry(0, "busy"), bulk=3)
        self.assertEqual((self.calls, self.letters()), ([[0, 1, 2]], dict.fromkeys(range(3), "busy")))

    async def test_a_thread_beyond_its_time_limit_does_not_reach_the_halves(self):
        self.fill(2)
        proceed, has_failed, cancelled = threading.Event(), threading.Event(), []

        def handle(deliveries):
            if len(deliveries) == 2:
                proceed.wait(PATIENCE)
                deliveries[0].fail(m.Reject("too late"))
                cancelled.extend(it.cancelled for it in deliveries)
                has_failed.set()
            elif numbers(deliveries) == [0]:
                proceed.set()
                has_failed.wait(PATIENCE)
                cancelled.append(deliveries[0].cancelled)
            else:
                until(lambda: deliveries[0].cancelled)
            return self.copy(deliveries)

        await self.consume(handle, bulk=2, handler_timeout=1)
        self.assertEqual((self.calls, cancelled, self.outputs()), ([[0, 1], [0], [1]], [True, True, False], [0]))
        self.assertEqual(self.letters(), {1: "the handler exceeded its time limit of 1 s"})

    async def test_a_refused_batch_is_split(self):
        self.fill(4)

        async def handle(deliveries):
            if len(deliveries) == 4:
                deliveries[0].fail(m.Reject("forgotten"))
            return self.copy(deliveries).append("" if 3 in numbers(deliveries) else f"{self.stream}:other", {"n": 0})

        await self.consume(handle, bulk=4)
        self.assertEqual(self.calls, [[0, 1, 2, 3], [0, 1], [2, 3], [2], [3]])
        self.assertEqual((self.outputs(), list(self.letters())), ([0, 1, 2], [3]))

    async def test_a_result_that_was_stored_before_for_one_entry_does_not_lose_the_others(self):
        self.client.set_key_field(self.output, "n")

        def handle(deliveries):
            batch = m.Batch()
            for it in deliveries:
                batch.append(self.output, it.fields, if_key_last_id="0-0", producer="p", idempotency_key=it["n"])
            return batch

        self.client.commit(handle([m.Delivery.of({"n": 0})]))
        self.fill(2)
        await self.consume(handle, bulk=2)
        self.assertEqual((self.outputs(), self.letters()), ([0, 1], {}))

    async def test_a_stop_releases_the_halves_that_have_not_started(self):
        self.fill(4)
        for stops_at, calls in [(4, [[0, 1, 2, 3]]), (2, [[0, 1, 2, 3], [0, 1]])]:

            async def handle(deliveries, stops_at=stops_at):
                if len(deliveries) == stops_at:
                    self.consumer.stop()
                raise KeyError

            self.calls.clear()
            await self.consume(handle, bulk=4)
            self.assertEqual(self.calls, calls)
            self.assert_released(4)

    async def test_the_end_of_the_grace_releases_all_entries_of_a_call(self):
        self.fill(3)

        async def handle(deliveries):
            deliveries[0].fail(m.Reject())
            await asyncio.Future()

        await self.consume(handle, lambda: self.calls, bulk=3, grace=0)
        self.assert_released(3)

    async def test_the_leases_of_halves_are_extended(self):
        self.set_policy(lease=1.5)
        self.fill(4)

        async def handle(deliveries):
            if len(deliveries) == 4:
                raise KeyError
            await asyncio.sleep(2.5 if len(self.calls) == 2 else 0)

        await self.consume(handle, bulk=4)
        self.assertEqual((self.calls, self.info().failed), ([[0, 1, 2, 3], [0, 1], [2, 3]], 0))

    async def test_after_a_cancellation_the_others_run_again_only_if_there_is_a_batch(self):
        for has_batch, calls in [(False, [[0, 1, 2]]), (True, [[0, 1, 2], [0, 2]])]:

            def handle(deliveries, has_batch=has_batch):
                if len(deliveries) == 3:
                    self.client.cancel(self.stream, [deliveries[1].id])
                    until(lambda: [it.cancelled for it in deliveries] == [False, True, False])
                return self.copy(deliveries) if has_batch else None

            self.calls.clear()
            self.fill(3)
            with mock.patch("millstream._consumer.GATHER_SECONDS", 0.05):
                await self.consume(handle, bulk=3)
            self.assertEqual((self.calls, self.info().failed), (calls, 0))
        self.assertEqual(self.outputs(), [0, 2])

    async def test_a_batch_waits_for_room_without_being_split(self):
        self.client.append(self.output, {"n": 9})
        self.client.set_capacity(self.output, m.Capacity(max_length=1))
        self.fill(2)
        with self.assertLogs("millstream") as logs:
            consuming = asyncio.create_task(self.consume(self.copy, bulk=2))
            await eventually(lambda: any("waits" in line for line in logs.output))
            self.client.set_capacity(self.output, m.Capacity(max_length=10))
            await consuming
        self.assertEqual((self.calls, self.outputs()), ([[0, 1]], [9, 0, 1]))

    async def test_a_returned_list_of_errors_is_not_acknowledged(self):
        self.fill(2)
        with self.assertRaisesRegex(m.InvalidArgumentError, "collection of errors"):
            await self.consume(lambda _: [None, m.Reject()], bulk=2)
        self.assert_released(2)

    async def test_a_returned_list_of_futures_is_not_acknowledged(self):
        self.fill(2)
        with self.assertRaisesRegex(m.InvalidArgumentError, "coroutines or futures"):
            await self.consume(lambda _: [concurrent.futures.Future()], bulk=2)
        self.assert_released(2)

    async def test_each_result_is_stored_once_when_the_leader_is_killed(self):
        self.set_policy(lease=3)
        with m.Producer(self.client, self.stream) as producer:
            for number in range(2000):
                producer.send({"n": number})
        proceed = threading.Event()

        def handle(deliveries):
            if len(self.calls) > 5:
                proceed.wait(PATIENCE)
            return self.copy(deliveries)

        with mock.patch("millstream._consumer.GATHER_SECONDS", 0.05):
            consuming = asyncio.create_task(self.consume(handle, bulk=50, concurrency=4))
            await eventually(lambda: len(self.calls) > 5)
            with cluster.killed(cluster.leader()):
                proceed.set()
                await consuming
        self.assertEqual(sorted(self.outputs()), list(range(2000)))
