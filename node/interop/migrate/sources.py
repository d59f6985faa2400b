"""Tests of sources as managed services provide them, and of the load that a migration causes."""

import os
import subprocess
import time

from data import assert_equal
from launcher import HOST, free_port
from program import FOLLOW, Migration
from proxy import RotatingProxy
from servers import Client, Server, Servers, Word, wait_for

# One key for each primary of Servers.redis_cluster.
CLUSTER_KEYS = ("b", "c", "a")


def calls(client: Client, command: str) -> int:
    return int(client.info("commandstats").get(f"cmdstat_{command}", "calls=0").split(",")[0].removeprefix("calls="))


def reads_a_cluster_behind_one_address(servers: Servers) -> None:
    primaries, node = servers.redis_cluster(), servers.node()
    clients = [primary.client() for primary in primaries]
    for client, key in zip(clients, CLUSTER_KEYS, strict=True):
        client("SET", key, 1)
    proxy = RotatingProxy(servers, [primary.port for primary in primaries])
    migration = Migration(servers, f"redis://{HOST}:{proxy.port}", node.url, *FOLLOW)
    migration.await_passes()
    assert proxy.connections > 1 and node.client()("EXISTS", *CLUSTER_KEYS) == 3
    # The restart of a primary is still noticed.
    primaries[2].process.kill()
    primaries[2].process.wait()
    servers.start(primaries[2].process.args)
    assert "has restarted" in migration.end(1, None).stderr and node.client()("EXISTS", "a") == 1
    repeated = Migration(servers, f"redis://{HOST}:{proxy.port}", node.url, *FOLLOW)
    assert "has restarted" in repeated.end(1, None).stderr and node.client()("EXISTS", "a") == 1


def reads_a_cluster_with_tls_that_announces_ip_addresses(servers: Servers) -> None:
    node, port = servers.node(), free_port()
    # The certificate is its own CA. Those of `millstream certs` would also be valid for the IP address.
    ca, key = servers.folder / "certificate.pem", servers.folder / "key.pem"
    command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    command += ["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-addext", "basicConstraints=CA:FALSE"]
    # An empty configuration adds no extensions.
    subprocess.run([*command, "-config", os.devnull, "-out", str(ca), "-keyout", str(key)], check=True, capture_output=True)
    tls = ["--tls-port", port, "--tls-cluster", "yes", "--tls-auth-clients", "no"]
    tls += ["--tls-ca-cert-file", ca, "--tls-cert-file", ca, "--tls-key-file", key]
    cluster = ["--cluster-enabled", "yes", "--cluster-port", free_port(), "--cluster-announce-ip", HOST]
    client = servers.redis(*tls, *cluster).client()
    client("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    wait_for("the cluster forms", lambda: client("SET", "k", 1))
    Migration(servers, f"rediss://localhost:{port}", node.url, "--from-tls-ca", ca).end()
    assert node.client()("GET", "k") == b"1"
    refused = Migration(servers, f"rediss://{HOST}:{port}", node.url, "--from-tls-ca", ca).end(3, None)
    assert "not valid for name" in refused.stderr


def await_replica(replica: Server) -> None:
    wait_for("the replica has the data", lambda: replica.client().info("replication").get("master_link_status") == "up")


def reads_a_replica_on_request(servers: Servers) -> None:
    primary, node = servers.redis("--repl-diskless-sync-delay", 0), servers.node()
    primary.client().pipeline([("XADD", "s", "1-1", "a", 1), ("SET", "k", 1)])
    replica = servers.redis("--replicaof", HOST, primary.port)
    await_replica(replica)
    assert "--from-replica" in Migration(servers, replica.url, node.url).end(3, None).stderr
    assert "about replicas" in Migration(servers, replica.url, node.url, "--from-replica").end().reasons("note")[0]
    assert calls(primary.client(), "scan") == 0
    assert_equal(primary.client(), node.client())

    migration = Migration(servers, replica.url, node.url, "--from-replica", *FOLLOW)
    migration.await_passes()
    primary.process.kill()
    primary.process.wait()
    servers.start(primary.process.args)
    assert "the primary of this replica has restarted" in migration.end(1, None).stderr
    assert "has restarted" in Migration(servers, replica.url, node.url, "--from-replica").end(1, None).stderr
    assert (replica.client()("DBSIZE"), node.client()("EXISTS", "s", "k")) == (0, 2)


def reads_a_cluster_from_its_replicas(servers: Servers) -> None:
    primaries, node = servers.redis_cluster("--repl-diskless-sync-delay", 0), servers.node()
    clients, bus_port = [primary.client() for primary in primaries], free_port()
    replica = servers.redis("--cluster-enabled", "yes", "--cluster-port", bus_port)
    clients[0]("CLUSTER", "MEET", HOST, replica.port, bus_port)
    wait_for("the replica joins", lambda: replica.client()("CLUSTER", "REPLICATE", clients[0]("CLUSTER", "MYID")))
    await_replica(replica)
    for client, key in zip(clients, CLUSTER_KEYS, strict=True):
        client("SET", key, 1)
    assert clients[0]("WAIT", 1, 0) == 1
    wait_for("all nodes list it", lambda: all(len(min(it("CLUSTER", "SLOTS"))) == 4 for it in [*clients, replica.client()]))
    Migration(servers, primaries[1].url, node.url, "--from-replica").end()
    assert calls(clients[0], "scan") + calls(clients[0], "type") == 0 < calls(replica.client(), "type")
    assert_equal(clients, node.client())


def leaves_the_idle_times_of_the_source(servers: Servers) -> None:
    source, node = servers.redis("--maxmemory-policy", "allkeys-lru"), servers.node()
    client = source.client()
    client.pipeline([("SET", "string", 1), ("HSET", "hash", "a", 1), ("XADD", "stream", "1-1", "a", 1)])
    client.pipeline([("XGROUP", "CREATE", "stream", "g", "0"), ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">")])
    keys = client("KEYS", "*")
    client.pipeline([("RESTORE", key, 0, client("DUMP", key), "REPLACE", "IDLETIME", 5000) for key in keys])
    Migration(servers, source.url, node.url, "--dry-run").end(verdict=None)
    assert not Migration(servers, source.url, node.url).end().all("note")
    assert min(client("OBJECT", "IDLETIME", key) for key in keys) >= 5000
    client("ACL", "SETUSER", "default", "-client|no-touch")
    assert "NO-TOUCH" in Migration(servers, source.url, node.url).end().reasons("note")[0]


