import asyncio
from http import HTTPStatus
from unittest import mock

import cluster
import millstream as m
from cluster import Case
from millstream._failure import Failure


class Values(Case):
    def test_numbers_are_stored_as_text(self):
        self.client.append(self.stream, [("n", value) for value in (0, -(2**64), 0.1, 2.0, 1e100, HTTPStatus.OK)])
        for fields in [{"n": True}, {"n": float("nan")}, {"n": float("inf")}, {1: "n"}]:
            self.assertRaises(m.InvalidArgumentError, self.client.append, self.stream, fields)
        [entry] = self.client.range(self.stream)
        self.assertEqual(b" ".join(value for _, value in entry.fields), b"0 -18446744073709551616 0.1 2.0 1e+100 200")

    def test_ids_and_tickets_are_accepted_as_text(self):
        client, stream = self.client, self.stream
        first, second = (str(client.schedule(stream, {"n": hours}, delay=hours * 3600)) for hours in (1, 2))
        self.assertEqual([str(entry.id) for entry in client.list_scheduled(stream, second)], [second])
        self.assertEqual(client.cancel_scheduled(stream, [first]), 1)
        [entry_id] = client.run_scheduled(stream, [second])
        self.assertEqual([entry.text("n") for entry in client.range(stream, "0-0", str(entry_id))], ["2"])
        self.assertEqual(m.Settlement(str(entry_id), m.Action.ACK), m.Settlement(entry_id, m.Action.ACK))


