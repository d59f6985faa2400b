//! A stream: its entries, groups, idempotency keys and settings.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};

use crate::block::{BlockError, Blocks};
use crate::config::{Retention, StreamConfig};
use crate::entries::Entries;
use crate::freeze::Piece;
use crate::group::Group;
use crate::lag::Counters;
use crate::names::{GroupName, StreamName};
use crate::producers::{ProducerCounters, Producers};

/// What a changed group adds to the dirty bytes, besides the size of the commands.
const GROUP_DIRTY_BYTES: u64 = 192;

/// A stream. It exists until it is deleted, even without entries.
#[derive(Debug)]
pub(crate) struct Stream {
    /// A number that is never reused, and part of the keys of its rows.
    incarnation: u64,
    name: StreamName,
    pub(crate) entries: Entries,
    /// Boxed, since a node of the map has space for eleven values, and most streams have few groups.
    pub(crate) groups: BTreeMap<GroupName, Box<Group>>,
    /// Idempotency keys by producer.
    pub(crate) producers: Producers,
    settings: Settings,
    dirty_head: bool,
    /// Groups that may have changed since the last freeze.
    dirty_groups: BTreeSet<GroupName>,
    /// Groups that were deleted since the last freeze.
    gone_groups: Vec<(GroupName, Group)>,
    /// The number of the freeze that will take its changes; `None`: there are none.
    pub(crate) dirty_for: Option<u64>,
    /// Rows of the stream were passed on for writing.
    stored: bool,
    /// Dirty bytes that are not yet added to those of all streams.
    pub(crate) dirty_bytes: u64,
    /// Undoes the changes since [`Stream::begin`].
    journal: Option<Box<Journal>>,
}

/// The parts of a stream that a journal copies as a whole.
#[derive(Debug, Clone, Copy)]
struct Settings {
    config: StreamConfig,
    /// The log index of the last command that changed the stream or one of its groups.
    last_change_index: u64,
}

#[derive(Debug)]
struct Journal {
    settings: Settings,
    /// In the order of the changes.
    undo: Vec<Undo>,
}

#[derive(Debug)]
enum Undo {
    Created(GroupName),
    /// The last group in `gone_groups` was deleted.
    Deleted,
    /// The group may have changed.
    Opened(GroupName),
}

#[derive(Debug, Encode, Decode)]
pub(crate) struct StreamHead {
    #[n(0)]
    pub(crate) incarnation: u64,
    #[n(1)]
    pub(crate) counters: Counters,
    #[n(2)]
    pub(crate) config: StreamConfig,
    #[n(3)]
    pub(crate) last_change_index: u64,
    #[n(4)]
    pub(crate) producers: ProducerCounters,
}

impl Stream {
    pub(crate) fn new(incarnation: u64, name: StreamName) -> Stream {
        let entries = Entries::new(incarnation);
        Stream {
            incarnation,
            name,
            entries,
            groups: BTreeMap::new(),
            producers: Producers::default(),
            settings: Settings { config: StreamConfig::default(), last_change_index: 0 },
            dirty_head: true,
            dirty_groups: BTreeSet::new(),
            gone_groups: Vec::new(),
            dirty_for: None,
            stored: false,
            dirty_bytes: 0,
            journal: None,
        }
    }

    /// Creates a stream from its head row; its blocks, groups and idempotency keys are added later.
    pub(crate) fn restored(name: StreamName, head: &StreamHead) -> Stream {
        let &StreamHead { incarnation, config, last_change_index, .. } = head;
        Stream {
            entries: Entries::restore(incarnation, head.counters),
            producers: Producers::with_counters(head.producers),
            settings: Settings { config, last_change_index },
            dirty_head: false,
            stored: true,
            ..Stream::new(incarnation, name)
        }
    }

    /// A number that is never reused, and part of the keys of its rows.
    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    pub(crate) fn name(&self) -> &StreamName {
        &self.name
    }

    pub(crate) fn config(&self) -> &StreamConfig {
        &self.settings.config
    }

    pub(crate) fn set_config(&mut self, config: StreamConfig) {
        self.settings.config = config;
        self.dirty_head = true;
    }

    /// The log index of the last command that changed the stream or one of its groups.
    pub(crate) fn last_change_index(&self) -> u64 {
        self.settings.last_change_index
    }

    /// Must be called by every command that has changed the stream or one of its groups. `index`: its log index.
    pub(crate) fn touch(&mut self, index: u64) {
        self.settings.last_change_index = index;
        self.dirty_head = true;
    }

    /// Whether the stream has a retention or idempotency keys, so that entries or keys can expire.
    pub(crate) fn is_retained(&self) -> bool {
        let Retention { max_length, min_id, max_age_ms, max_bytes, references: _ } = self.settings.config.retention;
        max_length.is_some()
            || min_id.is_some()
            || max_age_ms.is_some()
            || max_bytes.is_some()
            || self.producers.keys() > 0
    }

