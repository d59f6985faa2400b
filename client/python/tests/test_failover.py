import asyncio
import os
import signal
from unittest import mock

import cluster
import millstream as m
from cluster import Case, eventually
from millstream._transport import Transport


class Failover(Case):
    async def test_each_entry_is_appended_and_processed_once_when_the_leader_is_killed(self):
        self.set_policy(lease=5)
        leader, processed = cluster.leader(), []

        async def handle(delivery):
            processed.append(int(delivery.text("n")))

        # One consumer loses its node, and the other keeps its call.
        clients = [self.connect_async(leader), self.connect_async(cluster.follower(), stays=True)]
        consumers = [m.AsyncConsumer(client, self.stream, "g", handle, concurrency=20) for client in clients]
        running = asyncio.gather(*(consumer.run() for consumer in consumers))
        async with m.AsyncProducer(clients[0], self.stream, max_entries=50) as producer:
            for number in range(500):
                await producer.send({"n": str(number)})
            with cluster.killed(leader):
                for number in range(500, 1000):
                    await producer.send({"n": str(number)})
                await producer.flush()
                await eventually(lambda: len(set(processed)) == 1000)
                for consumer in consumers:
                    consumer.stop()
                await running
        self.assertEqual(self.numbers(), list(range(1000)))
        self.assertEqual((sorted(processed), self.info().in_flight), (list(range(1000)), 0))

    async def test_a_batch_whose_answer_is_lost_is_not_appended_twice(self):
        unary, addresses, leader = Transport.unary, [], cluster.leader()

        async def lose_first_answer(transport, address, path, request, timeout):
            response = await unary(transport, address, path, request, timeout)
            if path.endswith("/Batch"):
                addresses.append(address)
                if len(addresses) == 1:
                    # The batch has been applied, but the client gets the error of a call without an answer.
                    with cluster.frozen(cluster.ENDPOINTS.index(address) + 1):
                        await unary(transport, address, path, request, 0.2)
            return response

        with mock.patch.object(Transport, "unary", lose_first_answer):
            async with m.AsyncProducer(self.connect_async(leader), self.stream) as producer:
                results = [await producer.send({"n": str(number)}) for number in range(3)]
        self.assertEqual((addresses, self.numbers()), (cluster.starting_at(leader)[:2], [0, 1, 2]))
        self.assertEqual([result.result() for result in results], [entry.id for entry in self.client.range(self.stream)])

    async def test_a_frozen_node_is_left_and_unconfirmed_results_are_repeated(self):
        self.set_policy()
        self.fill(3)
        node, processed, proceed = cluster.follower(), [], asyncio.Event()
        self.client = self.connect(cluster.leader())
        writer, impatient = self.connect_async(node, stays=True), self.connect_async(node, timeout=1, stays=True)
        for client in (writer, impatient):
            await client.create_group(self.stream, "g", exist_ok=True)

        async def handle(delivery):
            processed.append((delivery.text("n"), delivery.delivery_count))
            await proceed.wait()

        consumer = m.AsyncConsumer(self.connect_async(node, stays=True), self.stream, "g", handle, concurrency=3)
        running = asyncio.create_task(consumer.run())
        await eventually(lambda: len(processed) == 3)
        with cluster.frozen(node):
            proceed.set()
            append = asyncio.create_task(writer.append(self.stream, {"n": "3"}))
            with self.assertRaises(m.OutcomeUnknownError):
                await impatient.append(self.dead, {"n": "0"})
            await append
            await eventually(lambda: len(processed) == 4 and self.info().in_flight == 0)
            consumer.stop()
            await running
        cluster.leader()
        self.assertEqual((processed, self.numbers()), ([(str(number), 1) for number in range(4)], [0, 1, 2, 3]))

    async def test_nodes_that_are_down_do_not_hide_that_there_is_no_leader(self) -> None:
        node = cluster.follower()
        self.addCleanup(cluster.leader)
        # With so many, the last attempt is a refused connection.
        endpoints = [cluster.ENDPOINTS[node - 1], *(cluster.unused_address() for _ in range(50))]
        with cluster.frozen(*(other for other in cluster.NODES if other != node)):
            await eventually(lambda: not cluster.leader_known_to(node))
            async with m.AsyncClient(m.Options(endpoints=endpoints, timeout=6)) as client:
                with self.assertRaisesRegex(m.UnavailableError, "Connection refused.*no leader"):
                    await client.range(self.stream)

    async def test_a_stop_reports_results_that_no_node_confirms(self):
        self.set_policy()
        self.fill(1)
        node = cluster.follower()
        process = cluster.process_id(node)
        self.addCleanup(os.kill, process, signal.SIGCONT)

        async def handle(delivery):
            os.kill(process, signal.SIGSTOP)
            consumer.stop()

        async with m.AsyncClient(m.Options(endpoints=cluster.ENDPOINTS[node - 1], timeout=1.5)) as client:
            consumer = m.AsyncConsumer(client, self.stream, "g", handle)
            with self.assertRaises(m.OutcomeUnknownError):
                await consumer.run()
