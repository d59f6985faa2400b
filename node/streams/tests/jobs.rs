//! A state with one group, a simulated clock and an object store, for tests with Redis requests.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_streams::*;
use millstream_streams_model::Model;

use crate::support::{Store, redis_command};

/// The stream `s` with the group `g`. The ids of its entries are 1-0, 2-0 and so on.
#[derive(Default)]
pub(crate) struct Jobs {
    pub(crate) state: State,
    pub(crate) store: Store,
    pub(crate) now_ms: u64,
    pub(crate) added: u64,
    objects: BTreeMap<SegmentId, Vec<Block>>,
    pub(crate) is_store_down: bool,
    /// The bytes of the stored blocks that commands have read.
    pub(crate) bytes_read: Cell<u64>,
    /// It checks each outcome.
    model: Option<Model>,
}

struct CountedStore<'a>(&'a Store, &'a Cell<u64>);

impl Blocks for CountedStore<'_> {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        self.0.get(key, entries).inspect(|block| self.1.update(|bytes| bytes + block.packed_len() as u64))
    }
}

impl Jobs {
    pub(crate) fn new(policy: &str) -> Jobs {
        Jobs::checked_by(None, policy)
    }

    pub(crate) fn checked_by(model: Option<Model>, policy: &str) -> Jobs {
        Jobs::start(Jobs { model, ..Jobs::default() }, policy)
    }

    /// For the data that an earlier release leaves to this one.
    pub(crate) fn following(rules: Rules, policy: &str) -> Jobs {
        let mut jobs = Jobs { state: State::before_first_entry(), ..Jobs::default() };
        jobs.apply(WriteValues::switch_to(rules).into()).outcome.unwrap();
        Jobs::start(jobs, policy)
    }

    pub(crate) fn finish_upgrade(&mut self) {
        self.apply(FinishUpgrade { version: levels::Version::NEWEST }.into()).outcome.unwrap();
    }

    fn start(mut jobs: Jobs, policy: &str) -> Jobs {
        jobs.now_ms = 1_800_000_000_000;
        jobs.run("XGROUP CREATE s g 0 MKSTREAM");
        jobs.run(&format!("XGROUP POLICY s g {policy}"));
        jobs
    }

    /// Loads the segments that the command needs, as a node does.
    pub(crate) fn apply(&mut self, command: Command) -> Applied {
        let proposal = Proposal { at_ms: self.now_ms, request: None, command, bytes_max: 0, users_at: 0 };
        loop {
            let store = CountedStore(&self.store, &self.bytes_read);
            let applied = self.state.apply(self.state.applied_index() + 1, &proposal.encode(), &store, true).unwrap();
            self.model.iter_mut().for_each(|model| model.step(applied.index, &proposal, &applied.outcome).unwrap());
            match applied.outcome {
                Err(Refusal::Offloaded(segment)) if !self.is_store_down => self.load(segment),
                _ => return applied,
            }
        }
    }

    pub(crate) fn load(&mut self, segment: SegmentRef) {
        self.apply(Offload::load(segment, &self.objects[&segment.id]).into()).outcome.unwrap();
    }

    /// Does the tasks of a leader that keeps as little as it can, with one block in each segment. Returns the local bytes.
    pub(crate) fn offload(&mut self) -> u64 {
        self.apply(Offload::Configure(names().0, LocalLimits { max_bytes: Some(0), max_age_ms: None }).into());
        while let Some(task) =
            self.state.plan_offloads(self.now_ms, OffloadOptions { segment_bytes: 0, loaded_ms: 0 }).pop()
        {
            match task {
                OffloadTask::Upload(plan) => {
                    let id = SegmentId { deadline_ms: u64::MAX, random: self.objects.len() as u64 };
                    self.objects.insert(id, plan.read(&self.store).unwrap());
                    self.apply(Offload::Record(plan.stream, plan.range, id).into()).outcome.unwrap();
                }
                OffloadTask::Evict(segment) => drop(self.apply(Offload::Evict(segment).into()).outcome.unwrap()),
                OffloadTask::Load(segment) => self.load(segment),
                OffloadTask::LookAhead(stream, group) => {
                    self.apply(Offload::LookAhead(stream, group).into()).outcome.unwrap();
                }
            }
        }
        self.state.offload_info(&names().0).unwrap().local_bytes
    }

