"""Tests of what a migration must not delete, and of verdicts that must not be `equal`."""

from data import append, read_all
from program import Migration
from servers import Servers, url_of

DELETE = ("--replace", "--delete-others")


def an_empty_source_deletes_nothing(servers: Servers) -> None:
    node, redis = servers.node(), servers.redis()
    target = redis.client()
    target.pipeline([("XADD", "s", "1-1", "a", 1), ("SET", "k", 1), ("SELECT", 2), ("SET", "other", 1), ("SELECT", 0)])
    before = read_all([target], {})
    for options in (["--dry-run"], [], ["--follow"]):
        refused = Migration(servers, node.url, redis.url, *DELETE, "--key", "*", *options).end(1, None)
        assert refused.keys("deletion_refused") == {"s", "k", "other"}, refused.events
        assert "--allow-empty-source" in refused.all("deletion_refused")[0]["reason"]
    # The keys of one database do not justify emptying another one.
    node.client()("SET", "new", 1)
    assert Migration(servers, node.url, redis.url, *DELETE, "--key", "*").end(1, None).keys("deletion_refused") == {"other"}
    assert read_all([target], {}) == before

    allowed = Migration(servers, node.url, redis.url, *DELETE, "--key", "*", "--allow-empty-source").end()
    assert allowed.keys("deleting") == {"s", "k", "other"}
    assert [(it["keys"], it["deleted"]) for it in allowed.all("copied")] == [(1, 3)]
    assert list(read_all([target], {})) == [(0, b"new")]


def the_way_back_keeps_what_was_never_copied(servers: Servers) -> None:
    redis, node = servers.redis(), servers.node()
    client, long_name = redis.client(), "n" * 1025
    client.pipeline([("SET", "kept", 1), ("SET", "finished", 1), ("SET", "cache:1", 1)])
    client.pipeline([("ARSET", "array", 0, "a"), ("SET", long_name, 1), ("SETRANGE", "large string", 64 << 20, "x")])
    append(client, "large entry", 3)
    client("XADD", "large entry", "*", "a", b"x" * (1 << 20))
    too_large = {"array", long_name, "large string", "large entry"}
    Migration(servers, redis.url, node.url, "--exclude", "cache:*", "--exclude", "large entry").end(1, "incomplete")
    node.client()("DEL", "finished")

    refused = Migration(servers, node.url, redis.url, *DELETE).end(1, None)
    assert refused.keys("deletion_refused") == {"finished", "cache:1"} and client("DBSIZE") == 7, refused.events
    dry_run = Migration(servers, node.url, redis.url, *DELETE, "--exclude", "cache:*", "--dry-run").end(verdict=None)
    assert dry_run.all("dry_run")[0]["deleted"] == 1
    back = Migration(servers, node.url, redis.url, *DELETE, "--exclude", "cache:*").end()
    assert (back.keys("deleting"), back.keys("only_in_target")) == ({"finished"}, too_large), back.events
    assert {key.decode() for key in client("KEYS", "*")} == {"kept", "cache:1", *too_large}

    node.client()("SET", "array", "now a string")
    assert Migration(servers, node.url, redis.url, "--replace").end(1, "different").keys("not_copied") == {"array"}
    assert client("TYPE", "array") == b"array"


def a_selection_without_keys_is_not_equal(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    source.client()("XADD", "orders:eu", "1-1", "a", 1)
    assert "nothing is selected" in Migration(servers, source.url, node.url, "--key", "order:*", "--dry-run").end(1, None).stderr
    Migration(servers, source.url, node.url, "--key", "order:*").end(1, "empty")
    Migration(servers, f"{source.url}/1", node.url, "--compare").end(1, "empty")
    Migration(servers, source.url, node.url, "--key", "order:*", "--allow-empty-source").end()
    notes = Migration(servers, source.url, node.url, "--key", "order:*", "--key", "orders:*").end().all("note")
    assert [it["reason"] for it in notes] == ["--key order:* selects no key of the source"]


def no_copy_gets_the_defaults_of_the_target(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    client, target = source.client(), node.client()
    for stream in ("jobs:a", "jobs:exempt", "other"):
        append(client, stream, 5)
        client("XGROUP", "CREATE", stream, "g", "0")
    target("XDEFAULTS", "SET", "jobs:exempt", "RETENTION", "NONE", "CAPACITY", "NONE", "POLICY", "NONE")
    for setting, option in (("retention", "MAXLEN"), ("capacity", "MAXLEN"), ("policy", "MAXINFLIGHT")):
        target("XDEFAULTS", "SET", "jobs:*", setting, option, 2)
        for options, verdict in ((["--dry-run"], None), ([], "different")):
            [refused] = Migration(servers, source.url, node.url, *options).end(1, verdict).all("not_copied")
            assert refused["key"] == "jobs:a" and f"the {setting} for" in refused["reason"], refused
        assert [target("XLEN", stream) for stream in ("jobs:a", "jobs:exempt", "other")] == [0, 5, 5]
    target("XDEFAULTS", "DEL", "jobs:*")
    Migration(servers, source.url, node.url).end()


def a_full_target_ends_the_migration(servers: Servers) -> None:
    source, node = servers.redis(), servers.node()
    target = node.client()
    # More than one transaction.
    append(source.client(), "s", 10_000)
    target("XDEFAULTS", "SET", "s", "CAPACITY", "MAXLEN", 2)
    target("ACL", "SETUSER", "default", "-xdefaults|list")
    migration = Migration(servers, source.url, node.url).end(1, "different")
    assert "cannot list the defaults" in migration.reasons("note")[0], migration.events
    assert "millstream capacity STREAM --off" in migration.reasons("not_copied")[0], migration.events
    target("XCAPACITY", "s", "NONE")
    Migration(servers, source.url, node.url).end()


def the_verdict_names_connected_writers(servers: Servers) -> None:
    redis, nodes = servers.redis(), servers.nodes(2)
    # On the way back, the clients use another node than the migration.
    for source, server, target in ((redis.url, redis, nodes[0]), (url_of(nodes), nodes[1], redis)):
        producer, reader = server.client(), server.client()
        producer.pipeline([("CLIENT", "SETNAME", "producer"), ("XADD", "s", "*", "a", 1)])
        reader.pipeline([("CLIENT", "SETNAME", "reader"), ("XLEN", "s")])
        verdict = Migration(servers, source, target.url, "--replace").end().all("verdict")[0]
        address = "{}:{}".format(*producer.socket.getsockname())
        writers = [(it["address"], it["name"], it["command"]) for it in verdict["writers"]]
        assert writers == [(address, "producer", "xadd")] and verdict["other_clients"] >= 1, verdict


def the_dry_run_lists_commands_that_millstream_lacks(servers: Servers, program: str) -> None:
    source, node = servers.redis(program=program), servers.node()
    client = source.client()
    client.pipeline([("GEOADD", "places", 1, 1, "a"), ("GEOADD", "places", 2, 1, "b"), ("PFADD", "visitors", "a")])
    client.pipeline([("HSET", "h", "a", 1), ("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM"), ("SAVE",)])
    # The second run also finds the commands of the first one in the statistics.
    for _ in range(2):
        dry_run = Migration(servers, source.url, node.url, "--dry-run").end(verdict=None)
        assert {it["command"]: it["calls"] for it in dry_run.all("unsupported_command")} == {"GEOADD": 2, "PFADD": 1}
