//! Generates random commands that are likely to affect each other.
//!
//! The domains are small: three streams, two groups, three consumers, and ids close to existing ones, which the
//! generator reads from the model. The generated commands do not depend on the model, so that a failing run can be
//! shortened.

use bytes::Bytes;
use millstream_streams::limits::*;
use millstream_streams::*;

use super::random::Random;
use super::run::Event;
use millstream_streams_model::{Group, Model, Stream};

/// The characteristics of one run.
#[derive(Debug, Clone)]
pub(crate) struct Profile {
    /// Two or three entries fill a block.
    large_entries: bool,
    /// With checkpoints and restarts.
    restarts: bool,
    /// With ids near the maximum.
    ends: bool,
    /// Mostly idempotent appends.
    producers: bool,
    /// With policies and scheduled entries.
    policies: bool,
    /// Policies also choose and slow the deliveries, and let entries expire.
    flow_options: bool,
    /// With key fields.
    keys: bool,
}

pub(crate) struct Generator {
    random: Random,
    profile: Profile,
    /// The clock of the proposers. Unlike the state's clock, it can go back.
    at_ms: u64,
    names: Names,
}

struct Names {
    streams: Vec<StreamName>,
    groups: Vec<GroupName>,
    consumers: Vec<ConsumerName>,
    producers: Vec<ProducerId>,
    keys: Vec<IdempotencyKey>,
}

#[derive(Clone, Copy)]
enum Kind {
    Append,
    DeleteEntries,
    Trim,
    DeleteStream,
    CreateGroup,
    SetGroupPosition,
    DeleteGroup,
    CreateConsumer,
    DeleteConsumer,
    ReadGroup,
    Ack,
    Claim,
    AutoClaim,
    SetLastId,
    ConfigureStream,
    RecordIdempotency,
    AckAndDelete,
    Nack,
    DeleteAll,
    EnforceRetention,
    Query,
    Batch,
    SetPolicy,
    DeclareQueue,
    PauseGroup,
    Settle,
    Redrive,
    Schedule,
    Cancel,
    NamedSchedule,
    FireDeliveries,
    PolicyQuery,
    SetCapacity,
    SetKeyField,
    FireKeyIndex,
    SetCompaction,
    FireCleaner,
    ConditionalAppend,
    History,
    EraseKey,
}

const KINDS: &[(u64, Kind)] = &[
    (300, Kind::Append),
    (40, Kind::DeleteEntries),
    (40, Kind::Trim),
    (4, Kind::DeleteStream),
    (40, Kind::CreateGroup),
    (30, Kind::SetGroupPosition),
    (6, Kind::DeleteGroup),
    (10, Kind::CreateConsumer),
    (8, Kind::DeleteConsumer),
    (180, Kind::ReadGroup),
    (50, Kind::Ack),
    (60, Kind::Claim),
    (50, Kind::AutoClaim),
    (20, Kind::SetLastId),
    (15, Kind::ConfigureStream),
    (15, Kind::RecordIdempotency),
    (40, Kind::AckAndDelete),
    (50, Kind::Nack),
    (1, Kind::DeleteAll),
    (25, Kind::EnforceRetention),
    (30, Kind::Query),
    (45, Kind::Batch),
];

/// The commands that a run with key fields has in addition.
const KEY_KINDS: &[(u64, Kind)] = &[
    (3, Kind::SetKeyField),
    (5, Kind::FireKeyIndex),
    (4, Kind::SetCompaction),
    (10, Kind::FireCleaner),
    (12, Kind::ConditionalAppend),
    (8, Kind::History),
    (2, Kind::EraseKey),
];

/// The commands that a run with policies has in addition.
const POLICY_KINDS: &[(u64, Kind)] = &[
    (12, Kind::SetPolicy),
    (2, Kind::DeclareQueue),
    (4, Kind::PauseGroup),
    (25, Kind::Settle),
    (8, Kind::Redrive),
    (5, Kind::Schedule),
    (2, Kind::Cancel),
    (8, Kind::NamedSchedule),
    (30, Kind::FireDeliveries),
    (3, Kind::PolicyQuery),
    (2, Kind::SetCapacity),
    (20, Kind::ReadGroup),
];

const OPTIONS: [PolicyOption; 17] = {
    use PolicyOption::*;
    [
        Lease,
        Backoff,
        MaxDeliveries,
        DeadLetterStream,
        OrderingKey,
        MaxInFlight,
        MaxInFlightPerConsumer,
        Jitter,
        CircuitBreaker,
        Filter,
        RateLimit,
        PriorityField,
        FairnessField,
        Lookahead,
        MaxInFlightPerTenant,
        MaxWait,
        DeadlineField,
    ]
};

impl Generator {
    pub(crate) fn new(seed: u64) -> Generator {
        let mut random = Random::new(seed);
        let profile = Profile {
            large_entries: random.once_in(8),
            restarts: random.once_in(8),
            ends: random.once_in(12),
            producers: random.once_in(6),
            policies: random.once_in(2),
            flow_options: !seed.is_multiple_of(3),
            keys: seed.is_multiple_of(5),
        };
        let at_ms = random.pick(&[0, 3, 1000, 5000]);
        let names = Names {
            streams: ["orders", "returns", "log"].map(|name| StreamName::new(name).unwrap()).to_vec(),
            groups: ["billing", ""].map(|name| GroupName::new(name).unwrap()).to_vec(),
            consumers: ["alice", "bob", ""].map(|name| ConsumerName::new(name).unwrap()).to_vec(),
            producers: ["till", "web"].map(|name| ProducerId::new(Bytes::from(name)).unwrap()).to_vec(),
            keys: ["1", "2", "3", "4"].map(|key| IdempotencyKey::new(Bytes::from(key)).unwrap()).to_vec(),
        };
        Generator { random, profile, at_ms, names }
    }

