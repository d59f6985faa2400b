//! Random mistakes and their merges while an [`Application`] runs. `MERGE_CASES` sets the number of seeds, and `MERGE_SEED` the first.

use std::panic::{AssertUnwindSafe, catch_unwind};

use millstream_streams::undo::Selection;
use millstream_streams::{EntryId, Key};

use super::application::Application;
use super::node::Undo;
use crate::support::setting;

/// Seeds that have found a fault.
const REGRESSIONS: [u64; 1] = [537];

fn stream() -> Key {
    "s".parse().unwrap()
}

/// Returns its log index. With `is_alone`, it may share its millisecond with appends, or be a series of trims.
fn make_mistake(application: &mut Application, is_alone: bool) -> u64 {
    let Application { random, node, .. } = application;
    if !is_alone || random.once_in(2) {
        node.now_ms += 1;
    }
    let mistake = match random.below(9) {
        0 | 1 => "DEL s".to_owned(),
        2 => "FLUSHALL".to_owned(),
        3 | 4 => format!("XTRIM s MAXLEN {}", random.below(5)),
        5 => "XGROUP DESTROY s g0".to_owned(),
        6 => "XGROUP SETID s g0 $".to_owned(),
        7 => format!("XGROUP SETID s g0 {}", random.between(900, node.now_ms)),
        _ => "XGROUP DELCONSUMER s g0 c0".to_owned(),
    };
    application.is_rewound |= mistake.contains("DESTROY") || mistake.contains("SETID") && !mistake.ends_with('$');
    let most = if is_alone && application.random.once_in(3) { 2 } else { 0 };
    let (before, after) = (application.appends(0, most), application.appends(0, most));
    let EntryId { ms: last_ms, .. } = application.node.state.last_id(&stream());
    if !mistake.starts_with('X') && (last_ms == application.node.now_ms || !before.is_empty()) {
        application.ambiguous_ms.insert(application.node.now_ms);
    }
    let index = application.send(&[before, vec![mistake.clone()], after].concat()).index;
    let has_trimmed = application.node.state.stream_info(&stream()).is_ok_and(|it| it.length < it.entries_added);
    if is_alone && mistake.contains("XTRIM") && has_trimmed && application.random.once_in(2) {
        for _ in 0..3 {
            application.work(15);
            application.send(std::slice::from_ref(&mistake));
        }
        application.finish_jobs_in_progress();
    }
    index
}

/// The error is an interruption or a conflict.
fn try_merge(application: &mut Application, mistake: u64) -> Result<Undo, String> {
    application.trace.push(format!("plan the undo of {mistake}"));
    let mut undo = Undo::plan(&application.node, Selection::Command, mistake)?;
    let pace = application.random.pick(&[0, 2, 8]);
    while !undo.is_merged() {
        application.work(pace);
        if application.random.once_in(30) {
            return Err("interrupted; repeat the command".to_owned());
        }
        undo.step(&mut application.node)?;
    }
    Ok(undo)
}

/// `damaged_until` is the log index at the end of the last mistake.
fn merge(application: &mut Application, mistake: u64, damaged_until: u64) -> Undo {
    for _ in 0..30 {
        // The archive is always some time behind.
        application.node.wait(1);
        application.late_until = damaged_until;
        let conflict = match try_merge(application, mistake) {
            Ok(undo) => {
                application.trace.push("merged".to_owned());
                return undo;
            }
            Err(conflict) => conflict,
        };
        assert!(conflict.contains("repeat the command"), "{conflict}");
        application.count_late_acknowledgements();
        assert!(!conflict.contains("deferred") && !conflict.contains("waiting"), "{conflict}");
        application.trace.push(conflict);
    }
    panic!("the merge never succeeds");
}

fn run(application: &mut Application) {
    for _ in 0..application.random.between(1, 2) {
        application.work(60);
        let mut mistakes = Vec::new();
        let count = application.random.pick(&[1, 1, 2]);
        let mut damaged_until = 0;
        for _ in 0..count {
            mistakes.push(make_mistake(application, count == 1));
            damaged_until = application.node.state.applied_index();
            application.work(40);
        }
        // The newest first.
        while let Some(mistake) = mistakes.pop() {
            let undo = merge(application, mistake, damaged_until);
            application.is_rewound &= !mistakes.is_empty();
            application.work(5);
            undo.finish(&mut application.node);
            application.count_late_acknowledgements();
            if application.random.once_in(3) {
                application.work(10);
                let repeated = Undo::plan(&application.node, Selection::Command, mistake).unwrap();
                assert!(repeated.is_merged(), "a repeated undo of {mistake} changes something");
            }
            if application.is_rewound {
                application.finish_jobs_in_progress();
            }
        }
    }
    application.work(30);
    application.check();
}

#[test]
fn merges_lose_no_job_and_repeat_no_acknowledged_one() {
    let (first, cases) = (setting("MERGE_SEED").unwrap_or(0), setting("MERGE_CASES").unwrap_or(100));
    let failure = |seed| {
        let mut application = Application::new(seed);
        catch_unwind(AssertUnwindSafe(|| run(&mut application))).is_err().then_some((seed, application.trace))
    };
    let mut failures: Vec<_> = (first..first + cases).chain(REGRESSIONS).filter_map(failure).collect();
    failures.sort_by_key(|(_, trace)| trace.len());
    let seeds: Vec<_> = failures.iter().map(|(seed, _)| seed).collect();
    assert!(seeds.is_empty(), "the seeds {seeds:?} fail; the first one after:\n{}", failures[0].1.join("\n"));
}
