use millstream_streams::*;

use crate::jobs::{Jobs, names};

fn max_length(jobs: &Jobs, stream: &str) -> Option<u64> {
    jobs.state.stream_info(&stream.parse().unwrap()).unwrap().config.retention.max_length
}

/// All steps of XDEFAULTS APPLY or PREVIEW.
fn changes(jobs: &mut Jobs, request: &str) -> Vec<SettingChange> {
    let (mut all, mut next) = (Vec::new(), Some(0));
    while let Some(cursor) = next {
        let Reply::DefaultsApplied(step) = jobs.run(&format!("XDEFAULTS {request} {cursor}")) else { panic!() };
        all.extend(step.changes);
        next = Some(step.cursor).filter(|cursor| *cursor != 0);
    }
    all
}

#[test]
fn a_new_stream_gets_each_setting_from_the_longest_pattern() {
    let mut jobs = Jobs::new("NONE");
    jobs.run("XDEFAULTS SET * RETENTION MAXLEN 10 CAPACITY MAXUNFINISHED 7 OFFLOAD KEEPBYTES 5");
    jobs.run("XDEFAULTS SET jobs:* RETENTION MAXLEN 20");
    jobs.run("XDEFAULTS SET jobs:audit RETENTION NONE");
    assert_eq!(max_length(&jobs, "s"), None);
    for create in ["XADD {} * a b", "XGROUP CREATE {} g 0 MKSTREAM", "XSCHEDULE ADD {} DELAY 9 a b"] {
        jobs.run("FLUSHALL");
        jobs.restart();
        for (stream, expected) in [("s", Some(10)), ("jobs:mail", Some(20)), ("jobs:audit", None)] {
            jobs.run(&create.replace("{}", stream));
            let unfinished = jobs.state.capacity(&stream.parse().unwrap()).unwrap().max_unfinished;
            assert_eq!((max_length(&jobs, stream), unfinished), (expected, Some(7)), "{create}");
        }
        assert_eq!(jobs.state.offload_infos().count(), 3);
    }
    assert_eq!(jobs.run("XDEFAULTS DEL jobs:*"), DefaultsSet { existed: true }.into());
    jobs.restart();
    jobs.run("XADD jobs:new * a b");
    assert_eq!(max_length(&jobs, "jobs:new"), Some(10));
}

#[test]
fn defaults_delete_neither_entries_before_the_first_group_nor_dead_letters() {
    let mut jobs = Jobs::new("NONE");
    jobs.run("XDEFAULTS SET s* RETENTION MAXLEN 0 ACKED POLICY LEASE 100 MAXDELIVERIES 1 DEADLETTER *:dead");
    jobs.run("DEL s");
    jobs.add(1, "n 1");
    jobs.restart();
    jobs.wait(9_000);
    jobs.run("XGROUP CREATE s g 0");
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.wait(9_000);
    assert_eq!((jobs.length("s"), jobs.length("s:dead"), max_length(&jobs, "s:dead")), (0, 1, None));
    assert_eq!(changes(&mut jobs, "APPLY s*"), []);
}

#[test]
fn a_preview_lists_what_applying_changes() {
    let mut jobs = Jobs::new("LEASE 9000");
    jobs.add(5, "n 1");
    jobs.read("ada", 1);
    (0..300).for_each(|n| drop(jobs.run(&format!("XGROUP CREATE s{n} g 0 MKSTREAM"))));
    jobs.run("XDEFAULTS SET s* RETENTION MAXLEN 2 KEEPREF POLICY ORDERBY key");
    let preview = changes(&mut jobs, "PREVIEW s*");
    assert_eq!((preview.len(), max_length(&jobs, "s")), (602, None));
    assert_eq!(
        preview[0],
        SettingChange { stream: names().0, setting: Setting::Retention(3), replaces: false, problem: None }
    );
    assert!(preview[1].replaces && preview[1].problem.as_ref().unwrap().contains("pending"));
    assert_eq!(changes(&mut jobs, "APPLY s*"), preview);
    jobs.restart();
    jobs.wait(1_000);
    assert_eq!((changes(&mut jobs, "APPLY s*"), jobs.length("s")), (preview[1..2].to_vec(), 2));
}

#[test]
fn invalid_defaults_are_refused() {
    let mut jobs = Jobs::new("NONE");
    for (request, problem) in [
        ("SET * RETENTION MAXLEN 5 CAPACITY MAXLEN 5", "stays full"),
        ("SET * CAPACITY MAXBYTES 0", "at least 1"),
        ("SET * POLICY MAXDELIVERIES 1", "needs a dead-letter stream"),
        ("SET * POLICY DEADLETTER *", "must not be the stream of the group"),
        ("APPLY * 0", "has no defaults"),
    ] {
        let refusal = jobs.refusal(&format!("XDEFAULTS {request}"));
        assert!(refusal.contains(problem), "{request}: {refusal}");
    }
}

