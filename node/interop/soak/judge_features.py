"""Judges the upgrade, the results of the Go worker, and the applications of features.py."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator
from itertools import pairwise, zip_longest
from math import inf

from ledger import APPLICATIONS, QUOTA_BYTES, SCHEDULES, Ledger

# The age of a schedule's newest tick at the audit, in addition to its period.
TICK_DELAY_MS_MAX = 30_000
# What half a minute adds to the compacted stream.
UNCOMPACTED_ENTRIES_MAX = 120

# A name, its figures, and whether they are acceptable.
Row = tuple[str, str, bool]


def none_of(name: str, found: Collection[object]) -> Row:
    return name, f"{len(found):,}, such as {list(found)[:5]}" if found else "0", not found


def judge_upgrade(ledger: Ledger) -> Iterator[Row]:
    """The stages are the beginning, the upgrade, the way back, the second upgrade, and its end."""
    stages = [(versions, level) for _, versions, level in ledger.facts["versions"]]
    is_expected = False
    if len(stages) == 5:
        (old, old_level), (new, new_level) = stages[0], stages[-1]
        expected = [(versions, old_level) for versions in (old, new, old, new)]
        is_expected = stages[:-1] == expected and len(old) == len(new) == 1 and old != new and old_level < new_level
    yield "versions (feature level)", " -> ".join(f"{'+'.join(names)} ({level:.0f})" for names, level in stages), is_expected


def judge_bullmq(ledger: Ledger) -> Iterator[Row]:
    # The last release can fail a successful job.
    upgraded_at = max((at for at, *_ in ledger.facts["versions"]), default=0)
    yield none_of("bullmq: failed without a reason", [error for at, error in ledger.facts["bullmq failed"] if at > upgraded_at])


def judge_results(ledger: Ledger) -> Iterator[Row]:
    jobs = ledger.jobs["go"]
    results = Counter(number for _, _, number, _ in ledger.facts["result"])
    # Without a handler that runs twice, no result could be repeated.
    yield "go: results", f"{results.total():,}, after {jobs.repeated:,} repeated handlers", jobs.repeated > 0
    yield none_of("go: lost results", jobs.added.keys() - results.keys())
    yield none_of("go: repeated results", [number for number, count in results.items() if count > 1])


def judge_accounts(ledger: Ledger) -> Iterator[Row]:
    appends: dict[str, list[tuple[float, str]]] = defaultdict(list)
    for at, account, entry in ledger.facts["appended"]:
        appends[account].append((at, entry))
    erased = {account: at for at, account in ledger.facts["erased"]}
    histories, scans = ledger.facts["history"], ledger.facts["scanned"]
    reads = [(began, account, ids) for _, account, ids, began in histories]
    reads += [(at, account, found.get(account, [])) for at, found in scans for account in {*found, *appends}]

    def acknowledged(account: str, until: float) -> list[str]:
        return [entry for at, entry in appends[account] if at <= until]

    wrong = {account for at, account, ids in reads if account not in erased and ids != acknowledged(account, at)}
    yield "accounts", f"{len(ledger.facts['appended']):,} appends, {len(histories):,} histories", bool(histories and scans)
    yield none_of("accounts: with a wrong history", wrong)
    afterwards = [ids for at, account, ids in reads if at > erased.get(account, inf)]
    entries = sum(len(appends[account]) for account in erased)
    yield "erasure", f"{entries} entries, {len(afterwards):,} later reads", bool(entries and afterwards)
    yield none_of("erasure: entries that were read later", {entry for ids in afterwards for entry in ids})


def judge_ticks(ledger: Ledger) -> Iterator[Row]:
    read_at = max((ms for _, ms in ledger.facts["ticks read"]), default=inf)
    for name in SCHEDULES:
        ticks = [tick for _, schedule, *tick in ledger.facts["tick"] if schedule == name]
        is_running = any(read_at - planned <= period + TICK_DELAY_MS_MAX for period, planned, _ in ticks)
        yield f"schedule {name}", f"{len(ticks):,} entries, {sum(missed for *_, missed in ticks):,} missed ticks", is_running
        # An entry stands for its own tick and the missed ones, so it begins where the entry before it has ended.
        gaps = [(planned, planned - (missed + 1) * period - last) for (_, last, _), (period, planned, missed) in pairwise(ticks)]
        yield none_of(f"schedule {name}: lost ticks", [planned for planned, gap in gaps if gap > 0])
        yield none_of(f"schedule {name}: repeated ticks", [planned for planned, gap in gaps if gap < 0])


def judge_expiry(ledger: Ledger) -> Iterator[Row]:
    added = {number: is_overdue for _, number, is_overdue in ledger.facts["code added"]}
    sent = {number for _, number in ledger.facts["code sent"]}
    letters = ledger.facts["code expired"]
    expired = Counter(number for _, number, _ in letters)
    yield "codes", f"{len(sent):,} worked, {len(expired):,} expired", bool(sent and expired)
    yield none_of("codes: lost", added.keys() - sent - expired.keys())
    yield none_of("codes: worked although expired", {number for number in sent if added.get(number) or number in expired})
    yield none_of("codes: expired early", [number for _, number, ms_after_deadline in letters if ms_after_deadline < 0])
    yield none_of("codes: expired twice", [number for number, count in expired.items() if count > 1])


def judge_quota(ledger: Ledger) -> Iterator[Row]:
    uploads = {entry: size for _, entry, size in ledger.facts["uploaded"]}
    refusals = [at for at, *_ in ledger.facts["over quota"]]
    used = sum(uploads.values())
    # The last write may exceed the quota, and the stream itself counts too.
    is_at_quota = QUOTA_BYTES / 2 < used < QUOTA_BYTES + max(uploads.values(), default=0)
    yield "team: accepted", f"{used:,} bytes, with a quota of {QUOTA_BYTES:,}", is_at_quota
    yield "team: refusals", f"{len(refusals):,}", bool(refusals)
    found = {entry for _, entry in ledger.facts["upload found"]}
    yield none_of("team: lost, or stored although refused", uploads.keys() ^ found)
    since = min(refusals, default=0)
    stopped = [name for name in APPLICATIONS if max(ledger.jobs[name].added.values(), default=0) <= since]
    yield none_of("team: others that stopped with it", stopped)


def judge_compaction(ledger: Ledger) -> Iterator[Row]:
    changes = ledger.facts["price set"]
    acknowledged = {entry for _, _, entry, _ in changes}
    found = {entry for _, entry in ledger.facts["price found"]}
    last = {product: (entry, is_deleted) for _, product, entry, is_deleted in changes}
    is_compacted = 0 < len(found) <= len(last) + UNCOMPACTED_ENTRIES_MAX
    yield "prices", f"{len(changes):,} changes, {len(found):,} entries left", is_compacted
    yield none_of("prices: lost", {entry for entry, is_deleted in last.values() if not is_deleted} - found)
    # A reader would take an earlier price for the present one.
    without_tombstone = {product for product, (entry, is_deleted) in last.items() if is_deleted and entry not in found}
    revived = {product for _, product, entry, _ in changes if product in without_tombstone and entry in found}
    yield none_of("prices: back after their deletion", revived)
    old = changes[:-UNCOMPACTED_ENTRIES_MAX]
    yield none_of("prices: old tombstones", [entry for _, _, entry, is_deleted in old if is_deleted and entry in found])
    yield none_of("prices: stored but not acknowledged", found - acknowledged)
    yield none_of("prices: missed by the group", acknowledged - {entry for _, entry in ledger.facts["price seen"]})


def judge_webhooks(ledger: Ledger) -> Iterator[Row]:
    def webhooks(kind: str) -> list[tuple[int, str]]:
        return [(number, entry) for _, number, entry in ledger.facts[f"webhook {kind}"]]

    sent, stored, fed = webhooks("sent"), webhooks("found"), webhooks("fed")
    yield "webhooks", f"{len(sent):,} acknowledged", bool(sent)
    yield none_of("webhooks: lost, or stored twice", set(sent) ^ set(stored))
    differences = [place for place, (entry, event) in enumerate(zip_longest(stored, fed)) if entry != event]
    yield none_of("feed: events that differ from the stream", differences)
    receipts = [numbers for _, numbers in ledger.facts["receipt"]]
    counts = Counter(number for numbers in receipts for number in numbers)
    largest = max(map(len, receipts), default=0)
    yield "receipts", f"{len(receipts):,}, for up to {largest} webhooks each", largest > 1
    yield none_of("receipts: lost or repeated", [number for number, _ in sent if counts[number] != 1])


def judge_features(ledger: Ledger) -> Iterator[Row]:
    yield from judge_upgrade(ledger)
    yield from judge_bullmq(ledger)
    for judge in (judge_results, judge_accounts, judge_ticks, judge_expiry, judge_quota, judge_compaction, judge_webhooks):
        yield from judge(ledger)
