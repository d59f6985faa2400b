"""The cases of the suite. Each runs its clients at the same time against one cluster."""

from dataclasses import dataclass, replace

FAULTS = ("killed", "frozen", "cut off")


@dataclass(frozen=True)
class Client:
    """A library, and the way in which it finds a node."""

    library: str
    # sentinel, cluster, standalone, or the name of a `listen` section in deploy/haproxy/haproxy.cfg.
    discovery: str

    @property
    def uses_haproxy(self) -> bool:
        return self.discovery not in ("sentinel", "cluster", "standalone")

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
    # TLS, and a user with the permissions of docs/failover.md.
    is_secure: bool = False
    sentinel_without_auth: bool = False
    # The nodes advertise a name and a port that are forwarded to their listen address.
    has_nat: bool = False
    # The clients get only addresses, and none of the settings of docs/failover.md.
    has_default_settings: bool = False
    # The longest permitted time without service after a kill.
    kill_seconds_max: float = 5


SENTINEL = tuple(Client(library, "sentinel") for library in ("redis-py", "ioredis", "node-redis"))
CLUSTER = tuple(Client(library, "cluster") for library in ("redis-py", "ioredis", "node-redis", "glide"))
READY, PING, ROLE = (Client("redis-py", section) for section in ("ready", "ping", "role"))

PLAIN = {
    "sentinel": Case("standalone", (*SENTINEL, READY, PING, ROLE)),
    "cluster": Case("cluster", CLUSTER),
    "one-primary": Case("one-primary", (Client("glide", "standalone"), ROLE)),
    "nat": Case("cluster", SENTINEL + CLUSTER, ("killed",), has_nat=True),
    "sentinel-defaults": Case("standalone", SENTINEL, ("killed",), has_default_settings=True),
    # By default, node-redis waits for 5 s before it asks for the slots again.
    "cluster-defaults": Case("cluster", CLUSTER, ("killed",), has_default_settings=True, kill_seconds_max=15),
}
SECURE = {
    "sentinel-secure": Case("standalone", (*SENTINEL, READY), is_secure=True),
    "cluster-secure": Case("cluster", CLUSTER, is_secure=True),
    "sentinel-without-auth": Case("standalone", SENTINEL, ("killed",), is_secure=True, sentinel_without_auth=True),
}
CASES = PLAIN | SECURE
# The case of monitoring.py, which has no faults.
MONITORING = "monitoring"


def shortened(name: str) -> Case:
    """The case for --quick. A node that is cut off remains a part of it if it tests the Redis checks of HAProxy."""
    case = CASES[name]
    return replace(case, faults=("killed", "cut off") if PING in case.clients else ("killed",))
