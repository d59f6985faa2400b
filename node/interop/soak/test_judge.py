"""Each check of the soak passes a good run, and fails a bad one."""

import unittest
from collections.abc import Callable, Iterable
from typing import Any

from judge import Step, judge_alerts, judge_errors, judge_full_disks, judge_jobs, judge_pauses
from judge_features import (
    Row,
    judge_accounts,
    judge_bullmq,
    judge_compaction,
    judge_expiry,
    judge_quota,
    judge_results,
    judge_ticks,
    judge_upgrade,
    judge_webhooks,
)
from ledger import APPLICATIONS, QUEUES, QUOTA_BYTES, Ledger
from trends import Periods, judge_latencies, judge_resources

SECONDS = 900
PERIODS = Periods(0, SECONDS, [])
FAULT = Step("fault", 100, 400, 400, must_fire=["first/NodeDown"])
OUTAGE = Step("outage", 100, 400, 400, is_outage=True)
FULL_DISKS = Step("full", 100, 400, 410, fills_disks=True)
Curve = Callable[[int], float]


def violations(rows: Iterable[Row]) -> list[str]:
    return [name for name, _, is_acceptable in rows if not is_acceptable]


def ledger(*records: Any, latency: Curve = lambda _: 0.01, probe: Curve = lambda _: 0.001) -> Ledger:
    """One job a second for each application, and further records."""
    result = Ledger()
    for at in range(SECONDS):
        result.add(at + probe(at), "probe", at)
        for name in APPLICATIONS:
            result.add(at, "added", name, at, at)
            result.add(at + latency(at), "done", name, at, f"{at}-0")
    for record in ((SECONDS, "left", dict.fromkeys(QUEUES, 0)), *records):
        result.add(*record)
    return result


class JudgeTest(unittest.TestCase):
    def test_jobs(self) -> None:
        def found(*records: Any, step: Step = FAULT) -> list[str]:
            return violations(judge_jobs(ledger(*records), [step]))

        added, late, twice = (100, "added", "jobs", 1000, 100), (400, "done", "jobs", 1000, "x"), (9, "done", "jobs", 1, "x")
        self.assertEqual(found(), [])
        self.assertEqual(found(added), ["jobs: lost"])
        self.assertEqual(found(added, late), ["jobs: stuck"])
        self.assertEqual(found(added, late, step=OUTAGE), [])
        self.assertEqual(found(twice), ["jobs: stored twice"])
        self.assertEqual(found(twice, (1, "unknown", "jobs", 1)), [])
        self.assertEqual(found((9, "damaged", "events", 1, "x")), ["events: damaged"])
        self.assertEqual(found((9, "left", {"jobs": 0, "bullmq": 1, "go": 0})), ["bullmq: left or given up"])
        self.assertIn("jobs", violations(judge_jobs(Ledger(), [])))

    def test_errors(self) -> None:
        for at, text, count in [
            (200, "ReplyError: CLUSTERDOWN no leader", 0),
            (800, "ReplyError: CLUSTERDOWN no leader", 1),
            (200, "ReplyError: ERR not LOADING", 1),
            (200, "NotFoundError: no such group", 1),
            (200, "Error: Missing key for job 7", 0),
            (800, "Error: Missing key for job 7", 1),
            (200, "Error: HTTP 503 with Retry-After: {}", 0),
            (200, "Error: HTTP 400: {}", 1),
            (200, 'Error: feed problem: {"code":"unavailable"}', 0),
            (200, 'Error: feed trimmed: {"trimmedId":"5-0"}', 1),
        ]:
            self.assertEqual(len(violations(judge_errors(ledger((at, "error", "bullmq", text)), [FAULT]))), count, text)

    def test_full_disks(self) -> None:
        def found(*records: Any, step: Step = FULL_DISKS) -> list[str]:
            return violations([*judge_full_disks(ledger(*records), [step]), *judge_errors(ledger(*records), [step])])

        refusal = (200, "error", "bullmq", "ReplyError: OOM the disks are full")
        self.assertEqual(found(refusal), [])
        self.assertEqual(found(), ["full disks: refusals"])
        self.assertEqual(found(refusal, (200, "added", "events", 1000, 200)), ["full disks: acknowledged and lost"])
        self.assertEqual(found(refusal, step=Step("full", 100, 900, 910, fills_disks=True)), ["full disks: not resumed in time"])
        self.assertEqual(found(refusal, step=FAULT), [f"bullmq: {refusal[-1]}"])

    def test_pauses(self) -> None:
        paused = ledger(latency=lambda at: 60 * (200 < at < 260))
        self.assertEqual(violations(judge_pauses(paused, [FAULT], SECONDS)), ["fault"])
        self.assertEqual(violations(judge_pauses(paused, [OUTAGE], SECONDS)), [])
        self.assertEqual(violations(judge_pauses(ledger(), [], SECONDS + 60)), ["between the steps"])
        self.assertEqual(violations(judge_pauses(paused, [Step("slow", 100, 210, 400, is_outage=True)], SECONDS)), ["slow"])
        backlog = [Step("backlog", 100, 2 * SECONDS, 2 * SECONDS, stops_workers=True)]
        self.assertEqual(violations(judge_pauses(paused, backlog, SECONDS)), [])
        self.assertEqual(violations(judge_pauses(ledger(), backlog, SECONDS + 60)), ["backlog"])

    def test_alerts(self) -> None:
        def found(firing: dict[int, str], until: int = SECONDS) -> list[str]:
            samples = [{"at": at, "firing": firing.get(at, "").split()} for at in range(until)]
            return violations(judge_alerts(samples, [FAULT], 0, SECONDS))

        self.assertEqual(found({200: "first/NodeDown"}), [])
        self.assertEqual(found({200: "second/NodeDown"}), ["fault", "without a cause"])
        self.assertEqual(found({200: "first/NodeDown", 500: "first/NodeDown"}), ["without a cause"])
        self.assertEqual(found({200: "first/NodeDown"}, until=500), ["longest time without a sample"])

    def test_resources(self) -> None:
        def found(curve: Curve, until: int = SECONDS, periods: Periods = PERIODS) -> int:
            nodes = [f"{site}/{node}" for site in ("first", "second") for node in (1, 2, 3)]
            values = [dict.fromkeys(("memory", "disk", "descriptors"), curve(at)) for at in range(until)]
            samples = [{"at": at, "nodes": dict.fromkeys(nodes, value)} for at, value in enumerate(values)]
            return len(violations(judge_resources(samples, periods)))

        self.assertEqual(found(lambda at: 100 + at % 60), 0)
        self.assertEqual(found(lambda at: 100 + at / 20), 18)
        self.assertEqual(found(lambda at: 300 if 300 <= at < 600 else 400), 0)
        self.assertEqual(found(lambda at: 500 if 600 < at < 800 else 100, periods=Periods(0, SECONDS, [(600, 800)])), 0)
        self.assertEqual(found(lambda _: 100, until=500), 18)

    def test_latencies(self) -> None:
        def found(**curves: Curve) -> int:
            return len(violations(judge_latencies(ledger(**curves), PERIODS)))

        self.assertEqual(found(latency=lambda at: 0.01 + at / 10_000), 6)
        self.assertEqual(found(latency=lambda at: 0.01 + at / 30_000, probe=lambda at: 0.001 + at / 300_000), 0)
        self.assertEqual(found(latency=lambda at: 0.01 + at / 100, probe=lambda at: 0.001 + at / 1_000), 6)
        self.assertEqual(found(latency=lambda at: 0.5 if at > 750 else 0.01), 0)