    pub(crate) fn has_large_entries(&self) -> bool {
        self.profile.large_entries
    }

    pub(crate) fn event(&mut self, model: &Model) -> Event {
        if self.profile.restarts && self.random.once_in(12) {
            return if self.random.once_in(3) { Event::Restart } else { Event::Checkpoint };
        }
        self.at_ms = match self.random.below(40) {
            0..20 => self.at_ms,
            20..33 => self.at_ms + self.random.between(1, 9),
            33..36 => self.at_ms + self.random.between(10, 400),
            36 => self.at_ms + self.random.between(400, 2500),
            37 | 38 => self.boundary_ms(model).unwrap_or(self.at_ms),
            _ => self.at_ms.saturating_sub(self.random.between(1, 500)),
        };
        let command = if self.random.once_in(200) {
            // No wall clock shows a time before 1970.
            let offset_ms = self.random.pick(&[-1500, -20, 0, 0, 7, 1500]).max(-model.clock_ms.cast_signed());
            SetTimeOffset { offset_ms }.into()
        } else {
            self.command(model)
        };
        let bytes_max = self.answer_bytes_max(&command);
        Event::Propose(Proposal { at_ms: self.at_ms, request: None, command, bytes_max, users_at: 0 })
    }

    /// The time at which something expires, plus or minus a millisecond.
    fn boundary_ms(&mut self, model: &Model) -> Option<u64> {
        let name = self.stream();
        let stream = model.streams.get(&name)?;
        let (id, duration_ms) = match stream.config.retention.max_age_ms {
            Some(max_age_ms) if self.random.once_in(2) => (stream.entries.first()?.id, max_age_ms),
            _ if stream.producers.keys.is_empty() => return None,
            _ => {
                let id = self.random.pick(&stream.producers.keys).id;
                (id, u64::from(stream.config.idempotency_duration_s) * 1000)
            }
        };
        let at_ms = id.ms.checked_add(duration_ms)? + self.random.pick(&[0, 0, 1]) - self.random.below(2);
        let at_ms = at_ms.checked_sub_signed(model.offset_ms)?;
        // Not too far ahead, or all idle times would become similar.
        (at_ms < self.at_ms + 3000).then_some(at_ms)
    }

    fn kind(&mut self) -> Kind {
        if self.profile.keys && self.random.once_in(4) {
            return self.random.weighted(KEY_KINDS);
        }
        let kinds = if self.profile.policies && self.random.below(5) < 2 { POLICY_KINDS } else { KINDS };
        self.random.weighted(kinds)
    }

    fn command(&mut self, model: &Model) -> Command {
        let kind = self.kind();
        match kind {
            Kind::Batch if self.random.once_in(4) => self.pipeline(model).into(),
            Kind::Batch => self.batch(model).into(),
            kind => self.simple(kind, model),
        }
    }

