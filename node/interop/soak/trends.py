"""Compares the resources and the latencies of the thirds of a period."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from math import nan
from typing import Any

from ledger import QUEUES, Ledger

# The unit, and the noise as a factor and a summand. Memory and files grow in steps of several MiB, and clients change their node.
RESOURCES = {"memory": (" in MiB", 1.1, 16), "disk": (" in MiB", 1.1, 16), "descriptors": ("", 1, 8)}
# The same for quantiles of the latency in ms.
LATENCIES = {0.5: (1.5, 1), 0.99: (2, 10)}
# The probe shares the disk with the nodes, so it excuses only this factor.
SLOWDOWN_MAX = 2
# A node keeps freed memory for 10 s.
CALM_SECONDS = 20
SLICE_SECONDS = 20

# Times with their values.
Series = Iterable[tuple[float, float]]


@dataclass
class Periods:
    start: float
    end: float
    disturbed: list[tuple[float, float]]

    def thirds(self, series: Series) -> Iterator[list[list[float]]]:
        """The undisturbed values of each third, in slices of time."""
        slices = defaultdict(list)
        for at, value in series:
            slices[at - at % SLICE_SECONDS].append(value)
        calm = [at for at in slices if not any(start - SLICE_SECONDS < at < end + CALM_SECONDS for start, end in self.disturbed)]
        third = (self.end - self.start) / 3
        for start in (self.start, self.start + third, self.end - third):
            yield [slices[at] for at in calm if start <= at <= start + third - SLICE_SECONDS]

    def levels(self, series: Series, in_slice: float = 0.5, of_slices: float = 0.5) -> list[float]:
        """For each third, a quantile of the quantiles of their slices."""
        return [quantile([quantile(values, in_slice) for values in slices], of_slices) for slices in self.thirds(series)]


def quantile(values: list[float], share: float) -> float:
    """Without values, the result fails each comparison."""
    return sorted(values)[int(share * len(values))] if values else nan


def compare(name: str, levels: list[float], bound: float) -> tuple[str, str, bool]:
    return name, " -> ".join(f"{level:.1f}" for level in levels) + f", at most {bound:.1f}", levels[-1] <= bound


def judge_resources(samples: list[Any], periods: Periods) -> Iterator[tuple[str, str, bool]]:
    def series(node: str, resource: str) -> Series:
        return ((sample["at"], sample["nodes"][node][resource]) for sample in samples if node in sample["nodes"])

    for resource, (unit, factor, summand) in RESOURCES.items():
        for site in ("first", "second"):
            levels = {node: periods.levels(series(f"{site}/{node}", resource)) for node in (1, 2, 3)}
            # The middle third is only shown. Memory rises and falls in about two thirds of the period, so it can be a trough.
            for node, (early, *_) in levels.items():
                # Node 3 is restarted and wiped, and may then grow to the level of the others.
                base = max(level for level, *_ in levels.values()) if node == 3 else early
                yield compare(f"{resource} of {site}/{node}{unit}", levels[node], factor * base + summand)


def judge_latencies(ledger: Ledger, periods: Periods) -> Iterator[tuple[str, str, bool]]:
    """From the call of the producer to the handler.

    Other work on the machine slows some slices, whereas a trend slows all. So the lower quartile of the slices counts. If the
    probe, which does not use Millstream, has become slower by the same measure, the bound rises in proportion.
    """
    for share, (factor, summand) in LATENCIES.items():
        before, _, after = periods.levels(((at, 1000 * seconds) for at, seconds in ledger.probes), share, 0.25)
        yield f"p{100 * share:.0f} of the machine's probe in ms", f"{before:.1f} -> {after:.1f}", before + after > 0
        slowdown = min(SLOWDOWN_MAX, max(1, after / before))
        for name in QUEUES:
            jobs = ledger.jobs[name]
            # One job in 100 fails on purpose, and waits for its backoff.
            series = ((at, 1000 * (jobs.done[job] - at)) for job, at in jobs.began.items() if job % 100 and job in jobs.done)
            levels = periods.levels(series, share, 0.25)
            yield compare(f"p{100 * share:.0f} of {name} in ms", levels, factor * levels[0] * slowdown + summand)