class FeaturesTest(unittest.TestCase):
    def test_upgrade(self) -> None:
        def is_accepted(stages: str) -> bool:
            records = [(0, "versions", stage[:-1].split("+"), int(stage[-1])) for stage in stages.split()]
            return not violations(judge_upgrade(ledger(*records)))

        self.assertTrue(is_accepted("old1 new1 old1 new1 new2"))
        for stages in [
            "old1 new1 new2",
            "old1 new2 old2 new2 new2",
            "old1 new1 new+old1 new1 new2",
            "old1 new1 old1 new1 new1",
            "old1 old1 old1 old1 old2",
        ]:
            self.assertFalse(is_accepted(stages), stages)

    def test_bullmq(self) -> None:
        for at, count in [(4, 0), (6, 1)]:
            records = [(5, "versions", ["new"], 2), (at, "bullmq failed", "ReplyError: CLUSTERDOWN")]
            self.assertEqual(len(violations(judge_bullmq(ledger(*records)))), count)

    def test_results(self) -> None:
        def found(*records: Any) -> list[str]:
            return violations(judge_results(ledger(*records)))

        again, results = (9, "done", "go", 1, "1-0"), [(SECONDS, "result", "go", job, "x") for job in range(SECONDS)]
        self.assertEqual(found(again, *results), [])
        self.assertEqual(found(*results), ["go: results"])
        self.assertEqual(found(again, *results[1:]), ["go: lost results"])
        self.assertEqual(found(again, *results, results[0]), ["go: repeated results"])

    def test_accounts(self) -> None:
        def found(*records: Any) -> list[str]:
            appends = [(1, "appended", "a", "1-0"), (2, "appended", "b", "2-0"), (4, "appended", "a", "4-0")]
            return violations(judge_accounts(ledger(*appends, (3, "history", "a", ["1-0"], 3), *records)))

        erased, scan = (6, "erased", "b"), (9, "scanned", {"a": ["1-0", "4-0"]})
        wrong, returned = ["accounts: with a wrong history"], ["erasure: entries that were read later"]
        self.assertEqual(found(erased, scan), [])
        for ids in (["1-0"], ["4-0", "1-0"], ["1-0", "4-0", "5-0"]):
            self.assertEqual(found(erased, scan, (5, "history", "a", ids, 5)), wrong)
        self.assertEqual(found(erased, (9, "scanned", {})), wrong)
        self.assertEqual(found(erased, scan, (7, "history", "b", ["2-0"], 5)), [])
        self.assertEqual(found(erased, scan, (7, "history", "b", ["2-0"], 7)), returned)
        self.assertEqual(found(erased, (9, "scanned", {"a": ["1-0", "4-0"], "b": ["2-0"]})), returned)
        self.assertEqual(found(), ["accounts", "erasure"])

    def test_ticks(self) -> None:
        def found(*ticks: tuple[int, int], read_at: int = 5000) -> list[str]:
            records = [(0, "tick", "cron", 5000, read_at, 0), *((0, "tick", "interval", 1000, *tick) for tick in ticks)]
            return violations(judge_ticks(ledger((0, "ticks read", read_at), *records)))

        self.assertEqual(found((1000, 0), (2000, 0), (5000, 2)), [])
        self.assertEqual(found((1000, 0), (5000, 2)), ["schedule interval: lost ticks"])
        self.assertEqual(found((1000, 0), (1000, 0)), ["schedule interval: repeated ticks"])
        self.assertEqual(found((1000, 0), (3000, 2)), ["schedule interval: repeated ticks"])
        self.assertEqual(found((1000, 0), read_at=60_000), ["schedule interval"])
        self.assertEqual(found(), ["schedule interval"])

    def test_expiry(self) -> None:
        def found(*records: Any) -> list[str]:
            good = [(0, "code added", 0, True), (9, "code expired", 0, 5), (1, "code added", 1, False), (1, "code sent", 1)]
            return violations(judge_expiry(ledger(*good, *records)))

        self.assertEqual(found(), [])
        self.assertEqual(found((2, "code added", 2, False)), ["codes: lost"])
        self.assertEqual(found((2, "code added", 2, True), (2, "code sent", 2)), ["codes: worked although expired"])
        self.assertEqual(found((9, "code expired", 1, 5)), ["codes: worked although expired"])
        self.assertEqual(found((2, "code added", 2, False), (9, "code expired", 2, -5)), ["codes: expired early"])
        self.assertEqual(found((9, "code expired", 0, 5)), ["codes: expired twice"])
        self.assertEqual(violations(judge_expiry(ledger())), ["codes"])

    def test_quota(self) -> None:
        def found(*records: Any, uploads: int = 8) -> list[str]:
            accepted = [(0, "uploaded", entry, QUOTA_BYTES // 8) for entry in range(uploads)]
            stored = [(SECONDS, "upload found", entry) for entry in range(uploads)]
            return violations(judge_quota(ledger(*accepted, *stored, *records)))

        refusal = (10, "over quota")
        self.assertEqual(found(refusal), [])
        self.assertEqual(found(), ["team: refusals"])
        self.assertEqual(found(refusal, uploads=9), ["team: accepted"])
        self.assertEqual(found(refusal, uploads=1), ["team: accepted"])
        self.assertEqual(found(refusal, (SECONDS, "upload found", 8)), ["team: lost, or stored although refused"])
        self.assertEqual(found((SECONDS, "over quota")), ["team: others that stopped with it"])

    def test_compaction(self) -> None:
        def found(kept: Iterable[int], seen: int = 200) -> list[str]:
            # The entries 0 to 197 belong to "a", and the last two to "b". The entries 5 and 199 are tombstones.
            changes = [(0, "price set", "a" if entry < 198 else "b", entry, entry in (5, 199)) for entry in range(200)]
            reads = [*((1, "price seen", entry) for entry in range(seen)), *((2, "price found", entry) for entry in kept)]
            return violations(judge_compaction(ledger(*changes, *reads)))

        for kept in ([197], [197, 199], [196, 197, 198, 199]):
            self.assertEqual(found(kept), [])
        self.assertEqual(found(range(6, 200)), ["prices"])
        self.assertEqual(found([5, 197]), ["prices: old tombstones"])
        self.assertEqual(found([196, 199]), ["prices: lost"])
        self.assertEqual(found([197, 198]), ["prices: back after their deletion"])
        self.assertEqual(found([197, 200]), ["prices: stored but not acknowledged"])
        self.assertEqual(found([197], seen=199), ["prices: missed by the group"])

    def test_webhooks(self) -> None:
        first, second, copy = (0, "1-0"), (1, "2-0"), (1, "3-0")

        def found(stored: Any = (first, second), fed: Any = (first, second), receipts: Any = ([0, 1],)) -> list[str]:
            kinds = {"sent": (first, second), "found": stored, "fed": fed}
            records = [(0, f"webhook {kind}", *webhook) for kind, webhooks in kinds.items() for webhook in webhooks]
            return violations(judge_webhooks(ledger(*records, *((0, "receipt", numbers) for numbers in receipts))))

        self.assertEqual(found(), [])
        for stored in ([first], [first, second, copy]):
            self.assertEqual(found(stored, stored), ["webhooks: lost, or stored twice"])
        for fed in ([first], [second, first], [first, first, second]):
            self.assertEqual(found(fed=fed), ["feed: events that differ from the stream"])
        self.assertEqual(found(receipts=[[0], [1]]), ["receipts"])
        self.assertEqual(found(receipts=[[0, 1], [1]]), ["receipts: lost or repeated"])
