"""Compares the names, types and labels of the metrics of running nodes with a baseline: `metrics.py BASELINE PROGRAMS`."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

import baseline
from nodes import Node, programs_in, wait_until

# The values of these labels depend on the data or the build. Queries select the values of all others by name.
VARIABLE_LABELS = {"stream", "group", "member", "version", "prefix", "user", "schedule"}
# These metrics have samples only after an answer of another member or of the archive.
LATE_ON_LEADER = {"member_lag_entries", "member_answers", "feature_level", "failures_tolerated", "archive_lag_seconds"}
# These need a survey of all streams.
LATE_ON_LEADER |= {"group_last_trimmed_unread_seconds", "stream_waiting_for_group_entries", "group_last_dead_letter_seconds"}
LATE_ON_LEADER |= {"quota_used", "schedule_skipped_ticks"}
LATE_ON_STANDBY = {"standby_source_stale"}
TYPE = re.compile(r"^# TYPE (\w+) (\w+)$", re.MULTILINE)
SAMPLE = re.compile(r"^(\w+)(?:\{(.*)\})? ", re.MULTILINE)


def facts(page: str) -> Iterator[str]:
    """The facts about a page in the text format of Prometheus."""
    yield from (f"{name}: {kind}" for name, kind in TYPE.findall(page))
    for name, labels in SAMPLE.findall(page):
        yield name
        for label, value in re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', labels):
            yield f"{name}: label {label}" + ("" if label in VARIABLE_LABELS else f" = {value}")


def without_samples(page: str) -> set[str]:
    """The metrics whose labels the page does not show, without their prefix."""
    sampled = {name for name, _ in SAMPLE.findall(page)}
    return {name.removeprefix("millstream_") for name, _ in TYPE.findall(page) if not {name, f"{name}_count"} & sampled}


def scrape(node: Node, late: set[str]) -> str:
    """A page with samples of those of the late metrics that exist."""
    page = ""

    def is_complete() -> bool:
        nonlocal page
        page = node.get("/metrics") or ""
        return bool(page) and not late & without_samples(page)

    wait_until(f"samples of {', '.join(sorted(late))}", is_complete)
    return page


def pages(build: Path) -> str:
    """The pages of a leader and a standby, which together have a sample of every metric."""
    with programs_in(build) as programs:
        archive = programs.folder / "archive"
        archive.mkdir()
        programs.run("millstream certs tls --hosts=127.0.0.1")
        programs.environment["MILLSTREAM_TLS_CA"] = "tls/ca.pem"
        tls = "--tls-cert=tls/127.0.0.1.pem --tls-key=tls/127.0.0.1-key.pem"
        leader = programs.start("leader", f"{tls} --archive={archive}")
        learner = programs.start("learner", f"{tls} --archive={archive} --node-id=2 --join")
        programs.use(leader)
        # Only the dead letters after a node's first survey count as new.
        wait_until("a ready node", lambda: bool(leader.get("/readyz")))
        scrape(leader, set())
        for line in [
            "append orders item=book",
            "range orders",
            "capacity orders --maxlen=100",
            "quota set orders --max-keys=10 --max-bytes=1GiB --max-memory=1GiB",
            "group create orders billing 0",
            "policy set orders billing --lease=1h",
            "read-group billing ada orders=>",
            "schedule add orders --delay=1h item=pen",
            "schedule repeat orders yearly item=calendar --cron=@yearly",
            "group create reports writers 0 --create-stream",
            "schedule repeat reports sales kind=sales --every=1s --no-overlap=writers",
            "append events item=book",
            "group create events audit 0",
            "trim events --maxlen=0",
            "append jobs item=book",
            "group create jobs workers 0",
            "configure jobs --maxlen=0 --references=acked",
            "group destroy jobs workers",
            "append mails item=book --id=1-0",
            "group create mails senders 0",
            "policy set mails senders --lease=1s --max-deliveries=1 --dead-letter-stream=mails-dead",
            "read-group senders ada mails=>",
            f"cluster add 2 {learner.peer}",
        ]:
            programs.run(f"millstream {line}")
        wait_until("a base in the archive", lambda: any(archive.glob("*/base/*-1")))
        standby = programs.start("standby", f"{tls} --standby-of={archive}")
        return scrape(leader, LATE_ON_LEADER) + scrape(standby, LATE_ON_STANDBY)


def describe(inputs: list[Path]) -> set[str]:
    """The facts about the nodes of a build."""
    text = pages(*inputs)
    for name in sorted(without_samples(text)):
        print(f"warning: the labels of {name} are unknown; give it a sample in .ci/checks/metrics.py")
    return set(facts(text))


if __name__ == "__main__":
    sys.exit(baseline.main(describe))
