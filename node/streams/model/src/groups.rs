//! Groups and their pending entries.

use millstream_streams::limits::{AUTOCLAIM_SCAN_FACTOR, COUNT_MAX, DELIVERY_COUNT_MAX};
use millstream_streams::*;

use crate::budget::Budget;
use crate::lag::entries_read_after;
use crate::outcome::{Step, invalid};
use crate::policy::{Failure, count_after};
use crate::state::{Corners, Group, Model, Pending, Stream};

pub(crate) fn packed_len(fields: &Fields) -> u64 {
    fields.packed_len() as u64
}

pub(crate) fn one_more(delivery_count: u64) -> u64 {
    if delivery_count == DELIVERY_COUNT_MAX { delivery_count } else { delivery_count + 1 }
}

/// Returns true if a claim must not add an entry to those that it has taken. `taken`: whether each was a suspect.
fn keeps_apart(is_suspect: bool, taken: &[bool]) -> bool {
    taken.iter().any(|other| is_suspect || *other)
}

fn group_not_found(stream: &StreamName, group: &GroupName) -> Refusal {
    Refusal::GroupNotFound { stream: stream.clone(), group: group.clone() }
}

impl Model {
    /// The stream of an XGROUP command, which distinguishes a missing stream from a missing group.
    fn named_stream(&mut self, name: &StreamName) -> Result<&mut Stream, Refusal> {
        self.streams.get_mut(name).ok_or_else(|| Refusal::StreamNotFound { stream: name.clone() })
    }

    /// XGROUP CREATE.
    pub(crate) fn create_group(&mut self, index: u64, command: &CreateGroup) -> Step<GroupCreated> {
        let CreateGroup { stream: name, group, position, create_stream, entries_read, defaults } = command;
        if *create_stream && !self.streams.contains_key(name) {
            self.corners.reach("4.9 MKSTREAM made the stream");
            self.streams.insert(name.clone(), Stream::new(*defaults));
        }
        let next_token = self.tokens;
        let stream = self.named_stream(name)?;
        if stream.groups.contains_key(group) {
            return Err(Refusal::GroupExists { stream: name.clone(), group: group.clone() }.into());
        }
        let is_acked = stream.config.retention.references == References::Acked;
        let is_waiting = is_acked && stream.waits_for_group && stream.groups.is_empty() && !stream.entries.is_empty();
        if *position == GroupPosition::End && is_waiting {
            return Err(invalid().into());
        }
        let (last_id, entries_read) = stream.place(*position, *entries_read);
        stream.groups.insert(group.clone(), Group { last_id, entries_read, next_token, ..Group::default() });
        stream.last_change_index = index;
        Ok(GroupCreated {})
    }

    /// XGROUP SETID.
    pub(crate) fn set_group_position(&mut self, index: u64, command: &SetGroupPosition) -> Step<GroupPositionSet> {
        let SetGroupPosition { stream: name, group: group_name, position, entries_read } = command;
        let stream = self.named_stream(name)?;
        let (last_id, entries_read) = stream.place(*position, *entries_read);
        let group = stream.groups.get_mut(group_name).ok_or_else(|| group_not_found(name, group_name))?;
        let is_unchanged = *position == GroupPosition::After(group.last_delivered_id()) && !last_id.is_zero();
        if is_unchanged && group.has_unread() {
            group.entries_read = entries_read;
            stream.last_change_index = index;
            return Ok(GroupPositionSet {});
        }
        let backwards = last_id < group.last_id;
        let had_rewinds = !std::mem::take(&mut group.rewinds).is_empty();
        if (last_id, entries_read) != (group.last_id, group.entries_read) || group.has_unread() || had_rewinds {
            if !is_unchanged {
                group.forget_unread();
            }
            (group.last_id, group.entries_read) = (last_id, entries_read);
            group.pending.iter_mut().for_each(|pending| pending.replay = None);
            let is_replayed = |it: &&Pending| {
                last_id < it.id
                    && group.policy.is_some()
                    && (it.copy.is_none() || stream.entries.iter().any(|entry| entry.id == it.id))
            };
            for pending in group.by_id().into_iter().rev().filter(is_replayed).cloned().collect::<Vec<_>>() {
                match pending.consumer {
                    Some(_) if pending.key.is_some() => group.find_mut(pending.id).unwrap().replay = Some(false),
                    _ => drop(group.take_without_result(pending.id)),
                }
            }
            stream.last_change_index = index;
        }
        if backwards {
            self.changes.push(Change::GroupMovedBack { stream: name.clone(), group: group_name.clone() });
        }
        self.corners.reach_if(backwards, "4.9 group moved backwards");
        Ok(GroupPositionSet {})
    }

