//! Groups and their pending entries.

use millstream_streams::limits::{AUTOCLAIM_SCAN_FACTOR, COUNT_MAX, DELIVERY_COUNT_MAX};
use millstream_streams::*;

use crate::budget::Budget;
use crate::lag::entries_read_after;
use crate::outcome::Step;
use crate::state::{Corners, Group, Model, Pending, Stream};

fn packed_len(entry: &Entry) -> u64 {
    entry.fields.packed_len() as u64
}

fn one_more(delivery_count: u64) -> u64 {
    if delivery_count == DELIVERY_COUNT_MAX { delivery_count } else { delivery_count + 1 }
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
        let stream = self.named_stream(name)?;
        if stream.groups.contains_key(group) {
            return Err(Refusal::GroupExists { stream: name.clone(), group: group.clone() }.into());
        }
        let (last_id, entries_read) = stream.place(*position, *entries_read);
        stream.groups.insert(group.clone(), Group { last_id, entries_read, ..Group::default() });
        stream.last_change_index = index;
        Ok(GroupCreated {})
    }

    /// XGROUP SETID.
    pub(crate) fn set_group_position(&mut self, index: u64, command: &SetGroupPosition) -> Step<GroupPositionSet> {
        let SetGroupPosition { stream: name, group: group_name, position, entries_read } = command;
        let stream = self.named_stream(name)?;
        let (last_id, entries_read) = stream.place(*position, *entries_read);
        let group = stream.groups.get_mut(group_name).ok_or_else(|| group_not_found(name, group_name))?;
        let backwards = last_id < group.last_id;
        if (last_id, entries_read) != (group.last_id, group.entries_read) {
            (group.last_id, group.entries_read) = (last_id, entries_read);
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

    /// XGROUP DELCONSUMER: discards the consumer's pending entries.
    pub(crate) fn delete_consumer(&mut self, index: u64, command: &DeleteConsumer) -> Step<ConsumerDeleted> {
        let DeleteConsumer { stream: name, group, consumer } = command;
        let stream = self.named_stream(name)?;
        let group = stream.groups.get_mut(group).ok_or_else(|| group_not_found(name, group))?;
        let before = group.pending.len();
        if group.consumers.remove(consumer).is_some() {
            group.pending.retain(|pending| pending.consumer.as_ref() != Some(consumer));
            stream.last_change_index = index;
        }
        let pending = (before - group.pending.len()) as u64;
        self.corners.reach_if(pending > 0, "4.9 deleted consumer lost pending entries");
        Ok(ConsumerDeleted { pending })
    }

    /// XREADGROUP.
    pub(crate) fn read_group(&mut self, index: u64, command: &ReadGroup) -> Step<Delivered> {
        let ReadGroup { group: group_name, consumer, streams, count, no_ack, bytes_max, total_max, claim_min_idle_ms } =
            command;
        // An invalid stream refuses the whole command before anything is delivered.
        for GroupRead { stream, .. } in streams {
            if self.group_mut(stream, group_name).is_none() {
                return Err(group_not_found(stream, group_name).into());
            }
        }
        let now_ms = self.clock_ms;
        let count = if *count == 0 { COUNT_MAX as usize } else { *count as usize };
        let mut budget = Budget::new((*total_max).into(), *bytes_max, &mut self.shared);
        let mut deliveries = Vec::new();
        for GroupRead { stream, from } in streams {
            let stream = self.streams.get_mut(stream).unwrap();
            stream.last_change_index = index;
            // The group is removed from the stream during the read, so that both can be borrowed.
            let mut group = stream.groups.remove(group_name).unwrap();
            group.see(consumer, now_ms);
            let mut reader =
                Reader { stream, group: &mut group, consumer, now_ms, budget: &mut budget, corners: &mut self.corners };
            let delivery = match from {
                GroupReadFrom::PendingAfter(after) => reader.repeat(*after, count),
                GroupReadFrom::New => {
                    let mut delivery = Delivery::default();
                    if let Some(min_idle_ms) = claim_min_idle_ms {
                        reader.claim(*min_idle_ms, count, &mut delivery);
                    }
                    reader.deliver(count, *no_ack, &mut delivery);
                    delivery
                }
            };
            stream.groups.insert(group_name.clone(), group);
            deliveries.push(delivery);
        }
        Ok(Delivered { streams: deliveries, more: budget.cut })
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
                acknowledged += 1;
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
            let acknowledged = stream.groups.get_mut(group_name).unwrap().take(*id).is_some();
            if !acknowledged {
                results.push(Removal::NotFound);
                continue;
            }
            stream.last_change_index = index;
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
        let Nack { stream: name, group: group_name, ids, mode, delivery_count, force, skip_released } = command;
        let missing = || group_not_found(name, group_name);
        let stream = self.streams.get_mut(name).ok_or_else(missing)?;
        let mut group = stream.groups.remove(group_name).ok_or_else(missing)?;
        let mut released = 0;
        for id in ids {
            let is_released = group.pending.iter().any(|pending| pending.id == *id && pending.consumer.is_none());
            if is_released && *skip_released == Some(true) {
                self.corners.reach("4.14 passed over what was given back");
                continue;
            }
            let count = match group.take(*id) {
                Some(pending) => {
                    self.corners.reach_if(pending.consumer.is_none(), "4.14 given back again");
                    self.corners.reach_if(!stream.is_live(*id), "4.14 gave back a dangling one");
                    pending.delivery_count
                }
                None if *force && stream.is_live(*id) => {
                    self.corners.reach("4.14 FORCE");
                    self.corners.reach_if(*id > group.last_id, "4.14 FORCE beyond the group's position");
                    0
                }
                None => continue,
            };
            let by_mode = match mode {
                NackMode::Silent => count.saturating_sub(1),
                NackMode::Fail => count,
                NackMode::Fatal => DELIVERY_COUNT_MAX,
            };
            let delivery_count = delivery_count.unwrap_or(by_mode);
            group.put(Pending { id: *id, consumer: None, delivered_ms: 0, delivery_count });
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
        } = command;
        let now_ms = self.clock_ms;
        let missing = || group_not_found(name, group_name);
        let stream = self.streams.get_mut(name).ok_or_else(missing)?;
        let mut group = stream.groups.remove(group_name).ok_or_else(missing)?;
        stream.last_change_index = index;

        self.corners.reach_if(last_id.is_some_and(|id| id > group.last_id), "4.16 LASTID moved the group");
        group.last_id = group.last_id.max(last_id.unwrap_or_default());
        // As in XCLAIM, a delivery time in the future or before 1970 is replaced by the current time.
        let delivered_ms = match *delivery_time {
            DeliveryTime::Now => now_ms,
            DeliveryTime::IdleMs(idle_ms) => now_ms.checked_sub(idle_ms).unwrap_or(now_ms),
            DeliveryTime::UnixMs(unix_ms) => unix_ms.min(now_ms),
        };
        group.see(consumer, now_ms);

        let mut budget = Budget::new(0, 0, &mut self.shared);
        let mut claimed = Vec::new();
        for id in ids {
            let Some(entry) = stream.entry(*id) else {
                let dropped = group.take(*id).is_some();
                self.corners.reach_if(dropped, "4.16 dropped a dangling one");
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
                None if *force => {
                    self.corners.reach("4.16 FORCE");
                    self.corners.reach_if(*id > group.last_id, "4.16 FORCE beyond the group's position");
                    1
                }
                None => continue,
            };
            // Without payloads, entries count as 0 bytes.
            if !ids_only && !budget.admit(packed_len(entry)) {
                self.corners.reach("4.16 stopped by size");
                break;
            }
            let by_claim = if *ids_only { before } else { one_more(before) };
            group.take(*id);
            group.put(Pending {
                id: *id,
                consumer: Some(consumer.clone()),
                delivered_ms,
                delivery_count: delivery_count.unwrap_or(by_claim),
            });
            group.activate(consumer, now_ms);
            claimed.push(*id);
        }
        stream.groups.insert(group_name.clone(), group);
        Ok(Claimed { ids: claimed, more: budget.cut })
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
        let mut left = *count;
        let mut reply = AutoClaimed { cursor: EntryId::MIN, ids: Vec::new(), deleted: Vec::new() };
        for (looked_at, pending) in walk.into_iter().enumerate() {
            if left == 0 || looked_at == AUTOCLAIM_SCAN_FACTOR * *count as usize {
                self.corners.reach_if(left > 0, "4.17 looked at ten times the count");
                reply.cursor = pending.id;
                break;
            }
            let Some(entry) = stream.entry(pending.id) else {
                group.take(pending.id);
                reply.deleted.push(pending.id);
                left -= 1;
                continue;
            };
            let idle_ms = now_ms - pending.delivered_ms;
            if pending.consumer.is_some() && idle_ms < *min_idle_ms {
                continue;
            }
            // Without payloads, entries count as 0 bytes.
            if !ids_only && !budget.admit(packed_len(entry)) {
                self.corners.reach("4.17 stopped by size");
                reply.cursor = pending.id;
                break;
            }
            self.corners.reach_if(pending.consumer.is_none(), "4.17 claimed one that was given back");
            group.take(pending.id);
            let delivery_count = if *ids_only { pending.delivery_count } else { one_more(pending.delivery_count) };
            group.put(Pending {
                id: pending.id,
                consumer: Some(consumer.clone()),
                delivered_ms: now_ms,
                delivery_count,
            });
            group.activate(consumer, now_ms);
            reply.ids.push(pending.id);
            left -= 1;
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
struct Reader<'a, 'b> {
    stream: &'a Stream,
    group: &'a mut Group,
    consumer: &'a ConsumerName,
    now_ms: u64,
    budget: &'a mut Budget<'b>,
    corners: &'a mut Corners,
}

impl Reader<'_, '_> {
    /// "Any other ID (history)".
    fn repeat(&mut self, after: EntryId, count: usize) -> Delivery {
        let own = |pending: &&Pending| pending.consumer.as_ref() == Some(self.consumer) && pending.id > after;
        let own: Vec<Pending> = self.group.by_id().into_iter().filter(own).cloned().collect();
        let mut delivery = Delivery::default();
        for pending in own.into_iter().take(count) {
            let entry = self.stream.entry(pending.id);
            if !self.budget.admit(entry.map_or(0, packed_len)) {
                self.corners.reach("4.11 history stopped by size or total");
                break;
            }
            delivery.ids.push(pending.id);
            if entry.is_none() {
                self.corners.reach("4.11 history of a dangling one");
                continue;
            }
            self.group.take(pending.id);
            self.group.put(Pending {
                delivered_ms: self.now_ms,
                delivery_count: one_more(pending.delivery_count),
                ..pending
            });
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
            if !self.budget.admit(packed_len(entry)) {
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
            self.group.take(pending.id);
            self.group.put(Pending {
                id: pending.id,
                consumer: Some(self.consumer.clone()),
                delivered_ms: self.now_ms,
                delivery_count: one_more(pending.delivery_count),
            });
            self.group.activate(self.consumer, self.now_ms);
        }
    }

    /// "`>` (new messages)".
    fn deliver(&mut self, count: usize, no_ack: bool, delivery: &mut Delivery) {
        for entry in &self.stream.entries {
            if entry.id <= self.group.last_id {
                continue;
            }
            if delivery.ids.len() == count {
                break;
            }
            if !self.budget.admit(packed_len(entry)) {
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
            let was_pending = self.group.take(entry.id).is_some();
            self.corners.reach_if(was_pending, "4.11 new to the group, but pending");
            self.group.put(Pending {
                id: entry.id,
                consumer: Some(self.consumer.clone()),
                delivered_ms: self.now_ms,
                delivery_count: 1,
            });
            self.group.activate(self.consumer, self.now_ms);
        }
    }
}
