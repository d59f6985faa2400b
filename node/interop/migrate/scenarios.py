"""The tests of `millstream migrate`. run.sh starts this program."""

import os
import signal
import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from functools import partial

import safeguards
import sources
import way_back
from data import BINARY, Workload, append, assert_equal, fill, read_all
from launcher import ENVIRONMENT, HOST, free_port
from program import FOLLOW, Migration
from proxy import DelayingProxy
from servers import Client, ReplyError, Server, Servers, Word, leader_first, url_of, wait_for

# The user of docs/guide/moving-from-redis.md.
READ_ONLY = ("~*", "+@read", "+@connection", "+info", "+time", "+function|list", "+cluster|slots", "+cluster|nodes")
READ_ONLY_6 = ("~*", "+@read", "+@connection", "+info", "+time", "+select", "+readonly", "+cluster|slots", "+cluster|nodes")
# With entries of this size, a copy needs enough transactions for a fault to occur during it.
LARGE_VALUE = b"x" * 3000
LIBRARY = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"


def copies_everything_there_and_back(servers: Servers, program: str) -> None:
    source, node, back = servers.redis(program=program), servers.node(), servers.redis(program=program)
    fill(source.client())
    source.client()("ACL", "SETUSER", "reader", "on", ">secret", *(READ_ONLY_6 if source.client().is_redis_6() else READ_ONLY))
    url = f"redis://reader:secret@{HOST}:{source.port}"

    dry_run = Migration(servers, url, node.url, "--dry-run").end(verdict=None)
    orders = next(it for it in dry_run.all("stream") if (it["database"], it["key"]) == (0, "orders"))
    assert (orders["entries"], orders["groups"], orders["pending"]) == (2597, 3, 1800), orders
    sizes = {it["type"]: it["keys"] for it in dry_run.all("size")}
    assert sizes == {"stream": 7, "string": 4, "hash": 2, "list": 1, "set": 1, "zset": 1}
    assert not read_all([node.client()], {})

    Migration(servers, url, node.url).end()
    assert_equal(source.client(), node.client())
    assert source.client()("ACL", "LOG") == []
    assert Migration(servers, url, node.url).end().all("copied")[0]["keys"] == 0
    Migration(servers, node.url, back.url).end()
    assert_equal(source.client(), back.client())


def follows_a_source_under_load(servers: Servers, program: str) -> None:
    source, node = servers.redis(program=program), servers.node()
    workload = Workload(source.client(), seed=len(program))
    migration = Migration(servers, source.url, node.url, *FOLLOW, *(["--quick-finish"] if "VALKEY" in program else []))
    migration.await_passes(20)
    workload.stop()
    migration.finish()
    assert sum(lag["entries"] for lag in migration.all("lag")) > 0 and not migration.all("not_copied"), migration.events
    assert_equal(source.client(), node.client())


def follows_millstream_under_load_on_the_way_back(servers: Servers) -> None:
    node, target = servers.node(), servers.redis()
    workload = Workload(node.client(), seed=1)
    migration = Migration(servers, node.url, target.url, *FOLLOW)
    migration.await_passes(30)
    workload.stop()
    assert migration.process.stdin
    migration.process.stdin.write(b"\n")
    migration.process.stdin.flush()
    migration.end()
    assert_equal(node.client(), target.client())