    /// XGROUP DESTROY.
    pub(crate) fn delete_group(&mut self, index: u64, command: &DeleteGroup) -> Step<GroupDeleted> {
        let stream = self.named_stream(&command.stream)?;
        let existed = stream.groups.remove(&command.group).is_some();
        if existed {
            let is_acked = stream.config.retention.references == References::Acked;
            if is_acked && stream.groups.is_empty() {
                stream.waits_for_group = true;
            }
            stream.last_change_index = index;
            self.changes.push(Change::GroupDeleted { stream: command.stream.clone(), group: command.group.clone() });
        }
        Ok(GroupDeleted { existed })
    }

    /// XGROUP CREATECONSUMER.
    pub(crate) fn create_consumer(&mut self, index: u64, command: &CreateConsumer) -> Step<ConsumerCreated> {
        let CreateConsumer { stream: name, group, consumer } = command;
        let now_ms = self.clock_ms;
        let stream = self.named_stream(name)?;
        let group = stream.groups.get_mut(group).ok_or_else(|| group_not_found(name, group))?;
        let created = !group.consumers.contains_key(consumer);
        if created {
            group.see(consumer, now_ms);
            stream.last_change_index = index;
        }
        Ok(ConsumerCreated { created })
    }

    /// XGROUP DELCONSUMER: discards the consumer's pending entries. With a policy, their deliveries fail instead.
    pub(crate) fn delete_consumer(&mut self, index: u64, command: &DeleteConsumer) -> Step<ConsumerDeleted> {
        let DeleteConsumer { stream: name, group, consumer, if_empty } = command;
        let stream = self.named_stream(name)?;
        let group = stream.groups.get_mut(group).ok_or_else(|| group_not_found(name, group))?;
        let own: Vec<Pending> = group.of_consumer(consumer).into_iter().cloned().collect();
        if *if_empty && !own.is_empty() {
            return Ok(ConsumerDeleted { pending: 0 });
        }
        let failure = Failure { mode: NackMode::Fail, reason: "consumer deleted", delay_ms: None, is_loss: true };
        for pending in &own {
            match group.policy {
                Some(_) => group.fail(pending.id, pending.delivery_count, failure),
                None => drop(group.take(pending.id)),
            }
        }
        if group.consumers.remove(consumer).is_some() {
            stream.last_change_index = index;
        }
        let pending = own.len() as u64;
        self.corners.reach_if(pending > 0, "4.9 deleted consumer lost pending entries");
        Ok(ConsumerDeleted { pending })
    }

