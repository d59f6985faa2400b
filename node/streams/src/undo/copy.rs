//! Divides a key into the steps of an [`Import`](crate::Import).

use std::collections::BTreeSet;
use std::iter;
use std::sync::Arc;

use super::entries::EntryReader;
use super::losses::Content;
use crate::commands::import::{ImportStep, Step, StreamPart};
use crate::commands::values::restore::add_items;
use crate::commands::values::{End, StringWrite};
use crate::state::State;
use crate::stream::Stream;
use crate::stream::config::{Retention, StreamConfig};
use crate::stream::counters::Counters;
use crate::stream::group::import::Member;
use crate::types::blob::Blob;
use crate::types::entry_id::EntryId;
use crate::types::names::Key;
use crate::types::segment::LocalLimits;
use crate::types::value_type::ValueType;
use crate::value::record::Value;

/// A step ends with the item that reaches this size.
const STEP_BYTES: usize = 256 << 10;
/// What each item adds to that size besides its content.
const ITEM_BYTES: usize = 128;

type Steps<'a> = Box<dyn Iterator<Item = Step> + Send + 'a>;

/// What an import sends: the [first steps](KeyCopy::first_steps), the entries, and the [last steps](KeyCopy::last_steps).
pub struct KeyCopy {
    pub entries: Option<EntryReader>,
    /// A stream with segments may be larger than the disks, so its copy is offloaded while it grows.
    pub limits: Option<LocalLimits>,
    /// About how much stays on the disk of each node.
    pub local_bytes: u64,
    pub(super) content: Content,
    pub(super) counters: Counters,
    pub(super) key_field: Option<Blob>,
    pub(super) last_step: ImportStep,
    pub(super) left_out: BTreeSet<Vec<u8>>,
}

impl KeyCopy {
    /// Creates `target` as a copy of `key`, without expiries and retention, which could delete it at once. `None` if there is no key.
    pub fn new(state: &State, key: &Key, target: &Key) -> Option<Self> {
        let groups = state.keyspace.stream(key).into_iter().flat_map(|stream| stream.groups.iter());
        let policies =
            groups.filter_map(|(name, group)| Some((name.clone(), group.policy()?.for_copy(key, target)))).collect();
        let last_step = ImportStep::of(Step::Finish(target.clone(), policies));
        Some(match Content::of(state, key)? {
            Content::Value(value) => Self::of_value(value, last_step),
            Content::Stream(mut stream) => {
                // The original appends the ticks.
                if key != target
                    && let Some(schedule) = &mut Arc::make_mut(&mut stream).schedule
                {
                    schedule.pause_all();
                }
                let limits = stream.entries.segments().map(|it| it.limits).filter(|it| *it != LocalLimits::default());
                let counters = *stream.entries.counters();
                let local_bytes = if limits.is_some() { stream.entries.local_bytes() } else { counters.bytes };
                let entries = Some(EntryReader { lost: stream.clone(), live: None, loss: None });
                Self {
                    entries,
                    limits,
                    local_bytes,
                    key_field: stream.entries.key_field().cloned(),
                    content: Content::Stream(stream),
                    counters,
                    last_step,
                    left_out: BTreeSet::new(),
                }
            }
        })
    }

    pub(super) fn of_value(value: Value, last_step: ImportStep) -> Self {
        let (local_bytes, counters) = (value.memory_bytes(), Counters::default());
        Self {
            entries: None,
            limits: None,
            local_bytes,
            content: Content::Value(value),
            key_field: None,
            counters,
            last_step,
            left_out: BTreeSet::new(),
        }
    }

    /// Removes chosen elements from a list, set or sorted set. Returns them, and the copy unless it is empty.
    pub fn without(mut self, is_chosen: impl Fn(&[u8]) -> bool) -> (Vec<Vec<u8>>, Option<Self>) {
        let Content::Value(value) = &self.content else { return (Vec::new(), Some(self)) };
        let Some(all) = value.collection().filter(|it| it.kind != ValueType::Hash) else {
            return (Vec::new(), Some(self));
        };
        let chosen: Vec<_> =
            all.items.iter().map(|(name, _)| name).filter(|name| is_chosen(name)).map(<[u8]>::to_vec).collect();
        let is_empty = chosen.len() == all.len();
        self.left_out.extend(chosen.iter().cloned());
        (chosen, (!is_empty).then_some(self))
    }

