"""Runs the cases and prints their results. run.sh starts it."""

import os
import re
import signal
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import arguments
import monitoring
import redis
from cases import CASES, FAULTS, MONITORING, Case, Client, debian_libraries, shortened
from failover import Failover
from support import Failure, check
from workload import MISSING

# The seconds without service by case and client, and then by fault.
Times = dict[tuple[str, Client], dict[str, float]]


def run_case(stack: ExitStack, folder: Path, case: Case, attempts: int, times: Times) -> None:
    """Adds the results to `times`. A kill gets `attempts`, because a busy machine may need several elections."""
    failover = Failover(stack, folder, case)
    slow = []
    for fault in case.faults:
        for _ in range(attempts):
            pauses = failover.measure(fault)
            print(f"leader {fault}: " + ", ".join(f"{client.name} {pause:.1f} s" for client, pause in pauses.items()))
            if fault == "killed":
                slow = [client.name for client, pause in pauses.items() if case.kill_seconds_max < pause]
            if fault != "killed" or not slow:
                break
        for client, pause in pauses.items():
            times.setdefault((folder.name, client), {})[fault] = pause
    print(f"all {failover.verify()} acknowledged entries are stored and were delivered")
    check(not slow, f"more than {case.kill_seconds_max} s without service after a kill: {', '.join(slow)}")


def print_table(times: Times) -> None:
    print(f"\nSeconds without service:\n\n| case | client | finds the node by | {' | '.join(FAULTS)} |")
    print("|---|---|---|" + "--:|" * len(FAULTS))
    for (name, client), pauses in times.items():
        discovery = f"HAProxy, {client.discovery}" if client.uses_haproxy else client.discovery
        cells = (f"{pauses[fault]:.1f}" if fault in pauses else "" for fault in FAULTS)
        print(f"| {name} | {client.library} | {discovery} | {' | '.join(cells)} |")


def print_logs(folder: Path) -> None:
    for log in sorted([*folder.glob("*.log"), *folder.glob("nodes/*.log")]):
        lines = [line for line in log.read_text(errors="replace").splitlines() if not re.match(r"\S+ (added|received) ", line)]
        print(f"the end of {log.name}:", *(f"  {line[:200]}" for line in lines[-8:]), sep="\n")


def main() -> int:
    options = arguments.parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    began = time.monotonic()
    times: Times = {}
    failures = []
    skipped = []
    for name in dict.fromkeys(options.cases):
        if reasons := [MISSING[library] for library in sorted(debian_libraries(name)) if library in MISSING]:
            skipped.append(f"skipped: {name}: {reasons[0]}")
            continue
        print(f"--- {name}")
        folder = Path(os.environ["FAILOVER_WORK"]) / name
        folder.mkdir()
        with ExitStack() as stack:
            try:
                if name == MONITORING:
                    monitoring.run(stack, folder)
                elif options.quick:
                    run_case(stack, folder, shortened(name), 3, times)
                else:
                    run_case(stack, folder, CASES[name], 1, times)
            except (Failure, redis.RedisError) as error:
                failures.append(f"FAILED: {name}: {error}")
                print_logs(folder)
    if times:
        print_table(times)
    summary = f"{len(options.cases) - len(skipped)} cases in {time.monotonic() - began:.0f} s; {len(failures)} failed"
    print("", *skipped, *failures, summary, sep="\n")
    return 1 if failures else 77 if skipped else 0


if __name__ == "__main__":
    sys.exit(main())