def copies_changes_without_starting_again(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    client = source.client()
    fill(client)
    migration = Migration(servers, source.url, node.url, *FOLLOW)
    migration.await_passes()
    passes = len(migration.all("lag"))
    changes: list[tuple[Word, ...]] = [
        ("XADD", "orders", "3001-1", "a", 1),
        ("XADD", "orders", "3002-1", "a", 2),
        ("XREADGROUP", "GROUP", "late", "c", "STREAMS", "orders", ">"),
        ("XCLAIM", "orders", "billing", "bob", 0, "803-1", "404-1"),
        ("XDEL", "orders", "3001-1", "803-1"),
        ("XTRIM", "orders", "MINID", 450),
        ("XNACK", "orders", "billing", "FAIL", "IDS", 2, "900-1", "801-1"),
        ("XACK", "orders", "billing", "500-1", "902-1"),
        ("XCFGSET", "orders", "IDMP-DURATION", 7),
        ("DEL", "hash"),
        ("SELECT", 3),
        ("FLUSHDB",),
        ("SELECT", 0),
    ]
    client.pipeline([("MULTI",), *changes, ("EXEC",)])
    migration.await_passes(3)
    assert sum(lag["entries"] for lag in migration.all("lag")[passes:]) == 1, migration.events
    migration.finish()
    assert_equal(client, node.client())


def replaces_a_stream_that_was_created_again_with_the_same_ids(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    client = source.client()
    append(client, "s", 1000)
    migration = Migration(servers, source.url, node.url, *FOLLOW)
    migration.await_passes(3)
    append(client, "new", 500)
    append(client, "new", 1, first=501, value=b"corrected")
    append(client, "new", 499, first=502)
    client("RENAME", "new", "s")
    migration.finish()
    assert_equal(client, node.client())


def follows_trims_that_leave_gaps(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    client = source.client()
    append(client, "s", 50)
    client("XGROUP", "CREATE", "s", "g", "0")
    client("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
    migration = Migration(servers, source.url, node.url, *FOLLOW)
    migration.await_passes()
    client("XACK", "s", "g", *(f"{n}-1" for n in range(2, 20)))
    assert client("XTRIM", "s", "MINID", 30, "ACKED") == 18
    assert "0-1 instead of 0-0" in migration.finish().all("note")[0]["reason"]
    assert node.client()("XRANGE", "s", "-", "+") == client("XRANGE", "s", "-", "+")


def copies_entries_and_elements_of_very_different_sizes(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    client = source.client()
    append(client, "s", 300)
    append(client, "s", 12, first=301, value=b"x" * 1_000_000)
    append(client, "s", 300, first=400)
    client("RPUSH", "list", *[b"x" * (9 << 20)] * 3, "small")
    client("HSET", "hash", *(word for number in range(3) for word in (number, b"x" * 3_000_000)))
    client("SET", "string", b"x" * (20 << 20))
    Migration(servers, source.url, node.url).end()
    assert_equal(client, node.client())


def keys_that_expire_meanwhile_are_no_difference(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    source.client().pipeline(("SET", number, 1, "PX", 1 + number) for number in range(3000))
    source.client()("SET", "permanent", 1)
    assert 0 < Migration(servers, source.url, node.url).end().all("verdict")[0]["keys"] < 3000


def continues_after_a_leader_failure(servers: Servers, fault: signal.Signals) -> None:
    source, nodes = servers.redis(), leader_first(servers.nodes(3))
    append(source.client(), "large", 20_000, value=LARGE_VALUE)
    workload, survivor = Workload(source.client(), seed=2), nodes[1].client()
    migration = Migration(servers, source.url, url_of(nodes), *FOLLOW, "--timeout", "4s")
    wait_for("the copy starts", lambda: survivor("XLEN", "large"))
    nodes[0].process.send_signal(fault)
    assert not migration.all("lag"), "the copy has ended before the fault"
    migration.await_passes(3)
    workload.stop()
    migration.finish()
    assert_equal(source.client(), survivor)


def finds_the_cluster_at_the_endpoints(servers: Servers) -> None:
    source, nodes, back = servers.redis(), leader_first(servers.nodes(3)), servers.redis()
    endpoints = ",".join(f"{HOST}:{node.grpc_port}" for node in nodes)
    fill(source.client())
    Migration(servers, source.url, "", MILLSTREAM_ENDPOINTS=endpoints).end()
    interrupted = Migration(servers, "", back.url, *FOLLOW, MILLSTREAM_ENDPOINTS=endpoints)
    interrupted.await_passes(1)
    interrupted.process.send_signal(signal.SIGINT)
    interrupted.end(130, None)
    nodes[1].client()("SET", "changed", "later")
    nodes[1].client()("XADD", "orders", "*", "changed", "later")
    # The command recognises its copies, although the nodes that answer are other ones.
    nodes[0].process.kill()
    Migration(servers, "", back.url, MILLSTREAM_ENDPOINTS=endpoints).end()
    assert_equal(nodes[1].client(), back.client())


def a_delayed_transaction_has_no_effect(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    client, proxy = source.client(), DelayingProxy(servers, node.port, b"outdated")
    migration = Migration(servers, source.url, f"redis://{HOST}:{proxy.port},{HOST}:{node.port}", *FOLLOW)
    client("SET", "k", "outdated")
    wait_for("the transaction is delayed", lambda: proxy.delayed)
    client("SET", "k", "current")
    migration.finish()
    proxy.deliver()
    assert_equal(client, node.client())


def resumes_after_interruptions(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    client, target = source.client(), node.client()
    client.pipeline([("SET", "changed", 1), ("SET", "deleted", 1)])
    for stop, code in ((signal.SIGKILL, -9), (signal.SIGINT, 130)):
        append(client, "large", 8000, first=client("XLEN", "large") + 1, value=LARGE_VALUE)
        before = target("XLEN", "large")
        migration = Migration(servers, source.url, node.url, "--follow")
        wait_for("the copy continues", lambda before=before: target("XLEN", "large") > before + 500)
        migration.process.send_signal(stop)
        migration.end(code, verdict=None)
    copied = target("XLEN", "large")
    client.pipeline([("SET", "changed", 2), ("DEL", "deleted")])
    assert Migration(servers, source.url, node.url).end().all("copied")[0]["entries"] <= 16_000 - copied
    assert_equal(client, target)


def refuses_to_overwrite_other_data(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    client, target = source.client(), node.client()
    client.pipeline([("XADD", "s", "1-1", "a", 1), ("SET", "k", 1), ("SET", "same", 1), ("SET", "new", 1)])
    target.pipeline([("XADD", "s", "1-1", "a", 2), ("RPUSH", "k", 1), ("SET", "same", 1), ("SET", "other", 1)])
    before = read_all([target], {})
    for options in (["--dry-run"], []):
        assert Migration(servers, source.url, node.url, *options).end(1, None).keys("conflict") == {"s", "k"}
        assert read_all([target], {}) == before
    migration = Migration(servers, source.url, node.url, "--key", "[sn]*", "--exclude", "s").end()
    assert migration.all("verdict")[0]["keys"] == 2 and target("GET", "new") == b"1" and target("TYPE", "k") == b"list"
    assert Migration(servers, source.url, node.url, "--replace").end().keys("only_in_target") == {"other"}
    assert target("GET", "other") == b"1"
    Migration(servers, source.url, node.url, "--replace", "--delete-others").end()
    assert_equal(client, target)
    assert "the same" in Migration(servers, source.url, source.url).end(2, None).stderr


def protects_writes_of_an_application_that_has_moved(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    client, target = source.client(), node.client()
    for name in ("appended", "read"):
        append(client, name, 3)
        client("XGROUP", "CREATE", name, "g", "0")
    client.pipeline([("SET", "changed", 1), ("SET", "deleted", 1)])
    first = Migration(servers, source.url, node.url, *FOLLOW)
    first.await_passes()
    second = Migration(servers, source.url, node.url, *FOLLOW)
    assert "taken over" in first.end(1, None).stderr
    second.await_passes()
    second.process.terminate()
    second.end(130, None)

    target.pipeline([("XADD", "appended", "*", "a", 1), ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "read", ">")])
    target.pipeline([("SET", "changed", 2), ("SET", "deleted", 2)])
    client("DEL", "deleted")
    before = read_all([target], {})
    assert Migration(servers, source.url, node.url).end(1, None).keys("conflict") == {"appended", "read", "changed", "deleted"}
    assert read_all([target], {}) == before


def the_comparison_finds_each_difference(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    client, target = source.client(), node.client()
    changes: dict[str, tuple[Word, ...]] = {
        "entry": ("XDEL", "KEY", "150-1"),
        "last id": ("XSETID", "KEY", "999-0"),
        "added": ("XSETID", "KEY", "300-1", "ENTRIESADDED", 301),
        "max deleted": ("XSETID", "KEY", "300-1", "MAXDELETEDID", "7-0"),
        "group": ("XGROUP", "CREATE", "KEY", "other", "0"),
        "position": ("XGROUP", "SETID", "KEY", "g", "7-1", "ENTRIESREAD", 290),
        "entries read": ("XGROUP", "SETID", "KEY", "g", "290-1", "ENTRIESREAD", 5),
        "consumer": ("XGROUP", "CREATECONSUMER", "KEY", "g", "other"),
        "acknowledged": ("XACK", "KEY", "g", "280-1"),
        "owner": ("XCLAIM", "KEY", "g", "d", 0, "280-1", "JUSTID"),
        "count": ("XCLAIM", "KEY", "g", "c", 0, "280-1"),
        "idle": ("XCLAIM", "KEY", "g", "c", 0, "280-1", "IDLE", 600_000, "JUSTID"),
        "expiry": ("EXPIRE", "KEY", 5000),
        "missing": ("DEL", "KEY"),
        "type": ("SET", "KEY", 1),
    }
    for key in [*changes, "unchanged"]:
        append(client, key, 300)
        client.pipeline([("XGROUP", "CREATE", key, "g", "0"), ("XGROUP", "CREATECONSUMER", key, "g", "d")])
        client("XREADGROUP", "GROUP", "g", "c", "COUNT", 290, "STREAMS", key, ">")
    client.pipeline([("ZADD", "score", 1, "a"), ("RPUSH", "order", "a", "b")])
    Migration(servers, source.url, node.url).end()
    Migration(servers, source.url, node.url, "--compare").end()

    for key, command in changes.items():
        target(*(key if word == "KEY" else word for word in command))
    target.pipeline([("ZADD", "score", 1.0000001, "a"), ("LMOVE", "order", "order", "LEFT", "RIGHT")])
    for side, value in ((client, b"v"), (target, b"w")):
        append(side, "fields", 5)
        append(side, "fields", 1, first=6, value=value)
        append(side, "fields", 300, first=7)
    found = Migration(servers, source.url, node.url, "--compare").end(1, "different").keys("different")
    assert found == {*changes, "score", "order", "fields"}, found
    Migration(servers, source.url, node.url, "--replace").end()
    assert_equal(client, target)


def copies_the_expiry_of_fields(servers: Servers) -> None:
    source, node, back = servers.redis(), servers.node(), servers.redis()
    client, fields, later = source.client(), [f"f{number}" for number in range(600)], 4_000_000_000_000

    def expiries(server: Server, key: str) -> object:
        return server.client()("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)

    for key, names in (("small", fields[:3]), ("large", fields)):
        client("HSET", key, *(word for name in names for word in (name, "v")))
        client.pipeline([("HPEXPIREAT", key, later + at, "FIELDS", 1, name) for at, name in enumerate(names[1::2])])
    client("HSETEX", "expires meanwhile", "PX", 300, "FIELDS", 1, "a", "v")
    Migration(servers, source.url, node.url).end(0, "equal")
    assert all(expiries(node, key) == expiries(source, key) for key in ("small", "large"))

    client.pipeline([("HPERSIST", "large", "FIELDS", 1, "f1"), ("HPEXPIREAT", "large", later, "FIELDS", 2, "f2", "f5")])
    assert Migration(servers, source.url, node.url, "--compare").end(1, "different").keys("different") == {"large"}
    Migration(servers, source.url, node.url, "--replace").end(0, "equal")
    Migration(servers, node.url, back.url, "--key", "*").end(0, "equal")
    assert expiries(back, "large") == expiries(node, "large") == expiries(source, "large")


def a_hash_whose_fields_have_expired_is_no_difference(servers: Servers) -> None:
    redis, node = servers.redis("--enable-debug-command", "local"), servers.node()
    client = redis.client()
    # Redis then keeps the key, as it otherwise does until its next cycle of expiry.
    client("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    client.pipeline([("SET", "permanent", 1), ("HSETEX", "expired", "PX", 100, "FIELDS", 1, "a", "v")])
    wait_for("the field expires", lambda: client("HSCAN", "expired", 0) == [b"0", []])
    Migration(servers, redis.url, node.url).end(0, "equal")
    assert (client("EXISTS", "expired"), node.client()("EXISTS", "expired")) == (1, 0)

    node.client()("HSET", "expired", "b", "v")
    assert Migration(servers, redis.url, node.url, "--compare").end(1, "different").keys("different") == {"expired"}
    Migration(servers, node.url, redis.url, "--key", "expired").end(0, "equal")
    assert client("HGET", "expired", "b") == b"v"


def reports_what_millstream_cannot_store(servers: Servers) -> None:
    source, node = servers.redis("--databases", 20), servers.node()
    client, long_name = source.client(), "n" * 1025
    client("XADD", "large entry", "1-1", "a", b"x" * (1 << 20))
    client("XADD", "many fields", "1-1", *["a"] * 2 * 16_385)
    client("XGROUP", "CREATE", "long group", long_name, "0", "MKSTREAM")
    streams = {"large entry", "many fields", "long group"}
    node.client()("CONFIG", "SET", "proto-max-bulk-len", 4 << 20)
    client.pipeline([("SET", long_name, 1), ("SETRANGE", "large string", 4 << 20, "x"), ("SET", "fine", 1)])
    client("RPUSH", "large element", b"x" * (5 << 20))
    client.pipeline([("ARSET", "array", 0, "a"), ("FUNCTION", "LOAD", LIBRARY), ("SELECT", 17), ("SET", "k", 1)])
    expected = {*streams, long_name, "large string", "large element", "array", ""}

    dry_run = Migration(servers, source.url, node.url, "--dry-run").end(1, None)
    assert dry_run.keys("not_copied") == expected and len(dry_run.all("not_copied")) == len(expected) + 1, dry_run.events
    excluded = [word for key in streams for word in ("--exclude", key)]
    assert Migration(servers, source.url, node.url, *excluded).end(1, "incomplete").keys("not_copied") == expected - streams
    assert set(node.client()("KEYS", "*")) == {b"fine"}
    assert Migration(servers, source.url, node.url).end(1, "different").keys("not_copied") == expected
    node.client()("CONFIG", "SET", "maxmemory", 1000)
    client.pipeline([("SELECT", 0), ("SET", "fine", b"x" * 2000)])
    dry_run = Migration(servers, source.url + "/0", node.url, "--dry-run", "--replace", "--key", "fine").end(1, None)
    assert "maxmemory" in dry_run.all("not_copied")[0]["reason"]


def reports_what_redis_cannot_store(servers: Servers, program: str) -> None:
    node, target = servers.node(), servers.redis(program=program)
    client = node.client()
    append(client, "s", 3)
    client("XGROUP", "CREATE", "s", "g", "0")
    client("XGROUP", "POLICY", "s", "g", "LEASE", 600_000, "BACKOFF", 600_000, 600_000)
    client("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
    client("XFAIL", "s", "g", "c", "reason", "2-1")
    client("XSCHEDULE", "ADD", "later", "DELAY", 600_000, "a", 1)
    reasons = set(Migration(servers, node.url, target.url).end(1, "incomplete").reasons("not_copied"))
    retries = "group g: the retries of 3 pending entries, which no read of new entries gets in the target"
    retries += "; --retries delivers them"
    assert reasons == {"the policy of the group g", retries, "1 scheduled entries"}, reasons
    assert target.client()("XAUTOCLAIM", "s", "g", "d", 500_000, 0, "JUSTID")[1] == [b"2-1"]


def uses_tls_and_users(servers: Servers) -> None:
    folder, password = servers.folder / "certificates", "p@ss/w0rd"
    command = [os.environ["MILLSTREAM_CLI"], "certs", str(folder), "--hosts", HOST]
    subprocess.run(command, check=True, capture_output=True, env=ENVIRONMENT)
    ca, certificate, key = folder / "ca.pem", folder / f"{HOST}.pem", folder / f"{HOST}-key.pem"
    (folder / "admin").write_text(f"admin:{password}\n")
    (folder / "password").write_text(f"{password}\n")

    def connect(port: int) -> Client:
        client = Client(port, ca)
        client("AUTH", "admin", password)
        return client

    port = free_port()
    source = servers.redis("--tls-port", port, "--tls-cert-file", certificate, "--tls-key-file", key, "--tls-ca-cert-file", ca)
    node = servers.nodes(1, "--tls-cert", certificate, "--tls-key", key, "--admin-file", folder / "admin", connect=connect)[0]
    fill(source.client())
    source.client()("ACL", "SETUSER", "reader", "on", f">{password}", *READ_ONLY)
    connect(node.port)("ACL", "SETUSER", "writer", "on", f">{password}", *READ_ONLY, "+@write", "+@transaction")
    urls = f"rediss://reader@{HOST}:{port}", f"rediss://writer@{HOST}:{node.port}"
    options = ["--from-tls-cert", certificate, "--from-tls-key", key]
    options += ["--to-tls-ca", ca, "--to-password-file", folder / "password"]

    assert "UnknownIssuer" in Migration(servers, *urls, *options, MILLSTREAM_FROM_PASSWORD=password).end(3, None).stderr
    refused = Migration(servers, *urls, *options, "--from-tls-ca", ca, MILLSTREAM_FROM_PASSWORD="wr0ng").end(1, None)
    assert "password was refused" in refused.stderr and "wr0ng" not in refused.stderr
    # SSL_CERT_FILE replaces the CAs of the system.
    Migration(servers, *urls, *options, MILLSTREAM_FROM_PASSWORD=password, SSL_CERT_FILE=str(ca)).end()
    assert_equal(source.client(), connect(node.port))
    login = ["--endpoints", f"{HOST}:{node.grpc_port}", "--tls-ca", ca, "--user", "admin", "--password-file", folder / "password"]
    source_tls = [*options[:4], "--from-tls-ca", ca]
    Migration(servers, urls[0], "", *source_tls, *login, "--compare", MILLSTREAM_FROM_PASSWORD=password).end()
    connect(node.port)("ACL", "SETUSER", "reader", "on", f">{password}", *READ_ONLY)
    back = f"rediss://reader@{HOST}:{node.port}", servers.redis().url
    Migration(servers, *back, "--from-tls-ca", ca, MILLSTREAM_FROM_PASSWORD=password).end()


def follows_a_redis_cluster_while_a_slot_moves(servers: Servers) -> None:
    primaries, node = servers.redis_cluster(), servers.node()
    clients = [primary.client() for primary in primaries]
    for number in range(100):
        for client in clients:
            try:
                client.pipeline([("XADD", f"s{number}", "*", "a", BINARY), ("SET", f"k{{s{number}}}", number)])
            except ReplyError as error:
                assert str(error).startswith("MOVED"), error
    assert sum(client("DBSIZE") for client in clients) == 200
    # The source has no such database.
    node.client().pipeline([("SELECT", 1), ("SET", "other", 1)])
    Migration(servers, primaries[1].url, node.url, "--dry-run").end(verdict=None)
    node.client()("FLUSHALL")
    assert "not the target" in Migration(servers, node.url, primaries[0].url).end(2, None).stderr
    migration = Migration(servers, primaries[1].url, node.url, *FOLLOW)
    migration.await_passes()

    old, new = clients[:2]
    stream = old("KEYS", "s*")[0]
    slot = old("CLUSTER", "KEYSLOT", stream)
    new("CLUSTER", "SETSLOT", slot, "IMPORTING", old("CLUSTER", "MYID"))
    old("CLUSTER", "SETSLOT", slot, "MIGRATING", new("CLUSTER", "MYID"))
    old("MIGRATE", HOST, primaries[1].port, "", 0, 5000, "KEYS", *old("CLUSTER", "GETKEYSINSLOT", slot, 100))
    Migration(servers, primaries[1].url, node.url, "--compare", "--timeout", "300ms").end(3, None)
    for client in (new, old, clients[2]):
        client("CLUSTER", "SETSLOT", slot, "NODE", new("CLUSTER", "MYID"))
    new("XADD", stream, "*", "after", "the move")
    migration.finish()
    assert_equal(clients, node.client())


def refuses_two_nodes_of_one_cluster(servers: Servers) -> None:
    first, second = servers.nodes(2)
    for node in (first, second):
        wait_for("the cluster has an id", lambda node=node: node.client().info("replication")["millstream_cluster_id"])
    assert "the same" in Migration(servers, first.url, second.url, "--replace").end(2, None).stderr


def keeps_the_copies_when_the_source_restarts_empty(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    source.client().pipeline([("XADD", "s", "1-1", "a", 1), ("SET", "k", 1)])
    migration = Migration(servers, source.url, node.url, *FOLLOW)
    migration.await_passes()
    source.process.kill()
    source.process.wait()
    servers.start(source.process.args)
    assert "has restarted" in migration.end(1, None).stderr
    # The application continues, so the source is not empty.
    source.client()("SET", "k", 0)
    target = node.client()
    for options in (FOLLOW, ["--dry-run"], [], ["--replace", "--delete-others", "--allow-empty-source"]):
        refusal = Migration(servers, source.url, node.url, *options).end(1, None).stderr
        assert "has restarted" in refusal and (target("XLEN", "s"), target("GET", "k")) == (1, b"1"), refusal
    assert Migration(servers, source.url, node.url, "--compare").end(1, "different").keys("different") == {"s", "k"}
    assert target(*refusal.split("`")[1].split()) == 1
    Migration(servers, source.url, node.url).end()
    assert (target("KEYS", "*"), target("GET", "k")) == ([b"k"], b"0")


def copies_all_databases_of_a_valkey_cluster(servers: Servers) -> None:
    primaries, node = servers.redis_cluster("--cluster-databases", 16, program="SERVERS_VALKEY"), servers.node()
    # The slot of "b" belongs to the first primary, and that of "a" to the last one.
    primaries[0].client()("SET", "b", "zero")
    primaries[2].client().pipeline([("SELECT", 5), ("SET", "a", "five")])
    assert Migration(servers, primaries[0].url, node.url).end().all("verdict")[0]["keys"] == 2
    Migration(servers, f"{primaries[0].url}/5", f"{node.url}/6").end()
    replies = node.client().pipeline([("GET", "b"), ("SELECT", 5), ("GET", "a"), ("SELECT", 6), ("GET", "a")])
    assert replies[::2] == [b"zero", b"five", b"five"]


Test = tuple[str, Callable[[Servers], None], bool]


def tests() -> list[Test]:
    """Each test with its name, and whether it is a part of --quick."""
    programs = {
        "Redis 8.8": "SERVERS_REDIS",
        "Redis 7.0": "SERVERS_REDIS_7",
        "Redis 6.2": "SERVERS_REDIS_6",
        "Valkey": "SERVERS_VALKEY",
    }
    with_each_program = [
        copies_everything_there_and_back,
        follows_a_source_under_load,
        reports_what_redis_cannot_store,
        safeguards.the_dry_run_lists_commands_that_millstream_lacks,
        sources.copies_only_the_changes_of_large_collections,
        way_back.workers_get_retries_and_scheduled_entries,
    ]
    found: list[Test] = [
        (f"{test.__name__}, {name}", partial(test, program=program), name == "Redis 8.8")
        for test in with_each_program
        for name, program in programs.items()
    ]
    for fault in (signal.SIGKILL, signal.SIGSTOP):
        test = continues_after_a_leader_failure
        found.append((f"{test.__name__}, {fault.name}", partial(test, fault=fault), fault == signal.SIGKILL))
    quick = [
        copies_changes_without_starting_again,
        replaces_a_stream_that_was_created_again_with_the_same_ids,
        finds_the_cluster_at_the_endpoints,
        a_delayed_transaction_has_no_effect,
        resumes_after_interruptions,
        refuses_to_overwrite_other_data,
        protects_writes_of_an_application_that_has_moved,
        the_comparison_finds_each_difference,
        copies_the_expiry_of_fields,
        a_hash_whose_fields_have_expired_is_no_difference,
        reports_what_millstream_cannot_store,
        uses_tls_and_users,
        keeps_the_copies_when_the_source_restarts_empty,
        refuses_two_nodes_of_one_cluster,
        safeguards.an_empty_source_deletes_nothing,
        safeguards.the_way_back_keeps_what_was_never_copied,
        safeguards.a_selection_without_keys_is_not_equal,
        safeguards.no_copy_gets_the_defaults_of_the_target,
        safeguards.a_full_target_ends_the_migration,
        safeguards.the_verdict_names_connected_writers,
        sources.reads_a_cluster_behind_one_address,
        sources.reads_a_cluster_with_tls_that_announces_ip_addresses,
        sources.reads_a_replica_on_request,
        sources.leaves_the_idle_times_of_the_source,
        way_back.reports_retries_that_cannot_be_handed_over,
        way_back.reports_deferred_entries_until_workers_have_read_them,
        way_back.hands_over_waiting_entries,
        way_back.reports_a_capacity,
        way_back.reports_a_key_field,
        way_back.reports_recurring_schedules,
        way_back.hands_over_each_entry_once_while_entries_become_due,
        way_back.a_handover_continues_after_a_failure,
    ]
    others = [
        follows_millstream_under_load_on_the_way_back,
        follows_trims_that_leave_gaps,
        copies_entries_and_elements_of_very_different_sizes,
        keys_that_expire_meanwhile_are_no_difference,
        follows_a_redis_cluster_while_a_slot_moves,
        copies_all_databases_of_a_valkey_cluster,
        sources.reads_a_cluster_from_its_replicas,
        sources.follows_a_busy_queue_without_writing_it_again,
    ]
    return found + [(it.__name__, it, it in quick) for it in quick + others]


def main() -> int:
    names = [argument for argument in sys.argv[1:] if argument != "--quick"]
    passed = failed = 0
    for name, test, is_quick in tests():
        if ("--quick" in sys.argv and not is_quick) or (names and not any(part in name for part in names)):
            continue
        started = time.monotonic()
        try:
            with Servers() as servers:
                test(servers)
        except (AssertionError, OSError, ReplyError, subprocess.SubprocessError):
            print(f"FAILED {name}\n{traceback.format_exc()[-3000:]}")
            failed += 1
        else:
            print(f"ok {name} ({time.monotonic() - started:.1f} s)")
            passed += 1
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0 or passed == 0)


if __name__ == "__main__":
    sys.exit(main())
