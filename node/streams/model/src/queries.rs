//! Queries.

use std::collections::BTreeMap;

use millstream_streams::*;

use crate::budget::{Budget, ByteLimit};
use crate::lag::lag;
use crate::outcome::Step;
use crate::state::{Group, Model, Pending, Stream};

impl Model {
    pub(crate) fn query(&mut self, query: &Query) -> Step<Answer> {
        // Moved out of the model, so that both can be borrowed.
        let mut shared = std::mem::take(&mut self.shared);
        let answer = self.answer(query, &mut shared);
        self.shared = shared;
        answer
    }

    fn answer(&mut self, query: &Query, shared: &mut ByteLimit) -> Step<Answer> {
        let mut budget = Budget::new(0, 0, shared);
        Ok(match query {
            Query::Range(range) => self.range(range, &mut budget)?,
            Query::Read(read) => {
                let mut budget = Budget::new(read.total_max.into(), read.bytes_max, shared);
                Answer::Read(self.read(read, &mut budget))
            }
            Query::Stream(name) => {
                let stream = self.stream(name)?;
                let info = Box::new(stream.info());
                let ends = stream.entries.first().into_iter().chain(stream.entries.last());
                Answer::Stream { info, ids: admitted(ends, &mut budget) }
            }
            Query::Length(name) => Answer::Length(self.stream(name)?.length()),
            Query::Policy { stream, group } => Answer::Policy(Box::new(self.policy_info(stream, group)?)),
            Query::Waiting { stream, group, start, count } => Answer::Waiting(
                self.group(stream, group)?.waiting.range(start..).map(|(id, _)| *id).take(*count as usize).collect(),
            ),
            Query::Capacity(_) | Query::KeyField(_) | Query::Defaults { .. } | Query::Quotas {} => {
                panic!("not of the model")
            }
            Query::Scheduled { stream, start, count } => {
                Answer::Scheduled(self.list_scheduled(stream, *start, *count, &mut budget))
            }
            Query::Schedules { stream, start, count } => {
                Answer::Schedules(self.list_schedules(stream, start, *count, &mut budget))
            }
            Query::Details { stream: name, count } => {
                let details = Box::new(self.details_within(name, *count, &mut budget)?);
                self.corners.reach_if(details.truncated, "bytes: details did not fit");
                let first = self.stream(name)?.entries.iter().take(*count as usize);
                Answer::Details { details, ids: admitted(first, &mut budget) }
            }
            Query::PendingSummary { stream, group } => {
                let mut summary = self.pending_summary(stream, group)?;
                summary.more = cut(&mut summary.consumers, &mut budget, |row| row.consumer.as_str()).is_some();
                self.corners.reach_if(summary.more, "bytes: the summary did not fit");
                Answer::PendingSummary(summary)
            }
            Query::Pending(query) => {
                let mut page = self.pending_list(query)?;
                let left_out = cut(&mut page.entries, &mut budget, |row| owner(row.consumer.as_ref()));
                page.next = left_out.map(|first_left_out| first_left_out.id);
                self.corners.reach_if(page.next.is_some(), "bytes: pending entries did not fit");
                Answer::Pending(page)
            }
            Query::Groups { stream, after, count } => {
                let mut groups = self.stream(stream)?.groups_info();
                groups.retain(|info| after.as_ref().is_none_or(|after| info.group > *after));
                let has_next = (*count as usize) < groups.len();
                groups.truncate(*count as usize);
                let is_cut = cut(&mut groups, &mut budget, |info| info.group.as_str()).is_some();
                self.corners.reach_if(is_cut, "bytes: groups did not fit");
                let more = is_cut || has_next;
                Answer::Groups { groups, more }
            }
            Query::Consumers { stream, group, after, count } => {
                let mut consumers = self.consumers(stream, group)?;
                consumers.retain(|info| after.as_ref().is_none_or(|after| info.consumer > *after));
                let has_next = (*count as usize) < consumers.len();
                consumers.truncate(*count as usize);
                let is_cut = cut(&mut consumers, &mut budget, |info| info.consumer.as_str()).is_some();
                self.corners.reach_if(is_cut, "bytes: consumers did not fit");
                let more = is_cut || has_next;
                Answer::Consumers { consumers, more }
            }
            Query::Values(_) => panic!("not of the model"),
        })
    }

    pub(crate) fn stream(&self, name: &StreamName) -> Result<&Stream, Refusal> {
        self.streams.get(name).ok_or_else(|| Refusal::StreamNotFound { stream: name.clone() })
    }

    pub(crate) fn group(&self, stream: &StreamName, group: &GroupName) -> Result<&Group, Refusal> {
        let found = self.streams.get(stream).and_then(|stream| stream.groups.get(group));
        found.ok_or_else(|| Refusal::GroupNotFound { stream: stream.clone(), group: group.clone() })
    }

