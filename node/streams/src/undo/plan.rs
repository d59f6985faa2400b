//! Compares a loss with the newest state. Each error is a conflict, as a sentence for the operator.

use std::sync::Arc;

use super::copy::KeyCopy;
use super::entries::{EntryReader, Page};
use super::groups::GroupPlanner;
use super::losses::{Content, Loss, SEQUENCE_OFFSET};
use super::settings;
use super::values::{LostValue, Verdict};
use crate::commands::ImportStep;
use crate::commands::import::Step;
use crate::commands::merge::{Merge, MergedContent, StreamMerge};
use crate::commands::values::restore;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::config::Retention;
use crate::stream::counters::Counters;
use crate::types::entry_id::EntryId;
use crate::types::segment::LocalLimits;
use crate::types::value_type::ValueType;

/// The ranges of all groups of a stream are in one command.
const RANGES_MAX: usize = 40_000;
const OTHERS_SHOWN: usize = 5;

/// What an undo does to one key.
#[derive(Default)]
pub struct Plan {
    /// `None` if nothing changes.
    pub copy: Option<KeyCopy>,
    /// A list that has lost elements at both ends needs a second merge.
    pub second_copy: Option<KeyCopy>,
    /// The key exists.
    pub is_merge: bool,
    /// The number of entries or elements that return.
    pub restored: u64,
    pub notes: Vec<String>,
    /// Why the key will differ from what it would be without the mistake. The undo then does not count as successful.
    pub problems: Vec<String>,
    /// It has no limit if none is removed.
    pub removed_retention: Retention,
}

/// Makes a [`Plan`]. The caller reads the pages for it, because they can need segments.
pub struct Planner {
    loss: Arc<Loss>,
    state: Arc<State>,
    may_merge: bool,
    undo_id: u64,
    reader: Option<EntryReader>,
    next: Option<EntryId>,
    groups: Vec<GroupPlanner>,
    /// The entries so far.
    merged: Counters,
    restored: u64,
    /// The live entries that are newer than the loss.
    newer: u64,
}

impl Planner {
    /// `state` is that at the end of the replay. Its clock is the present time. `undo_id` is a random number that all keys
    /// of one undo share.
    pub fn new(loss: Arc<Loss>, state: Arc<State>, may_merge: bool, undo_id: u64) -> Result<Self, String> {
        let (key, kind) = (&loss.damage.key, loss.damage.kind);
        if loss.value.is_none() && !loss.since.is_undone {
            check_target(state.value_type(key), kind, may_merge)?;
        }
        let (mut reader, mut next, mut groups, mut merged) = (None, None, Vec::new(), Counters::default());
        if let (Content::Stream(lost), false) = (&loss.content, loss.since.is_undone) {
            let live = state.keyspace.stream(key).cloned().map(Arc::new);
            if live.is_none() && !loss.damage.effect.is_deletion() {
                return Err("the stream was deleted later; undo that first".to_owned());
            }
            let reader = reader.insert(EntryReader { lost: lost.clone(), live, loss: Some(loss.clone()) });
            groups = lost.groups.iter().map(|(name, group)| GroupPlanner::new(name, group, reader)).collect();
            if reader.live.is_none() && !loss.since.reuses_ids {
                merged = *lost.entries.counters();
            } else {
                merged.last_id = groups
                    .iter()
                    .zip(loss.since.groups.values())
                    .map(|(group, since)| group.settled_up_to(since))
                    .min()
                    .filter(|_| !loss.has_entries())
                    .unwrap_or_default();
                next = merged.last_id.next();
            }
        }
        Ok(Self { loss, state, may_merge, undo_id, reader, next, groups, merged, restored: merged.length, newer: 0 })
    }

    /// The page that [`Planner::examine`] needs; `None` when the plan can be finished.
    pub fn next_page(&self) -> Option<(EntryReader, EntryId)> {
        self.reader.clone().zip(self.next)
    }