#[test]
fn a_dead_letter_stream_is_known_by_its_name_and_a_source_is_not_mistaken_for_one() {
    for (template, dead) in [("*:dead", "s:dead"), ("spoiled", "spoiled")] {
        let mut jobs = Jobs::new("NONE");
        jobs.run(&format!("XDEFAULTS SET s* RETENTION MAXLEN 5 POLICY DEADLETTER {template}"));
        jobs.run(&format!("XGROUP CREATE {dead} monitor $ MKSTREAM"));
        jobs.add(1, &format!("{} s", DEAD_LETTER_FIELDS[0]));
        changes(&mut jobs, "APPLY s*");
        assert_eq!((max_length(&jobs, "s"), max_length(&jobs, dead)), (Some(5), None));
    }
}

#[test]
fn a_capacity_is_applied_above_the_retention_of_another_pattern() {
    let mut jobs = Jobs::new("NONE");
    jobs.run("XDEFAULTS SET * RETENTION MAXLEN 10");
    jobs.run("XDEFAULTS SET s* CAPACITY MAXLEN 5");
    changes(&mut jobs, "APPLY *");
    changes(&mut jobs, "APPLY s*");
    assert_eq!(jobs.state.capacity(&names().0).unwrap().max_length, Some(15));
}

#[test]
fn the_first_dead_letter_takes_the_retention_of_its_source_from_a_stream_that_a_reader_has_created() {
    let mut jobs = Jobs::new("LEASE 100 MAXDELIVERIES 1 DEADLETTER s:failed");
    jobs.run("XDEFAULTS SET s* RETENTION MAXLEN 0");
    jobs.run("XGROUP CREATE s:failed monitor $ MKSTREAM");
    assert_eq!(max_length(&jobs, "s:failed"), Some(0));
    jobs.add(1, "n 1");
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.wait(9_000);
    jobs.restart();
    assert_eq!((jobs.length("s:failed"), max_length(&jobs, "s:failed")), (1, None));
}

#[test]
fn a_dead_letter_takes_the_retention_of_its_source_from_a_stream_that_was_empty_when_it_was_applied() {
    let mut jobs = Jobs::new("LEASE 100 MAXDELIVERIES 1 DEADLETTER s:failed");
    jobs.add(1, "n 1");
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.wait(9_000);
    jobs.run("XREDRIVE s:failed s g");
    jobs.run("XDEFAULTS SET s* RETENTION MAXLEN 5");
    changes(&mut jobs, "APPLY s*");
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.wait(9_000);
    assert_eq!((jobs.length("s:failed"), max_length(&jobs, "s:failed")), (1, None));
}

#[test]
fn a_dead_letter_leaves_a_retention_that_a_client_has_set() {
    let mut jobs = Jobs::new("LEASE 100 MAXDELIVERIES 1 DEADLETTER s:failed");
    jobs.run("XDEFAULTS SET s* RETENTION MAXLEN 5");
    let configure = ConfigureStream {
        stream: "s:failed".parse().unwrap(),
        create_stream: true,
        idempotency_duration_s: None,
        idempotency_keys_max: None,
        retention: Some(Retention { max_length: Some(5), ..Retention::default() }),
    };
    jobs.apply(configure.into()).outcome.unwrap();
    jobs.restart();
    jobs.add(1, "n 1");
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.wait(9_000);
    assert_eq!((jobs.length("s:failed"), max_length(&jobs, "s:failed")), (1, Some(5)));
}

#[test]
fn a_dead_letter_leaves_a_retention_that_is_older_than_an_equal_default() {
    let mut jobs = Jobs::new("LEASE 100 MAXDELIVERIES 1 DEADLETTER s:failed");
    let configure = ConfigureStream {
        stream: "s:failed".parse().unwrap(),
        create_stream: true,
        idempotency_duration_s: None,
        idempotency_keys_max: None,
        retention: Some(Retention { max_length: Some(5), ..Retention::default() }),
    };
    jobs.apply(configure.into()).outcome.unwrap();
    jobs.run("XDEFAULTS SET s* RETENTION MAXLEN 5");
    jobs.add(1, "n 1");
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.wait(9_000);
    assert_eq!((jobs.length("s:failed"), max_length(&jobs, "s:failed")), (1, Some(5)));
}
