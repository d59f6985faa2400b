//! The work for a job does not grow with what waits. These tests count the bytes of blocks that commands read.

use std::collections::BTreeMap;

use millstream_streams::limits::BLOCK_BYTES;
use millstream_streams::*;

use crate::jobs::{Jobs, names};
use crate::support::redis_command;

const BLOCK: u64 = BLOCK_BYTES as u64;
const WORK_QUEUE: Retention =
    Retention { max_length: Some(0), min_id: None, max_age_ms: None, max_bytes: None, references: References::Acked };

/// Half of the entries belong to tenant 0, a quarter to tenant 1, and so on.
fn unequal(n: u64) -> (u64, u64) {
    ((n + 1).trailing_zeros().into(), n % 7)
}

/// Finishes jobs, lets the retention run, and returns the ids and the bytes that both have read.
fn finish(jobs: &mut Jobs, count: u32) -> (Vec<u64>, u64) {
    jobs.restart();
    jobs.bytes_read.take();
    let ids = jobs.read("ada", count);
    jobs.ack(&ids);
    jobs.wait(1_000);
    (ids, jobs.bytes_read.take())
}

#[test]
fn a_retention_reads_only_the_blocks_of_finished_jobs() {
    for policy in ["FAIRBY tenant", "ORDERBY key", "NONE"] {
        let mut jobs = Jobs::new(policy);
        jobs.retain(WORK_QUEUE).unwrap();
        jobs.add_each(12_000, unequal);
        // Pending entries, or all that a group looks at.
        let stuck = jobs.read("stuck", if policy == "NONE" { 10_000 } else { 1 });
        assert!(!stuck.is_empty());
        let mut length = 12_000 - finish(&mut jobs, 100).0.len() as u64;
        for _ in 0..3 {
            let (ids, bytes) = finish(&mut jobs, 1);
            length -= ids.len() as u64;
            assert!(ids.len() == 1 && bytes <= BLOCK, "{policy}: {ids:?}, {bytes} bytes");
            assert_eq!(jobs.length("s"), length, "{policy}");
        }
    }
}

#[test]
fn a_new_retention_examines_a_backlog_once_and_in_steps() {
    let mut jobs = Jobs::new("NONE");
    jobs.add(2_000, &format!("filler {}", "x".repeat(3_900)));
    jobs.read("stuck", 1_999);
    let (last, _) = finish(&mut jobs, 1);
    jobs.retain(WORK_QUEUE).unwrap();
    jobs.restart();
    let mut steps = Vec::new();
    while let Some((at_ms, _)) = jobs.next_timer() {
        jobs.wait(at_ms - jobs.now_ms);
        steps.push(jobs.bytes_read.take());
        jobs.restart();
    }
    assert!(steps.len() == 2 && steps[0] < 6_500_000 && steps[0] + steps[1] < 8_000_000, "{steps:?}");
    assert_eq!((last, jobs.length("s")), (vec![2_000], 1_999));
}

#[test]
fn reads_that_share_a_log_entry_look_ahead_only_once() {
    let mut jobs = Jobs::new("FAIRBY tenant");
    jobs.add(4_000, &format!("tenant a filler {}", "x".repeat(3_900)));
    jobs.restart();
    let requests = vec![redis_command(0, "XREADGROUP GROUP g ada COUNT 1 STREAMS s >"); 3];
    let mut share = || {
        let shared = Pipeline { requests: requests.clone(), request_ids: Some(vec![None; 3]) };
        let Ok(Reply::Pipelined(Pipelined { results })) = jobs.apply(shared.into()).outcome else { panic!() };
        assert!(jobs.bytes_read.take() < 6_500_000);
        results.iter().filter(|result| **result == Err(Refusal::Outdated)).count()
    };
    assert_eq!([share(), share(), share()], [2, 2, 0]);
}