    fn simple(&mut self, kind: Kind, model: &Model) -> Command {
        let (mut name, mut group) = (self.stream(), self.group());
        // Mostly an existing group.
        for _ in 0..2 {
            if model.streams.get(&name).is_some_and(|stream| stream.groups.contains_key(&group)) {
                break;
            }
            (name, group) = (self.stream(), self.group());
        }
        let stream = model.streams.get(&name);
        let consumer = self.random.pick(&self.names.consumers);
        let in_vain = self.random.once_in(6);
        match kind {
            Kind::Append => self.append(name, stream).into(),
            Kind::DeleteEntries => {
                let references = self.references();
                DeleteEntries { stream: name, ids: self.ids(stream), references }.into()
            }
            Kind::Trim => Trim { stream: name, policy: self.policy(stream) }.into(),
            Kind::DeleteStream => DeleteStream { stream: name }.into(),
            Kind::CreateGroup => {
                let (position, entries_read) = (self.position(stream), self.entries_read(stream));
                let create_stream = self.random.once_in(2);
                CreateGroup { stream: name, group, position, create_stream, entries_read, defaults: self.defaults() }
                    .into()
            }
            Kind::SetGroupPosition => {
                let (position, entries_read) = (self.position(stream), self.entries_read(stream));
                SetGroupPosition { stream: name, group, position, entries_read }.into()
            }
            Kind::DeleteGroup => DeleteGroup { stream: name, group }.into(),
            Kind::CreateConsumer => CreateConsumer { stream: name, group, consumer }.into(),
            Kind::DeleteConsumer => DeleteConsumer { stream: name, group, consumer, if_empty: false }.into(),
            Kind::ReadGroup => self.read_group(group, consumer, model).into(),
            Kind::Ack => Ack { stream: name, group, ids: self.ids(stream) }.into(),
            Kind::AckAndDelete => {
                let references = self.references();
                AckAndDelete { stream: name, group, ids: self.ids(stream), references }.into()
            }
            Kind::Nack => Nack {
                stream: name,
                group,
                ids: self.ids(stream),
                mode: self.random.pick(&[NackMode::Silent, NackMode::Fail, NackMode::Fail, NackMode::Fatal]),
                delivery_count: self.delivery_count(),
                force: self.random.once_in(3),
                skip_released: self.random.pick(&[false, false, true]),
                consumer: self.random.once_in(2).then_some(consumer),
            }
            .into(),
            Kind::Claim => Claim {
                min_idle_ms: self.min_idle_ms(model.clock_ms, stream, &group),
                stream: name,
                group,
                consumer,
                ids: if self.random.once_in(30) { Vec::new() } else { self.ids(stream) },
                delivery_time: match self.random.below(6) {
                    0 => DeliveryTime::IdleMs(self.random.below(20)),
                    1 => DeliveryTime::IdleMs(self.random.below(10_000)),
                    2 => DeliveryTime::UnixMs(self.random.below(model.clock_ms + 20)),
                    3 => DeliveryTime::UnixMs(self.random.pick(&[0, u64::MAX])),
                    _ => DeliveryTime::Now,
                },
                delivery_count: self.delivery_count(),
                force: self.random.once_in(3),
                ids_only: self.random.once_in(3),
                last_id: self.random.once_in(5).then(|| self.id(stream)),
                is_continuation: false,
            }
            .into(),
            Kind::AutoClaim => AutoClaim {
                min_idle_ms: if in_vain { 10_000_000 } else { self.min_idle_ms(model.clock_ms, stream, &group) },
                stream: name,
                group,
                consumer,
                start: if in_vain || self.random.once_in(2) { EntryId::MIN } else { self.id(stream) },
                count: match self.random.below(40) {
                    // A small count, so that many entries are examined without being claimed.
                    _ if in_vain => 1,
                    0 => 0,
                    1 => COUNT_MAX + 1,
                    2 | 3 => COUNT_MAX,
                    _ => self.random.between(1, 4) as u32,
                },
                ids_only: self.random.once_in(3),
            }
            .into(),
            Kind::SetLastId => self.set_last_id(name, stream).into(),
            Kind::ConfigureStream => self.configure_stream(name, model).into(),
            Kind::RecordIdempotency => RecordIdempotency {
                stream: name,
                producer: self.random.pick(&self.names.producers),
                key: self.random.pick(&self.names.keys),
                id: self.id(stream),
            }
            .into(),
            Kind::DeleteAll => DeleteAll { db: None }.into(),
            Kind::EnforceRetention => {
                let count = if self.random.once_in(20) { 0 } else { self.random.between(1, 3) };
                let streams: Vec<_> = (0..count).map(|_| self.stream()).collect();
                match self.random.once_in(2) {
                    true => EnforceRetention { streams }.into(),
                    false => FireTimers::new(streams.into_iter().map(Timer::Key).collect()).into(),
                }
            }
            Kind::Query => self.query(name, group, consumer, model).into(),
            Kind::SetPolicy => {
                let policy = (!self.random.once_in(10)).then(|| self.group_policy(stream, &group));
                let policy = policy.map(|policy| self.with_flow_options(policy));
                let update =
                    self.random.seldom(5, |random| OPTIONS.into_iter().filter(|_| random.once_in(3)).collect());
                SetPolicy { stream: name, group, policy: policy.map(Box::new), update }.into()
            }
            Kind::DeclareQueue => {
                let options = self.group_policy(stream, &group);
                DeclareQueue::new(name, group, options, self.random.once_in(8)).unwrap().into()
            }
            Kind::PauseGroup => PauseGroup { stream: name, group, paused: self.random.once_in(4) }.into(),
            Kind::Settle => self.settle(name, group, consumer, model).into(),
            Kind::Redrive => {
                let policy = stream.and_then(|stream| stream.groups.get(&group)?.policy.clone());
                let target = policy.and_then(|policy| policy.dead_letter_stream).filter(|_| !in_vain);
                let dead_letter_stream = target.unwrap_or_else(|| self.stream());
                let letters = model.streams.get(&dead_letter_stream);
                let start = if self.random.once_in(4) { self.id(letters) } else { EntryId::MIN };
                let end = if self.random.once_in(4) { self.id(letters) } else { EntryId::MAX };
                let count = self.random.weighted(&[(1, 0), (1, COUNT_MAX + 1), (10, 1), (20, 9)]);
                Redrive { stream: name, group, dead_letter_stream, start, end, count }.into()
            }
            Kind::Schedule => {
                let (delay_ms, due_ms) = (self.random.below(60), self.random.below(self.at_ms + 60));
                let far = Due::AfterMs(SCHEDULE_MS_MAX + self.random.below(2));
                let due = self.random.weighted(&[(9, Due::AfterMs(delay_ms)), (5, Due::AtMs(due_ms)), (1, far)]);
                let idempotency = self.random.once_in(2).then(|| self.idempotency());
                let keeps_due = self.random.once_in(2);
                let debounce = self.random.once_in(2).then(|| Debounce { name: self.schedule_name(), keeps_due });
                ScheduleEntry { stream: name, due, fields: self.fields(), idempotency, debounce }.into()
            }
            Kind::NamedSchedule => self.named_schedule(name, group),
            Kind::Cancel => {
                let mut tickets = self.ids(stream);
                tickets.extend(stream.and_then(|stream| stream.scheduled.last()).map(|(ticket, _)| *ticket));
                match self.random.once_in(2) {
                    true => CancelScheduled { stream: name, tickets }.into(),
                    false => RunScheduled { stream: name, tickets }.into(),
                }
            }
            Kind::FireDeliveries => {
                let mut timers = vec![
                    Timer::Retries { stream: name.clone(), group: group.clone() },
                    Timer::DeadLetters { stream: name.clone(), group },
                    Timer::Schedule(name),
                ];
                timers.retain(|_| !self.random.once_in(4));
                FireTimers { timers, cron_ticks: Some(self.cron_ticks(stream, model)) }.into()
            }
            Kind::SetCapacity => {
                let [max_length, max_bytes, max_unfinished] =
                    [20, 500, 10].map(|max| self.random.seldom(4, |it| it.below(max)));
                SetCapacity { stream: name, capacity: Capacity { max_length, max_bytes, max_unfinished } }.into()
            }
            Kind::PolicyQuery if self.random.once_in(5) => {
                Query::Waiting { stream: name, group, start: self.id(stream), count: 2 }.into()
            }
            Kind::PolicyQuery if self.random.once_in(2) => Query::Policy { stream: name, group }.into(),
            Kind::PolicyQuery => {
                let start = EntryId::new(self.random.pick(&[0, self.at_ms]), 0);
                Query::Scheduled { stream: name, start, count: self.random.below(4) as u32 }.into()
            }
            Kind::SetKeyField => {
                let too_long = "n".repeat(NAME_BYTES_MAX + 1);
                let field = self.random.weighted(&[(20, "n"), (5, "m"), (2, ""), (1, too_long.as_str())]).to_owned();
                SetKeyField { stream: name, field: field.as_str().into(), create_stream: self.random.once_in(2) }.into()
            }
            Kind::FireKeyIndex => FireTimers::new(vec![Timer::KeyIndex(name)]).into(),
            Kind::SetCompaction => {
                let keep = self.random.weighted(&[(20, 1), (5, 2), (2, 5), (1, 0), (1, KEPT_PER_KEY_MAX + 1)]);
                let tombstone = self.random.seldom(2, |random| Tombstone {
                    field: random.weighted(&[(20, "m"), (2, "n"), (1, "")]).into(),
                    value: random.pick(&["1", "2"]).into(),
                    lifetime_ms: random.weighted(&[(10, 1), (10, 100), (3, 5_000), (1, 0)]),
                });
                let compaction = if self.random.once_in(6) { None } else { Some(Compaction { keep, tombstone }) };
                SetCompaction { stream: name, compaction }.into()
            }
            Kind::FireCleaner if self.random.once_in(2) => FireTimers::new(vec![Timer::Cleaning(name)]).into(),
            Kind::FireCleaner => FireTimers::new(vec![Timer::Tombstones(name)]).into(),
            Kind::ConditionalAppend => {
                let append = self.append(name.clone(), stream);
                let history = stream.and_then(|stream| stream.history(&name, stream.key_of(&append.fields)?).ok());
                let last_id = history.and_then(|history| history.last().map(|entry| entry.id)).unwrap_or_default();
                let expected = if self.random.once_in(4) { self.id(stream) } else { last_id };
                Append { if_key_last_id: Some(expected), ..append }.into()
            }
            Kind::History => {
                let start = if self.random.once_in(3) { self.id(stream) } else { EntryId::MIN };
                let end = if self.random.once_in(3) { self.id(stream) } else { EntryId::MAX };
                let (reverse, count) = (self.random.once_in(2), self.random.below(8) as u32);
                Query::Range(RangeQuery { stream: name, start, end, reverse, count, key: Some(self.key(stream)) })
                    .into()
            }
            Kind::EraseKey => {
                let last_id = if self.random.once_in(2) { self.id(stream) } else { EntryId::MAX };
                EraseKey { stream: name, key: self.key(stream), last_id }.into()
            }
            // Not allowed in a batch; and a batch in a batch cannot be encoded.
            Kind::Batch => OpenSession::default().into(),
        }
    }

