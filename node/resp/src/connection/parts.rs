//! Divides a group read that names more streams than one command may have.

use std::future::Future;
use std::time::Duration;

use millstream_node_access::Caller;
use millstream_node_network::Committed;
use millstream_node_service::{self as service, Blocking, Error, Freshness, Unavailable};
use millstream_streams::limits::{ENTRY_REPLY_BYTES_MAX, GROUP_READ_STREAMS_MAX};
use millstream_streams::redis::call::Executed;
use millstream_streams::redis::encode;
use millstream_streams::{ClusterLimit, Delivered, Delivery, Entry, GroupRead, GroupReadFrom, ReadGroup, Reply};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::server::Server;

type PartResult = service::Result<Option<Committed>>;

/// The results of the parts so far.
#[derive(Debug, Default)]
pub(crate) struct Gathered {
    streams: Vec<Delivery>,
    entries: Vec<Option<Entry>>,
    /// A command reached its limit of bytes, and left entries out.
    more: bool,
    /// That of the last command; 0 if none has entered the log.
    pub(super) log_index: u64,
    /// See [`Committed::work_time`].
    pub(super) work_time: Duration,
}

impl Gathered {
    /// Adds the result of a command for the next `streams` streams.
    fn add(&mut self, streams: usize, committed: Option<Committed>) -> service::Result<()> {
        let Some(Committed { outcome, entries, log_index, work_time, .. }) = committed else {
            self.streams.extend((0..streams).map(|_| Delivery::default()));
            return Ok(());
        };
        let Reply::Delivered(delivered) = outcome? else {
            return Err(Error::Internal("the reply does not fit the command"));
        };
        self.log_index = self.log_index.max(log_index);
        self.work_time += work_time;
        self.more |= delivered.more;
        self.streams.extend(delivered.streams);
        self.entries.extend(entries);
        Ok(())
    }

    fn of(parts: &[ReadGroup], results: Vec<PartResult>) -> service::Result<Gathered> {
        let mut gathered = Gathered::default();
        let mut failure = None;
        for (part, result) in parts.iter().zip(results) {
            let committed = match result {
                Ok(committed) => committed,
                Err(error) if must_fail(part, &error) => return Err(error),
                Err(error) => {
                    failure.get_or_insert(error);
                    None
                }
            };
            gathered.add(part.streams.len(), committed)?;
        }
        match failure {
            Some(error) if gathered.is_empty() => Err(error),
            _ => Ok(gathered),
        }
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
    blocking: Blocking<'_, impl Future<Output = ()>>,
) -> service::Result<Gathered> {
    if GROUP_READ_STREAMS_MAX < read.streams.len() {
        return Box::pin(read_in_parts(server, caller, read, blocking)).await;
    }
    let mut gathered = Gathered::default();
    gathered
        .add(read.streams.len(), server.service.execute_waiting(None, caller, &read.clone().into(), blocking).await?)?;
    Ok(gathered)
}

async fn read_in_parts(
    server: &Server,
    caller: &Caller,
    read: &ReadGroup,
    Blocking { deadline, cancel, on_blocked, .. }: Blocking<'_, impl Future<Output = ()>>,
) -> service::Result<Gathered> {
    let service = &server.service;
    let part = |streams: &[GroupRead]| ReadGroup { streams: streams.to_vec(), ..read.clone() };
    let parts: Vec<ReadGroup> = read.streams.chunks(GROUP_READ_STREAMS_MAX).map(part).collect();
    let mut cancel = std::pin::pin!(cancel);
    loop {
        // A missing group is an error for the whole read.
        service.barrier(Freshness::Linearizable).await?;
        service.node().check_groups(read)?;
        let gathered = Gathered::of(&parts, read_at_once(server, caller, &parts).await)?;
        if !gathered.is_empty() || has_history(read) || deadline <= Instant::now() {
            return Ok(gathered);
        }

        let permit = &service.node().watch().permits().acquire(read.streams.iter().map(|read| &read.stream))?;
        // Each part waits in the queues of its streams. When one of them ends, the others are cancelled, and return what they have
        // delivered meanwhile. So a part that meets a suspect must leave it to the next round.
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
                let part = ReadGroup { is_continuation: Some(true), ..part.clone() };
                let done = service.execute_waiting(None, caller, &part.into(), blocking).await;
                over.send_replace(true);
                done
            }
        });
        let mut waiting = std::pin::pin!(futures::future::join_all(waiting));
        let gathered = tokio::select! {
            biased;
            () = &mut cancel => {
                over.send_replace(true);
                return Gathered::of(&parts, waiting.await);
            }
            all = &mut waiting => Gathered::of(&parts, all)?,
        };
        if !gathered.is_empty() || deadline <= Instant::now() {
            return Ok(gathered);
        }
    }
}

/// Executes the parts one after the other without a wait, until the reply is full or has a suspect.
async fn read_at_once(server: &Server, caller: &Caller, parts: &[ReadGroup]) -> Vec<PartResult> {
    let node = server.service.node();
    let mut results = vec![Ok(None); parts.len()];
    let mut order: Vec<_> = parts.iter().zip(&mut results).collect();
    // As within one command: no suspect may hide the consumer's own entries, and no busy stream may block a suspect.
    order.sort_by_cached_key(|(part, _)| (!has_history(part), !node.has_suspect_for(part)));
    let (mut packed_bytes, mut reply_bytes, mut has_entries, mut has_suspect) = (0, 0, false, false);
    for (part, result) in order {
        if has_suspect && !has_history(part) {
            break;
        }
        let is_continuation = if has_entries && part.wants_new_entries() { Some(true) } else { None };
        let part = ReadGroup { is_continuation, ..part.clone() };
        let at_once = Blocking::until(Instant::now(), std::future::pending());
        *result = server.service.execute_waiting(None, caller, &part.into(), at_once).await;
        if let Ok(Some(Committed { outcome: Ok(Reply::Delivered(delivered)), entries, .. })) = result {
            has_entries |= !delivered.is_empty();
            has_suspect |= delivered.has_suspect();
            packed_bytes += entries.iter().flatten().map(|entry| entry.fields.packed_len()).sum::<usize>();
            reply_bytes += encode::entry_bytes(entries);
        }
        let is_full =
            ENTRY_REPLY_BYTES_MAX <= packed_bytes || node.cluster_limits().get(ClusterLimit::Reply) <= reply_bytes;
        if is_full || result.is_err() {
            break;
        }
    }
    results
}

/// If one of its commands fails, a read returns the entries of the others. That would hide a loss if the command may have taken entries that
/// are not pending.
pub(super) fn must_fail(read: &ReadGroup, error: &Error) -> bool {
    read.no_ack && matches!(error, Error::Unavailable(Unavailable::CommitUnknown(_)))
}

fn has_history(read: &ReadGroup) -> bool {
    read.streams.iter().any(|read| read.from != GroupReadFrom::New)
}
