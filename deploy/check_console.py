"""Checks the consoles of nodes with TLS and users: `check_console.py CA HOST:PORT... --host NAME`.

Each console must require a login, accept NAME in the Host header, and refuse a name that is not configured. tests/compose.sh and
helm/test.sh run it.
"""

import argparse
import http.client
import ssl
import sys
from contextlib import closing


def status(context: ssl.SSLContext, address: str, host: str, path: str) -> int:
    """The status of a GET request to the console at `address`, with `host` in the Host header."""
    with closing(http.client.HTTPSConnection(address, timeout=10, context=context)) as connection:
        connection.request("GET", path, headers={"Host": host})
        return connection.getresponse().status


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ca")
    parser.add_argument("addresses", nargs="+")
    parser.add_argument("--host", required=True)
    arguments = parser.parse_args()
    context = ssl.create_default_context(cafile=arguments.ca)
    for address in arguments.addresses:
        for host, path, expected in [
            (address, "/", [303]),
            (address, "/login", [200]),
            (arguments.host, "/login", [200]),
            ("unknown.invalid", "/login", range(400, 500)),
        ]:
            if (found := status(context, address, host, path)) not in expected:
                sys.exit(f"the console at {address} answers {path} for the host {host} with {found}, not {expected}")
    print(f"the console answers at {', '.join(arguments.addresses)}")


if __name__ == "__main__":
    main()
