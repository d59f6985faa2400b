//! The state of the model, in plain vectors.

use std::collections::BTreeMap;

use millstream_streams::*;

use crate::budget::ByteLimit;
use crate::flow_state::{Flow, Place, Range, Rewind, TenantPart};

#[derive(Debug, Clone, Default)]
pub struct Model {
    /// The greatest time of all proposals.
    pub clock_ms: u64,
    /// Unix time minus `clock_ms`.
    pub offset_ms: i64,
    pub streams: BTreeMap<StreamName, Stream>,
    /// Commands on keys outside database 0 are not modelled: each observed outcome is accepted.
    pub ignores_other_databases: bool,
    /// The first token of a new group.
    pub tokens: u64,
    pub corners: Corners,
    /// The expected events for waiting readers after the last command, added up. Without [`Change::Available`], which
    /// is an estimate.
    pub changes: Vec<Change>,
    /// The expected payloads of the last reply; `None` for a deleted entry.
    pub payloads: Vec<Option<Entry>>,
    /// The limit in bytes of everything that the command, or its whole batch, returns.
    pub(crate) shared: ByteLimit,
    /// Set in a transaction, a script or a timer.
    pub(crate) ignores_capacity: bool,
}

impl Model {
    /// The Unix time at which the clock shows `clock_ms`.
    pub fn date(&self, clock_ms: u64) -> u64 {
        clock_ms.saturating_add_signed(self.offset_ms)
    }

    /// The current Unix time.
    pub fn unix_ms(&self) -> u64 {
        self.date(self.clock_ms)
    }
}

