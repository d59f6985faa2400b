#!/usr/bin/env python3
"""Judges a run by its files, and prints its figures: `judge.py FOLDER`."""

import json
import re
import sys
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

import trends
from judge_features import Row, judge_features, none_of
from ledger import APPLICATIONS, QUEUES, Ledger

# A job may wait for its lease of 30 s, and for two of BullMQ's searches for stalled jobs. A second fault can repeat that.
STUCK_SECONDS = 180
# Well below the length of a fault, so that a client fails if it only waits for the repair.
PAUSE_SECONDS_MAX = 30
# Until Prometheus has seen the end of a fault.
ALERT_DELAY_SECONDS = 30
# The shortest wait of most alerts.
SAMPLE_GAP_SECONDS_MAX = 60

# The errors after which the manual tells an application to try again. The group that matches names the kind.
RETRYABLE = re.compile(
    r"^(UnavailableError|OutcomeUnknownError)"
    r"|^ReplyError: (CLUSTERDOWN|TRYAGAIN|LOADING|UNKNOWN|READONLY)\b"
    r"|^Error: (?:\w+ )?(ECONNRESET|ECONNREFUSED|EPIPE|ETIMEDOUT)"
    r"|^Error: (Socket timeout|Command timed out|Connection is closed|All sentinels are unreachable|Client network socket)"
    r"|^(MaxRetriesPerRequestError)"
    # Webhooks and feeds: an unknown outcome, an invitation to try again, or a lost connection.
    r"|^Error: (HTTP 50[04]|HTTP \d+ with Retry-After)|^Error: (feed problem): .*\"unavailable\""
    r"|^TypeError: (fetch failed|terminated)|^(TimeoutError)"
    # A lease has expired, or ioredis has repeated a completion whose reply was lost. The queue retries an unfinished job.
    r"|^Error: (Missing key|Missing lock|could not renew lock) for job|^MillstreamError: .*(lease)"
)
# Redis clients get this error only while the disks are full.
DISK_FULL = re.compile(r"^ReplyError: (OOM)\b")


@dataclass
class Step:
    """A step of plan.py as it happened. It ends when the sites and the applications have recovered."""

    name: str
    start: float
    # The end of the fault itself.
    repaired: float
    end: float
    must_fire: Sequence[str] = ()
    may_fire: Sequence[str] = ()
    alert_window: float = 0
    is_outage: bool = False
    stops_workers: bool = False
    fills_disks: bool = False

    def covers(self, at: float, afterwards: float) -> bool:
        return self.start <= at <= self.end + afterwards

    def explains(self, at: float, alert: str) -> bool:
        return alert in (*self.must_fire, *self.may_fire) and self.covers(at, self.alert_window + ALERT_DELAY_SECONDS)


def exceeds(seconds: float, start: float, end: float, steps: list[Step], needs_workers: bool = True) -> bool:
    """Whether a wait is longer than `seconds`, without its parts in outages."""
    causes = (step for step in steps if step.is_outage or (needs_workers and step.stops_workers))
    outages = (max(0, min(end, step.repaired) - max(start, step.start)) for step in causes)
    return end - start > seconds and end - start - sum(outages) > seconds


def judge_jobs(ledger: Ledger, steps: list[Step]) -> Iterator[Row]:
    for name in APPLICATIONS:
        jobs = ledger.jobs[name]
        faults = {"lost": jobs.unfinished(), "damaged": jobs.damaged, "stored twice": jobs.stored_twice - jobs.unknown}
        yield name, f"{len(jobs.added):,} acknowledged, {jobs.repeated:,} delivered again", bool(jobs.added)
        if name in QUEUES:
            faults["stuck"] = {job for job, at in jobs.added.items() if exceeds(STUCK_SECONDS, at, jobs.done.get(job, at), steps)}
            yield f"{name}: left or given up", str(ledger.left.get(name, "unknown")), ledger.left.get(name) == 0
        for fault, found in faults.items():
            yield none_of(f"{name}: {fault}", found)


def judge_errors(ledger: Ledger, steps: list[Step]) -> Iterator[Row]:
    kinds: Counter[tuple[str, bool]] = Counter()
    for at, name, text in ledger.errors:
        match = RETRYABLE.search(text) if any(step.covers(at, 60) for step in steps) else None
        if not match and any(step.fills_disks and step.covers(at, 0) for step in steps):
            match = DISK_FULL.search(text)
        kind = match[match.lastindex or 0] if match else re.sub(r"\d+", "N", text)[:200]
        kinds[f"{name}: {kind}", bool(match)] += 1
    for (kind, is_retryable), count in sorted(kinds.items()):
        yield kind, f"{count:,}", is_retryable


