//! The dead letters of the largest entries.

use millstream_streams::limits::{ENTRY_BYTES_MAX, FIELDS_MAX, NAME_BYTES_MAX, REASON_BYTES_MAX};
use millstream_streams::*;

use crate::jobs::Jobs;
use crate::support::{command_of_words, redis_command};

fn with_most_fields() -> Fields {
    Fields::from_pairs(vec![("n", "1"); FIELDS_MAX]).unwrap()
}

fn with_most_bytes() -> Fields {
    Fields::from_pairs([("n", vec![b'x'; ENTRY_BYTES_MAX - 1])]).unwrap()
}

fn only_entry(jobs: &Jobs, stream: &str) -> Entry {
    let query = ReadQuery { stream: stream.parse().unwrap(), after: EntryId::MIN, count: 2 };
    let mut entries = jobs.state.read(&query).run(&jobs.store, usize::MAX).unwrap().entries;
    assert_eq!(entries.len(), 1);
    entries.remove(0)
}

/// Appends a job, and makes it a dead letter.
fn reject(jobs: &mut Jobs, fields: &Fields) {
    let Command::Append(append) = redis_command(0, "XADD s 1 a b") else { panic!() };
    jobs.apply(Append { fields: fields.clone(), ..append }.into()).outcome.unwrap();
    assert_eq!(jobs.read("ada", 1), [1]);
    jobs.run("XFAIL s g ada broken FATAL 1-0");
    jobs.wait(1_000);
}

/// Whether the only entry of `letters` is a dead letter of that group with these fields. A failed `assert_eq` would print 32 MiB.
fn has_letter(jobs: &Jobs, letters: &str, (stream, group): (&str, &str), fields: &Fields) -> bool {
    let entry = only_entry(jobs, letters);
    let letter = DeadLetter::parse(entry.fields.iter(), &stream.parse().unwrap(), &group.parse().unwrap()).unwrap();
    letter.fields.into_iter().eq(fields.iter())
}

#[test]
fn the_largest_job_is_redriven_although_its_entry_was_deleted() {
    for fields in [with_most_fields(), with_most_bytes()] {
        let mut jobs = Jobs::new("LEASE 9000 DEADLETTER dead");
        reject(&mut jobs, &fields);
        jobs.run("XTRIM s MAXLEN 0");
        jobs.restart();
        assert!(has_letter(&jobs, "dead", ("s", "g"), &fields));

        jobs.run("XREDRIVE dead s g");
        assert_eq!((jobs.length("dead"), jobs.read("ada", 1)), (0, vec![1]));
        jobs.run("XFAIL s g ada broken FATAL 1-0");
        jobs.wait(1_000);
        assert!(has_letter(&jobs, "dead", ("s", "g"), &fields));
    }
}

#[test]
fn the_largest_dead_letter_keeps_its_job_when_it_fails_in_turn() {
    // The second origin is as long as one can be.
    let (name, reason) = (format!("millstream://0/{}", "%FF".repeat(NAME_BYTES_MAX)), "r".repeat(REASON_BYTES_MAX));
    // The same name as a Redis client sends it.
    let run = |jobs: &mut Jobs, request: &str| {
        let word = |word: &str| if word == "NAME" { vec![0xFF; NAME_BYTES_MAX] } else { word.as_bytes().to_vec() };
        let words: Vec<_> = request.split(' ').map(|it| word(it).into()).collect();
        jobs.apply(command_of_words(0, &words)).outcome.unwrap();
    };
    for fields in [with_most_fields(), with_most_bytes()] {
        let mut jobs = Jobs::new("NONE");
        run(&mut jobs, "XGROUP POLICY s g LEASE 9000 DEADLETTER NAME");
        reject(&mut jobs, &fields);
        run(&mut jobs, "XGROUP CREATE NAME NAME 0");
        run(&mut jobs, "XGROUP POLICY NAME NAME LEASE 9000 DEADLETTER last");
        run(&mut jobs, "XREADGROUP GROUP NAME NAME STREAMS NAME >");
        let id = only_entry(&jobs, &name).id;
        run(&mut jobs, &format!("XFAIL NAME NAME NAME {reason} FATAL {id}"));
        jobs.wait(1_000);
        assert!(has_letter(&jobs, "last", (&name, &name), &fields));
    }
}

#[test]
fn until_the_upgrade_is_finished_a_redrive_takes_the_largest_job_from_its_stream() {
    let mut jobs = Jobs::following(Rules::V0_7, "LEASE 9000 DEADLETTER dead");
    reject(&mut jobs, &with_most_fields());
    assert_eq!(only_entry(&jobs, "dead").fields.len(), DEAD_LETTER_FIELDS.len());
    jobs.finish_upgrade();
    jobs.run("XREDRIVE dead s g");
    assert_eq!(jobs.read("ada", 1), [1]);
}