    /// A key that entries are likely to have.
    fn key(&mut self, stream: Option<&Stream>) -> KeyHash {
        let fields = self.fields();
        stream.and_then(|stream| stream.key_of(&fields)).unwrap_or_else(|| KeyHash::of(b"1"))
    }

    /// A policy that is seldom invalid. It mostly keeps the ordering key, which can only change without pending entries.
    fn group_policy(&mut self, stream: Option<&Stream>, group: &GroupName) -> Policy {
        let random = &mut self.random;
        let mut number = |once_in, max| {
            random.seldom(once_in, |random| {
                if random.once_in(40) { random.pick(&[0, u64::MAX]) } else { random.between(1, max) }
            })
        };
        let (lease_ms, max_deliveries) = (number(1, 60), number(2, 3));
        let backoff = number(2, 10).zip(number(1, 60)).map(|(min_ms, max_ms)| Backoff { min_ms, max_ms });
        let (max_in_flight, max_in_flight_per_consumer) = (number(4, 6), number(4, 3));
        let has_target = !random.once_in(if max_deliveries.is_some() { 20 } else { 2 });
        let old_key = stream.and_then(|stream| stream.groups.get(group)?.policy.clone()?.ordering_key);
        let new_key = random.seldom(2, |random| random.weighted(&[(20, "n"), (10, "m"), (1, "")]).as_bytes().to_vec());
        Policy {
            lease_ms: lease_ms.filter(|_| !random.once_in(5)),
            // The default backoff is longer than most of a run.
            backoff: backoff.or_else(|| (!random.once_in(8)).then_some(Backoff::NO_PAUSE)),
            max_deliveries,
            dead_letter_stream: has_target.then(|| random.pick(&self.names.streams[1..])),
            ordering_key: old_key.filter(|_| !random.once_in(5)).or(new_key),
            max_in_flight,
            max_in_flight_per_consumer,
            ..Policy::default()
        }
    }

    fn with_flow_options(&mut self, policy: Policy) -> Policy {
        let random = &mut self.random;
        if !self.profile.flow_options {
            return policy;
        }
        let name = |random: &mut Random| random.pick(&["n", "n", "m"]).as_bytes().to_vec();
        let tests =
            [FieldTest::Exists, FieldTest::Prefix("1".into()), FieldTest::OneOf(["".into(), "2".into()].into())];
        let mut policy = Policy {
            jitter_percent: random.seldom(4, |random| random.between(1, 101)),
            circuit_breaker: random
                .seldom(3, |random| CircuitBreaker { failures: random.between(1, 3), pause_ms: random.between(1, 40) }),
            filter: random.seldom(5, |random| vec![FieldCondition { field: name(random), test: random.pick(&tests) }]),
            rate_limit: random.seldom(3, |random| RateLimit {
                entries: random.between(1, 7),
                period_ms: random.pick(&[10, 100, 300, 2_000]),
                field: random.seldom(2, name),
                burst: random.seldom(3, |random| random.between(1, 2)),
            }),
            priority_field: random.seldom(4, name),
            fairness_field: random.seldom(4, name),
            lookahead: random.seldom(1, |random| random.pick(&[1, 1, 2, 4])),
            max_in_flight_per_tenant: random.seldom(3, |random| random.between(1, 2)),
            max_wait_ms: random.seldom(3, |random| random.pick(&[0, 1, 20, 20, 500, 500, 3_000, 3_000])),
            deadline_field: random.seldom(4, name),
            ..policy
        };
        if !random.once_in(10) {
            let has_partitions = [&policy.ordering_key, &policy.priority_field, &policy.fairness_field] != [&None; 3];
            policy.lookahead = policy.lookahead.filter(|_| has_partitions);
            policy.max_in_flight_per_tenant = policy.max_in_flight_per_tenant.filter(|_| policy.turn_field().is_some());
        }
        policy
    }