    /// XREADGROUP.
    pub(crate) fn read_group(&mut self, index: u64, command: &ReadGroup) -> Step<Delivered> {
        let ReadGroup {
            group: group_name,
            consumer,
            streams,
            count,
            no_ack,
            bytes_max,
            total_max,
            claim_min_idle_ms,
            ..
        } = command;
        // An invalid stream refuses the whole command before anything is delivered.
        for GroupRead { stream, .. } in streams {
            if self.group_mut(stream, group_name).is_none() {
                return Err(group_not_found(stream, group_name).into());
            }
        }
        let now_ms = self.clock_ms;
        let count = if *count == 0 { COUNT_MAX as usize } else { *count as usize };
        let mut budget = Budget::new((*total_max).into(), *bytes_max, &mut self.shared);
        let mut deliveries = vec![Delivery::default(); streams.len()];
        let group_of = |read: &GroupRead| &self.streams[&read.stream].groups[group_name];
        let first_history = streams.iter().position(|read| {
            matches!(read.from, GroupReadFrom::PendingAfter(after) if group_of(read).pending.iter().any(|it| after < it.id && it.consumer.as_ref() == Some(consumer)))
        });
        let is_first = |read: &GroupRead| match read.from {
            GroupReadFrom::New => group_of(read).has_suspect_next(*claim_min_idle_ms),
            GroupReadFrom::PendingAfter(after) => {
                let own = group_of(read).pending.iter().filter(|it| it.consumer.as_ref() == Some(consumer));
                let next = own.map(|it| it.id).filter(|id| after < *id).min();
                next.is_some_and(|id| group_of(read).is_suspect_if_repeated(id))
            }
        };
        let mut order: Vec<_> = streams.iter().enumerate().collect();
        order.sort_by_key(|(_, read)| !is_first(read));
        let (unix_ms, mut is_unfinished) = (now_ms.saturating_add_signed(self.offset_ms), false);
        for (position, GroupRead { stream, from }) in order {
            let has_others =
                first_history.is_some() || command.is_continuation || deliveries.iter().any(|it| !it.ids.is_empty());
            let stream = self.streams.get_mut(stream).unwrap();
            stream.last_change_index = index;
            // The group is removed from the stream during the read, so that both can be borrowed.
            let mut group = stream.groups.remove(group_name).unwrap();
            group.see(consumer, now_ms);
            let mut reader = Reader {
                stream,
                group: &mut group,
                consumer,
                now_ms,
                unix_ms,
                has_expired: false,
                budget: &mut budget,
                corners: &mut self.corners,
            };
            let delivery = match from {
                GroupReadFrom::New if reader.group.paused => {
                    reader.corners.reach("policy: a paused group was read");
                    Delivery::default()
                }
                GroupReadFrom::New if deliveries.iter().any(|it| it.is_suspect) => Delivery::default(),
                GroupReadFrom::New if reader.group.policy.is_some() => {
                    reader.deliver_by_policy(count, *claim_min_idle_ms, *no_ack, has_others)
                }
                GroupReadFrom::PendingAfter(after) => {
                    let has_new = streams.iter().any(|it| it.from == GroupReadFrom::New);
                    let follows_others = first_history.is_some_and(|first| first < position);
                    reader.repeat(*after, count, command.is_continuation && !has_new, follows_others)
                }
                GroupReadFrom::New => {
                    let mut delivery = Delivery::default();
                    if let Some(min_idle_ms) = claim_min_idle_ms {
                        reader.claim(*min_idle_ms, count, &mut delivery);
                    }
                    reader.deliver(count, *no_ack, &mut delivery);
                    delivery
                }
            };
            is_unfinished |= reader.has_expired && delivery.ids.is_empty();
            self.tokens = self.tokens.max(group.next_token);
            stream.groups.insert(group_name.clone(), group);
            deliveries[position] = delivery;
        }
        Ok(Delivered { streams: deliveries, more: budget.cut || is_unfinished })
    }

    /// XACK.
    pub(crate) fn ack(&mut self, index: u64, command: &Ack) -> Step<Acked> {
        let Ack { stream, group, ids } = command;
        let Some(stream) = self.streams.get_mut(stream) else { return Ok(Acked { acknowledged: 0 }) };
        let Some(group) = stream.groups.get_mut(group) else { return Ok(Acked { acknowledged: 0 }) };
        let mut acknowledged = 0;
        for id in ids {
            if let Some(pending) = group.take(*id) {
                self.corners.reach_if(pending.consumer.is_none(), "4.12 acknowledged one that was given back");
                acknowledged += u64::from(pending.replay.is_none());
                stream.last_change_index = index;
            }
        }
        Ok(Acked { acknowledged })
    }

    /// XACKDEL.
    pub(crate) fn ack_and_delete(&mut self, index: u64, command: &AckAndDelete) -> Step<AckedAndDeleted> {
        let AckAndDelete { stream, group: group_name, ids, references } = command;
        let nothing = AckedAndDeleted { results: vec![Removal::NotFound; ids.len()] };
        let Some(stream) = self.streams.get_mut(stream) else { return Ok(nothing) };
        if !stream.groups.contains_key(group_name) {
            return Ok(nothing);
        }
        let mut results = Vec::new();
        for id in ids {
            let ended = stream.groups.get_mut(group_name).unwrap().take(*id);
            if ended.is_some() {
                stream.last_change_index = index;
            }
            if ended.is_none_or(|pending| pending.replay.is_some()) {
                results.push(Removal::NotFound);
                continue;
            }
            let dangling = !stream.is_live(*id);
            let result = match stream.delete(*id, *references, &mut self.corners).0 {
                Removal::Referenced => {
                    self.corners.reach_if(!dangling, "4.13 acknowledged, and referenced elsewhere");
                    self.corners.reach_if(dangling, "4.13 dangling, and referenced elsewhere");
                    Removal::Referenced
                }
                // "Also if the entry was dangling."
                Removal::NotFound | Removal::Deleted => {
                    self.corners.reach_if(dangling, "4.13 acknowledged a dangling one");
                    Removal::Deleted
                }
            };
            results.push(result);
        }
        Ok(AckedAndDeleted { results })
    }

