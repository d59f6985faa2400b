"""Waits until Prometheus answers queries with a result: `queries.py URL QUERY...`, or `--dashboard FILE` for all its panels."""

import json
import sys
import time
import urllib.error
import urllib.parse
import urllib.request

SECONDS_MAX = 40
# These panels are empty as long as nothing goes wrong.
MAY_BE_EMPTY = {"Calls that failed", "Rare events"}
ONE_CLUSTER = '{job="$job", namespace="$namespace", app_kubernetes_io_instance="$release"'


def has_result(url: str, query: str) -> bool:
    """Whether the query has a result now. A query that is not valid is an error."""
    address = f"{url}/api/v1/query?{urllib.parse.urlencode({'query': query})}"
    try:
        with urllib.request.urlopen(address, timeout=5) as response:
            return bool(json.load(response)["data"]["result"])
    except urllib.error.HTTPError as error:
        sys.exit(f"{query}: {error.read().decode()}")
    except OSError:
        return False  # Prometheus is starting.


def panels(path: str) -> dict[str, str]:
    """The queries of a dashboard, with their panels."""
    with open(path, encoding="utf-8") as file:
        dashboard = json.load(file)
    values = {"$job": "millstream", "$namespace": "shop", "$release": "", "$__rate_interval": "10s"}
    queries = {}
    for panel in dashboard["panels"]:
        for target in panel["targets"]:
            query = target["expr"]
            if query.count(ONE_CLUSTER) != query.count("millstream_"):
                sys.exit(f"this query mixes clusters: {query}")
            for name, value in values.items():
                query = query.replace(name, value)
            queries[query] = panel["title"]
    return queries


def main(url: str, arguments: list[str]) -> None:
    """Waits for each query."""
    queries = panels(arguments[1]) if arguments[0] == "--dashboard" else dict.fromkeys(arguments, "")
    end = time.monotonic() + SECONDS_MAX
    for query, panel in queries.items():
        while not has_result(url, query) and panel not in MAY_BE_EMPTY:
            if end < time.monotonic():
                sys.exit(f"no result within {SECONDS_MAX} s: {panel} {query}")
            time.sleep(0.2)
        print(f"  ok: {panel or query}")


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
