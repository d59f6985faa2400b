"""The thread of a blocking handler takes the next entry itself, and notices all that the event loop would."""

import os
import unittest
from unittest import mock

import millstream as m
from cluster import unused_address, until
from millstream._threads import BackgroundLoop, Workers, background_loop, wait
from millstream.v1 import delivery_service_pb2 as pb

TOKENS = list(range(1, 21))


@mock.patch.multiple("millstream._consumer", STALL_SECONDS=3600, WAIT_SECONDS=3600, JOIN_SECONDS=3600)
class HandlerThreads(unittest.TestCase):
    """The test takes the part of the node. It delivers TOKENS at once, and the handler of token 5 does something special."""

    def consume(self, special, **options):
        def handle(delivery):
            self.seen.append(delivery.token)
            until(lambda: not loop._ready and not loop.turn.locked())
            return special(delivery) if delivery.token == 5 else None

        def note(message):
            for settlement in pb.ConsumeRequest.FromString(message).settle.settlements:
                self.settled[settlement.token] = pb.SettleAction.Name(settlement.action).removeprefix("SETTLE_ACTION_")

        async def start():
            self.consumer._workers, inner._loop = Workers(), loop
            self.addCleanup(self.consumer._workers.close)
            inner._resume(mock.Mock(send=note), pb.ConsumeStarted(lease_ms=3_600_000, heartbeat_ms=3_600_000))
            entries = [{"token": token, "delivery_count": 1, "entry": {"id": {"ms": token}}} for token in TOKENS]
            inner._accept(pb.LeasedEntries(entries=entries, lease_ms=3_600_000))

        self.seen, self.settled, loop = [], {}, background_loop()
        client = m.Client(unused_address())
        self.addCleanup(client.close)
        self.consumer = m.Consumer(client, "s", "g", handle, **options)
        inner = self.consumer._inner
        self.addCleanup(loop.call_soon_threadsafe, inner._forget_call)
        with mock.patch.object(Workers, "run", autospec=True, side_effect=Workers.run) as run:
            wait(start())
            until(lambda: len(self.settled) == len(TOKENS))
        self.handovers = run.call_count
        return [self.settled[token] for token in TOKENS]

    def test_entries_keep_their_order_and_most_need_no_handover(self):
        self.assertEqual((self.consume(lambda _: None), self.seen), (["ACK"] * 20, TOKENS))
        self.assertLess(self.handovers, len(TOKENS))

    def test_no_entry_starts_after_a_stop(self):
        self.assertEqual((self.consume(lambda _: self.consumer.stop()), self.seen), (["ACK"] * 5 + ["RELEASE"] * 15, TOKENS[:5]))

    def test_a_failure_belongs_to_its_entry_and_shrinks_the_window(self):
        self.assertEqual(self.consume(lambda _: m.Retry(0)), ["ACK"] * 4 + ["FAIL"] + ["ACK"] * 2 + ["RELEASE"] * 13)

    def test_a_cancelled_entry_does_not_start(self):
        message = pb.CancelledEntries(ids=[{"ms": 6}])
        actions = self.consume(lambda _: background_loop().call_soon_threadsafe(self.consumer._inner._cancel, message) and None)
        self.assertEqual((actions, self.seen), (["ACK"] * 5 + ["RELEASE"] + ["ACK"] * 14, TOKENS[:5] + TOKENS[6:]))

    def test_a_handler_beyond_its_time_limit_settles_nothing(self):
        # The loop notices the time limit when it sends the earlier acknowledgements.
        with mock.patch("millstream._consumer.JOIN_SECONDS", 0.5):
            actions = self.consume(lambda it: until(lambda: it.cancelled) and None, handler_timeout=1, max_entries=20)
        self.assertEqual((actions, self.seen), (["ACK"] * 4 + ["FAIL"] + ["ACK"] * 15, TOKENS))

    def test_the_child_of_a_fork_does_not_get_the_turn(self):
        for process_id, expected in [(os.getpid(), True), (os.getppid(), False)]:
            loop = BackgroundLoop(process_id)
            self.addCleanup(loop.close)
            self.assertEqual(loop.take_turn_if_idle(), expected)
