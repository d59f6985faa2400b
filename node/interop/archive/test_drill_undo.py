"""The procedures of docs/operations/undo.md, while an application runs."""

import json
import os
import shlex
import shutil
import subprocess
import time
import unittest
from contextlib import ExitStack
from functools import cache
from pathlib import Path

import launcher
from application import Application, connect
from servers import Nodes, Seaweed, eventually, run

SEGMENT_BYTES = 4 << 20


@cache
def store():
    return Seaweed(unittest.enterModuleContext(ExitStack()))


def cluster(stack, count, folder, *flags):
    return Nodes(stack, count, f"--archive={store().url}/{folder}", *store().flags, *flags)


def date(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def next_second():
    """Waits for it, and returns it as an argument for --before or --since."""
    time.sleep(1.2 - time.time() % 1)
    return date(time.time())


def counts(undone):
    return {outcome: undone[outcome] for outcome in ("recovered", "merged", "unchanged", "conflicts") if undone[outcome]}


def notes(undone):
    return "\n".join(note for key in undone["keys"] for note in key["notes"])


class Drill(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(ExitStack())

    def use(self, nodes):
        self.nodes = nodes
        self.redis = self.stack.enter_context(connect(nodes.resp_ports[1]))

    def application(self, stream, **options):
        """An application that has processed some jobs."""
        application = Application(self.stack, self.nodes.resp_ports.values(), stream, interval=0.02, **options)
        application.wait_for_progress(10)
        return application

    def leave_backlog(self, application):
        """Pauses the workers. Some jobs are then unread, and five are pending for a consumer that has crashed."""
        application.pause_workers()
        application.wait_for_appends(15)
        [[_, entries]] = self.redis.xreadgroup(application.group, "crashed", {application.stream: ">"}, count=5)
        self.assertEqual(len(entries), 5)

    def carry_on(self, application):
        """The time until someone notices the mistake. A group that is created again at `$` skips the first of these jobs."""
        application.wait_for_appends(5)
        application.resume_workers()
        application.wait_for_progress(10)

    def find(self, effect, *arguments):
        """The only event with this effect that `history` lists."""
        events = self.nodes.cli("history", *arguments)
        found = [event for event in events if event["effect"] == effect]
        self.assertEqual(len(found), 1, events)
        return found[0]

    def undo(self, event, *flags, code=0):
        """Runs the command that `history` has printed."""
        [undone] = self.nodes.cli(*shlex.split(event["undo"])[1:], *flags, code=code)
        return undone

    def messages(self, *arguments, code=0):
        """The warnings and errors of a command."""
        return run("MILLSTREAM_CLI", f"--endpoints={launcher.HOST}:{self.nodes.grpc_ports[1]}", *arguments, code=code)[1]


class UndoStreamDrill(Drill):
    """These drills share a cluster, and each has its own keys."""

    @classmethod
    def setUpClass(cls):
        cls.shared = cluster(cls.enterClassContext(ExitStack()), 3, "streams").start_all()

    def setUp(self):
        super().setUp()
        self.use(self.shared)

    def test_del_of_a_stream_with_a_backlog_and_a_policy(self):
        application = self.application("orders")
        self.nodes.cli("policy", "set", "orders", "billing", "--lease=2s", "--max-in-flight=500")
        self.nodes.cli("configure", "orders", "--max-age=7d")
        self.nodes.cli("schedule", "add", "orders", "--delay=1h", "reminder=1")
        self.redis.xgroup_create("orders", "reports", 0)
        idempotent = ["XADD", "orders", "IDMP", "shop", "first", "*", "note", 1]

        def settings():
            policy, info = self.nodes.cli("policy", "show", "orders", "billing"), self.nodes.cli("info", "orders")
            scheduled = self.nodes.cli("schedule", "list", "orders")
            return policy[0]["policy"], info[0]["config"], scheduled, self.nodes.call(*idempotent)

        before = settings()
        self.leave_backlog(application)
        self.redis.delete("orders")
        self.carry_on(application)

        event = self.find("deleted", "orders")
        self.assertEqual((event["command"], event["user"]), ("del", "default"))
        undone = self.undo(event)
        self.assertEqual((counts(undone), undone["keys"][0]["restored"]), ({"merged": 1}, event["removed"]))
        self.assertEqual(settings(), before)
        self.assertEqual(counts(self.undo(event)), {"unchanged": 1})
        application.check()
        self.assertEqual(self.redis.xreadgroup("reports", "c", {"orders": ">"})[0][1], self.redis.xrange("orders"))

    def test_a_wrong_trim(self):
        application = self.application("trimmed")
        self.leave_backlog(application)
        removed = self.redis.xtrim("trimmed", maxlen=2, approximate=False)
        self.carry_on(application)
        self.assertEqual(self.undo(self.find("trimmed", "trimmed"))["keys"][0]["restored"], removed)
        application.check()
        self.assertEqual([entry for entry, _ in self.redis.xrange("trimmed")], list(application.acknowledged.values()))

    def test_a_trim_that_is_repeated_after_its_undo_is_a_new_mistake(self):
        for mistakes in (1, 2):
            for number in range(10):
                self.redis.xadd("repeated", {"n": number})
            self.redis.xtrim("repeated", maxlen=2, approximate=False)
            events = self.nodes.cli("history", "repeated")
            self.assertEqual(len(events), mistakes, events)
            if mistakes == 2:
                self.assertIn(f"--before-index {events[1]['at']['log_index']}", notes(self.undo(events[0])))
            self.undo(events[-1])
            self.assertEqual(self.redis.xlen("repeated"), 10 * mistakes)

    def test_a_wrong_retention(self):
        application = self.application("retained")
        self.leave_backlog(application)
        earlier = set(application.acknowledged.copy())
        self.nodes.cli("configure", "retained", "--maxlen=5")
        self.carry_on(application)
        eventually("the retention", lambda: not self.redis.xrange("retained", "-", application.acknowledged[max(earlier)]))
        self.assertIn("retention", notes(self.undo(self.find("trimmed", "retained"))))
        self.assertIsNone(self.nodes.cli("info", "retained")[0]["config"]["retention"]["max_length"])
        application.check()

    def test_a_destroyed_group(self):
        application = self.application("destroyed")
        self.leave_backlog(application)
        self.redis.xgroup_destroy("destroyed", "billing")
        self.carry_on(application)
        self.assertEqual(counts(self.undo(self.find("group deleted", "destroyed"))), {"merged": 1})
        application.check()

    def test_a_group_that_was_moved_forward(self):
        application = self.application("forward")
        self.leave_backlog(application)
        self.redis.xgroup_setid("forward", "billing", "$")
        self.carry_on(application)
        self.assertEqual(counts(self.undo(self.find("group moved", "forward"))), {"merged": 1})
        application.check()

    def test_a_group_that_was_moved_back(self):
        application = self.application("back")
        self.leave_backlog(application)
        self.redis.xgroup_setid("back", "billing", 0)
        # The workers would repeat so few jobs before any command could help, so one read stands for their progress.
        [[_, [(first, _)]]] = self.redis.xreadgroup("billing", "worker-1", {"back": ">"}, count=1)
        self.redis.xack("back", "billing", first)
        self.assertEqual(counts(self.undo(self.find("group moved", "back"))), {"merged": 1})
        application.check()

    def test_a_deleted_consumer(self):
        application = self.application("consumer")
        self.leave_backlog(application)
        self.assertEqual(self.redis.xgroup_delconsumer("consumer", "billing", "crashed"), 5)
        self.carry_on(application)
        self.assertEqual(counts(self.undo(self.find("consumer deleted", "consumer"))), {"merged": 1})
        application.check()

    def test_set_over_a_stream_is_a_conflict_until_the_string_is_renamed(self):
        application = self.application("replaced")
        self.leave_backlog(application)
        self.redis.set("replaced", "a cached page")
        application.resume_workers()
        event = self.find("replaced", "replaced")
        refused = self.undo(event, code=1)
        self.assertEqual(counts(refused), {"conflicts": 1})
        self.assertIn("string", notes(refused))

        self.redis.rename("replaced", "page")
        self.carry_on(application)
        self.assertEqual(counts(self.undo(event)), {"merged": 1})
        application.check()
        self.assertEqual(self.redis.get("page"), "a cached page")

    def test_a_loop_of_dels_with_a_dry_run(self):
        # The workers stay busy, so the deletion can fall between a delivery and its XACK.
        application = self.application("shop:orders", create_at="0")
        carts = {f"shop:cart:{number}": {"item": str(number)} for number in range(30)}
        for key, fields in carts.items():
            self.redis.hset(key, mapping=fields)
        self.redis.set("session", 1)
        before = next_second()
        for key in [*self.redis.scan_iter("shop:*"), "session"]:
            self.redis.delete(key)
        self.carry_on(application)

        command = ["recover", "--match", "shop:*", "--merge", "--before", before]
        [preview] = self.nodes.cli(*command, "--dry-run")
        self.assertEqual(counts(preview), {"recovered": len(carts), "merged": 1})
        self.assertEqual(self.redis.keys("shop:*"), ["shop:orders"])
        self.assertEqual(self.redis.xrange("shop:orders", "-", application.acknowledged[0]), [])
        [undone] = self.nodes.cli(*command)
        self.assertCountEqual(*([(key["key"], key["restored"]) for key in result["keys"]] for result in (preview, undone)))
        application.check()
        self.assertEqual({key: self.redis.hgetall(key) for key in carts}, carts)
        self.assertEqual(self.redis.exists("session"), 0)

    def test_a_future_time_is_refused_for_a_merge_and_gets_a_warning_for_a_copy(self):
        self.redis.xadd("early", {"job": 1})
        command = ["recover", "early", "--before", date(time.time() + 3_600)]
        self.assertIn("future", self.messages(*command, "--merge", code=1))
        self.assertIn("future", self.messages(*command, "--as", "early:copy"))
        self.assertEqual(self.redis.xrange("early:copy"), self.redis.xrange("early"))


class UndoBullmqDrill(Drill):
    def damage_and_undo(self, queue, last_job_id, mistake):
        """Returns the result of `recover`, and the keys of the jobs that BullMQ has accepted but never processed."""
        self.use(cluster(self.stack, 1, queue).start_all())
        self.redis.set(f"bull:{queue}:id", last_job_id)
        other_database = self.stack.enter_context(connect(self.nodes.resp_ports[1], db=2))
        other_database.set("setting", "on")
        # Node looks for packages beside the program.
        program = shutil.copy(Path(__file__).with_name("bullmq.mjs"), os.environ["BULLMQ_FOLDER"])
        output, errors = self.nodes.folder / "events", self.nodes.folder / "errors"
        with output.open("wb") as file:
            command = ["node", program, self.nodes.resp_ports[1], queue]
            process = launcher.start(self.stack, command, errors, stdin=subprocess.PIPE, stdout=file)
        self.stack.callback(process.stdin.close)

        def events():
            self.assertIn(process.poll(), (None, 0), errors.read_text())
            return [json.loads(line) for line in output.read_text().split("\n")[:-1]]

        def jobs(kind):
            return {number: job_id for event, number, job_id in events() if event == kind}

        def wait_for_progress():
            goal = len(jobs("completed")) + 2
            eventually("BullMQ completes jobs", lambda: len(jobs("completed")) >= goal)

        wait_for_progress()
        if mistake == "flushall":
            self.redis.flushall()
        else:
            process.stdin.write(b"drain\n")
            process.stdin.flush()
            eventually("the drain", lambda: jobs("drained"))
        wait_for_progress()
        history = self.nodes.cli("history")
        [event] = (event for event in history if event["keys"] > 100)
        self.assertIn(mistake, event["command"])
        self.assertEqual([other for other in history if other["key"].endswith(":lock") and other != event], [])
        # Only new jobs that get old numbers prevent an exact undo.
        if last_job_id == 0 and mistake == "flushall":
            undone = self.undo(event, code=1)
        else:
            undone = self.undo(event)
            self.assertEqual(list(counts(self.undo(event))), ["unchanged"])
        wait_for_progress()
        process.stdin.close()
        eventually("an empty queue", lambda: process.poll() is not None)

        completed = set()
        for kind, number, job_id in events():
            self.assertIsNotNone(number, f"the worker got the job {job_id} without its data")
            self.assertFalse(kind == "processed" and number in completed, f"the job {job_id} ran again after its completion")
            if kind == "completed":
                completed.add(number)
        self.assertEqual(other_database.get("setting"), "on")
        processed = jobs("processed")
        if mistake != "flushall":
            self.assertEqual(sum(kind == "processed" for kind, _, _ in events()), len(processed))
        return undone, {f"bull:{queue}:{job_id}" for number, job_id in jobs("added").items() if number not in processed}

    def test_bullmq_runs_each_drained_job_once(self):
        undone, lost = self.damage_and_undo("drained", last_job_id=0, mistake="ltrim")
        self.assertGreater(undone["recovered"], 100)
        self.assertEqual(lost, set())

    def test_bullmq_processes_all_jobs(self):
        undone, lost = self.damage_and_undo("mail", last_job_id=1_000_000, mistake="flushall")
        self.assertGreater(undone["recovered"], 50)
        self.assertEqual(lost, set())
        self.assertGreater(int(self.redis.get("bull:mail:id")), 1_000_150)

    def test_bullmq_loses_only_the_reported_jobs_if_it_has_used_their_numbers_again(self):
        undone, lost = self.damage_and_undo("young", last_job_id=0, mistake="flushall")
        self.assertEqual(lost - {key["key"] for key in undone["keys"] if "its job does not return" in str(key["notes"])}, set())


class UndoClusterDrill(Drill):
    """These drills kill nodes, or write so much that they would slow down the replays of others."""

    def test_a_recovery_is_repeated_after_the_leader_was_killed(self):
        self.use(cluster(self.stack, 3, "interrupted").start_all())
        nodes, streams = self.nodes, [f"events:{number}" for number in range(20)]
        with nodes.redis() as redis:
            for stream in streams:
                redis.fill(stream, 1_000)
        application = self.application("orders")
        self.leave_backlog(application)
        self.redis.delete("orders", *streams)
        self.carry_on(application)
        event = self.find("deleted")

        leader = nodes.health()["leader_id"]
        command = [os.environ["MILLSTREAM_CLI"], f"--endpoints={launcher.HOST}:{nodes.grpc_ports[leader]}"]
        with nodes.redis(leader) as redis:
            process = launcher.start(self.stack, command + shlex.split(event["undo"])[1:], nodes.folder / "recover.txt")
            while not redis.call("KEYS", "millstream-recover:*"):
                self.assertIsNone(process.poll(), (nodes.folder / "recover.txt").read_text())
                time.sleep(0.002)
        nodes.kill(leader)
        process.kill()
        application.wait_for_progress()
        survivor = self.stack.enter_context(connect(nodes.resp_ports[leader % 3 + 1]))
        lengths = [survivor.xlen(stream) for stream in streams]
        self.assertLessEqual(set(lengths), {0, 1_000})

        undone = self.undo(event)
        self.assertEqual((undone["recovered"], sum(counts(undone).values())), (lengths.count(0), len(streams) + 1))
        application.check()
        self.assertEqual({survivor.xlen(stream) for stream in streams}, {1_000})
        self.assertNotIn(-1, [survivor.ttl(key) for key in survivor.keys("millstream-recover:*")])
        self.assertEqual({survivor.ttl(key) for key in ["orders", *streams]}, {-1})

    def test_a_killed_command_leaves_no_temporary_keys(self):
        self.use(cluster(self.stack, 1, "killed").start_all())
        keys = {f"cart:{number}": "item" for number in range(1_000)}
        self.redis.mset(keys)
        self.redis.flushall()
        event = self.find("deleted")
        command = [os.environ["MILLSTREAM_CLI"], f"--endpoints={launcher.HOST}:{self.nodes.grpc_ports[1]}"]
        output = self.nodes.folder / "recover.txt"
        process = launcher.start(self.stack, command + shlex.split(event["undo"])[1:], output)
        while not self.redis.keys("millstream-recover:*"):
            self.assertIsNone(process.poll(), output.read_text())
        process.kill()
        eventually("the clean-up", lambda: not self.redis.keys("millstream-recover:*"))
        self.undo(event)
        self.assertCountEqual(self.redis.keys(), keys)

    def merge_offloaded_stream(self, folder, pending):
        """Deletes and merges a stream of six segments. Its first entries stay pending for a group without workers."""
        self.use(cluster(self.stack, 1, folder).start_all())
        fields = {"data": "x" * (SEGMENT_BYTES // 32)}
        ids = [self.redis.xadd("orders", fields) for _ in range(6 * 32)]
        self.redis.xgroup_create("orders", "reports", "$")
        for entry in ids[:pending]:
            self.redis.xclaim("orders", "reports", "crashed", 0, [entry], force=True)
        self.nodes.cli("offload", "orders", "--keep-bytes=0")
        local_limit = (pending + 1.5) * SEGMENT_BYTES
        eventually("the uploads", lambda: self.nodes.cli("offload", "orders")[0]["local_bytes"] < local_limit)
        application = self.application("orders")
        self.leave_backlog(application)
        self.redis.delete("orders")
        self.carry_on(application)

        self.assertEqual(counts(self.undo(self.find("deleted", "orders"))), {"merged": 1})
        [offload] = self.nodes.cli("offload", "orders")
        self.assertEqual(offload["keep_bytes"], 0)
        eventually("the uploads of the copy", lambda: self.nodes.cli("offload", "orders")[0]["local_bytes"] < local_limit)
        application.check()
        expected = [(entry, fields) for entry in ids]
        self.assertTrue(self.redis.xrange("orders", count=len(ids)) == expected)
        self.assertTrue(self.redis.xreadgroup("reports", "crashed", {"orders": 0})[0][1] == expected[:pending])

    def test_an_offloaded_stream_stays_offloaded(self):
        self.merge_offloaded_stream("offloaded", pending=0)

    def test_an_old_pending_entry_keeps_only_its_segment_local(self):
        self.merge_offloaded_stream("pending", pending=1)

    def lose_invoices(self):
        """Returns the entries of a stream whose deletion is in the archive."""
        for number in range(10):
            self.redis.xadd("invoices", {"number": number})
        entries = self.redis.xrange("invoices")
        self.redis.delete("invoices")
        self.find("deleted", "invoices")
        return entries

    def recover_invoices(self, entries, *source):
        application = self.application("orders")
        self.assertRegex(self.messages("history", "invoices"), "warning: .*search")
        self.assertEqual(counts(self.undo(self.find("deleted", "invoices", *source))), {"recovered": 1})
        self.assertEqual(self.redis.xrange("invoices"), entries)
        application.check()

    def test_a_key_returns_from_the_archive_of_an_earlier_cluster(self):
        self.use(cluster(self.stack, 1, "restored").start_all())
        entries = self.lose_invoices()
        [earlier] = self.nodes.cli("archive", "status")
        self.nodes.kill()
        restored = cluster(self.stack, 1, "restored")
        run("MILLSTREAM_NODE", *restored.restore_arguments(f"{store().url}/restored", *store().flags))
        self.use(restored.start_all())
        self.recover_invoices(entries, "--source-cluster", earlier["cluster_id"])

    def test_a_key_returns_from_an_earlier_location(self):
        self.use(cluster(self.stack, 1, "old").start_all())
        entries = self.lose_invoices()
        self.nodes.kill()
        self.nodes.flags = [f"--archive={store().url}/new", f"--segments-from={store().url}/old", *store().flags]
        self.use(self.nodes.start_all())
        self.recover_invoices(entries, "--from", f"{store().url}/old")
