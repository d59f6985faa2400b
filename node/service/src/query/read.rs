//! XREAD on this node: entries after given ids, with an optional wait for the first.
//!
//! `$` is replaced by an id once, after the read barrier. `+` keeps its meaning until there is an entry, as in Redis.
//!
//! A node that is cut off receives no entries, and must not let its readers believe that there are none. So a wait ends with
//! an error when the node has had no leader for some time, and a wait that times out is followed by another barrier.

use std::future::Future;

use millstream_node_replica::{Freshness, HoldKind, Unavailable};
use millstream_streams::{Query, ReadFrom, ReadStreams, Refusal};
use tokio::time::Instant;

use crate::{Answered, Obstacle, Result, Service};

impl Service {
    /// Reads entries of several streams, at most `bytes_max` bytes. With a deadline it waits for the first entry, and calls
    /// `on_blocked` before. The answer is [`Answer::Read`](millstream_streams::Answer::Read).
    pub async fn read(
        &self,
        freshness: Freshness,
        read: ReadStreams,
        bytes_max: usize,
        deadline: Option<Instant>,
        on_blocked: impl Fn(),
    ) -> Result<Answered> {
        let measured = self.records().measure("read");
        let on_blocked = || {
            measured.waits();
            on_blocked();
        };
        let answered = self.read_or_wait(freshness, read, bytes_max, deadline, on_blocked).await;
        measured.end(answered)
    }

    async fn read_or_wait(
        &self,
        freshness: Freshness,
        mut read: ReadStreams,
        bytes_max: usize,
        deadline: Option<Instant>,
        on_blocked: impl Fn(),
    ) -> Result<Answered> {
        self.barrier(freshness).await?;
        self.replica.with_state(|state| {
            for read in read.streams.iter_mut().filter(|read| read.from == ReadFrom::New) {
                read.from = ReadFrom::After(state.last_id(&read.stream));
            }
        });
        let watch = self.replica.watch();
        let streams = read.streams.iter().map(|read| &read.stream);
        // Registered before the first read, so that no entry is missed in between.
        let reader =
            deadline.map(|_| watch.permits().acquire(streams.clone()).map(|permit| (permit, watch.reader(streams))));
        let query = Query::Read(read);
        let mut answered = self.look_up(&query, bytes_max).await?;
        let (Some(reader), Some(deadline)) = (reader, deadline) else { return Ok(answered) };
        if !answered.entries.is_empty() {
            return Ok(answered);
        }
        // Only a call that must wait is refused.
        let (_permit, reader) = reader?;
        on_blocked();
        let waiting = async {
            while answered.entries.is_empty() {
                tokio::select! {
                    // The deadline first: wake-ups without an entry must not postpone it.
                    biased;
                    () = tokio::time::sleep_until(deadline) => {
                        self.barrier_within(freshness, self.timeouts.blocked).await?;
                        return self.look_up(&query, bytes_max).await;
                    }
                    () = reader.changed() => answered = self.look_up(&query, bytes_max).await?,
                }
            }
            Ok(answered)
        };
        let cut_off = async {
            // A local read may have chosen a node that is cut off already, and a short wait there is no error.
            tokio::time::sleep(self.replica.config().raft.lease()).await;
            self.replica.leader().cut_off().await;
        };
        let has_switched = |obstacle| matches!(obstacle, Obstacle::Held { kind: HoldKind::Switched });
        tokio::select! {
            biased;
            answered = waiting => answered,
            unavailable = self.no_longer_ready() => Err(unavailable.into()),
            // In these cases no new entry would arrive here.
            () = cut_off, if self.clients_fail_over() => Err(Unavailable::NoLeader.into()),
            () = self.replica.leader().without_leader_for(self.timeouts.blocked) => Err(Unavailable::NoLeader.into()),
            _ = self.node().obstructed_by(has_switched) => Err(Refusal::Held.into()),
            () = self.replica.members().removed() => Err(Unavailable::NoLeader.into()),
        }
    }

    /// Resolves when the node begins to stop.
    fn no_longer_ready(&self) -> impl Future<Output = Unavailable> + Send + use<> {
        let replica = self.replica.clone();
        // Subscribed before `is_ready` is read, so that no change is missed in between.
        let mut changed = Box::pin(replica.leader().changed());
        async move {
            while replica.is_ready() {
                changed.await;
                changed = Box::pin(replica.leader().changed());
            }
            Unavailable::NotReady
        }
    }
}
