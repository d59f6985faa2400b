"""The reports, exit codes and scenarios of `millstream dev chaos`."""

import json
import shutil
import signal
import sys
from pathlib import Path

import dev
from case import Case, step
from launcher import ENVIRONMENT, start
from planted_bugs import BUGS, find
from support import wait_for


class Chaos(Case):
    def report(self, done, code):
        self.assert_exit(done, code)
        report = json.loads(done.stdout)
        self.assertEqual(report["passed"], code == 0)
        self.assertEqual({check["name"]: check["failure"] for check in report["checks"]}, dict.fromkeys(BUGS))
        self.assertEqual(self.directories(), [])
        return report

    def test_random_faults_pass_and_a_running_program_is_stopped(self):
        done = self.dev("chaos", "--seed=7", "--for=8s", "--grace=100ms", "--", "sleep", "300")
        report = self.report(done, 0)
        self.assertGreater(len(report["faults"]), 0)
        self.assertIn("was stopped", report["program"]["ending"])
        self.assertEqual(report["verdicts"], {"cluster": "passed", "program": "not_judged"})
        self.assertIn("no acknowledged append is lost", (self.folder / "timeline.html").read_text())

    def test_a_wrapped_program_gets_time_to_stop_and_its_verdict_counts(self):
        worker = "(trap 'sleep 1; touch stopped; exit' TERM; while true; do sleep 1; done) &"
        done = self.chaos("", "--for=2s", "--grace=100ms", "--", "sh", "-c", f"{worker} trap 'exit 1' TERM; wait")
        self.assertEqual(self.report(done, 4)["faults"], [])
        self.assertTrue((self.folder / "stopped").exists())

    def test_a_program_that_crashes_or_hangs_at_sigterm_has_failed(self):
        loop = "while true; do sleep 1; done"
        for script, ending in (
            (f"trap 'kill -USR1 $$' TERM; {loop}", "SIGUSR1"),
            (f"(trap '' TERM; {loop}); true", "did not stop at SIGTERM"),
        ):
            with self.subTest(ending):
                report = self.report(self.chaos("", "--for=2s", "--grace=100ms", "--", "sh", "-c", script), 4)
                self.assertIn(ending, report["program"]["ending"])

    def test_a_node_that_is_killed_from_outside_fails_the_run(self):
        done = self.chaos("", "--for=5m", "--", "sh", "-c", 'kill -KILL "$(cat "$MILLSTREAM_LOCAL_DIR/2.pid")"; sleep 3')
        self.assert_exit(done, 1)
        [failed] = [check for check in json.loads(done.stdout)["checks"] if check["failure"]]
        self.assertEqual(failed["name"], "no node stops without a reason")
        self.assertIn("node 2 has ended with signal: 9", failed["failure"]["problem"])

    def test_a_program_that_exits_before_the_first_fault_has_not_passed(self):
        done = self.chaos(step(300, "kill", 1), "--", "true")
        self.assertEqual(self.report(done, 2)["faults"], [])
        self.assertIn("skipped all faults", done.stderr)

    def test_scenario(self):
        scenario = step(0.2, "wipe", 1) + step(0, "isolate", 2) + step(0.1, "slow", 3, 0.5, delay="20ms")
        report = self.report(self.chaos(scenario, "--report=page.html"), 2)
        self.assertEqual([fault["description"] for fault in report["faults"][:2]], ["isolate node 2", "slow node 3 by 20 ms"])
        [skipped] = report["skipped"]
        self.assertIn("wipe", skipped)
        for part in ("isolate node 2", "<strong>INCOMPLETE", "skipped the step at 0.2 s"):
            self.assertIn(part, (self.folder / "page.html").read_text())

    def test_report_has_the_figures_of_the_program(self):
        done = self.chaos("", "--for=5m", "--", sys.executable, Path(__file__).with_name("known_program.py"))
        program = self.report(done, 4)["program"]
        # No option allows its dead letters.
        self.assertEqual([(check["name"], check["result"]) for check in program["checks"]], [("--max-dead-letters 0", "failed")])
        self.assertIn("the program has finished", done.stderr)
        keys = ("stream", "group", "pending", "lag", "repeated_deliveries", "dead_letters")
        groups = [tuple(group[key] for key in keys) for group in program["groups"]]
        self.assertCountEqual(groups, [("orders", "billing", 5, 3, 4, 0), ("jobs", "workers", 0, 0, 6, 3)])
        streams = {stream["stream"]: stream for stream in program["streams"]}
        appended = {name: stream["appended"] for name, stream in streams.items()}
        self.assertEqual(appended, {"orders": 10, "jobs": 3, "dead": 3, "ticks": 40})
        # The producer rests by itself: the run has no fault.
        self.assertEqual(streams["ticks"]["pauses"], [])

    def test_exit_code_1_keeps_the_data_of_a_planted_bug(self):
        report = find(self, "batches are whole")
        self.assertTrue(Path(report["data_dir"], "1.log").exists())

    def test_exit_code_2_for_wrong_use(self):
        self.assert_exit(self.dev("chaos", "--for=2h"), 2, "1h")
        self.assert_exit(self.dev("chaos", "--report=absent/page.html"), 2, "absent/page.html")
        self.assert_exit(self.dev("chaos", "--", "./absent"), 2, "absent")
        self.assertEqual(self.directories(), [])
        self.assert_exit(self.chaos("", "--for=5m", "--", *dev.CLI, "delete-all", "--yes"), 2, "FLUSHALL")
        # The logs stay, because they show which client has deleted the streams.
        self.assertEqual(len(self.directories()), 1)

    def test_exit_code_3_if_the_nodes_do_not_start(self):
        self.assert_exit(self.dev("chaos", f"--node-program={shutil.which('false')}"), 3, "node")

    def test_exit_code_4_if_the_program_fails(self):
        report = self.report(self.dev("chaos", "--", "sh", "-c", "exit 9"), 4)
        self.assertIn("code 9", report["program"]["ending"])

    def test_exit_code_130_after_ctrl_c(self):
        command = [*dev.CLI, "dev", "chaos", "--", "sh", "-c", "touch started; sleep 300"]
        process = start(self.stack, command, self.folder / "log", cwd=self.folder, env=ENVIRONMENT | {"TMPDIR": self.folder})
        wait_for("the program", (self.folder / "started").exists)
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(dev.TIMEOUT_SECONDS), 130)
        wait_for("the removal of the directory", lambda: not self.directories())

    def test_errors_of_a_scenario_name_their_line(self):
        for second_step, message in (
            (step(2, "kill", 1, fro="1s"), "line 9: .*fro"),
            (step(2, "kill", 1, delay="1s"), "line 9: .*delay"),
            (step(2, "kill", 4), "line 8: .*4"),
            (step(2, "explode", 1), "line 7: .*explode"),
            (step(7200, "kill", 1), "line 6: .*1h"),
            ("[[steps]]", "line 5: .*steps"),
            ("[[step", "line 5: "),
        ):
            with self.subTest(message):
                self.assert_exit(self.chaos(step(1, "kill", 1) + second_step), 2, f"scenario.toml: {message}")
