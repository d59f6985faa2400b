//! Which blocks of the streams should move to the object store or back, and which segments the state names.

use std::collections::BTreeMap;

use crate::encoding::block::{Block, BlockError, Blocks};
use crate::keyspace::object::Object;
use crate::queries::entries::EntryPlan;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::entries::segment_records::{Segment, Segments};
use crate::stream::entries::segments::BlockRange;
use crate::stream::group::{Consumer, Group};
use crate::stream::references::References;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::quota::QuotaPart;
use crate::types::segment::{LocalLimits, SegmentId, SegmentRef};

/// The tasks for one stream in one plan, so that the other streams get their turn.
const TASKS_MAX: usize = 16;
/// Retention by age deletes whole segments. It has one loaded if that would make it later than this: an hour.
const RETENTION_DELAY_MS: u64 = 3_600_000;
/// The segments that one group keeps on the nodes for its waiting and deferred entries.
const GROUP_SEGMENTS_MAX: usize = 3;
/// If it needs more, they take turns, and one is replaced after this many milliseconds.
const SEGMENT_TURN_MS: u64 = 5_000;
/// A group that has had no reader for this many milliseconds keeps none.
const IDLE_MS: u64 = 60_000;

/// Where the entries of a stream are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OffloadInfo {
    pub limits: LocalLimits,
    pub segments: u64,
    /// The entries and their bytes that are only in the object store.
    pub offloaded_entries: u64,
    pub offloaded_bytes: u64,
    pub local_entries: u64,
    pub local_bytes: u64,
}

/// The settings of the leader for [`State::plan_offloads`].
#[derive(Debug, Clone, Copy)]
pub struct OffloadOptions {
    /// The bytes of entries in a segment. Only a segment with one block has more.
    pub segment_bytes: u64,
    /// A loaded segment stays for this many milliseconds, so that a command can use it together with others.
    pub loaded_ms: u64,
}

/// What the leader should do.
#[derive(Debug)]
pub enum OffloadTask {
    Upload(SegmentPlan),
    Evict(SegmentRef),
    Load(SegmentRef),
    /// Precedes the uploads of entries that a group has not passed. See [`Offload::LookAhead`](crate::Offload::LookAhead).
    LookAhead(StreamName, GroupName),
}

/// The blocks for a segment. It needs no lock.
#[derive(Debug)]
pub struct SegmentPlan {
    /// The incarnation of the stream.
    pub stream: u64,
    pub range: BlockRange,
    blocks: Vec<EntryPlan>,
}

impl SegmentPlan {
    fn new(incarnation: u64, stream: &Stream, range: BlockRange) -> Self {
        let (start, end) = (range.first, range.last);
        let plan = |part| EntryPlan { parts: vec![part], ..EntryPlan::of(None, start, end, false, u32::MAX) };
        Self { stream: incarnation, range, blocks: stream.entries.plan(start, end, false).map(plan).collect() }
    }

    /// The blocks without their deleted entries. [`BlockError::Missing`]: the plan is stale.
    pub fn read(&self, blocks: &dyn Blocks) -> Result<Vec<Block>, BlockError> {
        let read = |plan: &EntryPlan| {
            if let [part] = &plan.parts[..]
                && let (Some((key, entries)), None, 0) = (part.stored, &part.held, part.dead)
            {
                let block = blocks.get(key, entries)?;
                block.iter().try_for_each(|entry| entry.check_not_blank(key))?;
                return Ok(std::sync::Arc::unwrap_or_clone(block));
            }
            let mut block = Block::default();
            plan.run(blocks, usize::MAX)?.entries.iter().for_each(|entry| block.push(entry.id, &entry.fields));
            Ok(block)
        };
        self.blocks.iter().map(read).collect()
    }
}

fn info_of(stream: &Stream) -> OffloadInfo {
    let counters = stream.entries.counters();
    let none = Segments::default();
    let segments = stream.entries.segments().unwrap_or(&none);
    OffloadInfo {
        limits: segments.limits,
        segments: segments.len(),
        offloaded_entries: segments.entries,
        offloaded_bytes: segments.bytes,
        local_entries: counters.length - segments.entries,
        local_bytes: stream.entries.local_bytes(),
    }
}

impl State {
    fn offloading(&self) -> impl Iterator<Item = (&Object, &Segments)> {
        let objects = self.keyspace.offloading.iter().filter_map(|incarnation| self.keyspace.object(*incarnation));
        objects.filter_map(|object| Some((object, object.stream.entries.segments()?)))
    }

    /// `None` if the stream does not exist.
    pub fn offload_info(&self, stream: &StreamName) -> Option<OffloadInfo> {
        self.keyspace.stream(stream).map(info_of)
    }

    /// The streams that have had local limits.
    pub fn offload_infos(&self) -> impl Iterator<Item = (&StreamName, OffloadInfo)> {
        self.offloading().map(|(object, _)| (&object.info.key, info_of(&object.stream)))
    }

