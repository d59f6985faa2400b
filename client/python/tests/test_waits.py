"""A wait is no failure."""

import asyncio
import math
import pickle
import unittest

import millstream as m
from cluster import Case, eventually


class Delays(unittest.TestCase):
    def test_a_delay_must_be_one_that_a_node_accepts(self):
        delays = [0, 1.5, 30 * 86400]
        self.assertEqual([m.Wait(after).after for after in delays], delays)
        for after in (None, "5", math.nan, -1, 30 * 86400 + 1, math.inf, 10**400):
            self.assertRaises(m.InvalidArgumentError, m.Wait, after)

    def test_a_wait_can_come_from_another_process(self):
        wait = pickle.loads(pickle.dumps(m.Wait(2, "closed", hold_tenant=True)))
        self.assertEqual((wait.after, wait.reason, wait.hold_tenant), (2, "closed", True))


class Waits(Case):
    def setUp(self):
        super().setUp()
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)

    def test_a_wait_uses_up_no_delivery_keeps_the_order_and_is_not_logged(self):
        breaker = m.CircuitBreaker(failures=1, pause=3600)
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead, ordering_key="key", circuit_breaker=breaker)
        for number in range(2):
            self.client.append(self.stream, {"key": "a", "n": number})
        seen = []

        def handle(delivery):
            seen.append((int(delivery["n"]), delivery.delivery_count))
            match len(seen):
                case 1:
                    raise m.Wait(0, "closed")
                case 2:
                    return m.Wait(0.01)
                case 3:
                    delivery.fail(m.Wait(0.01))
                case 5:
                    consumer.stop()

        consumer = m.Consumer(self.client, self.stream, "g", handle)
        with self.assertNoLogs("millstream"):
            consumer.run()
        self.assertEqual((seen, self.info().failed), ([(0, 1)] * 4 + [(1, 1)], 0))

    async def test_a_wait_applies_to_all_entries_of_a_call_or_to_one(self):
        self.fill(3)
        calls = []

        async def handle(deliveries):
            calls.append([int(it["n"]) for it in deliveries])
            if len(calls) == 1:
                raise m.Wait(0)
            deliveries[1].fail(m.Wait(3600))
            consumer.stop()

        consumer = m.AsyncConsumer(self.connect_async(), self.stream, "g", handle, bulk=3)
        await consumer.run()
        info = self.info()
        self.assertEqual((calls, info.in_backoff, info.ready, info.failed), ([[0, 1, 2]] * 2, 1, 0, 0))

    async def test_a_held_tenant_gets_no_deliveries_and_the_others_continue(self):
        self.set_policy(fairness_field="tenant")
        seen = []

        async def handle(delivery):
            seen.append(delivery["tenant"])
            if delivery["tenant"] == "slow":
                raise m.Wait(3600, "HTTP 429", hold_tenant=True)
            if len(seen) == 4:
                consumer.stop()

        consumer = m.AsyncConsumer(self.connect_async(), self.stream, "g", handle)
        running = asyncio.create_task(consumer.run())
        self.client.append(self.stream, {"tenant": "slow"})
        await eventually(lambda: self.info().in_backoff)
        for tenant in ["slow", "fast"] * 3:
            self.client.append(self.stream, {"tenant": tenant})
        await running
        self.assertEqual((seen, self.info().failed), (["slow", "fast", "fast", "fast"], 0))

    def test_a_hold_without_tenants_ends_the_consumer_and_settles_all_entries(self):
        self.fill(6)
        hold = m.Wait(1, hold_tenant=True)
        consumer = m.Consumer(self.client, self.stream, "g", lambda deliveries: deliveries[0].fail(hold), bulk=3)
        self.assertRaisesRegex(m.InvalidArgumentError, "tenant", consumer.run)
        info = self.info()
        self.assertEqual((info.in_flight, info.in_backoff, info.failed), (0, 0, 0))
        self.assertEqual(self.client.read_group(self.stream, "g", "reader")[0]["n"], "0")

    def test_a_wait_can_be_settled_by_hand(self):
        self.fill(1)
        [delivery] = self.client.read_group(self.stream, "g", "c")

        def settle(**options):
            return self.client.settle(self.stream, "g", "c", [m.Settlement(delivery.id, m.Action.WAIT, **options)])

        self.assertRaises(m.InvalidArgumentError, settle)
        self.assertRaisesRegex(m.InvalidArgumentError, "tenant", settle, delay=1, hold_tenant=True)
        self.assertEqual((settle(delay=3600, reason="closed"), self.info().in_backoff, self.info().failed), ([True], 1, 0))
