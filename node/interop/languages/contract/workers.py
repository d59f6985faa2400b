"""The rows of docs/reference/workers.md. A row may return a measurement for the table."""

import itertools
import re
import secrets
import time
import urllib.request

from launcher import HOST
from servers import Nodes, TlsNode
from support import check, wait_for
from trial import NotApplicable, equal


def names(prefix, count):
    return [f"{prefix}{n}" for n in range(count)]


def rate(worker, begin, end):
    """Jobs per second. A job that overlaps the period counts in part, so a short period is not rounded to whole jobs."""
    spans = [(start.time, worker.ends[start.name]) for start in list(worker.starts) if start.time < end]
    jobs = sum(max(0, min(last, end) - max(first, begin)) / (last - first) for first, last in spans if first < last)
    return jobs / (end - begin)


def killed(trial):
    """a worker is killed: the other keeps its rate"""
    # Each job of the command line costs several processes.
    held, concurrency = (names("held", 25), 5) if trial.client == "cli" else (names("held", 100), 20)
    gate = trial.file("gate")
    trial.create_group(lease=8)
    trial.add(*(f"{name} wait={gate} sleep=1" for name in held))
    victim = trial.work(concurrency=len(held))
    victim.wait_for_starts(len(held))
    survivor = trial.work(concurrency, prefetch=concurrency)
    trial.team.together("all hold their jobs", lambda: None)
    trial.add(*(f"{name} sleep=1" for name in names("new", 40 * concurrency)))
    survivor.wait_for_starts(2 * concurrency)
    trial.team.together("all run", lambda: None)

    victim.process.kill()
    victim.finish()
    gate.touch()
    killed_at = time.monotonic()
    survivor.wait_for_ends(*held, seconds=40)
    survivor.wait_for_ends(*[start.name for start in list(survivor.starts)])
    equal([pair for pair in survivor.deliveries if pair[0] in held], sorted((name, 2) for name in held), "the deliveries")
    returned_at = min(start.time for start in survivor.starts if start.name in held)
    ratio = rate(survivor, returned_at, max(survivor.ends[name] for name in held)) / rate(survivor, killed_at, returned_at)
    check(ratio >= 0.8, f"the rate has fallen to {ratio:.2f} of that before the leases ended")
    return f"{ratio:.2f}"


def poison(trial):
    """an entry crashes workers: only it is a dead letter"""
    trial.create_group(lease=4, deliveries=4)
    trial.add("before sleep=2", "poison sleep=1 crash", "after sleep=2")
    workers = [trial.work(concurrency=3)]

    def is_settled():
        if workers[-1].process.poll() is not None:
            workers.append(trial.work(concurrency=3))
        return trial.is_settled()

    wait_for("the last settlement", is_settled, 120)
    equal(trial.dead_letters(), [("poison", "lease expired")], "the dead letters")
    equal({name for worker in workers for name in worker.ends}, {"before", "after"}, "the finished jobs")


def breaker(trial):
    """one crash leaves the breaker closed"""
    jobs, gate = names("job", 6), trial.file("gate")
    trial.create_group(lease=5, options=["BREAKER", 2, 600_000])
    victim = trial.work(concurrency=len(jobs))
    # Each entry arrives in a read of its own, and its lease ends at another time.
    for count, name in enumerate(jobs, 1):
        trial.add(f"{name} wait={gate}")
        victim.wait_for_starts(count)
    victim.process.kill()
    wait_for("the end of the leases", lambda: trial.policy()["in-flight"] == 0)
    policy = trial.policy()
    equal((policy["leases-expired"], policy["circuit-open"]), (len(jobs), 0), "the expired leases and the open breakers")


