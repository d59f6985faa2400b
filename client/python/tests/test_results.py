import asyncio
import importlib.util
from contextlib import asynccontextmanager
from unittest import mock

import cluster
import millstream as m
from cluster import Case, eventually


class Results(Case):
    def setUp(self):
        super().setUp()
        self.output = f"{self.stream}:output"
        self.set_policy()

    def outputs(self):
        return [int(entry.text("n")) for entry in self.client.range(self.output)]

    def is_finished(self):
        group = self.client.info(self.stream).groups["g"]
        return (group.lag, group.pending) == (0, 0)

    async def copy(self, delivery):
        return m.Batch().append(self.output, delivery.fields)

    @asynccontextmanager
    async def consuming(self, handler, client=None, **settings):
        """Runs a consumer during the block, and then until the group has no more work."""
        consumer = m.AsyncConsumer(client or self.connect_async(), self.stream, "g", handler, name="c", **settings)
        running = asyncio.create_task(consumer.run())
        try:
            yield
            await eventually(self.is_finished)
        finally:
            consumer.stop()
            await running

    def test_a_blocking_handler_returns_a_result_or_any_other_value(self):
        result = m.Batch().append(self.output, {"n": 1}).append(self.output, {"n": 2}, max_length=1)
        values = [False, {"n": 0}, dict, m.Batch(), result.schedule(self.output, {"n": 3}, delay=3600)]
        self.fill(len(values))

        def handle(delivery):
            if len(values) == 1:
                consumer.stop()
            return values.pop(0)

        consumer = m.Consumer(self.client, self.stream, "g", handle)
        consumer.run()
        self.assertEqual((self.outputs(), self.is_finished(), self.info().failed), ([2], True, 0))
        self.assertEqual([entry.text("n") for entry in self.client.list_scheduled(self.output)], ["3"])

    def test_a_result_must_not_acknowledge_its_own_entry(self):
        def handle(delivery):
            consumer.stop()
            return m.Batch().ack(self.stream, "g", [delivery.id])

        self.fill(1)
        consumer = m.Consumer(self.client, self.stream, "g", handle)
        with self.assertLogs("millstream") as logs:
            consumer.run()
        self.assertIn("own entry", logs.output[0])
        self.assertEqual(self.info().failed, 1)

    def assert_released(self):
        self.assertEqual((self.is_finished(), self.info().in_flight, self.info().failed), (False, 0, 0))

    async def test_generators_and_results_that_would_be_lost_are_refused(self):
        def generator(delivery):
            yield

        async def async_generator(delivery):
            yield

        self.fill(1)
        for handler in (generator, async_generator):
            self.assertRaises(m.InvalidArgumentError, m.Consumer, self.client, self.stream, "g", handler)
            with self.assertRaises(m.InvalidArgumentError):
                await m.AsyncConsumer(self.connect_async(), self.stream, "g", handler).run()
        spec = importlib.util.find_spec("millstream._batch")
        spec.loader.exec_module(second := importlib.util.module_from_spec(spec))
        for value in (generator(None), async_generator(None), [m.Batch()], (None, m.Batch()), second.Batch()):
            consumer = m.Consumer(self.client, self.stream, "g", lambda _, value=value: value)
            self.assertRaisesRegex(m.InvalidArgumentError, "handler: returned", consumer.run)
            self.assert_released()

    async def test_a_denied_result_releases_its_entry_and_ends_the_consumer(self):
        self.fill(3)
        client = self.connect_async()
        with (
            mock.patch.object(client._calls, "call_unless_full", side_effect=m.AccessDeniedError("")),
            self.assertRaises(m.AccessDeniedError),
        ):
            await m.AsyncConsumer(client, self.stream, "g", self.copy).run()
        self.assert_released()

    async def test_a_result_at_an_old_node_releases_its_entry_and_ends_the_consumer(self):
        self.fill(3)
        client = self.connect_async()
        refusal = m.InvalidArgumentError("operations[1].operation: one of its choices must be set")
        with mock.patch.object(client._calls, "call_unless_full", side_effect=refusal), self.assertRaises(m.InvalidArgumentError):
            await m.AsyncConsumer(client, self.stream, "g", self.copy).run()
        self.assert_released()

    async def test_an_error_has_the_index_of_the_operation_in_the_result(self):
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)
        self.output = ""
        async with self.consuming(self.copy):
            self.fill(1)
        [letter] = self.client.range(self.dead)
        self.assertIn("operations[0]", letter.text("dead-letter-reason"))

    async def test_results_keep_their_order_and_free_the_window(self):
        async with self.consuming(self.copy, self.connect_async(cluster.follower(), stays=True)):
            self.fill(20)
        self.assertEqual(self.outputs(), list(range(20)))

    async def test_the_result_of_a_lost_delivery_is_not_stored(self):
        async def handle(delivery):
            if delivery.delivery_count == 1:
                self.client.settle(self.stream, "g", "c", [m.Settlement(delivery.id, m.Action.FAIL)])
                # The same consumer has the entry again, so only the token distinguishes the deliveries.
                await eventually(lambda: self.info().in_flight)
            return m.Batch().append(self.output, {"n": delivery.delivery_count})

        async with self.consuming(handle):
            self.fill(1)
        self.assertEqual(self.outputs(), [2])

    async def test_a_result_from_before_a_move_is_refused_and_frees_its_ordering_key(self):
        self.set_policy(lease=3600, ordering_key="key")
        for _ in range(3):
            self.client.append(self.stream, {"key": "a"})
        totals = []

        async def handle(delivery):
            totals.append(int(self.client.get_string(self.output) or 0) + 100)
            if len(totals) == 3:
                self.client.commit(m.Batch().delete_key(self.output).set_group_position(self.stream, "g", "0-0"))
            return m.Batch().set_string(self.output, totals[-1])

        async with self.consuming(handle):
            await eventually(lambda: len(totals) == 6)
        self.assertEqual((totals, self.client.get_string(self.output), self.info().failed), ([100, 200, 300] * 2, "300", 0))

    async def test_a_result_that_was_stored_before_acknowledges_its_entry(self):
        self.client.set_key_field(self.output, "key")
        batch = m.Batch().append(self.output, {"key": "a", "n": 0}, if_key_last_id="0-0", producer="p", idempotency_key="k")
        self.client.commit(batch.append(self.output, {"key": "a", "n": 1}))

        async def handle(delivery):
            return batch

        async with self.consuming(handle):
            self.fill(1)
        self.assertEqual((self.outputs(), self.info().failed), ([0, 1], 0))

    def test_a_property_that_becomes_none_replaces_its_value_in_a_hash(self):
        for note in ("urgent", None):
            self.client.commit(m.Batch().set_hash_fields(self.output, m.json_fields({"note": note})))
        self.assertEqual(m.Delivery.of(self.client.get_hash(self.output)).decode(dict), {"note": None})

    async def test_an_invalid_result_fails_the_delivery_and_stores_nothing(self):
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)
        values = [None, bytes(2 << 20), bytes(5 << 20)]

        async def handle(delivery):
            return (await self.copy(delivery)).append(self.output, {"n": values.pop()})

        async with self.consuming(handle):
            self.fill(3)
        errors = [letter.text("dead-letter-reason").partition(":")[0] for letter in self.client.range(self.dead)]
        self.assertEqual((errors, self.outputs()), (["InvalidArgumentError"] * 3, []))

    async def test_a_result_is_repeated_after_timeouts_and_stored_once(self):
        client, attempts = self.connect_async(), []
        call = client._calls.call_unless_full

        async def unreliable(request, *arguments):
            attempts.append(request)
            if len(attempts) == 1:
                raise m.UnavailableError("not sent")
            await call(request, *arguments)
            raise m.OutcomeUnknownError("the answer is lost")

        with mock.patch.object(client._calls, "call_unless_full", unreliable):
            async with self.consuming(self.copy, client):
                self.fill(1)
        self.assertEqual((len(attempts), self.outputs(), self.info().failed), (3, [0], 0))

    async def store_together(self, results, intercept=None):
        """Lets handlers return these results at the same moment. Returns the number of results in each call."""
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)
        self.fill(len(results))
        client, started, proceed, sizes = self.connect_async(), [], asyncio.Event(), []
        call = client._calls.call_unless_full

        async def count(request, *arguments):
            sizes.append(sum(len(operation.settle.settlements) for operation in request.operations))
            if intercept is not None:
                await intercept(len(sizes), started)
            await call(request, *arguments)

        async def handle(delivery):
            started.append(delivery)
            if len(started) == len(results):
                proceed.set()
            await proceed.wait()
            return results[int(delivery["n"])]

        with mock.patch.object(client._calls, "call_unless_full", count):
            async with self.consuming(handle, client, concurrency=len(results)):
                pass
        return sizes

    def result(self, number, **fields):
        return m.Batch().append(self.output, {"n": number, **fields})

    async def test_results_share_calls_within_the_size_of_a_request(self):
        sizes = await self.store_together([self.result(number, filler=bytes(200_000)) for number in range(12)])
        self.assertEqual((sizes, sorted(self.outputs()), self.info().failed), ([5, 5, 2], list(range(12)), 0))

    async def test_results_keep_their_own_outcomes_after_a_refusal(self):
        async def cancel_the_last(call_number, deliveries):
            if call_number == 1:
                self.client.cancel(self.stream, [deliveries[-1].id])

        results = [self.result(0), self.result(1).append("", {"n": 1}), self.result(2), self.result(3)]
        self.assertEqual(await self.store_together(results, cancel_the_last), [4, 1, 1, 1, 1])
        [letter] = self.client.dead_letters(self.dead)
        self.assertEqual((sorted(self.outputs()), letter["n"]), ([0, 2], "1"))
        self.assertIn("operations[1]", letter.reason)

    async def test_a_result_that_waits_for_room_delays_no_other(self):
        full = f"{self.stream}:full"
        self.client.append(full, {"n": 0})
        self.client.set_capacity(full, m.Capacity(max_length=1))
        storing = asyncio.create_task(self.store_together([m.Batch().append(full, {"n": 1}), self.result(0)]))
        await eventually(self.outputs)
        self.client.set_capacity(full, None)
        await storing
        self.assertEqual((self.outputs(), len(self.client.range(full)), self.info().failed), ([0], 2, 0))

    async def test_shared_results_with_an_unknown_outcome_are_repeated_together(self):
        async def lose_the_first(call_number, _):
            if call_number == 1:
                raise m.OutcomeUnknownError("the request is lost")

        self.assertEqual(await self.store_together([self.result(0), self.result(1)], lose_the_first), [2, 2])
        self.assertEqual(sorted(self.outputs()), [0, 1])

    async def test_results_with_conditions_go_alone(self):
        events = f"{self.stream}:events"
        self.client.set_key_field(events, "key")
        guarded = self.result(0).if_last_id(self.dead + ":other", "0-0")
        # In one call, the second would skip its condition as a duplicate, and store its other entry again.
        twin = self.result(1).append(events, {"key": "a"}, if_key_last_id="0-0", producer="p", idempotency_key="k")
        self.assertEqual(await self.store_together([guarded, twin, twin]), [1, 1, 1])
        self.assertEqual((sorted(self.outputs()), self.info().failed), ([0, 1], 0))

    async def test_results_that_could_let_others_into_a_full_stream_go_alone(self):
        other = f"{self.stream}:other"
        self.client.create_group(other, "g")
        results = [
            self.result(0).ack(other, "g", ["1-0"]),
            self.result(1).set_group_position(other, "g", "0-0"),
            self.result(2).append(other, {"n": 0}, max_length=1),
            self.result(3).delete_key(f"{other}:missing"),
            self.result(4).set_string(f"{other}:string", "a"),
            self.result(5).set_hash_fields(f"{other}:hash", {"a": "b"}),
        ]
        self.assertEqual(sorted(await self.store_together(results)), [1, 1, 1, 1, 2])
        self.assertEqual(sorted(self.outputs()), list(range(6)))

    async def test_each_result_is_stored_once_when_the_leader_is_killed(self):
        self.set_policy(lease=3)
        self.fill(200)
        leader, halfway = cluster.leader(), asyncio.Event()

        async def handle(delivery):
            if delivery.text("n") == "100":
                halfway.set()
            return await self.copy(delivery)

        async with self.consuming(handle, self.connect_async(leader), concurrency=20):
            await halfway.wait()
            with cluster.killed(leader):
                await eventually(self.is_finished)
        self.assertEqual(sorted(self.outputs()), list(range(200)))

    async def test_a_stop_waits_for_a_result_beyond_the_grace_and_reports_an_unconfirmed_one(self):
        self.fill(2)

        async def handle(delivery):
            consumer.stop()
            return await self.copy(delivery)

        consumer = m.AsyncConsumer(self.connect_async(), self.stream, "g", handle, grace=0)
        await consumer.run()
        self.assertEqual(self.outputs(), [0])

        client = self.connect_async(timeout=2)
        consumer = m.AsyncConsumer(client, self.stream, "g", handle, grace=0)
        with (
            mock.patch.object(client._calls, "call_unless_full", side_effect=m.UnavailableError("")),
            self.assertRaises(m.OutcomeUnknownError),
        ):
            await consumer.run()
        self.assertEqual(self.outputs(), [0])
