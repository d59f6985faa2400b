"""Measures the rate and the pause of a migration from Redis to three nodes. run.sh starts this program."""

import json
import os
import signal
import subprocess
import time
from pathlib import Path

from data import Workload, append
from launcher import ENVIRONMENT, HOST
from program import Migration
from servers import Servers, leader_first, url_of, wait_for

ENTRIES = int(os.environ.get("ENTRIES", "1000000"))
PENDING = 10_000
VALUE = "x" * 100


def main() -> None:
    with Servers() as servers:
        source, nodes = servers.redis(), leader_first(servers.nodes(3))
        client, target = source.client(), nodes[0].client()
        append(client, "orders", ENTRIES, value=VALUE.encode())
        client("XGROUP", "CREATE", "orders", "billing", "0")
        client("XREADGROUP", "GROUP", "billing", "worker", "COUNT", PENDING, "STREAMS", "orders", ">")
        print(f"{ENTRIES:,} entries with a number and {len(VALUE)} bytes, {PENDING:,} of them pending; three nodes")

        lines = servers.folder / "orders.jsonl"
        with lines.open("w") as file:
            file.writelines(json.dumps({"n": number, "v": VALUE}) + "\n" for number in range(ENTRIES))
        command = [os.environ["MILLSTREAM_CLI"], "--endpoints", f"{HOST}:{nodes[0].grpc_port}", "append", "lines", "--jsonl"]
        started = time.monotonic()
        subprocess.run([*command, str(lines)], check=True, capture_output=True, env=ENVIRONMENT)
        reference = ENTRIES / (time.monotonic() - started)
        assert target("XLEN", "lines") == ENTRIES
        target("DEL", "lines")
        print(f"append --jsonl                 {reference:9,.0f} entries/s")

        migration = Migration(servers, source.url, url_of(nodes)).end()
        for name, event in (("migrate, copy", "copied"), ("migrate, copy and comparison", "verdict")):
            rate = ENTRIES / migration.all(event)[0]["seconds"]
            print(f"{name:<30} {rate:9,.0f} entries/s, {rate / reference:.2f} of append --jsonl")

        for options in (["--follow"], ["--follow", "--quick-finish"]):
            workload = Workload(source.client(), seed=1)
            # The previous round has ended, so its copies count as other data.
            migration = Migration(servers, source.url, url_of(nodes), "--replace", *options)
            migration.await_passes(3)
            workload.stop()
            memory = peak_memory(migration.process.pid)
            started = time.monotonic()
            migration.process.send_signal(signal.SIGUSR1)
            wait_for("the verdict", lambda it=migration: it.all("verdict") or it.process.poll() is not None, 300)
            pause = time.monotonic() - started
            migration.end()
            print(f"pause, {' '.join(options):<23} {pause:9.2f} s; peak memory {memory}")


def peak_memory(process: int) -> str:
    status = Path(f"/proc/{process}/status")
    lines = status.read_text().splitlines() if status.exists() else []
    return next((f"{int(line.split()[1]) // 1024} MiB" for line in lines if line.startswith("VmHWM")), "unknown")


if __name__ == "__main__":
    main()