    pub fn examine(&mut self, page: Page) -> Result<(), String> {
        if let Some(id) = page.conflict {
            return Err(format!("the id {id} now has other fields than the lost entry; recover a copy with --as"));
        }
        let since = &self.loss.since;
        for (group, of_group) in self.groups.iter_mut().zip(since.groups.values()) {
            let mut previous = self.merged.last_id;
            page.rows
                .iter()
                .for_each(|row| group.examine(std::mem::replace(&mut previous, row.entry.id), row, of_group, since));
        }
        if RANGES_MAX < self.groups.iter().map(GroupPlanner::ranges).sum() {
            let name = self
                .groups
                .iter()
                .max_by_key(|group| group.ranges())
                .map(|group| group.name.to_string())
                .unwrap_or_default();
            return Err(format!(
                "the entries that the group {name} has received are scattered over more than {RANGES_MAX} ranges; destroy the group to get it back as it was before the mistake"
            ));
        }
        for row in &page.rows {
            let Counters { length, bytes, first_id, last_id, .. } = &mut self.merged;
            if *length == 0 {
                *first_id = row.entry.id;
            }
            (*length, *last_id) = (*length + 1, row.entry.id);
            *bytes += crate::stream::entries::size(row.entry.fields.packed_len());
            self.restored += u64::from(!row.is_live);
            self.newer += u64::from(row.lost_id.is_none());
        }
        self.next = page.next;
        Ok(())
    }

    /// Takes time in proportion to the pending entries, or to the elements of a value.
    pub fn finish(mut self) -> Result<Plan, String> {
        let is_merge = self.state.value_type(&self.loss.damage.key).is_some();
        if let Some((index, _)) =
            self.loss.others.iter().rfind(|(_, is_first)| **is_first && !self.loss.since.is_undone)
        {
            return Err(format!("the stream was damaged again; undo that first, with --before-index {index}"));
        }
        let mut plan = match (self.reader.take(), &self.loss.value) {
            (Some(reader), _) => self.of_stream(reader)?,
            (None, Some(lost)) if !self.loss.since.is_undone => self.of_value(lost)?,
            (None, _) => unchanged("this was undone before"),
        };
        let other =
            |index| format!("another command has also damaged this key; to undo it, use --before-index {index}");
        plan.notes.extend(self.loss.others.keys().rev().take(OTHERS_SHOWN).map(other));
        Ok(Plan { is_merge, ..plan })
    }

    fn has_expired(&self) -> bool {
        self.loss.expires_at_ms.is_some_and(|at_ms| at_ms <= self.state.unix_ms())
    }

    fn last_step(&self, content: MergedContent) -> ImportStep {
        let of_stream = self.loss.expires_at_ms.filter(|_| !self.has_expired());
        let expires_at_ms = self.loss.value.as_ref().map_or(of_stream, |value| value.expires_at_ms);
        ImportStep::of(Step::Merge(Merge {
            target: self.loss.damage.key.clone(),
            undoes: self.loss.log_index,
            expires_at_ms,
            content,
            undo_id: self.undo_id,
            planned_at: self.state.applied_index(),
        }))
    }

    fn of_value(&self, lost: &LostValue) -> Result<Plan, String> {
        let (key, is_counter, mut plan) = (&self.loss.damage.key, lost.is_counter(), Plan::default());
        let live_kind = self.state.value_type(key);
        let parts = match lost.verdict(live_kind, self.state.unix_ms(), &mut plan.problems) {
            Verdict::Restore(parts) => parts,
            Verdict::Unchanged(reason) => return Ok(Plan { notes: vec![reason], ..plan }),
            Verdict::Conflict(conflict) => return Err(conflict),
        };
        check_target(live_kind, self.loss.damage.kind, self.may_merge)?;
        for (end, part) in parts {
            let restored = match self.state.keyspace.values.get(key) {
                Some(live) => restore::merge(&part, &live.value, end, is_counter)?.0,
                None if part.kind() == ValueType::String => 1,
                None => part.len() as u64,
            };
            let may_exist = self.may_merge || plan.copy.is_some();
            let last_step = self.last_step(MergedContent::Value { may_exist, end, is_counter });
            let place = if plan.copy.is_none() { &mut plan.copy } else { &mut plan.second_copy };
            *place = (0 < restored).then(|| KeyCopy::of_value(part, last_step));
            plan.restored += restored;
        }
        Ok(plan)
    }

