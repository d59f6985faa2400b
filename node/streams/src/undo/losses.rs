//! Keeps damaged keys as they were, and follows what clients do with them afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::damage::{Damage, Effect, Replayed, damages};
use super::removal::key_named_by;
use super::values::{Later, LostValue};
use crate::commands::merge::{Merge, MergedContent};
use crate::commands::{
    Ack, Command, Debounce, DeleteEntries, DeleteSchedule, EraseKey, Imported, Outcome, Reply, ScheduleEntry,
    SettleAction,
};
use crate::encoding::block::{BlockError, Blocks};
use crate::state::State;
use crate::stream::Stream;
use crate::stream::references::{References, Removal};
use crate::stream::trim::TrimPolicy;
use crate::types::blob::Blob;
use crate::types::entry::{Entry, Fields};
use crate::types::entry_id::EntryId;
use crate::types::glob;
use crate::types::id_ranges::IdRanges;
use crate::types::key_hash::KeyHash;
use crate::types::names::{ConsumerName, GroupName, Key, ScheduleName};
use crate::types::value_type::ValueType;
use crate::value::record::Value;

/// What is added to the sequence of a lost entry whose id may have been given again. A millisecond has far fewer appends.
pub(super) const SEQUENCE_OFFSET: u64 = 1_000_000;

/// Entries that were appended after a wrong trim and then trimmed too are kept in memory, up to this size.
const TRIMMED_BYTES_MAX: usize = 256 << 20;

/// The keys whose damage is undone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selection {
    Key(Key),
    /// The keys of a database that exist at the start, and that match a pattern of the command KEYS.
    Pattern(u8, Blob),
    /// All keys that the first log entry damages. If it has a flush, only the keys of that.
    Command,
}

#[derive(Clone)]
pub(super) enum Content {
    Stream(Arc<Stream>),
    Value(Value),
}

impl Content {
    pub(super) fn of(state: &State, key: &Key) -> Option<Self> {
        let stream = state.keyspace.stream(key).map(|stream| Self::Stream(Arc::new(stream.clone())));
        stream.or_else(|| Some(Self::Value(state.keyspace.values.get(key)?.value.clone())))
    }
}

/// A key just before its damage.
#[derive(Clone)]
pub struct Loss {
    pub damage: Damage,
    /// The log entry of the damage.
    pub log_index: u64,
    pub(super) content: Content,
    /// Of a stream, in Unix time.
    pub(super) expires_at_ms: Option<u64>,
    /// `None` for a stream.
    pub(super) value: Option<Box<LostValue>>,
    pub(super) since: Since,
    /// Other log entries since the start that have damaged the stream, and that no merge has undone. `true`: it must be undone first.
    pub(super) others: BTreeMap<u64, bool>,
}

/// What clients have done with a key since its damage.
#[derive(Clone, Default)]
pub(super) struct Since {
    /// A merge has undone the damage already.
    pub(super) is_undone: bool,
    /// Entries that this merge has made pending although they were acknowledged after its plan, and that are not acknowledged again.
    missed: BTreeMap<GroupName, BTreeSet<EntryId>>,
    pub(super) groups: BTreeMap<GroupName, GroupSince>,
    /// Entries and scheduled entries that must not return, because a client has deleted them.
    pub(super) deleted: BTreeSet<EntryId>,
    pub(super) cancelled: BTreeSet<EntryId>,
    /// The same for the named schedules that a client has deleted or replaced.
    pub(super) ended_schedules: BTreeSet<ScheduleName>,
    /// The erased keys by their key field. An erasure is never undone.
    erased: BTreeMap<Blob, BTreeSet<KeyHash>>,
    is_xdel_wrong: bool,
    /// The damage has left no entry up to this id.
    pub(super) removed_up_to: EntryId,
    /// A new stream has got entries in the millisecond of the last lost one, and so may have given the same ids.
    pub(super) reuses_ids: bool,
    /// The trim of the last XADD, and the time of that by the state's clock.
    pub(super) trim: Option<(TrimPolicy, u64)>,
    /// A later trim has removed newer entries that could not be kept.
    pub(super) lacks_trimmed: bool,
}

