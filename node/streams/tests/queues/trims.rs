use millstream_streams::*;

use crate::jobs::Jobs;

#[test]
fn acknowledged_entries_are_trimmed_behind_pending_ones() {
    for (request, times) in [("XTRIM s MAXLEN 0 ACKED", 1), ("XADD s ACKED MAXLEN 0 * a b", 12)] {
        let mut jobs = Jobs::new("NONE");
        jobs.add_each(16_000, |n| (0, n));
        (0..2).for_each(|_| drop(jobs.read("dead", 5_500)));
        assert_eq!(jobs.drain(5_000).len(), 5_000);
        (0..times).for_each(|_| drop(jobs.run(request)));
        assert_eq!(jobs.length("s") - jobs.lag().unwrap(), 11_000, "{request}");
    }
}

#[test]
fn acknowledged_segments_are_trimmed_behind_those_with_deferred_entries() {
    let mut jobs = Jobs::new("ORDERBY key LOOKAHEAD 10");
    jobs.add_each(1_000, |n| (0, n * u64::from(300 <= n)));
    assert_eq!((jobs.read("stuck", 1), jobs.drain(500).len()), (vec![1], 700));
    jobs.offload();
    jobs.is_store_down = true;
    assert_eq!(jobs.run("XTRIM s MAXLEN 0 ACKED"), Trimmed { trimmed: 700 }.into());
}

#[test]
fn entries_that_are_trimmed_before_their_delivery_are_counted() {
    for (policy, lost) in [("NONE", 590), ("FAIRBY tenant LOOKAHEAD 9", 590), ("FILTER tenant EQ 0", 290)] {
        let mut jobs = Jobs::new(policy);
        jobs.add_each(1_000, |n| (n % 2, n));
        jobs.read("ada", 10);
        jobs.run("XTRIM s MAXLEN 995");
        assert_eq!((jobs.report().trimmed_unread, jobs.report().health), (0, GroupHealth::Ok));
        jobs.run("XTRIM s MAXLEN 750");
        jobs.retain(Retention { max_length: Some(400), ..Retention::default() }).unwrap();
        jobs.wait(1_000);
        jobs.restart();
        let GroupReport { trimmed_unread, lag, health, .. } = jobs.report();
        assert_eq!((trimmed_unread, lag, health), (lost, 400, GroupHealth::Behind), "{policy}");
    }
}

#[test]
fn deferred_entries_in_deleted_segments_are_estimated() {
    let mut jobs = Jobs::new("FAIRBY tenant LOOKAHEAD 9");
    jobs.add_each(1_000, |n| (n % 2, n));
    jobs.read("ada", 10);
    jobs.offload();
    jobs.is_store_down = true;
    jobs.run("XTRIM s MAXLEN 400");
    assert!((588..=592).contains(&jobs.report().trimmed_unread), "{:?}", jobs.report());
    jobs.is_store_down = false;
    assert_eq!((jobs.drain(100).len(), jobs.lag()), (400, Some(0)));
}

#[test]
fn the_estimate_of_deleted_deferred_entries_ignores_a_pause_of_the_producer() {
    let mut jobs = Jobs::new("FAIRBY tenant LOOKAHEAD 9");
    jobs.add_each(1_000, |n| (n % 2, n));
    jobs.added += 86_400_000;
    jobs.add_each(4_000, |n| (n % 2, n));
    jobs.read("ada", 10);
    jobs.offload();
    jobs.is_store_down = true;
    jobs.run("XTRIM s MAXLEN 4000");
    let GroupReport { trimmed_unread, lag, .. } = jobs.report();
    assert!((980..=1_000).contains(&trimmed_unread) && (3_990..=4_010).contains(&lag), "{trimmed_unread}, {lag}");
}
