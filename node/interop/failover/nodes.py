"""Three nodes of `millstream dev`, and their faults."""

import os
import shlex
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import redis
from cases import Case
from dev import Dev, connect
from launcher import HOST, secure
from support import wait_for

IDS = (1, 2, 3)
VERBS = {"killed": "kill", "frozen": "freeze", "cut off": "isolate"}


def write_node_program(file: Path, case: Case, flags: list[str]) -> None:
    """Writes a program for `--node-program`, which adds `flags` to those of `millstream dev`."""
    lines = ["#!/usr/bin/env bash"]
    if case.advertises_name:
        # `millstream dev --advertise` would open the ports to other machines.
        lines += [f'set -- "${{@/{port}-advertise={HOST}/{port}-advertise=localhost}}"' for port in ("resp", "sentinel")]
    lines.append(f'exec {shlex.join([os.environ["MILLSTREAM_NODE"], *flags])} "$@"')
    file.write_text("\n".join(lines))
    file.chmod(0o700)


class Nodes:
    """A cluster that runs until `stack` closes. All connections pass through proxies, whose ports the nodes advertise."""

    def __init__(self, stack: ExitStack, folder: Path, case: Case) -> None:
        flags, login = secure(folder / "certs") if case.is_secure else ([], {})
        flags.append(f"--resp-mode={case.mode}")
        if case.sentinel_without_auth:
            flags.append("--sentinel-without-auth")
        write_node_program(folder / "node", case, flags)
        options = ["--free-ports", "--no-console", "--data-dir=nodes", f"--node-program={folder}/node"]
        self.dev = Dev(stack, folder, *options, **login)
        self.ca, self.password = login.get("MILLSTREAM_TLS_CA"), login.get("MILLSTREAM_PASSWORD")

        self.ports = self.ports_of("redis")
        self.http_ports = self.ports_of("metrics")
        host = "localhost" if case.advertises_name else HOST
        self.advertised = {node: (host, port) for node, port in self.ports.items()}
        # The addresses that clients of Sentinel get.
        sentinel_ports = self.ports_of("redis" if case.sentinel_at_redis_port else "sentinel")
        self.sentinels = {node: (host, port) for node, port in sentinel_ports.items()}
        # Connections of the administrator.
        access = {"username": "admin", "password": self.password, "ssl": True, "ssl_ca_certs": self.ca} if login else {}
        self.admin = {node: stack.enter_context(connect(f"{HOST}:{port}", 20, **access)) for node, port in self.ports.items()}

    def ports_of(self, server: str) -> dict[int, int]:
        return {node: int(self.dev.nodes[node][server].rpartition(":")[2]) for node in IDS}

    def leader(self) -> int:
        """Waits until all nodes name the same leader and know the addresses of both replicas."""
        return wait_for("a leader that all nodes follow", self._agreed_leader)

    @contextmanager
    def fault(self, kind: str, node: int) -> Iterator[None]:
        """Applies one of `FAULTS` to a node, and repairs it at the end."""
        self.dev.do(f"dev {VERBS[kind]} {node}")
        yield
        self.dev.do("dev heal")

    def _agreed_leader(self) -> int | None:
        leaders = set()
        try:
            for admin in self.admin.values():
                replicas = admin.execute_command("SENTINEL", "REPLICAS", "mymaster")
                if [fields[fields.index("flags") + 1] for fields in replicas] != ["slave", "slave"]:
                    return None
                leaders.add(admin.info("replication")["millstream_leader_id"])
        except redis.RedisError:
            return None
        return leaders.pop() if len(leaders) == 1 else None
