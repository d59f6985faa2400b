//! Builds the key space from its rows, which arrive in the order of their keys.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::defaults::DefaultsKey;
use super::object::Object;
use super::{Keyspace, object_mut};
use crate::encoding::codec::DecodeError;
use crate::encoding::row::{DeletedKey, RowError, RowKind};
use crate::quotas::Quotas;
use crate::stream::Stream;
use crate::stream::entries::KeyIndex;
use crate::stream::entries::key_index::{JournalKey, ObsoleteKey, PageKey};
use crate::stream::entries::segment_records::SegmentKey;
use crate::stream::entries::{BlockIndexKey, IndexRow};
use crate::stream::finished_ranges::FinishedKey;
use crate::stream::group::limits::PolicyKey;
use crate::stream::group::note::NoteKey;
use crate::stream::group::pending::PendingKey;
use crate::stream::group::turns::BucketKey;
use crate::stream::group::unread::deferred_ids::DeferredIdsKey;
use crate::stream::group::unread::{DeferredKey, WaitingKey};
use crate::stream::group::{ConsumerKey, Group, GroupKey};
use crate::stream::producers::{Producers, ProducersKey};
use crate::stream::rows::StreamKey;
use crate::stream::schedule::{NamedKey, ScheduledKey};
use crate::timers::Timers;
use crate::types::entry_id::EntryId;
use crate::types::names::GroupName;
use crate::types::time_offset::TimeOffset;
use crate::value::restore::ValuesBuilder;
use crate::value::rows::FIRST_INCARNATION;

/// A key space that is being restored.
#[derive(Default)]
pub(crate) struct KeyspaceBuilder {
    keyspace: Keyspace,
    /// The stream and the name of each group by its incarnation, which is all that consumers and pending entries have of it.
    groups: BTreeMap<u64, (u64, GroupName)>,
    /// The incarnation of each stream with a key field, by that of its index.
    key_indexes: BTreeMap<u64, u64>,
    /// The pages of idempotency keys of one stream, with its incarnation.
    producers: Option<(u64, BTreeMap<u64, Bytes>)>,
    /// Incarnations of streams and groups that have rows but no head. These rows are garbage if a row says so.
    orphans: BTreeMap<u64, &'static str>,
    /// Blocks without a stream, by incarnation. They are garbage, or have the deferred ids of a group that comes later.
    blocks_of_groups: BTreeMap<u64, Vec<(EntryId, IndexRow)>>,
    /// Incarnations that are marked as deleted, for the kinds of rows that come after those marks.
    deleted: BTreeSet<u64>,
    pub(crate) values: ValuesBuilder,
    pub(crate) quotas: Quotas,
}

impl KeyspaceBuilder {
    /// The last incarnation and the bound of the tokens are in the meta row.
    pub(crate) fn new(incarnations: u64, tokens: u64) -> KeyspaceBuilder {
        KeyspaceBuilder {
            keyspace: Keyspace { incarnations, tokens, ..Keyspace::default() },
            ..KeyspaceBuilder::default()
        }
    }

    pub(crate) fn add_stream(&mut self, key: StreamKey, row: &[u8]) -> Result<(), RowError> {
        let (info, stream) = Stream::restore(key, StreamKey::decode_value(row)?);
        let keyspace = &mut self.keyspace;
        let incarnation = info.incarnation;
        keyspace.streams_may_expire |= info.expires_at_ms.is_some();
        keyspace.changes.may_have_capacities |= stream.has_capacity();
        if stream.entries.segments().is_some() {
            keyspace.offloading.insert(incarnation);
        }
        self.key_indexes.extend(stream.entries.key_index().map(|index| (index.incarnation(), incarnation)));
        let is_new = incarnation <= keyspace.incarnations
            && keyspace.link(&info.key, incarnation)
            && keyspace.objects.insert(incarnation, Object::new(info, stream)).is_none();
        match is_new {
            true => Ok(()),
            false => Err(format!("incarnation {incarnation} of a stream is a duplicate or was never given").into()),
        }
    }

