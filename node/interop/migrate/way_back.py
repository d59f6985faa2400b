"""Tests of retries and scheduled entries on the way back. A worker here reads only new entries."""

from data import append
from launcher import HOST
from program import FOLLOW, Migration
from proxy import DelayingProxy
from servers import Client, Servers, wait_for

HOUR_MS = 3_600_000
POLICY = ("LEASE", HOUR_MS, "BACKOFF", HOUR_MS, HOUR_MS)


def work(client: Client, stream: str, group: str) -> list[int]:
    """Reads and acknowledges all new entries, and returns their numbers."""
    entries = (client("XREADGROUP", "GROUP", group, "new-worker", "STREAMS", stream, ">") or [[stream, []]])[0][1]
    client.pipeline(("XACK", stream, group, entry) for entry, _ in entries)
    return [int(fields[1]) for _, fields in entries]


def fail_some(client: Client) -> None:
    """In the group g, 2 is in its backoff, 4 in flight, 5 ready, 6 rejected, 1 and 3 acknowledged, and 7 unread."""
    append(client, "s", 7)
    client.pipeline([("XGROUP", "CREATE", "s", name, position) for name, position in (("g", 0), ("done", "$"), ("late", "6-1"))])
    client("XGROUP", "POLICY", "s", "g", *POLICY)
    client("XREADGROUP", "GROUP", "g", "c", "COUNT", 6, "STREAMS", "s", ">")
    client.pipeline([("XACK", "s", "g", "1-1", "3-1"), ("XFAIL", "s", "g", "c", "later", "2-1")])
    client.pipeline([("XNACK", "s", "g", "SILENT", "IDS", 1, "5-1"), ("XFAIL", "s", "g", "c", "never", "FATAL", "6-1")])


def workers_get_retries_and_scheduled_entries(servers: Servers, program: str) -> None:
    node, redis = servers.node(), servers.redis(program=program)
    client, target = node.client(), redis.client()
    fail_some(client)
    client.pipeline([("XSCHEDULE", "ADD", "s", "DELAY", hours * HOUR_MS, "n", 10 + hours) for hours in (2, 1)])
    options = ("--replace", "--append-scheduled", "--retries")

    dry_run = Migration(servers, node.url, redis.url, *options, "append", "--dry-run").end(verdict=None)
    assert "group late: it also gets 3 entries that are appended for other groups" in dry_run.reasons("note"), dry_run.events
    assert target("DBSIZE") == 0
    # A repeated migration appends nothing twice.
    for _ in range(2):
        migration = Migration(servers, node.url, redis.url, *options, "append").end()
        assert [(it["key"], it["retries"], it["scheduled"]) for it in migration.all("handed_over")] == [("s", 3, 2)]
    assert work(target, "s", "g") == [7, 2, 4, 5, 11, 12]
    assert (work(target, "s", "done"), work(target, "s", "late")) == ([11, 12], [7, 2, 4, 5, 11, 12])
    assert [row[0] for row in target("XPENDING", "s", "g", "-", "+", 10)] == [b"6-1"]

    migration = Migration(servers, node.url, redis.url, *options, "rewind").end()
    assert "group g: it will be moved back, and gets 3 pending entries and 2 others again" in migration.reasons("note")
    assert work(target, "s", "g") == [2, 3, 4, 5, 6, 7, 11, 12]
    assert (work(target, "s", "done"), work(target, "s", "late")) == ([11, 12], [7, 11, 12])
    assert client("XLEN", "s") == 7 and client("XPENDING", "s", "g")[0] == 4


def reports_retries_that_cannot_be_handed_over(servers: Servers) -> None:
    node, redis = servers.node(), servers.redis()
    fail_some(node.client())
    node.client()("XDEL", "s", "2-1")
    reasons = Migration(servers, node.url, redis.url, "--retries", "append").end(1, "incomplete").reasons("not_copied")
    assert len(reasons) == 1 and "1 pending entries that the stream no longer has" in reasons[0], reasons
    assert work(redis.client(), "s", "g") == [7, 4, 5]
    assert "need Millstream as the source" in Migration(servers, redis.url, node.url, "--append-scheduled").end(2, None).stderr


def reports_deferred_entries_until_workers_have_read_them(servers: Servers) -> None:
    node = servers.node()
    redis = servers.redis()
    client = node.client()
    client.pipeline(("XADD", "s", "*", "n", number, "key", key) for number, key in enumerate("aaaaab"))
    client("XGROUP", "CREATE", "s", "g", "0")
    client("XGROUP", "POLICY", "s", "g", "ORDERBY", "key", "LOOKAHEAD", 1)
    assert work(client, "s", "g") == [0, 5]
    reasons = Migration(servers, node.url, redis.url, "--retries", "append").end(1, "incomplete").reasons("not_copied")
    assert len(reasons) == 1 and "deferred entries" in reasons[0] and "let the workers run" in reasons[0], reasons
    assert [work(client, "s", "g") for _ in range(4)] == [[1], [2], [3], [4]]
    Migration(servers, node.url, redis.url, "--retries", "append", "--replace").end()
    assert work(redis.client(), "s", "g") == []