    /// XNACK.
    pub(crate) fn nack(&mut self, index: u64, command: &Nack) -> Step<Nacked> {
        let Nack { stream: name, group: group_name, ids, mode, delivery_count, force, skip_released, .. } = command;
        let missing = || group_not_found(name, group_name);
        let stream = self.streams.get_mut(name).ok_or_else(missing)?;
        let mut group = stream.groups.remove(group_name).ok_or_else(missing)?;
        let mut released = 0;
        for id in ids {
            let is_released = group.pending.iter().any(|pending| pending.id == *id && pending.consumer.is_none());
            if is_released && *skip_released {
                self.corners.reach("4.14 passed over what was given back");
                continue;
            }
            if group.ignores(command, *id) {
                self.corners.reach("policy: a release may have been late");
                continue;
            }
            let count = match group.find(*id) {
                Some(pending) => {
                    self.corners.reach_if(pending.consumer.is_none(), "4.14 given back again");
                    self.corners.reach_if(!stream.is_live(*id), "4.14 gave back a dangling one");
                    pending.delivery_count
                }
                None if *force && stream.is_live(*id) && !group.is_ordered() && !group.waiting.contains_key(id) => {
                    self.corners.reach("4.14 FORCE");
                    self.corners.reach_if(*id > group.last_id, "4.14 FORCE beyond the group's position");
                    0
                }
                None => continue,
            };
            let failure = Failure { mode: *mode, reason: "released", delay_ms: None, is_loss: false };
            group.fail(*id, delivery_count.unwrap_or(count_after(*mode, count)), failure);
            released += 1;
        }
        stream.groups.insert(group_name.clone(), group);
        if released > 0 {
            stream.last_change_index = index;
            self.changes.push(Change::Released { stream: name.clone(), group: group_name.clone(), entries: released });
        }
        Ok(Nacked { released })
    }

