//! Tells the waiting group reads of an append that enters the log, so that they can share its commit.

use std::time::Duration;

use millstream_streams::{Command, StreamName};

use crate::handle::Writes;

/// Four times the longest wait of an append for its reads.
const SLOW_COMMIT: Duration = Duration::from_millis(4);

impl Writes<'_> {
    /// The streams with waiting group reads to which a command appends, each with its number of entries.
    pub(super) fn awaited_entries(self, command: &Command) -> Vec<(StreamName, u64)> {
        let requests = match command {
            Command::Pipeline(pipeline) => &pipeline.requests[..],
            Command::CommitScripts(commit) => &commit.effects[..],
            command => std::slice::from_ref(command),
        };
        // An empty read is a change of its stream. Behind each batch that a guard refuses, it would make the next one fail too.
        let unguarded =
            requests.iter().filter(|request| !matches!(request, Command::Batch(batch) if !batch.guards.is_empty()));
        let streams = unguarded.flat_map(Command::operations).filter_map(|operation| match operation {
            Command::Append(append) => Some(&append.stream),
            _ => None,
        });
        self.replica.watch().awaited_entries(streams)
    }

    /// Returns true if commits take so long that an append should wait for a message to another node and its answer.
    pub fn has_slow_commits(self) -> bool {
        SLOW_COMMIT <= self.replica.inner.shared.admission.shortest_commit()
    }
}
