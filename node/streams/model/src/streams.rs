//! Commands that change a stream, its entries and its settings.

use millstream_streams::limits::ENTRIES_ADDED_MAX;
use millstream_streams::*;

use crate::flow::passes;
use crate::idempotency::{expire, is_expired, key_of};
use crate::lag::entries_read_after;
use crate::outcome::{Step, Stop, invalid};
use crate::state::{Corners, Key, Model, Pending, Stream, Wait};
use crate::{capacity, trimming};

impl Model {
    /// XADD. A full stream accepts a duplicate, and an append whose own trim makes room.
    pub(crate) fn append(&mut self, index: u64, command: &Append, observed: Option<&Outcome>) -> Step<Appended> {
        let Some(refusal) = self.streams.get(&command.stream).and_then(|stream| stream.refusal(&command.stream)) else {
            return self.append_unchecked(index, command, observed);
        };
        let is_unfinished = matches!(refusal, Refusal::StreamFull { limit: CapacityLimit::Unfinished, .. });
        let trim = command.trim.map(|trim| if is_unfinished { trim } else { trim.in_single_entries() });
        let command = &Append { trim, ..command.clone() };
        if self.ignores_capacity {
            return self.append_unchecked(index, command, observed);
        }
        let mut after = self.clone();
        // A compacted stream refuses the trim, whichever limit it has reached.
        let is_compacted = self.streams[&command.stream].cleaner.is_some();
        let trim = if is_unfinished && !is_compacted { None } else { trim };
        let appended = after.append_unchecked(index, &Append { trim, ..command.clone() }, observed)?;
        if !appended.duplicate && appended.trimmed == 0 {
            return Err(refusal.into());
        }
        *self = after;
        Ok(appended)
    }

    pub(crate) fn append_unchecked(
        &mut self,
        index: u64,
        command: &Append,
        observed: Option<&Outcome>,
    ) -> Step<Appended> {
        let Append { stream: name, id, fields, no_create, trim, idempotency, defaults, if_key_last_id } = command;
        let now_ms = self.unix_ms();
        let new = Stream::new(*defaults);
        let stream = match self.streams.get(name) {
            Some(stream) => stream,
            None if *no_create => return Err(Refusal::StreamNotFound { stream: name.clone() }.into()),
            None => &new,
        };

        let keyed = idempotency.as_ref().map(|idempotency| (&idempotency.producer, key_of(idempotency, fields)));
        let found = keyed.as_ref().and_then(|(producer, key)| stream.producers.find(producer, key));
        self.corners.reach_if(found.is_some_and(|id| is_expired(stream, id, now_ms)), "4.2 hit on an expired key");
        if let Some(id) = found.filter(|id| !is_expired(stream, *id, now_ms)) {
            self.corners.reach("4.2 hit");
            self.corners.reach_if(!stream.is_live(id), "4.2 hit, the entry is gone");
            self.corners.reach_if(stream.last_id == EntryId::MAX, "4.2 hit on an exhausted stream");
            let stream = self.streams.get_mut(name).unwrap();
            expire(stream, now_ms);
            stream.producers.duplicates += 1;
            stream.last_change_index = index;
            return Ok(Appended { id, trimmed: 0, duplicate: true });
        }

        if trim.is_some() && stream.cleaner.is_some() {
            return Err(invalid().into());
        }
        if let Some(expected) = *if_key_last_id {
            stream.check_key_last_id(name, fields, expected)?;
            self.corners.reach_if(!expected.is_zero(), "key: a condition on an id held");
        }
        let id = choose_id(stream.last_id, *id, now_ms, &mut self.corners)?;
        if stream.config.retention.max_age_ms.is_some_and(|age_ms| age_ms < now_ms.saturating_sub(id.ms)) {
            self.corners.reach("retention: an id beyond the age was refused");
            return Err(invalid().into());
        }

        let stream = self.streams.entry(name.clone()).or_insert(new);
        let previous = stream.entries.last().map_or(EntryId::MIN, |entry| entry.id);
        stream.entries.push(Entry { id, fields: fields.clone() });
        stream.entries_added = (stream.entries_added + 1).min(ENTRIES_ADDED_MAX);
        stream.last_id = id;
        stream.last_change_index = index;
        let mut groups = std::mem::take(&mut stream.groups);
        for group in groups.values_mut().filter(|it| !it.paused && !it.consumers.is_empty()) {
            if (previous..id).contains(&group.last_id) && group.policy.as_ref().is_some_and(|it| !passes(it, fields)) {
                self.corners.reach("policy: an idle group skipped a new entry");
                (group.entries_read, group.last_id) = (entries_read_after(stream, group, id), id);
                *group.counters.filtered.get_or_insert(0) += 1;
            }
        }
        stream.groups = groups;
        if let Some((producer, key)) = keyed {
            self.corners.reach_if(matches!(key, Key::Content(_)), "4.2 key from the content");
            let expired = expire(stream, now_ms);
            self.corners.reach_if(expired > 0, "4.2 keys expired on append");
            stream.producers.add(producer, key, id, stream.config.idempotency_keys_max, &mut self.corners);
        }
        let trimmed = match trim {
            Some(policy) => {
                let observed = match observed {
                    Some(Ok(Reply::Appended(appended))) => Some(appended.trimmed),
                    _ => None,
                };
                trimming::trim(stream, policy, observed, &mut self.corners)?
            }
            None => 0,
        };
        self.corners.reach_if(!stream.is_live(id), "4.1 the new entry itself was trimmed");
        self.changes.push(Change::Appended { stream: name.clone(), entries: 1 });
        Ok(Appended { id, trimmed, duplicate: false })
    }

