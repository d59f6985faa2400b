//! Collects the facts for an explanation.

use millstream_node_access::Caller;
use millstream_streams::redis::table;
use millstream_streams::{
    Answer, Availability, ConsumerInfo, ConsumerName, DeadLetter, Entry, EntryId, EntryStatus, GroupHealth, GroupName,
    Query, RangeQuery, StreamName,
};

use super::entry::{self, EntryFacts, Letter};
use super::explanation::{Explanation, GroupFacts};
use super::{count_letters, group, trend};
use crate::{Admin, Answered, Error, Result};

/// The consumers whose idle times an explanation considers.
const CONSUMERS_MAX: u32 = 1_000;
/// The entries before an entry are read and counted if the estimate is at most this.
const COUNTED_EXACTLY_MAX: u32 = 300;

impl Admin {
    /// Explains an entry of a group, or without `id` the group. With `may_wait`, the first call for a group with a lag takes
    /// a second, to see whether the lag shrinks.
    pub async fn explain(
        &self,
        caller: &Caller,
        (stream, group): (&StreamName, &GroupName),
        id: Option<EntryId>,
        may_wait: bool,
    ) -> Result<Explanation> {
        caller.check(const { table::named("xpending") }, [stream.as_bytes()].into_iter())?;
        let (mut facts, mut status) = self.read_facts(stream, group, id).await?;
        let is_paused = facts.report.health == GroupHealth::Paused;
        let needs_trend = matches!(status, None | Some(EntryStatus::NotDelivered { .. })) && !is_paused;
        if may_wait && needs_trend && 0 < facts.report.lag && facts.trend.is_none() {
            tokio::time::sleep(trend::INTERVAL).await;
            (facts, status) = self.read_facts(stream, group, id).await?;
        }
        self.count_dead_letters(std::slice::from_mut(&mut facts.report), count_letters::deadline()).await;
        let Some((id, status)) = id.zip(status) else {
            let filter = self.explain_filter(caller, stream, facts.info.policy.as_ref()).await;
            let filter = filter.or_else(|| self.explain_filter_without_entries(&facts));
            let fields = self.explain_missing_fields(caller, stream, facts.info.policy.as_ref()).await;
            let warnings = [
                self.explain_full_stream(stream),
                filter,
                fields,
                self.explain_held_retention(&facts.report),
                self.explain_held_cleaner(&facts.report),
                self.explain_skipped_ticks(caller, &facts.report),
            ];
            let explanation = group::explain(&facts, warnings.into_iter().flatten());
            return Ok(explanation.and(self.describe_full_memory_quota(stream)));
        };

        let found = self.range_of(stream, id, id, 1).await?.entries.pop();
        let exists = found.is_some();
        let is_filtered = found
            .as_ref()
            .zip(facts.info.policy.as_ref())
            .is_some_and(|(entry, policy)| !policy.accepts(&entry.fields));
        let expiry = found.as_ref().zip(facts.info.policy.as_ref());
        let expiry = expiry.and_then(|(entry, policy)| policy.expiry_reason_of(entry, facts.now_ms));
        let is_deferred = status == EntryStatus::Passed
            && found.is_some_and(|entry| self.replica.with_state(|state| state.is_deferred(stream, group, &entry)));
        let exactly_before = match status {
            EntryStatus::NotDelivered { position, before } if before <= COUNTED_EXACTLY_MAX.into() => {
                let read = self.range_of(stream, position.next().unwrap_or(id), id, COUNTED_EXACTLY_MAX + 1).await?;
                read.entries.iter().position(|entry| entry.id == id).map(|count| count as u64)
            }
            _ => None,
        };
        let letter = match status {
            EntryStatus::Passed if !is_deferred => self.find_dead_letter(caller, &facts, id).await?,
            _ => Letter::Absent,
        };
        Ok(entry::explain(
            &EntryFacts { id, status, exists, is_filtered, expiry, is_deferred, exactly_before, letter },
            &facts,
        ))
    }

