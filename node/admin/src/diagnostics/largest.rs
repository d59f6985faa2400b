//! The streams that take the most disk space, for the operator of a full disk.

use millstream_node_access::Caller;
use millstream_streams::{State, StreamName};

use crate::Admin;

const STREAMS_MAX: usize = 5;

impl Admin {
    /// The largest streams that the caller may read, with the bytes of their local entries. The largest is first. Visits each stream, on
    /// another thread and without the lock of the state.
    pub async fn largest_streams(&self, caller: &Caller) -> Vec<(StreamName, u64)> {
        let state = self.replica.with_state(State::clone_keys);
        let caller = caller.clone();
        let search = move || {
            let mut largest: Vec<(StreamName, u64)> = Vec::new();
            for (stream, bytes) in state.local_bytes_by_stream() {
                let position = largest.partition_point(|(_, other)| bytes <= *other);
                if 0 < bytes && position < STREAMS_MAX && caller.may_read(stream.as_bytes()) {
                    largest.insert(position, (stream.clone(), bytes));
                    largest.truncate(STREAMS_MAX);
                }
            }
            Ok(largest)
        };
        // That fails only while the node stops.
        self.replica.world().blocking(search).await.unwrap_or_default()
    }
}