def hands_over_waiting_entries(servers: Servers) -> None:
    node, redis = servers.node(), servers.redis()
    # More than one page of XINFO WAITING.
    client, target, count = node.client(), redis.client(), 1500
    client.pipeline(("XADD", "s", "*", "n", number, "key", number % 3) for number in range(count))
    client("XGROUP", "CREATE", "s", "g", "0")
    client("XGROUP", "POLICY", "s", "g", "ORDERBY", "key")
    assert work(client, "s", "g") == [0, 1, 2]
    assert len(client("XINFO", "WAITING", "s", "g", "-", count)) == count - 3
    for has_policy in (True, False):
        if not has_policy:
            client("XGROUP", "POLICY", "s", "g", "NONE")
        reasons = Migration(servers, node.url, redis.url, "--replace").end(1, "incomplete").reasons("not_copied")
        assert len(reasons) == 1 + has_policy and f"{count - 3} waiting entries" in reasons[-1], reasons
        for method in ("append", "rewind"):
            migration = Migration(servers, node.url, redis.url, "--replace", "--retries", method).end()
            assert [it["retries"] for it in migration.all("handed_over")] == [count - 3]
            assert work(target, "s", "g") == list(range(3, count)) and target("XPENDING", "s", "g")[0] == 0


def reports_a_key_field(servers: Servers) -> None:
    node, redis = servers.node(), servers.redis()
    append(node.client(), "s", 3)
    wait_for("the formats of 0.7.0", lambda: node.client()("XKEYFIELD", "s", "order"))
    reasons = Migration(servers, node.url, redis.url).end(1, "incomplete").reasons("not_copied")
    assert len(reasons) == 1 and "the key field" in reasons[0] and redis.client()("XLEN", "s") == 3, reasons


def reports_recurring_schedules(servers: Servers) -> None:
    node, redis = servers.node(), servers.redis()
    append(node.client(), "s", 3)
    declaration = ("XSCHEDULE", "REPEAT", "s", "report", "CRON", "0 0 29 2 *", "kind", "sales")
    wait_for("the formats of 0.7.0", lambda: node.client()(*declaration))
    reasons = Migration(servers, node.url, redis.url).end(1, "incomplete").reasons("not_copied")
    assert len(reasons) == 1 and "recurring schedules" in reasons[0], reasons


def reports_a_capacity(servers: Servers) -> None:
    node, redis = servers.node(), servers.redis()
    append(node.client(), "s", 3)
    node.client()("XCAPACITY", "s", "MAXUNFINISHED", 10)
    reasons = Migration(servers, node.url, redis.url).end(1, "incomplete").reasons("not_copied")
    assert len(reasons) == 1 and "the capacity" in reasons[0] and redis.client()("XLEN", "s") == 3, reasons


def hands_over_each_entry_once_while_entries_become_due(servers: Servers) -> None:
    node, redis = servers.node(), servers.redis()
    client, count = node.client(), 3000
    client("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
    migration = Migration(servers, node.url, redis.url, *FOLLOW, "--append-scheduled")
    client.pipeline(("XSCHEDULE", "ADD", "s", "DELAY", 30 * number, "n", number) for number in range(count))
    client("XSCHEDULE", "ADD", "s", "DELAY", HOUR_MS, "n", count)
    migration.await_passes()
    assert 0 < migration.finish().all("handed_over")[0]["scheduled"] <= count
    assert work(redis.client(), "s", "g") == list(range(count + 1))


def a_handover_continues_after_a_failure(servers: Servers) -> None:
    node, redis = servers.node(), servers.redis()
    client, target, count = node.client(), redis.client(), 5000
    append(client, "s", count)
    client("XGROUP", "CREATE", "s", "g", "0")
    client("XGROUP", "POLICY", "s", "g", *POLICY)
    client("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
    client("XSCHEDULE", "ADD", "s", "DELAY", HOUR_MS, "n", 0)
    # The retries need two transactions, and the last one has this id.
    proxy = DelayingProxy(servers, redis.port, f"{count}-{count + 1}".encode())
    urls = f"redis://{HOST}:{proxy.port},{HOST}:{redis.port}"
    Migration(servers, node.url, urls, "--retries", "append", "--append-scheduled").end()
    assert proxy.delayed and work(target, "s", "g") == [*range(1, count + 1), 0]
    assert target("XPENDING", "s", "g")[0] == 0
