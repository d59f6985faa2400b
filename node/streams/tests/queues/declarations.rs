//! XGROUP QUEUE, and the limits that every policy has without naming them.

use millstream_streams::*;

use crate::jobs::{Jobs, names};
use crate::support::redis_command;

fn declare(jobs: &mut Jobs, options: &str) -> bool {
    let Reply::QueueDeclared(declared) = jobs.run(format!("XGROUP QUEUE s g {options}").trim()) else { panic!() };
    declared.changed
}

fn ids(reply: Reply) -> Vec<u64> {
    let (Reply::Claimed(Claimed { ids, .. }) | Reply::AutoClaimed(AutoClaimed { ids, .. })) = reply else { panic!() };
    ids.iter().map(|id| id.ms).collect()
}

#[test]
fn a_declaration_delivers_earlier_entries_and_has_good_values() {
    let mut jobs = Jobs::default();
    jobs.add(2, "job 1");
    assert!(declare(&mut jobs, ""));
    let expected = Policy {
        lease_ms: Some(30_000),
        backoff: Some(Backoff { min_ms: 1_000, max_ms: 60_000 }),
        max_deliveries: Some(20),
        dead_letter_stream: Some("s:dead".parse().unwrap()),
        ..Policy::default()
    };
    assert_eq!(jobs.info().policy, Some(expected));
    assert_eq!(jobs.read("ada", 10), [1, 2]);

    let before = jobs.state.last_change_index(&names().0);
    assert!(!declare(&mut jobs, ""));
    assert_eq!((jobs.state.last_change_index(&names().0), jobs.info().in_flight), (before, 2));
}

#[test]
fn arguments_of_a_declaration_change_single_values() {
    let mut jobs = Jobs::new("LEASE 5000 ORDERBY key");
    assert!(declare(&mut jobs, "MAXDELIVERIES 3 DELETEFINISHED"));
    assert!(!declare(&mut jobs, "DELETEFINISHED MAXDELIVERIES 3") && !declare(&mut jobs, ""));
    let policy = jobs.info().policy.unwrap();
    assert_eq!(
        (policy.lease_ms, policy.max_deliveries, policy.ordering_key),
        (Some(5_000), Some(3), Some(b"key".to_vec()))
    );

    jobs.add(3, "job 1");
    jobs.read("ada", 2);
    jobs.ack(&[2]);
    jobs.wait(2_000);
    assert_eq!(jobs.length("s"), 2);
}

#[test]
fn a_refused_declaration_creates_nothing() {
    let mut jobs = Jobs::default();
    assert!(jobs.refusal("XGROUP QUEUE s g LOOKAHEAD 5").contains("needs an ordering key"));
    assert_eq!(jobs.refusal("XGROUP QUEUE s g LEASE 9999999999"), "policy.lease_ms exceeds the limit of 30 days");
    assert!(jobs.state.stream_info(&names().0).is_err());
}

#[test]
fn a_short_outage_makes_no_dead_letter() {
    for (backoff, dead_letters) in [("", 0), (" BACKOFF 0 0", 1)] {
        let mut jobs = Jobs::new(&format!("LEASE 30000 MAXDELIVERIES 5 DEADLETTER dead{backoff}"));
        jobs.add(1, "job 1");
        for _ in 0..100 {
            jobs.read("ada", 1);
            jobs.run("XFAIL s g ada down 1-0");
            jobs.wait(10);
        }
        assert_eq!(jobs.length("dead"), dead_letters, "{backoff}");
    }
}

#[test]
fn claims_of_ids_use_up_deliveries_unless_they_only_extend() {
    for claim in ["XCLAIM s g WORKER 0 1-0 JUSTID", "XAUTOCLAIM s g WORKER 0 0 JUSTID"] {
        let mut jobs = Jobs::new("MAXDELIVERIES 3 DEADLETTER dead");
        jobs.add(1, "job 1");
        jobs.read("w0", 1);
        assert!((0..5).all(|_| ids(jobs.run(&claim.replace("WORKER", "w0"))) == [1]));
        let claimed = (1..20).filter(|n| ids(jobs.run(&claim.replace("WORKER", &format!("w{n}")))) == [1]).count();
        jobs.wait(100);
        assert_eq!((claimed, jobs.length("dead")), (2, 1), "{claim}");
    }
}

