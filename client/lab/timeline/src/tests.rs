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
    assert!(run.text().ends_with("Your program: FAILED: it exited\n"));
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