    /// The segments that have a record.
    pub fn segments(&self) -> impl Iterator<Item = SegmentRef> {
        self.offloading().flat_map(|(object, segments)| {
            segments.iter().map(|(first, segment)| SegmentRef {
                stream: object.info.incarnation,
                first,
                id: segment.id,
            })
        })
    }

    /// Returns true if a segment has entries that are nowhere else.
    pub fn is_offloaded(&self, segment: SegmentRef) -> bool {
        let record = self.keyspace.object(segment.stream).and_then(|object| object.stream.entries.record_of(segment));
        record.is_some_and(|record| record.loaded_ms.is_none())
    }

    /// The local blocks of a segment, if it is loaded. They are unchanged, because a change removes the record.
    pub fn loaded_segment(&self, segment: SegmentRef) -> Option<SegmentPlan> {
        let stream = &self.keyspace.object(segment.stream)?.stream;
        let record = stream.entries.record_of(segment).filter(|record| record.loaded_ms.is_some())?;
        let version = stream.entries.counters().bodies;
        let range = BlockRange { first: segment.first, last: record.last, entries: record.entries.into(), version };
        Some(SegmentPlan::new(segment.stream, stream, range))
    }

    /// The id of the last entry in a segment that has a record.
    pub fn last_in_segment(&self, segment: SegmentRef) -> Option<EntryId> {
        Some(self.keyspace.object(segment.stream)?.stream.entries.record_of(segment)?.last)
    }

    /// The offloaded segment after this one.
    pub fn next_segment(&self, segment: SegmentRef) -> Option<SegmentId> {
        self.keyspace.object(segment.stream)?.stream.entries.next_segment(segment.first, false)
    }

    /// The next tasks at `now_ms` of the state's clock. It visits the loaded segments, and the local blocks beyond the limits.
    pub fn plan_offloads(&self, now_ms: u64, options: OffloadOptions) -> Vec<OffloadTask> {
        let unix_ms = self.time_offset().to_unix(now_ms);
        let mut tasks = Vec::new();
        for (object, segments) in self.offloading() {
            let planner = Planner {
                incarnation: object.info.incarnation,
                stream: &object.stream,
                segments,
                options,
                now_ms,
                unix_ms,
            };
            tasks.extend(planner.tasks_for_records());
            let mut uploads = planner.uploads();
            if !self.keyspace.lacks_room_for(QuotaPart::Deliveries, &object.info.key) {
                for (name, group) in &object.stream.groups {
                    let count = uploads.len();
                    uploads.retain(|plan| !planner.must_look_ahead(group, plan.range));
                    if uploads.len() < count {
                        tasks.push(OffloadTask::LookAhead(object.info.key.clone(), name.clone()));
                    }
                }
            }
            tasks.extend(uploads.into_iter().map(OffloadTask::Upload));
        }
        tasks
    }
}

struct Planner<'a> {
    incarnation: u64,
    stream: &'a Stream,
    segments: &'a Segments,
    options: OffloadOptions,
    now_ms: u64,
    unix_ms: u64,
}

