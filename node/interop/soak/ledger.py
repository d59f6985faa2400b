"""What the applications have seen, from the records of shared.mjs. All times are seconds of `time.monotonic`."""

import json
from collections import defaultdict
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

QUEUES = ("jobs", "bullmq", "go")
APPLICATIONS = (*QUEUES, "events")
ERASED_ACCOUNT = "closed"
SCHEDULES = ("interval", "cron")
QUOTA_BYTES = 32_000


@dataclass
class Jobs:
    """The jobs of one application, by their numbers."""

    # The times of the first attempt to add a job, of its acknowledgement, and of its first completion.
    began: dict[int, float] = field(default_factory=dict)
    added: dict[int, float] = field(default_factory=dict)
    done: dict[int, float] = field(default_factory=dict)
    ids: dict[int, str] = field(default_factory=dict)
    # Sent again without a key, after an attempt with an unknown outcome.
    unknown: set[int] = field(default_factory=set)
    stored_twice: set[int] = field(default_factory=set)
    damaged: set[int] = field(default_factory=set)
    repeated: int = 0

    def unfinished(self) -> set[int]:
        return self.added.keys() - self.done.keys()


class Ledger:
    def __init__(self) -> None:
        self.jobs: dict[str, Jobs] = defaultdict(Jobs)
        self.errors: list[tuple[float, str, str]] = []
        # The time and the duration of each probe of the machine.
        self.probes: list[tuple[float, float]] = []
        self.left: dict[str, int] = {}
        # The time and the details of all other records, by their kind.
        self.facts: dict[str, list[tuple[Any, ...]]] = defaultdict(list)
        self._offset = 0

    def read(self, folder: Path) -> "Ledger":
        """Adds the complete lines since the last call."""
        with (folder / "applications.jsonl").open("rb") as file:
            file.seek(self._offset)
            while (line := file.readline()).endswith(b"\n"):
                self._offset += len(line)
                self.add(*json.loads(line))
        return self

    def add(self, at: float, *record: Any) -> None:
        match record:
            case "added", name, number, began:
                self.jobs[name].began[number], self.jobs[name].added[number] = began, at
            case "done", name, number, entry:
                jobs = self.jobs[name]
                jobs.repeated += number in jobs.done
                jobs.done.setdefault(number, at)
                if jobs.ids.setdefault(number, entry) != entry:
                    jobs.stored_twice.add(number)
            case "unknown", name, number:
                self.jobs[name].unknown.add(number)
            case "damaged", name, number, _:
                self.jobs[name].damaged.add(number)
            case "error", name, text:
                self.errors.append((at, name, text))
            case "probe", began:
                self.probes.append((began, at - began))
            case "left", counts:
                self.left = counts
            case kind, *details:
                self.facts[kind].append((at, *details))