#[derive(Clone, Default)]
pub(super) struct GroupSince {
    /// Only ids that the lost stream can have, or that are in `skipped`. So it does not grow with the time since the mistake.
    pub(super) acknowledged: BTreeSet<EntryId>,
    /// What the group has passed without reading it.
    pub(super) skipped: IdRanges,
    pub(super) deleted_consumers: BTreeSet<ConsumerName>,
    /// It was created or moved, and so may read acknowledged entries again.
    pub(super) was_moved: bool,
    /// What the merge of an earlier mistake has given to the group.
    pub(super) reopened: IdRanges,
    /// How far the group had read when a later command deleted or moved it.
    position: EntryId,
}

impl Since {
    /// Returns true if a client has deleted a lost entry, or erased its key.
    pub(super) fn has_removed(&self, entry: &Entry) -> bool {
        self.deleted.contains(&entry.id) || self.has_erased(&entry.fields)
    }

    /// Returns true if a client has erased the key in these fields.
    pub(super) fn has_erased(&self, fields: &Fields) -> bool {
        self.erased.iter().any(|(field, keys)| {
            Fields::find_packed(fields.packed(), field).is_some_and(|key| keys.contains(&KeyHash::of(key)))
        })
    }
}

impl GroupSince {
    fn skip(&mut self, after: EntryId, last: EntryId) {
        self.skipped = self.skipped.iter().chain([(after, last)]).collect();
    }
}

/// Collects the losses of a selection from the log entries after a point.
pub struct Losses {
    selection: Selection,
    /// The log entry that the operator has named.
    mistake: Option<u64>,
    start: State,
    by_key: BTreeMap<Key, Arc<Loss>>,
    /// What is left of [`TRIMMED_BYTES_MAX`].
    room: usize,
    /// The lost hashes whose names new jobs have got.
    reused: BTreeSet<Key>,
    has_scripts: bool,
    /// The names of the commands with which the mistake has removed elements of values.
    wrong_trims: BTreeSet<Blob>,
    /// After [`Losses::list`]: the commands for each stream that its merge has not seen, and whether that is complete.
    late: Option<BTreeMap<Key, (Vec<Command>, bool)>>,
}

impl Losses {
    pub fn new(selection: Selection, mistake: Option<u64>, start: &State) -> Self {
        Self {
            selection,
            mistake,
            start: start.clone_keys(),
            by_key: BTreeMap::new(),
            room: TRIMMED_BYTES_MAX,
            reused: BTreeSet::new(),
            has_scripts: false,
            wrong_trims: BTreeSet::new(),
            late: None,
        }
    }

    /// Whether [`Losses::add`] needs the keys before this log entry.
    pub fn needs_state_before(&self, log_index: u64, command: &Command, state: &State) -> bool {
        let is_mistake = self.mistake == Some(log_index);
        let is_chosen = |key: &Key| self.selection.has(key, is_mistake, &self.start) || self.by_key.contains_key(key);
        let is_value = |key: &Key| self.by_key.get(key).is_some_and(|loss| loss.value.is_some());
        match command {
            Command::Import(import) => import.step.merge().is_some_and(|merge| is_value(&merge.target)),
            _ if self.late.is_some() => {
                command.may_damage(state, &is_value)
                    || command.operations_and_effects().any(|operation| matches!(operation, Command::EraseKey(_)))
            }
            _ => command.may_damage(state, &is_chosen),
        }
    }

