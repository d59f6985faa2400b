"""Each check of the soak passes a good run, and fails a bad one."""

import unittest
from collections.abc import Callable, Iterable
from typing import Any

from judge import Row, Step, judge_alerts, judge_errors, judge_jobs, judge_pauses
from ledger import APPLICATIONS, Ledger
from trends import Periods, judge_latencies, judge_resources

SECONDS = 900
PERIODS = Periods(0, SECONDS, [])
FAULT = Step("fault", 100, 400, 400, must_fire=["first/NodeDown"])
OUTAGE = Step("outage", 100, 400, 400, is_outage=True)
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
    for record in ((SECONDS, "left", {"jobs": 0, "bullmq": 0}), *records):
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
        self.assertEqual(found((9, "left", {"jobs": 0, "bullmq": 1})), ["bullmq: left or given up"])
        self.assertIn("jobs", violations(judge_jobs(Ledger(), [])))

    def test_errors(self) -> None:
        for at, text, count in [
            (200, "ReplyError: CLUSTERDOWN no leader", 0),
            (800, "ReplyError: CLUSTERDOWN no leader", 1),
            (200, "ReplyError: ERR not LOADING", 1),
            (200, "NotFoundError: no such group", 1),
            (200, "Error: Missing key for job 7", 0),
            (800, "Error: Missing key for job 7", 1),
        ]:
            self.assertEqual(len(violations(judge_errors(ledger((at, "error", "bullmq", text)), [FAULT]))), count, text)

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

        self.assertEqual(found(latency=lambda at: 0.01 + at / 10_000), 4)
        self.assertEqual(found(latency=lambda at: 0.01 + at / 30_000, probe=lambda at: 0.001 + at / 300_000), 0)
        self.assertEqual(found(latency=lambda at: 0.01 + at / 100, probe=lambda at: 0.001 + at / 1_000), 4)
        self.assertEqual(found(latency=lambda at: 0.5 if at > 750 else 0.01), 0)