    /// XCLAIM.
    pub(crate) fn claim(&mut self, index: u64, command: &Claim) -> Step<Claimed> {
        let Claim {
            stream: name,
            group: group_name,
            consumer,
            min_idle_ms,
            ids,
            delivery_time,
            delivery_count,
            force,
            ids_only,
            last_id,
            is_continuation,
        } = command;
        let is_continuation = *is_continuation;
        if let Ok(group) = self.group(name, group_name)
            && !is_continuation
            && group.refuses_claim(
                ids.iter().filter_map(|id| group.find(*id)),
                *min_idle_ms,
                ids_only.then_some(consumer),
            )
        {
            return Err(Refusal::GroupPaused { stream: name.clone(), group: group_name.clone() }.into());
        }
        let now_ms = self.clock_ms;
        let missing = || group_not_found(name, group_name);
        let stream = self.streams.get_mut(name).ok_or_else(missing)?;
        let mut group = stream.groups.remove(group_name).ok_or_else(missing)?;
        stream.last_change_index = index;

        self.corners.reach_if(last_id.is_some_and(|id| id > group.last_id), "4.16 LASTID moved the group");
        if Some(group.last_id) < *last_id {
            group.lists = None;
            group
                .pending
                .iter_mut()
                .filter(|it| group.last_id < it.id && Some(it.id) <= *last_id)
                .for_each(|pending| pending.replay = None);
        }
        group.last_id = group.last_id.max(last_id.unwrap_or_default());
        // As in XCLAIM, a delivery time in the future or before 1970 is replaced by the current time.
        let delivered_ms = match *delivery_time {
            DeliveryTime::Now => now_ms,
            DeliveryTime::IdleMs(idle_ms) => now_ms.checked_sub(idle_ms).unwrap_or(now_ms),
            DeliveryTime::UnixMs(unix_ms) => unix_ms.saturating_sub_signed(self.offset_ms).min(now_ms),
        };
        group.see(consumer, now_ms);

        let mut budget = Budget::new(0, 0, &mut self.shared);
        let mut claimed = Vec::new();
        let mut suspects = Vec::new();
        for id in ids {
            let Some(fields) = group.fields(stream, *id) else {
                self.corners.reach_if(group.find(*id).is_some(), "4.16 dropped a dangling one");
                group.discard(*id, &mut self.corners);
                continue;
            };
            let before = match group.find(*id) {
                Some(pending) => {
                    let idle_ms = now_ms - pending.delivered_ms;
                    if pending.consumer.is_some() && idle_ms < *min_idle_ms {
                        self.corners.reach("4.16 not idle for long enough");
                        continue;
                    }
                    self.corners
                        .reach_if(pending.consumer.is_some() && idle_ms == *min_idle_ms, "4.16 just idle enough");
                    self.corners.reach_if(pending.consumer.is_none(), "4.16 claimed one that was given back");
                    pending.delivery_count
                }
                None if *force && !group.waiting.contains_key(id) => {
                    self.corners.reach("4.16 FORCE");
                    self.corners.reach_if(*id > group.last_id, "4.16 FORCE beyond the group's position");
                    1
                }
                None => continue,
            };
            let is_own = group.find(*id).is_some_and(|it| it.consumer.as_ref() == Some(consumer));
            let same_delivery = group
                .find(*id)
                .filter(|_| is_own && *min_idle_ms == 0 && !ids_only)
                .filter(|it| it.is_just_claimed(now_ms));
            let counts = if *ids_only { group.policy.is_some() && !is_own } else { same_delivery.is_none() };
            let delivered_ms = same_delivery.map_or(delivered_ms, |it| it.delivered_ms);
            let is_loss = counts && (!is_own || 0 < *min_idle_ms);
            let is_suspect = if is_loss { group.is_suspect_if_claimed(*id) } else { group.is_suspect(*id) };
            let is_suspect = is_suspect || is_own && delivery_count.is_none() && group.is_suspect_if_repeated(*id);
            let is_suspect = is_suspect && counts;
            if keeps_apart(is_suspect, &suspects) || is_continuation && is_suspect {
                if is_own && *min_idle_ms == 0 {
                    group.put(*id, Some(consumer), delivered_ms, before);
                }
                continue;
            }
            if !group.may_claim(*id, consumer, counts, &mut self.corners) {
                continue;
            }
            // Without payloads, entries count as 0 bytes.
            if !ids_only && !budget.admit(packed_len(&fields)) {
                self.corners.reach("4.16 stopped by size");
                break;
            }
            suspects.push(is_suspect);
            if is_loss {
                group.lose_to_claim(*id, Some(consumer));
            }
            let by_claim = if counts { one_more(before) } else { before };
            group.put(*id, Some(consumer), delivered_ms, delivery_count.unwrap_or(by_claim));
            group.activate(consumer, now_ms);
            claimed.push(*id);
        }
        stream.groups.insert(group_name.clone(), group);
        let is_suspect = suspects.contains(&true);
        Ok(Claimed { ids: claimed, more: budget.cut, is_suspect })
    }

