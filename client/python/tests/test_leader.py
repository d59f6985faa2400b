"""Calls and consumers move to the leader."""

import asyncio
from unittest import mock

import cluster
import millstream as m
from cluster import ENDPOINTS, Case
from millstream._transport import Transport


class Leader(Case):
    def setUp(self):
        super().setUp()
        self.leader, self.follower = cluster.leader(), cluster.follower()
        self.at_leader, self.at_follower = ENDPOINTS[self.leader - 1], ENDPOINTS[self.follower - 1]

    def cut_off_leader(self):
        """Returns a list that receives each attempt to connect to the leader."""
        open_channel, attempts, nowhere = Transport._open_channel, [], cluster.unused_address()

        def open_elsewhere(transport, address):
            if address == self.at_leader:
                attempts.append(address)
                address = nowhere
            return open_channel(transport, address)

        patch = mock.patch.object(Transport, "_open_channel", open_elsewhere)
        patch.start()
        self.addCleanup(patch.stop)
        return attempts

    async def consume_one(self, client):
        async def handle(_):
            consumer.stop()

        consumer = m.AsyncConsumer(client, self.stream, "g", handle)
        await asyncio.wait_for(consumer.run(), cluster.PATIENCE)

    async def test_calls_follow_only_a_leader_among_the_endpoints(self):
        blocking, moving = self.connect(self.follower), self.connect_async(self.follower)
        staying = self.connect_async(self.follower, stays=True)
        blocking.append(self.stream, {"n": 0}, key=self.stream)
        for client in (moving, staying):
            await client.append(self.stream, {"n": 0})
        addresses = [client._transport.address for client in (blocking._inner, moving, staying)]
        self.assertEqual(addresses, [self.at_leader, self.at_leader, cluster.staying_at(self.follower)[0]])

    def test_calls_avoid_a_leader_that_they_cannot_reach(self):
        attempts = self.cut_off_leader()
        self.client = self.connect(self.follower)
        self.fill(5)
        self.assertEqual((self.numbers(), len(attempts)), (list(range(5)), 1))

    async def test_a_consumer_moves_to_the_leader_without_a_log_line(self):
        self.set_policy()
        self.fill(1)
        client = self.connect_async(self.follower)
        with self.assertNoLogs("millstream"):
            await self.consume_one(client)
        self.assertEqual(client._transport.address, self.at_leader)

    async def test_a_consumer_that_cannot_reach_the_leader_is_served_by_a_follower(self):
        self.set_policy()
        self.fill(2)
        attempts = self.cut_off_leader()
        async with m.AsyncClient([self.at_follower, self.at_leader]) as client:
            for _ in range(2):
                await self.consume_one(client)
            self.assertEqual((client._transport.address, len(attempts)), (self.at_follower, 1))
