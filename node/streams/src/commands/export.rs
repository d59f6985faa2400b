//! Divides a key into the steps of an [`Import`](super::Import).

use std::iter;

use super::import::{ImportStep, Step, StreamPart};
use super::values::{AddMembers, End, HashWrite, ListWrite, SetWrite, SortedSetWrite, StringWrite, ValueWrite};
use crate::state::State;
use crate::stream::Stream;
use crate::stream::config::{Retention, StreamConfig};
use crate::stream::group::import::Member;
use crate::types::blob::Blob;
use crate::types::entry_id::EntryId;
use crate::types::names::Key;
use crate::types::number::Score;
use crate::types::value_type::ValueType;
use crate::value::record::Value;

/// A step ends with the item that reaches this size.
const STEP_BYTES: usize = 256 << 10;
/// What each item adds to that size besides its content.
const ITEM_BYTES: usize = 128;

type Steps<'a> = Box<dyn Iterator<Item = Step> + Send + 'a>;

impl State {
    /// The steps that create `target` as a copy of `key`. Those with the [entries](ImportStep::entries) of a stream must come
    /// before them. The copy has no expiries and no retention, which could delete it at once.
    pub fn export<'a>(&'a self, key: &Key, target: &Key) -> Box<dyn Iterator<Item = ImportStep> + Send + 'a> {
        let stream = self.keyspace.stream(key);
        let content: Steps<'a> = match (stream, self.keyspace.values.get(key)) {
            (Some(stream), _) => Box::new(stream_parts(stream).map(Step::Stream)),
            (None, Some(record)) => value_steps(&record.value),
            (None, None) => Box::new(iter::empty()),
        };
        let groups = stream.iter().flat_map(|stream| stream.groups.iter());
        let policies = groups.filter_map(|(name, group)| Some((name.clone(), group.policy()?.clone()))).collect();
        Box::new(content.chain([Step::Finish(target.clone(), policies)]).map(ImportStep::of))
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

fn stream_parts(stream: &Stream) -> impl Iterator<Item = StreamPart> {
    let config = StreamConfig { retention: Retention::default(), ..*stream.config() };
    let last_ticket = stream.schedule.as_ref().map_or(0, |schedule| schedule.added());
    let keys =
        chunks(stream.producers().export(), |(producer, key, _)| producer.as_bytes().len() + key.as_bytes().len());
    let groups = stream.groups.iter().flat_map(|(name, group)| {
        let members = chunks(group.export_members(), Member::byte_len).map(|it| StreamPart::Members(name.clone(), it));
        iter::once(StreamPart::Group(name.clone(), Box::new(group.export()))).chain(members)
    });
    let scheduled = stream.schedule.iter().flat_map(|schedule| schedule.iter_from(EntryId::MIN));
    let scheduled = chunks(scheduled.map(|(ticket, fields)| (ticket, fields.clone())), |(_, it)| it.packed_len());
    iter::once(StreamPart::Head(*stream.entries.counters(), config, last_ticket))
        .chain(keys.map(StreamPart::IdempotencyKeys))
        .chain(groups)
        .chain(scheduled.map(StreamPart::Scheduled))
}

fn value_steps(value: &Value) -> Steps<'_> {
    if let Some(text) = value.text() {
        let piece = move |start: usize| text.range(start..text.len().min(start + STEP_BYTES));
        let starts = (0..text.len().max(1)).step_by(STEP_BYTES);
        return Box::new(starts.map(move |start| Step::Value(StringWrite::Append(piece(start)).into())));
    }
    let step = |items: Vec<(&[u8], &[u8])>| Step::Value(add_items(value.kind(), &items));
    match value {
        Value::Large(large) => Box::new(chunks(large.items.iter(), |(name, it)| name.len() + it.len()).map(step)),
        small => Box::new(small.collection().map(|page| step(page.items.iter().collect())).into_iter()),
    }
}

fn add_items(kind: ValueType, items: &[(&[u8], &[u8])]) -> ValueWrite {
    let names = || items.iter().map(|(name, _)| Blob::from(*name)).collect();
    match kind {
        ValueType::Hash => HashWrite::Set(items.iter().map(|&(name, it)| (name.into(), it.into())).collect()).into(),
        ValueType::Set => SetWrite::Add(names()).into(),
        ValueType::SortedSet => {
            let members = items.iter().map(|&(name, score)| (Score::of(score), name.into())).collect();
            let add = AddMembers { members, condition: None, towards: None, counts_changes: false, increments: false };
            SortedSetWrite::Add(add).into()
        }
        _ => ListWrite::Push { end: End::Back, elements: names(), if_present: false }.into(),
    }
}
