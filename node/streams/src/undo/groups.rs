//! Decides which entries a group gets after a merge.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::entries::{EntryReader, Row};
use super::losses::{GroupSince, Since};
use crate::commands::merge::GroupMerge;
use crate::stream::group::Group;
use crate::stream::group::policy::Policy;
use crate::stream::group::unread::Partition;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;
use crate::types::names::GroupName;

/// The ordering keys of returning entries that a plan remembers. Beyond that, it assumes that each key has such an entry.
const KEYS_MAX: usize = 1_000_000;

/// A group that the lost stream had.
pub(super) struct GroupPlanner {
    pub(super) name: GroupName,
    lost: Arc<Group>,
    live: Option<Arc<Group>>,
    read: IdRanges,
    unread: IdRanges,
    finished: IdRanges,
    replayed: IdRanges,
    /// The entries that the group gets only because of the merge, and those that it now skips.
    gained: u64,
    spared: u64,
    /// Pending entries that return to the stream or are replayed, in order. The live group may drop them before the merge.
    returning: Vec<EntryId>,
    /// Lost pending entries that the live group will read from the stream, in order. They were never delivered, or are replayed.
    upcoming: Vec<EntryId>,
    /// The ordering keys of the entries that the group gets only because of the merge.
    gained_keys: BTreeSet<Partition>,
    /// The later entries with those keys that the group has received already.
    overtaking: u64,
}

/// The change of one group.
pub(super) struct GroupPlan {
    /// The group for the temporary stream.
    pub(super) restored: Group,
    pub(super) merge: GroupMerge,
    /// `None` if nothing changes.
    pub(super) note: Option<String>,
    /// What the merge cannot put right.
    pub(super) problem: Option<String>,
}

impl GroupPlanner {
    pub(super) fn new(name: &GroupName, lost: &Arc<Group>, reader: &EntryReader) -> Self {
        let live = reader.live.as_ref().and_then(|stream| stream.groups.get(name)).cloned();
        let (read, unread, finished, replayed, returning, upcoming) = Default::default();
        Self {
            name: name.clone(),
            lost: lost.clone(),
            live,
            read,
            unread,
            finished,
            replayed,
            gained: 0,
            spared: 0,
            returning,
            upcoming,
            gained_keys: BTreeSet::new(),
            overtaking: 0,
        }
    }

    /// Entries up to this id need no change, unless they return to the stream.
    pub(super) fn settled_up_to(&self, since: &GroupSince) -> EntryId {
        let of_live = |live: &Arc<Group>| {
            let first = live.pending().iter_from(EntryId::MIN).next().filter(|_| since.was_moved);
            first.and_then(|pending| pending.id.prev()).into_iter().fold(live.unread_after(), EntryId::min)
        };
        self.live.iter().map(of_live).fold(self.lost.unread_after(), EntryId::min)
    }

    pub(super) fn ranges(&self) -> usize {
        self.read.len() + self.unread.len() + self.finished.len() + self.replayed.len()
    }

    /// Must be called for each entry in order. `previous` is the id of the one before it.
    pub(super) fn examine(
        &mut self,
        previous: EntryId,
        Row { entry, lost_id, is_live }: &Row,
        since: &GroupSince,
        of_stream: &Since,
    ) {
        if self.live.is_none() && !of_stream.reuses_ids {
            // The group returns as it was, also with its deferred entries.
            return;
        }
        let id = entry.id;
        let live = self.live.as_deref();
        let has_read = live.filter(|_| *is_live).map(|live| live.has_read(entry) && !live.queue().replays(id));
        // The group was moved back before the mistake. So it must get this entry again, whatever the result of that delivery.
        if lost_id.is_some_and(|old| self.lost.queue().replays(old)) {
            self.upcoming.push(id);
            if has_read.is_none_or(|has_read| has_read && since.skipped.contains(id)) {
                self.gained += 1;
                self.unread.push(previous, id);
                self.replayed.push(previous, id);
            }
            return;
        }
        let is_pending = live.is_some_and(|live| live.pending().get(id).is_some());
        let lost_pending = lost_id.and_then(|old| self.lost.pending().get(old));
        let was_finished = match *lost_id {
            _ if lost_pending.is_some() || *is_live && since.reopened.contains(id) => false,
            Some(old) if old == id => self.lost.has_read(entry),
            Some(old) => self.lost.has_read(&Entry { id: old, fields: entry.fields.clone() }),
            None => false,
        };
        // No consumer can have got an unread entry that the mistake has removed. An acknowledgement of its id means an entry of an
        // earlier stream with the same name.
        let is_removed = !is_live && lost_id.is_some_and(|old| old <= of_stream.removed_up_to);
        let is_acknowledged = since.acknowledged.contains(&id) && (lost_pending.is_some() || !is_removed);
        let is_finished = was_finished || is_acknowledged;
        // A move backwards makes pending entries with an ordering key unread, at once or when their deliveries end.
        let is_replayed = has_read == Some(false)
            && live.is_some_and(|live| live.incarnation() == self.lost.incarnation() && !live.stays_pending(id));
        let is_upcoming = has_read == Some(false) && lost_pending.is_some_and(|it| it.delivery_count == 0);
        // Its consumer knows a renumbered entry only by the old id.
        let stays_pending = is_pending || !is_upcoming && lost_pending.is_some_and(|it| it.id == id);
        self.upcoming.extend(is_upcoming.then_some(id));
        self.returning.extend((stays_pending && !is_finished && (!is_live || is_replayed)).then_some(id));
        let is_redriven = || live.and_then(|it| it.queue().note(id)).is_some_and(|it| it.copy.is_some() && !it.is_kept);
        if is_finished && since.was_moved && (is_pending || has_read == Some(false)) && !is_redriven() {
            self.spared += u64::from(has_read != Some(false));
            self.finished.push(previous, id);
        }
        let (was_received, is_received) = (was_finished || lost_pending.is_some(), is_finished || stays_pending);
        match has_read {
            Some(true) if is_received || !since.skipped.contains(id) => {
                let is_behind = |key| self.gained_keys.contains(&key) || KEYS_MAX <= self.gained_keys.len();
                self.overtaking += u64::from(!was_received && self.key_of(entry).is_some_and(is_behind));
            }
            Some(false) if !is_received => {}
            _ if is_received => {
                self.spared += u64::from(has_read.is_some());
                self.read.push(previous, id);
            }
            _ => {
                self.gained += 1;
                self.unread.push(previous, id);
                let key = self.key_of(entry).filter(|_| self.gained_keys.len() < KEYS_MAX);
                self.gained_keys.extend(key);
            }
        }
    }