/// How often each rule was applied, by a short description after a number that groups related rules.
#[derive(Debug, Clone, Default)]
pub struct Corners(pub BTreeMap<&'static str, u64>);

impl Corners {
    pub fn reach(&mut self, corner: &'static str) {
        *self.0.entry(corner).or_default() += 1;
    }

    pub fn reach_if(&mut self, reached: bool, corner: &'static str) {
        if reached {
            self.reach(corner);
        }
    }
}

/// The default is a new stream with default settings.
#[derive(Debug, Clone, Default)]
pub struct Stream {
    /// In ascending order.
    pub entries: Vec<Entry>,
    /// The greatest id ever given or set.
    pub last_id: EntryId,
    /// The greatest id that was deleted by id; 0-0 if none.
    pub max_deleted_id: EntryId,
    /// Number of entries ever appended.
    pub entries_added: u64,
    pub groups: BTreeMap<GroupName, Group>,
    pub config: StreamConfig,
    pub capacity: Capacity,
    /// The stream has had no group under a retention that keeps what groups have not finished.
    pub waits_for_group: bool,
    /// A client has set a retention with a limit.
    pub has_own_retention: bool,
    pub producers: Producers,
    /// The log index of the last command that changed the stream or one of its groups.
    pub last_change_index: u64,
    /// Tickets and fields of the scheduled entries, in ascending order.
    pub scheduled: Vec<(EntryId, Fields)>,
    /// The tickets of those with a name. A name whose ticket is gone is free.
    pub names: BTreeMap<ScheduleName, EntryId>,
    pub recurring: BTreeMap<ScheduleName, (Fields, Recurring)>,
    /// Number of entries ever scheduled.
    pub tickets: u64,
    pub key_field: Option<Blob>,
    /// The stream had entries when it got its key field, and the timer of the index has not fired since.
    pub is_indexing: bool,
    /// Set if the stream is compacted.
    pub cleaner: Option<Cleaner>,
}

#[derive(Debug, Clone)]
pub struct Cleaner {
    pub settings: Compaction,
    /// How far the passes have left no obsolete entry.
    pub cleaned_id: EntryId,
    /// Each value that this id has had, with the time at which the tombstones up to it expire.
    pub expiries: Vec<(EntryId, u64)>,
}

/// The idempotency keys of a stream.
#[derive(Debug, Clone, Default)]
pub struct Producers {
    /// The keys of all producers, in the order in which they were added.
    pub keys: Vec<Remembered>,
    /// Number of keys ever added.
    pub added: u64,
    /// Number of appends rejected as duplicates.
    pub duplicates: u64,
}

/// A key of a producer.
#[derive(Debug, Clone)]
pub struct Remembered {
    pub producer: ProducerId,
    pub key: Key,
    /// The entry that was appended with the key.
    pub id: EntryId,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Key {
    /// Given by the client.
    Given(IdempotencyKey),
    /// The sorted fields of the entry: their order does not matter, but their number does.
    Content(Vec<(Vec<u8>, Vec<u8>)>),
    /// One of those for a scheduled entry.
    Scheduled(Box<Key>),
}

#[derive(Debug, Clone, Default)]
pub struct Group {
    /// The id of the last entry delivered as new.
    pub last_id: EntryId,
    /// `None`: unknown.
    pub entries_read: Option<u64>,
    /// Released entries first, in the order of their release; then by delivery time, and with equal times by their
    /// tokens.
    pub pending: Vec<Pending>,
    pub consumers: BTreeMap<ConsumerName, Consumer>,
    pub policy: Option<Policy>,
    pub paused: bool,
    pub counters: PolicyCounters,
    /// The number of deliveries and releases so far.
    pub next_token: u64,
    pub flow: Flow,
    /// The entries that wait for their first delivery. They are not pending.
    pub waiting: BTreeMap<EntryId, Pending>,
    pub ranges: BTreeMap<TenantPart, Range>,
    /// The policy by which `ranges` were made, if the present one has other fields.
    pub deferred_by: Option<Policy>,
    /// The ids that were deferred in `ranges`, if the group has all of them.
    pub lists: Option<BTreeMap<TenantPart, Vec<EntryId>>>,
    pub rewinds: Vec<Rewind>,
    /// During a read that starts again: the position before, with its `entries_read`.
    pub rewound_from: Option<(EntryId, Option<u64>)>,
    /// Entries that were trimmed before a consumer received them.
    pub trimmed_unread: u64,
    /// A copy of [`Model::clock_ms`], made before each command.
    pub now_ms: u64,
}

/// An entry that was delivered and not acknowledged.
#[derive(Debug, Clone, Default)]
pub struct Pending {
    /// The entry may have been deleted.
    pub id: EntryId,
    /// `None`: released.
    pub consumer: Option<ConsumerName>,
    pub delivered_ms: u64,
    pub delivery_count: u64,
    /// Identifies its last delivery or release.
    pub token: u64,
    /// `None` if a consumer has the entry, or the group has no policy.
    pub wait: Option<Wait>,
    /// The value of the ordering key.
    pub key: Option<Vec<u8>>,
    /// The consumer, the delivery count and the reason of the last failure, as in a dead letter.
    pub failure: Option<[String; 3]>,
    /// Neither that failure nor the one before it was reported.
    pub is_repeated_loss: bool,
    /// That failure was a claim.
    pub is_claim: bool,
    /// That was no failure: its consumer asked for a wait.
    pub is_wait: bool,
    /// Set if the group was moved back during this delivery: whether the look-ahead has reached the entry again.
    pub replay: Option<bool>,
    /// The fields of a redriven or trimmed entry.
    pub copy: Option<Fields>,
    pub place: Option<Place>,
    /// Only while the entry waits for its first delivery.
    pub part: TenantPart,
}

/// What a released entry of a group with a policy waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    Reader,
    /// Until this time, in milliseconds since the Unix epoch.
    Backoff(u64),
    /// For another entry with its ordering key.
    Key,
    /// For its append to the dead-letter stream.
    DeadLetter,
}

#[derive(Debug, Clone)]
pub struct Consumer {
    /// When it last tried to read or claim.
    pub seen_ms: u64,
    /// `None`: never.
    pub active_ms: Option<u64>,
    /// The circuit breaker has counted the loss of the deliveries before this token.
    pub lost_before: u64,
}

impl Model {
    pub fn group_mut(&mut self, stream: &StreamName, group: &GroupName) -> Option<&mut Group> {
        self.streams.get_mut(stream)?.groups.get_mut(group)
    }
}

impl Stream {
    /// An empty stream with the settings that its first command names.
    pub(crate) fn new(defaults: Option<StreamDefaults>) -> Stream {
        let mut stream = Stream::default();
        if let Some(defaults) = defaults {
            stream.config.idempotency_duration_s = defaults.idempotency_duration_s;
            stream.config.idempotency_keys_max = defaults.idempotency_keys_max;
        }
        stream
    }

    /// Number of entries.
    pub fn length(&self) -> u64 {
        self.entries.len() as u64
    }

    pub fn entry(&self, id: EntryId) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.id == id)
    }

    /// Whether the entry exists.
    pub fn is_live(&self, id: EntryId) -> bool {
        self.entry(id).is_some()
    }

    /// The smallest id of all entries; 0-0 if there is none.
    pub fn first_id(&self) -> EntryId {
        self.entries.first().map_or(EntryId::MIN, |entry| entry.id)
    }

    /// Size of all entries.
    pub fn bytes(&self) -> u64 {
        self.entries.iter().map(|entry| entry.fields.packed_len() as u64 + 16).sum()
    }

    /// Whether a group has yet to deliver or acknowledge the entry.
    pub fn is_referenced(&self, id: EntryId) -> bool {
        self.groups.values().any(|group| {
            // A group that has started again skips what it had read.
            let is_skipped = group.rewinds.iter().any(|it| it.after < id && id <= it.last)
                && self.entry(id).is_none_or(|it| group.was_read(it));
            group.last_id < id && !is_skipped
                || group.find(id).is_some()
                || group.has_unread() && self.entry(id).is_some_and(|it| group.is_unread(it))
        })
    }

    /// Deletes the entry at a position, as a trim does. Groups with a policy keep its fields if it is pending.
    pub(crate) fn trim_at(&mut self, at: usize, corners: &mut Corners) {
        let entry = self.entries.remove(at);
        let Entry { id, fields } = entry.clone();
        let keeping = self.groups.values_mut().filter(|group| group.policy.is_some());
        for pending in keeping.filter_map(|group| group.find_mut(id)) {
            corners.reach("policy: the fields of a trimmed entry were kept");
            pending.copy.get_or_insert(fields.clone());
            pending.replay = None;
        }
        for group in self.groups.values_mut() {
            let is_lost = group.forget(&entry) || group.will_read(&entry);
            corners.reach_if(is_lost, "unread: an entry was trimmed");
            group.trimmed_unread += u64::from(is_lost);
        }
    }

    /// Removes the entry from the pending entries of all groups. Returns whether it was in any.
    pub fn drop_references(&mut self, id: EntryId) -> bool {
        let mut any = false;
        for group in self.groups.values_mut() {
            any |= group.take(id).is_some();
        }
        any
    }
}