#[test]
fn tenants_of_unequal_size_do_not_read_the_entries_of_others() {
    for policy in ["FAIRBY tenant LOOKAHEAD 8", "FAIRBY tenant ORDERBY key PRIORITY urgency LOOKAHEAD 8"] {
        let mut jobs = Jobs::new(policy);
        jobs.add_each(20_000, unequal);
        let (mut all, _) = finish(&mut jobs, 1);
        while all.len() < 1_500 {
            let (ids, bytes) = finish(&mut jobs, 100);
            // A block has 3 kB here. It is read for the delivery and its reply, and with two options also before.
            assert!(bytes <= (ids.len() as u64 + 10) * BLOCK, "{policy}: {bytes} bytes for {} entries", ids.len());
            all.extend(ids);
        }
        assert_eq!(jobs.lag(), Some(20_000 - all.len() as u64));
        jobs.store.write(&mut jobs.state);
        jobs.store.check(&jobs.state);
        all.extend(jobs.drain(1_000));
        let mut last = BTreeMap::new();
        assert!(all.len() == 20_000 && all.iter().all(|id| last.insert(unequal(id - 1), id) < Some(id)), "{policy}");
    }
}

/// The bytes of the rows that a restart reads, and of the bodies.
fn stored_bytes(jobs: &mut Jobs) -> (usize, usize) {
    jobs.restart();
    jobs.store.sweep(usize::MAX);
    let bytes = |is_body| jobs.store.rows.iter().filter(|(key, _)| key.is_body() == is_body).map(|it| it.1.len()).sum();
    (bytes(false), bytes(true))
}

#[test]
fn deferred_ids_are_in_the_store_until_their_entries_are_read_or_their_group_is_deleted() {
    for end in ["XGROUP DESTROY s g", "XGROUP SETID s g $", "drain"] {
        let mut jobs = Jobs::new("FAIRBY tenant LOOKAHEAD 100");
        jobs.add_each(20_000, |n| (n % 2, 0));
        let before = stored_bytes(&mut jobs);
        jobs.read("ada", 1);
        let during = stored_bytes(&mut jobs);
        assert!(during.0 < before.0 + 18_000 && before.1 + 35_000 < during.1, "{before:?} {during:?}");
        if end == "drain" {
            assert_eq!(jobs.drain(1_000).len(), 19_999)
        } else {
            drop(jobs.run(end))
        }
        assert_eq!(stored_bytes(&mut jobs).1, before.1, "{end}");
    }
}

#[test]
fn a_new_tenant_does_not_wait_for_a_backlog_that_was_deferred_by_a_wrong_field() {
    // With a limit, the rules of 0.5.0 stopped the group at any backlog.
    let mut jobs = Jobs::checked_by(Some(Default::default()), "FAIRBY tennant LOOKAHEAD 10");
    jobs.add_each(500, |n| (n % 2, 0));
    let (mut all, _) = finish(&mut jobs, 5);
    jobs.run("XGROUP POLICY s g UPDATE FAIRBY tenant");
    jobs.add(1, "tenant new");
    all.extend(finish(&mut jobs, 3).0);
    assert_eq!((all.contains(&501), jobs.lag()), (true, Some(493)));
    all.extend(jobs.drain(100));
    all.sort_unstable();
    assert!(all.into_iter().eq(1..=501));
}

#[test]
fn a_group_passes_entries_before_they_are_offloaded() {
    let mut jobs = Jobs::new("FAIRBY tenant");
    jobs.add(1_000, "tenant old");
    jobs.offload();
    assert!(500 < jobs.state.offload_info(&names().0).unwrap().offloaded_entries);
    jobs.is_store_down = true;
    jobs.add(1, "tenant new");
    assert!(jobs.read("ada", 2).contains(&1_001));
}

#[test]
fn a_trim_up_to_the_last_delivered_id_deletes_no_unread_entry() {
    let mut jobs = Jobs::new("FAIRBY tenant LOOKAHEAD 10");
    jobs.add_each(100, |n| (n / 99, 0));
    let (mut first, _) = finish(&mut jobs, 4);
    first.sort_unstable();
    let id = jobs.state.groups(&names().0, None, 1).unwrap()[0].last_delivered_id;
    assert_eq!((first, id), (vec![1, 2, 3, 100], EntryId::new(3, 0)));
    jobs.run(&format!("XTRIM s MINID {id}"));
    jobs.run(&format!("XGROUP SETID s g {id}"));
    assert!(jobs.drain(10).into_iter().eq(4..=99));
}

#[test]
fn a_claim_that_skips_entries_leaves_none_in_the_stream_for_good() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "FAIRBY tenant LOOKAHEAD 2");
    jobs.retain(WORK_QUEUE).unwrap();
    jobs.add(10, "tenant a");
    finish(&mut jobs, 1);
    jobs.add(5, "tenant a");
    jobs.run("XCLAIM s g ada 0 1 LASTID 15");
    jobs.add(1, "tenant a");
    while !finish(&mut jobs, 1).0.is_empty() {}
    assert_eq!(jobs.length("s"), 0);
}