    /// Must be called for each log entry in order.
    pub fn add(&mut self, entry: &Replayed<'_>) -> Result<(), BlockError> {
        let Self { selection, mistake, start, by_key, room, reused, has_scripts, wrong_trims, late } = self;
        if let Some(late) = late {
            return entry.for_each_operation(&|_| true, |operation, outcome, states| {
                note_late(by_key, late, operation, outcome, entry.before);
                follow_values(by_key, reused, &BTreeSet::new(), (operation, outcome, states), entry);
            });
        }
        *has_scripts |= !by_key.is_empty() && matches!(entry.command, Command::CommitScripts(_));
        let (log_index, is_flush) = (entry.applied.index, |it: &Command| matches!(it, Command::DeleteAll(_)));
        let is_mistake = *mistake == Some(log_index);
        let only_flush =
            is_mistake && *selection == Selection::Command && entry.command.operations_and_effects().any(is_flush);
        // Concurrent requests share a pipeline, so its log index does not say which one was the mistake.
        let is_named =
            is_mistake && (matches!(selection, Selection::Key(_)) || !matches!(entry.command, Command::Pipeline(_)));
        let around = entry.surroundings();
        entry.for_each_operation(&|_| true, |operation, outcome, states| {
            // Streams that trim themselves would otherwise match every pattern.
            let is_routine = !is_mistake
                && !matches!(selection, Selection::Key(_))
                && matches!(operation, Command::Append(_) | Command::FireTimers(_) | Command::EnforceRetention(_));
            let may_begin = |key: &Key| {
                !is_routine && (is_flush(operation) || !only_flush) && selection.has(key, is_mistake, start)
            };
            // The values for which this operation is the mistake.
            let mut damaged = BTreeSet::new();
            if let (Some(states), Some(around)) = (states, &around) {
                for damage in damages(operation, states, around, &|key| may_begin(key) || by_key.contains_key(key)) {
                    let is_final = |loss: &Loss| {
                        loss.since.is_undone
                            || loss.value.as_ref().is_some_and(|value| value.has_merged)
                            || *mistake == Some(loss.log_index) && !is_mistake
                    };
                    // The queue of a loop that deletes jobs must return with them.
                    let is_of_loop = matches!(selection, Selection::Pattern(..))
                        && damage.named.as_ref().is_some_and(|key| selection.has(key, is_mistake, start));
                    let trim = match operation {
                        Command::WriteValues(write) if damage.effect == Effect::Trimmed && !is_of_loop => {
                            Some(write.name.clone())
                        }
                        _ => None,
                    };
                    wrong_trims.extend(trim.clone().filter(|_| is_mistake));
                    // A pattern also matches the keys from which the application removes its finished tasks.
                    let is_unrelated = matches!(selection, Selection::Pattern(..))
                        && trim.is_some_and(|name| !wrong_trims.contains(&name));
                    let is_wrong = may_begin(&damage.key) && !is_unrelated && (is_named || !damage.is_routine);
                    if is_wrong
                        && let Some(loss) = by_key.get_mut(&damage.key)
                        && loss.damage.kind == damage.kind
                        && loss.value.as_ref().is_some_and(|value| !value.has_merged)
                        && (loss.log_index == log_index || is_of_loop)
                        && let Some(value) = &mut Arc::make_mut(loss).value
                    {
                        value.add(&damage, operation, states, around);
                        damaged.insert(damage.key);
                    } else if is_wrong
                        && by_key.get(&damage.key).is_none_or(|loss| !is_final(loss) && is_worse(&damage, &loss.damage))
                    {
                        let Some(mut loss) = Loss::new(damage, log_index, states) else { continue };
                        if let Some(value) = &mut loss.value {
                            value.add(&loss.damage, operation, states, around);
                            damaged.extend((!is_flush(operation)).then(|| loss.damage.key.clone()));
                        }
                        if let Some(earlier) = by_key.get(&loss.damage.key).filter(|it| it.log_index != log_index) {
                            loss.others = earlier.others.clone();
                            loss.others.insert(earlier.log_index, false);
                        }
                        by_key.insert(loss.damage.key.clone(), Arc::new(loss));
                    } else if let Some(loss) = by_key.get_mut(&damage.key).filter(|loss| loss.value.is_none()) {
                        let loss = Arc::make_mut(loss);
                        if loss.log_index != log_index && loss.is_hidden_by(&damage, operation, states[1]) {
                            loss.others.insert(log_index, true);
                        }
                        if loss.since.is_undone {
                            // The same point would otherwise answer "unchanged" while the entries of this trim are missing.
                            if matches!(operation, Command::Trim(_))
                                && loss.others.range(loss.log_index..).next().is_none()
                            {
                                loss.others.insert(log_index, false);
                            }
                            continue;
                        }
                        loss.follow_damage(damage.effect, states);
                        if (loss.damage.effect, damage.effect) == (Effect::Trimmed, Effect::Trimmed)
                            && !matches!(operation, Command::DeleteEntries(_))
                        {
                            loss.add_trimmed(states, entry.blocks, room);
                        }
                    }
                }
            }
            if let (Command::Import(import), Some(Ok(_))) = (operation, outcome)
                && let Some(loss) = import.step.copy_target().and_then(|target| by_key.get_mut(&target))
            {
                Arc::make_mut(loss).follow_copy();
            }
            if let Some(merge) = completed_merge(operation, outcome)
                && let Some(loss) = by_key.get_mut(&merge.target)
            {
                Arc::make_mut(loss).follow_merge(merge, entry.after);
            }
            follow_values(by_key, reused, &damaged, (operation, outcome, states), entry);
            for key in operation.keys() {
                match by_key.get_mut(key).filter(|loss| loss.value.is_none()) {
                    Some(loss) if !loss.since.is_undone => {
                        Arc::make_mut(loss).follow(operation, outcome, states, entry)
                    }
                    Some(loss) if !loss.since.missed.is_empty() => Arc::make_mut(loss).follow_missed(operation),
                    _ => {}
                }
            }
        })
    }

