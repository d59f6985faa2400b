import asyncio
import itertools
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import cluster
import millstream as m
from cluster import PATIENCE, Case, eventually
from millstream._transport import Transport
from millstream.v1 import stream_service_pb2 as streams


def ids_of(entries):
    return [entry.id for entry in entries]


class Reads(Case):
    def record_waits(self):
        """Returns a list that receives the wait, in milliseconds, of each attempt of a Read that has one."""
        unary, waits = Transport.unary, []

        async def record(transport, address, path, request, timeout):
            if path.endswith("/Read") and (wait := streams.ReadRequest.FromString(request).wait.ToMilliseconds()):
                waits.append(wait)
            return await unary(transport, address, path, request, timeout)

        patch = mock.patch.object(Transport, "unary", record)
        patch.start()
        self.addCleanup(patch.stop)
        return waits

    def test_read_returns_the_entries_after_an_id(self):
        ids = self.fill(4)
        self.assertEqual(self.client.read(self.stream), self.client.range(self.stream))
        self.assertEqual(ids_of(self.client.read(self.stream, str(ids[0]), count=2)), ids[1:3])
        self.assertEqual((self.client.read(self.stream, ids[3], wait=0.01), self.client.read(self.dead)), ([], []))

    @mock.patch("millstream._client.CALL_WAIT_SECONDS_MAX", 2.5)
    async def test_a_wait_may_exceed_the_timeout(self):
        client = self.connect_async(timeout=2)
        reads = asyncio.gather(client.read(self.stream, wait=86400), client.read_group(self.stream, "g", "c", wait=86400))
        request = streams.ReadRequest(streams=[{"stream": self.stream, "new_entries": True}], wait={"seconds": 3})
        self.assertFalse((await client.call(request, streams.ReadResponse)).streams[0].entries)
        ids = self.fill(1)
        self.assertEqual([ids_of(entries) for entries in await reads], [ids, ids])

    def test_a_retry_waits_only_for_the_remaining_time(self):
        waits, ids = self.record_waits(), self.fill(1)
        with m.Client([cluster.unused_address(), *cluster.ENDPOINTS]) as client:
            self.assertEqual(ids_of(client.read(self.stream, wait=10)), ids)
        self.assertLess(waits[1], waits[0])

    @mock.patch("millstream._client.CALL_WAIT_SECONDS_MAX", 0.1)
    def test_an_unreachable_cluster_is_reported_before_the_wait_ends(self):
        with m.Client(m.Options(endpoints=cluster.unused_address(), timeout=0.1)) as client:
            self.assertRaises(m.UnavailableError, client.read, self.stream, wait=86400)
            self.assertRaises(m.UnavailableError, next, client.tail(self.stream))

    async def test_tail_continues_across_pages_until_the_client_is_closed(self):
        async with m.AsyncProducer(self.connect_async(), self.stream) as producer:
            sent = [await producer.send({"n": number}) for number in range(2100)]
        entries = self.client.tail(self.stream, "0-0")
        self.assertEqual(ids_of(itertools.islice(entries, 2100)), [result.result() for result in sent])
        waits = self.record_waits()
        with ThreadPoolExecutor() as threads:
            waiting = threads.submit(next, entries)
            await eventually(lambda: waits)
            self.client.close()
            self.assertRaises(m.ClosedError, waiting.result, PATIENCE)

    @mock.patch("millstream._client.CALL_WAIT_SECONDS_MAX", 0.1)
    async def test_tail_starts_at_the_end_and_skips_nothing_during_an_outage(self):
        self.fill(1)
        node, waits = cluster.follower(), self.record_waits()
        async with m.AsyncClient(m.Options(endpoints=cluster.ENDPOINTS[node - 1], timeout=2)) as client:
            entries = client.tail(self.stream)
            first = asyncio.ensure_future(anext(entries))
            await eventually(lambda: waits)
            with self.assertLogs("millstream") as logs, cluster.killed(node):
                await eventually(lambda: logs.records)
                ids = self.fill(2)
            self.assertEqual(ids_of([await first, await anext(entries)]), ids)

    def test_tail_reports_the_trimmed_entries_that_it_has_missed(self):
        ids = self.fill(4)
        self.client.trim(self.stream, max_length=1)
        with self.assertRaises(m.TrimmedError) as raised:
            next(self.client.tail(self.stream, ids[0]))
        self.assertEqual(raised.exception.trimmed_id, str(ids[2]))
        self.assertEqual(next(self.client.tail(self.stream, ids[0], report_trims=False)).id, ids[3])
        entries = self.client.tail(self.stream, "0-0")
        self.assertEqual(next(entries).id, ids[3])
        self.fill(2)
        self.client.trim(self.stream, max_length=1)
        self.assertRaises(m.TrimmedError, next, entries)

    async def test_tail_from_the_beginning_of_an_emptied_stream_waits(self):
        self.fill(2)
        self.client.trim(self.stream, max_length=0)
        waits = self.record_waits()
        first = asyncio.ensure_future(anext(self.connect_async().tail(self.stream, "0-0")))
        await eventually(lambda: waits)
        self.assertEqual(self.fill(1), [(await first).id])

    async def test_a_group_read_continues_when_the_leader_is_killed(self):
        leader = cluster.leader()
        reading = asyncio.create_task(self.connect_async(leader).read_group(self.stream, "g", "c", wait=PATIENCE))
        await eventually(lambda: self.client.info(self.stream).groups["g"].consumers)
        with cluster.killed(leader):
            ids = self.fill(1)
            self.assertEqual(ids_of(await reading), ids)

    def test_entries_of_a_group_are_pending_until_they_are_acknowledged(self):
        client, stream, ids = self.client, self.stream, self.fill(5)
        self.assertEqual(ids_of(client.read_group(stream, "g", "a", count=3)), ids[:3])
        self.assertEqual(ids_of(client.read_group(stream, "g", "b")), ids[3:])
        with mock.patch("millstream._client.PAGE_ENTRIES_MAX", 2):
            pending = client.pending(stream, "g")
            self.assertEqual(ids_of(client.pending(stream, "g", str(ids[1]), count=3)), ids[1:4])
        self.assertEqual([(entry.consumer, entry.delivery_count) for entry in pending], [(name, 1) for name in "aaabb"])
        self.assertEqual(ids_of(client.pending(stream, "g", consumer="b")), ids[3:])
        self.assertEqual(client.pending(stream, "g", min_idle=3600), [])
        self.assertEqual([client.ack(stream, "g", some) for some in ([ids[0], str(ids[1])], ids[:1], [])], [2, 0, 0])
        self.assertEqual(ids_of(client.read_group(stream, "g", "a", pending_after="0-0")), ids[2:3])
        self.assertEqual(client.read_group(stream, "g", "a", pending_after=ids[2], wait=86400), [])
        self.assertRaises(m.NotFoundError, client.read_group, stream, "missing", "a")
        self.assertRaises(m.NotFoundError, client.pending, stream, "missing")

    def test_a_group_read_returns_tokens_and_delivery_counts(self):
        self.set_policy()
        [entry_id] = self.fill(1)

        def settle(delivery, action):
            return self.client.settle(self.stream, "g", "c", [m.Settlement(str(delivery.id), action, delivery.token)])[0]

        [first] = self.client.read_group(self.stream, "g", "c")
        self.assertTrue(settle(first, m.Action.FAIL))
        failed = m.PendingEntry(id=entry_id, consumer=None, idle=None, delivery_count=1)
        self.assertEqual(self.client.pending(self.stream, "g"), [failed])
        [second] = self.client.read_group(self.stream, "g", "c", wait=PATIENCE)
        self.assertEqual([(it.delivery_count, settle(it, m.Action.ACK)) for it in (first, second)], [(1, False), (2, True)])

    @mock.patch("millstream._client.PAGE_ENTRIES_MAX", 1)
    def test_info_shows_groups_and_trims(self):
        client, stream, ids = self.client, self.stream, self.fill(4)
        client.create_group(stream, "late", after=str(ids[3]))
        client.read_group(stream, "g", "c", count=1)
        expected = {
            "g": m.GroupInfo(consumers=1, pending=1, last_delivered_id=ids[0], lag=3),
            "late": m.GroupInfo(consumers=0, pending=0, last_delivered_id=ids[3], lag=0),
        }
        self.assertEqual(client.info(stream).groups, expected)
        self.assertEqual(client.trim(stream, min_id=str(ids[1])), 1)
        info = client.info(stream)
        self.assertEqual((info.length, info.first_id, info.entries_added, info.size > 0), (3, ids[1], 4, True))
        self.assertEqual(client.trim(stream, max_length=0), 3)
        info = client.info(stream)
        self.assertEqual((info.length, info.first_id, info.last_id), (0, None, ids[3]))
        self.assertRaises(m.NotFoundError, client.info, self.dead)

    def test_invalid_input_is_refused_and_changes_nothing(self):
        client, stream, [entry_id] = self.client, self.stream, self.fill(1)
        limits = [{"count": 0}, {"count": 10_001}, {"wait": -1}, {"wait": float("inf")}, {"wait": None}]
        thresholds = [{}, {"max_length": -1}, {"max_length": "0"}, {"max_length": 0, "min_id": entry_id}, {"min_id": "+"}]
        calls = [
            *(lambda limit=limit: client.read(stream, **limit) for limit in limits),
            *(lambda limit=limit: client.read_group(stream, "g", "c", **limit) for limit in limits),
            *(lambda threshold=threshold: client.trim(stream, **threshold) for threshold in thresholds),
            *(lambda ids=ids: client.ack(stream, "g", ids) for ids in [entry_id, str(entry_id), "", [7], None]),
            lambda: next(client.tail(stream, "$")),
            lambda: client.pending(stream, "g", min_idle=-1),
            lambda: client.info(7),
            lambda: m.Settlement("first", m.Action.ACK),
        ]
        for number, call in enumerate(calls):
            with self.subTest(number):
                self.assertRaises(m.InvalidArgumentError, call)
        self.assertEqual((self.numbers(), client.pending(stream, "g")), ([0], []))

    def test_a_list_of_streams_is_refused(self):
        self.assertRaisesRegex(m.InvalidArgumentError, "stream: .* one stream, not list", self.client.read, ["a", "b"])