    /// XDEL and XDELEX.
    pub(crate) fn delete_entries(&mut self, index: u64, command: &DeleteEntries) -> Step<EntriesDeleted> {
        let DeleteEntries { stream, ids, references } = command;
        let mut dead =
            self.delete_letters(index, stream, |id, _| *references == References::Delete && ids.contains(&id));
        let Some(stream) = self.streams.get_mut(stream) else {
            return Ok(EntriesDeleted { results: vec![Removal::NotFound; ids.len()] });
        };
        let mut results = Vec::new();
        for id in ids {
            let is_kept =
                stream.groups.values().any(|group| group.pending.iter().any(|it| it.id == *id && it.copy.is_some()));
            let (mut result, changed) = stream.delete(*id, *references, &mut self.corners);
            if is_kept && *references == References::Delete {
                stream.max_deleted_id = stream.max_deleted_id.max(stream.last_id.min(*id));
                result = Removal::Deleted;
            }
            if dead.contains(id) {
                dead.retain(|other| other != id);
                result = Removal::Deleted;
            }
            results.push(result);
            if changed {
                stream.last_change_index = index;
            }
        }
        Ok(EntriesDeleted { results })
    }

    /// XTRIM.
    pub(crate) fn trim(&mut self, index: u64, command: &Trim, observed: Option<&Outcome>) -> Step<Trimmed> {
        let Trim { stream, policy } = command;
        let Some(stream) = self.streams.get_mut(stream) else { return Ok(Trimmed { trimmed: 0 }) };
        let observed = match observed {
            Some(Ok(Reply::Trimmed(trimmed))) => Some(trimmed.trimmed),
            _ => None,
        };
        let trimmed = trimming::trim(stream, policy, observed, &mut self.corners)?;
        if trimmed > 0 {
            stream.last_change_index = index;
        }
        Ok(Trimmed { trimmed })
    }

    pub(crate) fn delete_stream(&mut self, command: &DeleteStream) -> Step<StreamDeleted> {
        let existed = self.streams.remove(&command.stream).is_some();
        if existed {
            self.changes.push(Change::StreamDeleted { stream: command.stream.clone() });
        }
        Ok(StreamDeleted { existed })
    }

    pub(crate) fn delete_all(&mut self, DeleteAll { db }: &DeleteAll) -> Step<AllDeleted> {
        let before = self.streams.len();
        self.streams.retain(|name, _| db.is_some_and(|db| db != name.db()));
        let streams = (before - self.streams.len()) as u64;
        if streams > 0 {
            self.changes.push(Change::AllDeleted);
        }
        Ok(AllDeleted { streams })
    }