#[test]
fn megabytes_of_finished_jobs_leave_at_once_and_a_large_backlog_causes_no_hurry() {
    let mut jobs = Jobs::new("NONE");
    jobs.retain(WORK_QUEUE).unwrap();
    jobs.add(100, &format!("body {}", "x".repeat(64 << 10)));
    let mut length_after = |count| {
        let ids = jobs.read("ada", count);
        jobs.ack(&ids);
        jobs.wait(20);
        jobs.length("s")
    };
    assert_eq!([10, 30, 10].map(&mut length_after), [100, 60, 60]);
}

#[test]
fn a_group_that_reads_nothing_leaves_the_retention_without_a_timer() {
    let mut jobs = Jobs::new("NONE");
    jobs.run("XGROUP CREATE s idle 0");
    jobs.retain(WORK_QUEUE).unwrap();
    jobs.add(10, "n 1");
    finish(&mut jobs, 10);
    assert_eq!((jobs.next_timer(), jobs.length("s")), (None, 10));
    jobs.run("XGROUP DESTROY s idle");
    jobs.wait(1_000);
    assert_eq!(jobs.length("s"), 0);
}

#[test]
fn the_backlog_of_a_deleted_last_group_waits_for_the_next_one() {
    let waits = |jobs: &Jobs| jobs.state.capacity_info(&names().0).unwrap().waits_for_group;
    let mut jobs = Jobs::new("NONE");
    jobs.retain(WORK_QUEUE).unwrap();
    jobs.add(10, "n 1");
    finish(&mut jobs, 2);
    jobs.read("ada", 3);
    jobs.run("XGROUP DESTROY s g");
    jobs.restart();
    jobs.retain(WORK_QUEUE).unwrap();
    jobs.wait(60_000);
    assert_eq!((jobs.length("s"), waits(&jobs)), (8, true));
    jobs.run("XGROUP CREATE s g 0");
    assert_eq!((finish(&mut jobs, 10).0.len(), jobs.length("s"), waits(&jobs)), (8, 0, false));
}

#[test]
fn a_retention_that_a_client_sets_waits_for_the_first_group() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "NONE");
    jobs.run("XGROUP DESTROY s g");
    jobs.add(3, "n 1");
    jobs.retain(WORK_QUEUE).unwrap();
    jobs.restart();
    jobs.wait(9_000);
    assert_eq!(jobs.length("s"), 3);
    jobs.run("XGROUP CREATE s g 0");
    assert_eq!(jobs.drain(9), [1, 2, 3]);
    jobs.wait(9_000);
    assert_eq!(jobs.length("s"), 0);
}

#[test]
fn only_an_explicit_id_gives_up_the_backlog_of_a_deleted_group() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "NONE");
    jobs.retain(Retention { max_length: Some(5), ..WORK_QUEUE }).unwrap();
    jobs.add(5, "n 1");
    jobs.run("XGROUP DESTROY s g");
    // The next appends would push these five beyond the limit.
    assert!(jobs.refusal("XGROUP CREATE s g $").ends_with("or 5-0 to skip them"));
    jobs.run("XGROUP CREATE s g 5-0");
    jobs.add(5, "n 1");
    jobs.run("XGROUP DESTROY s g");
    jobs.restart();
    let refusal = jobs.refusal("XGROUP CREATE s g $ MKSTREAM");
    assert!(refusal.ends_with("use 0 to deliver them, or 10-0 to skip them"), "{refusal}");
    jobs.wait(9_000);
    assert_eq!(jobs.length("s"), 10);
    jobs.run("XGROUP CREATE s g 10-0");
    jobs.run("XGROUP CREATE s second $");
    jobs.wait(9_000);
    assert_eq!(jobs.length("s"), 5);
}

#[test]
fn the_first_group_of_a_stream_with_defaults_starts_at_the_end_only_if_no_entry_waits() {
    let mut jobs = Jobs::new("NONE");
    jobs.run("XDEFAULTS SET s RETENTION MAXLEN 0 ACKED");
    jobs.run("DEL s");
    jobs.add(1, "n 1");
    assert!(jobs.refusal("XGROUP CREATE s g $").contains("wait for a group"));
    jobs.run("DEL s");
    jobs.run("XGROUP CREATE s g $ MKSTREAM");
    jobs.add(1, "n 1");
    assert_eq!(jobs.read("ada", 9).len(), 1);
}

