"""The steps of a run, and the alerts that each of them must and may cause."""

from collections.abc import Callable
from dataclasses import dataclass, field
from signal import SIGKILL, SIGTERM

from actions import Actions

MINUTES = 90
# The trends are judged between the steps at these minutes. The backlog has filled the caches by then. In between, only the nodes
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
    # How long the rules of these alerts look back.
    alert_window: float = 0
    # No application can expect progress during this step.
    is_outage: bool = False
    # Only the producers can expect progress during this step.
    stops_workers: bool = False


def plan(do: Actions, is_full: bool) -> list[Step]:
    # Most alerts wait for a minute. A short run has time for only one such fault.
    long, brief = (100, 15) if is_full else (8, 3)

    def if_full(*alerts: str) -> list[str]:
        return list(alerts) if is_full else []

    down = ["first/NodeDown", "first/MemberDown"]
    trimmed = ["first/UnreadEntriesTrimmed", "second/UnreadEntriesTrimmed"]
    return [
        Step(3, "kill the leader of the last release", lambda: do.lab("kill 1", brief)),
        Step(6, "isolate the leader of the last release", lambda: do.lab("isolate 1", brief)),
        Step(9, "restart the workers", lambda: do.restart_workers(SIGTERM)),
        Step(12, "upgrade", do.upgrade),
        Step(14, "give the applications both sites", lambda: do.applications.redeploy(*do.sites.both), is_outage=True),
        Step(15, "kill all nodes", lambda: do.lab("kill all"), may_fire=["first/NoLeader"], is_outage=True),
        Step(17, "backlog, and kill the workers", lambda: do.backlog(100_000 if is_full else 5_000), stops_workers=True),
        Step(23, "wrong trim and undo", do.undo, trimmed[:1], trimmed, alert_window=900, stops_workers=True),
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
        Step(85, "kill the new leader", lambda: do.kill_at_second_site(long), if_full("second/NodeDown", "second/MemberDown")),
    ]