    /// Whether a group can write dead letters as soon as the copy is complete.
    pub fn has_policies(&self) -> bool {
        matches!(&self.content, Content::Stream(stream) if stream.groups.values().any(|group| group.policy().is_some()))
    }

    /// The elements of a value, or the key field and the groups of a stream. These come before the entries, so that those are indexed,
    /// and the segments with pending entries stay local.
    pub fn first_steps(&self) -> Box<dyn Iterator<Item = ImportStep> + Send + '_> {
        match &self.content {
            Content::Value(value) => Box::new(value_steps(value, &self.left_out).map(ImportStep::of)),
            Content::Stream(stream) => {
                let key_field = self.key_field.clone().map(Step::KeyField);
                Box::new(key_field.into_iter().chain(group_parts(stream).map(Step::Stream)).map(ImportStep::of))
            }
        }
    }

    /// `length` is the number of entries that were sent.
    pub fn last_steps(&self, length: u64) -> Box<dyn Iterator<Item = ImportStep> + Send + '_> {
        let last = iter::once(self.last_step.clone());
        let Content::Stream(stream) = &self.content else { return Box::new(last) };
        let counters = Counters { length, entries_added: self.counters.entries_added.max(length), ..self.counters };
        Box::new(other_parts(stream, counters).map(Step::Stream).map(ImportStep::of).chain(last))
    }
}

fn chunks<T>(items: impl Iterator<Item = T>, byte_len: fn(&T) -> usize) -> impl Iterator<Item = Vec<T>> {
    let mut items = items.fuse();
    iter::from_fn(move || {
        let mut chunk = Vec::new();
        let mut bytes = 0;
        while bytes < STEP_BYTES
            && let Some(item) = items.next()
        {
            bytes += ITEM_BYTES + byte_len(&item);
            chunk.push(item);
        }
        (!chunk.is_empty()).then_some(chunk)
    })
}

fn group_parts(stream: &Stream) -> impl Iterator<Item = StreamPart> {
    stream.groups.iter().flat_map(|(name, group)| {
        let members = chunks(group.export_members(), Member::byte_len).map(|it| StreamPart::Members(name.clone(), it));
        iter::once(StreamPart::Group(name.clone(), Box::new(group.export()))).chain(members)
    })
}

fn other_parts(stream: &Stream, counters: Counters) -> impl Iterator<Item = StreamPart> {
    let config = StreamConfig { retention: Retention::default(), ..*stream.config() };
    let last_ticket = stream.schedule.as_ref().map_or(0, |schedule| schedule.added());
    let keys =
        chunks(stream.producers().export(), |(producer, key, _)| producer.as_bytes().len() + key.as_bytes().len());
    let scheduled = stream.schedule.iter().flat_map(|schedule| schedule.iter_from(EntryId::MIN));
    let scheduled = chunks(scheduled.map(|(ticket, fields)| (ticket, fields.clone())), |(_, it)| it.packed_len());
    let named = stream.schedule.iter().flat_map(|schedule| schedule.named().iter());
    let named = chunks(named.map(|(name, named)| (name.clone(), named.clone())), |(name, it)| it.size(name) as usize);
    iter::once(StreamPart::Head(counters, config, last_ticket))
        .chain(stream.extended_settings().map(StreamPart::Extensions))
        .chain(keys.map(StreamPart::IdempotencyKeys))
        .chain(scheduled.map(StreamPart::Scheduled))
        .chain(named.map(StreamPart::NamedSchedules))
}

fn value_steps<'a>(value: &'a Value, left_out: &'a BTreeSet<Vec<u8>>) -> Steps<'a> {
    if let Some(text) = value.text() {
        let piece = move |start: usize| text.range(start..text.len().min(start + STEP_BYTES));
        let starts = (0..text.len().max(1)).step_by(STEP_BYTES);
        return Box::new(starts.map(move |start| Step::Value(StringWrite::Append(piece(start)).into())));
    }
    let step = |items: Vec<(&[u8], &[u8])>| Step::Value(add_items(value.kind(), &items, End::Back));
    let is_kept = |(name, _): &(&[u8], &[u8])| !left_out.contains(*name);
    match value {
        Value::Large(large) => {
            Box::new(chunks(large.items.iter().filter(is_kept), |(name, it)| name.len() + it.len()).map(step))
        }
        small => Box::new(small.collection().map(|page| step(page.items.iter().filter(is_kept).collect())).into_iter()),
    }
}