#[test]
fn a_job_that_crashes_its_worker_takes_no_job_of_another_stream_with_it() {
    let mut jobs = Jobs::new("MAXDELIVERIES 3 DEADLETTER dead");
    jobs.add(1, "job poison");
    for request in
        ["XGROUP CREATE t g 0 MKSTREAM", "XGROUP POLICY t g MAXDELIVERIES 3 DEADLETTER dead", "XADD t 7 job healthy"]
    {
        jobs.run(request);
    }
    jobs.run("XREADGROUP GROUP g ada STREAMS s t > >");
    let first_of_read = |jobs: &mut Jobs| {
        jobs.wait(60_000);
        let Reply::Delivered(read) = jobs.run("XREADGROUP GROUP g ada STREAMS s t 0 0") else { panic!() };
        read.streams.iter().flat_map(|it| &it.ids).next().map(|id| id.ms)
    };
    assert_eq!([(); 3].map(|()| first_of_read(&mut jobs)), [Some(1), Some(1), Some(7)]);
}

#[test]
fn a_deadline_of_zero_is_none() {
    let mut jobs = Jobs::new("DEADLINE until DEADLETTER dead");
    jobs.add(1, "until 0");
    jobs.add(1, "until 1");
    assert_eq!(jobs.read("ada", 10), [1]);
}

#[test]
fn a_retry_after_thousands_of_other_appends_is_a_duplicate() {
    let mut jobs = Jobs::default();
    let mut is_duplicate = |key: u32| {
        let outcome = jobs.apply(redis_command(0, &format!("XADD s IDMP shop {key} * a 1"))).outcome;
        matches!(outcome, Ok(Reply::Appended(Appended { duplicate: true, .. })))
    };
    assert!(!(0..10_000).any(&mut is_duplicate));
    assert!(is_duplicate(0));
}

#[test]
fn the_end_of_the_upgrade_gives_stored_settings_the_new_defaults() {
    let mut jobs = Jobs::following(Rules::V0_7, "LEASE 30000");
    let limit = Retention { max_length: Some(10), ..Retention::default() };
    jobs.retain(limit).unwrap();
    jobs.run("XDEFAULTS SET jobs:* RETENTION MAXLEN 10 KEEPREF");
    jobs.run("XADD keyed IDMP shop 1 * a 1");
    let config = |jobs: &Jobs, name: &str| jobs.state.stream_info(&name.parse().unwrap()).unwrap().config;
    assert_eq!((jobs.info().policy.unwrap().backoff, config(&jobs, "s").idempotency_keys_max), (None, 100));
    jobs.restart();

    jobs.finish_upgrade();
    jobs.restart();
    jobs.store.check(&jobs.state);
    jobs.add(100, "job 1");
    jobs.run("XADD jobs:new * a 1");
    jobs.wait(5_000);
    assert_eq!((jobs.length("s"), jobs.info().policy.unwrap().backoff), (100, Some(Backoff::DEFAULT)));
    for name in ["s", "jobs:new"] {
        assert_eq!(
            (config(&jobs, name).retention, config(&jobs, name).idempotency_keys_max),
            (limit.naming(None), 10_000)
        );
    }
    assert!(matches!(jobs.run("XADD keyed IDMP shop 1 * a 1"), Reply::Appended(Appended { duplicate: true, .. })));

    // From now on, a client that names `keep` gets it.
    jobs.retain(limit).unwrap();
    jobs.finish_upgrade();
    jobs.wait(5_000);
    assert_eq!(jobs.length("s"), 10);
}

#[test]
fn a_declaration_gives_up_no_entry_of_an_ordering_key_unless_asked() {
    let mut jobs = Jobs::default();
    declare(&mut jobs, "ORDERBY account");
    assert!(!declare(&mut jobs, ""));
    assert_eq!(jobs.info().policy.unwrap().max_deliveries, None);
}

#[test]
fn a_claim_of_the_id_and_then_of_the_fields_is_one_delivery() {
    let mut jobs = Jobs::new("MAXDELIVERIES 2 DEADLETTER dead");
    jobs.add(1, "job 1");
    jobs.read("ada", 1);
    assert_eq!(ids(jobs.run("XAUTOCLAIM s g bob 0 0 JUSTID")), [1]);
    jobs.wait(600);
    assert_eq!(ids(jobs.run("XCLAIM s g bob 0 1-0")), [1]);
    jobs.wait(600);
    assert_eq!(ids(jobs.run("XCLAIM s g bob 0 1-0")), [0; 0]);
}