    /// XRANGE, XREVRANGE and XHISTORY.
    fn range(&mut self, query: &RangeQuery, budget: &mut Budget<'_>) -> Result<Answer, Refusal> {
        let RangeQuery { stream: name, start, end, reverse, count, key } = query;
        let mut entries = match (self.streams.get(name), key) {
            (None, _) => Vec::new(),
            (Some(stream), None) => stream.entries.iter().collect(),
            (Some(stream), Some(key)) => stream.history(name, *key)?,
        };
        entries.retain(|entry| *start <= entry.id && entry.id <= *end);
        self.corners.reach_if(key.is_some() && 1 < entries.len(), "key: a history was read");
        if *reverse {
            entries.reverse();
        }
        let ids = admitted(entries.iter().copied().take(*count as usize), budget);
        Ok(Answer::Entries { more: ids.len() < entries.len(), ids })
    }

    /// XREAD.
    fn read(&mut self, ReadStreams { streams, count, .. }: &ReadStreams, budget: &mut Budget<'_>) -> Vec<Found> {
        let none = Stream::default();
        let mut all = Vec::new();
        for StreamRead { stream, from } in streams {
            let stream = self.streams.get(stream).unwrap_or(&none);
            let after = match from {
                ReadFrom::After(id) => *id,
                ReadFrom::New => stream.last_id,
                // For an empty stream Redis uses 0-0, and the state machine uses the last id. There is no
                // entry between the two, and there can be none, unless XSETID lowers the last id while a reader waits.
                ReadFrom::Last => stream.entries.last().map_or(stream.last_id, |last| last.id.prev().unwrap()),
            };
            let behind: Vec<&Entry> = stream.entries.iter().filter(|entry| entry.id > after).collect();
            let wanted = behind.len().min(*count as usize);
            let ids = admitted(behind.iter().copied().take(wanted), budget);
            self.corners.reach_if(ids.len() < wanted, "4.10 read stopped by size or total");
            let next_after = ids.last().copied().unwrap_or(after);
            all.push(Found { more: ids.len() < behind.len(), ids, next_after, trimmed_id: None });
        }
        all
    }

    /// XPENDING without a range.
    pub fn pending_summary(&self, stream: &StreamName, group: &GroupName) -> Result<PendingSummary, Refusal> {
        let group = self.group(stream, group)?;
        let mut consumers = BTreeMap::new();
        for pending in &group.pending {
            if let Some(consumer) = &pending.consumer {
                *consumers.entry(consumer.clone()).or_insert(0) += 1;
            }
        }
        Ok(PendingSummary {
            count: group.pending.len() as u64,
            min_id: group.pending.iter().map(|pending| pending.id).min(),
            max_id: group.pending.iter().map(|pending| pending.id).max(),
            consumers: consumers.into_iter().map(|(consumer, count)| ConsumerPending { consumer, count }).collect(),
            more: false,
        })
    }

    /// XPENDING with a range.
    pub fn pending_list(&self, query: &PendingQuery) -> Result<PendingPage, Refusal> {
        let PendingQuery { stream, group, start, end, count, consumer, min_idle_ms } = query;
        let describe = |pending: &Pending| PendingEntry {
            id: pending.id,
            consumer: pending.consumer.clone(),
            idle_ms: pending.consumer.as_ref().map(|_| self.clock_ms - pending.delivered_ms),
            delivery_count: pending.delivery_count,
        };
        let mut found = Vec::new();
        for pending in self.group(stream, group)?.by_id() {
            let wanted = *start <= pending.id
                && pending.id <= *end
                && consumer.as_ref().is_none_or(|consumer| pending.consumer.as_ref() == Some(consumer));
            let idle = pending.consumer.is_none() || self.clock_ms - pending.delivered_ms >= *min_idle_ms;
            if wanted && idle && found.len() < *count as usize {
                found.push(describe(pending));
            }
        }
        Ok(PendingPage { entries: found, next: None })
    }

    /// XINFO CONSUMERS.
    pub fn consumers(&self, stream: &StreamName, group: &GroupName) -> Result<Vec<ConsumerInfo>, Refusal> {
        self.stream(stream)?;
        let group = self.group(stream, group)?;
        let describe = |(name, consumer): (&ConsumerName, &super::state::Consumer)| ConsumerInfo {
            consumer: name.clone(),
            pending: group.of_consumer(name).len() as u64,
            idle_ms: self.clock_ms - consumer.seen_ms,
            inactive_ms: consumer.active_ms.map(|active_ms| self.clock_ms - active_ms),
        };
        Ok(group.consumers.iter().map(describe).collect())
    }

    /// XINFO STREAM FULL.
    pub fn details(&self, stream: &StreamName, count: u32) -> Result<StreamDetails, Refusal> {
        self.details_within(stream, count, &mut Budget::new(0, 0, &mut ByteLimit::default()))
    }