    pub(crate) fn add_block(
        &mut self,
        BlockIndexKey { stream, first }: BlockIndexKey,
        row: &[u8],
    ) -> Result<(), RowError> {
        if self.key_indexes.contains_key(&stream) {
            return self
                .add_to_key_index(stream, |index| index.restore_block(first, BlockIndexKey::decode_value(row)?));
        }
        let Some(object) = self.owner(stream, "blocks of stream") else {
            if first.ms == 0 {
                self.blocks_of_groups.entry(stream).or_default().push((first, BlockIndexKey::decode_value(row)?));
            }
            return Ok(());
        };
        let restored = object.stream.entries.restore_block(first, BlockIndexKey::decode_value(row)?);
        Ok(restored.map_err(|error| in_stream(object, &error))?)
    }

    pub(crate) fn add_segment(&mut self, SegmentKey { stream, first }: SegmentKey, row: &[u8]) -> Result<(), RowError> {
        let Some(object) = self.owner(stream, "segments of stream") else { return Ok(()) };
        let restored = object.stream.entries.restore_segment(first, SegmentKey::decode_value(row)?);
        Ok(restored.map_err(|error| in_stream(object, &error))?)
    }

    pub(crate) fn add_group(&mut self, GroupKey { stream, name }: GroupKey, row: &[u8]) -> Result<(), RowError> {
        if self.owner(stream, "a group of stream").is_none() {
            return Ok(());
        }
        let mut group = Group::restore(row)?;
        let incarnation = group.incarnation();
        if let Some(ids) = group.deferred_ids_mut() {
            let mut blocks = self.blocks_of_groups.remove(&incarnation).into_iter().flatten();
            let restored = blocks.try_for_each(|(first, row)| ids.stored.restore_block(first, row));
            restored.and_then(|()| ids.stored.finish_restore()).map_err(|error| format!("group {name:?}: {error}"))?;
            self.orphans.remove(&incarnation);
        }
        if let Some(object) = object_mut(&mut self.keyspace.objects, stream) {
            object.stream.groups.insert(name.clone(), Arc::new(group));
        }
        match self.groups.insert(incarnation, (stream, name)) {
            Some((_, other)) => Err(format!("another group has the same incarnation as {other:?}").into()),
            None => Ok(()),
        }
    }

    pub(crate) fn add_consumer(
        &mut self,
        ConsumerKey { group, consumer }: ConsumerKey,
        row: &[u8],
    ) -> Result<(), RowError> {
        self.add_to_group(group, "consumer of group", |group| group.consumers_mut().restore(consumer, row))
    }

    pub(crate) fn add_pending(&mut self, PendingKey { group, from }: PendingKey, row: &[u8]) -> Result<(), RowError> {
        self.add_to_group(group, "pending entries of group", |group| group.restore_page(from, row))
    }

    pub(crate) fn add_producers(
        &mut self,
        ProducersKey { stream, page }: ProducersKey,
        row: Bytes,
    ) -> Result<(), RowError> {
        if self.producers.as_ref().is_some_and(|(other, _)| *other != stream) {
            self.finish_producers()?;
        }
        self.producers.get_or_insert((stream, BTreeMap::new())).1.insert(page, row);
        Ok(())
    }

    pub(crate) fn add_policy(&mut self, PolicyKey { group }: PolicyKey, row: &[u8]) -> Result<(), RowError> {
        self.add_to_group(group, "the policy of group", |group| group.restore_policy(row))?;
        if let Some((stream, name)) = self.groups.get(&group)
            && let Some(object) = object_mut(&mut self.keyspace.objects, *stream)
        {
            object.stream.note_policy(name);
        }
        Ok(())
    }

    pub(crate) fn add_note(&mut self, NoteKey { group, id }: NoteKey, row: &[u8]) -> Result<(), RowError> {
        self.add_to_group(group, "notes of group", |group| group.restore_note(id, row))
    }

    pub(crate) fn add_bucket(&mut self, BucketKey { group, value }: BucketKey, row: &[u8]) -> Result<(), RowError> {
        self.add_to_group(group, "buckets of group", |group| group.restore_bucket(value, row))
    }

