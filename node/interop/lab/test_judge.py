"""The checks of the user's program in `millstream dev chaos`."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

from case import Case, state, step
from dev import CLI
from mistakes import EXAMPLE, failed_checks, program
from support import wait_for

LOST_REPLIES = '[[step]]\nat = "3s"\ndo = "lose-replies"\nfor = "1s"\n'
# The program is still at work when the faults end.
ENDLESS = {"SHOP_SECONDS": "3600"}
# Only a kill between the line and the acknowledgement repeats the line. The work is slow, so the kill must wait for it.
WRITES_FILE = f"""
import sys, time
sys.path.insert(0, {str(EXAMPLE)!r})
from orders import Shop
class WritesFile(Shop):
    def bill(self, entry_id, order):
        time.sleep(0.5)
        with open("billed", "a") as file:
            print(order, file=file)
        self.call("XACK", "orders", "billing", entry_id)
WritesFile().run()
"""
MARKS_FIRST = f"""
import sys
sys.path.insert(0, {str(EXAMPLE)!r})
from orders import Shop
class MarksFirst(Shop):
    def bill(self, entry_id, order):
        if self.call("SET", f"seen:{{entry_id}}", 1, "NX"):
            return super().bill(entry_id, order)
        self.call("XACK", "orders", "billing", entry_id)
MarksFirst().run()
"""
# It has no timeout, and never uses node 1.
WAITS_FOREVER = f"""
import sys
sys.path.insert(0, {str(EXAMPLE)!r})
from orders import Redis, Shop
class WaitsForever(Shop):
    def addresses(self):
        return super().addresses()[1:]
    def connect(self):
        return Redis.from_url(f"redis://{{next(self.nodes)}}", socket_timeout=None, protocol=2, decode_responses=True)
WaitsForever().run()
"""
# Like a worker whose thread has died: the orders go on, and nothing is pending.
STOPS_WORKING = f"""
import sys
sys.path.insert(0, {str(EXAMPLE)!r})
from orders import Shop
class StopsWorking(Shop):
    def receive(self):
        return super().receive() if self.call("XLEN", "invoices") < 3 else self.read("0")
StopsWorking().run()
"""
ONLY_PLACES = f"""
import sys
sys.path.insert(0, {str(EXAMPLE)!r})
from orders import Shop
Shop.work = lambda _: None
Shop().run()
"""
# One with the Redis protocol, and one with gRPC.
TWO_PRODUCERS = """
"$1" -c "$2" &
for n in $(seq 3000); do printf '{"n":%d}\\n' "$n"; sleep 0.1; done | "$0" --timeout=30s append lines --jsonl -
"""
# Unlike the example, it does not wait for the end of a fault.
DROPS_ORDERS = f"""
import contextlib, itertools, sys, time
sys.path.insert(0, {str(EXAMPLE)!r})
from orders import RedisError, Shop
redis = Shop().redis
for order in itertools.count(1):
    with contextlib.suppress(RedisError):
        redis.execute_command("XADD", "orders", "*", "order", f"ORD-{{order:05}}")
    time.sleep(0.1)
"""
GIVES_UP = f"""
import sys
sys.path.insert(0, {str(EXAMPLE)!r})
from orders import Shop
class GivesUp(Shop):
    def bill(self, entry_id, order):
        if int(order) % 2:
            return super().bill(entry_id, order)
        self.call("XNACK", "orders", "billing", "FATAL", "IDS", 1, entry_id)
shop = GivesUp()
shop.call("XGROUP CREATE", "orders", "billing", "0", "MKSTREAM")
shop.call("XGROUP", "POLICY", "orders", "billing", "DEADLETTER", "dead")
shop.run()
"""
# It bills ten orders at a time, the newest first.
OVERTAKES = f"""
import sys
sys.path.insert(0, {str(EXAMPLE)!r})
from orders import Shop
class Overtakes(Shop):
    def receive(self):
        self.read(">")
        entries = self.read("0")
        return entries[::-1] if len(entries) == 10 else []
Overtakes().run()
"""
STOPS_AT_ERROR = f"""
import contextlib, itertools, sys, time
sys.path.insert(0, {str(EXAMPLE)!r})
from orders import RedisError, Shop
redis = Shop().redis
with contextlib.suppress(RedisError):
    for order in itertools.count():
        redis.execute_command("XADD", "orders", "*", "order", order)
        time.sleep(0.1)
