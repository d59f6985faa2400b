//! Divides a group read that names more streams than one command may have. The parts together have the result of one command, which
//! [`write_completely`](super::Connection::write_completely) continues like any other.

use std::future::Future;
use std::time::Duration;

use millstream_node_access::Caller;
use millstream_node_network::Committed;
use millstream_node_service::{self as service, Blocking, Error, Freshness, Unavailable, nothing_delivered};
use millstream_streams::limits::{ENTRY_REPLY_BYTES_MAX, GROUP_READ_STREAMS_MAX};
use millstream_streams::redis::encode;
use millstream_streams::{ClusterLimit, Delivered, GroupRead, GroupReadFrom, ReadGroup, Reply};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::server::Server;

type PartResult = service::Result<Option<Committed>>;

/// Joins the results of the parts.
fn join(parts: &[ReadGroup], results: Vec<PartResult>) -> service::Result<Committed> {
    let mut all = Delivered { streams: Vec::new(), more: false };
    let (mut entries, mut log_index, mut work_time) = (Vec::new(), 0, Duration::ZERO);
    let mut failure = None;
    for (part, result) in parts.iter().zip(results) {
        let committed = match result {
            Ok(committed) => committed.unwrap_or_else(|| nothing_delivered(part)),
            Err(error) if must_fail(part, &error) => return Err(error),
            Err(error) => {
                failure.get_or_insert(error);
                nothing_delivered(part)
            }
        };
        let Reply::Delivered(delivered) = committed.outcome? else {
            return Err(Error::Internal("the reply does not fit the command"));
        };
        all.more |= delivered.more;
        all.streams.extend(delivered.streams);
        entries.extend(committed.entries);
        log_index = committed.log_index.max(log_index);
        work_time += committed.work_time;
    }
    match failure {
        Some(error) if entries.is_empty() => Err(error),
        _ => Ok(Committed { log_index, work_time, ..Committed::without_entry(Ok(all.into()), entries) }),
    }
}

/// Executes a group read like [`execute_waiting`](service::Service::execute_waiting).
pub(super) async fn read_in_parts(
    server: &Server,
    caller: &Caller,
    read: &ReadGroup,
    Blocking { deadline, cancel, on_blocked, .. }: Blocking<'_, impl Future<Output = ()>>,
) -> service::Result<Committed> {
    let service = &server.service;
    let part = |streams: &[GroupRead]| ReadGroup { streams: streams.to_vec(), ..read.clone() };
    let parts: Vec<ReadGroup> = read.streams.chunks(GROUP_READ_STREAMS_MAX).map(part).collect();
    let mut cancel = std::pin::pin!(cancel);
    loop {
        // A missing group is an error for the whole read.
        service.barrier(Freshness::Linearizable).await?;
        service.node().check_groups(read)?;
        let joined = join(&parts, read_at_once(server, caller, &parts).await)?;
        if !joined.entries.is_empty() || has_history(read) || deadline <= Instant::now() {
            return Ok(joined);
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
                let part = ReadGroup { is_continuation: true, ..part.clone() };
                let done = service.execute_waiting(None, caller, &part.into(), blocking).await;
                over.send_replace(true);
                done
            }
        });
        let mut waiting = std::pin::pin!(futures::future::join_all(waiting));
        let joined = tokio::select! {
            biased;
            () = &mut cancel => {
                over.send_replace(true);
                return join(&parts, waiting.await);
            }
            all = &mut waiting => join(&parts, all)?,
        };
        if !joined.entries.is_empty() || deadline <= Instant::now() {
            return Ok(joined);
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
        let is_continuation = has_entries && part.wants_new_entries();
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