    /// XAUTOCLAIM.
    pub(crate) fn auto_claim(&mut self, index: u64, command: &AutoClaim) -> Step<AutoClaimed> {
        let AutoClaim { stream: name, group: group_name, consumer, min_idle_ms, start, count, ids_only } = command;
        let now_ms = self.clock_ms;
        let missing = || group_not_found(name, group_name);
        let stream = self.streams.get_mut(name).ok_or_else(missing)?;
        let mut group = stream.groups.remove(group_name).ok_or_else(missing)?;
        stream.last_change_index = index;
        group.see(consumer, now_ms);

        let walk: Vec<Pending> = group.by_id().into_iter().filter(|pending| pending.id >= *start).cloned().collect();
        let mut budget = Budget::new(0, 0, &mut self.shared);
        let (mut left, mut found) = (*count, Vec::new());
        let mut reply = AutoClaimed { cursor: EntryId::MIN, ids: Vec::new(), deleted: Vec::new() };
        for (looked_at, pending) in walk.into_iter().enumerate() {
            if left == 0 || looked_at == AUTOCLAIM_SCAN_FACTOR * *count as usize {
                self.corners.reach_if(left > 0, "4.17 looked at ten times the count");
                reply.cursor = pending.id;
                break;
            }
            if group.is_waiting(pending.id) {
                continue;
            }
            let Some(fields) = group.fields(stream, pending.id) else {
                reply.deleted.push(pending.id);
                left -= 1;
                continue;
            };
            let idle_ms = now_ms - pending.delivered_ms;
            if pending.consumer.is_some() && idle_ms < *min_idle_ms {
                continue;
            }
            // Without payloads, entries count as 0 bytes.
            if !ids_only && !budget.admit(packed_len(&fields)) {
                self.corners.reach("4.17 stopped by size");
                reply.cursor = pending.id;
                break;
            }
            self.corners.reach_if(pending.consumer.is_none(), "4.17 claimed one that was given back");
            found.push(pending);
            left -= 1;
        }
        for id in &reply.deleted {
            group.discard(*id, &mut self.corners);
        }
        let mut suspects = Vec::new();
        for pending in found {
            let counts = !ids_only || group.policy.is_some() && pending.consumer.as_ref() != Some(consumer);
            let is_suspect = counts && group.is_suspect_if_claimed(pending.id);
            if keeps_apart(is_suspect, &suspects) {
                reply.cursor = pending.id;
                break;
            }
            if group.may_claim(pending.id, consumer, counts, &mut self.corners) {
                suspects.push(is_suspect);
                if counts {
                    group.lose_to_claim(pending.id, Some(consumer));
                }
                let delivery_count = if counts { one_more(pending.delivery_count) } else { pending.delivery_count };
                group.put(pending.id, Some(consumer), now_ms, delivery_count);
                group.activate(consumer, now_ms);
                reply.ids.push(pending.id);
            }
        }
        self.corners.reach_if(!reply.cursor.is_zero(), "4.17 stopped before the end");
        self.corners.reach_if(!reply.deleted.is_empty(), "4.17 dropped a dangling one");
        stream.groups.insert(group_name.clone(), group);
        Ok(reply)
    }
}

impl Stream {
    /// The position of a group, and how many entries it counts as read.
    fn place(&self, position: GroupPosition, entries_read: Option<u64>) -> (EntryId, Option<u64>) {
        let last_id = match position {
            GroupPosition::After(id) => id,
            GroupPosition::End => self.last_id,
        };
        (last_id, entries_read.map(|read| read.min(self.entries_added)))
    }
}

/// The read of one stream by a group.
pub(crate) struct Reader<'a, 'b> {
    pub(crate) stream: &'a Stream,
    pub(crate) group: &'a mut Group,
    pub(crate) consumer: &'a ConsumerName,
    pub(crate) now_ms: u64,
    pub(crate) unix_ms: u64,
    /// A waiting entry has expired, so a read without a delivery must be repeated.
    pub(crate) has_expired: bool,
    pub(crate) budget: &'a mut Budget<'b>,
    pub(crate) corners: &'a mut Corners,
}

impl Reader<'_, '_> {
    /// "Any other ID (history)".
    fn repeat(&mut self, after: EntryId, count: usize, is_continuation: bool, follows_others: bool) -> Delivery {
        let own = |pending: &&Pending| pending.consumer.as_ref() == Some(self.consumer) && pending.id > after;
        let own: Vec<Pending> = self.group.by_id().into_iter().filter(own).cloned().collect();
        let mut delivery = Delivery::default();
        let (mut live, mut deleted, mut exhausted) = (Vec::new(), Vec::new(), Vec::new());
        let counted: Vec<_> =
            own.iter().map(|pending| !self.group.paused && self.group.counts_repetition(pending)).collect();
        for (pending, counts) in own.into_iter().zip(counted) {
            if delivery.ids.len() == count || self.budget.cut || delivery.is_suspect {
                break;
            }
            self.corners.reach_if(!counts, "policy: a repeated read did not count");
            if counts && self.group.is_exhausted(pending.delivery_count) {
                exhausted.push(pending.id);
                continue;
            }
            let fields = self.group.fields(self.stream, pending.id);
            let is_suspect = counts && fields.is_some() && self.group.is_suspect_if_repeated(pending.id);
            if is_suspect && (is_continuation || !delivery.ids.is_empty()) {
                break;
            }
            if !self.budget.admit(fields.as_ref().map_or(0, packed_len)) {
                self.corners.reach("4.11 history stopped by size or total");
                break;
            }
            delivery.ids.push(pending.id);
            if is_suspect {
                delivery.is_suspect = true;
            }
            self.corners.reach_if(fields.is_none(), "4.11 history of a dangling one");
            if fields.is_none() && counts && self.group.policy.is_some() {
                deleted.push(pending.id);
            }
            let is_spared = follows_others && self.group.is_exhausted(pending.delivery_count.saturating_add(1));
            live.extend(fields.and((counts && !is_spared).then_some(pending)));
        }
        deleted.into_iter().for_each(|id| self.group.discard(id, self.corners));
        exhausted.into_iter().for_each(|id| _ = self.group.give_up_if_exhausted(id, self.corners));
        for pending in live {
            self.group.put(pending.id, Some(self.consumer), self.now_ms, one_more(pending.delivery_count));
        }
        delivery
    }