time.sleep(300)
"""


class Judge(Case):
    def report(self, done, code, verdict):
        self.assert_exit(done, code)
        report = json.loads(done.stdout)
        self.assertEqual((report["passed"], report["verdicts"]), (code == 0, {"cluster": "passed", "program": verdict}))
        return report

    def test_a_correct_program_passes_although_it_is_stopped_at_work(self):
        checks = ["--unique-field", "orders", "order", "--exactly-once", "orders", "order", "invoices", "--nothing-pending"]
        verify = 'test -n "$REDIS_URL"'
        done = self.chaos(LOST_REPLIES, "--for=30s", "--grace=5s", *checks, "--verify", verify, "--", *program(None), **ENDLESS)
        report = self.report(done, 0, "passed")
        self.assertEqual([check["result"] for check in report["program"]["checks"]], ["passed"] * 4)
        self.assertIn("before and after each regular write", report["program"]["checks"][1]["counted"])
        self.assertEqual([kills["write"] for kills in report["kills"]], ["XACK orders", "XADD invoices", "XADD orders"])

    def test_a_duplicate_names_its_entries_and_the_lost_reply(self):
        # Only an append whose reply is lost becomes a duplicate, so the loss is repeated.
        scenario = "".join(LOST_REPLIES.replace('"3s"', f'"{at}s"') for at in (3, 6, 9, 12))
        done = self.chaos(scenario, "--grace=1s", "--unique", "orders", "--", *program("no-key"), **ENDLESS)
        case = failed_checks(self.report(done, 4, "failed"))["--unique"]["cases"][0]
        self.assertEqual((case["fault"], len(set(case["entries"])) > 1), ("lose replies", True))
        self.assertIn(case["subject"], (self.folder / "timeline.html").read_text())

    def test_a_kill_finds_an_early_acknowledgement(self):
        checks = ["--exactly-once", "orders", "order", "invoices"]
        done = self.chaos("", "--for=30s", "--grace=1s", *checks, "--", *program("acknowledges-first"), **ENDLESS)
        finding = failed_checks(self.report(done, 4, "failed"))["--exactly-once"]
        self.assertIn("acknowledged or skipped without a result", finding["problem"])
        self.assertIn("kill the program", finding["cases"][0]["fault"])

    def test_a_kill_finds_a_mark_before_the_work(self):
        checks = ["--exactly-once", "orders", "order", "invoices"]
        done = self.chaos("", "--for=30s", "--grace=1s", *checks, "--", sys.executable, "-c", MARKS_FIRST, **ENDLESS)
        report = self.report(done, 4, "failed")
        self.assertIn("skipped without a result", failed_checks(report)["--exactly-once"]["problem"])
        self.assertIn("kill the program after SET seen:*", [fault["description"] for fault in report["faults"]])

    def test_a_program_that_was_not_killed_at_each_write_does_not_pass(self):
        done = self.chaos("", "--for=1s", "--grace=8s", "--nothing-pending", "--", *program(None), **ENDLESS)
        self.assertIn("was never killed", self.report(done, 2, "not_judged")["program"]["checks"][0]["counted"])

    def test_a_missing_timeout_is_found_at_any_node(self):
        options = ["--seed=1", "--for=16s", "--grace=1s", "--max-pause=6s"]
        done = self.dev("chaos", *options, "--", sys.executable, "-c", WAITS_FOREVER, **ENDLESS)
        self.assertEqual(failed_checks(self.report(done, 4, "failed"))["--max-pause"]["cases"][0]["fault"], "freeze node 2")

    def test_lost_requests_find_a_producer_that_drops_orders(self):
        options = ["--seed=1", "--for=16s", "--grace=3s", "--no-gaps", "orders", "order"]
        done = self.dev("chaos", *options, "--", sys.executable, "-c", DROPS_ORDERS)
        finding = failed_checks(self.report(done, 4, "failed"))["--no-gaps"]
        self.assertIn("never stored in orders", finding["problem"])
        self.assertIn("lose requests", [case["fault"] for case in finding["cases"]])

    def test_dead_letters_fail_only_the_check_that_limits_them(self):
        options = ["--for=12s", "--grace=3s", "--exactly-once", "orders", "order", "invoices", "--max-dead-letters=2"]
        done = self.chaos(LOST_REPLIES, *options, "--", sys.executable, "-c", GIVES_UP, **ENDLESS)
        found = failed_checks(self.report(done, 4, "failed"))
        self.assertEqual(list(found), ["--max-dead-letters"])
        self.assertEqual({case["fault"] for case in found["--max-dead-letters"]["cases"]}, {None})
        self.assertRegex((self.folder / "timeline.html").read_text(), r"found a mistake \([1-9]\d* dead letters\)")

    def test_a_result_that_overtakes_one_of_its_customer_is_found(self):
        options = ["--for=12s", "--grace=3s", "--exactly-once", "orders", "order", "invoices", "--in-order", "orders", "customer"]
        done = self.chaos("", *options, "--", sys.executable, "-c", OVERTAKES, **ENDLESS)
        case = failed_checks(self.report(done, 4, "failed"))["--in-order"]["cases"][0]
        self.assertRegex(case["subject"], r"^customer=\d: order=\d+ came after order=\d+$")

    def test_a_starved_run_blames_no_program(self):
        # The program stops the nodes for most of the time, as a busy machine would. The run does not know that as a fault.
        script = """
            nodes=$(cat "$MILLSTREAM_LOCAL_DIR"/?.pid)
            for _ in $(seq 30); do kill -STOP $nodes; sleep 0.3; kill -CONT $nodes; sleep 0.01; done
            exit 1"""
        done = self.chaos("", "--for=1m", "--must-exit", "--", "sh", "-c", script)
        self.assertIn("overloaded", self.report(done, 2, "not_judged")["program"]["starvation"])

    def test_a_kill_finds_forgotten_pending_entries(self):
        done = self.chaos("", "--for=30s", "--grace=1s", "--nothing-pending", "--", *program("forgets-pending"), **ENDLESS)
        self.assertIn("still pending", failed_checks(self.report(done, 4, "failed"))["--nothing-pending"]["problem"])

    def test_a_kill_finds_work_that_is_not_idempotent(self):
        checks = ["--verify", 'test -z "$(sort billed | uniq -d)"', "--seed=3", "--for=40s", "--grace=1s"]
        done = self.dev("chaos", *checks, "--", sys.executable, "-c", WRITES_FILE, **ENDLESS)
        self.assertEqual(list(failed_checks(self.report(done, 4, "failed"))), ["--verify"])

    def test_kills_reach_a_worker_in_its_own_process_group(self):
        script = ["sh", "-c", 'timeout 300 "$@" & echo $! >>pids; wait', "sh"]
        done = self.chaos("", "--for=30s", "--grace=1s", "--verify=true", "--", *script, *program(None), **ENDLESS)
        self.report(done, 0, "passed")
        pids = (self.folder / "pids").read_text().split()
        self.assertGreater(len(pids), 1)
        self.assertEqual([pid for pid in pids if state(pid)], [])

    def test_kills_reach_a_worker_whose_parent_has_ended(self) -> None:
        script = ["sh", "-c", '(timeout 100 "$@" >/dev/null 2>&1 & echo $! >>pids); sleep 300', "sh"]
        done = self.chaos("", "--for=30s", "--grace=1s", "--verify=true", "--", *script, *program(None), **ENDLESS)
        self.report(done, 0, "passed")
        pids = (self.folder / "pids").read_text().split()
        self.assertGreater(len(pids), 1)
        self.assertEqual([pid for pid in pids if state(pid)], [])

    def test_a_worker_that_has_stopped_does_not_pass(self) -> None:
        options = ["--for=15s", "--grace=5s", "--nothing-pending", "--verify=true"]
        done = self.chaos("", *options, "--", sys.executable, "-c", STOPS_WORKING, **ENDLESS)
        checks = self.report(done, 2, "not_judged")["program"]["checks"]
        self.assertEqual(["orders / billing stopped" in check["counted"] for check in checks], [True, True], checks)

    def test_a_producer_that_has_stopped_at_its_first_error_does_not_pass(self) -> None:
        options = ["--seed=1", "--for=5s", "--grace=1s", "--unique", "orders"]
        self.report(self.dev("chaos", *options, "--", sys.executable, "-c", STOPS_AT_ERROR), 2, "not_judged")

    def test_a_producer_passes_after_the_reply_to_an_append_was_lost(self) -> None:
        options = ["--seed=7", "--for=21s", "--grace=2s", "--unique=orders", "--unique=lines"]
        done = self.dev("chaos", *options, "--", "sh", "-c", TWO_PRODUCERS, CLI[0], sys.executable, ONLY_PLACES, **ENDLESS)
        self.report(done, 0, "passed")

    def test_a_loss_of_replies_that_misses_the_program_proves_nothing(self):
        script = ["sh", "-c", 'sleep 5; exec "$@"', "sh"]
        done = self.dev("chaos", "--seed=1", "--for=4s", "--grace=8s", "--unique", "orders", "--", *script, *program("no-key"))
        self.assertIn("nothing was appended while", self.report(done, 2, "not_judged")["program"]["checks"][0]["counted"])

    def test_a_program_with_one_node_stands_still(self):
        done = self.chaos(step(3, "kill", 1, 10), "--grace=1s", "--max-pause=4s", "--", *program("one-node"), **ENDLESS)
        self.assertEqual(failed_checks(self.report(done, 4, "failed"))["--max-pause"]["cases"][0]["fault"], "kill node 1")

    def test_a_hang_and_a_failed_command_are_found(self):
        done = self.chaos("", "--for=1s", "--grace=100ms", "--must-exit", "--verify=false", "--", "sleep", "300")
        self.assertEqual(list(failed_checks(self.report(done, 4, "failed"))), ["--must-exit", "--verify"])

    def test_a_misspelt_stream_does_not_pass(self):
        done = self.chaos("", "--for=1s", "--grace=100ms", "--unique", "odrers", "--", "sleep", "300")
        self.assertIn("no entry in odrers", self.report(done, 2, "not_judged")["program"]["checks"][0]["counted"])

    def test_a_check_whose_fault_has_not_occurred_does_not_pass(self):
        done = self.dev("chaos", "--for=5m", "--max-pause=10s", "--verify=true", "--", "sleep", "4")
        self.assert_exit(done, 2)
        report = json.loads(done.stdout)
        # The program exits while the run still waits for writes to kill it at, so the cluster gets no fault either.
        self.assertEqual(report["verdicts"], {"cluster": "not_judged", "program": "not_judged"})
        self.assertEqual([check["result"] for check in report["program"]["checks"]], ["not_judged"] * 2)

    def test_a_scenario_without_faults_proves_nothing(self):
        done = self.chaos("", "--for=3s", "--grace=100ms", "--unique", "orders", "--max-pause=10s", "--", *program("no-key"))
        checks = self.report(done, 2, "not_judged")["program"]["checks"]
        self.assertEqual([check["result"] for check in checks], ["not_judged"] * 2)

    def test_wrong_options_are_refused(self):
        self.assert_exit(self.dev("chaos", "--must-exit"), 2, "need that program")
        self.assert_exit(self.dev("chaos", "--for=10s", "--max-pause=10s", "--", "true"), 2, "--for 18s")
        self.assert_exit(self.dev("chaos", "--exactly-once", "orders", "order", "orders", "--", "true"), 2, "another stream")
        self.assert_exit(self.dev("chaos", "--in-order", "orders", "customer", "--", "true"), 2, "needs --exactly-once orders")
        self.assertEqual(list(self.folder.iterdir()), [])

    def test_parallel_runs_have_their_own_pages(self):
        (self.folder / "empty.toml").write_text("")
        options = ["chaos", "--scenario=empty.toml", "--for=2m", "--", "sh", "-c"]
        with ThreadPoolExecutor() as pool:
            first = pool.submit(self.dev, *options, "touch first; until [ -e second ]; do sleep 0.1; done")
            wait_for("the first program", (self.folder / "first").exists)
            self.assert_exit(self.dev("chaos", "--report=timeline.html"), 2, "another run")
            runs = [self.dev(*options, "touch second"), first.result()]
        pages = [self.report(done, 0, "not_judged")["report"].rpartition("/")[2] for done in runs]
        self.assertEqual(pages, ["timeline-2.html", "timeline.html"])