    pub(crate) fn add_waiting(&mut self, WaitingKey { group, id }: WaitingKey, row: &[u8]) -> Result<(), RowError> {
        self.add_to_group(group, "waiting entries of group", |group| group.restore_waiting(id, row))
    }

    pub(crate) fn add_deferred(&mut self, key: DeferredKey, row: &[u8]) -> Result<(), RowError> {
        self.add_to_group(key.group, "deferred entries of group", |group| group.restore_deferred(key, row))
    }

    pub(crate) fn add_deferred_ids(&mut self, key: DeferredIdsKey, row: &[u8]) -> Result<(), RowError> {
        self.add_to_group(key.group, "deferred ids of group", |group| {
            let ids = group.deferred_ids_mut().ok_or_else(|| DecodeError::malformed("it has no deferred ids"))?;
            ids.restore_page(key, DeferredIdsKey::decode_value(row)?)
        })
    }

    pub(crate) fn add_key_page(&mut self, key: PageKey, row: &[u8]) -> Result<(), RowError> {
        self.add_to_key_index(key.index, |index| index.restore_page(&key, row))
    }

    pub(crate) fn add_key_journal(&mut self, key: JournalKey, row: &[u8]) -> Result<(), RowError> {
        self.add_to_key_index(key.index, |index| index.restore_journal(&key, row))
    }

    pub(crate) fn add_obsolete_ids(&mut self, key: ObsoleteKey, row: &[u8]) -> Result<(), RowError> {
        self.add_to_key_index(key.index, |index| index.restore_obsolete(&key, row))
    }

    pub(crate) fn add_finished(
        &mut self,
        FinishedKey { stream, first }: FinishedKey,
        row: &[u8],
    ) -> Result<(), RowError> {
        let Some(object) = self.owner(stream, "finished entries of stream") else { return Ok(()) };
        match object.stream.restore_finished(first, FinishedKey::decode_value(row)?) {
            true => Ok(()),
            false => Err(format!("stream {:?} does not track finished entries", object.info.key).into()),
        }
    }

    pub(crate) fn add_defaults(&mut self, DefaultsKey { pattern }: DefaultsKey, row: &[u8]) -> Result<(), RowError> {
        self.keyspace.defaults.restore(pattern, DefaultsKey::decode_value(row)?);
        Ok(())
    }

    pub(crate) fn add_scheduled(
        &mut self,
        ScheduledKey { stream, ticket }: ScheduledKey,
        row: &[u8],
    ) -> Result<(), RowError> {
        let Some(object) = self.owner(stream, "scheduled entries of stream") else { return Ok(()) };
        let schedule = object.stream.schedule_mut();
        if schedule.added() < ticket.seq {
            return Err(format!("the ticket {ticket} was never given").into());
        }
        schedule.restore(ticket, ScheduledKey::decode_value(row)?);
        Ok(())
    }

    pub(crate) fn add_named_schedule(
        &mut self,
        NamedKey { stream, name }: NamedKey,
        row: &[u8],
    ) -> Result<(), RowError> {
        let Some(object) = self.owner(stream, "named schedules of stream") else { return Ok(()) };
        let (schedule, named) = (object.stream.schedule_mut(), NamedKey::decode_value(row)?);
        if !schedule.may_name(&named) {
            return Err(format!("the entry of the schedule {name:?} is missing, or has another name").into());
        }
        schedule.restore_named(name, named);
        Ok(())
    }

    /// Notes that the rows of a stream or group are garbage.
    pub(crate) fn add_deleted(&mut self, DeletedKey { incarnation }: DeletedKey) -> Result<(), RowError> {
        if FIRST_INCARNATION <= incarnation {
            self.values.add_deleted(incarnation);
            return Ok(());
        }
        if let Some(object) = self.keyspace.objects.get(&incarnation) {
            return Err(format!("stream {:?} exists although it is marked as deleted", object.info.key).into());
        }
        if let Some((_, name)) = self.groups.get(&incarnation) {
            return Err(format!("group {name:?} exists although it is marked as deleted").into());
        }
        if self.key_indexes.contains_key(&incarnation) {
            return Err(format!("the key index {incarnation} exists although it is marked as deleted").into());
        }
        self.finish_producers()?;
        self.deleted.insert(incarnation);
        Ok(())
    }

