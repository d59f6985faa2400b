"""The command line of run.sh. As a program, this file checks it and prints the libraries of Debian that the cases need."""

import argparse

from cases import CASES, MONITORING, PLAIN, SECURE, debian_libraries

DESCRIPTION = """Runs a producer and a blocked consumer with each Redis client, while the leader, to which they are connected, is
killed, frozen and cut off from the other nodes. Prints the times without service. Fails if an acknowledged entry is lost or not
delivered, if a client does not continue, or if a kill interrupts it for more than 5 s."""
EPILOG = """Needs Linux, Python 3.11, cargo, micromamba, and apt-get unless haproxy and prometheus-redis-exporter are installed.
The php-ruby cases need Debian 12. Elsewhere they are skipped, and the exit code is 77.
MILLSTREAM_NO_BUILD=1 uses the release programs that exist. MILLSTREAM_NODE names another node, with millstream in its folder."""


def parse() -> argparse.Namespace:
    """Returns `quick` and the names of the `cases`. Exits with status 2 after a wrong argument."""
    names = [*CASES, MONITORING]
    parser = argparse.ArgumentParser("node/interop/failover/run.sh", description=DESCRIPTION, epilog=EPILOG)
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"runs only these: {', '.join(names)}")
    parser.add_argument("--secure", action="store_true", help="runs the cases with TLS and a restricted user")
    parser.add_argument(
        "--quick",
        action="store_true",
        help="the part for .ci/run: fewer cases and faults. A kill that takes too long is repeated up to twice",
    )
    arguments = parser.parse_args()
    for name in arguments.cases:
        if name not in names:
            parser.error(f"unknown case {name!r}")
    if not arguments.cases and arguments.secure:
        arguments.cases = ["sentinel-secure", "cluster-secure"] if arguments.quick else list(SECURE)
    elif not arguments.cases:
        arguments.cases = [*(["sentinel", "redis-port", "cluster"] if arguments.quick else PLAIN), MONITORING]
    return arguments


if __name__ == "__main__":
    print(*{library for name in parse().cases for library in debian_libraries(name)})