    /// As [`Model::details`], within the budget: each group, its pending entries, then its consumers with theirs.
    fn details_within(
        &self,
        stream: &StreamName,
        count: u32,
        budget: &mut Budget<'_>,
    ) -> Result<StreamDetails, Refusal> {
        let stream = self.stream(stream)?;
        let describe = |pending: &Pending| PendingDetails {
            id: pending.id,
            consumer: pending.consumer.clone(),
            delivered_ms: if pending.consumer.is_some() {
                self.date(pending.delivered_ms)
            } else {
                pending.delivered_ms
            },
            delivery_count: pending.delivery_count,
        };
        let pending = |pending: Vec<&Pending>, budget: &mut Budget<'_>| {
            let mut rows: Vec<_> = pending.into_iter().take(count as usize).map(describe).collect();
            cut(&mut rows, budget, |row| owner(row.consumer.as_ref()));
            rows
        };
        let mut groups = Vec::new();
        for (info, group) in stream.groups_info().into_iter().zip(stream.groups.values()) {
            if !budget.admit_row(info.group.as_str()) {
                break;
            }
            let mut details = GroupDetails { info, pending: pending(group.by_id(), budget), consumers: Vec::new() };
            for (name, consumer) in &group.consumers {
                if !budget.admit_row(name.as_str()) {
                    break;
                }
                let own = group.of_consumer(name);
                details.consumers.push(ConsumerDetails {
                    consumer: name.clone(),
                    seen_ms: self.date(consumer.seen_ms),
                    active_ms: consumer.active_ms.map(|ms| self.date(ms)),
                    pending_count: own.len() as u64,
                    pending: pending(own, budget),
                });
            }
            groups.push(details);
        }
        Ok(StreamDetails { info: stream.info(), groups, truncated: budget.cut })
    }

    /// When CLAIM can take the next entry, considering only entries that become claimable
    /// after `after`. The second value contains earlier times that are also accepted: those of deleted entries, which
    /// the state machine cannot always distinguish from existing ones.
    pub fn next_claimable_ms(
        &self,
        stream: &StreamName,
        group: &GroupName,
        min_idle_ms: u64,
        after: Option<u64>,
    ) -> (Option<u64>, Vec<u64>) {
        let mut earlier = Vec::new();
        let group = &self.streams[stream].groups[group];
        // A group with a policy retries its released entries without a claim.
        for pending in group.pending.iter().filter(|pending| pending.wait.is_none()) {
            let at_ms = if pending.consumer.is_none() { 0 } else { pending.delivered_ms + min_idle_ms };
            if after.is_some_and(|after| at_ms <= after) {
                continue;
            }
            if group.policy.is_some() || self.streams[stream].is_live(pending.id) {
                return (Some(at_ms), earlier);
            }
            earlier.push(at_ms);
        }
        (None, earlier)
    }
}

impl Stream {
    /// XINFO STREAM.
    pub fn info(&self) -> StreamInfo {
        StreamInfo {
            length: self.length(),
            last_id: self.last_id,
            max_deleted_id: self.max_deleted_id,
            entries_added: self.entries_added,
            groups: self.groups.len() as u64,
            first: self.entries.first().map(|entry| entry.id),
            last: self.entries.last().map(|entry| entry.id),
            bytes: self.bytes(),
            last_change_index: self.last_change_index,
            config: self.config,
            producers: self.producers.count(),
            idempotency_keys: self.producers.keys.len() as u64,
            idempotency_keys_added: self.producers.added,
            idempotency_duplicates: self.producers.duplicates,
        }
    }

    /// XINFO GROUPS.
    pub fn groups_info(&self) -> Vec<GroupInfo> {
        let describe = |(name, group): (&GroupName, &Group)| GroupInfo {
            group: name.clone(),
            consumers: group.consumers.len() as u64,
            pending: group.pending.len() as u64,
            last_delivered_id: group.last_delivered_id(),
            entries_read: group.entries_read,
            lag: lag(self, group).map(|lag| lag + group.unread_entries()),
            released: group.pending.iter().filter(|pending| pending.consumer.is_none()).count() as u64,
        };
        self.groups.iter().map(describe).collect()
    }
}

impl Group {
    pub(crate) fn of_consumer(&self, consumer: &ConsumerName) -> Vec<&Pending> {
        self.by_id().into_iter().filter(|pending| pending.consumer.as_ref() == Some(consumer)).collect()
    }
}

/// The ids of the first entries that fit into the budget.
fn admitted<'a>(entries: impl Iterator<Item = &'a Entry>, budget: &mut Budget<'_>) -> Vec<EntryId> {
    entries.take_while(|entry| budget.admit(entry.fields.packed_len() as u64)).map(|entry| entry.id).collect()
}

/// Keeps the first rows that fit into the budget. Returns the first one that does not.
fn cut<T>(rows: &mut Vec<T>, budget: &mut Budget<'_>, name: impl Fn(&T) -> &str) -> Option<T> {
    let kept = rows.iter().take_while(|row| budget.admit_row(name(row))).count();
    rows.drain(kept..).next()
}

fn owner(consumer: Option<&ConsumerName>) -> &str {
    consumer.map_or("", ConsumerName::as_str)
}
