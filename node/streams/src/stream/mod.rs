//! A stream: its entries, groups, idempotency keys and settings.

pub(crate) mod config;
pub(crate) mod counters;
pub(crate) mod dead_letter;
mod deadlines;
pub(crate) mod entries;
pub(crate) mod group;
pub(crate) mod idempotency;
pub(crate) mod node_size;
pub(crate) mod producers;
pub(crate) mod references;
mod removal;
mod retention;
pub(crate) mod rows;
pub(crate) mod schedule;
pub(crate) mod trim;

use std::collections::{BTreeMap, BTreeSet};

use self::config::StreamConfig;
use self::entries::Entries;
use self::group::Group;
use self::producers::Producers;
use self::schedule::Schedule;
use crate::types::names::GroupName;

/// What a changed group adds to the dirty bytes, besides the size of the commands.
const GROUP_DIRTY_BYTES: u64 = 192;

/// A stream. It exists until it is deleted, even without entries. The key space has its name.
#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) entries: Entries,
    /// Boxed, since a node of the map has space for eleven values, and most streams have few groups.
    pub(crate) groups: BTreeMap<GroupName, Box<Group>>,
    /// Idempotency keys by producer.
    pub(crate) producers: Producers,
    /// Exists once an entry has been scheduled.
    pub(crate) schedule: Option<Box<Schedule>>,
    timers: Option<Box<StreamTimers>>,
    config: StreamConfig,
    dirty_head: bool,
    /// Groups that may have changed since the last freeze.
    dirty_groups: BTreeSet<GroupName>,
    /// Groups that were deleted since the last freeze.
    gone_groups: Vec<(GroupName, Group)>,
    /// Rows of the stream were passed on for writing.
    stored: bool,
    /// Dirty bytes that are not yet added to those of the key space.
    pub(crate) dirty_bytes: u64,
    /// Undoes the changes since [`Stream::begin`].
    journal: Option<Box<Journal>>,
}

/// The deadlines that the stream has in the index of timers.
#[derive(Debug, Default)]
struct StreamTimers {
    schedule_ms: Option<u64>,
    groups: BTreeMap<GroupName, GroupTimers>,
    /// Groups with a policy that the current log entry may have changed.
    changed: BTreeSet<GroupName>,
}

#[derive(Debug, Default)]
struct GroupTimers {
    retries_ms: Option<u64>,
    dead_letters_ms: Option<u64>,
}

impl StreamTimers {
    fn note_change(&mut self, group: &GroupName) {
        self.changed.insert(group.clone());
    }
}

#[derive(Debug)]
struct Journal {
    config: StreamConfig,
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

impl Stream {
    pub(crate) fn new(incarnation: u64, config: StreamConfig) -> Stream {
        Stream {
            entries: Entries::new(incarnation),
            groups: BTreeMap::new(),
            producers: Producers::default(),
            schedule: None,
            timers: None,
            config,
            dirty_head: true,
            dirty_groups: BTreeSet::new(),
            gone_groups: Vec::new(),
            stored: false,
            dirty_bytes: 0,
            journal: None,
        }
    }

    pub(crate) fn config(&self) -> &StreamConfig {
        &self.config
    }

    pub(crate) fn set_config(&mut self, config: StreamConfig) {
        self.config = config;
        self.dirty_head = true;
    }

    /// Marks the head row for the next freeze, because it also stores what the key space knows about the key.
    pub(crate) fn mark_head(&mut self) {
        self.dirty_head = true;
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
        if group.policy().is_some() {
            self.timers.get_or_insert_default().note_change(name);
        }
        Some((&self.entries, group))
    }

    /// Must be called after a group has got its policy, so that it gets its timers.
    pub(crate) fn note_policy(&mut self, group: &GroupName) {
        self.timers.get_or_insert_default().note_change(group);
    }

    /// The scheduled entries, to change them.
    pub(crate) fn schedule_mut(&mut self) -> &mut Schedule {
        self.schedule.get_or_insert_with(|| {
            let mut schedule = Box::<Schedule>::default();
            self.journal.iter().for_each(|_| schedule.begin());
            schedule
        })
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
        self.timers.iter_mut().for_each(|timers| timers.note_change(name));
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
        self.journal = Some(Box::new(Journal { config: self.config, undo: Vec::new() }));
        self.entries.begin();
        self.producers.begin();
        self.schedule.iter_mut().for_each(|schedule| schedule.begin());
        true
    }

    /// Keeps the changes and stops recording.
    pub(crate) fn commit(&mut self) {
        let Some(journal) = self.journal.take() else { return };
        self.entries.commit();
        self.producers.commit();
        self.schedule.iter_mut().for_each(|schedule| schedule.commit());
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
        self.schedule.iter_mut().for_each(|schedule| schedule.rollback());
        self.config = journal.config;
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
