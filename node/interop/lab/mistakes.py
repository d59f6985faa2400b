"""Whether the documented command finds the mistakes of client/examples/chaos and shops/, and blames no correct program.

A language model wrote the programs in shops/ from a description of the shop, without sight of the checks.
"""

import json
import os
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import dev
from case import Case
from launcher import start

ROOT = Path(__file__).parents[3]
EXAMPLE = ROOT / "client/examples/chaos"
SHOPS = Path(__file__).with_name("shops")
CHECKS = ["--unique-field", "orders", "order", "--no-gaps", "orders", "order", "--exactly-once", "orders", "order", "invoices"]
CHECKS += ["--in-order", "orders", "customer", "--max-dead-letters", "0", "--nothing-pending", "--max-pause", "10s"]
FOUND_BY = {
    "no-key": "--unique-field",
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


def judge(name, seed, *arguments):
    """The exit code of the documented command, and its findings."""
    options = [f"--seed={seed}", "--for=60s", "--grace=30s", *CHECKS]
    with tempfile.TemporaryDirectory() as folder:
        done = dev.run(Path(folder), "dev", "chaos", *options, *arguments, PYTHONPATH=str(ROOT / "client/python/src"))
    found = failed_checks(json.loads(done.stdout)) if done.stdout else {}
    summary = " ".join(found) or done.stderr.strip().rpartition("\n")[2]
    print(f"{name}, seed {seed}: exit code {done.returncode}, {summary}", flush=True)
    return done.returncode, found


def is_right(variant, seed):
    code, found = judge(variant or "correct", seed, "--must-exit", "--", *program(variant))
    return code == 4 and FOUND_BY[variant] in found if variant else code == 0


class Mistakes(Case):
    def test_each_mistake_of_the_example_is_found_and_the_correct_program_passes(self):
        runs = [(variant, seed) for seed in range(1, 11) for variant in [None, *FOUND_BY]]
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            results = list(zip(runs, pool.map(lambda run: is_right(*run), runs), strict=True))
        for variant, least in ({None: 10} | dict.fromkeys(FOUND_BY, 9)).items():
            right = [result for (other, _), result in results if other == variant]
            print(f"{variant or 'correct'}: {sum(right)} of {len(right)} runs are judged rightly", flush=True)
            with self.subTest(variant):
                self.assertGreaterEqual(sum(right), least)

    def judge_shops(self, seed):
        """Returns the exit codes of the correct shops, after a check that nine of the ten broken ones are found."""
        broken, correct = sorted(SHOPS.glob("broken_*.py")), sorted(SHOPS.glob("correct_*.py"))
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            codes = list(pool.map(lambda shop: judge(shop.stem, seed, "--", sys.executable, shop)[0], broken + correct))
        self.assertGreaterEqual(codes[: len(broken)].count(4), 9)
        return codes[len(broken) :]

    def test_other_shops_are_judged_rightly(self):
        self.assertEqual(self.judge_shops(seed=1), [0] * 5)

    def test_other_shops_are_judged_rightly_while_all_cores_are_busy(self):
        for core in range(os.cpu_count()):
            spin = "import signal; signal.alarm(3600)\nwhile True: pass"
            start(self.stack, [sys.executable, "-c", spin], self.folder / f"busy-{core}.log")
        self.assertLessEqual(set(self.judge_shops(seed=2)), {0, 2})
