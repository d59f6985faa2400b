"""The library in an event loop whose tasks start at once."""

import asyncio
import unittest

import millstream as m
from cluster import PATIENCE, Case, eventually


@unittest.skipUnless(hasattr(asyncio, "eager_task_factory"), "needs Python 3.12")
class EagerTasks(Case):
    async def asyncSetUp(self):
        await super().asyncSetUp()
        asyncio.get_running_loop().set_task_factory(asyncio.eager_task_factory)

    async def test_a_handler_that_never_suspends_settles_its_entry(self):
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)
        self.fill(3)
        output = f"{self.stream}:output"

        async def handle(delivery):
            return [None, m.Reject(), m.Batch().append(output, delivery.fields)][int(delivery["n"])]

        consumer = m.AsyncConsumer(self.connect_async(), self.stream, "g", handle)
        running = asyncio.create_task(consumer.run())
        await eventually(lambda: self.client.range(output))
        consumer.stop()
        await running
        info = self.info()
        self.assertEqual((info.ready, info.in_flight, info.dead_lettered), (0, 0, 1))

    async def test_a_flush_notices_a_failure_that_needs_no_call(self):
        client = self.connect_async()
        producer = m.AsyncProducer(client, self.stream)
        # Like another thread, this queues an entry without starting the task that sends it.
        producer._add(producer._prepare({"n": 0}, "key", None, None, asyncio.Future()))
        client._transport.close()
        with self.assertRaises(m.ClosedError):
            await asyncio.wait_for(producer.flush(), PATIENCE)
