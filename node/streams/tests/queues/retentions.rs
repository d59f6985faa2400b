//! What a retention spares.

use millstream_streams::*;

use crate::jobs::{Jobs, names};

fn limit(max_length: u64, references: Option<References>) -> Retention {
    Retention { max_length: Some(max_length), ..Retention::default() }.naming(references)
}

#[test]
fn a_plain_retention_spares_unfinished_jobs_and_trims_without_groups() {
    let mut jobs = Jobs::new("LEASE 30000");
    jobs.retain(limit(10, None)).unwrap();
    jobs.add(100, "job 1");
    jobs.wait(5_000);
    assert!(jobs.length("s") == 100 && jobs.state.holds_retention(&jobs.report()));
    assert_eq!(jobs.state.doubtful_groups(10, jobs.now_ms).holding, [jobs.report()]);

    jobs.restart();
    assert_eq!(jobs.drain(7).len(), 100);
    jobs.wait(2_000);
    assert!(jobs.length("s") == 10 && !jobs.state.holds_retention(&jobs.report()));

    jobs.add(100, "job 1");
    jobs.run("XGROUP DESTROY s g");
    jobs.wait(2_000);
    assert_eq!(jobs.length("s"), 10);
}

#[test]
fn a_change_that_names_no_references_keeps_them() {
    let mut jobs = Jobs::new("LEASE 30000");
    let mut set = |retention| {
        let Ok(Reply::StreamConfigured(configured)) = jobs.retain(retention) else { panic!() };
        configured.config.retention.named_references()
    };
    for named in [References::Acked, References::Keep, References::Delete] {
        assert_eq!([set(limit(0, Some(named))), set(limit(10, None))], [Some(named); 2]);
    }
    assert_eq!([set(Retention::default()), set(limit(10, None))], [None; 2]);

    for request in [
        "XDEFAULTS SET t RETENTION MAXLEN 0 ACKED",
        "XDEFAULTS SET t RETENTION MAXLEN 1",
        "XADD t * a 1",
        "XADD t * a 1",
    ] {
        jobs.run(request);
    }
    jobs.wait(5_000);
    assert_eq!(jobs.length("t"), 2);
}

#[test]
fn a_first_group_at_the_end_skips_no_waiting_job() {
    let mut jobs = Jobs::default();
    jobs.run("XDEFAULTS SET s RETENTION MAXLEN 1000 ACKED");
    jobs.add(3, "job 1");
    assert!(jobs.refusal("XGROUP CREATE s g $").contains("use 0 to deliver them, or 3-0 to skip them"));
    jobs.run("XGROUP CREATE s g 0");
    jobs.run("XGROUP CREATE s later $");
    assert_eq!(jobs.read("ada", 10), [1, 2, 3]);
}

#[test]
fn an_entry_beyond_the_maximum_age_is_refused() {
    let mut jobs = Jobs::new("LEASE 30000");
    jobs.retain(Retention { max_age_ms: Some(60_000), ..Retention::default() }.naming(None)).unwrap();
    jobs.run("XDEFAULTS SET t RETENTION MAXAGE 60000");
    for request in ["XADD s 1-0 a 1", "XADD s 1-* a 1", "XADD t 1-0 a 1"] {
        assert!(jobs.refusal(request).contains("beyond the maximum age"), "{request}");
    }
    assert!(jobs.state.stream_info(&"t".parse().unwrap()).is_err());
    jobs.run(&format!("XADD s {}-0 a 1", jobs.now_ms - 30_000));
    assert_eq!(jobs.state.stream_info(&names().0).unwrap().length, 1);
}

#[test]
fn before_the_end_of_the_upgrade_a_change_without_references_deletes_no_job() {
    let mut jobs = Jobs::following(Rules::V0_7, "LEASE 30000");
    jobs.add(100, "job 1");
    for max_length in [0, 10] {
        let configure = ConfigureStream {
            stream: names().0,
            create_stream: false,
            idempotency_duration_s: None,
            idempotency_keys_max: None,
            retention: Some(limit(max_length, None)),
        };
        let named = jobs.state.with_named_references(&configure.into()).unwrap();
        assert!(!named.needs_newest_level());
        jobs.apply(named).outcome.unwrap();
        jobs.wait(5_000);
    }
    assert_eq!(jobs.length("s"), 100);
}