    /// Whether scripts have run since the first loss. The log lacks some of their deletions that have found nothing.
    pub fn has_scripts(&self) -> bool {
        self.has_scripts
    }

    /// Why a value differs from what it would be without the mistake, by the log so far.
    pub fn problems_of(&self, key: &Key) -> Vec<String> {
        self.by_key.get(key).and_then(|loss| loss.value.as_ref()).map(|value| value.problems()).unwrap_or_default()
    }

    /// The losses so far. Later log entries only add to [`Losses::take_late_commands`] and [`Losses::problems_of`].
    pub fn list(&mut self) -> Vec<Arc<Loss>> {
        self.late = Some(BTreeMap::new());
        self.by_key.values().cloned().collect()
    }

    /// The acknowledgements and deletions of clients between the plan and the end of each merge. They must be executed again.
    pub fn take_late_commands(&mut self) -> Vec<Command> {
        let late = self.late.replace(BTreeMap::new()).unwrap_or_default().into_iter();
        let of_key = |(key, (commands, _)): (Key, (Vec<Command>, bool))| match self.by_key.get(&key) {
            Some(loss) if loss.value.is_some() => loss.missed_commands(),
            _ => commands,
        };
        late.filter(|(_, (_, is_merged))| *is_merged).flat_map(of_key).flat_map(Command::split).collect()
    }
}

impl Selection {
    fn has(&self, key: &Key, is_mistake: bool, start: &State) -> bool {
        match self {
            Self::Key(chosen) => chosen == key,
            Self::Pattern(db, pattern) => {
                *db == key.db()
                    && glob::matches(pattern, key.as_bytes())
                    && (is_mistake || start.value_type(key).is_some())
            }
            Self::Command => is_mistake,
        }
    }
}

/// Of a series of similar trims, the first one has the most to restore.
fn is_worse(later: &Damage, earlier: &Damage) -> bool {
    !earlier.effect.is_deletion() && (later.effect.is_deletion() || earlier.extent.saturating_mul(4) < later.extent)
}

impl Replayed<'_> {
    /// Visits each key into which the entry has completed a merge.
    pub fn for_each_merge(&self, mut visit: impl FnMut(&Key)) -> Result<(), BlockError> {
        if !self.command.operations_and_effects().any(|operation| matches!(operation, Command::Import(_))) {
            return Ok(());
        }
        self.for_each_operation(&|_| false, |operation, outcome, _| {
            completed_merge(operation, outcome).iter().for_each(|merge| visit(&merge.target));
        })
    }
}

/// The merge that this operation has completed.
fn completed_merge(operation: &Command, outcome: Option<&Outcome>) -> Option<Merge> {
    let (Command::Import(import), Ok(Reply::Imported(Imported { must_repeat: false }))) = (operation, outcome?) else {
        return None;
    };
    import.step.merge()
}

