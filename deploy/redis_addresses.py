"""Checks the Redis addresses that three nodes advertise: `redis_addresses.py CA NAME HOST:PORT... [--expect HOST:PORT...]`.

It asks each node at HOST:PORT for the leader of the Sentinel name NAME and for its replicas. They must be the expected addresses,
by default those that it connects to, and the certificate of each node must be valid for its expected host. MILLSTREAM_USER and
MILLSTREAM_PASSWORD are the login. tests/compose.sh and helm/test.sh run it.
"""

import argparse
import os
import re
import socket
import ssl
import sys
import time


def advertised(context: ssl.SSLContext, address: str, certificate_name: str, master_name: str) -> list[str]:
    """The sorted addresses of the leader and its replicas, according to one node."""
    host, _, port = address.rpartition(":")
    requests = [
        f"AUTH {os.environ['MILLSTREAM_USER']} {os.environ['MILLSTREAM_PASSWORD']}",
        f"SENTINEL MASTER {master_name}",
        f"SENTINEL REPLICAS {master_name}",
        "QUIT",
    ]
    with context.wrap_socket(socket.create_connection((host, int(port)), 10), server_hostname=certificate_name) as connection:
        connection.sendall("".join(f"{request}\r\n" for request in requests).encode())
        replies = connection.makefile().read()
    return sorted(":".join(found) for found in re.findall(r"\nip\n\$\d+\n(.+)\n\$4\nport\n\$\d+\n(\d+)", replies))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ca")
    parser.add_argument("name")
    parser.add_argument("addresses", nargs=3)
    parser.add_argument("--expect", nargs=3)
    arguments = parser.parse_args()
    context = ssl.create_default_context(cafile=arguments.ca)
    expected = arguments.expect or arguments.addresses
    # A node registers its address shortly after its start.
    deadline = time.monotonic() + 30
    for address, own in zip(arguments.addresses, expected, strict=True):
        while (found := advertised(context, address, own.rpartition(":")[0], arguments.name)) != sorted(expected):
            if deadline < time.monotonic():
                sys.exit(f"the node at {address} names {found}, not {expected}")
            time.sleep(0.2)
    print(f"Redis clients find the nodes at {', '.join(expected)}")


if __name__ == "__main__":
    main()
