"""Compares the key paths and types in the JSON output of all verbs with a baseline: `json_output.py BASELINE PROGRAMS`.

The commands give optional keys a value. Nothing here waits for a fixed time: a verb whose output depends on background work of
the node is repeated until that work is done.
"""

import shlex
import sys
from pathlib import Path

import baseline
import programs
from json_shapes import Recorder
from nodes import Node, programs_in, wait_until

# The verbs that accept --output, as all of `millstream` do, but never print JSON.
TEXT_ONLY = {"millstream completions", "millstream man-pages"}
# The verbs that have further verbs, and also work without one.
RUNNABLE_GROUPS = {"millstream dev"}
NOT_COVERED = "no command in .ci/checks/json_output.py shows the JSON of: "
POLICY = (
    "--lease=1h --min-backoff=1h --max-backoff=2h --jitter=10 --max-deliveries=3 --dead-letter-stream=dead --max-in-flight=9"
    " --max-in-flight-per-consumer=9 --circuit-breaker-failures=9 --circuit-breaker-pause=1s --filter=item=book"
    " --filter-one-of=item=book,pen --filter-prefix=item=b --filter-exists=item --rate-limit=100/1s --rate-limit-field=item"
    " --rate-limit-burst=9 --priority-field=rank --fairness-field=item --lookahead=9 --ordering-key=item"
    " --max-in-flight-per-tenant=9 --deadline-field=until"
)


def verbs_with_json(build: Path) -> set[str]:
    """The verbs whose help offers JSON."""
    facts = programs.describe([build / "millstream", build / "millstream-node"])
    verbs = {fact.partition(":")[0] for fact in facts if fact.endswith((": --output = json", ": --json"))}
    groups = {verb for verb in verbs if any(other.startswith(f"{verb} ") for other in verbs)}
    return verbs - (groups - RUNNABLE_GROUPS) - TEXT_ONLY


def streams(cli: Recorder) -> None:
    cli.run_all(*(f"append orders --id={number}-0 item=book" for number in range(1, 10)))
    cli.run("append orders --jsonl - --keep-ids", '{"id": "10-0", "fields": [["item", {"$base64": "/w=="}]]}\n')
    cli.run("batch - --continue-on-error", "append other item=pen\nrange other\ngroup create absent billing\n", (1,))
    cli.run_all(
        "range orders",
        "read orders=0",
        "tail orders --after=0 --count=10",
        "delete orders 1-0",
        "delete orders 2-0 --references=keep",
        "trim orders --maxlen=100",
        "set-last-id orders 11-0",
        "configure orders --maxlen=100 --minid=1-0 --max-bytes=1000000",
        "configure other --max-age=1d",
        "record-idempotency orders shop first 3-0",
        "capacity orders --maxlen=1000 --max-bytes=2000000 --max-unfinished=1000",
        "capacity orders",
        "info orders",
        "capacity orders --off",
        "info other",
        "streams",
        "key-field events order",
        "append events order=7 --key-last-id=0",
        "range events --key=7",
        "compact events --keep=1 --tombstone=deleted=true --yes",
        "erase events 7 --yes",
        "key-field events --off",
        "deletions finalize",
        "deletions status",
    )


def groups(cli: Recorder) -> None:
    cli.run_all(
        "group create orders billing 0",
        "group set-id orders billing 2-0 --entries-read=2",
        "group create-consumer orders billing bob",
        "read-group billing ada orders=> --count=6",
        "read-group billing ada orders=> --count=1 --claim=0",
        "claim orders billing bob 0 3-0",
        "claim orders billing bob 0 3-0 --just-id",
        "pending orders billing",
        "pending orders billing - + 1",
        "group list orders",
        "group consumers orders billing",
        "info orders --full",
        "info other --full",
        "explain orders billing",
        "explain orders billing 3-0",
        "ack orders billing 4-0",
        "ack orders billing 5-0 --delete",
        "nack orders billing 6-0",
        "delete orders 7-0",
        "read-group billing ada orders=0",
        "autoclaim orders billing ada 0",
        "autoclaim orders billing ada 0 --just-id",
        "group delete-consumer orders billing bob",
    )


