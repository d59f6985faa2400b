//! The rows of a stream: a head, and the rows of its entries, groups and idempotency keys.

use std::sync::Arc;

use minicbor::{Decode, Encode};

use super::config::{Extensions, StreamConfig};
use super::counters::Counters;
use super::entries::Entries;
use super::entries::KeyIndex;
use super::entries::key_index::KeyIndexHead;
use super::finished_ranges::Finished;
use super::group::{Group, GroupKey};
use super::producers::{ProducerCounters, Producers};
use super::schedule::Schedule;
use super::{Stream, Tracking};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::codec;
use crate::encoding::freeze::{Deleted, Piece, Rows};
use crate::encoding::row::{DeletedKey, DeletedRow, RowKind, row_kind};
use crate::types::cow_map::CowMap;
use crate::types::key_info::KeyInfo;
use crate::types::names::{GroupName, Key};
use crate::types::segment::LocalLimits;

row_kind! {
    3 "Stream" StreamKey { name: Key } => StreamHead,
    [
        "incarnation",
        "counters", "counters.length", "counters.last_id", "counters.max_deleted_id", "counters.entries_added", "counters.bytes",
        "counters.bodies",
        "config", "config.idempotency_duration_s", "config.idempotency_keys_max", "config.retention",
        "last_change_index", "producers", "expires_at_ms", "scheduled", "local_limits",
        "extensions", "extensions.capacity", "extensions.waits_for_group", "extensions.trim_after",
        "extensions.has_lost_group", "extensions.has_own_retention", "tracks_finished",
        "key_index", "key_index.incarnation", "key_index.field", "key_index.indexing", "key_index.buffer", "key_index.run",
        "key_index.cleaner", "key_index.cleaned",
    ]
}

#[derive(Debug, Encode, Decode)]
pub(crate) struct StreamHead {
    #[n(0)]
    incarnation: u64,
    #[n(1)]
    counters: Counters,
    #[n(2)]
    config: StreamConfig,
    #[n(3)]
    last_change_index: u64,
    #[n(4)]
    producers: ProducerCounters,
    #[n(5)]
    expires_at_ms: Option<u64>,
    /// See [`Schedule::added`]. `None`: 0.
    #[n(6)]
    scheduled: Option<u64>,
    /// `None` if the stream has never had any.
    #[n(7)]
    local_limits: Option<LocalLimits>,
    #[n(8)]
    extensions: Option<Box<Extensions>>,
    /// See [`Stream::finished`].
    #[n(9)]
    #[cbor(with = "codec::flag", has_nil)]
    tracks_finished: bool,
    #[n(10)]
    key_index: Option<Box<KeyIndexHead>>,
}

/// The deleted groups of the stream with this incarnation.
struct GoneGroups(u64, CowMap<usize, (GroupName, Arc<Group>)>);

impl Deleted for GoneGroups {
    fn delete_rows(self, rows: &mut Rows) {
        let GoneGroups(stream, groups) = self;
        groups.values().for_each(|(name, group)| group.delete_rows(&GroupKey { stream, name: name.clone() }, rows));
    }
}

/// The head of a stream that was renamed. Another stream may be stored under the key in the same checkpoint.
impl Deleted for StreamKey {
    fn delete_rows(self, rows: &mut Rows) {
        rows.delete(self.encode());
    }
}

impl Stream {
    /// Creates a stream from its head row. Its blocks, groups and idempotency keys are added later.
    pub(crate) fn restore(StreamKey { name }: StreamKey, head: StreamHead) -> (KeyInfo, Stream) {
        let StreamHead {
            incarnation,
            counters,
            config,
            last_change_index,
            producers,
            expires_at_ms,
            scheduled,
            local_limits,
            extensions,
            tracks_finished,
            key_index,
        } = head;
        let mut stream = Stream {
            entries: Entries::restore(incarnation, counters),
            producers: (producers != ProducerCounters::default())
                .then(|| Box::new(Producers::with_counters(producers))),
            schedule: scheduled.map(|added| Box::new(Schedule::new(added))),
            extensions,
            tracking: tracks_finished
                .then(|| Box::new(Tracking { finished: Some(Finished::default()), ..Tracking::default() })),
            dirty_head: false,
            stored: true,
            ..Stream::new(incarnation, config)
        };
        if let Some(limits) = local_limits {
            stream.entries.set_local_limits(limits);
        }
        stream.entries.key_index = key_index.map(|head| Box::new(KeyIndex::restore(*head)));
        (KeyInfo { key: name, incarnation, last_change_index, expires_at_ms }, stream)
    }

