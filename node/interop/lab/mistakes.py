"""Whether the documented command finds the mistakes of the example, shops/ and applications/, and blames no correct program.

Language models wrote the programs in shops/ and applications/ without sight of the lab's code.
"""

import json
import os
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import dev
from case import Case
from launcher import start

ROOT = Path(__file__).parents[3]
EXAMPLE = ROOT / "client/examples/chaos"
SHOPS = Path(__file__).with_name("shops")
APPLICATIONS = Path(__file__).with_name("applications")
VERDICTS = {0: "passed", 2: "not judged", 4: "failed"}


def checks(stream, field, *results, ordered_by=None):
    """The options of the guide, for a program whose entries each get one result in each stream of `results`."""
    options = ["--unique-field", stream, field, "--no-gaps", stream, field, "--max-dead-letters=0", "--nothing-pending"]
    for name in results:
        options += ["--exactly-once", stream, field, name]
    if ordered_by:
        options += ["--in-order", stream, ordered_by]
    return [*options, "--max-pause=10s"]


SHOP_CHECKS = checks("orders", "order", "invoices", ordered_by="customer")
APPLICATION_CHECKS = {
    "broken_bank_ledger": checks("transfers", "transfer", "postings", ordered_by="account"),
    "broken_click_enrichment": checks("clicks", "click", "visits"),
    "broken_concert_tickets": checks("sales", "sale", "tickets"),
    "broken_fraud_screening": checks("payments", "payment", "decisions"),
    "broken_insurance_claims": checks("claims", "claim", "payouts", "letters"),
    "broken_loyalty_points": checks("purchases", "purchase", "credits"),
    "broken_meter_readings": checks("readings", "reading", "charges"),
    "broken_parcel_labels": checks("parcels", "parcel", "labels"),
    "broken_photo_thumbnails": checks("photos", "photo", "thumbnails"),
    "broken_scooter_rides": checks("rides", "ride", "fares"),
    "correct_hotel_bookings": checks("bookings", "booking", "confirmations"),
    "correct_patient_reminders": checks("appointments", "appointment", "emails", "texts"),
    "correct_payroll": checks("timesheets", "timesheet", "payslips"),
    "correct_warehouse": checks("orders", "order", "picks", "movements", "audit", ordered_by="product"),
    "correct_weather_stations": checks("samples", "sample", "calibrated", ordered_by="station"),
}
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
    options = [f"--seed={seed}", "--for=60s", "--grace=30s"]
    with tempfile.TemporaryDirectory() as folder:
        done = dev.run(Path(folder), "dev", "chaos", *options, *arguments, PYTHONPATH=str(ROOT / "client/python/src"))
    found = failed_checks(json.loads(done.stdout)) if done.stdout else {}
    summary = " ".join(found) or done.stderr.strip().rpartition("\n")[2]
    print(f"{name}, seed {seed}: exit code {done.returncode}, {summary}", flush=True)
    return done.returncode, found


def is_right(variant, seed):
    code, found = judge(variant or "correct", seed, *SHOP_CHECKS, "--must-exit", "--", *program(variant))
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

    def judge_all(self, programs, seeds):
        """Returns the verdicts on the correct programs, after a check that nine in ten runs of the broken ones have failed."""
        runs = [(path, seed) for seed in seeds for path in programs]

        def verdict(run):
            path, seed = run
            code, _ = judge(path.stem, seed, *programs[path], "--", sys.executable, path)
            return VERDICTS.get(code, f"exit code {code}")

        broken, correct = Counter(), Counter()
        with ThreadPoolExecutor(os.cpu_count()) as pool:
            for (path, _), result in zip(runs, pool.map(verdict, runs), strict=True):
                (broken if path.stem.startswith("broken_") else correct)[result] += 1
        print(f"broken programs: {dict(broken)}; correct programs: {dict(correct)}", flush=True)
        self.assertGreaterEqual(broken["failed"], broken.total() * 9 // 10)
        return set(correct)

    def judge_shops(self, seed):
        shops = sorted([*SHOPS.glob("broken_*.py"), *SHOPS.glob("correct_*.py")])
        return self.judge_all(dict.fromkeys(shops, SHOP_CHECKS), [seed])

    def test_applications_are_judged_rightly(self):
        programs = {APPLICATIONS / f"{name}.py": options for name, options in APPLICATION_CHECKS.items()}
        self.assertEqual(self.judge_all(programs, seeds=[1, 2, 3]), {"passed"})

    def test_other_shops_are_judged_rightly(self):
        self.assertEqual(self.judge_shops(seed=1), {"passed"})

    def test_other_shops_are_judged_rightly_while_all_cores_are_busy(self):
        for core in range(os.cpu_count()):
            spin = "import signal; signal.alarm(3600)\nwhile True: pass"
            start(self.stack, [sys.executable, "-c", spin], self.folder / f"busy-{core}.log")
        self.assertLessEqual(self.judge_shops(seed=2), {"passed", "not judged"})
