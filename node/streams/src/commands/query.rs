//! Queries. They are answered from the state as it is, or as commands at their position in the log, between the other
//! operations of a batch.
//!
//! An answer contains ids and numbers only. The node that answers a client adds the payloads of the entries.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::table::command_table;
use super::values::{KeyRead, ReadValues, ValuePlan, ValueRead, encoded_len};
use crate::encoding::block::{BlockError, Blocks, EntryRef};
use crate::limits::{
    COUNT_MAX, ENTRY_REPLY_BYTES_MAX, HISTORY_WORK, PIPELINE_ELEMENTS_MAX, PIPELINE_LARGE_WORK, READ_STREAMS_MAX,
    REPLY_ELEMENT_BYTES,
};
use crate::queries::{
    CapacityInfo, ConsumerInfo, DefaultsPage, EntryPlan, GroupInfo, KeyFieldInfo, PendingPage, PendingQuery,
    PendingSummary, PolicyInfo, RangeQuery, ReadQuery, ScheduledPage, SchedulesPage, StreamDetails, StreamInfo,
};
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::budget::Budget;
use crate::types::cluster_limits::{ClusterLimit, ClusterLimits};
use crate::types::datum::Datum;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, ScheduleName, StreamName};
use crate::types::quota::QuotaInfo;
use crate::types::refusal::{Refusal, ValueError};

