//! The idempotency keys of webhooks, to which the settings of a stream do not apply.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use millstream_streams::limits::WEBHOOK_KEY_DURATION_S;
use millstream_streams::{Append, Command, Idempotency, IdempotencyKey, ProducerId};

use crate::jobs::Jobs;
use crate::support::redis_command;

const HOUR_MS: u64 = 3_600_000;

fn webhook(key: u32) -> Command {
    let Command::Append(append) = redis_command(0, "XADD s * body text") else { panic!() };
    let key = IdempotencyKey::new(key.to_string()).ok();
    Append { idempotency: Some(Idempotency { producer: ProducerId::WEBHOOKS, key }), ..append }.into()
}

fn deliver(jobs: &mut Jobs, keys: std::ops::Range<u32>) -> u64 {
    keys.for_each(|key| drop(jobs.apply(webhook(key)).outcome.unwrap()));
    jobs.length("s")
}

#[test]
fn they_last_for_three_days_and_across_a_restart() {
    let mut jobs = Jobs::new("NONE");
    assert_eq!(deliver(&mut jobs, 0..1), 1);
    jobs.run("XADD s IDMP other 0 * f v");
    jobs.wait(47 * HOUR_MS);
    jobs.restart();
    assert_eq!(deliver(&mut jobs, 0..1), 2);
    jobs.run("XADD s IDMP other 0 * f v");
    assert_eq!(jobs.length("s"), 3, "the key of the other producer has expired");
    jobs.wait(u64::from(WEBHOOK_KEY_DURATION_S) * 1000 - 46 * HOUR_MS);
    assert_eq!(jobs.next_timer(), None, "no key is left");
    assert_eq!(deliver(&mut jobs, 0..1), 4);
}

#[test]
fn the_settings_of_the_stream_do_not_evict_them_but_a_change_discards_them() {
    let mut jobs = Jobs::new("NONE");
    jobs.run("XCFGSET s IDMP-MAXSIZE 2");
    assert_eq!(deliver(&mut jobs, 0..5), 5);
    assert_eq!(deliver(&mut jobs, 0..5), 5);
    jobs.run("XCFGSET s IDMP-DURATION 1");
    assert_eq!(deliver(&mut jobs, 0..5), 10);
}

#[test]
fn they_wait_for_the_end_of_the_upgrade() {
    assert!(webhook(0).needs_newest_level());
    assert!(redis_command(0, "XIDMPRECORD s \0webhooks 0 1-0").needs_newest_level());
    assert!(!redis_command(0, "XADD s IDMP webhooks 0 * f v").needs_newest_level());
}
