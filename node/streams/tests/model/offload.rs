//! Repeats the runs that agree with the model on a state that offloads all that it can. Its replies must be the same.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_streams::*;

use super::coverage::Coverage;
use super::generate::Generator;
use super::run::{Event, random};
use crate::support::Store;

/// Both states apply an event at the same multiple of this index. The commands for segments come in between.
const STRIDE: u64 = 1_000;

#[derive(Default)]
struct Offloading {
    state: State,
    store: Store,
    objects: BTreeMap<SegmentId, Arc<[Block]>>,
    /// Uploads whose record follows the next event.
    late: Vec<Offload>,
    loads: u64,
}

impl Blocks for Offloading {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        self.store.get(key, entries)
    }

    fn segment(&self, segment: SegmentRef, _: Option<SegmentId>) -> Result<Arc<[Block]>, BlockError> {
        Ok(self.objects[&segment.id].clone())
    }
}

impl Offloading {
    fn execute(&mut self, command: impl Into<Command>) -> Outcome {
        let proposal = encode_proposal(0, None, &command.into(), 0, 0);
        self.state.apply(self.state.applied_index() + 1, &proposal, &self.store, false).unwrap().outcome
    }

    fn load(&mut self, segment: SegmentRef) {
        self.execute(Offload::load(segment, &self.objects[&segment.id])).unwrap();
    }

    /// The next tasks, without the blocks that they would read.
    fn planned(&self) -> Vec<String> {
        let describe = |task| match task {
            OffloadTask::Upload(plan) => format!("{} {:?}", plan.stream, plan.range),
            task => format!("{task:?}"),
        };
        let options = OffloadOptions { segment_bytes: 0, loaded_ms: 0 };
        self.state.plan_offloads(self.state.clock_ms(), options).into_iter().map(describe).collect()
    }

    fn offload(&mut self, streams: &[&StreamName], segment_bytes: u64) {
        let limits = LocalLimits { max_bytes: Some(0), max_age_ms: None };
        let settings = streams.iter().take(5).map(|stream| Offload::Configure((*stream).clone(), limits));
        for command in std::mem::take(&mut self.late).into_iter().chain(settings) {
            let _may_be_outdated = self.execute(command);
        }
        for task in self.state.plan_offloads(self.state.clock_ms(), OffloadOptions { segment_bytes, loaded_ms: 0 }) {
            match task {
                OffloadTask::Upload(plan) => {
                    let id = SegmentId { deadline_ms: u64::MAX, random: self.objects.len() as u64 };
                    self.objects.insert(id, plan.read(&self.store).unwrap().into());
                    self.late.push(Offload::Record(plan.stream, plan.range, id));
                }
                OffloadTask::Evict(segment) => drop(self.execute(Offload::Evict(segment)).unwrap()),
                OffloadTask::Load(segment) => self.load(segment),
                // It changes what the group reports. See `queues`.
                OffloadTask::LookAhead(..) => {}
            }
        }
    }

    fn apply(&mut self, index: u64, proposal: &Proposal) -> Applied {
        // These trims delete only whole segments, which the next test checks.
        let trims_locally = |command: &Command| {
            matches!(
                command,
                Command::FireTimers(_) | Command::EnforceRetention(_) | Command::Append(Append { trim: Some(_), .. })
            )
        };
        // Groups that reorder their entries pass over offloaded ones, and a capacity counts whole segments. See `queues`.
        let may_skip = |key: &StreamName| {
            let groups = self.state.groups(key, None, 10).unwrap_or_default();
            let mut infos = groups.iter().map(|it| self.state.policy_info(key, &it.group).unwrap());
            self.state.capacity(key).is_some()
                || infos.any(|it| it.policy.is_some() || it.waiting.or(it.deferred).is_some())
        };
        let needs_all = |it: &Command| {
            trims_locally(it)
                || matches!(it, Command::SetPolicy(_) | Command::SetCapacity(_))
                // These end after a few segments, and a trim keeps inner ones. See `key_field`.
                || matches!(it, Command::EraseKey(_) | Command::Query(Query::Range(RangeQuery { key: Some(_), .. })))
                || matches!(it, Command::Trim(trim) if self.state.key_field_info(&trim.stream).is_ok_and(|it| it.field.is_some()))
                || it.keys().into_iter().any(may_skip)
        };
        if proposal.command.operations().any(needs_all) {
            self.state.segments().collect::<Vec<_>>().into_iter().for_each(|segment| self.load(segment));
        }
        let bytes = proposal.encode();
        while let Err(Refusal::Offloaded(segment)) =
            self.state.clone().apply(index, &bytes, &self.store, true).unwrap().outcome
        {
            // The refused attempt must leave no trace, also on a node without the client.
            let refused = self.state.apply(self.state.applied_index() + 1, &bytes, &self.store, false).unwrap();
            assert_eq!((refused.outcome, refused.changes), (Err(Refusal::Offloaded(segment)), Vec::new()));
            self.load(segment);
            self.loads += 1;
        }
        self.state.apply(index, &bytes, &self.store, true).unwrap()
    }
}