    fn schedule_name(&mut self) -> ScheduleName {
        ScheduleName::new(self.random.weighted(&[(20, "nightly"), (10, "index"), (1, "")])).unwrap()
    }

    fn named_schedule(&mut self, stream: StreamName, group: GroupName) -> Command {
        let name = self.schedule_name();
        match self.random.below(12) {
            0 => DeleteSchedule { stream, name }.into(),
            1 | 2 => TriggerSchedule { stream, name }.into(),
            3 | 4 => PauseSchedule { stream, name, paused: self.random.once_in(3) }.into(),
            5 | 6 => Query::Schedules { stream, start: name, count: self.random.below(3) as u32 }.into(),
            _ => {
                let recurrence = match self.random.once_in(2) {
                    true => Recurrence::Cron(Cron::new("* * * * * *", None).unwrap()),
                    false => {
                        Recurrence::EveryMs(self.random.weighted(&[(20, 1_000), (5, 1_500), (1, 999), (1, u64::MAX)]))
                    }
                };
                let no_overlap = self.random.once_in(2).then_some(group);
                SetRecurring { stream, name, recurrence, fields: self.fields(), no_overlap, declarer: None }.into()
            }
        }
    }

    /// What a leader computes for a tick in each second. It may be late, or count only a part of the ticks.
    fn cron_ticks(&mut self, stream: Option<&Stream>, model: &Model) -> Vec<CronTicks> {
        let last_ms = model.clock_ms.saturating_add_signed(model.offset_ms) / 1_000 * 1_000;
        let mut all = Vec::new();
        for (_, Recurring { recurrence, due_ms, .. }) in stream.iter().flat_map(|stream| stream.recurring.values()) {
            if let Recurrence::Cron(cron) = recurrence
                && *due_ms <= last_ms
            {
                let ticks = match *due_ms < last_ms && self.random.once_in(2) {
                    true => Ticks { count: 1, planned_ms: None, next_ms: due_ms + 1_000 },
                    false => Ticks {
                        count: (last_ms - due_ms) / 1_000 + 1,
                        planned_ms: Some(last_ms),
                        next_ms: last_ms + 1_000,
                    },
                };
                all.push(CronTicks { due_ms: *due_ms, cron: cron.clone(), ticks });
            }
        }
        all.sort_by_key(|it| it.due_ms);
        all.dedup_by_key(|it| it.due_ms);
        all
    }

    fn idempotency(&mut self) -> Idempotency {
        Idempotency {
            producer: self.random.pick(&self.names.producers),
            key: if self.random.once_in(3) { None } else { Some(self.random.pick(&self.names.keys)) },
        }
    }

    /// Settlements that are mostly for entries which the consumer has.
    fn settle(&mut self, stream: StreamName, group: GroupName, consumer: ConsumerName, model: &Model) -> Settle {
        let there = model.streams.get(&stream);
        let pending = there.and_then(|there| there.groups.get(&group)).map_or(&[][..], |group| &group.pending);
        let consumer = pending.last().and_then(|last| last.consumer.clone()).unwrap_or(consumer);
        let policy = there.and_then(|there| there.groups.get(&group)?.policy.as_ref());
        let has_tenants = policy.is_some_and(|policy| policy.turn_field().is_some());
        let mut settlements = Vec::new();
        for other in self.ids(there) {
            let random = &mut self.random;
            let known = (!pending.is_empty() && !random.once_in(8)).then(|| random.pick(pending));
            let token = known.as_ref().map_or(0, |known| known.token) + u64::from(random.once_in(6));
            let reason = "?".repeat(random.weighted(&[(50, 2), (1, REASON_BYTES_MAX + 1)]));
            let holds_tenant = random.once_in(if has_tenants { 2 } else { 50 });
            let action = random.weighted(&[
                (2, SettleAction::Ack),
                (2, SettleAction::Extend),
                (1, SettleAction::Release),
                (4, SettleAction::Fail(reason.clone())),
                (1, SettleAction::Reject(reason.clone())),
                (2, SettleAction::Wait { reason, holds_tenant }),
            ]);
            let (id, token) = (known.map_or(other, |known| known.id), random.seldom(2, |_| token));
            let delay_ms = match action {
                SettleAction::Wait { .. } if !random.once_in(50) => Some(random.pick(&[0, 5, 30, 200])),
                SettleAction::Fail(_) => random.seldom(6, |random| random.pick(&[0, 5, 30, 200])),
                _ => random.seldom(200, |random| random.pick(&[0, 5, 30, 200])),
            };
            settlements.push(Settlement { id, token, action, delay_ms });
        }
        Settle { stream, group, consumer, settlements }
    }

    fn append(&mut self, stream: StreamName, there: Option<&Stream>) -> Append {
        let last_id = there.map_or(EntryId::MIN, |there| there.last_id);
        let id = match self.random.below(20) {
            0 => NewId::Explicit(self.id(there)),
            1..5 => NewId::Explicit(near_after(last_id, &mut self.random)),
            5 => NewId::Ms(last_id.ms),
            6 => NewId::Ms(self.random.below(self.at_ms + 10)),
            _ => NewId::Auto,
        };
        let often = if self.profile.producers { 2 } else { 12 };
        let keyed = self.random.once_in(often) && (id == NewId::Auto || self.random.once_in(30));
        let idempotency = keyed.then(|| self.idempotency());
        let crowded = there.is_some_and(|there| there.entries.len() > 20);
        let trim = self.random.once_in(if crowded { 2 } else { 10 }).then(|| self.policy(there));
        let (fields, no_create) = (self.fields(), self.random.once_in(8));
        Append { stream, id, fields, no_create, trim, idempotency, defaults: self.defaults(), if_key_last_id: None }
    }

