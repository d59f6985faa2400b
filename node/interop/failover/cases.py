"""The cases of the suite. Each runs its clients at the same time against one cluster."""

from dataclasses import dataclass, replace

FAULTS = ("killed", "frozen", "cut off")
# The libraries that come from Debian 12, which other systems lack. run.sh installs them only for the cases that use them.
FROM_DEBIAN = ("phpredis", "redis-rb")


@dataclass(frozen=True)
class Client:
    """A library, and the way in which it finds a node."""

    library: str
    # sentinel, replica, cluster, standalone, or the name of a `listen` section in deploy/haproxy/haproxy.cfg. With `replica`, the
    # producer asks Sentinel for the master, and the consumer for a replica.
    discovery: str

    @property
    def uses_sentinel(self) -> bool:
        return self.discovery in ("sentinel", "replica")

    @property
    def uses_haproxy(self) -> bool:
        return not self.uses_sentinel and self.discovery not in ("cluster", "standalone")

    @property
    def name(self) -> str:
        """The name of its connections."""
        return f"{self.library}-{self.discovery}"

    @property
    def stream(self) -> str:
        return f"orders:{self.name}"


@dataclass(frozen=True)
class Case:
    """The configuration of the nodes and the clients, and the faults of the leader."""

    mode: str
    clients: tuple[Client, ...]
    faults: tuple[str, ...] = FAULTS
    # TLS, and a user with the permissions of docs/guide/failover.md.
    is_secure: bool = False
    sentinel_without_auth: bool = False
    # The clients get the Redis ports as their Sentinels.
    sentinel_at_redis_port: bool = False
    # The nodes advertise a name instead of their IP address.
    advertises_name: bool = False
    # The clients get only addresses, and none of the settings of docs/guide/failover.md.
    has_default_settings: bool = False
    # The longest permitted time without service after a kill.
    kill_seconds_max: float = 5


SENTINEL = tuple(Client(library, "sentinel") for library in ("redis-py", "ioredis", "node-redis"))
CLUSTER = tuple(Client(library, "cluster") for library in ("redis-py", "ioredis", "node-redis", "glide"))
REPLICA = tuple(Client(library, "replica") for library in ("redis-py", "ioredis"))
DEBIAN_SENTINEL = tuple(Client(library, "sentinel") for library in FROM_DEBIAN)
DEBIAN_CLUSTER = tuple(Client(library, "cluster") for library in FROM_DEBIAN)
READY, PING, ROLE = (Client("redis-py", section) for section in ("ready", "ping", "role"))

PLAIN = {
    "sentinel": Case("standalone", (*SENTINEL, READY, PING, ROLE)),
    "cluster": Case("cluster", CLUSTER),
    "one-primary": Case("one-primary", (Client("glide", "standalone"), ROLE)),
    "replicas": Case("one-primary", REPLICA, ("killed",)),
    "redis-port": Case("standalone", SENTINEL, ("killed",), sentinel_at_redis_port=True),
    "php-ruby-sentinel": Case("standalone", DEBIAN_SENTINEL),
    "php-ruby-cluster": Case("cluster", DEBIAN_CLUSTER),
    "nat": Case("cluster", SENTINEL + CLUSTER, ("killed",), advertises_name=True),
    "sentinel-defaults": Case("standalone", SENTINEL, ("killed",), has_default_settings=True),
    # By default, node-redis waits for 5 s before it asks for the slots again.
    "cluster-defaults": Case("cluster", CLUSTER, ("killed",), has_default_settings=True, kill_seconds_max=15),
}
SECURE = {
    "sentinel-secure": Case("standalone", (*SENTINEL, READY), is_secure=True),
    "cluster-secure": Case("cluster", CLUSTER, is_secure=True),
    "sentinel-without-auth": Case("standalone", SENTINEL, ("killed",), is_secure=True, sentinel_without_auth=True),
    "redis-port-secure": Case("standalone", SENTINEL, ("killed",), is_secure=True, sentinel_at_redis_port=True),
    "php-ruby-sentinel-secure": Case("standalone", DEBIAN_SENTINEL, ("killed",), is_secure=True),
    "php-ruby-cluster-secure": Case("cluster", DEBIAN_CLUSTER, ("killed",), is_secure=True),
}
CASES = PLAIN | SECURE
# The case of monitoring.py, which has no faults.
MONITORING = "monitoring"


def debian_libraries(name: str) -> set[str]:
    """The libraries of `FROM_DEBIAN` that a case needs."""
    return set() if name == MONITORING else {client.library for client in CASES[name].clients}.intersection(FROM_DEBIAN)


def shortened(name: str) -> Case:
    """The case for --quick. A node that is cut off remains a part of it if it tests the Redis checks of HAProxy."""
    case = CASES[name]
    return replace(case, faults=("killed", "cut off") if PING in case.clients else ("killed",))
