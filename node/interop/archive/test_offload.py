"""Old entries in a real S3 server."""

import os
import random
import shlex
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor, wait
from datetime import UTC, datetime
from contextlib import ExitStack
from unittest import mock

from servers import Nodes, RedisError, Seaweed, eventually

DISK_MIB = 288
VALUE_BYTES = 128 << 10
SMALL_NODE = [
    "--log-reserve-bytes=56MiB",
    "--log-segment-bytes=4MiB",
    "--checkpoint-dirty-bytes=4MiB",
    "--checkpoint-dirty-bytes-max=12MiB",
]


def value(number):
    """It has no repetitions, which the store would compress."""
    return random.Random(number).randbytes(VALUE_BYTES // 2).hex()


def append(redis, number):
    """Repeats the append while the disks are full."""
    eventually("room for an entry", lambda: redis.call("XADD", "events", number, "f", value(number)))


class OffloadTest(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(ExitStack())
        self.store = Seaweed(self.stack)

    def cluster(self, *flags, count=3):
        return Nodes(self.stack, count, f"--archive={self.store.url}", *self.store.flags, *flags)

    def start_on_small_disks(self, nodes, disk_mib=DISK_MIB):
        """Each node gets a file system of its own, in a mount namespace."""
        program = nodes.folder / "small-disk"
        mount = f'mount -t tmpfs -o size={disk_mib}m tmpfs {shlex.quote(str(nodes.folder))} && exec "$0" "$@"'
        command = ["unshare", "--map-root-user", "--mount", "sh", "-c", mount]
        self.assertEqual(subprocess.run([*command, "true"], check=False).returncode, 0, "needs mount namespaces")
        program.write_text(f'#!/bin/sh\nexec {shlex.join([*command, os.environ["MILLSTREAM_NODE"]])} "$@"\n')
        program.chmod(0o700)
        with mock.patch.dict(os.environ, MILLSTREAM_NODE=str(program)):
            return nodes.start_all()

    def test_small_disks_hold_a_stream_of_ten_times_their_size(self):
        nodes = self.start_on_small_disks(self.cluster(*SMALL_NODE))
        self.assertLess(nodes.metric(1, "disk_free_bytes"), DISK_MIB << 20)
        numbers = range(1, 10 * (DISK_MIB << 20) // VALUE_BYTES + 1)
        nodes.call("XGROUP", "CREATE", "events", "replay", 0, "MKSTREAM")
        nodes.cli("offload", "events", "--keep-bytes=4MiB")
        with nodes.redis() as redis:
            for number in numbers:
                append(redis, number)
            for first in numbers[::16]:
                expected = [[f"{number}-0", ["f", value(number)]] for number in range(first, first + 16)]
                self.assertTrue(redis.call("XRANGE", "events", first, "+", "COUNT", 16) == expected, first)
            # The segments that a group has passed must leave the disks again.
            request = ["XREADGROUP", "GROUP", "replay", "c", "COUNT", 1, "NOACK", "STREAMS", "events", ">"]
            for number in numbers[: len(numbers) // 9]:
                [[_, entries]] = eventually("room for a segment", lambda: redis.call(*request))
                self.assertTrue(entries == [[f"{number}-0", ["f", value(number)]]], number)
        self.assertEqual([process.poll() for process in nodes.processes.values()], [None] * 3, nodes.logs()[-5_000:])

    def test_small_disks_accept_other_writes_while_a_larger_stream_is_recovered(self):
        # The replay needs room beside the reserve, but the stream is still larger than a disk.
        # The short window makes the replay short.
        flags = [*SMALL_NODE, "--archive-window=40s", "--log-bytes-kept=16MiB"]
        nodes = self.start_on_small_disks(self.cluster(*flags), disk_mib=DISK_MIB * 3 // 2)
        count = 2 * (DISK_MIB << 20) // VALUE_BYTES
        nodes.call("XGROUP", "CREATE", "events", "g", 0, "MKSTREAM")
        nodes.cli("offload", "events", "--keep-bytes=4MiB")
        with nodes.redis() as redis:
            append(redis, 1)
            # A consumer dies with this entry, whose segment therefore stays on the disks.
            redis.call("XREADGROUP", "GROUP", "g", "dead", "STREAMS", "events", ">")
            redis.call("XGROUP", "SETID", "events", "g", count)
            for number in range(2, count + 1):
                append(redis, number)
                # sled keeps the space that it once had, and a disk that was full would have no room for the replay.
                if number % 128 == 0:
                    eventually("the uploads", lambda: nodes.cli("offload", "events")[0]["local_entries"] < 150)
            # `history` would need room for all entries in the archive.
            moment = datetime.now(UTC).isoformat()
            redis.call("DEL", "events")
            eventually("room for an entry", lambda: redis.call("XADD", "other", "*", "f", "v"))
            with ThreadPoolExecutor() as pool:
                recovery = pool.submit(nodes.cli, "recover", "events", "--before", moment)
                while not wait([recovery], timeout=0.05).done:
                    redis.call("XADD", "other", "*", "f", "v")
                recovery.result()
            self.assertEqual((redis.call("XLEN", "events"), redis.call("XPENDING", "events", "g")[0]), (count, 1))

    def test_a_blocked_read_waits_while_its_filter_passes_many_segments(self):
        nodes = self.cluster(count=1).start_all()
        with nodes.redis() as redis:
            for number in range(1, 2_501):
                redis.call("XADD", "events", number, "f", "x" * VALUE_BYTES)
            redis.call("XADD", "events", 9_999, "wanted", 1)
            nodes.cli("offload", "events", "--keep-bytes=0")
            eventually("80 segments", lambda: nodes.metric(1, "offloaded_segments") == 80)
            redis.call("XGROUP", "CREATE", "events", "g", 0)
            redis.call("XGROUP", "POLICY", "events", "g", "LEASE", 60_000, "FILTER", "wanted", "EXISTS")
        # As on a slow disk, the backpressure now delays some loads for longer than a command may wait.
        nodes.kill()
        nodes.flags += ("--resp-wait-ms=200", "--checkpoint-dirty-bytes=4MiB", "--checkpoint-dirty-bytes-max=12MiB")
        with nodes.start_all().redis() as redis:
            eventually("a first write", lambda: redis.call("SET", "key", 1))
            reply = redis.call("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "events", ">")
        self.assertEqual(reply, [["events", [["9999-0", ["wanted", "1"]]]]])

    def test_appends_and_current_groups_continue_while_the_store_is_down(self):
        nodes = self.cluster().start_all()
        with nodes.redis() as redis:
            for number in range(1, 101):
                append(redis, number)
            redis.call("XGROUP", "CREATE", "events", "current", "$")
            nodes.cli("offload", "events", "--keep-age=1h")
            eventually("three segments", lambda: nodes.metric(1, "offloaded_segments") == 3)
            self.store.kill()
            for number in range(101, 201):
                redis.call("XADD", "events", "MINID", 2, number, "f", value(number))
                [[_, [[entry, _]]]] = redis.call("XREADGROUP", "GROUP", "current", "c", "STREAMS", "events", ">")
                self.assertEqual(redis.call("XACK", "events", "current", entry), 1)
            for request in (["XRANGE", "events", 5, 5], ["XDEL", "events", 5]):
                with self.assertRaisesRegex(RedisError, "^TRYAGAIN a request to the object store has failed"):
                    redis.call(*request)
            nodes.wait_for_problem("old entries cannot be moved")
            self.store.start()
            self.assertEqual(eventually("the deletion", lambda: redis.call("XDEL", "events", 5)), 1)
            eventually("the uploads", lambda: nodes.cli("offload", "events")[0]["local_entries"] < 40)
        self.assertEqual([entry["id"] for entry in nodes.cli("range", "events")], [f"{n}-0" for n in range(1, 201) if n != 5])