    /// The ordering key of an entry with its tenant, by the policy that the live group has after the merge.
    fn key_of(&self, entry: &Entry) -> Option<Partition> {
        let policy = self.live.as_ref()?.policy().or(self.lost.policy()).filter(|it| it.ordering_key.is_some())?;
        policy.admit(entry.fields.packed()).filter(|class| class.key.is_some()).map(Partition::of)
    }

    /// The error is a conflict.
    pub(super) fn finish(self, since: &GroupSince, reader: &EntryReader) -> Result<GroupPlan, String> {
        let Self {
            name,
            lost,
            live,
            read,
            unread,
            finished,
            replayed,
            gained,
            spared,
            returning,
            upcoming,
            overtaking,
            ..
        } = self;
        let is_same = live.as_ref().is_some_and(|live| live.incarnation() == lost.incarnation());
        let mut restored = Group::clone(&lost);
        for pending in lost.pending().iter_from(EntryId::MIN) {
            let id = pending.id;
            let is_damaged = !is_same
                || returning.binary_search(&id).is_ok()
                || lost.policy().is_none()
                    && lost
                        .consumers()
                        .owner_name(pending)
                        .is_some_and(|owner| since.deleted_consumers.contains(owner));
            let is_known =
                since.acknowledged.contains(&id) || live.as_ref().is_some_and(|live| live.pending().get(id).is_some());
            let is_erased =
                lost.queue().copy_of(id).zip(reader.loss.as_ref()).is_some_and(|(copy, it)| it.since.has_erased(copy));
            if !is_damaged || is_known || is_erased || upcoming.binary_search(&id).is_ok() || reader.new_id(id) != id {
                restored.remove_pending(id);
            }
        }
        let pending = restored.pending().len();
        let policy =
            lost.policy().filter(|_| !is_same && live.as_ref().is_none_or(|live| live.policy().is_none())).cloned();
        let mut changes = Vec::new();
        if let Some(live) = &live {
            // A claim can drop these until the last step, if the live stream lacks their entries. So can the end of a replayed delivery.
            let endangered =
                returning.iter().filter(|id| live.queue().copy_of(**id).is_none() || !live.stays_pending(**id));
            endangered.filter_map(|id| live.pending().get(*id)).for_each(|it| restored.copy_pending(live, it));
            if live.unread().is_empty() && !live.can_deliver(&unread) {
                return Err(format!("the group {name} has deferred entries; repeat the command when it has read them"));
            }
            let fields = Policy::partition_fields;
            let present = live.policy().or(policy.as_ref());
            if 0 < pending && lost.policy().is_some_and(|earlier| present.map(fields) != Some(fields(earlier))) {
                return Err(format!(
                    "the lost pending entries of the group {name} need a policy with its earlier fields for order, priority and fairness"
                ));
            }
            changes.extend((0 < gained).then(|| format!("gets {gained} entries that it has not received")));
            changes.extend((0 < spared).then(|| format!("skips {spared} entries that it has received")));
            changes.extend((0 < pending).then(|| format!("gets {pending} pending entries back")));
            restored.limits_mut().set_paused(lost.limits().is_paused() && !is_same && !live.limits().is_paused());
            changes.extend(restored.limits().is_paused().then(|| "is paused again".to_owned()));
            changes.extend(policy.is_some().then(|| "gets its policy back".to_owned()));
        } else {
            if 0 < read.len() + unread.len() {
                restored.forget_unread();
                restored.queue_mut().set_replays(None);
            }
            changes.push(format!("returns with {pending} pending entries"));
        }
        let note = (!changes.is_empty()).then(|| format!("the group {name} {}", changes.join(", and ")));
        let problem = (0 < overtaking).then(|| {
            format!("the group {name} has already received {overtaking} entries before older ones with the same ordering key")
        });
        let incarnation = live.map(|live| live.incarnation());
        let replayed = if 0 < replayed.len() { Some(replayed) } else { None };
        let merge = GroupMerge { name, incarnation, policy, read, unread, finished, replayed };
        Ok(GroupPlan { restored, merge, note, problem })
    }
}
