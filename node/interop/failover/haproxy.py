"""HAProxy with the configuration of deploy/haproxy, in which only the addresses are replaced."""

import csv
import re
import socket
from contextlib import ExitStack
from pathlib import Path

from launcher import HOST, free_port, start
from nodes import Nodes
from support import check

SHIPPED = Path(__file__).resolve().parents[3] / "deploy/haproxy/haproxy.cfg"


class HAProxy:
    """Runs until `stack` closes."""

    def __init__(self, stack: ExitStack, folder: Path, nodes: Nodes) -> None:
        # The port of each `listen` section.
        self.ports: dict[str, int] = {}
        self._socket = str(folder / "haproxy.sock")

        def bind(found: re.Match[str]) -> str:
            self.ports[found[1]] = free_port()
            return f"listen {found[1]}\n    bind {HOST}:{self.ports[found[1]]}"

        def server(found: re.Match[str]) -> str:
            node = int(found[1])
            return f"server node-{node} {HOST}:{nodes.ports[node]}" + (f" port {nodes.http_ports[node]}" if found[2] else "")

        text = SHIPPED.read_text()
        text = re.sub(r"stats socket \S+", lambda _: f"stats socket {self._socket}", text)
        text, sections = re.subn(r"listen (\w+)\n +bind \S+", bind, text)
        text, servers = re.subn(r"server node-(\d) \S+( port \d+)?", server, text)
        addresses = re.findall(r"^ *(?:bind|server) ", text, re.MULTILINE)
        check(len(addresses) == sections + servers, "haproxy.cfg has an address that the test cannot replace")
        (folder / "haproxy.cfg").write_text(text)
        start(stack, ["haproxy", "-db", "-f", folder / "haproxy.cfg"], folder / "haproxy.log")

    def nodes_in_use(self, section: str) -> set[int]:
        """The nodes that pass the check of a section; none while HAProxy starts."""
        with socket.socket(socket.AF_UNIX) as connection:
            if connection.connect_ex(self._socket) != 0:
                return set()
            connection.sendall(b"show stat\n")
            rows = [row for row in csv.DictReader(connection.makefile()) if row["# pxname"] == section]
        return {int(row["svname"][-1]) for row in rows if row["svname"].startswith("node-") and row["status"].startswith("UP")}
