use millstream_streams::*;

use crate::jobs::{Jobs, names};
use crate::support::redis_command;

const ADD: &str = "XADD s * n 1";

fn full(limit: CapacityLimit, value: u64) -> Outcome {
    Err(Refusal::StreamFull { stream: names().0, limit, value })
}

fn transaction(jobs: &mut Jobs, requests: &[&str]) -> Outcome {
    let operations = requests.iter().map(|request| redis_command(0, request)).collect();
    jobs.apply(Batch { operations, guards: Vec::new(), mode: BatchMode::Transaction { wants_more: Vec::new() } }.into())
        .outcome
}

#[test]
fn a_full_stream_refuses_entries_until_there_is_room() {
    for (option, refusal, makes_room) in [
        ("MAXLEN 3", full(CapacityLimit::Length, 3), "XDEL s 1"),
        ("MAXBYTES 50", full(CapacityLimit::Bytes, 50), "XTRIM s MAXLEN 2"),
        ("MAXUNFINISHED 3", full(CapacityLimit::Unfinished, 3), "XACK s g 1"),
        ("MAXUNFINISHED 3", full(CapacityLimit::Unfinished, 3), "XDEL s 2"),
    ] {
        let mut jobs = Jobs::new("NONE");
        jobs.run(&format!("XCAPACITY s {option}"));
        jobs.add(3, "n 1");
        jobs.restart();
        assert_eq!(jobs.read("ada", 1), [1]);
        for request in [ADD, "XSCHEDULE ADD s DELAY 10 n 1"] {
            assert_eq!(jobs.apply(redis_command(0, request)).outcome, refusal);
        }
        jobs.run(makes_room);
        // The repetition of an append needs no room.
        (0..2).for_each(|_| drop(jobs.run("XADD s IDMP shop 1 * n 1")));
        assert_eq!(jobs.apply(redis_command(0, ADD)).outcome, refusal);
        jobs.run("XCAPACITY s NONE");
        jobs.run(ADD);
    }
}

#[test]
fn a_transaction_is_refused_as_a_whole_unless_it_makes_room() {
    let mut jobs = Jobs::new("NONE");
    jobs.run("XCAPACITY s MAXUNFINISHED 2");
    transaction(&mut jobs, &["XADD s 1 n 1", ADD, ADD, ADD]).unwrap();
    jobs.restart();
    assert_eq!(transaction(&mut jobs, &["XADD other * n 1", ADD]), full(CapacityLimit::Unfinished, 2));
    jobs.read("ada", 1);
    transaction(&mut jobs, &[ADD, "XACK s g 1", "XREADGROUP GROUP g ada COUNT 1 STREAMS s >"]).unwrap();
    assert_eq!([jobs.length("s"), jobs.length("other")], [5, 0]);
}

#[test]
fn dead_letters_and_due_entries_do_not_wait_for_room() {
    let mut jobs = Jobs::new("DEADLETTER dead");
    for request in [
        "XADD dead * n 1",
        "XCAPACITY dead MAXLEN 1",
        "XCAPACITY s MAXLEN 1",
        "XSCHEDULE ADD s DELAY 10 n 1",
        "XADD s 1 n 1",
    ] {
        jobs.run(request);
    }
    jobs.read("ada", 1);
    jobs.run("XFAIL s g ada bad FATAL 1");
    jobs.wait(20);
    assert_eq!([jobs.length("s"), jobs.length("dead")], [2, 2]);
}

#[test]
fn no_trim_or_retention_leaves_a_stream_full_for_good() {
    let mut jobs = Jobs::new("NONE");
    jobs.add(2, "n 1");
    jobs.run("XCAPACITY s MAXLEN 2");
    let refusal = jobs.retain(Retention { max_length: Some(2), ..Retention::default() }).unwrap_err();
    assert!(refusal.to_string().contains("stays full"), "{refusal}");
    let trimming = "XADD s ACKED MAXLEN 2 * n 1";
    assert_eq!(jobs.apply(redis_command(0, trimming)).outcome, full(CapacityLimit::Length, 2));
    jobs.drain(2);
    assert!(matches!(jobs.run(trimming), Reply::Appended(Appended { trimmed: 1, .. })));
}

#[test]
fn a_stream_with_less_room_than_a_node_or_a_segment_does_not_stay_full() {
    let mut jobs = Jobs::new("NONE");
    jobs.run("XGROUP DESTROY s g");
    jobs.run("XCAPACITY s MAXLEN 1010");
    for _ in 0..2_000 {
        jobs.run("XADD s MAXLEN ~ 1000 * n 1");
        jobs.offload();
    }
    assert!((1_000..=1_010).contains(&jobs.length("s")));
    assert_ne!(jobs.state.segments().filter(|it| jobs.state.is_offloaded(*it)).count(), 0);
}

#[test]
fn a_cancellation_does_not_make_a_stream_look_full() {
    let mut jobs = Jobs::new("NONE");
    jobs.run("XCAPACITY s MAXUNFINISHED 10");
    jobs.add(10, "n 1");
    let finished = jobs.read("ada", 5);
    jobs.ack(&finished);
    jobs.run("XDELEX s DELREF IDS 1 8");
    jobs.add(5, "n 1");
    jobs.restart();
    assert_eq!(jobs.state.reached_capacity(&names().0, &jobs.store), None);
    jobs.add(1, "n 1");
    assert_eq!(jobs.state.reached_capacity(&names().0, &jobs.store), Some((CapacityLimit::Unfinished, 10)));
}