def copies_only_the_changes_of_large_collections(servers: Servers, program: str) -> None:
    # The append-only file of the second target shows the bytes of all writes.
    redis = servers.redis("--appendonly", "yes", "--appendfsync", "always")
    source, node = servers.redis(program=program), servers.node()
    client, size = source.client(), 5000
    names = [f"element-{number}" for number in range(size)]
    client.pipeline([("SADD", "set", *names), ("RPUSH", "list", *names), ("RPUSH", "queue", *names)])
    client("HSET", "hash", *(word for name in names for word in (name, "value")))
    client("ZADD", "zset", *(word for number, name in enumerate(names) for word in (number / 3, name)))
    client("EXPIRE", "hash", 5000)
    changes: list[tuple[Word, ...]] = [
        ("SADD", "set", "new"),
        ("SREM", "set", names[7]),
        ("HSET", "hash", "new", 1, names[8], ""),
        ("HDEL", "hash", names[9]),
        ("PERSIST", "hash"),
        ("ZADD", "zset", 1, "new", "-inf", names[10]),
        ("ZREM", "zset", names[11]),
        ("EXPIRE", "zset", 5000),
        ("LTRIM", "queue", 700, -1),
        ("RPUSH", "queue", "x", "y"),
        ("LPUSH", "list", "a", "b"),
        ("RPOP", "list", 300),
        ("LSET", "list", 1000, "changed"),
        ("LREM", "list", 1, names[2000]),
        ("LINSERT", "list", "AFTER", names[3000], "inserted"),
    ]
    for target in (node, redis):
        Migration(servers, source.url, target.url).end()
    client.pipeline(changes)
    written = int(redis.client().info("persistence")["aof_current_size"])
    for target in (node, redis):
        assert Migration(servers, source.url, target.url, "--replace").end().all("copied")[0]["keys"] == 5
        assert_equal(client, target.client())
    # One of the collections has more than 50,000 bytes.
    assert int(redis.client().info("persistence")["aof_current_size"]) - written < 10_000


def follows_a_busy_queue_without_writing_it_again(servers: Servers) -> None:
    source, target = servers.redis(), servers.redis()
    client, size = source.client(), 20_000
    client("RPUSH", "queue", *range(size))
    migration = Migration(servers, source.url, target.url, *FOLLOW)
    migration.await_passes()
    before, passes = calls(target.client(), "unlink"), len(migration.all("lag"))
    while len(migration.all("lag")) < passes + 5:
        assert migration.reader.is_alive(), migration.stderr
        client.pipeline([("RPUSH", "queue", size), ("LPOP", "queue")])
        size += 1
        time.sleep(0.02)
    assert calls(target.client(), "unlink") == before
    migration.finish()
    assert_equal(client, target.client())