/// The entries that a client has finished. That is also true if the command has found no group or no pending entry.
fn acknowledged(operation: &Command) -> Option<(&GroupName, Vec<EntryId>)> {
    match operation {
        Command::Ack(ack) => Some((&ack.group, ack.ids.clone())),
        Command::AckAndDelete(ack) => Some((&ack.group, ack.ids.clone())),
        Command::Settle(settle) => Some((
            &settle.group,
            settle.settlements.iter().filter(|it| it.action == SettleAction::Ack).map(|it| it.id).collect(),
        )),
        _ => None,
    }
}

/// The entries that a client has deleted, or would have deleted without the mistake.
fn deleted(operation: &Command, outcome: Option<&Outcome>) -> Vec<EntryId> {
    let (ids, references) = match operation {
        Command::DeleteEntries(delete) => (&delete.ids, Some(delete.references)),
        Command::AckAndDelete(delete) => (&delete.ids, None),
        _ => return Vec::new(),
    };
    let results = match outcome {
        _ if references.is_some_and(|it| it != References::Acked) => return ids.clone(),
        Some(Ok(Reply::EntriesDeleted(done))) => &done.results[..],
        Some(Ok(Reply::AckedAndDeleted(done))) => &done.results,
        _ => &[],
    };
    ids.iter().zip(results).filter(|(_, result)| **result == Removal::Deleted).map(|(id, _)| *id).collect()
}

/// Notes an operation for the lost values, except for those that it has `damaged`.
fn follow_values(
    losses: &mut BTreeMap<Key, Arc<Loss>>,
    reused: &mut BTreeSet<Key>,
    damaged: &BTreeSet<Key>,
    (operation, outcome, states): (&Command, Option<&Outcome>, Option<[&State; 2]>),
    entry: &Replayed<'_>,
) {
    if let Some(Merge { target, undoes, content, .. }) = completed_merge(operation, outcome)
        && let Some((value, mistake, _)) = lost_value(losses, &target)
    {
        value.forget(undoes);
        let earlier = |key| Some(&entry.before?.keyspace.values.get(key)?.value);
        if let (MergedContent::Value { end, .. }, Command::Import(import)) = (content, operation)
            && let Some(merged) = earlier(&import.key).filter(|_| undoes == mistake)
        {
            value.follow_merge(merged, earlier(&target), end);
            reused.remove(&target);
        }
    }
    let mut keys = operation.keys();
    keys.dedup();
    for key in keys.into_iter().filter(|key| !damaged.contains(*key)) {
        let Some((value, mistake, kind)) = lost_value(losses, key) else { continue };
        value.follow(&Later { key, operation, outcome, states, entry, reused }, mistake, kind);
        reused.extend((value.is_reused && !value.has_merged).then(|| key.clone()));
        let numbered = value.last_number().and_then(|number| key_named_by(key, number.to_string().as_bytes()));
        if let Some((hash, ..)) = numbered.and_then(|key| lost_value(losses, &key)) {
            hash.is_number_given = true;
        }
    }
}

/// Also returns the log index of its damage, and its type.
fn lost_value<'a>(losses: &'a mut BTreeMap<Key, Arc<Loss>>, key: &Key) -> Option<(&'a mut LostValue, u64, ValueType)> {
    let loss = Arc::make_mut(losses.get_mut(key).filter(|loss| loss.value.is_some() && !loss.since.is_undone)?);
    Some((loss.value.as_deref_mut()?, loss.log_index, loss.damage.kind))
}

