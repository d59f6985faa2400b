"""Runs the rows of the contract with each client, and prints a table. run.sh prepares the programs, and passes its options."""

import argparse
import sys
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import networks
import workers
from servers import Nodes
from support import Failure
from trial import WORK, NotApplicable, Team, Trial

# In the order of the table.
ROWS = {
    row.__name__: row
    for row in (
        *(workers.killed, workers.poison, workers.breaker, workers.deployment, workers.time_limit, workers.hang, workers.blocked),
        *(workers.cancelled, workers.window),
        *(workers.outage, workers.certificates, workers.full, workers.dependency, workers.shortened_lease, workers.permission),
        *(networks.slow_link, networks.slow_backlog, networks.frozen, networks.haproxy, networks.nginx, networks.http_proxy),
        networks.old_worker,
    )
}
# These measure times, so no other row runs beside them.
ALONE = ("killed", "window", "frozen")
# The rows mostly wait, but starting their programs takes CPU time.
ROWS_AT_ONCE = 4
FAILED, NOT_APPLICABLE = "FAILED", "n/a"


def run_trial(name, client, nodes, team):
    """Returns the cell of the table, and a remark."""
    trial = Trial(name, client, nodes, team)
    try:
        with trial.stack:
            measurement = ROWS[name](trial)
        return f"ok, {measurement}" if measurement else "ok", None
    except NotApplicable as reason:
        return NOT_APPLICABLE, str(reason)
    except Exception as error:
        log = team.folder / f"{client}.log"
        lines = log.read_text().splitlines()[-12:] if log.exists() else []
        cause = str(error) if isinstance(error, Failure) else traceback.format_exc()
        print(f"{name} has failed with {client}: {cause}", *(f"    {line[:300]}" for line in lines), sep="\n", flush=True)
        return FAILED, cause.strip().splitlines()[-1]
    finally:
        team.leave()


def run_row(name, clients, nodes):
    started, folder = time.monotonic(), WORK / f"contract/{name}"
    folder.mkdir()
    with ExitStack() as stack, ThreadPoolExecutor(len(clients)) as threads:
        team = Team(stack, folder, len(clients))
        results = list(threads.map(lambda client: run_trial(name, client, nodes, team), clients))
    print(f"{name}: {' / '.join(cell for cell, _ in results)} ({time.monotonic() - started:.0f} s)", flush=True)
    return results


def print_table(clients, results):
    print(f"\n| row | event | {' | '.join(clients)} |\n|{'---|' * (2 + len(clients))}")
    for name, cells in results.items():
        print(f"| {name} | {ROWS[name].__doc__} | {' | '.join(cell for cell, _ in cells)} |")
    print()
    for name, cells in results.items():
        for cell, remark in dict.fromkeys(cell for cell in cells if cell[1]):
            print(f"{name}, {cell}: {remark}")


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--clients", type=lambda text: text.split(","), required=True)
    parser.add_argument("--rows", type=lambda text: text.split(",") if text else list(ROWS), default="")
    arguments = parser.parse_args()
    if unknown := set(arguments.rows) - set(ROWS):
        parser.error(f"unknown row {min(unknown)}; there are {' '.join(ROWS)}")
    started, rows = time.monotonic(), [name for name in ROWS if name in arguments.rows]
    (WORK / "contract").mkdir()
    with ExitStack() as stack:
        nodes = Nodes(stack, WORK / "contract")
        with ThreadPoolExecutor(ROWS_AT_ONCE) as threads:
            futures = {name: threads.submit(run_row, name, arguments.clients, nodes) for name in rows if name not in ALONE}
        results = {name: futures[name].result() if name in futures else run_row(name, arguments.clients, nodes) for name in rows}
    print_table(arguments.clients, results)
    print(f"The contract took {time.monotonic() - started:.0f} s.")
    return any(cell == FAILED for cells in results.values() for cell, _ in cells)


sys.exit(main())
