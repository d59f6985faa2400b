"""The steps of a run, and the alerts that each of them must and may cause."""

from collections.abc import Callable
from dataclasses import dataclass, field
from math import inf
from signal import SIGKILL, SIGTERM

from actions import Actions
from features import Features
from upgrade import Upgrade

MINUTES = 90
# The trends are judged between the steps at these minutes. The caches are full by then. In between, only the nodes
# with the number 3 are restarted, because a restart hides a leak.
STEADY = (27, 80)


@dataclass
class Step:
    # In a run of MINUTES. A step begins later if the one before it has not ended.
    minute: float
    name: str
    action: Callable[[], None]
    must_fire: list[str] = field(default_factory=list)
    may_fire: list[str] = field(default_factory=list)
    # How long the rules of these alerts look back, or `inf` if their cause stays.
    alert_window: float = 0
    # No application can expect progress during this step.
    is_outage: bool = False
    # Only the producers can expect progress during this step.
    stops_workers: bool = False
    # The cluster must refuse new data during this step.
    fills_disks: bool = False


def plan(do: Actions, upgrade: Upgrade, features: Features, is_full: bool) -> list[Step]:
    # Most alerts wait for a minute. A short run has time for only one such fault.
    long, brief = (100, 15) if is_full else (8, 3)

    def if_full(*alerts: str) -> list[str]:
        return list(alerts) if is_full else []

    def at_both(*alerts: str) -> list[str]:
        return [f"{site}/{alert}" for site in ("first", "second") for alert in alerts]

    down = ["first/NodeDown", "first/MemberDown"]
    trimmed = at_both("UnreadEntriesTrimmed/jobs")
    lasting = at_both("DeadLetters/codes", "DeadLettersWait/codes", "Quota/team:", "StreamFull/team:uploads")
    return [
        Step(2, "kill the leader of the last release", lambda: do.lab("kill 1", brief)),
        Step(4, "isolate the leader of the last release", lambda: do.lab("isolate 1", brief)),
        Step(5, "restart the workers", lambda: do.restart_workers(SIGTERM)),
        # From here on, the steps change the leader more than five times in most quarters of an hour.
        Step(6, "upgrade with a way back", upgrade.back_up_and_begin, may_fire=at_both("FrequentElections"), alert_window=inf),
        Step(9, "kill the leader before the way back", lambda: do.lab("kill 1", brief)),
        Step(10, "go back to the last release", upgrade.go_back),
        Step(12, "upgrade again", upgrade.begin),
        Step(14, "finish the upgrade", upgrade.finish),
        Step(14, "use the new features", features.start, ["first/DeadLetters/codes", "first/Quota/team:"], lasting, inf),
        # Before the backlog, because it replaces the stores and the logs, which would distort the trends.
        Step(15, "erase an account", features.erase),
        Step(16, "kill all nodes", lambda: do.lab("kill all"), may_fire=["first/NoLeader"], is_outage=True),
        Step(17, "backlog, and kill the workers", lambda: do.backlog(100_000 if is_full else 5_000), stops_workers=True),
        Step(23, "wrong trim and undo", do.undo, trimmed[:1], trimmed, alert_window=900, stops_workers=True),
        # 2,400 events are 73 MiB, and a cache takes 64 MiB of new blocks.
        Step(25, "fill the caches", lambda: do.fill_caches(2_400 if is_full else 100)),
        Step(27, "wipe a follower", lambda: do.lab("wipe 3")),
        Step(31, "kill the leader", lambda: do.lab("kill 3", 100 if is_full else 80, leader=3), down),
        Step(36, "withhold the replies to clients", lambda: do.lab("partition 1,2,3 clients --one-way", brief), is_outage=True),
        Step(
            40,
            "kill the object store",
            lambda: do.kill_store(1.3 * long),
            if_full("first/ArchiveBehind", "second/ArchiveBehind"),
            ["second/StandbySourceStale"],
        ),
        Step(45, "kill the workers", lambda: do.restart_workers(SIGKILL)),
        Step(48, "isolate the leader", lambda: do.lab("isolate 1", long), if_full("first/MemberDown")),
        Step(52, "freeze two nodes", lambda: do.lab("freeze 2,3", 0.45 * long), if_full("first/NoLeader"), down, is_outage=True),
        Step(56, "freeze the leader", lambda: do.lab("freeze 1", long), if_full(*down)),
        Step(60, "separate the followers", lambda: do.lab("partition 2 3", long), if_full("first/MemberUnreachable")),
        Step(64, "slow down the leader's network", lambda: do.lab("slow 1", brief)),
        Step(
            68,
            "kill a node of the standby",
            lambda: do.kill_at_second_site(long),
            if_full("second/NodeDown", "second/StandbyNodeMissing"),
        ),
        Step(73, "restart the workers again", lambda: do.restart_workers(SIGTERM)),
        Step(76, "restart the leader", lambda: do.lab("restart 3", leader=3)),
        Step(80, "switch sites", do.switch),
        Step(
            83,
            "fill the disks",
            # Longer than the timeout of a call.
            lambda: do.fill_disks(45 if is_full else 20),
            ["second/WritesRefused"],
            alert_window=60,
            is_outage=True,
            fills_disks=True,
        ),
        Step(86, "kill the new leader", lambda: do.kill_at_second_site(long), if_full("second/NodeDown", "second/MemberDown")),
    ]