    /// Appends entries with the fields `tenant` and `key`, which `of` derives from a counter.
    pub(crate) fn add_each(&mut self, count: u64, of: impl Fn(u64) -> (u64, u64)) {
        let Command::Append(append) = redis_command(0, "XADD s 1 a b") else { panic!() };
        for first in (0..count).step_by(1_000) {
            let each = |n| {
                let fields =
                    Fields::from_pairs([("tenant", of(n).0.to_string()), ("key", of(n).1.to_string())]).unwrap();
                Append { id: NewId::Explicit(EntryId::new(self.added + n + 1, 0)), fields, ..append.clone() }.into()
            };
            let operations = (first..count.min(first + 1_000)).map(each).collect();
            self.apply(Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing }.into()).outcome.unwrap();
        }
        self.added += count;
    }

    /// Reads and acknowledges until nothing comes.
    pub(crate) fn drain(&mut self, count: u32) -> Vec<u64> {
        let mut all = Vec::new();
        while let ids @ [_, ..] = &self.read("worker", count)[..] {
            self.ack(ids);
            all.extend(ids);
        }
        all
    }

    pub(crate) fn report(&self) -> GroupReport {
        self.state.group_report(&names().0, &names().1, self.now_ms).unwrap()
    }

    pub(crate) fn length(&self, stream: &str) -> u64 {
        self.state.stream_info(&stream.parse().unwrap()).map_or(0, |info| info.length)
    }

    pub(crate) fn retain(&mut self, retention: Retention) -> Outcome {
        let (stream, retention) = (names().0, Some(retention));
        self.apply(
            ConfigureStream {
                stream,
                create_stream: false,
                idempotency_duration_s: None,
                idempotency_keys_max: None,
                retention,
            }
            .into(),
        )
        .outcome
    }

    pub(crate) fn run(&mut self, request: &str) -> Reply {
        self.apply(redis_command(0, request)).outcome.unwrap_or_else(|refusal| panic!("{request}: {refusal}"))
    }

    pub(crate) fn refusal(&mut self, request: &str) -> String {
        self.apply(redis_command(0, request)).outcome.unwrap_err().to_string()
    }

    pub(crate) fn add(&mut self, count: u64, fields: &str) {
        let Command::Append(append) = redis_command(0, &format!("XADD s 1 {fields}")) else { panic!() };
        for _ in 0..count {
            self.added += 1;
            let id = NewId::Explicit(EntryId::new(self.added, 0));
            self.apply(Append { id, ..append.clone() }.into()).outcome.unwrap();
        }
    }

    /// Reads new entries as a node does: again while the read has only skipped entries.
    pub(crate) fn read(&mut self, consumer: &str, count: u32) -> Vec<u64> {
        loop {
            let request = format!("XREADGROUP GROUP g {consumer} COUNT {count} STREAMS s >");
            let Reply::Delivered(delivered) = self.run(&request) else { panic!() };
            if !delivered.is_empty() || !delivered.more {
                return delivered.streams[0].ids.iter().map(|id| id.ms).collect();
            }
        }
    }

    pub(crate) fn ack(&mut self, ids: &[u64]) {
        let (stream, group) = names();
        if !ids.is_empty() {
            let ids = ids.iter().map(|ms| EntryId::new(*ms, 0)).collect();
            self.apply(Ack { stream, group, ids }.into()).outcome.unwrap();
        }
    }

    /// Lets time pass, and fires each timer when it is due.
    pub(crate) fn wait(&mut self, ms: u64) {
        let end_ms = self.now_ms + ms;
        while let Some((at_ms, timer)) = self.next_timer().filter(|(at_ms, _)| *at_ms <= end_ms) {
            self.now_ms = self.now_ms.max(at_ms);
            self.apply(self.state.plan_timers(vec![timer], self.now_ms).into()).outcome.unwrap();
        }
        self.now_ms = end_ms;
    }

    pub(crate) fn next_timer(&self) -> Option<(u64, Timer)> {
        self.state.timers().next().map(|(at_ms, timer)| (at_ms, timer.clone()))
    }

    pub(crate) fn restart(&mut self) {
        self.store.checkpoint(&mut self.state);
        self.state = self.store.restore();
    }

    pub(crate) fn info(&self) -> PolicyInfo {
        let (stream, group) = names();
        self.state.policy_info(&stream, &group).unwrap()
    }

    pub(crate) fn lag(&self) -> Option<u64> {
        self.state.groups(&names().0, None, 1).unwrap()[0].lag
    }

    /// The ids in the dead letters, each with its number of own fields and its reason.
    pub(crate) fn dead_letters(&mut self) -> Vec<(u64, usize, String)> {
        let (stream, group) = names();
        let letters = self.apply(redis_command(0, "XRANGE dead - + COUNT 10000")).entries;
        let describe = |entry: &Entry| {
            let letter = DeadLetter::parse(entry.fields.iter(), &stream, &group).unwrap();
            (letter.id.ms, letter.fields.len(), String::from_utf8(letter.reason.to_vec()).unwrap())
        };
        letters.iter().flatten().map(describe).collect()
    }
}

pub(crate) fn names() -> (StreamName, GroupName) {
    (StreamName::new("s").unwrap(), GroupName::new("g").unwrap())
}
