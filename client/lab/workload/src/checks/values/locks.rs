//! A lock never has two holders.
//!
//! A client holds a lock from the response that grants it until it sends the release. Its lease counts from the time at which it
//! sent the last successful request. Leases require correct monotonic clocks; without them, only [`keys`](super::keys) checks the lock.

use std::collections::BTreeMap;

use crate::checks::Evidence;
use crate::history::values::{KeyAction, ValueAction};

pub(in crate::checks) fn check(evidence: &Evidence) -> Result<(), String> {
    let Some(skew_ms) = evidence.clock_skew_ms else { return Ok(()) };
    // The times in milliseconds, by key and token.
    let mut held = BTreeMap::new();
    for call in &evidence.values {
        let ValueAction::OnKey(key, action) = call.action else { continue };
        let has_succeeded = call.returned() == Some(&[1]);
        match action {
            KeyAction::Acquire { token, ttl_ms } if has_succeeded => {
                held.insert((key, token), call.answered.ms..(call.made.ms + ttl_ms).saturating_sub(skew_ms));
            }
            KeyAction::Extend { token, ttl_ms } if has_succeeded => {
                held.entry((key, token)).and_modify(|time| time.end = (call.made.ms + ttl_ms).saturating_sub(skew_ms));
            }
            KeyAction::Release { token } => {
                held.entry((key, token)).and_modify(|time| time.end = time.end.min(call.made.ms));
            }
            _ => {}
        }
    }
    let mut held: Vec<_> = held.into_iter().filter(|(_, time)| !time.is_empty()).collect();
    held.sort_by_key(|((key, _), time)| (*key, time.start));
    for (((key, token), time), ((next_key, next_token), next_time)) in held.iter().zip(held.iter().skip(1)) {
        if key == next_key && next_time.start < time.end {
            return Err(format!("{key:?} was held by {token} at {time:?} ms, and by {next_token} at {next_time:?} ms"));
        }
    }
    Ok(())
}