#[test]
fn segments_change_no_reply() {
    let (mut loads, mut segments) = (0, 0);
    let runs = super::setting("MILLSTREAM_OFFLOAD_RUNS").unwrap_or(20);
    // Small entries fill no block in one run, so there would be nothing to offload.
    let seeds = (1..).filter(|&seed| Generator::new(seed).has_large_entries());
    for (run, seed) in (1..=runs.max(60)).zip(seeds) {
        // Few seeds have most of the loads, and each change of the generator chooses others.
        if runs < run && 100 < loads {
            break;
        }
        let (mut plain, mut other) = (State::new(), Offloading::default());
        let events = random(seed, 600, &mut Coverage::default()).map_err(|(_, it)| it).unwrap();
        for (event, n) in events.iter().zip(1..) {
            let Event::Propose(proposal) = event else {
                other.store.checkpoint(&mut other.state);
                if *event == Event::Restart {
                    let tasks = other.planned();
                    other.state = other.store.restore();
                    assert_eq!(other.planned(), tasks, "seed {seed}, event {n}");
                }
                continue;
            };
            // A stream with segments cannot get a key field, and a compacted one cannot be offloaded.
            let is_refused = |it: &Command| {
                matches!(it, Command::SetKeyField(_)) && !other.objects.is_empty()
                    || matches!(it, Command::SetCompaction(_))
            };
            if proposal.command.operations().any(is_refused) {
                continue;
            }
            let expected = plain.apply(n * STRIDE, &proposal.encode(), &NoBlocks, true).unwrap();
            let found = other.apply(n * STRIDE, proposal);
            assert_eq!(found.outcome, expected.outcome, "seed {seed}, event {n}: {:?}", proposal.command);
            assert!(found.entries == expected.entries, "seed {seed}, event {n}");
            let streams: Vec<_> = proposal.command.operations().flat_map(Command::keys).collect();
            other.offload(&streams, seed % 3 * 20_000);
            if let Some(&stream) = streams.first() {
                let query = RangeQuery {
                    stream: stream.clone(),
                    start: EntryId::MIN,
                    end: EntryId::MAX,
                    reverse: n % 2 == 0,
                    count: n as u32,
                    key: None,
                };
                let expected = plain.range(&query).run(&NoBlocks, usize::MAX);
                assert!(other.state.range(&query).run(&other, usize::MAX) == expected, "seed {seed}, event {n}");
            }
        }
        loads += other.loads;
        segments += other.objects.len();
    }
    assert!(100 < loads && 100 < segments, "{loads} loads of {segments} segments");
}

#[test]
fn appends_and_retention_delete_whole_segments_and_load_none() {
    let stream = StreamName::new("s").unwrap();
    let append = |trim| {
        let fields = Fields::from_pairs([("f", "v")]).unwrap();
        Append {
            stream: stream.clone(),
            id: NewId::Auto,
            fields,
            no_create: false,
            trim,
            idempotency: None,
            defaults: None,
            if_key_last_id: None,
        }
    };
    for references in [References::Keep, References::Delete, References::Acked] {
        let mut node = Offloading::default();
        (0..1_000).for_each(|_| drop(node.execute(append(None)).unwrap()));
        let position = GroupPosition::End;
        let group = GroupName::new("g").unwrap();
        node.execute(CreateGroup {
            stream: stream.clone(),
            group,
            position,
            create_stream: false,
            entries_read: None,
            defaults: None,
        })
        .unwrap();
        // Each block of 100 entries becomes a segment.
        (0..2).for_each(|_| node.offload(&[&stream], 0));
        let policy = |keep, limit: Option<u64>| TrimPolicy {
            threshold: TrimThreshold::MaxLength(keep),
            approximate: limit.is_some(),
            limit,
            references,
            node_size: None,
        };
        let retention = Some(Retention { max_length: Some(450), references, ..Retention::default() });
        let configure = ConfigureStream {
            stream: stream.clone(),
            create_stream: false,
            idempotency_duration_s: None,
            idempotency_keys_max: None,
            retention,
        };
        let commands: [Command; 4] = [
            append(Some(policy(750, None))).into(),
            append(Some(policy(0, Some(10)))).into(),
            configure.into(),
            EnforceRetention { streams: vec![stream.clone()] }.into(),
        ];
        let lengths = commands.map(|command| {
            node.execute(command).unwrap();
            node.state.key_summary(&stream).unwrap().length
        });
        assert_eq!(lengths, [801, 702, 702, 502], "{references:?}");
        let exact = node.execute(Trim { stream: stream.clone(), policy: policy(450, None) });
        assert!(matches!(exact, Err(Refusal::Offloaded(_))), "{exact:?}");
    }
}