def deployment(trial):
    """a deployment, with a repeated signal"""
    short, long = trial.file("short"), trial.file("long")
    # No lease ends during the trial, so each entry that returns was released.
    trial.create_group(lease=600)
    trial.add(f"short wait={short}", *(f"{name} wait={long}" for name in ("long", "waiting1", "waiting2")))
    grace = 6
    old = trial.work(concurrency=2, prefetch=2, grace=grace)
    old.wait_for_starts(2)
    stopped_at = time.monotonic()
    old.process.terminate()
    # Two signals without a pause would arrive as one.
    time.sleep(0.2)
    old.process.terminate()
    old.wait_for("the release of the waiting entries", lambda: trial.policy()["in-flight"] == 2, grace - 2)
    time.sleep(max(0, stopped_at + 2 - time.monotonic()))
    short.touch()
    old.wait_for("the acknowledgement of the short job", lambda: trial.policy()["in-flight"] < 2)
    if trial.client == "cli":
        old.process.terminate()
        old.finish()
    else:
        old.succeed()
        check(time.monotonic() - stopped_at >= grace, "the worker has not waited for its grace time")
    equal((old.deliveries, list(old.ends)), ([("long", 1), ("short", 1)], ["short"]), "the started and the finished jobs")
    equal((trial.policy()["in-flight"], trial.consumers()), (0, []), "the entries in flight and the consumers")

    # A suspect would keep the others from starting.
    new = trial.work(concurrency=3)
    new.wait_for_starts(3)
    equal(new.deliveries, [("long", 1), ("waiting1", 1), ("waiting2", 1)], "the deliveries to the next worker")
    long.touch()
    trial.expect_success(new)
    new.process.terminate()
    new.succeed()
    equal(trial.consumers(), [], "the consumers")


def time_limit(trial):
    """a handler hangs, with a time limit"""
    trial.create_group(lease=600, deliveries=2)
    trial.add(f"hung wait={trial.file('never')}", "next")
    worker = trial.work(prefetch=1, limit=3)
    worker.wait_for("the last settlement", trial.is_settled)
    worker.wait_for_ends("next")
    equal(worker.deliveries, [("hung", 1), ("hung", 2), ("next", 1)], "the deliveries")
    [(name, reason)] = trial.dead_letters()
    check(name == "hung" and re.search("(?i)time", reason), f"the dead letter is {name}, because of {reason!r}")
    check(worker.starts[1].time - worker.starts[0].time > 2, "the handler was ended before its time limit")


def cancelled(trial):
    """a running job is cancelled"""
    # No extension is due during the trial.
    trial.create_group(lease=600, options=["ORDERBY", "key"])
    results = f"{trial.stream}:results"
    trial.add(f"victim watch store={results}", "next", key="a")
    worker = trial.work()
    worker.wait_for_starts(1)
    [(victim, _), _] = trial.redis.xrange(trial.stream)
    cancelled_at = time.monotonic()
    trial.redis.execute_command("XDELEX", trial.stream, "DELREF", "IDS", 1, victim)

    def told():
        # The command line kills its command.
        lines = worker.errors if trial.client == "cli" else worker.output
        return [line.time for line in list(lines) if re.search("told victim|its command is killed", line.text)]

    seconds = worker.wait_for("the notice", told, 20)[0] - cancelled_at
    check(seconds < 3, f"the handler was told after {seconds:.1f} s")
    worker.wait_for_ends("next")
    trial.expect_success(worker)
    worker.process.terminate()
    worker.succeed()
    equal((worker.deliveries, trial.redis.xlen(results)), ([("next", 1), ("victim", 1)], 0), "the deliveries and the results")
    return f"{seconds:.1f} s"


def hang(trial):
    """a handler hangs, without a limit: nothing waits; report, explain, metric"""
    lease = 6
    trial.create_group(lease)
    trial.add(f"hung wait={trial.file('never')}", "behind")
    hung = trial.work(prefetch=1)
    hung.wait_for_starts(1)
    [consumer] = trial.consumers()
    other = trial.work()
    other.wait_for_ends("behind", seconds=25)
    equal(other.deliveries, [("behind", 1)], "the deliveries to the other worker")

    time.sleep(max(0, hung.starts[0].time + lease + 31 - time.monotonic()))
    report = trial.cli("report", f"--prefix={trial.stream}")
    check(re.search(rf"(?m)^(?=.*{trial.stream}).*\bbehind\b", report), f"the group is not behind: {report}")
    explanation = trial.cli("explain", trial.stream, "billing")
    check(consumer in explanation and "hangs" in explanation, f"explain does not name {consumer}: {explanation}")

    def age():
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(metrics, timeout=30) as page:
            text = page.read().decode()
        found = re.search(rf'(?m)^millstream_group_oldest_pending_seconds{{.*"{trial.stream}".*}} (\S+)', text)
        return float(found[1]) if found else 0

    metrics = f"http://{HOST}:{trial.nodes.http_ports[1]}/metrics"
    wait_for("the age in the metric", lambda: age() >= lease + 30, 20)
    equal((hung.deliveries, other.deliveries), ([("hung", 1)], [("behind", 1)]), "the deliveries")