def deliveries(cli: Recorder) -> None:
    cli.run_all(
        "append jobs --id=1-0 item=book",
        "append jobs --id=2-0 item=book",
        "queue declare jobs workers",
        f"policy set jobs workers {POLICY}",
        "policy update jobs workers --jitter=20",
        "read-group workers ada jobs=>",
        "explain jobs workers 2-0",
        "policy show jobs workers",
        "report",
        "pause jobs workers",
        "resume jobs workers",
        "configure dead --create-stream --maxlen=9",
        "redrive jobs workers",
        "group create other mail 0",
        "policy set other mail --lease=1h",
        # The command prints the JSON that it gets, and ends the consumer.
        "consume other mail --exec='cat; kill $PPID'",
        "policy remove other mail",
        "group destroy other mail",
    )
    cli.repeat("top --iterations=2 --interval=100ms", ".totals.in_per_s", ".totals.out_per_s", ".nodes[].disk")
    for verb in ("cancel", "run"):
        [added] = cli.run("schedule add jobs --delay=1h item=pen")
        cli.run_all("schedule list jobs", f"schedule {verb} jobs {added.get('ticket', '1-0')}")
    cli.run_all(
        "schedule add reports --delay=1h --name=once item=pen",
        "schedule repeat reports hourly --every=1h item=pen",
        "schedule repeat reports yearly --cron=@yearly --time-zone=Europe/Berlin item=pen",
        *(f"schedule {verb} reports yearly" for verb in ("trigger", "pause", "resume")),
        "schedule names reports",
        *(f"schedule delete reports {name}" for name in ("once", "hourly", "yearly")),
        "cancel reports 1-0",
    )


def defaults(cli: Recorder) -> None:
    cli.run_all(
        "append mail:1 item=book",
        "group create mail:1 senders 0",
        "defaults set mail:* --maxlen=100 --minid=1-0 --max-age=1d --max-bytes=1MiB --capacity-maxlen=200"
        f" --capacity-max-bytes=2MiB --max-unfinished=50 --keep-bytes=1GiB --keep-age=1d {POLICY}",
        "defaults list",
        "defaults apply mail:* --yes",
        # This capacity conflicts with the retention that the stream has now.
        "defaults set mail:* --capacity-maxlen=1",
        "defaults apply mail:* --dry-run",
        "defaults delete mail:*",
        "delete-stream mail:1",
    )


def settings(cli: Recorder) -> None:
    (cli.programs.folder / "password").write_text("secret")
    cli.run_all(
        "users set --add-password-file=password ada on ~orders +@read max-connections=5",
        "users list",
        "users delete ada",
        "quota set orders --max-bytes=1GiB --max-memory=1GiB --max-keys=100",
        "quota list",
        "quota delete orders",
        "certs tls --hosts=localhost --clients=ada",
        "profile save shop --user=ada --password-file=password --tls-ca=tls/ca.pem --tls-cert=tls/localhost.pem"
        " --tls-key=tls/localhost-key.pem",
        "profile use shop",
        "profile list",
        "profile show shop",
        "profile remove shop",
    )


def archive(cli: Recorder) -> None:
    cli.repeat("archive status", ".windows[]")
    [deleted] = cli.run("delete-stream other")
    cli.repeat("history other", ".user", ".address")
    cli.run_all(
        f"recover other --before-index={deleted.get('log_index')}",
        "archive verify",
        "offload jobs --keep-bytes=1GiB --keep-age=1d",
        "backup backup",
    )


def undo(cli: Recorder) -> None:
    cli.run_all("append lost item=book", "group create lost billing 0")
    [deleted] = cli.run("delete-stream lost")
    point = f"--before-index={deleted.get('log_index')}"
    cli.run("append lost item=pen")
    cli.repeat("history", ".undo", ".user", ".address")
    # Without --merge, the new stream is a conflict.
    cli.run(f"recover --match lo* {point}", exit_codes=(1,))
    cli.run(f"recover --all {point}", exit_codes=(1,))
    cli.run_all(f"recover --all --merge --dry-run {point}", f"recover lost --merge {point}")


def sites(cli: Recorder) -> None:
    east, west = (cli.programs.folder / f"{name}-archive" for name in ("east", "west"))
    east.mkdir()
    west.mkdir()
    cli.programs.use(cli.programs.start("east", f"--archive={east}"))
    cli.run_all("append first item=pen", "append second item=pen", "delete-stream first", "delete-all --yes")
    cli.repeat("audit", ".key", ".removed", ".keys", ".log_index")
    standby = cli.programs.start("west", f"--archive={west} --standby-of={east}")
    wait_until("a standby that serves", lambda: standby.get("/readyz") is not None)
    cli.repeat(f"cluster switch --to={standby.grpc}", ".cluster_id")
    standby.stop()
    cli.run("cluster release --force")


def benchmarks(cli: Recorder, node: Node) -> None:
    readers = [f"{name} --fill=200" for name in ("range", "group --count=1", "consume --window=1", "mixed")]
    for workload in ("append", "batch", "tail", *readers):
        line = f"bench {workload} --stream={workload.split()[0]} --clients=1 --seconds={{ms}}ms --pids={node.process.pid}"
        cli.repeat(line, ".p50_us", ".log_syncs_per_append" if workload == "append" else ".log_syncs_per_call")


