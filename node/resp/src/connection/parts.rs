//! Requests that need several commands of the state machine, one after the other.
//!
//! A command has limits, so that one log entry does not delay the others for long. Redis has none, so clients do not
//! know of them: XREAD continues page by page, and XREADGROUP, XACK and the like with further log entries. Between
//! those, commands of other clients may be executed, which Redis rules out. Within MULTI the limits apply.

use std::collections::VecDeque;
use std::future::Future;
use std::ops::ControlFlow;

use millstream_node_access::Caller;
use millstream_node_network::Committed;
use millstream_node_replica::Freshness;
use millstream_node_service::{self as service, Answered, Error};
use millstream_streams::limits::{COUNT_MAX, GROUP_READ_STREAMS_MAX};
use millstream_streams::redis::call::{Executed, Operation};
use millstream_streams::redis::complete::rest_of_claim;
use millstream_streams::redis::encode;
use millstream_streams::redis::streams::reads;
use millstream_streams::redis::{Resp, Written};
use millstream_streams::{
    Answer, ClusterLimit, Command, Delivered, Delivery, Entry, EntryId, Found, GroupRead, GroupReadFrom, RangeQuery,
    ReadGroup, ReadStreams, Refusal, Reply, State, StreamRead,
};
use tokio::sync::watch;
use tokio::time::Instant;

use super::Connection;
use super::deliveries::Deliveries;
use crate::errors;
use crate::server::Server;

/// What an XREAD may still return, of all its streams together.
struct Budget {
    entries: u64,
    /// Packed bytes of entries. The first entry is returned whatever its size.
    bytes: u64,
    started: bool,
}

impl Budget {
    fn admit(&mut self, entry: &Entry) -> bool {
        let bytes = entry.fields.packed_len() as u64;
        if self.entries == 0 || (self.started && self.bytes < bytes) {
            self.entries = 0;
            self.started = true;
            return false;
        }
        self.entries -= 1;
        self.bytes = self.bytes.saturating_sub(bytes);
        self.started = true;
        true
    }
}

/// The deliveries of a group read for each of its streams, with the entries.
#[derive(Debug, Default)]
pub(crate) struct Gathered {
    streams: Vec<(Delivery, Vec<Option<Entry>>)>,
    /// A command reached its limit of bytes, and left entries out.
    more: bool,
    /// Packed bytes of the entries.
    bytes: usize,
    /// What they count in the limit of a reply. For short entries that is many times more.
    memory_bytes: u64,
}

impl Gathered {
    /// Adds the result of a command for the next `streams` streams.
    fn add(&mut self, streams: usize, executed: Option<Executed>) -> service::Result<()> {
        let Some((outcome, entries)) = executed else {
            self.streams.extend((0..streams).map(|_| Default::default()));
            return Ok(());
        };
        let Reply::Delivered(delivered) = outcome? else {
            return Err(Error::Internal("the reply does not fit the command"));
        };
        self.more |= delivered.more;
        self.memory_bytes += encode::entry_bytes(&entries);
        let mut entries = entries.into_iter();
        for delivery in delivered.streams {
            let own: Vec<_> = entries.by_ref().take(delivery.ids.len()).collect();
            self.bytes += own.iter().flatten().map(|entry| entry.fields.packed_len()).sum::<usize>();
            self.streams.push((delivery, own));
        }
        Ok(())
    }

    /// Returns true if further entries are left for the next call of the client.
    fn is_full(&self, server: &Server) -> bool {
        server.options.reply_bytes_max <= self.bytes
            || server.service.replica.cluster_limits().get(ClusterLimit::Reply) <= self.memory_bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.streams.iter().all(|(delivery, _)| delivery.ids.is_empty())
    }

    pub(super) fn reply(self, read: &ReadGroup, deliveries: &mut Deliveries) -> Resp {
        let (streams, entries): (Vec<_>, Vec<_>) = self.streams.into_iter().unzip();
        let entries: Vec<_> = entries.into_iter().flatten().collect();
        deliveries.note_read(read, &streams);
        reads::deliveries(read, &Delivered { streams, more: self.more }, &mut entries.into_iter())
    }
}