fn note_late(
    losses: &BTreeMap<Key, Arc<Loss>>,
    late: &mut BTreeMap<Key, (Vec<Command>, bool)>,
    operation: &Command,
    outcome: Option<&Outcome>,
    before_entry: Option<&State>,
) {
    if let Some(Merge { target, .. }) = completed_merge(operation, outcome) {
        late.entry(target).or_default().1 = true;
    }
    let Some(Loss { content: Content::Stream(lost), damage, since, .. }) =
        operation.keys().first().and_then(|key| losses.get(key)).map(|it| &**it)
    else {
        return;
    };
    let (commands, false) = late.entry(damage.key.clone()).or_default() else { return };
    if let Some((group, mut ids)) = acknowledged(operation) {
        let last_id = lost.entries.counters().last_id;
        ids.retain(|id| {
            lost.groups.contains_key(group) && *id <= last_id && !(since.reuses_ids && id.ms == last_id.ms)
        });
        match commands.iter_mut().find(|it| matches!(it, Command::Ack(ack) if ack.group == *group)) {
            _ if ids.is_empty() => {}
            Some(Command::Ack(ack)) => ack.ids.extend(ids),
            _ => commands.insert(0, Ack { stream: damage.key.clone(), group: group.clone(), ids }.into()),
        }
    }
    if let (Command::EraseKey(erase), None | Some(Ok(_))) = (operation, outcome) {
        // The merge returns the lost entries, and the live ones that it has copied. What clients append from now on must stay.
        let mut last_id = lost.entries.counters().last_id;
        if since.reuses_ids {
            last_id.seq = last_id.seq.saturating_add(SEQUENCE_OFFSET);
        }
        let last_id = last_id.max(before_entry.map(|state| state.last_id(&damage.key)).unwrap_or_default());
        commands.push(EraseKey { last_id, ..erase.clone() }.into());
    }
    let ids = deleted(operation, outcome);
    match commands.last_mut() {
        _ if ids.is_empty() => {}
        Some(Command::DeleteEntries(last)) => last.ids.extend(ids),
        _ => commands.push(DeleteEntries { stream: damage.key.clone(), ids, references: References::Keep }.into()),
    }
}

impl Loss {
    fn new(damage: Damage, log_index: u64, [before, after]: [&State; 2]) -> Option<Self> {
        let content = Content::of(before, &damage.key)?;
        let expires_at_ms =
            before.keyspace.properties(&damage.key)?.expires_at_ms.map(|ms| before.time_offset().to_unix(ms));
        let value = matches!(content, Content::Value(_)).then(Box::default);
        let groups = before.keyspace.stream(&damage.key).into_iter().flat_map(|stream| stream.groups.keys());
        let groups = groups.map(|name| (name.clone(), GroupSince::default())).collect();
        let removed_up_to = match after.keyspace.stream(&damage.key).map(|stream| stream.entries.counters()) {
            Some(kept) if 0 < kept.length => kept.first_id.prev().unwrap_or_default(),
            _ => before.last_id(&damage.key),
        };
        let since = Since { groups, removed_up_to, ..Since::default() };
        Some(Self { damage, log_index, content, expires_at_ms, value, since, others: BTreeMap::new() })
    }

    /// Whether this is a hash that a client has deleted since, so that it does not return.
    pub fn is_deleted_hash(&self) -> bool {
        self.damage.kind == ValueType::Hash && self.value.as_ref().is_some_and(|value| value.is_deleted())
    }

    /// Whether the entries of a stream return, and not only the state of its groups.
    pub(super) fn has_entries(&self) -> bool {
        self.damage.effect.is_deletion() || self.damage.effect == Effect::Trimmed
    }

    /// Adds the newer entries that a later trim has removed. A wrong retention or MAXLEN keeps trimming until it is corrected.
    fn add_trimmed(&mut self, states: [&State; 2], blocks: &dyn Blocks, room: &mut usize) {
        let (Content::Stream(lost), [Some(before), Some(after)]) =
            (&mut self.content, states.map(|it| it.keyspace.stream(&self.damage.key)))
        else {
            return;
        };
        let (lost, kept) = (Arc::make_mut(lost), after.entries.counters());
        let scanned = before.entries.scan(lost.entries.counters().last_id, blocks, |entry| {
            let is_kept = 0 < kept.length && kept.first_id <= entry.id();
            if is_kept || *room == 0 {
                self.since.lacks_trimmed |= !is_kept;
                return false;
            }
            *room = room.saturating_sub(entry.packed_len() + 32 * (1 + self.since.groups.len()));
            let entry = entry.to_entry();
            lost.entries.append(entry.id, &entry.fields);
            for (name, since) in &mut self.since.groups {
                let is_finished = before
                    .groups
                    .get(name)
                    .is_some_and(|it| it.has_read(&entry) && it.pending().get(entry.id).is_none());
                since.acknowledged.extend((is_finished && !since.skipped.contains(entry.id)).then_some(entry.id));
            }
            true
        });
        // Offloaded entries cannot be read here.
        self.since.lacks_trimmed |= scanned.is_err();
    }