def migration(cli: Recorder, source: Node) -> None:
    target = cli.programs.start("target")
    cli.programs.use(target)
    cli.run_all("cluster release", "delete-all --yes", "append other item=conflict", "append extra item=pen")
    migrate = f"migrate --from=redis://{source.redis} --to=redis://{target.redis}"
    cli.run(f"{migrate} --dry-run", exit_codes=(1,))
    cli.run(f"{migrate} --compare", exit_codes=(1,))
    cli.run(f"{migrate} --follow --replace --delete-others --retries=append", "\n", prompt="following")
    benchmarks(cli, target)
    cli.programs.use(source)


def members(cli: Recorder, leader: Node, flags: str) -> None:
    second = cli.programs.start("second", f"{flags} --node-id=2 --join")
    cli.run_all(f"cluster add 2 {second.peer}", "cluster promote 2", "cluster transfer 1", "cluster finish-upgrade")
    cli.run_all("cluster remove 2 --yes", f"cluster keep {leader.peer} --yes", "cluster accept fewer-voters")
    # A learner that has stopped and lags is a problem to report.
    third = cli.programs.start("third", f"{flags} --node-id=3 --join")
    cli.run(f"cluster add 3 {third.peer}")
    third.process.kill()
    third.process.wait()
    cli.run("bug-report bug-report.txt", exit_codes=(1,))
    cli.run("append orders item=pen")
    cli.repeat("cluster status", ".error", ".lag")
    cli.repeat("cluster health --max-lag=0", ".problems[]", ".leader_id", ".archive_lag_ms")


def files(cli: Recorder) -> None:
    cli.run_all(
        "millstream-node verify --json --data-dir=first",
        *(f"millstream-node dump {part} --json --data-dir=first" for part in ("log", "store --limit=3", "identity")),
        "millstream-node archive status --json archive",
        "millstream-node archive verify --json archive",
        "millstream-node archive verify --json backup",
    )


def local_cluster(cli: Recorder) -> None:
    cli.repeat("dev --temporary --free-ports --nodes=1 -- true", ".nodes[].term")
    output = cli.programs.folder / "dev.json"
    with output.open("wb") as file:
        cluster = cli.programs.spawn("millstream", ["dev", "--free-ports"], file, file)
    wait_until("a local cluster", lambda: b'"endpoints"' in output.read_bytes() or cluster.poll() is not None)
    cli.repeat("dev wipe 3", ".done")
    cli.run_all("dev restart 2", "dev slow 2", "dev partition 2", "dev isolate 2", "dev freeze 2", "dev kill 2")
    cli.repeat("dev status", ".faults[]", ".nodes[].term")
    cli.run("dev heal 2")
    cli.run("dev stop")
    cluster.wait()


def chaos(cli: Recorder) -> None:
    """The program has pauses, exits before the scenario's last step, and fails a check by making a node crash."""
    millstream = shlex.quote(str(cli.programs.build / "millstream"))
    # A stream has a pause only if it stops during a fault, and continues later.
    steps = 'step = [{at = "0s", do = "slow", target = "2", delay = "1ms"}, {at = "30m", do = "heal"}]'
    (cli.programs.folder / "scenario.toml").write_text(steps)
    # One process appends all entries. With a second for the start of each, the stream would count as quiet, and have no pauses.
    (cli.programs.folder / "program.sh").write_text(
        f"""for n in $(seq 40); do echo '{{"item": "1"}}'; sleep 0.1; done | {millstream} append orders --jsonl -\n"""
        f"{millstream} group create orders billing 0\n"
        'kill -ALRM "$(cat "$MILLSTREAM_LOCAL_DIR/3.pid")"; sleep 6\n'
        f"{millstream} append orders item=2; sleep 1\n"
    )
    paths = (".checks[].failure", ".program.streams[].pauses[]", ".program.groups[].pauses[]")
    cli.repeat("dev chaos --scenario=scenario.toml -- sh program.sh", *paths)


def describe(inputs: list[Path]) -> set[str]:
    """The facts about the output of a build, and its verbs that have printed nothing."""
    with programs_in(*inputs) as built:
        cli = Recorder(built, verbs_with_json(built.build))
        (built.folder / "archive").mkdir()
        flags = f"--archive={built.folder / 'archive'}"
        node = built.start("first", flags)
        built.use(node)
        for part in (streams, groups, deliveries, defaults, settings, archive, undo):
            part(cli)
        migration(cli, node)
        members(cli, node, flags)
        node.stop()
        files(cli)
        sites(cli)
        local_cluster(cli)
        chaos(cli)
    return cli.facts | {f"{NOT_COVERED}{verb}" for verb in cli.verbs - cli.covered}


def breaks(before: set[str], now: set[str]) -> list[str]:
    """What was removed, and the verbs whose output the next baseline would lack."""
    return baseline.removed(before, now) + sorted(fact for fact in now if fact.startswith(NOT_COVERED))


if __name__ == "__main__":
    sys.exit(baseline.main(describe, breaks))
