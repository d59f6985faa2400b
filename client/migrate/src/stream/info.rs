//! The counters and groups of a stream.

use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::EntryId;
use xxhash_rust::xxh3::xxh3_128;

use crate::error::Result;
use crate::key::Key;
use crate::net::commands::command;
use crate::net::link::Link;
use crate::net::reply::Element;

/// Stands for a greatest deleted id of 0-0 in a target that has needed XDEL: XSETID cannot restore 0-0.
pub(super) const SMALLEST_ID: EntryId = EntryId::new(0, 1);

/// The id and the hash of an entry at an end of a stream. `None`: the stream is empty.
pub(super) type End = Option<(EntryId, u128)>;

#[derive(Debug, Clone, Default)]
pub(crate) struct StreamInfo {
    pub(crate) length: u64,
    pub(crate) last_id: EntryId,
    pub(crate) entries_added: u64,
    /// The same number, but not replaced if only the other side is Redis 6. In Redis 6 it is 0.
    pub(super) entries_added_in_server: u64,
    pub(super) max_deleted_id: EntryId,
    /// The first and the last entry.
    pub(super) ends: [End; 2],
    /// Bytes of the larger of them.
    pub(super) entry_bytes: usize,
    /// IDMP-DURATION and IDMP-MAXSIZE, if the server has them.
    pub(super) idempotency: Option<(u64, u64)>,
    pub(super) idempotency_keys: u64,
    pub(super) groups: BTreeMap<Vec<u8>, Group>,
    /// The stream may have later entries, which were scheduled in this state.
    pub(super) is_snapshot: bool,
}

/// The default of Redis counts as ours, so that a copy remembers as many idempotency keys as a new stream does.
fn keys_max_of_copy(keys_max: u64) -> u64 {
    const DEFAULT_OF_REDIS: u64 = 100;
    if keys_max == DEFAULT_OF_REDIS { millstream_streams::limits::IDEMPOTENCY_KEYS_DEFAULT.into() } else { keys_max }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) last_id: EntryId,
    pub(super) entries_read: Option<u64>,
    pub(super) consumers: u64,
    pub(super) pending: u64,
}

impl StreamInfo {
    /// If either side is Redis 6, the counters that it lacks have the same substitutes on both sides.
    pub(crate) async fn read(key: &Key<'_, '_>, link: &Link) -> Result<Self> {
        let name = key.name;
        let [stream, groups] =
            link.call(command!["XINFO", "STREAM", name].and(&command!["XINFO", "GROUPS", name])).await?;
        let stream = stream.element();
        let number = |of: Element<'_>, field| of.optional_field(field)?.map(Element::parse::<u64>).transpose();
        let mut info = Self {
            length: stream.field("length")?.parse()?,
            last_id: stream.field("last-generated-id")?.parse()?,
            entries_added_in_server: number(stream, "entries-added")?.unwrap_or(0),
            idempotency: number(stream, "idmp-duration")?.zip(number(stream, "idmp-maxsize")?.map(keys_max_of_copy)),
            idempotency_keys: number(stream, "iids-tracked")?.unwrap_or(0),
            ..Self::default()
        };
        if key.has_redis_6() {
            info.entries_added = info.length;
        } else {
            info.entries_added = info.entries_added_in_server;
            info.max_deleted_id = stream.field("max-deleted-entry-id")?.parse()?;
        }
        for (end, field) in info.ends.iter_mut().zip(["first-entry", "last-entry"]) {
            let Some(entry) = stream.optional_field(field)? else { continue };
            let [id] = entry.first()?;
            *end = Some((id.parse()?, xxh3_128(entry.encoded())));
            info.entry_bytes = info.entry_bytes.max(entry.encoded().len());
        }
        let limits = if std::ptr::eq(link, &*key.source) { &key.context.source_limits } else { &key.context.limits };
        for group in groups.element().items()? {
            let group_name = group.field("name")?.bytes()?;
            let mut last_id = group.field("last-delivered-id")?.parse()?;
            // Millstream reports an id before the entries that wait for their turns. Later entries may have overtaken those.
            if limits.is_millstream() {
                let [policy] = link.call(command!["XINFO", "POLICY", name, group_name]).await?;
                last_id = policy.element().optional_field("last-passed-id")?.map_or(Ok(last_id), Element::parse)?;
            }
            let read = Group {
                last_id,
                entries_read: number(group, "entries-read")?.filter(|_| !key.has_redis_6()),
                consumers: group.field("consumers")?.parse()?,
                pending: group.field("pending")?.parse()?,
            };
            info.groups.insert(group_name.to_vec(), read);
        }
        Ok(info)
    }

    /// The digest for a mark. It changes if a program appends, deletes, reads through a group or acknowledges.
    pub(crate) fn mark_digest(&self, expiry_ms: Option<i64>) -> u128 {
        let Self { length, last_id, entries_added, max_deleted_id, ends, groups, .. } = self;
        xxh3_128(format!("{:?}", (length, last_id, entries_added, max_deleted_id, ends, groups, expiry_ms)).as_bytes())
    }

    pub(super) fn first_id(&self) -> Option<EntryId> {
        self.ends[0].map(|(id, _)| id)
    }

    /// The greatest id before all entries that the stream has or will get.
    pub(super) fn trimmed_id(&self) -> EntryId {
        self.first_id().map_or(self.last_id, |id| id.prev().unwrap_or_default())
    }

    /// The position of a group. Redis 7.0 lets `entries_read` exceed the entries that were added; other servers lower it.
    pub(super) fn position(&self, group: &Group) -> (EntryId, Option<u64>) {
        (group.last_id, group.entries_read.map(|read| read.min(self.entries_added)))
    }

    /// Whether `copy` has the same greatest deleted id, as far as that is possible.
    pub(super) fn has_max_deleted_id_of(&self, copy: &StreamInfo) -> bool {
        self.max_deleted_id == copy.max_deleted_id
            || (self.max_deleted_id.is_zero() && copy.max_deleted_id == SMALLEST_ID)
    }
}

/// The names of the consumers of a group.
pub(super) async fn consumers(link: &Link, stream: &[u8], group: &[u8]) -> Result<BTreeSet<Vec<u8>>> {
    let [reply] = link.call(command!["XINFO", "CONSUMERS", stream, group]).await?;
    reply.element().items()?.map(|consumer| Ok(consumer.field("name")?.bytes()?.to_vec())).collect()
}