    /// Also returns the status of the entry `id`.
    async fn read_facts(
        &self,
        stream: &StreamName,
        group: &GroupName,
        id: Option<EntryId>,
    ) -> Result<(GroupFacts, Option<EntryStatus>)> {
        let consumers = self.first_consumers(stream, group).await?;
        let now_ms = self.now_ms();
        let (mut facts, status) = self.replica.with_state(|state| {
            let status = id.map(|id| state.entry_status(stream, group, id)).transpose()?;
            let availability = consumers.first().map(|it| state.availability(stream, group, &it.consumer));
            let facts = GroupFacts {
                report: state.group_report(stream, group, now_ms)?,
                info: state.policy_info(stream, group)?,
                tenants_at_limit: state.tenants_at_limit(stream, group),
                tenants_on_hold: state.tenants_on_hold(stream, group),
                offers_nothing: matches!(availability, Some(Ok(Availability::Nothing { .. }))),
                consumers: Vec::new(),
                trend: None,
                now_ms,
            };
            Ok::<_, Error>((facts, status))
        })?;
        facts.trend = self.trends.sample(&facts.report);
        if consumers.len() as u64 == facts.report.consumers {
            facts.trend = facts.trend.map(|trend| trend.confirmed_by(&consumers));
        }
        facts.consumers = consumers;
        Ok((facts, status))
    }

    async fn first_consumers(&self, stream: &StreamName, group: &GroupName) -> Result<Vec<ConsumerInfo>> {
        let query =
            Query::Consumers { stream: stream.clone(), group: group.clone(), after: None, count: CONSUMERS_MAX };
        match self.service.node().answer(&query, self.service.limits.response_bytes_max).await?.answer {
            Answer::Consumers { consumers, .. } => Ok(consumers),
            _ => Err(Error::Internal("the answer does not fit the query")),
        }
    }

    async fn range_of(&self, stream: &StreamName, start: EntryId, end: EntryId, count: u32) -> Result<Answered> {
        let query = Query::Range(RangeQuery { stream: stream.clone(), start, end, reverse: false, count, key: None });
        self.service.node().answer(&query, self.service.limits.response_bytes_max).await
    }

    /// No index leads from an entry to its dead letter. But that is usually appended soon after the time in the entry's id.
    async fn find_dead_letter(&self, caller: &Caller, facts: &GroupFacts, id: EntryId) -> Result<Letter> {
        let has_letters = 0 < facts.report.dead_letters || 0 < facts.info.counters.dead_lettered;
        let Some(letters) = facts.report.dead_letter_stream.as_ref().filter(|_| has_letters) else {
            return Ok(Letter::Absent);
        };
        let stream = &facts.report.stream;
        let group = &facts.report.group;
        let wanted = id.to_string();
        let matches = |entry: &Entry| {
            entry.fields.iter().any(|(_, value)| value == wanted.as_bytes())
                && DeadLetter::parse(entry.fields.iter(), stream, group).is_some_and(|letter| letter.id == id)
        };
        let middle = EntryId::new(id.ms, 0);
        let mut examined = 0;
        let mut is_complete = true;
        for (start, end, reverse) in [(middle, EntryId::MAX, false), (EntryId::MIN, middle, true)] {
            let query = RangeQuery { stream: letters.clone(), start, end, reverse, count: 1, key: None };
            let searched = match self.search(caller, query, matches).await {
                Err(Error::Denied(_)) => return Ok(Letter::NotPermitted),
                // The key of the dead-letter stream has another type.
                Err(Error::Refused(_)) => return Ok(Letter::Absent),
                searched => searched?,
            };
            if let Some(entry) = searched.entries.first()
                && let Some(letter) = DeadLetter::parse(entry.fields.iter(), stream, group)
            {
                return Ok(Letter::Found {
                    id: entry.id,
                    consumer: ConsumerName::new(String::from_utf8_lossy(letter.consumer))
                        .ok()
                        .filter(|_| !letter.consumer.is_empty()),
                    deliveries: letter.deliveries,
                    reason: String::from_utf8_lossy(letter.reason).into_owned(),
                });
            }
            examined += searched.examined;
            is_complete &= searched.next.is_none();
        }
        Ok(if is_complete { Letter::Absent } else { Letter::NotAmong(examined) })
    }
}