def judge_full_disks(ledger: Ledger, steps: list[Step]) -> Iterator[Row]:
    for step in (step for step in steps if step.fills_disks):
        refusals = [at for at, _, text in ledger.errors if step.covers(at, 0) and DISK_FULL.search(text)]
        yield "full disks: refusals", f"{len(refusals):,}", bool(refusals)
        jobs = {name: ledger.jobs[name] for name in APPLICATIONS}
        lost = [(name, job) for name, it in jobs.items() for job in it.unfinished() if step.covers(it.added[job], 0)]
        yield none_of("full disks: acknowledged and lost", lost)
        times = {name: (at - step.repaired for at in it.added.values()) for name, it in jobs.items()}
        resumed = {name for name in jobs if any(0 < seconds <= PAUSE_SECONDS_MAX for seconds in times[name])}
        yield none_of("full disks: not resumed in time", jobs.keys() - resumed)


def judge_pauses(ledger: Ledger, steps: list[Step], ended: float) -> Iterator[Row]:
    """The longest times without an acknowledged job, or without a finished one."""
    longest: dict[tuple[str, str], float] = defaultdict(float)
    too_long, between = set(), "between the steps"
    for name in APPLICATIONS:
        jobs = ledger.jobs[name]
        for times in (jobs.added, jobs.done) if name in QUEUES else (jobs.added,):
            for start, end in pairwise(sorted([*(at for at in times.values() if at < ended), ended])):
                # Most jobs follow another one of their batch.
                if end - start > 0.05:
                    during = next((step.name for step in steps if step.covers((start + end) / 2, 0)), between)
                    longest[during, name] = max(longest[during, name], end - start)
                    if exceeds(PAUSE_SECONDS_MAX, start, end, steps, needs_workers=times is jobs.done):
                        too_long.add(during)
    for during, length in [*((step.name, f" in {step.end - step.start:.0f} s") for step in steps), (between, "")]:
        yield during, "".join(f"{longest[during, name]:<7.1f}" for name in APPLICATIONS) + length, during not in too_long


def judge_alerts(samples: list[Any], steps: list[Step], began: float, ended: float) -> Iterator[Row]:
    answered = [sample for sample in samples if "firing" in sample]
    gap = max(end - start for start, end in pairwise([began, *(sample["at"] for sample in answered), ended]))
    yield "longest time without a sample", f"{gap:.0f} s", gap <= SAMPLE_GAP_SECONDS_MAX
    firing = [(sample["at"], alert) for sample in answered for alert in sample["firing"]]
    for step in steps:
        fired = {alert for at, alert in firing if step.explains(at, alert)}
        if fired or step.must_fire:
            yield step.name, f"expected {listed(step.must_fire)}; fired {listed(fired)}", fired.issuperset(step.must_fire)
    false = {alert: at for at, alert in reversed(firing) if not any(step.explains(at, alert) for step in steps)}
    yield "without a cause", listed(f"{alert} at minute {(at - began) / 60:.1f}" for alert, at in false.items()), not false


def listed(names: Iterable[str]) -> str:
    return ", ".join(sorted(names)) or "none"


def report(folder: Path) -> bool:
    """Returns whether the run has passed."""
    run = json.loads((folder / "run.json").read_text())
    samples = [json.loads(line) for line in (folder / "samples.jsonl").read_text().splitlines()]
    ledger, steps = Ledger().read(folder), [Step(**step) for step in run["steps"]]
    began, ended, is_full = run["began"], run.get("load_ended", run["ended"]), run["is_full"]
    # An interrupted run lacks these times, and a short one has no quiet time between its steps.
    start, end, *_ = *run["steady"], ended, ended
    periods = trends.Periods(start, end, [(step.start, step.end) for step in steps if is_full])
    rows = [*trends.judge_resources(samples, periods), *trends.judge_latencies(ledger, periods)]
    panics = [str(log) for log in folder.glob("[fs]*/**/*.log") if b"panicked at" in log.read_bytes()]
    repeated = ledger.jobs["jobs"].repeated
    sections: dict[str, Iterable[Row]] = {
        "Run": [
            ("length", f"{(ended - began) / 60:.1f} minutes, {len(steps)} steps", "load_ended" in run),
            ("logs with a panic", listed(panics), not panics),
            ("jobs of killed workers delivered again", f"{repeated:,}", repeated > 0),
            *(("failed", failure, False) for failure in run["failures"]),
        ],
        "Jobs": judge_jobs(ledger, steps),
        "Upgrade and features": [*judge_features(ledger), *judge_full_disks(ledger, steps)],
        "Errors, which must be retryable and follow a fault": judge_errors(ledger, steps),
        f"Longest pauses in seconds: {', '.join(APPLICATIONS)}": judge_pauses(ledger, steps, ended),
        f"The thirds of the minutes {(start - began) / 60:.0f} to {(end - began) / 60:.0f}": (
            rows if is_full else [(name, f"{figures}; too short to judge", True) for name, figures, _ in rows]
        ),
        "Alerts": judge_alerts(samples, steps, began, ended),
    }
    violations = 0
    for title, section in sections.items():
        print(f"\n{title}")
        for name, figures, is_acceptable in section:
            print(f"  {name:<42} {figures}{'' if is_acceptable else '  <- VIOLATION'}")
            violations += not is_acceptable
    print(f"\n{violations} violations; samples and logs: {folder}")
    return violations == 0


if __name__ == "__main__":
    sys.exit(0 if report(Path(sys.argv[1])) else 1)
