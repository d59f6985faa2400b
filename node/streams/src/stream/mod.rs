//! A stream: its entries, groups, idempotency keys and settings.

pub(crate) mod append;
mod capacity;
mod compaction;
pub(crate) mod config;
pub(crate) mod counters;
pub(crate) mod dead_letter;
mod deadlines;
pub(crate) mod entries;
mod finished;
pub(crate) mod finished_ranges;
mod finished_trim;
pub(crate) mod group;
pub(crate) mod idempotency;
mod kept_fields;
mod merge;
pub(crate) mod node_size;
mod outlined;
mod overlap;
pub(crate) mod producers;
pub(crate) mod recurring;
pub(crate) mod references;
pub(crate) mod removal;
mod retention;
pub(crate) mod rows;
pub(crate) mod schedule;
pub(crate) mod settings;
pub(crate) mod tick_rates;
pub(crate) mod trim;
mod trimmed_unread;
mod unfinished_index;
mod usage;

use std::collections::BTreeSet;
use std::sync::Arc;

use self::config::{Extensions, StreamConfig};
use self::entries::Entries;
use self::finished_ranges::Finished;
use self::group::Group;
use self::producers::{NO_PRODUCERS, Producers};
use self::schedule::Schedule;
use self::unfinished_index::UnfinishedIndex;
use crate::types::blob::Blob;
use crate::types::capacity::Capacity;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::names::{GroupName, StreamName};
use crate::types::quota::Usage;
use crate::types::refusal::Refusal;

/// What a changed group adds to the dirty bytes for its head and its policy, besides its name.
const GROUP_DIRTY_BYTES: u64 = 128;
/// The approximate size of the rows that delete a stream or a group, besides its name.
const DELETION_BYTES: u64 = 32;

/// A stream. It exists until it is deleted, even without entries. The key space has its name.
#[derive(Debug, Clone)]
pub(crate) struct Stream {
    pub(crate) entries: Entries,
    pub(crate) groups: CowMap<GroupName, Arc<Group>>,
    /// Idempotency keys by producer. Most streams never have one, and a million streams must take little memory.
    producers: Option<Box<Producers>>,
    /// Exists once an entry has been scheduled.
    pub(crate) schedule: Option<Box<Schedule>>,
    timers: Option<Box<StreamTimers>>,
    tracking: Option<Box<Tracking>>,
    config: StreamConfig,
    /// `None` while they have their default values.
    extensions: Option<Box<Extensions>>,
    dirty_head: bool,
    /// Groups that may have changed since the last freeze.
    dirty_groups: CowSet<GroupName>,
    /// Rows of the stream were passed on for writing.
    stored: bool,
    /// `None` if no group has changed since the last freeze.
    group_changes: Option<Box<GroupChanges>>,
}

#[derive(Debug, Clone, Default)]
struct GroupChanges {
    /// The sum of [`Group::counted_bytes`].
    bytes: u64,
    /// The group that was last handed out to be changed. Only its [`Group::counted_bytes`] may be outdated.
    open: Option<GroupName>,
}

/// What only some streams track about their groups and indexes. A million others must take little memory.
#[derive(Debug, Clone, Default)]
struct Tracking {
    finished: Option<Finished>,
    unfinished: Option<UnfinishedIndex>,
    usage: Option<GroupsUsage>,
    /// The groups that may have a filter.
    filtering: CowSet<GroupName>,
    /// Groups that were deleted since the last freeze.
    gone_groups: CowMap<usize, (GroupName, Arc<Group>)>,
    /// The incarnations of the key indexes that were replaced since then.
    gone_indexes: CowSet<u64>,
}

/// The sum for the groups of a stream, so that a command need not visit them all. Only streams with a quota have it.
#[derive(Debug, Clone)]
struct GroupsUsage {
    /// The group that was last handed out to be changed.
    open: Option<GroupName>,
    /// The sum for all other groups.
    others: Usage,
}

/// The deadlines that the stream has in the index of timers.
#[derive(Debug, Clone, Default)]
struct StreamTimers {
    schedule_ms: Option<u64>,
    key_index_ms: Option<u64>,
    cleaning_ms: Option<u64>,
    tombstones_ms: Option<u64>,
    groups: CowMap<GroupName, GroupTimers>,
    /// Groups with a policy that the current log entry may have changed.
    changed: CowSet<GroupName>,
}

#[derive(Debug, Clone, Default)]
struct GroupTimers {
    retries_ms: Option<u64>,
    dead_letters_ms: Option<u64>,
}