    fn fields(&mut self) -> Fields {
        let random = &mut self.random;
        if self.profile.large_entries && !random.once_in(4) {
            let size = random.pick(&[3000, 4000, 5000, 13_000]);
            return Fields::from_pairs([("n", vec![b'x'; size])]).unwrap();
        }
        let mut pairs = vec![("n", random.pick(&["1", "2", ""]))];
        if random.once_in(3) {
            pairs.push(("m", random.pick(&["1", "2", "-0.5"])));
        }
        if random.once_in(6) {
            pairs.push(pairs[0]);
        }
        if random.once_in(2) {
            pairs.reverse();
        }
        Fields::from_pairs(pairs).unwrap()
    }

    fn policy(&mut self, stream: Option<&Stream>) -> TrimPolicy {
        let length = stream.map_or(0, Stream::length);
        let threshold = match self.random.below(8) {
            0 => TrimThreshold::MaxLength(0),
            1..5 => TrimThreshold::MaxLength(self.random.below(length + 2)),
            _ => TrimThreshold::MinId(self.id(stream)),
        };
        let approximate = self.random.once_in(3);
        let limit = (self.random.once_in(2) && (approximate || self.random.once_in(20))).then(|| self.random.below(6));
        let node_size = self.random.seldom(2, |random| NodeSize {
            entries: random.pick(&[0, 1, 2, 3, 7, 150]),
            bytes: random.pick(&[0, 0, 1, 100, 4096]),
        });
        TrimPolicy { threshold, approximate, limit, references: self.references(), node_size }
    }

    fn defaults(&mut self) -> Option<StreamDefaults> {
        self.random.seldom(4, |random| StreamDefaults {
            idempotency_duration_s: random.pick(&[1, 2, 86_400]),
            idempotency_keys_max: random.pick(&[1, 2, 10_000]),
        })
    }

    fn references(&mut self) -> References {
        self.random.weighted(&[(3, References::Keep), (2, References::Delete), (4, References::Acked)])
    }

    fn position(&mut self, stream: Option<&Stream>) -> GroupPosition {
        match self.random.below(8) {
            0..3 => GroupPosition::After(EntryId::MIN),
            3 => GroupPosition::End,
            _ => GroupPosition::After(self.id(stream)),
        }
    }

    fn entries_read(&mut self, stream: Option<&Stream>) -> Option<u64> {
        let added = stream.map_or(0, |stream| stream.entries_added);
        self.random.seldom(
            3,
            |random| {
                if random.once_in(10) { u64::MAX } else { random.below(added.saturating_add(3)) }
            },
        )
    }

    fn read_group(&mut self, group: GroupName, consumer: ConsumerName, model: &Model) -> ReadGroup {
        let count = if self.random.once_in(60) { 0 } else { self.random.weighted(&[(6, 1), (2, 2), (1, 3)]) };
        let mut streams = Vec::new();
        for _ in 0..count {
            // Mostly a stream that has the group.
            let mut stream = self.stream();
            for _ in 0..3 {
                if model.streams.get(&stream).is_some_and(|stream| stream.groups.contains_key(&group)) {
                    break;
                }
                stream = self.stream();
            }
            let from = if self.random.once_in(4) {
                let id = if self.random.once_in(2) { EntryId::MIN } else { self.id(model.streams.get(&stream)) };
                GroupReadFrom::PendingAfter(id)
            } else {
                GroupReadFrom::New
            };
            streams.push(GroupRead { stream, from });
        }
        let claim_min_idle_ms = self.random.once_in(3).then(|| {
            let stream = streams.first().and_then(|read: &GroupRead| model.streams.get(&read.stream));
            self.min_idle_ms(model.clock_ms, stream, &group)
        });
        let count = match self.random.below(30) {
            0..4 => 0,
            4 => COUNT_MAX + 1,
            5..8 => 30,
            _ => self.random.between(1, 6) as u32,
        };
        ReadGroup {
            group,
            consumer,
            streams,
            count,
            no_ack: self.random.once_in(6),
            bytes_max: self.bytes_max(),
            total_max: self.total_max(count),
            claim_min_idle_ms,
            is_continuation: false,
        }
    }

    fn set_last_id(&mut self, name: StreamName, there: Option<&Stream>) -> SetLastId {
        if let Some(there) = there
            && self.random.once_in(2)
        {
            return self.lower_last_id(name, there);
        }
        let mut last_id = self.id(there);
        if let Some(there) = there {
            // Mostly an accepted value.
            let least = there.entries.last().map_or(EntryId::MIN, |last| last.id).max(there.max_deleted_id);
            if last_id < least && !self.random.once_in(4) {
                let after = near_after(there.last_id, &mut self.random);
                last_id = self.random.pick(&[least, there.last_id, after]);
            }
            if !self.profile.ends && last_id > EntryId::new(u64::MAX / 2, 0) {
                last_id = there.last_id;
            }
        }
        let (length, added) = there.map_or((0, 0), |there| (there.length(), there.entries_added));
        let entries_added = self.random.seldom(3, |random| match random.below(20) {
            0 => u64::MAX,
            1 => ENTRIES_ADDED_MAX,
            2..8 => random.below(length + 2),
            _ => random.between(added.saturating_sub(2), added.saturating_add(3)),
        });
        let max_deleted_id =
            self.random.once_in(3).then(|| if self.random.once_in(4) { EntryId::MIN } else { self.id(there) });
        SetLastId { stream: name, last_id, entries_added, max_deleted_id }
    }

