"""Shows that each check of `millstream dev chaos` fails with a planted bug of node/streams/src/mutants.rs."""

import json
import os
from dataclasses import dataclass, field
from unittest import mock

from case import Case, step

# Real processes do not repeat their timing, so a run can miss the moment in which a bug shows.
ATTEMPTS = 5


@dataclass
class Bug:
    name: str
    # Empty: three seconds without faults.
    scenario: str = ""
    # Of the nodes.
    variables: dict[str, str] = field(default_factory=dict)


CHECKPOINTS = {"MILLSTREAM_CHECKPOINT_ENTRIES": "50"}
BUGS = {
    "acknowledged appends stay": Bug("AckBeforeQuorum", step(0, "kill", "follower,follower", 1) + step(0.7, "kill", "leader", 4)),
    "nothing is invented": Bug("DedupOff", step(0, "partition", "all", 5, other="clients", one_way=True)),
    # The calls reach their deadlines. With one follower back, only the old leader can win, and it commits their entries.
    "errors tell the truth": Bug("TimeoutMeansNothing", step(0, "kill", "follower", 15) + step(0.5, "kill", "follower", 12)),
    "reads follow the order": Bug("StaleReads", step(0, "slow", "follower", 3) + step(3, "isolate", "leader", 3)),
    "batches are whole": Bug("RefusedBatchKept"),
    "new entries are delivered once": Bug("DeliversTwice"),
    "claims wait": Bug("ClaimIgnoresIdle"),
    "acknowledged entries rest": Bug("AckCountsTwice"),
    "deliveries are complete": Bug("PositionSkips"),
    "endings agree": Bug("GroupPositionNotStored", variables={"MILLSTREAM_CHECKPOINT_ENTRIES": "1"}),
    "replicas agree": Bug("NodeLocalTime"),
    "no node stops without a reason": Bug("CheckpointLosesRow", variables=CHECKPOINTS),
    "service returns": Bug("CheckpointLosesRow", variables=CHECKPOINTS),
}


def find(case, check):
    """Returns the report of a run in which the check has failed."""
    bug = BUGS[check]
    outcomes = []
    for seed in range(1, ATTEMPTS + 1):
        with mock.patch("dev.CLI", [os.environ["SIMULATOR_CLI"], "--output=json"]):
            done = case.chaos(bug.scenario, "--for=3s", f"--seed={seed}", MILLSTREAM_MUTANT=bug.name, **bug.variables)
        report = json.loads(done.stdout or "{}")
        failed = [result["name"] for result in report.get("checks", []) if result["failure"]]
        if check in failed:
            case.assert_exit(done, 1)
            case.assertFalse(report["passed"])
            return report
        outcomes.append(failed if report else done.stderr)
    case.fail(f"`{check}` has not found {bug.name}. Has the node the feature `mutants`? Other failures: {outcomes}")


class PlantedBugs(Case):
    def test_each_check_has_a_bug_and_passes_without_it(self):
        for scenario, variables in {(bug.scenario, tuple(bug.variables.items())) for bug in BUGS.values()}:
            with self.subTest(scenario=scenario, variables=variables):
                done = self.chaos(scenario, "--for=3s", "--seed=1", **dict(variables))
                self.assert_exit(done, 0)
                self.assertCountEqual([check["name"] for check in json.loads(done.stdout)["checks"]], BUGS)


def add_test(check):
    def test(self):
        find(self, check)

    setattr(PlantedBugs, f"test_{check.replace(' ', '_')}", test)


for name in BUGS:
    add_test(name)
