//! The last step of an [`Import`](super::Import) that undoes a mistake: it joins the temporary key and the key that clients use.
//!
//! The rows of blocks belong to their stream, so the temporary stream has the lost entries and a copy of the live ones. This step
//! adds the newest entries, moves the live groups there, and replaces the live stream. If no entry was lost, the groups of the
//! temporary stream move to the live one instead.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::values::{End, KeyWrite, WriteValues, restore};
use crate::encoding::block::BlockError;
use crate::stream::Stream;
use crate::stream::config::StreamConfig;
use crate::stream::group::note::Replay;
use crate::stream::group::policy::Policy;
use crate::types::change::Change;
use crate::types::compaction::Compaction;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;
use crate::types::names::{GroupName, Key};
use crate::types::refusal::Refusal;
use crate::types::segment::{LocalLimits, SegmentRef};

/// One step copies live entries until they have this size, with a constant for each.
const COPIED_BYTES_MAX: usize = 2 << 20;
const ENTRY_BYTES: usize = 64;

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Merge {
    #[n(0)]
    pub(crate) target: Key,
    /// The log index of the mistake. A repeated undo finds it in the log, and skips the key.
    #[n(1)]
    pub(crate) undoes: u64,
    /// The expiry of a target that this step creates, in Unix time.
    #[n(2)]
    pub(crate) expires_at_ms: Option<u64>,
    #[n(3)]
    pub(crate) content: MergedContent,
    /// A random number that all merges of one undo share.
    #[n(4)]
    pub(crate) undo_id: u64,
    /// The last log index that the plan has seen.
    #[n(5)]
    pub(crate) planned_at: u64,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) enum MergedContent {
    #[n(0)]
    Stream(#[n(0)] Box<StreamMerge>),
    #[n(1)]
    Value {
        /// Otherwise the target must not exist.
        #[n(0)]
        may_exist: bool,
        /// Where the lost elements of a list go.
        #[n(1)]
        end: End,
        #[n(2)]
        is_counter: bool,
    },
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct StreamMerge {
    /// The incarnation of the target; `None` if it must not exist.
    #[n(0)]
    pub(crate) incarnation: Option<u64>,
    /// The last ids of the live and of the temporary stream when the copy was made; `None` if no entries were copied.
    #[n(1)]
    pub(crate) copied: Option<(EntryId, EntryId)>,
    /// The appends to a deleted stream, which the live one has not counted.
    #[n(2)]
    pub(crate) entries_added: u64,
    /// `None`: those of the live stream.
    #[n(3)]
    pub(crate) config: Option<StreamConfig>,
    #[n(4)]
    pub(crate) limits: Option<LocalLimits>,
    /// One for each group of the temporary stream.
    #[n(5)]
    pub(crate) groups: Vec<GroupMerge>,
    /// That of a deleted stream. It applies unless the live stream has its own.
    #[n(6)]
    pub(crate) compaction: Option<Compaction>,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct GroupMerge {
    #[n(0)]
    pub(crate) name: GroupName,
    /// The incarnation of the live group; `None` if it must not exist.
    #[n(1)]
    pub(crate) incarnation: Option<u64>,
    /// For a group that has none.
    #[n(2)]
    pub(crate) policy: Option<Policy>,
    /// The group keeps reading during a merge, so these two are changes, and not its new position.
    #[n(3)]
    pub(crate) read: IdRanges,
    #[n(4)]
    pub(crate) unread: IdRanges,
    /// Acknowledged entries that may be pending again, because the group was moved back.
    #[n(5)]
    pub(crate) finished: IdRanges,
    /// The part of `unread` that the lost group has replayed. It may still be pending.
    #[n(6)]
    pub(crate) replayed: Option<IdRanges>,
}

fn changed(what: impl std::fmt::Display) -> Refusal {
    Refusal::invalid("target", format!("{what} was created, deleted or changed during the merge; repeat the command"))
}

impl Merge {
    /// Returns false if more live entries must be copied, by repeating the step. The caller undoes a refused step.
    pub(super) fn apply(&self, temporary: &Key, context: &mut Context<'_>) -> Result<bool, Stop> {
        // That undo may have restored this key, and a list or a counter would then get its lost part twice.
        if context.state.meta.last_merge.is_some_and(|(id, index)| id != self.undo_id && self.planned_at < index) {
            let problem = "another undo has run at the same time; repeat the command when it has ended";
            return Err(Refusal::invalid("target", problem).into());
        }
        let target = &self.target;
        context.expire_key(target);
        let live = context.state.keyspace.properties(target);
        let restored_ms = self.expires_at_ms.map(|unix_ms| context.state.time_offset().to_clock(unix_ms).max(1));
        match self.content {
            _ if temporary == target => return Err(changed("the key").into()),
            MergedContent::Stream(ref merge) => {
                if !merge.apply(temporary, target, context)? {
                    return Ok(false);
                }
            }
            MergedContent::Value { .. } if live.is_none() => {
                WriteValues::internal(vec![temporary.clone(), target.clone()], KeyWrite::Rename { replace: false })
                    .apply(context)?;
            }
            MergedContent::Value { may_exist, end, is_counter } => {
                let [lost, live] =
                    [temporary, target].map(|key| context.state.keyspace.values.get(key).filter(|_| may_exist));
                let (lost, live) = lost.zip(live).ok_or_else(|| changed("the key"))?;
                let (_, writes) = restore::merge(&lost.value, &live.value, end, is_counter)
                    .map_err(|it| Refusal::invalid("target", it))?;
                context.state.keyspace.delete(temporary, context.changes);
                for write in writes {
                    WriteValues { may_grow: true, ..WriteValues::internal(vec![target.clone()], write) }
                        .apply(context)?;
                }
            }
        }
        context.state.keyspace.set_expiry(target, live.map_or(restored_ms, |live| live.expires_at_ms), context.index);
        context.state.meta.last_merge = Some((self.undo_id, context.index));
        Ok(true)
    }
}

impl StreamMerge {
    fn apply(&self, temporary: &Key, target: &Key, context: &mut Context<'_>) -> Result<bool, Stop> {
        let keyspace = &mut context.state.keyspace;
        if keyspace.check_stream(target).is_err()
            || keyspace.get(target).map(|it| it.info.incarnation) != self.incarnation
        {
            return Err(changed("the stream").into());
        }
        keyspace.stream_or_create(target, None);
        if let Some(copied) = self.copied
            && !copy_newest(copied, temporary, target, context)?
        {
            return Ok(false);
        }
        let mut live = context.state.keyspace.find_stream_mut(target)?;
        let names: Vec<_> = live.groups.keys().filter(|_| 0 < self.entries_added).cloned().collect();
        for name in &names {
            if let Some((_, group)) = live.with_group(name) {
                let last_id = group.position().last_id();
                let read = if last_id.is_zero() { None } else { group.position().entries_read() };
                group.set_position(last_id, read.map(|read| read.saturating_add(self.entries_added)));
            }
        }
        self.groups.iter().try_for_each(|group| group.apply(temporary, target, context))?;
        if self.copied.is_some() {
            self.replace(temporary, target, context)?;
        } else {
            context.state.keyspace.delete(temporary, context.changes);
        }
        let keyspace = &mut context.state.keyspace;
        let incarnation = keyspace.get(target).map_or(0, |object| object.info.incarnation);
        let mut merged = keyspace.find_stream_mut(target)?;
        require_pending_local(&merged, incarnation)?;
        if let Some(config) = self.config {
            merged.set_config(config);
        }
        if let Some(limits) = self.limits {
            merged.entries.set_local_limits(limits);
        }
        merged.note_policies();
        if self.copied.is_some() {
            merged.note_new_ids();
        } else {
            merged.add_all_passed();
        }
        merged.touch(context.index);
        if self.limits.is_some() {
            keyspace.offloading.insert(incarnation);
        }
        context.changes.push(Change::Appended { stream: target.clone(), entries: u64::MAX });
        Ok(true)
    }

    /// Gives the temporary stream all other parts of the live one, and its name.
    fn replace(&self, temporary: &Key, target: &Key, context: &mut Context<'_>) -> Result<(), Refusal> {
        let rules = context.state.rule_set();
        let keyspace = &mut context.state.keyspace;
        let mut live = keyspace.find_stream_mut(target)?;
        let names: Vec<_> = live.groups.keys().cloned().collect();
        let groups: Vec<_> = names.into_iter().filter_map(|name| Some((live.take_group(&name)?, name))).collect();
        let mut live = Stream::clone(&live);
        // Blocked readers must not learn of this deletion.
        keyspace.delete(target, &mut Vec::new());
        let by_default = keyspace.defaults.for_stream(target, None).capacity.unwrap_or_default();
        let mut merged = keyspace.find_stream_mut(temporary)?;
        if !merged.groups.is_empty() {
            return Err(changed("a group of the temporary key"));
        }
        if live.entries.key_field().is_some_and(|field| merged.entries.key_field() != Some(field)) {
            return Err(changed("the key field"));
        }
        groups.into_iter().for_each(|(group, name)| merged.add_group(name, group));
        merged.set_config(self.config.unwrap_or(*live.config()));
        let (restored, current) = (merged.extensions(), live.extensions());
        // This mark belongs to the retention, so it must not decide between the two capacities.
        merged.change_extensions(|it| it.has_own_retention = false);
        live.change_extensions(|it| it.has_own_retention = false);
        if let Some(settings) =
            live.extended_settings().filter(|it| !merged.has_extensions() || it.capacity != by_default)
        {
            merged.change_extensions(|extensions| *extensions = settings);
        }
        merged.change_extensions(|it| it.has_own_retention = current.has_own_retention || restored.has_own_retention);
        // The retention would otherwise delete the backlog that has waited for a group in one of the two streams.
        if rules.tracks_wait_for_group && (restored.waits_for_group || current.waits_for_group) {
            let has_lost_group = restored.has_lost_group || current.has_lost_group;
            merged.change_extensions(|it| (it.waits_for_group, it.has_lost_group) = (true, has_lost_group));
        }
        if let Some(compaction) = live.entries.compaction().or(self.compaction.as_ref()) {
            if self.limits.is_some() || merged.config().retention.has_limit() {
                return Err(changed("the compaction or the retention"));
            }
            merged.entries.set_compaction(Some(compaction));
        }
        merged.entries.count_cleaned(live.entries.cleaned());
        merged.add_keys_and_schedule(&live);
        let (own, other) = (*merged.entries.counters(), live.entries.counters());
        let added = other
            .entries_added
            .saturating_add(self.entries_added)
            .min(crate::limits::ENTRIES_ADDED_MAX)
            .max(own.length);
        merged.entries.set_last_id(own.last_id.max(other.last_id), added, own.max_deleted_id.max(other.max_deleted_id));
        keyspace.rename_stream(temporary, target, context.index);
        Ok(())
    }
}

/// Appends live entries that the temporary stream lacks. Returns false if there are more.
fn copy_newest(
    (live_last, own_last): (EntryId, EntryId),
    temporary: &Key,
    target: &Key,
    context: &mut Context<'_>,
) -> Result<bool, Stop> {
    let keyspace = &mut context.state.keyspace;
    let last = keyspace.find_stream(temporary)?.entries.counters().last_id;
    let (mut entries, mut bytes) = (Vec::new(), 0);
    keyspace.find_stream(target)?.entries.scan(
        if last == own_last { live_last } else { last },
        context.blocks,
        |entry| {
            bytes += ENTRY_BYTES + entry.packed_len();
            entries.push(entry.to_entry());
            bytes < COPIED_BYTES_MAX
        },
    )?;
    if let Some(entry) = entries.first().filter(|entry| entry.id <= last) {
        return Err(Refusal::invalid(
            "target",
            format!("clients append with ids such as {}, below the restored id {last}", entry.id),
        )
        .into());
    }
    let mut copy = keyspace.find_stream_mut(temporary)?;
    for entry in entries.iter().filter(|_| !crate::mutant!(MergeDropsNewestEntries)) {
        copy.entries.append_copy(entry.id, &entry.fields);
    }
    copy.touch(context.index);
    Ok(bytes < COPIED_BYTES_MAX)
}

/// Timers cannot load a segment, so none may have a pending entry. The node loads the one that is named, and repeats the step.
fn require_pending_local(stream: &Stream, incarnation: u64) -> Result<(), BlockError> {
    let mut segments = stream.entries.segments().into_iter().flat_map(|segments| segments.iter());
    let needed =
        segments.find(|(first, segment)| segment.loaded_ms.is_none() && stream.has_pending(*first, segment.last));
    needed.map_or(Ok(()), |(first, segment)| {
        Err(BlockError::Offloaded(SegmentRef { stream: incarnation, first, id: segment.id }))
    })
}

impl GroupMerge {
    /// Moves the group of the temporary stream to the live stream, or adds its pending entries to the live group.
    fn apply(&self, temporary: &Key, target: &Key, context: &mut Context<'_>) -> Result<(), Refusal> {
        let policy = self.policy.clone().map(context.state.rule_set().complete_policy);
        let may_rewind = context.state.rule_set().merge_rewinds;
        let (name, keyspace) = (&self.name, &mut context.state.keyspace);
        let changed = || changed(format_args!("the group {name}"));
        if keyspace.find_stream(target)?.groups.get(name).map(|group| group.incarnation()) != self.incarnation {
            return Err(changed());
        }
        let mut source = keyspace.find_stream_mut(temporary)?;
        let mut unread = self.unread.clone();
        if self.incarnation.is_none() {
            let mut lost = source.take_group(name).ok_or_else(changed)?;
            lost.change_policy(self.policy.as_ref(), context.now_ms)?;
            keyspace.find_stream_mut(target)?.add_group(name.clone(), lost);
        } else {
            let lost = source.groups.get(name).cloned().ok_or_else(changed)?;
            source.delete_group(name);
            let (_, live) = keyspace.find_group_mut(target, name)?;
            for id in live.queue().replayed_ids() {
                if self.read.contains(id) {
                    live.queue_mut().set_replay(id, None);
                }
            }
            for id in live.pending().ids_in(&self.finished) {
                live.remove_pending(id);
            }
            for id in self.replayed.as_ref().map(|ranges| live.pending().ids_in(ranges)).unwrap_or_default() {
                live.replay(id);
            }
            // Before the pending entries return, because they need the ordering keys that waiting entries have inherited.
            if may_rewind && (0 < self.unread.len() || 0 < lost.pending().len()) {
                live.rewind();
                // The group must reach these again after the restored entries, even if it had nothing to rewind.
                live.queue_mut().set_replays(Some(Replay::Ahead));
                let replayed = live.queue().replayed_ids().into_iter().map(|id| (id.prev().unwrap_or_default(), id));
                unread = unread.iter().chain(replayed).collect();
            }
            live.absorb(&lost, policy.as_ref(), context.now_ms)?;
        }
        let (_, group) = keyspace.find_group_mut(target, name)?;
        if !group.can_deliver(&unread) {
            return Err(changed());
        }
        group.mark(&self.read, &unread);
        context.changes.push(Change::GroupMovedBack { stream: target.clone(), group: name.clone() });
        Ok(())
    }
}