impl Connection {
    /// The reply to an XREAD, which reads further pages until it has `count` entries of each stream, or all entries
    /// without a count. What does not fit into the reply is left for the next call of the client.
    pub(crate) async fn rest_of_read(&mut self, read: &ReadStreams, count: Option<u64>, found: Answered) -> Resp {
        let Answer::Read(pages) = found.answer else { return encode::mismatched() };
        let mut entries = found.entries.into_iter();
        let no_limit = |max: u64| if max == 0 { u64::MAX } else { max };
        let mut budget =
            Budget { entries: no_limit(read.total_max.into()), bytes: no_limit(read.bytes_max), started: false };
        let server = self.server.clone();
        let client = self.client.clone();
        let held = self.held();
        let reply_bytes_max = server.options.reply_bytes_max;
        let mut streams = Vec::new();
        let mut held_before = 0;
        let mut len_before = 0;
        for (StreamRead { stream, .. }, Found { ids, next_after, more }) in read.streams.iter().zip(pages) {
            let entries: Vec<_> = entries.by_ref().take(ids.len()).collect();
            let mut written = Written::default();
            let mut take = |entries: &[Entry]| {
                for entry in entries {
                    if reply_bytes_max < len_before + written.len() || !budget.admit(entry) {
                        budget.entries = 0;
                        return ControlFlow::Break(());
                    }
                    encode::push_entry(&mut written, entry);
                }
                server.clients.hold(&client, held + held_before + written.held());
                ControlFlow::Continue(())
            };
            let left = count.map(|count| count.saturating_sub(entries.len() as u64));
            let goes_on = take(&entries).is_continue() && more && left != Some(0);
            if let Some(start) = next_after.next().filter(|_| goes_on) {
                let query =
                    RangeQuery { stream: stream.clone(), start, end: EntryId::MAX, reverse: false, count: COUNT_MAX };
                if let Err(error) = server.service.scan(query, left, take).await {
                    return self.failed(&error);
                }
            }
            if !written.is_empty() {
                held_before += written.held();
                len_before += written.len();
                streams.push((encode::bulk(stream.as_bytes()), Resp::Written(written)));
            }
        }
        if streams.is_empty() { Resp::NullArray } else { Resp::Pairs(streams) }
    }

    /// The reply to a group read whose first command was applied in a shared entry.
    pub(super) async fn reply_to_group_read(&mut self, read: &ReadGroup, count: Option<u64>, first: Executed) -> Resp {
        let mut gathered = Gathered::default();
        if let Err(error) = gathered.add(read.streams.len(), Some(first)) {
            return failed_group_read(read, &error);
        }
        self.rest_of_group_read(read, count, &mut gathered).await;
        gathered.reply(read, &mut self.deliveries)
    }

    /// Continues a group read that wants `count` entries of each stream, more than one command delivers. Without a count, or
    /// with other limits, one command is enough.
    pub(crate) async fn rest_of_group_read(&mut self, read: &ReadGroup, count: Option<u64>, gathered: &mut Gathered) {
        let is_bounded = read.total_max != 0 || read.bytes_max != 0 || read.claim_min_idle_ms.is_some();
        let Some(count) = count.filter(|_| !is_bounded) else { return };
        let server = self.server.clone();
        for (n, GroupRead { stream, from }) in read.streams.iter().enumerate() {
            let mut asked = read.count;
            let mut got = gathered.streams.get(n).map_or(0, |(delivery, _)| delivery.ids.len());
            // There may be more entries only if the command reached a limit.
            let mut more = gathered.more;
            while more || got == asked as usize {
                let Some((delivery, _)) = gathered.streams.get(n) else { return };
                let left = count.saturating_sub(delivery.ids.len() as u64);
                // No entries are added after one that may crash the client.
                let has_suspect = gathered.streams.iter().any(|(delivery, _)| delivery.is_suspect.is_some());
                if left == 0 || has_suspect || gathered.is_full(&server) {
                    break;
                }
                let from = match (from, delivery.ids.last()) {
                    (GroupReadFrom::PendingAfter(_), Some(last)) => GroupReadFrom::PendingAfter(*last),
                    (from, _) => *from,
                };
                asked = u32::try_from(left).unwrap_or(u32::MAX).min(COUNT_MAX);
                let streams = vec![GroupRead { stream: stream.clone(), from }];
                let next = ReadGroup { streams, count: asked, ..read.clone() };
                self.barrier = None;
                let Ok(caller) = &self.caller else { return };
                let reading =
                    server.service.read_group(None, caller, next, Instant::now(), std::future::pending(), &|| {});
                let mut found = Gathered::default();
                // After an error, the reply has the entries that were delivered before.
                let Ok(Some(committed)) = Box::pin(reading).await else { return };
                self.last_write = self.last_write.max(committed.log_index);
                if found.add(1, Some((committed.outcome, committed.entries))).is_err() {
                    return;
                }
                more = found.more;
                gathered.bytes += found.bytes;
                gathered.memory_bytes += found.memory_bytes;
                let (Some((new, entries)), Some((old, all))) = (found.streams.pop(), gathered.streams.get_mut(n))
                else {
                    return;
                };
                got = new.ids.len();
                if got == 0 {
                    break;
                }
                old.ids.extend(new.ids);
                old.is_suspect = new.is_suspect;
                all.extend(entries);
            }
        }
    }

