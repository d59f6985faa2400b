"""How often the documented command finds each mistake of client/examples/chaos, and whether it blames the correct program."""

import json
import os
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import dev
from case import Case

EXAMPLE = Path(__file__).parents[3] / "client/examples/chaos"
CHECKS = ["--unique", "orders", "--exactly-once", "orders", "order", "invoices"]
CHECKS += ["--nothing-pending", "--max-pause", "10s", "--must-exit"]
FOUND_BY = {
    "no-key": "--unique",
    "acknowledges-first": "--exactly-once",
    "one-node": "--max-pause",
    "forgets-pending": "--nothing-pending",
    "hangs": "--must-exit",
}


def program(variant):
    return [sys.executable, *([EXAMPLE / "broken.py", variant] if variant else [EXAMPLE / "orders.py"])]


def failed_checks(report):
    """The findings by their options."""
    return {check["name"].split()[0]: check["finding"] for check in report["program"]["checks"] if check["finding"]}


def is_right(variant, seed):
    options = [f"--seed={seed}", "--for=60s", "--grace=30s", *CHECKS]
    with tempfile.TemporaryDirectory() as folder:
        done = dev.run(Path(folder), "dev", "chaos", *options, "--", *program(variant))
    found = failed_checks(json.loads(done.stdout)) if done.stdout else {}
    result = done.returncode == 4 and FOUND_BY[variant] in found if variant else done.returncode == 0
    print(f"{variant or 'correct'}, seed {seed}: exit code {done.returncode}, {' '.join(found) or 'no finding'}", flush=True)
    if not result:
        print(done.stderr, done.stdout, flush=True)
    return result


class Mistakes(Case):
    def test_each_mistake_is_found_and_the_correct_program_passes(self):
        runs = [(variant, seed) for seed in range(1, 31) for variant in [None, *FOUND_BY] if seed <= 10 or not variant]
        # On a full machine, the program mostly waits for a read when a fault begins, so no append loses its reply.
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            results = list(zip(runs, pool.map(lambda run: is_right(*run), runs), strict=True))
        for variant, least in ({None: 30} | dict.fromkeys(FOUND_BY, 9)).items():
            right = [result for (other, _), result in results if other == variant]
            print(f"{variant or 'correct'}: {sum(right)} of {len(right)} runs are judged rightly", flush=True)
            with self.subTest(variant):
                self.assertGreaterEqual(sum(right), least)