    /// Checks that the rows are complete, and sets the timers as of `now_ms`. The error describes a contradiction.
    pub(crate) fn finish(mut self, timers: &mut Timers, now_ms: u64, offset: TimeOffset) -> Result<Keyspace, String> {
        self.finish_producers()?;
        if let Some((incarnation, what)) =
            self.orphans.iter().find(|(incarnation, _)| !self.deleted.contains(incarnation))
        {
            return Err(format!("{what} {incarnation}, which does not exist"));
        }
        for incarnation in self.keyspace.objects.keys().copied().collect::<Vec<_>>() {
            let Some(object) = object_mut(&mut self.keyspace.objects, incarnation) else { continue };
            object.stream.entries.finish_restore().map_err(|error| in_stream(object, &error))?;
            self.keyspace.changes.count_scheduled(object);
            object.schedule(timers, now_ms, offset, &mut Vec::new());
        }
        self.keyspace.values = self.values.finish().map_err(|error| error.to_string())?;
        if let Some(key) = self.keyspace.names.keys().find(|key| self.keyspace.values.get(key).is_some()) {
            return Err(format!("the key {key:?} has a stream and another value"));
        }
        self.keyspace.restore_quotas(self.quotas);
        self.keyspace.values.update_timer(timers, now_ms);
        Ok(self.keyspace)
    }

    /// The object to which a row belongs. `what` describes the row, in case there is no such object.
    fn owner(&mut self, incarnation: u64, what: &'static str) -> Option<&mut Object> {
        let object = object_mut(&mut self.keyspace.objects, incarnation);
        if object.is_none() {
            self.orphans.insert(incarnation, what);
        }
        object
    }

    /// Passes the group with this incarnation to `add`. `what` describes the row, in case there is no such group.
    fn add_to_group(
        &mut self,
        incarnation: u64,
        what: &'static str,
        add: impl FnOnce(&mut Group) -> Result<(), DecodeError>,
    ) -> Result<(), RowError> {
        let found = self.groups.get(&incarnation).and_then(|(stream, name)| {
            Some((name, Arc::make_mut(object_mut(&mut self.keyspace.objects, *stream)?.stream.groups.get_mut(name)?)))
        });
        match found {
            Some((name, group)) => add(group).map_err(|error| format!("group {name:?}: {error}"))?,
            None => drop(self.orphans.insert(incarnation, what)),
        }
        Ok(())
    }

    /// Passes the key index with this incarnation to `add`.
    fn add_to_key_index(
        &mut self,
        incarnation: u64,
        add: impl FnOnce(&mut KeyIndex) -> Result<(), DecodeError>,
    ) -> Result<(), RowError> {
        let stream = self.key_indexes.get(&incarnation);
        let Some(object) = stream.and_then(|stream| object_mut(&mut self.keyspace.objects, *stream)) else {
            self.orphans.insert(incarnation, "rows of key index");
            return Ok(());
        };
        let added = object.stream.entries.key_index.as_deref_mut().map_or(Ok(()), add);
        Ok(added.map_err(|error| in_stream(object, &error))?)
    }

    /// Passes the collected pages of idempotency keys to their stream.
    fn finish_producers(&mut self) -> Result<(), String> {
        let Some((incarnation, pages)) = self.producers.take() else { return Ok(()) };
        let Some(object) = self.owner(incarnation, "idempotency keys of stream") else { return Ok(()) };
        let restored = Producers::restore(object.stream.producers().counters(), pages);
        *object.stream.producers_mut() = restored.map_err(|error| in_stream(object, &error))?;
        Ok(())
    }
}

fn in_stream(object: &Object, error: &DecodeError) -> String {
    format!("stream {:?}: {error}", object.info.key)
}