impl StreamTimers {
    fn note_change(&mut self, group: &GroupName) {
        self.changed.insert(group.clone());
    }
}

impl Stream {
    #[inline]
    pub(crate) fn producers(&self) -> &Producers {
        self.producers.as_deref().unwrap_or(&NO_PRODUCERS)
    }

    fn gone_group_count(&self) -> usize {
        self.tracking.as_ref().map_or(0, |tracking| tracking.gone_groups.len())
    }

    pub(crate) fn producers_mut(&mut self) -> &mut Producers {
        self.producers.get_or_insert_default()
    }

    pub(crate) fn new(incarnation: u64, config: StreamConfig) -> Stream {
        Stream {
            entries: Entries::new(incarnation),
            groups: CowMap::default(),
            producers: None,
            schedule: None,
            timers: None,
            tracking: None,
            config,
            extensions: None,
            dirty_head: true,
            dirty_groups: CowSet::default(),
            stored: false,
            group_changes: None,
        }
    }

    pub(crate) fn config(&self) -> &StreamConfig {
        &self.config
    }

    pub(crate) fn set_config(&mut self, config: StreamConfig) {
        self.config = config;
        self.dirty_head = true;
    }

    #[inline]
    pub(crate) fn has_extensions(&self) -> bool {
        self.extensions.is_some()
    }

    #[inline]
    pub(crate) fn has_capacity(&self) -> bool {
        self.extensions.as_deref().is_some_and(|it| it.capacity != Capacity::default())
    }

    pub(crate) fn extensions(&self) -> Extensions {
        self.extensions.as_deref().copied().unwrap_or_default()
    }

    /// The extensions that another stream with the same settings has; `None` if they are the default ones.
    pub(crate) fn extended_settings(&self) -> Option<Extensions> {
        Some(Extensions { trim_after: None, ..self.extensions() }).filter(|it| *it != Extensions::default())
    }

    pub(crate) fn change_extensions(&mut self, change: impl FnOnce(&mut Extensions)) {
        let mut extensions = self.extensions();
        change(&mut extensions);
        self.dirty_head |= extensions != self.extensions();
        self.extensions = (extensions != Extensions::default()).then(|| Box::new(extensions));
    }

    /// Refuses a new key field if the index could not read all entries, or if the cleaner would delete by it.
    pub(crate) fn check_indexable(&self) -> Result<(), Refusal> {
        if self.entries.cleaner().is_some() {
            let problem = "the stream is compacted by its present key field; turn compaction off first";
            return Err(Refusal::invalid("key_field", problem));
        }
        if self.entries.segments().is_none_or(|segments| segments.len() == 0) {
            return Ok(());
        }
        let problem =
            "the stream has offloaded entries; turn offloading off until they are back, and then set the key field";
        Err(Refusal::invalid("key_field", problem))
    }

    /// Gives the stream a key field with the incarnation of its new index, or removes the key field.
    pub(crate) fn set_key_field(&mut self, new: Option<(Blob, u64)>) {
        if let Some(old) = self.entries.replace_key_index(new) {
            self.tracking.get_or_insert_default().gone_indexes.insert(old);
        }
    }

    /// Marks the head row for the next freeze, because it also stores what the key space knows about the key.
    pub(crate) fn mark_head(&mut self) {
        self.dirty_head = true;
    }

    /// The entries, and a group to change.
    pub(crate) fn with_group(&mut self, name: &GroupName) -> Option<(&Entries, &mut Group)> {
        let open = self.group_changes.as_ref().and_then(|changes| changes.open.as_ref());
        if open != Some(name) && self.groups.contains_key(name) {
            self.count_open_group();
            self.group_changes.get_or_insert_default().open = Some(name.clone());
            self.dirty_groups.insert(name.clone());
        }
        self.open_for_quota(name);
        let group = Arc::make_mut(self.groups.get_mut(name)?);
        if group.policy().is_some() {
            self.timers.get_or_insert_default().note_change(name);
        }
        if let Some(tracking) = &mut self.tracking {
            if tracking.finished.is_some() {
                group.newly_finished.get_or_insert_default();
            }
            tracking.unfinished.iter_mut().for_each(|index| index.note_change(name));
        }
        Some((&self.entries, group))
    }