    fn put_head(&self, info: &KeyInfo, frozen: &mut Piece) {
        let head = StreamHead {
            incarnation: info.incarnation,
            counters: *self.entries.counters(),
            config: self.config,
            last_change_index: info.last_change_index,
            producers: self.producers().counters(),
            expires_at_ms: info.expires_at_ms,
            scheduled: self.schedule.as_ref().map(|schedule| schedule.added()).filter(|added| 0 < *added),
            local_limits: self.entries.segments().map(|segments| segments.limits),
            extensions: self.extensions.clone(),
            tracks_finished: self.finished().is_some(),
            key_index: self.entries.key_index().map(|index| Box::new(index.head())),
        };
        frozen.put(StreamKey { name: info.key.clone() }, head);
    }

    /// Takes the changes since the last freeze.
    pub(crate) fn freeze(&mut self, info: &KeyInfo, frozen: &mut Piece) {
        self.stored = true;
        self.group_changes = None;
        if let Some(tracking) = self.tracking.as_mut().filter(|tracking| !tracking.gone_groups.is_empty()) {
            frozen.delete(GoneGroups(info.incarnation, std::mem::take(&mut tracking.gone_groups)));
        }
        while let Some(incarnation) = self.tracking.as_mut().and_then(|tracking| tracking.gone_indexes.pop_first()) {
            frozen.put(DeletedKey { incarnation }, DeletedRow {});
        }
        let dirty_counters = self.entries.take_dirty_head();
        if std::mem::take(&mut self.dirty_head) || dirty_counters {
            self.put_head(info, frozen);
        }
        let earlier = frozen.bodies.len();
        self.entries.freeze(frozen);
        if earlier < frozen.bodies.len()
            && let Some(names) = self.outlined_fields()
        {
            frozen.bodies.iter_mut().skip(earlier).for_each(|body| body.outlined_fields = Some(names.clone()));
        }
        if let Some(finished) = self.finished_mut() {
            finished.freeze(info.incarnation, frozen);
        }
        if let Some(producers) = &mut self.producers {
            producers.freeze(info.incarnation, frozen);
        }
        if let Some(schedule) = &mut self.schedule {
            schedule.freeze(info.incarnation, frozen);
        }
        for name in std::mem::take(&mut self.dirty_groups).iter() {
            if let Some(group) = self.groups.get_mut(name) {
                Arc::make_mut(group).freeze(info.incarnation, name, frozen);
            }
        }
    }

    pub(crate) fn all_rows(&self, info: &KeyInfo, blocks: &dyn Blocks, frozen: &mut Piece) -> Result<(), BlockError> {
        self.put_head(info, frozen);
        self.entries.all_rows(blocks, frozen)?;
        self.producers().all_rows(info.incarnation, frozen);
        if let Some(schedule) = &self.schedule {
            schedule.all_rows(info.incarnation, frozen);
        }
        if let Some(finished) = self.finished() {
            finished.all_rows(info.incarnation, frozen);
        }
        self.groups.iter().try_for_each(|(name, group)| group.all_rows(info.incarnation, name, blocks, frozen))
    }

    /// Deletes the head of a deleted stream, which is stored under `key`, and marks its other rows as garbage. These include
    /// the heads of its groups.
    pub(crate) fn delete_rows(&self, key: &Key, info: &KeyInfo, rows: &mut Rows) {
        self.groups.values().for_each(|group| group.mark_as_garbage(rows));
        self.tracking.iter().flat_map(|it| it.gone_groups.values()).for_each(|(_, group)| group.mark_as_garbage(rows));
        if self.stored {
            let replaced = self.tracking.iter().flat_map(|tracking| tracking.gone_indexes.iter().copied());
            for incarnation in replaced.chain(self.entries.key_index().map(KeyIndex::incarnation)) {
                rows.put(&DeletedKey { incarnation }, &DeletedRow {});
            }
            rows.delete(StreamKey { name: key.clone() }.encode());
            rows.put(&DeletedKey { incarnation: info.incarnation }, &DeletedRow {});
        }
    }
}