    /// XSETID.
    pub(crate) fn set_last_id(&mut self, index: u64, command: &SetLastId) -> Step<LastIdSet> {
        let SetLastId { stream: name, last_id, entries_added, max_deleted_id } = command;
        let too_small = |bound, id| Refusal::LastIdTooSmall { bound, id };
        let smaller_than_given = max_deleted_id
            .filter(|given| last_id < given)
            .map(|given| too_small(LastIdBound::GivenMaxDeletedId, given));

        let Some(stream) = self.streams.get_mut(name) else {
            // This refusal is correct in every state, so it can come first.
            let not_found = Refusal::StreamNotFound { stream: name.clone() };
            return Err(Stop::Refused([not_found].into_iter().chain(smaller_than_given).collect()));
        };
        if let Some(refusal) = smaller_than_given {
            return Err(refusal.into());
        }
        if *last_id < stream.max_deleted_id {
            return Err(too_small(LastIdBound::MaxDeletedId, stream.max_deleted_id).into());
        }
        if let Some(last) = stream.entries.last().filter(|last| *last_id < last.id) {
            return Err(too_small(LastIdBound::LastEntry, last.id).into());
        }
        if *last_id < stream.last_id && stream.key_field.is_some() {
            return Err(invalid().into());
        }
        if entries_added.is_some_and(|added| added < stream.length()) {
            return Err(Refusal::EntriesAddedTooSmall { length: stream.length() }.into());
        }
        self.corners.reach_if(*last_id < stream.last_id, "4.8 last id lowered");
        self.corners.reach_if(*last_id > stream.last_id, "4.8 last id raised");
        let before = (stream.last_id, stream.entries_added, stream.max_deleted_id);
        stream.last_id = *last_id;
        stream.entries_added = entries_added.unwrap_or(stream.entries_added);
        if let Some(given) = max_deleted_id.filter(|given| !given.is_zero()) {
            self.corners.reach_if(given < stream.max_deleted_id, "4.8 greatest deleted id lowered");
            stream.max_deleted_id = given;
        }
        if before != (stream.last_id, stream.entries_added, stream.max_deleted_id) {
            stream.groups.values_mut().for_each(|group| group.lists = None);
            stream.last_change_index = index;
        }
        Ok(LastIdSet {})
    }

    /// XCFGSET; and the retention, which is an extension.
    pub(crate) fn configure_stream(&mut self, index: u64, command: &ConfigureStream) -> Step<StreamConfigured> {
        let ConfigureStream { stream: name, create_stream, idempotency_duration_s, idempotency_keys_max, retention } =
            command;
        let exists = self.streams.contains_key(name);
        if !exists && !create_stream {
            return Err(Refusal::StreamNotFound { stream: name.clone() }.into());
        }
        let stream = self.streams.entry(name.clone()).or_default();
        if retention.is_some_and(|retention| !capacity::fits(stream.capacity, retention)) {
            return Err(invalid().into());
        }
        if stream.cleaner.is_some() && retention.is_some_and(|retention| retention.has_limit()) {
            return Err(invalid().into());
        }
        let before = stream.config;
        let config = &mut stream.config;
        config.idempotency_duration_s = idempotency_duration_s.unwrap_or(before.idempotency_duration_s);
        config.idempotency_keys_max = idempotency_keys_max.unwrap_or(before.idempotency_keys_max);
        config.retention = retention.unwrap_or(before.retention);
        let had_references = before.retention.has_limit() || before.retention.references != References::Keep;
        if config.retention.references == References::Spare && had_references {
            config.retention.references = before.retention.references;
        }
        if config.idempotency_duration_s != before.idempotency_duration_s
            || config.idempotency_keys_max != before.idempotency_keys_max
        {
            self.corners.reach_if(!stream.producers.keys.is_empty(), "4.2 another setting made all keys forgotten");
            stream.producers.keys.clear();
        }
        let marks = (stream.waits_for_group, stream.has_own_retention);
        if let Some(retention) = retention {
            let is_acked = stream.config.retention.references == References::Acked && retention.has_limit();
            stream.waits_for_group |= is_acked && stream.groups.is_empty();
            stream.has_own_retention = retention.has_limit();
        }
        if !exists || stream.config != before || marks != (stream.waits_for_group, stream.has_own_retention) {
            stream.last_change_index = index;
        }
        Ok(StreamConfigured { config: stream.config })
    }

