"""The options of policies, delays of single failures, and the keys of scheduled entries."""

import dataclasses
import pickle
import sys
import time

import millstream as m
from cluster import NO_PAUSE, PATIENCE, Case, until
from millstream import _convert as convert
from millstream.v1 import consumer_group_service_pb2 as groups
from millstream.v1 import delivery_service_pb2 as delivery

CRASHING_WORKER = """
import os, sys, millstream
def handle(entry):
    if entry.text("n") == "0":
        os._exit(137)
with millstream.Client() as client:
    millstream.Consumer(client, sys.argv[1], "g", handle).run()
"""


class Policies(Case):
    def read(self, count: int = 100) -> list[m.Entry]:
        position = groups.GroupReadPosition(stream=self.stream, new_entries=True)
        request = groups.ReadGroupRequest(group="g", consumer="c", streams=[position], count=count)
        response = self.client.call(request, groups.ReadGroupResponse)
        return [convert.from_entry(delivered.entry) for stream in response.streams for delivered in stream.entries]

    def read_numbers(self, count: int = 100) -> list[int]:
        return [int(entry.text("n")) for entry in self.read(count)]

    def settle(self, *settlements: m.Settlement) -> None:
        self.assertTrue(all(self.client.settle(self.stream, "g", "c", settlements)))

    def test_each_option_has_a_name(self) -> None:
        self.assertEqual(list(convert.POLICY_OPTIONS), [field.name for field in dataclasses.fields(m.Policy)])
        self.assertEqual(list(convert.POLICY_OPTIONS.values()), delivery.PolicyOption.values()[1:])

    def test_options_are_set_updated_and_removed(self) -> None:
        policy = m.Policy(
            backoff=m.Backoff(1, 2),
            jitter_percent=20,
            circuit_breaker=m.CircuitBreaker(5, 1.5),
            filter=(
                m.Condition("a", equals=""),
                m.Condition("b", one_of=("1", b"\xff")),
                m.Condition("c", prefix="x"),
                m.Condition("d", exists=True),
            ),
            rate_limit=m.RateLimit(100, 60, "tenant", 7),
            priority_field="priority",
            fairness_field="tenant",
            lookahead=50,
            max_in_flight_per_tenant=3,
        )
        self.client.set_policy(self.stream, "g", policy)
        self.assertEqual(self.info().policy, policy)
        self.client.update_policy(self.stream, "g", m.Policy(lease=30), remove=["filter"])
        self.client.update_policy(self.stream, "g", remove=["jitter_percent"])
        self.assertEqual(self.info().policy, dataclasses.replace(policy, lease=30, filter=(), jitter_percent=None))

    def test_a_queue_is_declared_with_safe_values_and_arguments_change_single_ones(self) -> None:
        jobs = f"{self.stream}:jobs"
        first = self.client.append(jobs, {"n": 0})
        self.assertEqual([self.client.declare_queue(jobs, "g") for _ in range(2)], [True, False])
        policy = m.Policy(lease=30, backoff=m.Backoff(1, 60), max_deliveries=20, dead_letter_stream=f"{jobs}:dead")
        self.assertEqual(self.client.get_policy(jobs, "g").policy, policy)
        self.assertEqual(self.client.get_stream_settings(jobs).retention, m.Retention())
        self.assertTrue(self.client.declare_queue(jobs, "g", lease=60, backoff=NO_PAUSE, delete_finished=True))
        self.assertFalse(self.client.declare_queue(jobs, "g"))
        self.assertEqual(self.client.get_policy(jobs, "g").policy, dataclasses.replace(policy, lease=60, backoff=NO_PAUSE))
        second = self.client.append(jobs, {"n": 1})
        self.assertEqual([it.id for it in self.client.read_group(jobs, "g", "c")], [first, second])
        self.client.ack(jobs, "g", [first])
        until(lambda: [entry.id for entry in self.client.range(jobs)] == [second])

    def test_an_invalid_queue_is_refused_with_the_name_and_the_unit_of_the_option(self) -> None:
        for options, message in [
            ({"leese": 1}, "leese: is not an option of a queue; these are delete_finished, lease, "),
            ({"lease": 31 * 86400}, "lease exceeds the limit of 2592000 s$"),
            ({"lease": 0}, "lease: must be at least 0.001 s$"),
            ({"backoff": m.Backoff(2, 1)}, "backoff.max: must not be smaller"),
            ({"max_deliveries": 0}, "max_deliveries: must be at least 1$"),
        ]:
            with self.subTest(options), self.assertRaisesRegex(m.InvalidArgumentError, f"^{message}"):
                self.client.declare_queue(self.dead, "g", **options)
        self.assertRaises(m.NotFoundError, self.client.info, self.dead)

    def test_other_limits_name_their_options_too(self) -> None:
        client, stream = self.client, self.stream
        for call, message in [
            (lambda: client.set_recurring_schedule(stream, "s", {"n": 0}, every=0.001), r"every: must be at least [\d.]+ s$"),
            (lambda: client.set_idempotency_window(stream, duration=86401, max_keys=1), "duration: .* 86400 seconds"),
            (lambda: client.set_idempotency_window(stream, duration=1, max_keys=10_001), "max_keys: .* 10000"),
            (lambda: client.configure_stream(stream, m.StreamChanges(idempotency_duration=0)), "idempotency_duration: "),
        ]:
            with self.subTest(message):
                self.assertRaisesRegex(m.InvalidArgumentError, f"^{message}", call)

    def test_an_invalid_update_changes_nothing(self) -> None:
        self.set_policy()
        for changes, remove in [
            (None, []),
            (None, "lease"),
            (None, ["leese"]),
            (m.Policy(lease=1), ["lease"]),
            (m.Policy(filter=[m.Condition("a")]), []),
            (m.Policy(filter=[m.Condition("a", equals="1", exists=True)]), []),
            (m.Policy(filter=[m.Condition("a", one_of="12")]), []),
        ]:
            self.assertRaises(m.InvalidArgumentError, self.client.update_policy, self.stream, "g", changes, remove=remove)
        self.assertEqual(self.info().policy, m.Policy(lease=60, backoff=NO_PAUSE))

    def test_a_filter_skips_entries_and_a_priority_orders_the_others(self) -> None:
        self.set_policy(filter=[m.Condition("n", one_of=["1", "2", "4"])], priority_field="n")
        self.fill(5)
        self.assertEqual((self.read_numbers(1), self.read_numbers(1), self.read_numbers()), ([4], [2], [1]))
        self.assertEqual(self.info().filtered, 2)

    def test_entries_beyond_the_lookahead_are_deferred(self) -> None:
        self.set_policy(ordering_key="key", lookahead=1)
        for number, key in enumerate("aaaaab"):
            self.client.append(self.stream, {"n": str(number), "key": key})
        self.assertEqual((self.read_numbers(), self.info().held, self.info().deferred), ([0, 5], 1, 3))

    def test_entries_beyond_the_limit_of_their_tenant_wait_and_count_in_the_lag(self) -> None:
        self.set_policy(fairness_field="tenant", max_in_flight_per_tenant=1)
        for number, tenant in enumerate("aaaab"):
            self.client.append(self.stream, {"n": number, "tenant": tenant})
        self.assertCountEqual(self.read_numbers(), [0, 4])
        group = self.client.info(self.stream).groups["g"]
        self.assertEqual((self.info().waiting, group.lag, group.pending), (3, 3, 2))

    def test_a_rate_limit_holds_entries_back(self) -> None:
        self.set_policy(rate_limit=m.RateLimit(2, 3600, burst=2))
        self.fill(3)
        self.assertEqual((self.read_numbers(), self.info().rate_limited), ([0, 1], True))

    def test_consecutive_failures_open_the_circuit_breaker(self) -> None:
        self.set_policy(circuit_breaker=m.CircuitBreaker(2, 3600))
        self.fill(3)
        self.settle(*(m.Settlement(entry.id, m.Action.FAIL, reason="x" * 2000) for entry in self.read(2)))
        self.assertEqual((self.info().circuit_open, self.read()), (True, []))
        self.client.resume_group(self.stream, "g")
        self.assertEqual((self.info().circuit_open, self.read_numbers()), (False, [0, 1, 2]))

    def test_a_settlement_has_a_delay(self) -> None:
        self.set_policy()
        first, second = self.fill(2)
        self.read()
        self.settle(m.Settlement(first, m.Action.FAIL, delay=3600), m.Settlement(second, m.Action.FAIL))
        self.assertEqual((self.read_numbers(), self.info().in_backoff), ([1], 1))

    def test_a_handler_chooses_the_delay_of_its_retry(self) -> None:
        self.set_policy(backoff=m.Backoff(3600, 3600), max_deliveries=2, dead_letter_stream=self.dead)
        self.fill(1)
        times: list[float] = []

        def handle(delivery: m.Delivery) -> None:
            times.append(time.monotonic())
            if delivery.delivery_count == 2:
                consumer.stop()
            raise m.Retry(0.5, "busy")

        consumer = m.Consumer(self.client, self.stream, "g", handle)
        consumer.run()
        self.assertGreater(times[1] - times[0], 0.4)
        self.assertEqual(until(lambda: self.client.range(self.dead))[0].text("dead-letter-reason"), "busy")

    def test_the_delay_of_a_retry_is_limited(self) -> None:
        self.assertEqual([m.Retry(after).after for after in (-1, 10**400, float("inf"))], [0, 2_592_000, 2_592_000])
        self.assertRaises(m.InvalidArgumentError, m.Retry, float("nan"))
        self.assertRaises(m.InvalidArgumentError, m.Retry, "30")
        self.assertEqual(str(pickle.loads(pickle.dumps(m.Retry(1, "busy")))), "busy")

    def test_a_crash_makes_no_dead_letter_of_a_prefetched_entry(self) -> None:
        self.set_policy(lease=1, max_deliveries=3, dead_letter_stream=self.dead)
        self.fill(5)
        for _ in range(3):
            self.assertEqual(self.start(sys.executable, "-c", CRASHING_WORKER, self.stream).wait(PATIENCE), 137)
            until(lambda: self.info().in_flight == 0)
        until(lambda: self.info().dead == 0)
        self.assertEqual([letter.text("n") for letter in self.client.range(self.dead)], ["0"])

    def test_an_entry_is_scheduled_once_and_appended_early(self) -> None:
        tickets = []
        for key in ("k", None):
            first = self.client.schedule_once(self.stream, {"n": "1"}, producer="p", key=key, delay=3600)
            second = self.client.schedule_once(self.stream, {"n": "1"}, producer="p", key=key, delay=3600)
            self.assertEqual((first.duplicate, second), (False, m.Scheduled(first.ticket, True)))
            tickets.append(first.ticket)
        ids = self.client.run_scheduled(self.stream, [*tickets, m.EntryId(1)])
        self.assertEqual((len(ids), ids), (2, [entry.id for entry in self.client.range(self.stream)]))
        self.assertEqual(self.client.list_scheduled(self.stream), [])
