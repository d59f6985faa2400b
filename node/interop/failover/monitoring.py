"""Checks what redis_exporter and redis-cli report about a node."""

import os
import re
import subprocess
import urllib.request
from contextlib import ExitStack, suppress
from pathlib import Path

import redis
from cases import Case
from launcher import HOST, free_port, start
from nodes import Nodes
from support import check, wait_for

ENTRIES, ENTRY_BYTES, ERRORS = 20, 10_000, 3


def run(stack: ExitStack, folder: Path) -> None:
    nodes = Nodes(stack, folder, Case("cluster", clients=()))
    leader = nodes.leader()
    check_exporter(stack, folder, nodes, leader)
    check_redis_cli(nodes, leader)


def scrape(port: int) -> dict[str, float] | None:
    """The value of each series, or None while the exporter starts."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with suppress(OSError), opener.open(f"http://{HOST}:{port}/metrics", timeout=30) as response:
        lines = (line.rpartition(" ") for line in response.read().decode().splitlines() if line.startswith("redis_"))
        return {series: float(value) for series, _, value in lines}
    return None


def cpu_seconds(pid: int) -> float:
    """The user and system time of a process, according to the kernel."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def check_exporter(stack: ExitStack, folder: Path, nodes: Nodes, node: int) -> None:
    port, log, admin = free_port(), folder / "exporter.log", nodes.admin[node]
    flags = [f"--redis.addr=redis://{HOST}:{nodes.ports[node]}", f"--web.listen-address={HOST}:{port}"]
    start(stack, ["prometheus-redis-exporter", *flags], log)
    before = wait_for("the exporter", lambda: scrape(port))

    for _ in range(ENTRIES):
        admin.xadd("orders", {"text": "a" * ENTRY_BYTES})
    admin.xrange("orders")
    admin.set("greeting", "hello", ex=3_600)
    admin.hset("customer", mapping={"name": "Ada", "city": "London"})
    for _ in range(ERRORS):
        with suppress(redis.ResponseError):
            admin.xlen("greeting")
    cpu_before = cpu_seconds(nodes.dev.pid(node))
    after = wait_for("the exporter", lambda: scrape(port))
    cpu_after = cpu_seconds(nodes.dev.pid(node))

    expected = {
        "redis_up": 1,
        'redis_exporter_last_scrape_error{err=""}': 0,
        'redis_commands_total{cmd="xadd"}': ENTRIES,
        'redis_commands_failed_calls_total{cmd="xadd"}': 0,
        'redis_commands_failed_calls_total{cmd="xlen"}': ERRORS,
        'redis_errors_total{err="WRONGTYPE"}': ERRORS,
        'redis_db_keys{db="db0"}': 3,
        'redis_db_keys_expiring{db="db0"}': 1,
        "redis_connected_slaves": 2,
    }
    for series, value in expected.items():
        check(after.get(series) == value, f"{series} is {after.get(series)}, not {value}")
    check(after.get('redis_commands_duration_seconds_total{cmd="xadd"}', 0) > 0, "XADD has no duration")
    # The rest is the protocol, and the requests of the exporter with their replies.
    for series in ("redis_net_input_bytes_total", "redis_net_output_bytes_total"):
        rest = after[series] - before[series] - ENTRIES * ENTRY_BYTES
        check(0 < rest < 50_000, f"{series} has grown by {rest} bytes more than the entries")
    # The kernel rounds both times down to clock ticks.
    cpu = after["redis_cpu_user_seconds_total"] + after["redis_cpu_sys_seconds_total"]
    check(cpu > 0 and cpu_before - 0.03 <= cpu <= cpu_after + 0.03, f"{cpu} s of CPU, not {cpu_before} to {cpu_after}")
    check("level=error" not in log.read_text(), "the exporter has logged an error")
    print(f"redis_exporter reports {len(after)} series; commands, errors, CPU, network bytes and keys are correct")


def check_redis_cli(nodes: Nodes, node: int) -> None:
    def output(*arguments: str) -> str:
        done = subprocess.run([os.environ["REDIS_CLI"], *arguments], capture_output=True, text=True, timeout=60, check=False)
        check(done.returncode == 0 and not done.stderr, f"redis-cli {' '.join(arguments)}: {done.stdout[-500:]}{done.stderr}")
        return done.stdout

    def expect(text: str, *patterns: str) -> None:
        for pattern in patterns:
            check(re.search(pattern, text), f"redis-cli does not print {pattern!r}:\n{text}")

    server, address = ("-h", HOST, "-p", str(nodes.ports[node])), f"{HOST}:{nodes.ports[node]}"
    expect(output(*server, "--bigkeys"), "Sampled 3 keys", f'"orders" has {ENTRIES} entries', '"customer" has 2 fields')
    sizes = dict(re.findall(r'found "(\w+)" has (\d+) bytes', output(*server, "--memkeys")))
    check(sizes.keys() == {"orders", "greeting", "customer"}, f"redis-cli --memkeys finds {sizes}")
    check(0 < int(sizes["greeting"]) < int(sizes["orders"]), f"redis-cli --memkeys finds {sizes}")
    summary = r"3 keys \| 16384 slots \| 2 (slaves|replicas)"
    expect(output("--cluster", "info", address), summary)
    expect(output("--cluster", "check", address), summary, "All nodes agree", "All 16384 slots covered")
    print("redis-cli --bigkeys, --memkeys, --cluster info and --cluster check work")