    /// Notes how far the groups have read before a later damage.
    fn follow_damage(&mut self, effect: Effect, states: [&State; 2]) {
        let (Content::Stream(lost), [Some(before), after]) =
            (&self.content, states.map(|it| it.keyspace.stream(&self.damage.key)))
        else {
            return;
        };
        for (name, since) in &mut self.since.groups {
            match (before.groups.get(name), after.and_then(|stream| stream.groups.get(name))) {
                (Some(old), new) if new.is_none_or(|new| effect == Effect::GroupMoved && !new.has_position_of(old)) => {
                    // Its deferred entries, as far as the acknowledgements between them are known.
                    since.skip(old.unread_after(), old.position().last_passed().min(lost.entries.counters().last_id));
                    since.position = since.position.max(old.position().last_passed());
                }
                // The undo of that damage does not know the group, and may put entries before its position.
                (None, _) => since.skip(since.position, before.entries.counters().last_id),
                _ => {}
            }
        }
    }

    /// Whether a later damage must be undone first, because its undo cannot know which entries a group has missed by this one.
    fn is_hidden_by(&self, later: &Damage, operation: &Command, after: &State) -> bool {
        let kept = after.keyspace.stream(&later.key).map(|stream| *stream.entries.counters()).unwrap_or_default();
        let mut skipped = self.since.groups.values().flat_map(|group| group.skipped.iter());
        // The undo of the first trim also restores what the following ones have removed.
        let trims_skipped = matches!(operation, Command::Trim(_))
            && self.damage.effect != Effect::Trimmed
            && self.others.is_empty()
            && skipped.any(|(_, last)| kept.length == 0 || last < kept.first_id);
        [self.damage.kind, later.kind] == [ValueType::Stream; 2] && (later.effect.is_deletion() || trims_skipped)
    }

    /// A plain recovery has created the key again, so a merge must not add its elements or its scheduled entries a second time.
    fn follow_copy(&mut self) {
        match (self.others.last_entry().filter(|later| self.log_index < *later.key()), &self.content) {
            (Some(later), _) => drop(later.remove()),
            (None, Content::Value(_)) => self.since.is_undone = true,
            // The copy may be from an earlier point, and so lack entries.
            (None, Content::Stream(_)) => self.damage.effect = Effect::Trimmed,
        }
    }

    /// The acknowledgements, or the removals from a value, that an undo has not repeated after its merge.
    pub fn missed_commands(&self) -> Vec<Command> {
        if let Some(value) = &self.value {
            return value.missed_commands(&self.damage.key, self.damage.kind);
        }
        let acks = self.since.missed.iter().filter(|(_, ids)| !ids.is_empty()).map(|(group, ids)| Ack {
            stream: self.damage.key.clone(),
            group: group.clone(),
            ids: ids.iter().copied().collect(),
        });
        acks.map(Command::from).flat_map(Command::split).collect()
    }

    fn follow_missed(&mut self, operation: &Command) {
        match (acknowledged(operation), operation) {
            (Some((group, ids)), _) => {
                let Some(missed) = self.since.missed.get_mut(group) else { return };
                ids.iter().for_each(|id| _ = missed.remove(id));
            }
            // These can deliver an entry again on purpose.
            (
                _,
                Command::CreateGroup(_) | Command::DeclareQueue(_) | Command::SetGroupPosition(_) | Command::Redrive(_),
            ) => self.since.missed.clear(),
            _ => {}
        }
    }

    fn follow_merge(&mut self, Merge { undoes, content, target, .. }: Merge, after: &State) {
        self.others.remove(&undoes);
        match content {
            _ if self.value.is_some() => {}
            _ if undoes == self.log_index => {
                let missed = std::mem::take(&mut self.since.groups).into_iter().filter_map(|(name, mut since)| {
                    let (_, group) = after.keyspace.find_group(&target, &name).ok()?;
                    // An entry with a copy may have been redriven.
                    since
                        .acknowledged
                        .retain(|id| group.pending().get(*id).is_some() && group.queue().copy_of(*id).is_none());
                    Some((name, since.acknowledged))
                });
                self.since = Since { is_undone: true, missed: missed.collect(), ..Since::default() };
            }
            // That merge has seen more of the log, so its decisions stay.
            MergedContent::Stream(merge) if undoes < self.log_index => {
                for group in merge.groups {
                    let Some(since) = self.since.groups.get_mut(&group.name) else { continue };
                    since.skipped = since.skipped.difference(&group.read).difference(&group.unread);
                    since.reopened = since.reopened.iter().chain(group.unread.iter()).collect();
                    since.was_moved = false;
                }
            }
            _ => {}
        }
    }