    /// Executes an operation as several log entries: it names too many ids for one, or claims more entries than one
    /// returns. `first` is the outcome of its first command, if that was applied in a shared entry.
    pub(super) async fn write_parts(&mut self, mut operation: Operation, mut first: Option<Executed>) -> Resp {
        let mut left = VecDeque::from(std::mem::take(&mut operation.commands));
        let mut commands = Vec::new();
        let mut results = Vec::new();
        let mut bytes = 0;
        while let Some(command) = left.pop_front() {
            let executed = match first.take() {
                Some(executed) => Ok(executed),
                None => Box::pin(self.write(&command)).await,
            };
            match executed {
                Ok((outcome, entries)) => {
                    bytes += entries.iter().flatten().map(|entry| entry.fields.packed_len()).sum::<usize>();
                    if self.server.options.reply_bytes_max <= bytes {
                        // The other entries are not claimed.
                        left.clear();
                    } else if let (Command::Claim(claim), Ok(Reply::Claimed(claimed))) = (&command, &outcome)
                        && let Some(rest) = rest_of_claim(claim, claimed)
                    {
                        left.push_front(rest.into());
                    }
                    self.deliveries.note(&command, &outcome);
                    results.push((outcome, entries));
                    commands.push(command);
                }
                Err(error) if results.is_empty() => return self.failed(&error),
                Err(_) => return Resp::Error("UNKNOWN the first of the ids were done, perhaps all of them".into()),
            }
        }
        operation.commands = commands;
        operation.reply(results)
    }
}

/// The reply to a group read that has failed or was refused.
pub(super) fn failed_group_read(read: &ReadGroup, error: &Error) -> Resp {
    match error {
        Error::Refused(Refusal::GroupNotFound { stream, .. } | Refusal::StreamNotFound { stream }) => {
            reads::no_group(stream, &read.group)
        }
        error => errors::failed(error),
    }
}

/// Delivers entries of a group, from any number of streams. See [`Service::read_group`](millstream_node_service::Service::read_group).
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
        let done = service.read_group(None, caller, read.clone(), deadline, cancel, on_blocked).await?;
        add(&mut gathered, read.streams.len(), done)?;
        return Ok(gathered);
    }
    // A missing group is an error for the whole read.
    service.barrier(Freshness::Linearizable).await?;
    service.replica.with_state(|state| check_groups(state, read))?;
    let part = |streams: &[GroupRead]| ReadGroup { streams: streams.to_vec(), ..read.clone() };
    let parts: Vec<ReadGroup> = read.streams.chunks(GROUP_READ_STREAMS_MAX).map(part).collect();
    for part in &parts {
        if gathered.is_full(server) {
            add(&mut gathered, part.streams.len(), None)?;
            continue;
        }
        let done = service.read_group(None, caller, part.clone(), Instant::now(), std::future::pending(), &|| {}).await;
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

    let permit = &service.replica.watch().permits().acquire(read.streams.iter().map(|read| &read.stream))?;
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
            let done = service.read_group_part(permit, caller, part.clone(), deadline, cancel, on_blocked).await;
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
