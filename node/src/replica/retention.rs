//! Removes entries beyond the retention of their stream, and expired idempotency keys.
//!
//! Once a second the leader searches the streams, and proposes an ordinary command for those where something is due.
//! The search runs in slices, because it holds the state's lock.
//!
//! Entries that a group refers to may have to stay, and only apply knows which. So after an attempt that removed
//! nothing, the next one for that stream is postponed, for longer each time, until the stream changes.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_streams::limits::{RETENTION_ENTRIES_MAX, RETENTION_STREAMS_MAX};
use millstream_streams::{EnforceRetention, Reply, StreamName};

use super::handle::Replica;
use super::outcome::{Committed, Leadership, Unavailable};
use crate::world::spawn;

/// Time between two rounds.
const INTERVAL: Duration = Duration::from_secs(1);
/// Streams that are visited under one hold of the state's lock.
const STREAMS_PER_SLICE: usize = 10_000;
/// How often the delay of a stream is doubled: up to 32 rounds.
const DOUBLINGS_MAX: u32 = 5;

/// Enforces retention while the replica runs and leads.
pub(crate) fn enforce_retention(replica: &Replica) {
    let replica = replica.clone();
    let mut ready = replica.inner.ready.subscribe();
    spawn(async move {
        let mut postponed = Postponed::default();
        loop {
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = tokio::time::sleep(INTERVAL) => {}
            }
            if let Err(unavailable) = round(&replica, &mut postponed).await {
                // The next leader continues, or this one in the next round.
                tracing::debug!(?unavailable, "retention is delayed");
            }
        }
    });
}

/// Visits every stream with retention or idempotency keys, and proposes what is due.
async fn round(replica: &Replica, postponed: &mut Postponed) -> Result<(), Unavailable> {
    postponed.next_round();
    let mut after: Option<StreamName> = None;
    while matches!(replica.leadership(), Leadership::Leader { .. }) {
        let now_ms = replica.stamp_ms();
        let (due, next) = replica.with_state(|state| {
            let (mut due, next) = state.retention_due(now_ms, after.as_ref(), STREAMS_PER_SLICE);
            due.retain(|stream| postponed.may_try(stream, state.last_change_index(stream)));
            (due, next)
        });
        for streams in due.chunks(RETENTION_STREAMS_MAX) {
            let command = EnforceRetention { streams: streams.to_vec() };
            replica.inner.shared.world.probe.mark("retention_due");
            let tried = loop {
                let Committed { log_index, outcome, .. } = replica.propose(None, command.clone().into()).await?;
                // If the command removed the most that it may, more may be due.
                let more = matches!(&outcome, Ok(Reply::RetentionEnforced(enforced))
                    if enforced.trimmed >= RETENTION_ENTRIES_MAX);
                if !more {
                    break log_index;
                }
            };
            replica.with_state(|state| {
                for stream in streams {
                    postponed.tried(stream, state.last_change_index(stream), tried);
                }
            });
        }
        if next.is_none() {
            break;
        }
        after = next;
        tokio::task::yield_now().await;
    }
    postponed.remove_others();
    Ok(())
}

/// The streams for which the last attempt removed nothing. Another leader does not know them, which costs one attempt
/// for each.
#[derive(Default)]
struct Postponed {
    round: u64,
    streams: BTreeMap<StreamName, Attempt>,
}

struct Attempt {
    /// Log index of the stream's last change at that time.
    change: u64,
    /// Number of earlier attempts that removed nothing.
    times: u32,
    /// The round of the next attempt.
    again: u64,
    /// The last round in which something was due.
    due: u64,
}

impl Postponed {
    fn next_round(&mut self) {
        self.round += 1;
    }

    /// Whether to try a stream for which something is due. `change` is the log index of its last change.
    fn may_try(&mut self, stream: &StreamName, change: Option<u64>) -> bool {
        let Some(attempt) = self.streams.get_mut(stream) else { return true };
        attempt.due = self.round;
        attempt.again <= self.round || change != Some(attempt.change)
    }

    /// Notes an attempt at log index `tried`. `change` is the log index of the stream's last change after that.
    fn tried(&mut self, stream: &StreamName, change: Option<u64>, tried: u64) {
        let Some(change) = change.filter(|change| *change < tried) else {
            self.streams.remove(stream);
            return;
        };
        let before = self.streams.get(stream).filter(|before| before.change == change);
        let times = before.map_or(0, |before| (before.times + 1).min(DOUBLINGS_MAX));
        let attempt = Attempt { change, times, again: self.round + (1 << times), due: self.round };
        self.streams.insert(stream.clone(), attempt);
    }

    /// Removes the streams for which nothing is due any more.
    fn remove_others(&mut self) {
        let round = self.round;
        self.streams.retain(|_, attempt| attempt.due == round);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::*;

    #[test]
    fn a_stream_is_postponed_until_it_changes() {
        let stream = StreamName::new("orders").unwrap();
        let mut postponed = Postponed::default();
        let mut change = 7;
        let mut tried = Vec::new();
        for round in 0..80 {
            if round == 70 {
                change = 100;
            }
            postponed.next_round();
            if postponed.may_try(&stream, Some(change)) {
                tried.push(round);
                postponed.tried(&stream, Some(change), 200);
            }
            postponed.remove_others();
        }
        assert_eq!(tried, [0, 1, 3, 7, 15, 31, 63, 70, 71, 73, 77]);
        // A stream is no longer postponed if it was trimmed or deleted, or if nothing was due for a round.
        postponed.tried(&stream, Some(200), 200);
        assert!(postponed.streams.is_empty());
        postponed.tried(&stream, Some(7), 200);
        postponed.next_round();
        postponed.remove_others();
        assert!(postponed.streams.is_empty());
    }
}
