"""Applies the faults of a case to the leader, and checks what the clients experience."""

import secrets
import time
from contextlib import ExitStack
from pathlib import Path

from cases import Case, Client
from haproxy import HAProxy
from launcher import HOST
from nodes import IDS, Nodes
from support import check, wait_for
from workload import Workload

# The permissions in docs/guide/failover.md.
PERMISSIONS = "~orders:* +@stream +@connection +@transaction -@dangerous +info"
SENTINEL_PERMISSIONS = "+role"
REDIS_PORT_PERMISSIONS = "+subscribe +psubscribe"
CLUSTER_PERMISSIONS = "+cluster|slots +cluster|shards +cluster|nodes +cluster|info"


def wants_replica(client: Client, command: str) -> bool:
    """Returns true if the connection that has sent this command must be one to a follower."""
    return client.discovery == "replica" and command != "xadd"


class Failover:
    """The nodes and the clients of a case. They run until `stack` closes."""

    def __init__(self, stack: ExitStack, folder: Path, case: Case) -> None:
        self._case = case
        self._nodes = Nodes(stack, folder, case)
        admin = self._nodes.admin[self._nodes.leader()]
        settings: dict[str, object] = {"hasDefaultSettings": case.has_default_settings}
        if case.is_secure:
            password = secrets.token_hex(16)
            further = CLUSTER_PERMISSIONS if case.mode == "cluster" else SENTINEL_PERMISSIONS
            if case.sentinel_at_redis_port:
                further += f" {REDIS_PORT_PERMISSIONS}"
            admin.execute_command("ACL", "SETUSER", "shop", "on", f">{password}", *PERMISSIONS.split(), *further.split())
            login = {"username": "shop", "password": password}
            settings |= {"ca": self._nodes.ca, "login": login, "sentinelLogin": {} if case.sentinel_without_auth else login}
        self._sections = [client.discovery for client in case.clients if client.uses_haproxy]
        if self._sections:
            self._haproxy = HAProxy(stack, folder, self._nodes)
        for client in case.clients:
            admin.xgroup_create(client.stream, "workers", "0", mkstream=True)
        self._workloads = [
            Workload(stack, folder, client, settings | {"addresses": self._addresses(client)}) for client in case.clients
        ]

    def measure(self, fault: str) -> dict[Client, float]:
        """Returns the seconds without service for each client. The fault lasts until all of them work again."""
        leader = wait_for("all clients to use the leader", self._move_clients_to_leader)
        began = time.time()
        with self._nodes.fault(fault, leader):
            # Replies that were under way do not count as service.
            self._await_service(10, began + 0.5)
            pauses = {workload.client: workload.longest_pause(began) for workload in self._workloads}
            wait_for(
                f"HAProxy to drop node {leader}",
                lambda: all(leader not in self._haproxy.nodes_in_use(section) for section in self._sections),
            )
        return pauses

    def verify(self) -> int:
        """Checks that all acknowledged entries are stored and were delivered, and returns their number."""
        admin = self._nodes.admin[self._nodes.leader()]
        # Clients hide some refusals, and then fail over more slowly.
        refusals = [entry for node in self._nodes.admin.values() for entry in node.acl_log()]
        refused = {entry["object"] for entry in refusals if entry["username"] == "shop"}
        check(not refused, f"the user lacks permissions: {refused}")
        total = 0
        for workload in self._workloads:
            name, added = workload.client.name, workload.events("added").keys()
            stored = {entry for entry, _ in admin.xrange(workload.client.stream)}
            check(added <= stored, f"{name}: acknowledged entries are lost: {sorted(added - stored)}")
            wait_for(f"{name} to receive all entries", lambda it=workload, ids=stored: ids <= it.events("received").keys())
            total += len(added)
        return total

    def _addresses(self, client: Client) -> list[tuple[str, int]]:
        if client.uses_haproxy:
            return [(HOST, self._haproxy.ports[client.discovery])]
        # The leader is first, so that it is also the Sentinel of the producer.
        leader = self._nodes.leader()
        addresses = self._nodes.sentinels if client.uses_sentinel else self._nodes.advertised
        return [addresses[node] for node in sorted(IDS, key=lambda node: node != leader)]

    def _await_service(self, entries: int, since: float) -> None:
        for workload in self._workloads:
            wait_for(f"{workload.client.name} to work", lambda it=workload: it.has_served(entries, since), 40)

    def _move_clients_to_leader(self) -> int | None:
        """Returns the leader if all producers and consumers use it, except those that want a replica and have one.

        Otherwise it makes the others connect again.
        """
        leader = self._nodes.leader()
        expected = set(IDS) if self._case.mode == "standalone" else {leader}
        if any(self._haproxy.nodes_in_use(name) != (expected if name == "role" else set(IDS)) for name in self._sections):
            return None
        self._await_service(2, time.time())
        is_done = True
        for workload in self._workloads:
            client = workload.client
            rows = [(node, row) for node in IDS for row in self._connections(node, client)]
            misplaced = [(node, row) for node, row in rows if (node == leader) == wants_replica(client, row["cmd"])]
            if client.uses_haproxy:
                for node, row in misplaced:
                    self._nodes.admin[node].client_kill_filter(_id=row["id"])
            elif misplaced:
                workload.restart()
            used = {node for node, _ in rows}
            is_done &= not misplaced and leader in used and (client.discovery != "replica" or used != {leader})
        return leader if is_done else None

    def _connections(self, node: int, client: Client) -> list[dict[str, str]]:
        """The connections on which a client has just sent stream commands."""
        rows = [row for row in self._nodes.admin[node].client_list() if "millstream-node" not in row]
        return [row for row in rows if row["name"] == client.name and row["cmd"].startswith("x") and int(row["idle"]) < 2]