def window(trial):
    """a slow job after fast ones: the grown window is returned"""
    if trial.client in ("cli", "stubs"):
        raise NotApplicable("the command line and stubs do not prefetch")
    fast, behind, gate = names("fast", 500), names("behind", 100), trial.file("gate")
    trial.create_group(lease=600)
    trial.add(*fast)
    worker = trial.work(DEFAULT_WINDOW="1")
    trial.expect_success(worker)
    trial.team.together("all are idle", lambda: None)
    trial.add(f"slow wait={gate}", *behind)
    worker.wait_for_starts(len(fast) + 1)
    # The read that waited may have begun with one free place. The next one fills the window, and released entries stay pending.
    worker.wait_for("the entries of a grown window", lambda: trial.redis.xpending(trial.stream, "billing")["pending"] > 2)
    worker.wait_for("the release of the waiting entries", lambda: trial.policy()["in-flight"] <= 2)
    seconds = time.monotonic() - worker.starts[-1].time
    # After 2 s, a worker returns them in any case.
    check(seconds < 1.8, f"the entries have waited for {seconds:.1f} s")
    gate.touch()
    worker.wait_for_ends(*behind)
    equal([start[1:3] for start in worker.starts], [(name, 1) for name in (*fast, "slow", *behind)], "the ordered deliveries")
    return f"{seconds:.1f} s"


def blocked(trial):
    """a handler blocks the event loop"""
    if trial.client != "node":
        raise NotApplicable("the rule is about the event loop of Node.js")
    jobs = names("job", 4)
    trial.create_group(lease=10)
    trial.add(*(f"{name} block=6" for name in jobs))
    worker = trial.work(prefetch=1)
    worker.wait_for("the last settlement", trial.is_settled, 90)
    equal(worker.deliveries, [(name, 1) for name in jobs], "the deliveries")


def outage(trial):
    """an outage longer than the lease"""
    trial.nodes = nodes = trial.team.once("nodes", lambda: Nodes(trial.team.stack, trial.team.folder, 3))
    lease, jobs, during, after = 6, names("job", 6), trial.file("during"), trial.file("after")
    trial.create_group(lease, deliveries=5)
    trial.add(*(f"{name} wait={during}" for name in jobs))
    worker = trial.work(concurrency=len(jobs))
    worker.wait_for_starts(len(jobs))
    trial.team.together("down", lambda: nodes.kill(2, 3))
    during.touch()
    worker.wait_for_ends(*jobs)
    # The jobs that run again must all run at the same time, as none of them can end.
    during.unlink()
    time.sleep(2 * lease)
    trial.team.together("up", lambda: nodes.start(2, 3))
    trial.add(*(f"{name} wait={after}" for name in names("new", len(jobs))))
    worker.wait_for("all handlers to be busy again", lambda: len(worker.starts) >= 2 * len(jobs), 30)
    during.touch()
    after.touch()
    trial.expect_success(worker)


