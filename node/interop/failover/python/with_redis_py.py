"""redis-py with Sentinel, with the cluster protocol, or with the address of a load balancer."""

import threading
import time
from collections.abc import Callable

import redis
from program import ADDRESSES, PAUSE, SETTINGS, Addresses, report
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException
from redis.sentinel import Sentinel

STREAM = SETTINGS["stream"]
Client = redis.Redis | RedisCluster


def connect(addresses: Addresses, is_consumer: bool) -> Client:
    def timeouts(seconds: float) -> dict[str, float]:
        return {} if SETTINGS["hasDefaultSettings"] else {"socket_timeout": seconds, "socket_connect_timeout": 1}

    tls = {"ssl": True, "ssl_ca_certs": SETTINGS["ca"]} if "ca" in SETTINGS else {}
    options = {"client_name": SETTINGS["name"], "decode_responses": True, **timeouts(3), **tls, **SETTINGS.get("login", {})}
    match SETTINGS["discovery"]:
        case "sentinel" | "replica":
            sentinel = Sentinel(addresses, sentinel_kwargs={**timeouts(1), **tls, **SETTINGS.get("sentinelLogin", {})})
            wants_replica = is_consumer and SETTINGS["discovery"] == "replica"
            return (sentinel.slave_for if wants_replica else sentinel.master_for)("mymaster", **options)
        case "cluster":
            return RedisCluster(startup_nodes=[ClusterNode(*address) for address in addresses], **options)
        case _:
            return redis.Redis(*addresses[0], **options)


def produce(client: Client) -> None:
    report("added", client.xadd(STREAM, {"customer": "Ada"}))
    time.sleep(PAUSE)


def consume(client: Client) -> None:
    # The entries of a reply that was lost are pending.
    for position, block in (("0", None), (">", 1_000)):
        for _, entries in client.xreadgroup("workers", "worker", {STREAM: position}, block=block) or []:
            for entry, _ in entries:
                report("received", entry)
                client.xack(STREAM, "workers", entry)


def repeat(step: Callable[[Client], None], addresses: Addresses) -> None:
    client = None
    while True:
        try:
            client = client or connect(addresses, is_consumer=step is consume)
            step(client)
        except (redis.RedisError, RedisClusterException) as error:
            report("error", f"{type(error).__name__}: {error}")
            time.sleep(PAUSE)


threading.Thread(target=repeat, args=(consume, ADDRESSES[::-1]), daemon=True).start()
repeat(produce, ADDRESSES)