impl Planner<'_> {
    fn tasks_for_records(&self) -> Vec<OffloadTask> {
        let reference = |(first, record): (_, &Segment)| SegmentRef { stream: self.incarnation, first, id: record.id };
        if self.segments.limits == LocalLimits::default() {
            return self.segments.iter().take(TASKS_MAX).map(reference).map(OffloadTask::Load).collect();
        }
        let wanted = self.stream.groups.values().flat_map(|group| self.wanted_by(group));
        let wanted: BTreeMap<_, _> = wanted.chain(self.wanted_for_room()).collect();
        let overdue = self.segments.iter().take(1).filter(|(first, record)| {
            record.loaded_ms.is_none() && self.expires(*first, self.unix_ms.saturating_sub(RETENTION_DELAY_MS))
        });
        let loads =
            wanted.iter().filter(|(_, record)| record.loaded_ms.is_none()).map(|(first, record)| (*first, record));
        let unused = self.segments.loaded().filter(|(first, record)| {
            record.loaded_ms.is_some_and(|since_ms| since_ms.saturating_add(self.options.loaded_ms) <= self.now_ms)
                && !self.is_needed(*first, record.last)
                && !wanted.contains_key(first)
        });
        let evictions = unused.take(TASKS_MAX).map(reference).map(OffloadTask::Evict);
        overdue.chain(loads.take(TASKS_MAX)).map(reference).map(OffloadTask::Load).chain(evictions).collect()
    }

    /// The segments that a group which reorders its entries needs next. Its reads pass over offloaded entries while they find local
    /// ones, so only these loads let all tenants make progress.
    fn wanted_by(&self, group: &Group) -> Vec<(EntryId, Segment)> {
        let reorders = !group.unread().is_empty() || group.policy().is_some_and(|policy| policy.reorders());
        let is_idle = |consumer: &Consumer| consumer.seen_ms().saturating_add(IDLE_MS) < self.now_ms;
        if !reorders || group.limits().is_paused() || group.consumers().iter_after(None).all(is_idle) {
            return Vec::new();
        }
        let after = |id| self.stream.entries.early_id_after(id);
        let deferred = group.unread().to_refill(EntryId::MIN).filter_map(|(id, _)| after(id));
        let segments = group.queue().next_of_each().chain(deferred).filter_map(|id| self.segments.containing(id));
        let mut segments = Vec::from_iter(BTreeMap::from_iter(segments));
        let turn = self.now_ms / SEGMENT_TURN_MS % segments.len().max(1) as u64;
        segments.rotate_left(turn as usize);
        segments.truncate(GROUP_SEGMENTS_MAX);
        if !group.is_stalled() {
            segments.extend(after(group.position().last_id()).and_then(|id| self.segments.containing(id)));
        }
        let repaired_after =
            if group.must_rewind() { Some(group.unread_after()) } else { group.unread().rebuild_after() };
        segments.extend(repaired_after.and_then(after).and_then(|id| self.segments.containing(id)));
        segments
    }

    /// The next segment to be trimmed, if the stream has less room than that. Appends and the retention delete only whole
    /// offloaded segments, so the stream would stay full.
    fn wanted_for_room(&self) -> Option<(EntryId, Segment)> {
        let (capacity, counters) = (self.stream.extensions().capacity, self.stream.entries.counters());
        capacity.max_length.or(capacity.max_bytes)?;
        let is_acked = self.stream.references_of_retention() == References::Acked;
        let mut records = self.segments.iter();
        let (first, record) = records.find(|(first, it)| !(is_acked && self.stream.may_be_unread(*first, it.last)))?;
        capacity.reached(counters.length + u64::from(record.entries), counters.bytes + u64::from(record.bytes), 0)?;
        Some((first, *record))
    }

    /// Returns true if `id` is the first entry, and beyond the age of the retention at this Unix time.
    fn expires(&self, id: EntryId, unix_ms: u64) -> bool {
        let age_ms = self.stream.config().retention.max_age_ms;
        id == self.stream.entries.counters().first_id
            && age_ms.is_some_and(|age_ms| id.ms.saturating_add(age_ms) < unix_ms)
    }

    /// Returns true if entries must stay local: one is pending, or the next one of a group or of the retention.
    fn is_needed(&self, first: EntryId, last: EntryId) -> bool {
        let positions = self.stream.entries.last_before_block(first)..last;
        self.stream.has_pending(first, last)
            || self.stream.groups.values().any(|group| positions.contains(&group.position().last_id()))
            || self.expires(first, self.unix_ms.saturating_add(RETENTION_DELAY_MS))
            || first == self.stream.entries.counters().first_id && self.wanted_for_room().is_some()
    }

    /// Returns true if a group has not passed a range, and can do so without a segment.
    fn must_look_ahead(&self, group: &Group, range: BlockRange) -> bool {
        let Some(next) = group.position().last_id().next().filter(|next| *next <= range.last) else { return false };
        let mut blocks = self.stream.entries.spans_from(next).take_while(|block| block.first <= range.last);
        group.may_look_ahead_alone() && blocks.all(|block| block.segment.is_none())
    }

    /// Divides the old blocks into segments. The rest stays until it fills one, unless it lies before another segment.
    fn uploads(&self) -> Vec<SegmentPlan> {
        if self.stream.entries.is_indexing() {
            return Vec::new();
        }
        let LocalLimits { max_age_ms, max_bytes } = self.segments.limits;
        let mut newer_bytes = self.stream.entries.local_bytes();
        let mut tasks = Vec::new();
        let mut collected: Option<(BlockRange, u64)> = None;
        for extent in self.stream.entries.extents() {
            let is_complete = |(_, bytes): &mut (_, u64)| {
                extent.has_record || self.options.segment_bytes < *bytes + extent.local_bytes
            };
            if let Some((range, _)) = collected.take_if(is_complete)
                && !self.is_needed(range.first, range.last)
            {
                tasks.push(SegmentPlan::new(self.incarnation, self.stream, range));
            }
            newer_bytes -= extent.local_bytes;
            let is_old = max_bytes.is_some_and(|max| max <= newer_bytes)
                || max_age_ms.is_some_and(|age_ms| extent.range.last.ms.saturating_add(age_ms) < self.unix_ms);
            if !is_old || tasks.len() == TASKS_MAX {
                break;
            }
            if !extent.has_record {
                let (range, bytes) = collected.get_or_insert((BlockRange { entries: 0, ..extent.range }, 0));
                range.last = extent.range.last;
                range.entries += extent.range.entries;
                *bytes += extent.local_bytes;
            }
        }
        tasks
    }
}