class Keys(Case):
    def test_a_key_is_applied_once_across_clients_and_a_failover(self):
        first = self.client.append(self.stream, {"n": 0}, key=self.stream)
        with cluster.killed(cluster.leader()):
            self.assertEqual(self.connect().append(self.stream, {"n": 0}, key=self.stream), first)
        self.assertRaises(m.AlreadyExistsError, self.client.append, self.stream, {"n": 1}, key=self.stream)
        self.assertRaises(m.AlreadyExistsError, self.client.append, self.dead, {"n": 0}, key=self.stream)
        self.assertEqual(self.numbers(), [0])

    def test_a_repeated_request_key_is_reported_also_after_a_deletion(self) -> None:
        for key, guard in [(self.stream, None), (self.dead, "0-0")]:
            results = []
            for _ in range(2):
                self.client.delete_stream(self.stream)
                results.append(self.client.append_once(self.stream, {"n": 0}, request_key=key, if_last_id=guard))
            self.assertEqual((results, self.numbers()), ([m.Appended(results[0].id, False), m.Appended(results[0].id, True)], []))

    def test_idempotency_keys_are_remembered_within_the_window(self) -> None:
        self.client.set_idempotency_window(self.stream, duration=3600, max_keys=2)
        keys = ["a", "a", "b", "c", "a"]
        results = [self.client.append_once(self.stream, {"n": 0}, producer="p", idempotency_key=key) for key in keys]
        self.assertEqual([result.duplicate for result in results], [False, True, False, False, False])
        for wrong in [{}, {"request_key": "k", "producer": "p"}, {"request_key": "k", "idempotency_key": "k"}, {"producer": "p"}]:
            self.assertRaises(m.InvalidArgumentError, self.client.append_once, self.stream, {"n": 0}, **wrong)

    def test_a_restarted_producer_repeats_more_keys_than_a_stream_keeps(self):
        for count in (120, 130):
            with m.Producer(self.connect(), self.stream) as producer:
                sent = [producer.send({"n": number}, key=f"{self.stream}:{number}") for number in range(count)]
        self.assertEqual(self.numbers(), list(range(130)))
        self.assertEqual([result.result() for result in sent], [entry.id for entry in self.client.range(self.stream)])
        self.assertEqual(self.client.append(self.stream, {"n": 0}, key=f"{self.stream}:0"), sent[0].result())

    def test_a_producer_repeats_idempotency_keys(self):
        for count in (20, 30):
            with m.Producer(self.connect(), self.stream) as producer:
                sent = [producer.send({"n": number}, producer="p", idempotency_key=str(number)) for number in range(count)]
                self.assertRaises(m.InvalidArgumentError, producer.send, {"n": 0}, idempotency_key="k")
        self.assertEqual(self.numbers(), list(range(30)))
        self.assertEqual([result.result() for result in sent], [entry.id for entry in self.client.range(self.stream)])

    async def test_idempotency_keys_share_a_call_and_an_invalid_one_fails_alone(self):
        producer = m.AsyncProducer(self.connect_async(), self.stream)

        async def send(*keys):
            sent = [await producer.send({"n": len(key)}, producer="p", idempotency_key=key) for key in keys]
            return await asyncio.gather(*sent, return_exceptions=True)

        with mock.patch.object(producer._calls, "call", wraps=producer._calls.call) as call:
            first, second, repeated = await send("a", "bb", "a")
        self.assertEqual((call.call_count, repeated), (1, first))
        invalid, repeated, _ = await send("", "bb", "ccc")
        self.assertEqual((type(invalid), repeated, self.numbers()), (m.InvalidArgumentError, second, [1, 2, 3]))
        with self.assertRaises(m.InvalidArgumentError):
            await producer.close()

    async def test_entries_with_and_without_keys_keep_their_order_and_a_conflict_fails_alone(self):
        producer = m.AsyncProducer(self.connect_async(), self.stream)
        for number, key in enumerate([None, None, self.stream, self.stream, None, self.dead]):
            await producer.send({"n": number}, key=key)
        with self.assertRaises(m.AlreadyExistsError):
            await producer.close()
        self.assertEqual(self.numbers(), [0, 1, 2, 4, 5])

    @mock.patch("millstream._calls.KEY_RETRY_SECONDS_MAX", 0.1)
    async def test_an_outage_fails_a_whole_batch_before_its_first_key_expires(self):
        async with m.AsyncClient(cluster.unused_address()) as client:
            producer = m.AsyncProducer(client, self.stream, timeout=86400)
            sent = [await producer.send({"n": number}, key=str(number)) for number in range(3)]
            with self.assertRaises((m.UnavailableError, m.OutcomeUnknownError)):
                await producer.close()
        self.assertEqual([str(result.exception()).startswith("not sent") for result in sent], [False, True, True])

    async def test_a_key_is_not_sent_again_after_a_long_stall_of_the_process(self):
        client = self.connect_async()
        lost = Failure.__new__(Failure)
        vars(lost).update(reason=m.Reason.COMMIT_UNKNOWN, metadata={}, retryable=True, no_side_effects=False, retry_delay=0)
        with (
            mock.patch.object(client._transport, "unary", side_effect=lost) as attempt,
            mock.patch("millstream._calls.asyncio", sleep=mock.AsyncMock()) as paused,
            mock.patch("millstream._calls.time", monotonic=lambda: 600 * paused.sleep.await_count),
            self.assertRaises(m.OutcomeUnknownError),
        ):
            await client.append(self.stream, {"n": 0}, key=self.stream)
        self.assertEqual(attempt.await_count, 1)

    def test_an_invalid_key_is_refused(self):
        with m.Producer(self.client, self.stream) as producer:
            for key in ["", "é" * 513, "\ud800", 7, b"key"]:
                self.assertRaises(m.InvalidArgumentError, self.client.append, self.stream, {"n": 0}, key=key)
                self.assertRaises(m.InvalidArgumentError, producer.send, {"n": 0}, key=key)
        self.assertEqual(self.numbers(), [])


class LastId(Case):
    async def test_one_of_several_writers_succeeds(self):
        client = self.connect_async()
        appends = [client.append(self.dead, {"n": number}, if_last_id="0-0") for number in range(5)]
        outcomes = await asyncio.gather(*appends, return_exceptions=True)
        [entry] = self.client.range(self.dead)
        outcomes.remove(entry.id)
        self.assertEqual([(type(error), error.metadata["last_id"]) for error in outcomes], [(m.ConflictError, str(entry.id))] * 4)

    def test_groups_and_trims_cause_no_conflict_and_a_key_returns_the_first_result(self):
        [first] = self.fill(1)
        self.client.read_group(self.stream, "g", "c")
        self.client.trim(self.stream, max_length=0)
        ids = [self.client.append(self.stream, {"n": 1}, if_last_id=first, key=self.stream) for _ in range(2)]
        self.assertEqual(ids, [entry.id for entry in self.client.range(self.stream)] * 2)