#[test]
fn a_retention_makes_room_in_a_full_stream_at_once() {
    let mut jobs = Jobs::new("NONE");
    jobs.retain(WORK_QUEUE).unwrap();
    jobs.run("XCAPACITY s MAXLEN 100");
    for _ in 0..5 {
        jobs.add(100, "n 1");
        assert_eq!(jobs.drain(100).len(), 100);
        jobs.wait(1);
    }
}

#[test]
fn one_of_many_groups_makes_a_stream_full() {
    let mut jobs = Jobs::checked_by(Some(Default::default()), "NONE");
    (0..20).for_each(|n| drop(jobs.run(&format!("XGROUP CREATE s other-{n} 0"))));
    jobs.run("XCAPACITY s MAXUNFINISHED 10");
    let changes = ["XGROUP SETID s other-3 0", "XGROUP CREATE s late 0", "XGROUP SETID s other-4 1 ENTRIESREAD 999"];
    for (change, undo) in changes.into_iter().zip(["XGROUP SETID s other-3 $", "XGROUP DESTROY s late", "XDEL s 1"]) {
        (0..20).for_each(|n| drop(jobs.run(&format!("XGROUP SETID s other-{n} $"))));
        jobs.add(6, "n 1");
        for request in ["XGROUP SETID s g $", change, "XADD s 0-* n 1", undo] {
            // The model judges each outcome.
            jobs.apply(redis_command(0, &request.replace("0-*", &format!("{}-1", jobs.added))));
        }
    }
    let accepted = (2..20).filter(|n| jobs.apply(redis_command(0, &format!("XADD s 99-{n} n 1"))).outcome.is_ok());
    assert!(accepted.count() < 10 && jobs.refusal("XADD s 100 n 1").contains("10 unfinished"));
}

#[test]
fn an_append_that_must_visit_many_groups_is_not_tried_on_a_clone() {
    let mut jobs = Jobs::new("NONE");
    (0..20).for_each(|n| drop(jobs.run(&format!("XGROUP CREATE s other-{n} 0"))));
    jobs.run("XCAPACITY s MAXUNFINISHED 2");
    jobs.add(2, "n 1");
    let append = redis_command(0, "XADD s * n 1");
    (0..20).for_each(|n| drop(jobs.run(&format!("XGROUP SETID s other-{n} $"))));
    assert!(!jobs.state.appends_to_full_stream(&append, &NoBlocks));
    assert!(jobs.refusal("XADD s * n 1").contains("2 unfinished"));
    assert!(jobs.state.appends_to_full_stream(&append, &NoBlocks));
}

#[test]
fn a_recorded_refusal_answers_a_late_copy_of_its_request() {
    let mut jobs = Jobs::new("NONE");
    jobs.run("XCAPACITY s MAXLEN 1");
    let Ok(Reply::SessionOpened(SessionOpened { session })) = jobs.apply(OpenSession::default().into()).outcome else {
        panic!()
    };
    let (request, append) = (RequestId { session, sequence: 1, completed_below: 1 }, redis_command(0, "XADD s * n 1"));
    let tried = |jobs: &Jobs| jobs.state.clone_keys().refusal_by_capacity(&append, jobs.now_ms, &NoBlocks);
    assert_eq!((jobs.state.appends_to_full_stream(&append, &NoBlocks), tried(&jobs)), (false, None));
    jobs.add(1, "n 1");
    let outcome = tried(&jobs).unwrap();
    assert!(
        jobs.state.appends_to_full_stream(&append, &NoBlocks) && matches!(outcome, Err(Refusal::StreamFull { .. }))
    );
    for is_new in [true, false] {
        let recorded = jobs.apply(RecordRefusal::new(request, &append, &outcome).into()).outcome;
        assert_eq!(recorded, Ok(RefusalRecorded { is_new }.into()));
    }
    jobs.run("XDEL s 1");
    let late = encode_proposal(jobs.now_ms, Some(request), &append, 0, 0);
    assert_eq!(jobs.state.apply(jobs.state.applied_index() + 1, &late, &NoBlocks, true).unwrap().outcome, outcome);
}