macro_rules! queries {
    (
        commands $commands:tt
        queries {$($(#[$doc:meta])* $number:literal $label:literal $name:ident $body:tt, permission: $permission:literal $redis:tt)*}
    ) => {
        #[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
        pub enum Query {
            $($(#[$doc])* #[n($number)] $name $body,)*
        }

        impl Query {
            /// The names of all queries in metrics. Two queries can have the same name.
            pub const NAMES: &[&str] = &[$($label,)*];

            /// The query's name in metrics, in snake case.
            pub fn name(&self) -> &'static str {
                match self { $(Query::$name { .. } => $label,)* }
            }
        }
    };
}

command_table!(queries);

/// The entries of several streams after given ids (XREAD).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReadStreams {
    /// Can contain the same stream several times.
    #[n(0)]
    pub streams: Vec<StreamRead>,
    /// Maximum number of entries per stream.
    #[n(1)]
    pub count: u32,
    /// Maximum number of entries of all streams together (MAXCOUNT). 0: no limit.
    #[n(2)]
    pub total_max: u32,
    /// Maximum packed bytes of all entries together, although at least one is returned (MAXSIZE). 0: no limit.
    #[n(3)]
    pub bytes_max: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StreamRead {
    /// A missing stream is treated as empty.
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub from: ReadFrom,
}

/// The position from which a stream is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum ReadFrom {
    /// Entries with greater ids.
    #[n(0)]
    After(#[n(0)] EntryId),
    /// Entries appended from now on (`$`): none, since a query does not wait.
    #[n(1)]
    New,
    /// The last entry (`+`).
    #[n(2)]
    Last,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Answer {
    #[n(0)]
    Entries {
        /// In the requested order.
        #[n(0)]
        ids: Vec<EntryId>,
        /// There are more entries in the range. If the limit in bytes was already reached, there may be.
        #[n(1)]
        more: bool,
    },
    /// For each requested stream, in the same order.
    #[n(1)]
    Read(#[n(0)] Vec<Found>),
    #[n(2)]
    Stream {
        #[n(0)]
        info: Box<StreamInfo>,
        /// The ids of the first and the last entry, without those that exceed the limit in bytes.
        #[n(1)]
        ids: Vec<EntryId>,
    },
    #[n(3)]
    Details {
        #[n(0)]
        details: Box<StreamDetails>,
        /// The ids of the first entries.
        #[n(1)]
        ids: Vec<EntryId>,
    },
    #[n(4)]
    PendingSummary(#[n(0)] PendingSummary),
    #[n(5)]
    Pending(#[n(0)] PendingPage),
    #[n(6)]
    Groups {
        /// In byte order of their names.
        #[n(0)]
        groups: Vec<GroupInfo>,
        /// There are groups after the last one. The first release set this only if the answer had reached its limit in
        /// bytes.
        #[n(1)]
        more: bool,
    },
    #[n(7)]
    Consumers {
        /// In byte order of their names.
        #[n(0)]
        consumers: Vec<ConsumerInfo>,
        /// There are consumers after the last one. The first release set this only if the answer had reached its limit
        /// in bytes.
        #[n(1)]
        more: bool,
    },
    #[n(8)]
    Length(#[n(0)] u64),
    #[n(9)]
    Policy(#[n(0)] Box<PolicyInfo>),
    #[n(10)]
    Scheduled(#[n(0)] ScheduledPage),
    #[n(11)]
    Values(#[n(0)] Datum),
    #[n(12)]
    Capacity(#[n(0)] Box<CapacityInfo>),
    #[n(13)]
    Defaults(#[n(0)] DefaultsPage),
    /// In ascending order.
    #[n(14)]
    Waiting(#[n(0)] Vec<EntryId>),
    #[n(15)]
    KeyField(#[n(0)] KeyFieldInfo),
    #[n(16)]
    Schedules(#[n(0)] SchedulesPage),
    #[n(17)]
    Quotas(#[n(0)] Vec<QuotaInfo>),
}

/// What a read returns of one stream.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Found {
    /// In ascending order.
    #[n(0)]
    pub ids: Vec<EntryId>,
    /// Where to continue: the last of the ids, or the requested position as an id.
    #[n(1)]
    pub next_after: EntryId,
    /// There are more entries after `next_after`.
    #[n(2)]
    pub more: bool,
    /// The greatest trimmed id, if that is after the requested position. Only [`QueryPlan::note_trims`] sets it.
    #[cbor(skip)]
    pub trimmed_id: Option<EntryId>,
}

impl Apply for Query {
    type Reply = Answer;

    fn keys(&self) -> Vec<&StreamName> {
        match self {
            Query::Read(read) => read.streams.iter().map(|read| &read.stream).collect(),
            Query::Values(read) => read.keys.iter().collect(),
            Query::Range(RangeQuery { stream, .. })
            | Query::Stream(stream)
            | Query::Details { stream, .. }
            | Query::PendingSummary { stream, .. }
            | Query::Pending(PendingQuery { stream, .. })
            | Query::Groups { stream, .. }
            | Query::Consumers { stream, .. }
            | Query::Policy { stream, .. }
            | Query::Scheduled { stream, .. }
            | Query::Schedules { stream, .. }
            | Query::Waiting { stream, .. }
            | Query::Capacity(stream)
            | Query::KeyField(stream)
            | Query::Length(stream) => vec![stream],
            Query::Defaults { .. } | Query::Quotas {} => Vec::new(),
        }
    }

    fn byte_len(&self) -> usize {
        if let Query::Values(read) = self { encoded_len(read) } else { 0 }
    }

    fn check(&self) -> Result<(), Refusal> {
        if let Query::Read(ReadStreams { streams, count, total_max, .. }) = self {
            if streams.is_empty() {
                return Err(Refusal::invalid("streams", "at least one stream is needed"));
            }
            Refusal::check_limit("streams", streams.len() as u64, READ_STREAMS_MAX as u64)?;
            if 0 < *total_max && total_max < count {
                return Err(Refusal::invalid("total_max", "must not be smaller than count"));
            }
        }
        Refusal::check_limit("count", self.count().into(), COUNT_MAX.into())
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Answer, Stop> {
        let mut budget = self.limits().narrow(&context.budget);
        let mut plan = context.state.plan_query_within(self, context.now_ms, &mut budget)?;
        plan.read_values_within(&mut budget)?;
        let answer = plan.run_within(context.blocks, &mut budget, |_| {})?;
        context.budget.settle(&budget);
        if let (Query::Range(RangeQuery { key: Some(_), count, .. }), Answer::Entries { ids, more }) = (self, &answer) {
            // A pipeline must leave out a page that has ended early.
            let least = if *more && ids.len() < *count as usize { PIPELINE_LARGE_WORK } else { 0 };
            context.budget.spend_work(least.max(HISTORY_WORK * ids.len() as u64));
        }
        Ok(answer)
    }

    fn delivered<'a>(&'a self, answer: &'a Answer) -> Vec<(&'a StreamName, &'a [EntryId])> {
        match (self, answer) {
            (Query::Range(RangeQuery { stream, .. }), Answer::Entries { ids, .. })
            | (Query::Stream(stream), Answer::Stream { ids, .. })
            | (Query::Details { stream, .. }, Answer::Details { ids, .. }) => vec![(stream, ids)],
            (Query::Read(read), Answer::Read(found)) => read
                .streams
                .iter()
                .map(|read| &read.stream)
                .zip(found.iter().map(|found| found.ids.as_slice()))
                .collect(),
            _ => Vec::new(),
        }
    }
}

impl Query {
    /// The limit in bytes for one answer to a Redis request. `page_bytes` applies to the queries that a further one can continue.
    pub fn answer_bytes_max(&self, page_bytes: u64) -> u64 {
        match self {
            Query::Stream(_)
            | Query::Details { .. }
            | Query::PendingSummary { .. }
            | Query::Scheduled { .. }
            | Query::Schedules { .. }
            | Query::Defaults { .. } => ENTRY_REPLY_BYTES_MAX as u64,
            _ => page_bytes,
        }
    }

    /// Returns true for KEYS, a long step of SCAN, and the like, whose plans take too long for the lock of the state.
    pub fn has_long_plan(&self) -> bool {
        let Query::Values(read) = self else { return false };
        let elements = match &read.operation {
            ValueRead::Key(KeyRead::Scan { scan, .. }) => scan.of_keys(u64::MAX),
            ValueRead::Key(KeyRead::FieldExpiries { fields, .. }) => fields.len() as u64,
            _ => read.keys.len() as u64,
        };
        PIPELINE_ELEMENTS_MAX < elements
    }

    /// The requested maximum of rows or entries.
    fn count(&self) -> u32 {
        match self {
            Query::Range(RangeQuery { count, .. })
            | Query::Read(ReadStreams { count, .. })
            | Query::Details { count, .. }
            | Query::Pending(PendingQuery { count, .. })
            | Query::Groups { count, .. }
            | Query::Scheduled { count, .. }
            | Query::Schedules { count, .. }
            | Query::Waiting { count, .. }
            | Query::Consumers { count, .. } => *count,
            Query::Stream(_)
            | Query::Length(_)
            | Query::PendingSummary { .. }
            | Query::Policy { .. }
            | Query::Capacity(_)
            | Query::KeyField(_)
            | Query::Defaults { .. }
            | Query::Quotas {}
            | Query::Values(_) => 1,
        }
    }

    fn limits(&self) -> Limits {
        match self {
            Query::Read(read) => Limits { bytes_max: read.bytes_max, entries_max: read.total_max },
            _ => Limits::default(),
        }
    }
}

/// A query that has read the state, but not yet the entries that it returns. Run it after the lock on the state is
/// released.
#[derive(Debug, Clone)]
pub struct QueryPlan {
    /// Without the ids of entries.
    answer: Answer,
    /// Where these entries are, in the order of the answer.
    entries: Vec<EntryPlan>,
    /// With the limits of the cluster.
    values: Option<(ValuePlan, ClusterLimits)>,
    limits: Limits,
}

/// Limits that a query sets itself. 0: no limit.
#[derive(Debug, Clone, Copy, Default)]
struct Limits {
    bytes_max: u64,
    entries_max: u32,
}

impl QueryPlan {
    /// Returns true if [`QueryPlan::read_values`] takes tens of milliseconds or more.
    pub fn is_heavy(&self) -> bool {
        self.values.as_ref().is_some_and(|(values, _)| values.is_heavy())
    }

    /// Adds to the answer of a read which trims it has missed. `state` is that of the plan. Replicas can differ in this.
    #[inline]
    pub fn note_trims(&mut self, state: &State, query: &Query) {
        let (Query::Read(read), Answer::Read(found)) = (query, &mut self.answer) else { return };
        for (read, found) in read.streams.iter().zip(found) {
            if let (ReadFrom::After(after), Some(stream)) = (read.from, state.keyspace.stream(&read.stream)) {
                found.trimmed_id = Some(stream.entries.trimmed_id()).filter(|trimmed| after < *trimmed);
            }
        }
    }

    /// Computes the answer to a query on values. Call it before [`QueryPlan::run`].
    pub fn read_values(&mut self) -> Result<(), Refusal> {
        let Some(&(_, limits)) = self.values.as_ref() else { return Ok(()) };
        self.read_values_within(&mut Budget::for_command(0, &limits, REPLY_ELEMENT_BYTES))
            .map_err(|refusal| with_limit(refusal, &limits))
    }

    fn read_values_within(&mut self, budget: &mut Budget) -> Result<(), Refusal> {
        if let Some((values, _)) = self.values.take() {
            self.answer = Answer::Values(values.run(budget)?);
        }
        Ok(())
    }

    /// Reads the entries and returns them with the answer, in its order: at most `bytes_max` packed bytes, but at least
    /// one entry if there is any; 0: no limit. [`BlockError::Missing`]: the plan is stale, plan again.
    pub fn run(self, blocks: &dyn Blocks, bytes_max: u64) -> Result<(Answer, Vec<Entry>), BlockError> {
        let mut budget = self.limits.narrow(&Budget::bytes(bytes_max));
        let mut entries = Vec::new();
        let answer = self.run_within(blocks, &mut budget, |entry| entries.push(entry.to_entry()))?;
        Ok((answer, entries))
    }

    /// Adds the ids of the entries to the answer, within the budget, and passes each entry to `take`.
    fn run_within(
        mut self,
        blocks: &dyn Blocks,
        budget: &mut Budget,
        mut take: impl FnMut(EntryRef<'_>),
    ) -> Result<Answer, BlockError> {
        let mut read = |plan: &EntryPlan, ids: &mut Vec<EntryId>| {
            // No entry can be returned, so no block is read.
            if budget.is_spent() {
                return Ok(!plan.is_empty());
            }
            plan.visit(blocks, |entry| {
                let fits = budget.admit(entry.packed_len() as u64);
                if fits {
                    ids.push(entry.id());
                    take(entry);
                }
                fits
            })
        };
        match &mut self.answer {
            Answer::Entries { ids, more } => {
                for plan in &self.entries {
                    *more = read(plan, ids)?;
                }
            }
            Answer::Read(found) => {
                for (found, plan) in found.iter_mut().zip(&self.entries) {
                    found.more = read(plan, &mut found.ids)?;
                    found.next_after = found.ids.last().copied().unwrap_or(found.next_after);
                }
            }
            Answer::Stream { ids, .. } | Answer::Details { ids, .. } => {
                for plan in &self.entries {
                    read(plan, ids)?;
                }
            }
            Answer::Length(_)
            | Answer::Values(_)
            | Answer::Policy(_)
            | Answer::Capacity(_)
            | Answer::KeyField(_)
            | Answer::Defaults(_)
            | Answer::Quotas(_)
            | Answer::Waiting(_)
            | Answer::Scheduled(_)
            | Answer::Schedules(_)
            | Answer::PendingSummary(_)
            | Answer::Pending(_)
            | Answer::Groups { .. }
            | Answer::Consumers { .. } => {}
        }
        Ok(self.answer)
    }
}

impl Limits {
    fn narrow(self, budget: &Budget) -> Budget {
        budget.narrowed(self.bytes_max, self.entries_max)
    }
}

/// Adds the limit to the refusal of a reply that is too large.
fn with_limit(refusal: Refusal, limits: &ClusterLimits) -> Refusal {
    if refusal == ValueError::ReplyTooLarge.into() { limits.refusal(ClusterLimit::Reply) } else { refusal }
}

/// Returns the first `count` rows within the budget, and whether there are more. `rows` contains one row more than
/// `count`, if it exists; the budget is not charged for it.
fn page<T>(mut rows: Vec<T>, count: u32, budget: &mut Budget, name: impl Fn(&T) -> &str) -> (Vec<T>, bool) {
    let wanted = rows.iter().take(count as usize);
    let kept = wanted.take_while(|row| budget.examine() && budget.admit_row(name(row))).count();
    let more = kept < rows.len();
    rows.truncate(kept);
    (rows, more)
}

impl State {
    /// Answers a query from the state as it is; [`QueryPlan::run`] adds the entries. This is the only implementation of
    /// queries: in a batch, [`Command::Query`](crate::Command::Query) uses it at its position in the log.
    ///
    /// `now_ms` is the current time, for idle times. `bytes_max` limits the size of groups, consumers and pending
    /// entries, each with the length of its name and 64 bytes; 0: no limit. At most
    /// [`WORK_MAX`](crate::limits::WORK_MAX) of them are examined. Refuses with `StreamNotFound` and `GroupNotFound`.
    /// Does not check the arguments: see [`Command::check`](crate::Command::check).
    pub fn plan_query(&self, query: &Query, now_ms: u64, bytes_max: u64) -> Result<QueryPlan, Refusal> {
        // No replica repeats this query, so it need not count as earlier versions did.
        let budget = &mut Budget::for_command(bytes_max, self.limits(), REPLY_ELEMENT_BYTES);
        let planned = self.plan_query_within(query, now_ms, budget);
        planned.map_err(|refusal| with_limit(refusal, self.limits()))
    }

    fn plan_query_within(&self, query: &Query, now_ms: u64, budget: &mut Budget) -> Result<QueryPlan, Refusal> {
        let all = |stream: &StreamName, reverse: bool, count: u32| {
            let start = EntryId::MIN;
            let end = EntryId::MAX;
            self.range(&RangeQuery { stream: stream.clone(), start, end, reverse, count, key: None })
        };
        let ids = Vec::new();
        if !self.keyspace.values.is_unused() && !matches!(query, Query::Values(_)) {
            query.keys().into_iter().try_for_each(|key| self.keyspace.check_stream(key))?;
        }
        let (answer, entries) = match query {
            Query::Values(read) => {
                let (result, values) = read.plan(self, now_ms, budget)?;
                return Ok(QueryPlan {
                    answer: Answer::Values(result),
                    entries: Vec::new(),
                    values: values.map(|values| (values, *self.limits())),
                    limits: Limits::default(),
                });
            }
            Query::Range(query) => {
                self.check_history(query)?;
                (Answer::Entries { ids, more: false }, vec![self.range(query)])
            }
            Query::Read(read) => {
                let plan = |StreamRead { stream, from }: &StreamRead| {
                    let after = self.read_after(stream, *from);
                    let found = Found { ids: Vec::new(), next_after: after, more: false, trimmed_id: None };
                    (found, self.read(&ReadQuery { stream: stream.clone(), after, count: read.count }))
                };
                let (found, entries) = read.streams.iter().map(plan).unzip();
                (Answer::Read(found), entries)
            }
            Query::Stream(stream) => {
                let info = Box::new(self.stream_info(stream)?);
                (Answer::Stream { info, ids }, vec![all(stream, false, 1), all(stream, true, 1)])
            }
            Query::Length(stream) => {
                (Answer::Length(self.keyspace.find_stream(stream)?.entries.counters().length), Vec::new())
            }
            Query::Policy { stream, group } => (Answer::Policy(Box::new(self.policy_info(stream, group)?)), Vec::new()),
            Query::Capacity(stream) => (Answer::Capacity(Box::new(self.capacity_info(stream)?)), Vec::new()),
            Query::KeyField(stream) => (Answer::KeyField(self.key_field_info(stream)?), Vec::new()),
            Query::Quotas {} => {
                let quotas = self.quotas().take_while(|_| budget.examine());
                (Answer::Quotas(quotas.collect()), Vec::new())
            }
            Query::Defaults { start } => (Answer::Defaults(self.defaults_within(start, budget)), Vec::new()),
            Query::Waiting { stream, group, start, count } => {
                let ids = self.waiting_ids(stream, group, *start)?.take(*count as usize);
                (Answer::Waiting(ids.take_while(|_| budget.examine()).collect()), Vec::new())
            }
            Query::Scheduled { stream, start, count } => {
                (Answer::Scheduled(self.scheduled_within(stream, *start, *count, budget)), Vec::new())
            }
            Query::Schedules { stream, start, count } => {
                (Answer::Schedules(self.schedules_within(stream, start, *count, budget)), Vec::new())
            }
            Query::Details { stream, count } => {
                let details = Box::new(self.stream_details_within(stream, *count, budget)?);
                (Answer::Details { details, ids }, vec![all(stream, false, *count)])
            }
            Query::PendingSummary { stream, group } => {
                (Answer::PendingSummary(self.pending_summary_within(stream, group, budget)?), Vec::new())
            }
            Query::Pending(query) => (Answer::Pending(self.pending_list_within(query, now_ms, budget)?), Vec::new()),
            Query::Groups { stream, after, count } => {
                let groups = self.groups(stream, after.as_ref(), count.saturating_add(1))?;
                let (groups, more) = page(groups, *count, budget, |info| info.group.as_str());
                (Answer::Groups { groups, more }, Vec::new())
            }
            Query::Consumers { stream, group, after, count } => {
                let consumers = self.consumers(stream, group, after.as_ref(), count.saturating_add(1), now_ms)?;
                let (consumers, more) = page(consumers, *count, budget, |info| info.consumer.as_str());
                (Answer::Consumers { consumers, more }, Vec::new())
            }
        };
        Ok(QueryPlan { answer, entries, values: None, limits: query.limits() })
    }

    /// The position of a read as an id: the read returns the entries after it.
    pub fn read_after(&self, stream: &StreamName, from: ReadFrom) -> EntryId {
        match from {
            ReadFrom::After(after) => after,
            ReadFrom::New => self.last_id(stream),
            // An empty stream has no last entry, so the read starts with the next one.
            ReadFrom::Last => {
                self.last_entry_id(stream).and_then(EntryId::prev).unwrap_or_else(|| self.last_id(stream))
            }
        }
    }
}
