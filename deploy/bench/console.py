"""The measurements of console.sh. Arguments: the Redis port, the console port and the process id of the leader, on loopback."""

import http.client
import re
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

HOST = "127.0.0.1"
REDIS_PORT, CONSOLE_PORT, PID = sys.argv[1:]
STREAMS = 100_000
ENTRIES = 10_000_000
# That of the console's script.
POLL_SECONDS = 2
# A node keeps a large report for this time.
REPORT_SECONDS = 10
GROUP = "stream=large&group=billing"
# The pages that have their own row in the table.
OWN_ROWS = ["overview", "search of 100,000 entries", "search for a dead letter", "search of 100,000 keys"]
# The pages that update themselves. Each of the ten consoles shows one.
LIVE_PAGES = [
    "/",
    "/",
    "/cluster",
    "/streams",
    "/stream?stream=large",
    "/stream/groups?stream=large",
    "/stream/scheduled?stream=large",
    f"/group?{GROUP}",
    f"/group/policy?{GROUP}",
    f"/group/dead-letters?{GROUP}",
]


def redis(*words: str) -> str:
    """Executes one command, and returns its reply."""
    return subprocess.run(["redis-cli", "-e", "-p", REDIS_PORT, *words], check=True, capture_output=True, text=True).stdout


def pipe(lines: Iterable[str]) -> None:
    """Executes many commands. It fails if one of them does."""
    text = "".join(f"{line}\r\n" for line in lines)
    subprocess.run(["redis-cli", "-p", REDIS_PORT, "--pipe"], input=text, check=True, capture_output=True, text=True)


def fill() -> dict[str, str]:
    """Creates the data. Returns the addresses of the pages by their names."""
    pipe(line for n in range(STREAMS) for line in (f"XADD s{n} * f v", f"XGROUP CREATE s{n} g 0", f"SET key:{n} {n}"))
    pipe(f"HSET hash field-{n} {n}" for n in range(STREAMS))
    for _ in range(ENTRIES // 500_000):
        pipe(f"XADD large * customer c{n} payload {'x' * 80}" for n in range(500_000))
    redis("XGROUP", "CREATE", "large", "billing", "0")
    redis("XGROUP", "POLICY", "large", "billing", "DEADLETTER", "dead")
    reads = (redis("XREADGROUP", "GROUP", "billing", f"w{n}", "COUNT", "10000", "STREAMS", "large", ">") for n in range(30))
    delivered = "".join(reads)
    ids = re.findall(r"^\d+-\d+$", delivered, re.MULTILINE)
    pipe(f"XFAIL large billing w{n // 10_000} declined FATAL {' '.join(ids[n : n + 1000])}" for n in range(1000, 200_000, 1000))
    redis("XACK", "large", "billing", ids[0])
    pipe(f"XSCHEDULE ADD large DELAY 86400000 f {n}" for n in range(STREAMS))
    last = redis("XREVRANGE", "large", "+", "-", "COUNT", "1").split()[0]
    return {
        "overview": "/",
        "cluster": "/cluster",
        "streams": "/streams?after=s5",
        "live tail": "/stream?stream=large",
        "jump to a time": f"/stream?stream=large&from={ids[150_000]}",
        "search of 100,000 entries": "/stream?stream=large&field=customer&value=nobody",
        "scheduled entries": "/stream/scheduled?stream=large",
        "group": f"/group?{GROUP}",
        "dead letters": f"/group/dead-letters?{GROUP}",
        "explain the last entry": f"/stream/entry?{GROUP}&id={last}",
        "search for a dead letter": f"/stream/entry?{GROUP}&id={ids[0]}",
        "keys": "/keys",
        "search of 100,000 keys": "/keys?match=nothing",
        "a hash": "/key?key=hash",
    }


def get(connection: http.client.HTTPConnection, path: str) -> tuple[float, str]:
    """Returns the milliseconds until a page has arrived, and the page."""
    began = time.perf_counter()
    connection.request("GET", path)
    response = connection.getresponse()
    page = response.read().decode()
    if response.status != 200:
        raise SystemExit(f"{path}: status {response.status}")
    return (time.perf_counter() - began) * 1000, page


def connect() -> http.client.HTTPConnection:
    return http.client.HTTPConnection(HOST, int(CONSOLE_PORT), timeout=30)


def page_times(path: str) -> tuple[float, float]:
    """The median and the longest time of a page."""
    times = [get(connect(), path)[0] for _ in range(10)]
    return statistics.median(times), max(times)


def table_cells(pages: dict[str, str]) -> dict[str, str]:
    """Measures all pages. Returns the cells of each row."""
    times = {name: page_times(path) for name, path in pages.items()}
    rows = {name: times.pop(name) for name in OWN_ROWS}
    medians, longest_times = zip(*times.values(), strict=True)
    rows[f"the slowest of {len(times)} other pages"] = (max(medians), max(longest_times))
    return {name: f"{median:.0f} | {longest:.0f}" for name, (median, longest) in rows.items()}


def committed_index() -> int:
    found = re.search(r"Committed index</dt><dd>([\d,]+)", get(connect(), "/cluster")[1])
    if not found:
        raise SystemExit("the page of the cluster has no committed index")
    return int(found[1].replace(",", ""))


def cpu_seconds() -> float:
    """The CPU time of the leader. Threads that have ended are included."""
    fields = Path(f"/proc/{PID}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / 100


@contextmanager
def consoles() -> Iterator[None]:
    """Requests the live pages as ten browsers do."""
    stop = threading.Event()

    def poll(number: int, path: str) -> None:
        connection = connect()
        stop.wait(number * POLL_SECONDS / len(LIVE_PAGES))
        while not stop.is_set():
            get(connection, path)
            stop.wait(POLL_SECONDS)

    threads = [threading.Thread(target=poll, args=page) for page in enumerate(LIVE_PAGES)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()


@contextmanager
def load() -> Iterator[None]:
    """Appends with 64 clients, as fast as the cluster can."""
    program = ["timeout", "900", "redis-benchmark", "-p", REDIS_PORT, "-c", "64", "-n", "2000000000", "-q"]
    command = ["XADD", "load", "MAXLEN", "~", "1000", "*", "f", "x" * 100]
    with subprocess.Popen([*program, *command], stdout=subprocess.DEVNULL) as process:
        try:
            time.sleep(2)
            yield
        finally:
            process.terminate()


def idle_round(seconds: int) -> float:
    """The percentage of a core that the leader uses."""
    before = cpu_seconds()
    time.sleep(seconds)
    return (cpu_seconds() - before) / seconds * 100


def await_checkpoints() -> None:
    """Waits until the leader uses less than 5 % of a core."""
    for _ in range(60):
        if idle_round(1) < 5:
            return
    raise SystemExit("the leader is still busy a minute after the load")


def main() -> None:
    pages = fill()
    await_checkpoints()
    idle = table_cells(pages)
    index = committed_index()
    with consoles():
        watched = idle_round(2 * REPORT_SECONDS)
    written = committed_index() - index
    # The report expires in this time, so the next request for the overview needs a new one, as the first did.
    alone = idle_round(REPORT_SECONDS)
    with load():
        busy = table_cells(pages)

    print("| page | idle: median ms | longest | busy: median ms | longest |\n|---|--:|--:|--:|--:|")
    for name, cells in idle.items():
        print(f"| {name} | {cells} | {busy[name]} |")
    print(f"\nTen open consoles raise the CPU time of an idle leader from {alone:.1f} to {watched:.1f} % of a core.")
    print(f"Log entries written in that time: {written}")


main()
