"""The window of a consumer follows the speed of its handlers."""

import asyncio
import unittest
from unittest import mock

import millstream as m
from cluster import Case, eventually, unused_address
from millstream._window import Window
from millstream.v1 import delivery_service_pb2 as pb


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


@mock.patch.multiple("millstream._window", GROW_SECONDS=3600, SHRINK_SECONDS=3600)
@mock.patch.multiple("millstream._consumer", STALL_SECONDS=3600, WAIT_SECONDS=3600)
class Shrinking(unittest.IsolatedAsyncioTestCase):
    """The test takes the part of the node. An entry's token is its number."""

    async def start(self, failing=(), error=None, **options):
        async def handle(delivery):
            if delivery.token in failing:
                raise error or m.Retry(0)
            if delivery.token >= 100:
                await asyncio.Event().wait()

        async def handle_bulk(deliveries):
            await handle(deliveries[0])

        self.responses, self.limits, self.released, self.acknowledged = asyncio.Queue(), [], [], []
        client = m.AsyncClient(unused_address())
        self.addAsyncCleanup(client.close)
        consumer = m.AsyncConsumer(client, "s", "g", handle_bulk if options else handle, **options)
        consumer._loop = asyncio.get_running_loop()
        serving = asyncio.create_task(consumer._serve(mock.Mock(send=self.note, receive=self.responses.get), 3600))
        self.addCleanup(serving.cancel)
        self.addCleanup(consumer.stop)
        await self.respond(started=pb.ConsumeStarted(lease_ms=3_600_000, heartbeat_ms=3_600_000))

    def note(self, message):
        request = pb.ConsumeRequest.FromString(message)
        if request.HasField("max_entries"):
            self.limits.append(request.max_entries)
        self.released += [it.token for it in request.settle.settlements if it.action == pb.SETTLE_ACTION_RELEASE]
        if tokens := [it.token for it in request.settle.settlements if it.action == pb.SETTLE_ACTION_ACK]:
            self.acknowledged.append(tokens)

    async def respond(self, **message):
        self.responses.put_nowait(pb.ConsumeResponse(**message).SerializeToString())
        for _ in range(100):
            await asyncio.sleep(0)

    async def deliver(self, *tokens, count=1):
        entries = [{"token": token, "delivery_count": count} for token in tokens]
        await self.respond(entries={"entries": entries, "lease_ms": 3_600_000})

    async def confirm_releases(self, *tokens):
        results = [{"token": token, "action": pb.SETTLE_ACTION_RELEASE, "accepted": True} for token in tokens]
        await self.respond(settled={"results": results})

    async def test_a_failure_closes_the_window_until_its_surplus_and_the_entries_in_transit_are_released(self):
        await self.start(failing=[7])
        await self.deliver(*range(1, 7))
        await self.deliver(7, 100, 101, 102, 103)
        await self.deliver(104)
        await self.confirm_releases(102, 103)
        self.assertEqual((self.limits, self.released), ([4, 8, 0], [102, 103, 104]))
        await self.confirm_releases(104)
        self.assertEqual(self.limits, [4, 8, 0, 2])

    async def test_a_wait_shrinks_the_window_only_if_it_holds_the_tenant(self):
        for hold_tenant, expected in [(False, ([4, 8], [])), (True, ([4, 8, 0], [102, 103]))]:
            await self.start(failing=[7], error=m.Wait(1, hold_tenant=hold_tenant))
            await self.deliver(*range(1, 7))
            await self.deliver(7, 100, 101, 102, 103)
            self.assertEqual((self.limits, self.released), expected)

    @mock.patch.multiple("millstream._consumer", JOIN_SECONDS=3600, MESSAGE_SETTLEMENTS_MAX=4)
    async def test_the_acknowledgements_of_one_call_stay_in_one_message(self):
        await self.start(bulk=3)
        await self.deliver(*range(1, 13))
        self.assertEqual(self.acknowledged, [[1, 2, 3], [4, 5, 6], [7, 8, 9], [10, 11, 12]])

    @mock.patch("millstream._consumer.JOIN_SECONDS", 3600)
    async def test_acknowledgements_share_a_message_until_they_are_as_many_as_the_waiting_entries(self):
        await self.start()
        await self.deliver(*range(1, 9))
        self.assertEqual(self.acknowledged, [[1, 2, 3, 4], [5, 6], [7], [8]])

    @mock.patch("millstream._consumer.JOIN_SECONDS", 0)
    async def test_an_acknowledgement_does_not_wait_for_a_slow_handler(self):
        await self.start()
        await self.deliver(1, 100, 101, 102)
        self.assertEqual(self.acknowledged, [[1]])

    async def test_the_arrival_of_a_retry_returns_the_window_to_its_base(self):
        await self.start()
        await self.deliver(*range(1, 7))
        await self.deliver(100, 101, 102, 103, count=2)
        await self.confirm_releases(102, 103)
        self.assertEqual((self.limits, self.released), ([4, 8, 0, 2], [102, 103]))

    async def test_failures_and_retries_do_not_grow_the_window(self):
        await self.start(failing=[1, 3])
        await self.deliver(1, 2)
        await self.deliver(3, 4)
        await self.deliver(5, 6, count=2)
        self.assertEqual((self.limits, self.released), ([], []))


class Consumers(Case):
    # However slow the machine is, the handlers count as fast.
    @mock.patch.multiple("millstream._window", GROW_SECONDS=3600, SHRINK_SECONDS=3600)
    @mock.patch.multiple("millstream._consumer", STALL_SECONDS=3600, WAIT_SECONDS=3600)
    async def test_the_entries_of_a_grown_window_return_when_they_wait_behind_a_slow_handler(self):
        self.set_policy(max_deliveries=2, dead_letter_stream=self.dead)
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