    /// Notes an operation on the key, from the damaging one on.
    fn follow(
        &mut self,
        operation: &Command,
        outcome: Option<&Outcome>,
        states: Option<[&State; 2]>,
        entry: &Replayed<'_>,
    ) {
        let Self { since, content, damage: Damage { key, effect, .. }, .. } = self;
        let Content::Stream(lost) = content else { return };
        let last_id = lost.entries.counters().last_id;
        if let Some((name, ids)) = acknowledged(operation).filter(|_| !crate::mutant!(MergeIgnoresLaterAcks))
            && let Some(GroupSince { acknowledged, skipped, .. }) = since.groups.get_mut(name)
        {
            let ids = ids.into_iter().filter(|id| id.ms <= last_id.ms || skipped.contains(*id));
            // An id that was given twice can mean either entry, and a repetition is better than a loss.
            acknowledged.extend(ids.filter(|id| !(since.reuses_ids && id.ms == last_id.ms)));
        }
        // If XDEL is the mistake, the following ones probably belong to it.
        since.is_xdel_wrong |= self.log_index == entry.applied.index
            && *effect == Effect::Trimmed
            && matches!(operation, Command::DeleteEntries(_));
        if !(since.is_xdel_wrong && matches!(operation, Command::DeleteEntries(_))) {
            since.deleted.extend(deleted(operation, outcome).into_iter().filter(|id| *id <= last_id));
        }
        match operation {
            Command::Append(append) => {
                since.trim = append.trim.map(|trim| (trim, entry.after.clock_ms()));
                let now_ms = match entry.command {
                    Command::CommitScripts(commit) => entry.after.time_offset().to_unix(commit.now_ms),
                    _ => entry.after.unix_ms(),
                };
                if effect.is_deletion() && now_ms == last_id.ms {
                    since.reuses_ids = true;
                    since.groups.values_mut().for_each(|group| group.acknowledged.retain(|id| id.ms != now_ms));
                }
            }
            Command::EraseKey(erase) if outcome.is_none_or(Result::is_ok) => {
                let live_field = entry.after.keyspace.stream(key).and_then(|live| live.entries.key_field());
                if let Some(field) = live_field.or(lost.entries.key_field()) {
                    since.erased.entry(field.clone()).or_default().insert(erase.key);
                }
            }
            Command::CancelScheduled(cancel) => {
                let is_lost =
                    |ticket: &&EntryId| lost.schedule.as_ref().is_some_and(|schedule| schedule.get(**ticket).is_some());
                since.cancelled.extend(cancel.tickets.iter().filter(is_lost));
            }
            Command::DeleteSchedule(DeleteSchedule { name, .. })
            | Command::ScheduleEntry(ScheduleEntry { debounce: Some(Debounce { name, .. }), .. })
                if outcome.is_none_or(Result::is_ok)
                    && lost.schedule.as_ref().is_some_and(|schedule| schedule.named().contains_key(name)) =>
            {
                since.ended_schedules.insert(name.clone());
            }
            Command::DeleteConsumer(delete) => {
                since
                    .groups
                    .get_mut(&delete.group)
                    .map(|group| group.deleted_consumers.insert(delete.consumer.clone()));
            }
            Command::CreateGroup(_) | Command::DeclareQueue(_) | Command::SetGroupPosition(_) => {
                for (states, (name, group)) in std::iter::from_fn(|| states).zip(&mut since.groups) {
                    if let [old, Some(new)] =
                        states.map(|state| state.keyspace.find_group(key, name).ok().map(|(_, group)| group))
                        && old.is_none_or(|old| !old.has_position_of(new))
                    {
                        group.skip(group.position, new.position().last_id());
                        group.was_moved = true;
                    }
                }
            }
            _ => {}
        }
    }
}
