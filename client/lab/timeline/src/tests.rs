//! Reports of small, failed, empty and very large runs.

use millstream_client::NodeRole;
use millstream_workload::checks::{self, Check, Evidence};
use millstream_workload::history::{Action, Call, Id, Outcome, Placed, Put, Response};

use crate::chart::Chart;
use crate::traffic::Traffic;
use crate::*;

fn call(ms: u64, took_ms: u64, action: Action, outcome: Outcome) -> Call {
    let response = Some(Response { moment: ms + 1, ms: ms + took_ms, index: None, outcome });
    Call { client: "producer".into(), made: ms, made_ms: ms, action, response }
}

fn append(ms: u64) -> Call {
    let put = Put { stream: "s".into(), content: format!("e{ms}").into(), ..Put::default() };
    call(ms, 3, Action::Append(put), Outcome::Appended(vec![Placed::At { id: Id { ms, seq: 0 }, trimmed: 0 }]))
}

/// A run with overlapping faults, in which everything has this name.
fn run(name: &str, duration_ms: u64, streams: usize) -> Timeline {
    let every = |ms| (0..duration_ms).step_by(ms);
    let name = || name.to_owned();
    let states = every(5_000).map(|ms| (ms, NodeState::Answers { role: NodeRole::Leader, term: 1 + ms / 5_000 }));
    let fault = |start_ms| Fault {
        start_ms,
        end_ms: start_ms + 12_000,
        kind: FaultKind::Network,
        description: name(),
        nodes: vec![0],
    };
    let pauses = vec![Period { start_ms: 1_000, end_ms: 3_400 }];
    let stream = StreamActivity { stream: name(), appended: 5, pauses: pauses.clone() };
    let group = GroupActivity {
        stream: name(),
        group: name(),
        lag: 0,
        pending: 0,
        repeated_deliveries: 2,
        dead_letters: 0,
        pauses,
    };
    Timeline {
        title: name(),
        command: name(),
        duration_ms,
        nodes: vec![Lane { name: name(), states: states.collect() }; 7],
        phases: vec![(0, name())],
        faults: every(5_000).map(fault).collect(),
        calls: every(10).map(append).collect(),
        checks: vec![CheckResult { name: name(), counted: name(), failure: None }],
        program: Some(Program {
            command: name(),
            ending: name(),
            has_failed: false,
            starvation: None,
            checks: Vec::new(),
            streams: vec![stream; streams],
            groups: vec![group; streams],
        }),
        refused_step: None,
    }
}

/// A failed check of the program, in which everything has this name.
fn mistake(name: &str) -> ProgramCheck {
    let name = || name.to_owned();
    let period = Period { start_ms: 2_000, end_ms: 3_000 };
    let case = Case { subject: name(), entries: vec![name()], period, fault: Some(name()) };
    ProgramCheck::judged(name(), name(), Some(Finding { problem: name(), advice: name(), cases: vec![case] }))
}

#[test]
fn the_cluster_and_the_program_have_their_own_verdicts() {
    use Judgement::{Failed, NotJudged, Passed};

    let mut run = run("exited", 10_000, 1);
    assert!(
        run.text().contains("The cluster: PASSED: 1 check found no violation under 2 faults\nYour program: NOT JUDGED")
    );
    for part in ["<strong>PASSED", "<strong>NOT JUDGED", "leader, term 2", "1 pause of 2.4 s"] {
        assert!(run.html().contains(part), "{part}");
    }
    for (check, expected) in [
        (ProgramCheck::judged("--must-exit".into(), String::new(), None), Passed),
        (ProgramCheck::not_judged("--unique s".into(), "no entries".into()), NotJudged),
        (mistake("twice"), Failed),
    ] {
        run.program.as_mut().expect("a program").checks.push(check);
        assert_eq!(run.judgements(), (Passed, Some(expected)));
    }
    assert!(run.text().contains("twice (twice) at 2.000 s; fault: twice"));
    let chart = Chart::of(&run);
    let marks = &chart.rows.iter().find(|row| row.name == "twice").expect("the row of the finding").bars;
    assert_eq!((marks[0].x, marks[0].width), (200, 100));
    run.refused_step = Some("the step at 2.0 s".into());
    assert!(run.text().contains("INCOMPLETE: 1 check found no violation, but the run skipped the step at 2.0 s\n"));
    run.checks[0].failure = Some(Failure { problem: "lost".into(), at_ms: None, calls: vec![] });
    assert_eq!(run.judgements(), (Failed, Some(NotJudged)));
    run.program.as_mut().expect("a program").has_failed = true;
    assert!(run.text().ends_with("Your program: FAILED: it exited (0 dead letters)\n"));
    run.program.as_mut().expect("a program").starvation = Some("overloaded".into());
    assert!(run.text().ends_with("Your program: NOT JUDGED: overloaded (0 dead letters)\n"));
}