    /// Lowers the last id as far as possible, so that ids are used again. This may first require lowering the greatest
    /// deleted id.
    fn lower_last_id(&mut self, stream: StreamName, there: &Stream) -> SetLastId {
        let last = there.entries.last().map_or(EntryId::MIN, |last| last.id);
        if last < there.max_deleted_id {
            let max_deleted_id = Some(self.random.pick(&[EntryId::new(0, 1), there.first_id(), last]));
            return SetLastId { stream, last_id: there.last_id, entries_added: None, max_deleted_id };
        }
        let last_id = self.random.pick(&[last, last.next().unwrap_or(last)]);
        SetLastId { stream, last_id, entries_added: None, max_deleted_id: None }
    }

    fn configure_stream(&mut self, stream: StreamName, model: &Model) -> ConfigureStream {
        let there = model.streams.get(&stream);
        let min_id = self.random.once_in(3).then(|| self.id(there));
        let references = self.references();
        let bytes = there.map_or(0, Stream::bytes);
        let random = &mut self.random;
        let retention = random.seldom(2, |random| Retention {
            max_length: random.seldom(3, |random| random.below(12)),
            min_id,
            max_age_ms: random.seldom(3, |random| if random.once_in(20) { 0 } else { random.between(1, 60) }),
            max_bytes: random.seldom(3, |random| random.below(bytes + 100)),
            references,
        });
        let retention = retention.map(|it| if random.once_in(3) { it.naming(None) } else { it });
        ConfigureStream {
            stream,
            create_stream: random.once_in(2),
            idempotency_duration_s: random.seldom(3, |random| random.pick(&[1, 1, 1, 2, 2, 100, 86_400, 0, 86_401])),
            idempotency_keys_max: random.seldom(3, |random| random.pick(&[1, 2, 2, 3, 100, 10_000, 0, 10_001])),
            retention,
        }
    }

    fn query(&mut self, stream: StreamName, group: GroupName, consumer: ConsumerName, model: &Model) -> Query {
        let there = model.streams.get(&stream);
        let count = match self.random.below(36) {
            0..3 => 0,
            3 => COUNT_MAX + 1,
            _ => self.random.between(1, 8) as u32,
        };
        match self.random.below(9) {
            0 => {
                let (start, end) = (self.id(there), self.id(there));
                let (start, end) = if self.random.once_in(6) { (start, end) } else { (start.min(end), start.max(end)) };
                Query::Range(RangeQuery { stream, start, end, reverse: self.random.once_in(2), count, key: None })
            }
            1 => {
                let reads = if self.random.once_in(30) { 0 } else { self.random.between(1, 3) };
                let reads = (0..reads).map(|_| {
                    let stream = self.stream();
                    let from = match self.random.below(4) {
                        0 => ReadFrom::New,
                        1 => ReadFrom::Last,
                        _ => ReadFrom::After(self.id(model.streams.get(&stream))),
                    };
                    StreamRead { stream, from }
                });
                let streams = reads.collect();
                let count = count.clamp(1, 3);
                let (total_max, bytes_max) = (self.total_max(count), self.bytes_max());
                Query::Read(ReadStreams { streams, count, total_max, bytes_max })
            }
            2 if self.random.once_in(3) => Query::Length(stream),
            2 => Query::Stream(stream),
            3 => Query::Details { stream, count },
            4 => Query::PendingSummary { stream, group },
            5 | 6 => Query::Pending(PendingQuery {
                min_idle_ms: self.min_idle_ms(model.clock_ms, there, &group),
                stream,
                group,
                start: if self.random.once_in(2) { EntryId::MIN } else { self.id(there) },
                end: if self.random.once_in(2) { EntryId::MAX } else { self.id(there) },
                count,
                consumer: self.random.seldom(3, |_| consumer),
            }),
            7 => {
                let after = self.random.once_in(3).then(|| self.group());
                Query::Groups { stream, after, count }
            }
            _ => {
                let after = self.random.once_in(3).then(|| self.random.pick(&self.names.consumers));
                Query::Consumers { stream, group, after, count }
            }
        }
    }

    fn pipeline(&mut self, model: &Model) -> Pipeline {
        let count = if self.random.once_in(30) { 0 } else { self.random.between(1, 7) };
        let request = |_| match self.kind() {
            Kind::Batch => self.batch(model).into(),
            Kind::Append if self.random.once_in(2) => self.simple(Kind::Query, model),
            kind => self.simple(kind, model),
        };
        Pipeline { requests: (0..count).map(request).collect(), request_ids: None }
    }

    fn batch(&mut self, model: &Model) -> Batch {
        if self.random.once_in(12) {
            return self.ids_again(model);
        }
        let mut operations = Vec::new();
        let count = if self.random.once_in(50) { 0 } else { self.random.between(1, 7) };
        for _ in 0..count {
            let operation = match self.kind() {
                // These are not allowed in a batch.
                kind @ (Kind::Batch | Kind::EnforceRetention) if self.random.once_in(20) => self.simple(kind, model),
                Kind::Batch
                | Kind::EnforceRetention
                | Kind::FireDeliveries
                | Kind::FireKeyIndex
                | Kind::FireCleaner => self.simple(Kind::Append, model),
                kind => self.simple(kind, model),
            };
            operations.push(operation);
        }
        let guards = (0..self.random.weighted(&[(3, 0), (3, 1), (1, 2)])).map(|_| {
            let stream = self.stream();
            let holds = !self.random.once_in(6);
            match model.streams.get(&stream) {
                there if self.random.once_in(3) => {
                    let last_id = there.map_or(EntryId::MIN, |there| there.last_id);
                    Guard::LastId { stream, last_id: if holds { last_id } else { EntryId::new(0, 1) } }
                }
                Some(there) if holds => Guard::Unchanged { stream, last_change_index: there.last_change_index },
                None if holds => Guard::Absent { stream },
                _ if self.random.once_in(2) => Guard::Absent { stream },
                there => {
                    let last_change_index = there.map_or(1, |there| there.last_change_index - 1);
                    Guard::Unchanged { stream, last_change_index }
                }
            }
        });
        let guards = guards.collect();
        let transaction = BatchMode::Transaction { wants_more: vec![1, 3] };
        let mode = self.random.pick(&[BatchMode::AllOrNothing, BatchMode::ContinueOnError, transaction]);
        Batch { operations, guards, mode }
    }