    fn of_stream(&mut self, reader: EntryReader) -> Result<Plan, String> {
        let (loss, lost, live) = (&*self.loss, &*reader.lost, reader.live.as_deref());
        let (old, new) = (*lost.entries.counters(), live.map(|live| *live.entries.counters()).unwrap_or_default());
        let is_deletion = loss.damage.effect.is_deletion();
        let copies_entries = is_deletion || 0 < self.restored;
        // A trim leaves the idempotency keys and the schedule in the live stream.
        let mut parts = if is_deletion { lost.clone() } else { Stream::new(0, *lost.config()) };
        if let Some(schedule) = &mut parts.schedule {
            loss.since.cancelled.iter().for_each(|ticket| drop(schedule.set(*ticket, None)));
            loss.since.ended_schedules.iter().for_each(|name| schedule.remove_named(name));
        }
        let (mut plan, mut groups) = (Plan { restored: self.restored, ..Plan::default() }, Vec::new());
        for (group, since) in self.groups.drain(..).zip(loss.since.groups.values()) {
            let group = group.finish(since, &reader)?;
            plan.problems.extend(group.problem);
            if copies_entries || group.note.is_some() {
                parts.groups.insert(group.merge.name.clone(), Arc::new(group.restored));
                groups.push(group.merge);
                plan.notes.extend(group.note);
            }
        }
        if !copies_entries && groups.is_empty() {
            return Ok(plan);
        }
        let incarnation = self.state.keyspace.get(&loss.damage.key).map(|object| object.info.incarnation);
        let mut merge = StreamMerge {
            incarnation,
            copied: None,
            entries_added: 0,
            config: None,
            limits: None,
            groups,
            compaction: None,
        };
        let last_id = reader.new_id(old.last_id).max(new.last_id);
        if copies_entries {
            plan.notes.extend(settings::check_producers(loss, &old, &self.merged, &self.state)?);
            let config;
            (config, plan.removed_retention) = settings::choose(loss, lost, live, &self.merged, &self.state);
            let limits_of = |stream: &Stream| stream.entries.segments().map(|segments| segments.limits);
            merge.limits =
                live.and_then(limits_of).or_else(|| limits_of(lost)).filter(|it| *it != LocalLimits::default());
            merge.compaction = settings::restore_compaction(
                loss,
                lost,
                live,
                (merge.limits.is_some(), config.retention),
                &mut plan.problems,
            )?;
            merge.config = Some(config).filter(|config| live.is_none_or(|live| live.config() != config));
            merge.copied = Some((new.last_id, last_id));
            merge.entries_added = if is_deletion { old.entries_added } else { 0 };
            let gone = (new.entries_added + merge.entries_added).saturating_sub(old.entries_added + self.newer);
            let remarks = if loss.since.lacks_trimmed { &mut plan.problems } else { &mut plan.notes };
            remarks.extend((0 < gone).then(|| {
                format!("{gone} entries were appended after the mistake and removed again; they do not return")
            }));
            plan.notes.extend(loss.since.reuses_ids.then(|| format!("the ids {}-* were given twice, so the lost ones get a sequence that is higher by {SEQUENCE_OFFSET}", old.last_id.ms)));
            plan.notes
                .extend((self.has_expired() && is_deletion).then(|| "the expiry of the stream was removed".to_owned()));
        }
        let limits = merge.limits;
        let last_step = self.last_step(MergedContent::Stream(Box::new(merge)));
        let local_bytes = match limits {
            _ if !copies_entries => 0,
            Some(_) => {
                self.merged.bytes.min(lost.entries.local_bytes() + live.map_or(0, |live| live.entries.local_bytes()))
            }
            None => self.merged.bytes,
        };
        // A client may have removed the key field after a trim, but a new stream merely lacks it.
        let own_field = live.and_then(|live| live.entries.key_field());
        let key_field = own_field.or(if is_deletion { lost.entries.key_field() } else { None }).cloned();
        let (content, entries) = (Content::Stream(Arc::new(parts)), copies_entries.then_some(reader));
        Ok(Plan {
            copy: Some(KeyCopy {
                content,
                entries,
                limits,
                local_bytes,
                counters: Counters { last_id, ..old },
                key_field,
                last_step,
                left_out: Default::default(),
            }),
            ..plan
        })
    }
}

/// `live` is the type that the key has now.
fn check_target(live: Option<ValueType>, lost: ValueType, may_merge: bool) -> Result<(), String> {
    match live {
        Some(found) if found != lost => {
            Err(format!("the key is now a {}; rename or delete it, and repeat the command", found.name()))
        }
        Some(_) if !may_merge => Err("the key exists; --merge adds the lost data to it".to_owned()),
        _ => Ok(()),
    }
}

fn unchanged(reason: &str) -> Plan {
    Plan { notes: vec![reason.to_owned()], ..Plan::default() }
}
