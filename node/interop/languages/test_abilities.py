"""Tests each cell of the table of abilities in docs/reference/libraries.md. The docstring of a test is the name of its row.

Each library has a program that takes the name of an ability and a stream, whose group is `g`. The tests prepare the stream, and
check the program's output and what it has stored.
"""

import json
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import wraps

import launcher
import redis
from fixture import ROOT, WORK, ClusterCase
from support import wait_for

PROGRAMS = {path.stem.removeprefix("abilities-"): path.read_text().splitlines() for path in WORK.glob("abilities-*.words")}
# In the order of the table's columns.
SOURCES = [
    ROOT / "client/examples/order_scenario/abilities.rs",
    *(ROOT / "node/interop/languages/programs" / name for name in ("abilities.py", "abilities-node/main.mjs")),
    ROOT / "node/interop/languages/programs/with_go/abilities.go",
]
HOUR_MS = 3_600_000


def for_each_library(test):
    """Passes a stream, whose name ends with that of the library."""

    @wraps(test)
    def run(self):
        with ThreadPoolExecutor() as threads:
            futures = {name: threads.submit(test, self, f"{test.__name__.removeprefix('test_')}-{name}") for name in PROGRAMS}
        for name, future in futures.items():
            with self.subTest(name):
                future.result()

    return run