    /// Deletes the last entry and lowers the last id below it, so that its id can be used again: this rarely happens by
    /// chance.
    fn ids_again(&mut self, model: &Model) -> Batch {
        let stream = self.stream();
        let entries = model.streams.get(&stream).map_or(&[][..], |stream| &stream.entries);
        let mut newest = entries.iter().rev().map(|entry| entry.id);
        let (last, before) = (newest.next().unwrap_or_default(), newest.next().unwrap_or_default());
        let set = |last_id, max_deleted_id| {
            SetLastId { stream: stream.clone(), last_id, entries_added: None, max_deleted_id }.into()
        };
        let last_id = model.streams.get(&stream).map_or(last, |stream| stream.last_id);
        let operations = vec![
            DeleteEntries { stream: stream.clone(), ids: vec![last], references: References::Keep }.into(),
            set(last_id, Some(EntryId::new(0, 1))),
            set(before, None),
        ];
        let mode = self.random.pick(&[BatchMode::AllOrNothing, BatchMode::ContinueOnError]);
        Batch { operations, guards: Vec::new(), mode }
    }

    fn stream(&mut self) -> StreamName {
        let at: usize = self.random.weighted(&[(4, 0), (2, 1), (1, 2)]);
        self.names.streams[at].clone()
    }

    fn group(&mut self) -> GroupName {
        let at: usize = self.random.weighted(&[(3, 0), (1, 1)]);
        self.names.groups[at].clone()
    }

    fn delivery_count(&mut self) -> Option<u64> {
        self.random.seldom(6, |random| match random.below(12) {
            0 => DELIVERY_COUNT_MAX + 1,
            1 | 2 => DELIVERY_COUNT_MAX,
            _ => random.below(4),
        })
    }

    /// Often no limit, otherwise one that two or three entries reach.
    fn bytes_max(&mut self) -> u64 {
        if self.random.once_in(6) { self.small_bytes() } else { 0 }
    }

    /// Mostly no limit, otherwise one that a few entries or rows reach.
    fn answer_bytes_max(&mut self, command: &Command) -> u64 {
        let often = if matches!(command, Command::Batch(_) | Command::Pipeline(_) | Command::Query(_)) { 2 } else { 5 };
        if !self.random.once_in(often) {
            0
        } else if self.random.once_in(2) {
            self.random.between(60, 600)
        } else {
            self.small_bytes()
        }
    }

    /// The size of two or three entries.
    fn small_bytes(&mut self) -> u64 {
        if self.profile.large_entries { self.random.below(20_000) } else { self.random.pick(&[1, 8, 10, 12, 15, 24]) }
    }

    /// Often no limit; rarely one smaller than the count, which is refused.
    fn total_max(&mut self, count: u32) -> u32 {
        match self.random.below(40) {
            0 => 1,
            1..8 => count + self.random.below(3) as u32,
            _ => 0,
        }
    }

    /// Often the exact idle time of an entry, plus or minus a millisecond.
    fn min_idle_ms(&mut self, now_ms: u64, stream: Option<&Stream>, group: &GroupName) -> u64 {
        let pending = stream.and_then(|stream| stream.groups.get(group)).map_or(&[][..], |group| &group.pending);
        match self.random.below(6) {
            0..2 => 0,
            2..5 if !pending.is_empty() => {
                let idle_ms = now_ms - self.random.pick(pending).delivered_ms;
                self.random.pick(&[idle_ms, idle_ms, idle_ms + 1, idle_ms.saturating_sub(1)])
            }
            _ => self.random.below(20),
        }
    }

    fn ids(&mut self, stream: Option<&Stream>) -> Vec<EntryId> {
        let count = if self.random.once_in(60) { 0 } else { self.random.weighted(&[(5, 1), (3, 2), (2, 4), (1, 7)]) };
        (0..count).map(|_| self.id(stream)).collect()
    }

    /// The id of an entry or pending entry, or one next to a counter of the stream.
    fn id(&mut self, stream: Option<&Stream>) -> EntryId {
        let random = &mut self.random;
        let at_random = |random: &mut Random| EntryId::new(random.below(20), random.below(3));
        let Some(stream) = stream else { return at_random(random) };
        let groups: Vec<&Group> = stream.groups.values().collect();
        let mark = match random.below(20) {
            0..8 if !stream.entries.is_empty() => return random.pick(&stream.entries).id,
            8..14 if !groups.is_empty() => {
                let group = random.pick(&groups);
                if group.pending.is_empty() {
                    group.last_id
                } else {
                    return random.pick(&group.pending).id;
                }
            }
            14 => stream.last_id,
            15 => stream.max_deleted_id,
            16 => stream.first_id(),
            17 if self.profile.ends => {
                return random.pick(&[EntryId::MAX, EntryId::new(u64::MAX, u64::MAX - 2), EntryId::new(7, u64::MAX)]);
            }
            18 if random.once_in(8) => return random.pick(&[EntryId::MIN, EntryId::MAX]),
            _ => return at_random(random),
        };
        match random.below(4) {
            0 => mark.next().unwrap_or(mark),
            1 => mark.prev().unwrap_or(mark),
            _ => mark,
        }
    }
}

fn near_after(id: EntryId, random: &mut Random) -> EntryId {
    match random.below(8) {
        0 => EntryId::new(id.ms, u64::MAX),
        1 => EntryId::new(id.ms.saturating_add(random.between(1, 3)), random.below(2)),
        2 => id,
        _ => EntryId::new(id.ms, id.seq.saturating_add(random.between(1, 2))),
    }
}