#[test]
fn the_verdict_counts_the_dead_letters_and_the_program_comes_before_the_test_clients() {
    let mut run = run("shop", 10_000, 2);
    let program = run.program.as_mut().expect("a program");
    (program.groups[0].dead_letters, program.groups[1].dead_letters) = (70, 1);
    program.checks.push(ProgramCheck::judged("--must-exit".into(), String::new(), None));
    assert!(run.text().ends_with("Your program: PASSED: 1 check found no mistake (71 dead letters)\n"));
    let page = run.html();
    let position = |part| page.find(part).expect(part);
    assert!(position("appended by your program") < position("pause in appends"));
    assert!(position("pause in appends") < position("Test clients"));
}

#[test]
fn slow_calls_show_starvation_only_outside_of_faults() {
    let starvation = |slow: std::ops::Range<u64>, fault_end_ms| {
        let mut run = run("x", 40_000, 1);
        run.faults.truncate(1);
        run.faults[0].end_ms = fault_end_ms;
        for call in run.calls.iter_mut().filter(|call| slow.contains(&call.made_ms)) {
            call.response.as_mut().expect("a response").ms += 200;
        }
        run.starvation(Period { start_ms: 0, end_ms: 40_000 })
    };
    assert_eq!(starvation(0..20_000, 18_000), None);
    assert_eq!(starvation(30_000..34_000, 18_000), None, "a short stall");
    assert_eq!(starvation(30_000..36_000, 0), None, "less than a quarter");
    let reason = starvation(30_000..40_000, 18_000).expect("starved");
    assert!(reason.contains("in 10 of 20 seconds"), "{reason}");
}

#[test]
fn an_empty_run_has_not_passed() {
    assert!(Timeline::default().html().contains("<strong>NOT JUDGED"));
    assert!(Timeline::default().text().ends_with("no check has run\n"));
}

#[test]
fn the_earliest_violation_is_marked_with_its_operations() {
    let mut run = run("x", 10_000, 1);
    for at_ms in [None, Some(9_000)] {
        let failure = Some(Failure { problem: "later".into(), at_ms, calls: vec![] });
        run.checks.push(CheckResult { failure, ..run.checks[0].clone() });
    }
    let evidence = Evidence { calls: vec![append(2_500), append(2_600)], ..Evidence::default() };
    run.checks.push(CheckResult::of(Check::AcknowledgedAppendsStay, &evidence, &checks::check(&evidence)));
    assert_eq!(Chart::of(&run).violation, Some((250, "first violation at 2.503 s".into())));
    for report in [run.html(), run.text()] {
        assert!(report.contains("appended as 2500-0") && report.contains("2 acknowledged entries"), "{report}");
    }
}

#[test]
fn blocking_reads_and_errors_have_no_latency() {
    let read = Action::ReadGroup { group: Default::default(), consumer: "c".into(), count: 1, wait_ms: 900 };
    let calls = [
        append(0),
        call(10, 900, read.clone(), Outcome::Delivered { entries: vec![], deleted: vec![] }),
        call(20, 900, read, Outcome::NothingChanged { reason: String::new(), text: String::new() }),
        call(30, 900, append(30).action, Outcome::Unknown(String::new())),
        Call { response: None, ..append(40) },
    ];
    let total = Traffic::total(&calls);
    assert_eq!((total.appended, total.refused, total.unknown, total.latency_ms(100)), (1, 1, 2, Some(3)));
}

#[test]
fn names_stay_text() {
    let name = "<i>\u{1b}\u{202e}\nforged";
    let mut run = run(name, 10_000, 1);
    let action = Action::Describe { stream: name.into() };
    run.calls[0] = Call { client: name.into(), ..call(0, 1, action, Outcome::Unknown(name.into())) };
    run.checks[0].failure = Some(Failure { problem: name.into(), at_ms: None, calls: vec![0] });
    run.program.as_mut().expect("a program").checks.push(mistake(name));
    assert!(!run.html().contains("<i>"));
    for report in [run.html(), run.text()] {
        assert!(
            report.contains("\\nforged") && !report.contains("\nforged") && !report.contains(['\u{1b}', '\u{202e}'])
        );
    }
}

#[test]
fn a_large_run_has_a_small_report() {
    let mut run = run("isolate node 1", 600_000, 1_000);
    let group = &mut run.program.as_mut().expect("a program").groups[999];
    (group.stream, group.pending) = ("stuck".into(), 1);
    run.checks = vec![run.checks[0].clone(); 60];
    assert!(run.html().len() < 500_000);
    assert!(run.text().lines().count() <= 26);
    let chart = Chart::of(&run);
    assert!(chart.height < 900);
    assert!(chart.rows.iter().any(|row| row.name.starts_with("stuck")));
    let faults = &chart.rows.iter().find(|row| row.name.is_empty()).expect("the row of the faults").bars;
    assert_eq!(faults.len(), 120);
    for (place, bar) in faults.iter().enumerate() {
        assert!(faults[..place].iter().all(|other| other.y != bar.y || other.x + other.width <= bar.x));
    }
}