    /// XIDMPRECORD.
    pub(crate) fn record_idempotency(&mut self, index: u64, command: &RecordIdempotency) -> Step<IdempotencyRecorded> {
        let RecordIdempotency { stream: name, producer, key, id } = command;
        let now_ms = self.unix_ms();
        let Some(stream) = self.streams.get_mut(name) else {
            return Err(Refusal::StreamNotFound { stream: name.clone() }.into());
        };
        if !stream.is_live(*id) {
            return Err(Refusal::EntryNotFound { stream: name.clone(), id: *id }.into());
        }
        let key = Key::Given(key.clone());
        match stream.producers.find(producer, &key).filter(|id| !is_expired(stream, *id, now_ms)) {
            Some(recorded) if recorded == *id => Ok(IdempotencyRecorded { added: false }),
            Some(recorded) => Err(Refusal::IdempotencyConflict { id: recorded }.into()),
            None => {
                expire(stream, now_ms);
                stream.producers.add(producer, key, *id, stream.config.idempotency_keys_max, &mut self.corners);
                stream.last_change_index = index;
                Ok(IdempotencyRecorded { added: true })
            }
        }
    }

    pub(crate) fn enforce_retention(&mut self, index: u64, command: &EnforceRetention) -> Step<RetentionEnforced> {
        let mut all = RetentionEnforced { trimmed: 0, expired: 0 };
        let now_ms = self.unix_ms();
        for name in &command.streams {
            let Some(stream) = self.streams.get_mut(name) else { continue };
            let trimmed = trimming::retain(stream, now_ms, &mut self.corners);
            let expired = expire(stream, now_ms);
            self.corners.reach_if(expired > 0, "4.2 keys expired by retention");
            if trimmed > 0 || expired > 0 {
                stream.last_change_index = index;
            }
            all.trimmed += trimmed;
            all.expired += expired;
        }
        Ok(all)
    }
}

impl Stream {
    /// XDELEX, for one id. Also returns whether anything changed.
    pub(crate) fn delete(&mut self, id: EntryId, references: References, corners: &mut Corners) -> (Removal, bool) {
        let mut dropped = false;
        match references {
            References::Keep => {}
            // Even if the entry does not exist.
            References::Delete => {
                dropped = self.drop_references(id);
                corners.reach_if(dropped && !self.is_live(id), "4.6 DELREF dropped a dangling reference");
            }
            // Checked before the existence of the entry.
            References::Acked | References::Spare => {
                if self.is_referenced(id) {
                    corners.reach_if(!self.is_live(id), "4.6 ACKED: referenced, though there is no entry");
                    return (Removal::Referenced, false);
                }
                corners.reach_if(self.groups.is_empty(), "4.6 ACKED without groups");
                corners.reach_if(self.groups.len() > 1, "4.6 ACKED: not referenced by any of several groups");
            }
        }
        let Some(at) = self.entries.iter().position(|entry| entry.id == id) else {
            return (Removal::NotFound, dropped);
        };
        let entry = self.entries.remove(at);
        for group in self.groups.values_mut() {
            group.forget(&entry);
            group.find_mut(id).into_iter().for_each(|pending| pending.replay = None);
            if let Some(pending @ Pending { wait: Some(Wait::Backoff(_)), copy: None, .. }) = group.find_mut(id) {
                pending.wait = Some(Wait::Reader);
            }
        }
        self.max_deleted_id = self.max_deleted_id.max(id);
        (Removal::Deleted, true)
    }
}

/// The id of a new entry.
fn choose_id(last_id: EntryId, new: NewId, now_ms: u64, corners: &mut Corners) -> Result<EntryId, Refusal> {
    if last_id == EntryId::MAX {
        return Err(Refusal::IdExhausted);
    }
    let id = match new {
        NewId::Auto if now_ms > last_id.ms => EntryId::new(now_ms, 0),
        NewId::Auto => {
            corners.reach_if(last_id.seq == u64::MAX, "2.2 the sequence carries into the milliseconds");
            corners.reach_if(now_ms < last_id.ms, "2.2 the clock is behind the last id");
            last_id.next().unwrap()
        }
        NewId::Ms(ms) if ms == last_id.ms => {
            corners.reach_if(last_id.seq == u64::MAX, "2.2 ms-*: no sequence is left");
            let seq = last_id.seq.checked_add(1).ok_or(Refusal::IdNotGreater { last_id })?;
            EntryId::new(ms, seq)
        }
        NewId::Ms(ms) => EntryId::new(ms, 0),
        NewId::Explicit(id) => id,
    };
    if id <= last_id {
        return Err(Refusal::IdNotGreater { last_id });
    }
    corners.reach_if(id == EntryId::MAX, "2.2 the last possible id was used");
    Ok(id)
}