def certificates(trial):
    """no connection: reports, renewed certificates, final error"""
    trial.nodes = node = trial.team.once("node", lambda: TlsNode(trial.team.stack, trial.team.folder))
    ca, cause = trial.file("ca.pem"), "(?i)certificate|UnknownIssuer"
    ca.write_text(node.ca("old"))
    trial.create_group(lease=30)
    trial.add("before")
    worker = trial.work(MILLSTREAM_TLS_CA=str(ca))
    trial.expect_success(worker)
    trial.team.together("replace", node.replace_ca)
    replaced_at = time.monotonic()
    trial.add("after")

    def reports():
        return [replaced_at, *(line.time for line in worker.errors if re.search(cause, line.text))]

    # A call of a stub with the service config waits for a connection, and its error names only the deadline.
    if trial.client != "stubs":
        producer = trial.run("send", 1, 1, 4, MILLSTREAM_TLS_CA=str(ca))
        check(producer.finish() != 0 and re.search(cause, producer.stderr), f"the final error is: {producer.stderr}")
    worker.wait_for("repeated reports of the cause", lambda: len(times := reports()) > 2 and times[-1] - times[1] > 3, 40)
    pause = max(later - earlier for earlier, later in itertools.pairwise(reports()))
    check(pause < 15, f"the worker has not reported the cause for {pause:.0f} s")
    renewed = trial.file("renewed.pem")
    renewed.write_text(node.ca("new"))
    renewed.replace(ca)
    trial.expect_success(worker)
    worker.wait_for_starts(2)
    equal(worker.deliveries, [("after", 1), ("before", 1)], "the deliveries")


def full(trial):
    """a result's stream is full"""
    if trial.client == "cli":
        raise NotApplicable("a command stores no result with the acknowledgement; it can repeat `millstream append` in a loop")
    results = f"{trial.stream}:results"
    trial.redis.xadd(results, {"job": "earlier"})
    trial.cli("capacity", results, "--maxlen=1")
    trial.create_group(lease=5, deliveries=1)
    trial.add(f"job store={results}")
    worker = trial.work()
    worker.wait_for_starts(1)
    # Longer than the lease, the time limit of a call, and the retries of the service config.
    time.sleep(15)
    check(not trial.is_settled(), f"the entry has not waited; the dead letters are {trial.dead_letters()}")
    trial.redis.xtrim(results, maxlen=0, approximate=False)
    trial.expect_success(worker)
    equal([fields for _, fields in trial.redis.xrange(results)], [{"job": "job"}], "the results")


def dependency(trial):
    """a dependency is down for 2 s, and the policy names no backoff"""
    jobs, service = names("job", 3), trial.file("service")
    trial.redis.xgroup_create(trial.stream, "billing", "0", mkstream=True)
    trial.run("policy").succeed()
    trial.redis.execute_command("XGROUP", "POLICY", trial.stream, "billing", "UPDATE", "LEASE", 30_000)
    trial.add(*(f"{name} need={service}" for name in jobs))
    worker = trial.work(concurrency=len(jobs))
    worker.wait_for("the failures", lambda: trial.policy()["failed"] >= len(jobs))
    time.sleep(2)
    service.touch()
    trial.expect_success(worker)
    worker.wait_for_ends(*jobs)


def shortened_lease(trial):
    """the lease is shortened"""
    lease, gate = 5, trial.file("gate")
    trial.create_group(lease=600)
    trial.add(f"job wait={gate}")
    worker = trial.work(concurrency=2)
    worker.wait_for_starts(1)
    # Counted from the delivery, the new lease is over before it is set.
    time.sleep(lease + 1)
    trial.set_policy("UPDATE", "LEASE", lease * 1000)
    time.sleep(2 * lease + 1)
    gate.touch()
    trial.expect_success(worker)
    equal((worker.deliveries, trial.policy()["leases-expired"]), ([("job", 1)], 0), "the deliveries and the expired leases")


def permission(trial):
    """the user lacks a permission"""
    trial.create_group(lease=600)
    for command in ("xack", "xfail", "xextend"):
        user, password = f"{trial.client}-without-{command}", secrets.token_hex(16)
        trial.redis.execute_command("ACL", "SETUSER", user, "on", f">{password}", "~*", "+@all", f"-{command}")
        trial.add("succeeds", f"fails need={trial.file('never')}")
        worker = trial.work(concurrency=2, MILLSTREAM_USER=user, MILLSTREAM_PASSWORD=password)
        check(worker.finish() != 0 and command in worker.stderr.lower(), f"the error without {command} is: {worker.stderr}")
    # Without `extends_leases`, the server does not know in advance which permissions a worker needs.
    if trial.client == "stubs":
        return "at first use"
    equal(trial.redis.xinfo_groups(trial.stream)[0]["lag"], 6, "the entries that were not delivered")