    /// Takes over what a command has changed in the group from [`Stream::with_group`].
    fn count_open_group(&mut self) {
        if let Some(GroupChanges { bytes, open: Some(name) }) = self.group_changes.as_deref_mut()
            && let Some(group) = self.groups.get_mut(name)
        {
            let group = Arc::make_mut(group);
            count_group(bytes, name, group);
            if let Some(ranges) = group.newly_finished.take() {
                self.add_noted(ranges);
            }
        }
    }

    /// The approximate size of the rows that the next freeze takes, besides the head and the entries in the commands since the
    /// last one.
    pub(crate) fn dirty_bytes(&mut self) -> u64 {
        self.count_open_group();
        let changed = self.group_changes.as_ref().map_or(0, |changes| changes.bytes);
        let groups = changed + DELETION_BYTES * self.gone_group_count() as u64;
        let schedule = self.schedule.as_ref().map_or(0, |schedule| schedule.dirty_bytes());
        let finished = self.finished().map_or(0, Finished::dirty_bytes);
        self.entries.dirty_bytes() + self.producers().dirty_bytes() + groups + schedule + finished
    }

    /// The approximate size of the rows that delete the stream, besides its name.
    pub(crate) fn deletion_bytes(&self) -> u64 {
        DELETION_BYTES * (1 + self.groups.len() + self.gone_group_count()) as u64
    }

    /// Must be called after a group has got its policy, so that it gets its timers.
    pub(crate) fn note_policy(&mut self, group: &GroupName) {
        self.timers.get_or_insert_default().note_change(group);
        self.index_group(group);
    }

    /// Updates the indexes of [`Tracking`] after a group was added or deleted, or has got another policy.
    fn index_group(&mut self, name: &GroupName) {
        if self.groups.get(name).and_then(|group| group.policy()).is_some_and(|policy| policy.filter.is_some()) {
            self.tracking.get_or_insert_default().filtering.insert(name.clone());
        } else if let Some(tracking) = &mut self.tracking {
            tracking.filtering.remove(name);
        }
        self.tracking.iter_mut().flat_map(|it| &mut it.unfinished).for_each(|index| index.note_change(name));
    }

    /// Must be called after XSETID or a merge. The stream may then have new entries with ids that its groups have passed.
    pub(crate) fn note_new_ids(&mut self) {
        self.forget_unfinished();
        self.add_all_passed();
        let listing = self.groups.iter().filter(|(_, group)| group.unread().lists_deferred());
        for name in listing.map(|(name, _)| name.clone()).collect::<Vec<_>>() {
            if let Some(ids) = self.with_group(&name).and_then(|(_, group)| group.deferred_ids_mut()) {
                ids.clear();
            }
        }
    }

    /// The dead-letter streams of its groups.
    pub(crate) fn dead_letter_streams(&self) -> BTreeSet<&StreamName> {
        if !self.has_timers() {
            return BTreeSet::new();
        }
        self.groups.values().filter_map(|group| group.policy()?.dead_letter_stream.as_ref()).collect()
    }

    /// The scheduled entries, to change them.
    pub(crate) fn schedule_mut(&mut self) -> &mut Schedule {
        self.schedule.get_or_insert_default()
    }

    /// Adds a group, which must not exist yet.
    pub(crate) fn add_group(&mut self, name: GroupName, mut group: Group) {
        debug_assert!(!self.groups.contains_key(&name), "the group {name:?} exists already");
        self.dirty_groups.insert(name.clone());
        count_group(&mut self.group_changes.get_or_insert_default().bytes, &name, &mut group);
        self.note_new_group(&group);
        self.open_for_quota(&name);
        self.groups.insert(name.clone(), Arc::new(group));
        self.index_group(&name);
    }

    /// Deletes a group; false if it does not exist.
    pub(crate) fn delete_group(&mut self, name: &GroupName) -> bool {
        self.open_for_quota(name);
        let Some(group) = self.groups.remove(name) else { return false };
        self.group_changes.get_or_insert_default().bytes -= group.counted_bytes;
        self.note_deleted_group(&group);
        self.index_group(name);
        if let Some(timers) = &mut self.timers {
            timers.note_change(name);
        }
        self.tracking.get_or_insert_default().gone_groups.push((name.clone(), group));
        true
    }
}

/// Updates what a dirty group adds to `total`.
fn count_group(total: &mut u64, name: &GroupName, group: &mut Group) {
    let bytes = GROUP_DIRTY_BYTES + name.as_bytes().len() as u64 + group.dirty_bytes();
    *total = *total + bytes - std::mem::replace(&mut group.counted_bytes, bytes);
}