    /// The entries, and a group to change.
    pub(crate) fn with_group(&mut self, name: &GroupName) -> Option<(&Entries, &mut Group)> {
        let group = self.groups.get_mut(name)?;
        if let Some(journal) = &mut self.journal
            && group.begin()
        {
            journal.undo.push(Undo::Opened(name.clone()));
        }
        self.dirty_bytes += group.take_dirty_bytes();
        if !self.dirty_groups.contains(name) {
            self.dirty_groups.insert(name.clone());
            self.dirty_bytes += GROUP_DIRTY_BYTES;
        }
        Some((&self.entries, group))
    }

    /// Adds a group, which must not exist yet.
    pub(crate) fn add_group(&mut self, name: GroupName, group: Group) {
        if let Some(journal) = &mut self.journal {
            journal.undo.push(Undo::Created(name.clone()));
        }
        self.dirty_groups.insert(name.clone());
        self.groups.insert(name, Box::new(group));
    }

    /// Deletes a group; false if it does not exist.
    pub(crate) fn delete_group(&mut self, name: &GroupName) -> bool {
        let Some(group) = self.groups.remove(name) else { return false };
        if let Some(journal) = &mut self.journal {
            journal.undo.push(Undo::Deleted);
        }
        self.gone_groups.push((name.clone(), *group));
        true
    }
}

/// Rollback, for atomic batches.
impl Stream {
    /// Starts to record how to undo changes. False if this is already the case.
    pub(crate) fn begin(&mut self) -> bool {
        if self.journal.is_some() {
            return false;
        }
        self.journal = Some(Box::new(Journal { settings: self.settings, undo: Vec::new() }));
        self.entries.begin();
        self.producers.begin();
        true
    }

    /// Keeps the changes and stops recording.
    pub(crate) fn commit(&mut self) {
        let Some(journal) = self.journal.take() else { return };
        self.entries.commit();
        self.producers.commit();
        for undo in journal.undo {
            if let Undo::Opened(name) = undo
                && let Some(group) = self.groups.get_mut(&name)
            {
                group.commit();
            }
        }
    }

    /// Undoes the changes since [`Stream::begin`].
    pub(crate) fn rollback(&mut self) {
        let Some(journal) = self.journal.take() else { return };
        self.entries.rollback();
        self.producers.rollback();
        self.settings = journal.settings;
        for undo in journal.undo.into_iter().rev() {
            match undo {
                Undo::Created(name) => {
                    self.groups.remove(&name);
                }
                Undo::Deleted => {
                    if let Some((name, group)) = self.gone_groups.pop() {
                        self.groups.insert(name, Box::new(group));
                    }
                }
                Undo::Opened(name) => {
                    if let Some(group) = self.groups.get_mut(&name) {
                        group.rollback();
                    }
                }
            }
        }
    }
}

/// Rows: a head, and those of its parts.
impl Stream {
    fn head(&self) -> StreamHead {
        StreamHead {
            incarnation: self.incarnation,
            counters: *self.entries.counters(),
            config: self.settings.config,
            last_change_index: self.settings.last_change_index,
            producers: self.producers.counters(),
        }
    }

    /// Takes the changes since the last freeze.
    pub(crate) fn freeze(&mut self, frozen: &mut Piece) {
        self.stored = true;
        self.dirty_for = None;
        self.dirty_bytes = 0;
        if !self.gone_groups.is_empty() {
            frozen.gone_groups.push((self.incarnation, std::mem::take(&mut self.gone_groups)));
        }
        let dirty_counters = self.entries.take_dirty_head();
        if std::mem::take(&mut self.dirty_head) || dirty_counters {
            frozen.heads.push((self.name.clone(), self.head()));
        }
        self.entries.freeze(frozen);
        self.producers.freeze(self.incarnation, frozen);
        for group_name in std::mem::take(&mut self.dirty_groups) {
            if let Some(group) = self.groups.get_mut(&group_name) {
                group.freeze(self.incarnation, &group_name, frozen);
            }
        }
    }

    pub(crate) fn all_rows(&self, blocks: &dyn Blocks, frozen: &mut Piece) -> Result<(), BlockError> {
        frozen.heads.push((self.name.clone(), self.head()));
        self.entries.all_rows(blocks, frozen)?;
        self.producers.all_rows(self.incarnation, frozen);
        for (group_name, group) in &self.groups {
            group.all_rows(self.incarnation, group_name, frozen);
        }
        Ok(())
    }

    /// Whether rows of the stream were passed on for writing.
    pub(crate) fn is_stored(&self) -> bool {
        self.stored
    }

    /// Groups that were deleted since the last freeze.
    pub(crate) fn gone_groups(&self) -> &[(GroupName, Group)] {
        &self.gone_groups
    }
}
