"""Forks and gevent. Each case is a program of its own, because both change the whole process."""

import os
import subprocess
import sys
import textwrap

from cluster import PATIENCE, Case

START = f"""
import os, signal, sys, threading, time, traceback
import millstream as m

stream = sys.argv[1]
client = m.Client(m.Options(endpoints=os.environ["MILLSTREAM_ENDPOINTS"], timeout={PATIENCE}))

def append(number):
    client.append(stream, {{"n": str(number)}})

def in_child(work):
    child = os.fork()
    if child == 0:
        signal.alarm({PATIENCE})
        try:
            work()
        except m.ClosedError as error:
            print(error, flush=True)
        except BaseException:
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
"""
PATCH = "from gevent import monkey; monkey.patch_all()\n"
FORK_IN_HANDLER = """
    def handle(delivery):
        consumer.stop()
        in_child(lambda: append(1))
    append(0)
    consumer = m.Consumer(client, stream, "g", handle)
    consumer.run()
    append(2)
"""


class Processes(Case):
    def execute(self, program, before="", **variables):
        """Returns the output of the program."""
        environment = {name: value for name, value in os.environ.items() if name != "GRPC_ENABLE_FORK_SUPPORT"} | variables
        command = [sys.executable, "-c", before + START + textwrap.dedent(program), self.stream]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=2 * PATIENCE, check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def test_each_child_has_a_session_of_its_own(self):
        program = """
            in_child(lambda: append(0))
            append(1)
            in_child(lambda: (append(2), in_child(lambda: append(3)), client.close()))
            in_child(client.close)
            append(4)
        """
        for before in ("", PATCH):
            with self.subTest(before):
                self.client.delete_stream(self.stream)
                self.assertEqual((self.execute(program, before), self.numbers()), ("", [0, 1, 2, 3, 4]))

    def test_an_asyncio_client_works_in_a_child(self):
        self.execute("""
            import asyncio
            other = m.AsyncClient()
            asyncio.run(other.append(stream, {"n": "0"}))
            in_child(lambda: asyncio.run(other.append(stream, {"n": "1"})))
            asyncio.run(other.append(stream, {"n": "2"}))
        """)
        self.assertEqual(self.numbers(), [0, 1, 2])

    def test_a_child_does_not_append_the_entries_of_its_parent(self):
        program = """
            # The entries stay queued until the fork. grpcio can hang in the child if a call begins at that moment.
            import asyncio
            forked, send = threading.Event(), m.AsyncProducer._send_all
            async def send_after_fork(self):
                while not forked.is_set():
                    await asyncio.sleep(0.01)
                await send(self)
            m.AsyncProducer._send_all = send_after_fork
            producer = m.Producer(client, stream)
            results = [producer.send({"n": str(number)}) for number in range(100)]
            def work():
                forked.set()
                try:
                    results[-1].result()
                except m.OutcomeUnknownError:
                    pass
                producer.send({"n": "100"})
                producer.close()
            in_child(work)
            forked.set()
            producer.close()
        """
        self.assertEqual(self.execute(program, GRPC_ENABLE_FORK_SUPPORT="1"), "")
        self.assertEqual(sorted(self.numbers()), list(range(101)))

    def test_a_consumer_runs_in_a_child_under_a_name_of_its_own(self):
        self.set_policy()
        self.fill(2)
        names = self.execute("""
            def handle(delivery):
                print(consumer.name, flush=True)
                consumer.stop()
            consumer = m.Consumer(client, stream, "g", handle, max_entries=1)
            in_child(consumer.run)
            consumer.run()
        """).split()
        self.assertEqual((len(set(names)), self.info().in_flight), (2, 0))

    def test_a_child_raises_if_grpcio_cannot_work(self):
        self.set_policy()
        self.assertIn("GRPC_ENABLE_FORK_SUPPORT is not 1", self.execute(FORK_IN_HANDLER))
        program = "in_child(lambda: append(3)); append(4); in_child(lambda: append(5))"
        self.assertIn("GRPC_ENABLE_FORK_SUPPORT is off", self.execute(program, GRPC_ENABLE_FORK_SUPPORT="0"))
        self.assertEqual(self.numbers(), [0, 2, 3, 4])

    def test_a_fork_during_a_blocking_call_does_not_disturb_the_parent(self):
        program = """
            append(0)
            entries = client.tail(stream, "0-0")
            next(entries)
            reader = threading.Thread(target=lambda: print(next(entries)["n"]))
            reader.start()
            while not any(it.watch.calls for it in list(client._inner._transport._connections.values())):
                time.sleep(0.01)
            # grpcio can hang in the child if a call begins at that moment.
            time.sleep(0.2)
            in_child(lambda: m.Client().append(stream + ":child", {"n": 0}))
            append(1)
            reader.join()
        """
        self.assertRegex(self.execute(program), "GRPC_ENABLE_FORK_SUPPORT is not 1\n1\n$")
        self.client.delete_stream(self.stream)
        self.assertEqual(self.execute(program, GRPC_ENABLE_FORK_SUPPORT="1"), "1\n")

    def test_a_handler_can_fork_if_grpcio_is_prepared(self):
        self.set_policy()
        self.assertEqual((self.execute(FORK_IN_HANDLER, GRPC_ENABLE_FORK_SUPPORT="1"), self.numbers()), ("", [0, 1, 2]))

    def test_a_loop_that_only_sends_lets_other_greenlets_run(self):
        program = """
            import gevent
            with m.Producer(client, stream) as producer:
                producer.send({"n": 0}).result()
                for number in range(1, 4):
                    other = gevent.spawn(lambda: None)
                    producer.send({"n": number})
                    print(other.ready())
        """
        self.assertEqual((self.execute(program, PATCH).split(), self.numbers()), (["True"] * 3, [0, 1, 2, 3]))

    def test_a_handler_for_many_entries_works_under_gevent(self):
        self.set_policy()
        self.fill(3)
        program = """
            def handle(deliveries):
                print(len(deliveries))
                if len(deliveries) == 3:
                    raise m.Reject
                if deliveries[-1]["n"] == "2":
                    consumer.stop()
            consumer = m.Consumer(client, stream, "g", handle, bulk=100)
            consumer.run()
        """
        self.assertEqual((self.execute(program, PATCH).split(), self.info().in_flight), (["3", "2", "1"], 0))

    def test_consumers_and_producers_work_under_gevent(self):
        self.set_policy()
        program = """
            import asyncio, gevent
            together = threading.Barrier(12)
            def handle(delivery):
                assert asyncio._get_running_loop() is None
                together.wait()
                for consumer in consumers:
                    consumer.stop()
            consumers = [m.Consumer(m.Client(), stream, "g", handle, max_entries=1) for _ in range(12)]
            running = [gevent.spawn(consumer.run) for consumer in consumers]
            with m.Producer(client, stream) as producer:
                for number in range(12):
                    producer.send({"n": str(number)})
            gevent.joinall(running, raise_error=True)
        """
        # A server that preloads the application patches after the import.
        for before, after in ((PATCH, ""), ("", PATCH)):
            with self.subTest(before):
                self.execute(after + textwrap.dedent(program), before)
                self.assertEqual((self.info().in_flight, self.info().failed), (0, 0))
