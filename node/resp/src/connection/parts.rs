//! Divides a group read that names more streams than one command may have.

use std::future::Future;

use millstream_node_access::Caller;
use millstream_node_network::Committed;
use millstream_node_service::{self as service, Blocking, Error, Freshness};
use millstream_streams::limits::{ENTRY_REPLY_BYTES_MAX, GROUP_READ_STREAMS_MAX};
use millstream_streams::redis::call::Executed;
use millstream_streams::redis::encode;
use millstream_streams::{
    ClusterLimit, Delivered, Delivery, Entry, GroupRead, GroupReadFrom, ReadGroup, Refusal, Reply, State,
};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::server::Server;

/// The results of the parts so far.
#[derive(Debug, Default)]
pub(crate) struct Gathered {
    streams: Vec<Delivery>,
    entries: Vec<Option<Entry>>,
    /// A command reached its limit of bytes, and left entries out.
    more: bool,
}

impl Gathered {
    /// Adds the result of a command for the next `streams` streams.
    fn add(&mut self, streams: usize, executed: Option<Executed>) -> service::Result<()> {
        let Some((outcome, entries)) = executed else {
            self.streams.extend((0..streams).map(|_| Delivery::default()));
            return Ok(());
        };
        let Reply::Delivered(delivered) = outcome? else {
            return Err(Error::Internal("the reply does not fit the command"));
        };
        self.more |= delivered.more;
        self.streams.extend(delivered.streams);
        self.entries.extend(entries);
        Ok(())
    }

    /// Returns true if further entries are left for the next call of the client.
    fn is_full(&self, server: &Server) -> bool {
        ENTRY_REPLY_BYTES_MAX <= self.entries.iter().flatten().map(|entry| entry.fields.packed_len()).sum()
            || server.service.node().cluster_limits().get(ClusterLimit::Reply) <= encode::entry_bytes(&self.entries)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.streams.iter().all(|delivery| delivery.ids.is_empty())
    }

    /// The result that one command for all streams would have.
    pub(super) fn into_executed(self) -> Executed {
        (Ok(Delivered { streams: self.streams, more: self.more }.into()), self.entries)
    }
}

/// Delivers entries of a group, from any number of streams. See [`execute_waiting`](service::Service::execute_waiting).
pub(crate) async fn read_group(
    server: &Server,
    caller: &Caller,
    read: &ReadGroup,
    deadline: Instant,
    cancel: impl Future<Output = ()>,
    on_blocked: &(dyn Fn() + Sync),
    last_write: &mut u64,
) -> service::Result<Gathered> {
    let service = &server.service;
    let mut gathered = Gathered::default();
    let mut add = |gathered: &mut Gathered, streams: usize, committed: Option<Committed>| {
        *last_write = (*last_write).max(committed.as_ref().map_or(0, |committed| committed.log_index));
        gathered.add(streams, committed.map(|committed| (committed.outcome, committed.entries)))
    };
    if read.streams.len() <= GROUP_READ_STREAMS_MAX {
        let blocking = Blocking { on_blocked, ..Blocking::until(deadline, cancel) };
        let done = service.execute_waiting(None, caller, &read.clone().into(), blocking).await?;
        add(&mut gathered, read.streams.len(), done)?;
        return Ok(gathered);
    }
    // A missing group is an error for the whole read.
    service.barrier(Freshness::Linearizable).await?;
    service.node().with_state(|state| check_groups(state, read))?;
    let part = |streams: &[GroupRead]| ReadGroup { streams: streams.to_vec(), ..read.clone() };
    let parts: Vec<ReadGroup> = read.streams.chunks(GROUP_READ_STREAMS_MAX).map(part).collect();
    for part in &parts {
        if gathered.is_full(server) {
            add(&mut gathered, part.streams.len(), None)?;
            continue;
        }
        let at_once = Blocking::until(Instant::now(), std::future::pending());
        let done = service.execute_waiting(None, caller, &part.clone().into(), at_once).await;
        match done {
            Ok(done) => add(&mut gathered, part.streams.len(), done)?,
            // Entries that were delivered before an error are returned.
            Err(_) if !gathered.is_empty() => add(&mut gathered, part.streams.len(), None)?,
            Err(error) => return Err(error),
        }
    }
    let only_new = read.streams.iter().all(|read| read.from == GroupReadFrom::New);
    if !gathered.is_empty() || !only_new || deadline <= Instant::now() {
        return Ok(gathered);
    }

    let permit = &service.node().watch().permits().acquire(read.streams.iter().map(|read| &read.stream))?;
    // Each part waits in the queues of its streams. When one of them has entries, the others are cancelled, and return what
    // they have delivered meanwhile.
    let (over, is_over) = watch::channel(false);
    let waiting = parts.iter().map(|part| {
        let over = &over;
        let mut is_over = is_over.clone();
        let cancel = async move {
            // The sender lives longer than this future.
            let _ = is_over.wait_for(|over| *over).await;
        };
        async move {
            let blocking = Blocking { deadline, cancel, on_blocked, permit: Some(permit) };
            let done = service.execute_waiting(None, caller, &part.clone().into(), blocking).await;
            over.send_replace(true);
            done
        }
    });
    let mut waiting = std::pin::pin!(futures::future::join_all(waiting));
    let all = tokio::select! {
        biased;
        all = &mut waiting => all,
        () = cancel => {
            over.send_replace(true);
            waiting.await
        }
    };
    let mut gathered = Gathered::default();
    let mut failure = None;
    for (part, done) in parts.iter().zip(all) {
        let done = done.unwrap_or_else(|error| {
            failure.get_or_insert(error);
            None
        });
        add(&mut gathered, part.streams.len(), done)?;
    }
    match failure {
        Some(error) if gathered.is_empty() => Err(error),
        _ => Ok(gathered),
    }
}

fn check_groups(state: &State, read: &ReadGroup) -> Result<(), Refusal> {
    read.streams.iter().try_for_each(|GroupRead { stream, .. }| state.group_has_new(stream, &read.group).map(drop))
}