impl Group {
    pub fn find(&self, id: EntryId) -> Option<&Pending> {
        self.pending.iter().find(|pending| pending.id == id)
    }

    /// The waiting and the pending entries.
    pub(crate) fn known(&self) -> impl Iterator<Item = &Pending> {
        self.waiting.values().chain(&self.pending)
    }

    pub(crate) fn find_mut(&mut self, id: EntryId) -> Option<&mut Pending> {
        self.pending.iter_mut().find(|pending| pending.id == id)
    }

    /// Removes the pending entry with this id. If it has blocked its ordering key, the first entry with that key is next.
    pub fn take(&mut self, id: EntryId) -> Option<Pending> {
        if self.find(id)?.wait != Some(Wait::DeadLetter) {
            self.flow.close_circuit();
        }
        self.take_without_result(id)
    }

    /// Returns true if a look-ahead skips the entry.
    pub(crate) fn stays_pending(&self, id: EntryId) -> bool {
        self.find(id).is_some_and(|pending| pending.replay.is_none())
    }

    pub(crate) fn take_without_result(&mut self, id: EntryId) -> Option<Pending> {
        let at = self.pending.iter().position(|pending| pending.id == id)?;
        let taken = self.pending.remove(at);
        if taken.replay == Some(true) {
            let Pending { key, place, part, .. } = taken.clone();
            self.waiting.insert(id, Pending { id, key, place, part, wait: Some(Wait::Key), ..Pending::default() });
        }
        self.pass_on_key(&taken);
        Some(taken)
    }

    /// Makes the first entry ready that has the key which `previous` no longer has.
    pub(crate) fn pass_on_key(&mut self, previous: &Pending) {
        let is_next =
            |it: &&mut Pending| previous.key.is_some() && previous.wait != Some(Wait::Key) && it.key == previous.key;
        if let Some(next) =
            self.pending.iter_mut().chain(self.waiting.values_mut()).filter(is_next).min_by_key(|pending| pending.id)
        {
            next.wait = Some(Wait::Reader);
        }
    }

    /// Gives an entry to a consumer, or releases it. The entry becomes pending if it is not.
    pub(crate) fn put(
        &mut self,
        id: EntryId,
        consumer: Option<&ConsumerName>,
        delivered_ms: u64,
        delivery_count: u64,
    ) -> &mut Pending {
        let mut old = self.pending.extract_if(.., |pending| pending.id == id).next().unwrap_or_default();
        if consumer.is_some() {
            old.wait = None;
        }
        let (consumer, token) = (consumer.cloned(), self.next_token);
        self.next_token += 1;
        self.pending.push(Pending { id, consumer, delivered_ms, delivery_count, token, ..old });
        self.sort();
        self.find_mut(id).unwrap()
    }

    pub(crate) fn sort(&mut self) {
        self.pending.sort_by_key(|pending| (pending.consumer.is_some(), pending.delivered_ms, pending.token));
    }

    /// In ascending order of ids.
    pub fn by_id(&self) -> Vec<&Pending> {
        let mut pending: Vec<_> = self.pending.iter().collect();
        pending.sort_by_key(|pending| pending.id);
        pending
    }

    /// Creates the consumer if it does not exist, and records its attempt.
    pub fn see(&mut self, consumer: &ConsumerName, now_ms: u64) {
        let seen = self.consumers.entry(consumer.clone()).or_insert(Consumer {
            seen_ms: now_ms,
            active_ms: None,
            lost_before: 0,
        });
        seen.seen_ms = now_ms;
    }

    /// Records that the consumer received an entry.
    pub fn activate(&mut self, consumer: &ConsumerName, now_ms: u64) {
        self.consumers.get_mut(consumer).unwrap().active_ms = Some(now_ms);
    }
}