class Abilities(ClusterCase):
    @classmethod
    def start_nodes(cls, stack):
        cluster = launcher.Cluster(stack, cls.folder, 1)
        cluster.start(1)
        cls.environment = launcher.ENVIRONMENT | {"MILLSTREAM_ENDPOINTS": f"{launcher.HOST}:{cluster.grpc_ports[1]}"}
        cls.redis = stack.enter_context(redis.Redis(launcher.HOST, cluster.resp_ports[1], protocol=2, decode_responses=True))
        cls.command = cls.redis.execute_command

        def serves():
            with suppress(redis.RedisError):
                return cls.redis.dbsize() == 0

        wait_for("the node", serves)

    def words(self, stream, ability=None, library=None):
        own_ability, own_library = stream.split("-")
        return [*PROGRAMS[library or own_library], ability or own_ability, stream]

    def output(self, stream, **choices):
        ended = subprocess.run(self.words(stream, **choices), env=self.environment, capture_output=True, text=True, timeout=90)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return ended.stdout.splitlines()

    def work(self, stream, meanwhile=lambda: None, **choices):
        """Runs a worker until the group has finished, and returns its output."""
        with ExitStack() as stack:
            options = {"env": self.environment, "stdout": subprocess.PIPE, "text": True}
            worker = launcher.start(stack, self.words(stream, **choices), self.folder / f"{stream}.log", **options)
            meanwhile()
            wait_for("the last settlement", lambda: self.is_settled(stream) or worker.poll() is not None)
            worker.terminate()
            output = worker.communicate(timeout=60)[0]
            self.assertEqual(worker.returncode, 0, (self.folder / f"{stream}.log").read_text())
        return output.splitlines()

    def prepare(self, stream, entries=0, *policy):
        """Creates the group, and entries with the ids from 1-0 on."""
        self.redis.xgroup_create(stream, "g", "0", mkstream=True)
        self.command("XGROUP", "POLICY", stream, "g", "LEASE", 60_000, "DEADLETTER", f"{stream}:dead", *policy)
        for n in range(1, entries + 1):
            self.redis.xadd(stream, {"n": n}, id=f"{n}-0")

    def fields(self, stream):
        return [fields for _, fields in self.redis.xrange(stream)]

    def policy(self, stream):
        words = self.command("XINFO", "POLICY", stream, "g")
        return dict(zip(words[::2], words[1::2], strict=True))

    def test_the_table_has_these_rows_and_the_names_that_the_programs_use(self):
        table = (ROOT / "docs/reference/libraries.md").read_text().split("\n## Abilities\n")[1].split("\n## ")[0]
        rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines() if line.startswith("|")][2:]
        tests = [test.__doc__ for name, test in vars(Abilities).items() if name.startswith("test_") and test.__doc__]
        self.assertEqual([re.sub(r"\[(.*?)\]\(.*?\)", r"\1", row[0]) for row in rows], tests)
        for row in rows:
            for cell, source in zip(row[1:], SOURCES, strict=True):
                names = re.findall(r"\w+", " ".join(re.findall("`(.*?)`", cell)))
                self.assertTrue(names, row)
                self.assertEqual(set(names) - set(re.findall(r"\w+", source.read_text())), set(), source.name)

    @for_each_library
    def test_queue(self, stream):
        """declaring a queue"""
        self.redis.xadd(stream, {"n": 1}, id="1-0")
        self.assertEqual(self.output(stream), ["true", "false"])
        policy = self.policy(stream)
        self.assertEqual([policy["max-deliveries"], policy["dead-letter"]], [7, f"{stream}:dead"])
        self.assertEqual(self.redis.xreadgroup("g", "c", {stream: ">"}), [[stream, [("1-0", {"n": "1"})]]])
        self.redis.xack(stream, "g", "1-0")
        wait_for("the deletion of the finished entry", lambda: self.redis.xlen(stream) == 0)

    @for_each_library
    def test_batch(self, stream):
        """an atomic batch with conditions"""
        self.assertEqual(self.output(stream), ["2", "conflict"])
        self.assertEqual([self.fields(stream), self.fields(f"{stream}:copy")], [[{"n": "1"}]] * 2)

    @for_each_library
    def test_result(self, stream):
        """a batch as a handler's result"""
        self.prepare(stream, 2, "MAXDELIVERIES", 1, "MAXINFLIGHT", 1)
        self.command("XKEYFIELD", f"{stream}:out", "key", "MKSTREAM")
        self.work(stream)
        # The condition fails for the second entry, so nothing of its batch is stored.
        self.assertEqual((self.redis.hgetall(f"{stream}:view"), self.fields(f"{stream}:out")), ({"1": "done"}, [{"key": "a"}]))
        self.assertEqual([letter["dead-letter-id"] for letter in self.fields(f"{stream}:dead")], ["2-0"])

    @for_each_library
    def test_bulk(self, stream):
        """bulk handlers, with an outcome for one entry"""
        self.prepare(stream, 5, "MAXDELIVERIES", 1)
        self.work(stream)
        # Each call of up to three entries stores one result. The handler rejects entry 2, and fails as a whole if it has entry 4.
        self.assertEqual(self.fields(f"{stream}:out"), [{"done": "1 3"}, {"done": "5"}])
        letters = {letter["dead-letter-id"]: letter["dead-letter-reason"] for letter in self.fields(f"{stream}:dead")}
        self.assertEqual((sorted(letters), letters["2-0"]), (["2-0", "4-0"], "invalid"))
        self.assertIn("broken", letters["4-0"])

    @for_each_library
    def test_wait(self, stream):
        """a wait that is no failure"""
        self.prepare(stream, 2, "MAXDELIVERIES", 1, "MAXINFLIGHT", 1)
        # The handler prints the delivery count. Entry 1 waits twice for no time, and entry 2 for more than a node allows.
        self.assertEqual([line for line in self.work(stream) if line.startswith("1-0")], ["1-0 1"] * 3)
        [letter] = self.fields(f"{stream}:dead")
        self.assertEqual(letter["dead-letter-id"], "2-0")
        self.assertIn("30 days", letter["dead-letter-reason"])

    @for_each_library
    def test_hold(self, stream):
        """holding a tenant"""
        self.prepare(stream, 0, "MAXDELIVERIES", 1, "FAIRBY", "tenant", "TENANTINFLIGHT", 1)
        for n, tenant in enumerate(["down", "down", "up"], 1):
            self.redis.xadd(stream, {"tenant": tenant}, id=f"{n}-0")

        def resume_when_held():
            wait_for("the hold", lambda: self.policy(stream)["in-backoff"] == 1)
            self.redis.xadd(stream, {"tenant": "up"}, id="4-0")
            wait_for("the other tenant", lambda: len(self.fields(f"{stream}:out")) >= 2)
            self.command("XGROUP", "RESUME", stream, "g")

        # The handler holds the tenant of entry 1 for an hour, once.
        self.work(stream, meanwhile=resume_when_held)
        self.assertEqual([fields["id"] for fields in self.fields(f"{stream}:out")], ["3-0", "4-0", "1-0", "2-0"])

    @for_each_library
    def test_key_field(self, stream):
        """the history of one value of a key field, a condition on it, and its erasure"""
        self.assertEqual(self.output(stream), ["order", "conflict", "placed paid", "paid", "2"])
        self.assertEqual(self.fields(stream), [{"order": "8", "type": "placed"}])

    @for_each_library
    def test_compaction(self, stream):
        """the last entry of each key"""
        self.command("XKEYFIELD", stream, "symbol", "MKSTREAM")
        for fields in ({"symbol": "tea", "cents": 300}, {"symbol": "ink", "gone": "yes"}, {"symbol": "tea", "cents": 350}):
            self.redis.xadd(stream, fields)
        self.assertEqual(self.output(stream), ["true", "1 gone yes 1"])
        wait_for("the cleaner", lambda: self.fields(stream) == [{"symbol": "tea", "cents": "350"}])

    @for_each_library
    def test_recurring(self, stream):
        """recurring schedules"""
        self.prepare(stream)
        listed = ["nightly 0 3 29 2 * Europe/Berlin false 1 3", "yearly 31536000 g true 0 0"]
        self.assertEqual(self.output(stream), ["true", "false", "true", *listed, "true", "true"])
        self.assertEqual([fields["n"] for fields in self.fields(stream)], ["1"])

    @for_each_library
    def test_debounce(self, stream):
        """a scheduled entry that replaces another"""
        self.output(stream)
        _, [(ticket, fields)], _ = self.command("XSCHEDULE", "LIST", stream)
        self.assertEqual(fields, ["n", "2"])
        self.assertAlmostEqual(int(ticket.split("-")[0]), time.time() * 1000 + HOUR_MS, delta=HOUR_MS / 10)

    @for_each_library
    def test_expiry(self, stream):
        """jobs that expire"""
        self.prepare(stream, 1)
        self.output(stream)
        self.assertEqual(self.redis.xreadgroup("g", "c", {stream: ">"}), [])
        [letter] = wait_for("the dead letter", lambda: self.fields(f"{stream}:dead"))
        self.assertIn("expired", letter["dead-letter-reason"])

    @for_each_library
    def test_cancel(self, stream):
        """cancelling jobs"""
        self.prepare(stream, 1)
        self.redis.xreadgroup("g", "c", {stream: ">"})
        self.assertEqual(self.output(stream), ["1"])
        self.assertEqual((self.fields(stream), self.redis.xpending(stream, "g")["pending"]), ([], 0))

    @for_each_library
    def test_settings(self, stream):
        """retention, capacity and defaults"""
        self.assertEqual(self.output(stream), ["5", "10"])
        for n in range(8):
            self.redis.xadd(f"{stream}:new", {"n": n})
        wait_for("the default retention", lambda: self.redis.xlen(f"{stream}:new") == 5)

    @for_each_library
    def test_move_group(self, stream):
        """moving a group"""
        self.prepare(stream, 2)
        self.output(stream)
        self.assertEqual(self.redis.xreadgroup("g", "c", {stream: ">"}), [[stream, [("2-0", {"n": "2"})]]])

    @for_each_library
    def test_dead_letters(self, stream):
        """listing, discarding and redriving dead letters"""
        self.prepare(stream, 2, "MAXDELIVERIES", 1)
        self.redis.xadd(f"{stream}:dead", {"note": "not a dead letter"})
        self.redis.xreadgroup("g", "c", {stream: ">"})
        self.command("XFAIL", stream, "g", "c", "declined", "1-0", "2-0")
        wait_for("the dead letters", lambda: self.redis.xlen(f"{stream}:dead") == 3)
        self.assertEqual(self.output(stream), [f"{stream} 1-0 g c 1 declined 1", f"{stream} 2-0 g c 1 declined 1", "1", "1"])
        self.assertEqual(self.redis.xreadgroup("g", "c", {stream: ">"}), [[stream, [("2-0", {"n": "2"})]]])
        self.assertEqual(self.redis.xlen(f"{stream}:dead"), 1)

    @for_each_library
    def test_views(self, stream):
        """views in strings and hashes"""
        self.assertEqual(self.output(stream), ["grün none", "2499 1 v"])
        self.assertAlmostEqual(self.redis.pttl(f"{stream}:string"), HOUR_MS, delta=HOUR_MS / 10)
        self.assertEqual(self.redis.hlen(f"{stream}:hash"), 2499)

    @for_each_library
    def test_json(self, stream):
        """JSON entries"""
        self.prepare(stream, 0, "FILTER", "customer", "EQ", "Zoë", "ORDERBY", "id")
        for library in PROGRAMS:
            self.output(stream, ability="write_json", library=library)
        valid = self.fields(stream)[0]
        self.assertEqual(set(json.loads(valid["json-fields"])), {"cents", "paid", "note", "items"})
        for changes in ({"cents": '"many"'}, {"items": "[{"}, {"customer": "filtered"}):
            self.redis.xadd(stream, valid | changes)
        self.assertEqual(self.work(stream, ability="read_json"), ["1001 Zoë 1251 true none tea 2"] * len(PROGRAMS))
        for letter, field in zip(self.fields(f"{stream}:dead"), ("cents", "items"), strict=True):
            self.assertRegex(letter["dead-letter-reason"], f"cannot decode.*{field}")
            self.assertEqual(letter["dead-letter-deliveries"], "1")

    @for_each_library
    def test_trimmed_tail(self, stream):
        """a tail that reports trimmed entries"""
        self.prepare(stream, 5)
        self.redis.xtrim(stream, maxlen=2, approximate=False)
        self.assertEqual(self.output(stream), ["trimmed 3-0", "4-0", "5-0"])

    @for_each_library
    def test_trace(self, stream):
        """traces"""
        self.prepare(stream, 0, "MAXDELIVERIES", 2, "BACKOFF", 1, 1)
        spans = [json.loads(line) for line in self.output(stream)]
        # The request was repeated with its key in another trace. The first one counts.
        [(entry_id, entry)], [result] = self.redis.xrange(stream), self.fields(f"{stream}:out")
        _, trace, producer, _ = entry["traceparent"].split("-")
        spans = {span["id"]: span for span in spans if span["trace"] == trace}

        def children(parent):
            return [span for span in spans.values() if span.get("parent") == parent]

        self.assertEqual([spans[producer]["name"], spans[producer]["kind"]], [f"send {stream}", "producer"])
        self.assertEqual(spans[spans[producer]["parent"]]["name"], "request")
        deliveries = children(producer)
        self.assertEqual([(span["kind"], span["failed"]) for span in deliveries], [("consumer", n < 2) for n in range(3)])
        for delivery in deliveries:
            self.assertEqual([delivery["name"], children(delivery["id"])[0]["name"]], [f"process {stream}", "charge"])
        attributes = {"system": "millstream", "operation.name": "process", "operation.type": "process", "message.id": entry_id}
        attributes |= {"destination.name": stream, "consumer.group.name": "g"}
        self.assertEqual(deliveries[2]["attributes"], {f"messaging.{name}": value for name, value in attributes.items()})
        self.assertEqual(spans[result["traceparent"].split("-")[2]]["parent"], deliveries[2]["id"])

    @for_each_library
    def test_unit_test(self, stream):
        """unit tests of handlers"""
        comparisons, *text = self.output(stream)
        self.assertEqual(comparisons, "true false")
        self.assertRegex(" ".join(text), f"{stream}:view.*done.*{stream}:out")