    /// "CLAIM min-idle".
    fn claim(&mut self, min_idle_ms: u64, count: usize, delivery: &mut Delivery) {
        // Entries that are moved to the end during the scan are not examined.
        let walk = self.group.pending.clone();
        for pending in walk {
            let idle_ms = self.now_ms - pending.delivered_ms;
            if delivery.ids.len() == count || (pending.consumer.is_some() && idle_ms < min_idle_ms) {
                break;
            }
            let Some(entry) = self.stream.entry(pending.id) else {
                self.corners.reach("4.11 CLAIM passed over a dangling one");
                continue;
            };
            if !self.budget.admit(packed_len(&entry.fields)) {
                self.corners.reach("4.11 CLAIM stopped by size or total");
                break;
            }
            self.corners.reach("4.11 CLAIM");
            self.corners.reach_if(pending.consumer.is_none(), "4.11 CLAIM took one that was given back");
            self.corners.reach_if(
                pending.consumer.is_some() && idle_ms == min_idle_ms && min_idle_ms > 0,
                "4.11 CLAIM: just idle enough",
            );
            delivery.ids.push(pending.id);
            delivery.claimed.push(Redelivery { idle_ms, delivery_count: pending.delivery_count });
            self.group.put(pending.id, Some(self.consumer), self.now_ms, one_more(pending.delivery_count));
            self.group.activate(self.consumer, self.now_ms);
        }
    }

    /// "`>` (new messages)".
    fn deliver(&mut self, count: usize, no_ack: bool, delivery: &mut Delivery) {
        self.group.rebuild_lists(self.stream, self.corners);
        // What a removed policy has left comes first.
        while delivery.ids.len() < count {
            self.group.read_lists(self.stream, self.corners);
            let Some(entry) = self.group.waiting.keys().next().map(|id| self.stream.entry(*id)) else { break };
            if !entry.map_or(!self.budget.cut, |entry| self.budget.admit(packed_len(&entry.fields))) {
                return;
            }
            self.corners.reach("unread: delivered after the removal of the policy");
            self.group.waiting.pop_first();
            delivery.ids.extend(entry.map(|entry| entry.id));
            if let Some(entry) = entry.filter(|_| !no_ack) {
                self.group.put(entry.id, Some(self.consumer), self.now_ms, 1);
                self.group.activate(self.consumer, self.now_ms);
            }
        }
        if delivery.ids.len() < count {
            self.group.forget_finished_rewinds();
        }
        for entry in &self.stream.entries {
            if entry.id <= self.group.last_id {
                continue;
            }
            if delivery.ids.len() == count {
                break;
            }
            if !self.budget.admit(packed_len(&entry.fields)) {
                self.corners.reach("4.11 new entries stopped by size or total");
                break;
            }
            self.corners.reach_if(delivery.ids.contains(&entry.id), "4.11 returned twice, as claimed and as new");
            self.group.entries_read = entries_read_after(self.stream, self.group, entry.id);
            self.group.last_id = entry.id;
            delivery.ids.push(entry.id);
            if no_ack {
                self.corners.reach_if(self.group.find(entry.id).is_some(), "4.11 NOACK left one pending");
                continue;
            }
            let was_pending = self.group.find(entry.id).is_some();
            self.corners.reach_if(was_pending, "4.11 new to the group, but pending");
            self.group.put(entry.id, Some(self.consumer), self.now_ms, 1);
            self.group.activate(self.consumer, self.now_ms);
        }
    }
}
