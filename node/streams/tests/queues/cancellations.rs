//! A cancellation and an erasure also reach the server's own copies of an entry.

use millstream_streams::*;

use crate::jobs::Jobs;

const POLICY: &str = "LEASE 30000 MAXDELIVERIES 5 DEADLETTER dead";

fn add_dead_letters(jobs: &mut Jobs, count: u64, fields: &str) {
    jobs.add(count, fields);
    let ids: Vec<_> = jobs.read("ada", count as u32).iter().map(|id| format!("{id}-0")).collect();
    jobs.run(&format!("XFAIL s g ada bounced FATAL {}", ids.join(" ")));
    jobs.wait(100);
}

fn cancel(jobs: &mut Jobs, id: u64) -> Removal {
    let Reply::EntriesDeleted(deleted) = jobs.run(&format!("XDELEX s DELREF IDS 1 {id}-0")) else { panic!() };
    deleted.results[0]
}

#[test]
fn a_cancelled_dead_letter_does_not_run_after_a_redrive() {
    let mut jobs = Jobs::new(POLICY);
    add_dead_letters(&mut jobs, 3, "refund 500");
    assert_eq!(cancel(&mut jobs, 1), Removal::Deleted);
    jobs.run("XTRIM s MAXLEN 0");
    assert_eq!([cancel(&mut jobs, 3), cancel(&mut jobs, 3)], [Removal::Deleted, Removal::NotFound]);
    jobs.run("XREDRIVE dead s g");
    assert_eq!(jobs.drain(10), [2]);
}

#[test]
fn an_erasure_deletes_retries_dead_letters_and_schedules_of_its_key() {
    let mut jobs = Jobs::new(POLICY);
    jobs.run("XKEYFIELD s customer");
    for fields in ["customer 7", "customer 8"] {
        add_dead_letters(&mut jobs, 1, fields);
        jobs.add(1, fields);
        jobs.read("ada", 1);
        jobs.run(&format!("XFAIL s g ada busy DELAY 1500 {}-0", jobs.added));
        jobs.run(&format!("XSCHEDULE ADD s DELAY 1500 {fields}"));
    }
    jobs.run("XSCHEDULE REPEAT s report EVERY 1000 customer 7");
    jobs.run("XTRIM s MAXLEN 0");
    jobs.add(1, "customer 7");
    assert_eq!(jobs.run("XERASE s 7"), KeyErased { erased: 5, more: false }.into());

    jobs.restart();
    jobs.wait(3_000);
    jobs.run("XREDRIVE dead s g");
    let read = jobs.apply(crate::support::redis_command(0, "XREADGROUP GROUP g ada STREAMS s >")).entries;
    let customers: Vec<_> = read.iter().flatten().map(|entry| entry.fields.iter().next().unwrap().1).collect();
    assert_eq!(customers, [b"8"; 3]);
}

#[test]
fn too_many_dead_letters_to_search_are_refused_with_the_remedy() {
    let mut jobs = Jobs::new(POLICY);
    jobs.run("XKEYFIELD s customer");
    add_dead_letters(&mut jobs, 20, &format!("customer 8 filler {}", "x".repeat(1_000_000)));
    add_dead_letters(&mut jobs, 1, "customer 7");
    jobs.add(1, "customer 9");
    assert_eq!(cancel(&mut jobs, 22), Removal::Deleted);
    assert!(jobs.refusal("XDELEX s DELREF IDS 1 21-0").contains("21-0 may be a dead letter"));
    assert!(jobs.refusal("XERASE s 7").contains("give that stream the key field \"customer\" too"));
    assert_eq!((jobs.length("s"), jobs.length("dead")), (21, 21));

    jobs.run("XKEYFIELD dead customer");
    jobs.wait(10_000);
    assert_eq!(jobs.run("XERASE s 7"), KeyErased { erased: 2, more: false }.into());
}
