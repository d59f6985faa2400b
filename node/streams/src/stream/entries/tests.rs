use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;

use super::segments::BlockRange;
use super::*;
use crate::encoding::codec;
use crate::encoding::freeze::{Frozen, Piece};
use crate::encoding::row::{RowKey, RowKind};
use crate::types::segment::{LocalLimits, SegmentId};

/// The rows in a store. Checks that no row of a body is written twice.
#[derive(Default)]
struct Store {
    rows: BTreeMap<RowKey, Bytes>,
}

impl Blocks for Store {
    fn get(&self, key: BlockKey, entries: u32) -> Result<Arc<Block>, BlockError> {
        let mut body = Block::default();
        let (_, to) = key.parts_from(1);
        for (part, row) in self.rows.range(key.row_key()..=to) {
            let (_, position) = part.body_part().unwrap();
            let part = Block::decode(row.clone()).unwrap();
            match position {
                0 => body = part,
                position => body.append_part(position, &part).unwrap(),
            }
        }
        Arc::new(body).cut(entries).ok_or(BlockError::Missing { key })
    }
}

impl Store {
    /// Writes the changes, then removes up to `thawed` bodies from memory.
    fn freeze(&mut self, entries: &mut Entries, thawed: usize) {
        let mut frozen = Piece::default();
        entries.take_dirty_head();
        entries.freeze(&mut frozen);
        let frozen = Frozen::from(frozen).into_rows();
        for (key, value) in frozen.rows {
            match value {
                Some(value) => {
                    let before = self.rows.insert(key.clone(), value);
                    assert!(before.is_none() || !key.is_body(), "{key:?} is written twice");
                }
                None => drop(self.rows.remove(&key)),
            };
        }
        frozen.bodies.iter().take(thawed).for_each(|body| drop(entries.thaw(body)));
    }

    fn index(&self) -> BTreeMap<EntryId, IndexRow> {
        let index = self.rows.iter().filter_map(|(key, row)| match BlockIndexKey::decode(key) {
            Some(BlockIndexKey { stream: 1, first }) => Some((first, codec::decode(row).unwrap())),
            _ => None,
        });
        index.collect()
    }

    /// The rows of bodies that no index row refers to.
    fn orphans(&self) -> Vec<RowKey> {
        let named: Vec<_> = self.index().iter().filter_map(|(first, row)| row.body_of(1, *first)).collect();
        let mut bodies: Vec<RowKey> = self.rows.keys().filter(|key| key.is_body()).cloned().collect();
        bodies.retain(|key| {
            let (block, position) = key.body_part().unwrap();
            !named.iter().any(|(named, entries)| *named == block && position < *entries)
        });
        bodies
    }
}

fn all_rows(entries: &Entries, store: &Store) -> BTreeMap<RowKey, Bytes> {
    let mut all = Piece::default();
    entries.all_rows(store, &mut all).unwrap();
    Frozen::from(all).into_rows().rows.into_iter().map(|(key, value)| (key, value.unwrap())).collect()
}

#[derive(Debug, Clone)]
enum Step {
    /// Number of entries, and their size in bytes.
    Append(u8, u16),
    /// Delete every n-th entry: the step, and the first one.
    Delete(usize, usize),
    Trim(Bound),
    TrimBlocks(Bound, u64),
    /// Lower the last id as far as possible.
    LowerLastId,
    /// Then remove this many bodies from memory, and continue with what is restored from the rows.
    Freeze {
        thaw: usize,
        restore: bool,
    },
    Begin,
    Rollback,
}

fn step() -> impl Strategy<Value = Step> {
    let bound = || {
        prop_oneof![
            (0u64..300).prop_map(Bound::Length),
            (0u64..300).prop_map(|ms| Bound::MinId(EntryId::new(ms, 0))),
            (0u64..20_000).prop_map(Bound::Bytes),
        ]
    };
    prop_oneof![
        6 => (1u8..80, 0u16..400).prop_map(|(count, bytes)| Step::Append(count, bytes)),
        4 => (0usize..200, 1usize..8).prop_map(|(from, every)| Step::Delete(from, every)),
        1 => bound().prop_map(Step::Trim),
        1 => (bound(), 0u64..200).prop_map(|(bound, limit)| Step::TrimBlocks(bound, limit)),
        3 => Just(Step::LowerLastId),
        3 => (prop::sample::select(vec![0, 1, usize::MAX]), any::<bool>()).prop_map(|(thaw, restore)| Step::Freeze { thaw, restore }),
        2 => Just(Step::Begin),
        2 => Just(Step::Rollback),
    ]
}

proptest! {
    /// The entries behave as an ordered map with correct counts and sizes, in any sequence of freeze, thaw, restore and
    /// rollback, and even if ids are used again.
    #[test]
    fn are_an_ordered_map(steps in prop::collection::vec(step(), 0..60)) {
        let (mut entries, mut store) = (Entries::new(1), Store::default());
        let mut model: BTreeMap<EntryId, u64> = BTreeMap::new();
        let mut begun = None;
        for step in steps {
            match step {
                Step::Append(count, bytes) => {
                    let fields = Fields::from_pairs([("f", vec![b'x'; bytes.into()])]).unwrap();
                    for _ in 0..count {
                        let id = EntryId::new(entries.counters().last_id.ms + 1, 0);
                        entries.append(id, &fields);
                        model.insert(id, size(fields.packed_len()));
                    }
                }
                Step::Delete(from, every) => {
                    for id in model.keys().copied().skip(from).step_by(every).collect::<Vec<_>>() {
                        prop_assert_eq!(entries.delete(id, &store), Ok(true));
                        prop_assert_eq!(entries.delete(id, &store), Ok(false));
                        model.remove(&id);
                    }
                }
                Step::Trim(bound) => {
                    let mut expected = 0;
                    while let Some((&oldest, _)) = model.first_key_value()
                        && !bound.holds(model.len() as u64, model.values().sum(), oldest)
                    {
                        model.pop_first();
                        expected += 1;
                    }
                    prop_assert_eq!(entries.trim(bound, None, &store), Ok(expected));
                }
                Step::TrimBlocks(bound, limit) => {
                    let removed = entries.trim_blocks(bound, Some(limit));
                    prop_assert!(removed <= limit);
                    for _ in 0..removed {
                        let oldest = model.first_key_value().map(|(id, _)| *id).unwrap();
                        prop_assert!(!bound.holds(model.len() as u64, model.values().sum(), oldest));
                        model.pop_first();
                    }
                }
                Step::LowerLastId => {
                    let last_id = entries.last_live().unwrap_or_default();
                    entries.set_last_id(last_id, entries.counters().entries_added, EntryId::MIN);
                }
                Step::Freeze { .. } if begun.is_some() => {
                    begun = None;
                }
                Step::Freeze { thaw, restore } => {
                    store.freeze(&mut entries, thaw);
                    prop_assert_eq!(store.orphans(), []);
                    let mut restored = Entries::restore(1, *entries.counters());
                    store.index().into_iter().for_each(|(first, row)| restored.restore_block(first, row).unwrap());
                    restored.finish_restore().unwrap();
                    prop_assert_eq!(&all_rows(&entries, &store), &all_rows(&restored, &store));
                    if restore {
                        entries = restored;
                    }
                }
                Step::Begin if begun.is_none() => {
                    begun = Some((entries.clone(), *entries.counters(), all_rows(&entries, &store), model.clone()));
                }
                Step::Begin => {}
                Step::Rollback => {
                    if let Some((saved, counters, rows, before)) = begun.take() {
                        entries = saved;
                        prop_assert_eq!(*entries.counters(), counters);
                        prop_assert_eq!(all_rows(&entries, &store), rows);
                        model = before;
                    }
                }
            }
            let Counters { length, bytes, first_id, .. } = *entries.counters();
            prop_assert_eq!(length, model.len() as u64);
            prop_assert_eq!(bytes, model.values().sum::<u64>());
            prop_assert_eq!(first_id, model.keys().next().copied().unwrap_or_default());
            prop_assert_eq!(entries.last_live(), model.keys().next_back().copied());
            let mut seen = Vec::new();
            entries.scan(EntryId::MIN, &store, |entry| {
                seen.push((entry.id(), size(entry.packed_len())));
                true
            }).unwrap();
            prop_assert!(seen.iter().eq(model.iter().map(|(id, bytes)| (*id, *bytes)).collect::<Vec<_>>().iter()));
            let mut cursor = entries.cursor(&store);
            for ms in 0..entries.counters().last_id.ms + 2 {
                let id = EntryId::new(ms, 0);
                prop_assert_eq!(cursor.contains(id), Ok(model.contains_key(&id)));
            }
        }
    }
}

proptest! {
    /// Each block of the stream can be a segment. The extents have all local blocks, and at most one segment more than those.
    #[test]
    fn extents_skip_the_segments_between_local_blocks(steps in prop::collection::vec((0usize..30, 0..8), 0..80)) {
        let mut entries = Entries::new(1);
        entries.set_local_limits(LocalLimits::default());
        let fields = Fields::from_pairs([("f", "v")]).unwrap();
        (1..=3_001).for_each(|ms| entries.append(EntryId::new(ms, 0), &fields));
        let ranges: Vec<_> = entries.extents().map(|extent| BlockRange { version: u64::MAX, ..extent.range }).collect();
        for (position, kind) in steps {
            let range = ranges[position];
            match entries.segments().unwrap().containing(range.first) {
                None => entries.offload(range, SegmentId { deadline_ms: 0, random: 0 }).unwrap(),
                Some((first, record)) if record.loaded_ms.is_some() && kind < 4 => entries.evict(first, record),
                Some((first, record)) if record.loaded_ms.is_some() => entries.forget_segment(first),
                Some((first, record)) if kind < 3 => {
                    let mut body = Block::default();
                    (range.first.ms..=range.last.ms).for_each(|ms| body.push(EntryId::new(ms, 0), &fields));
                    entries.load(first, record, vec![body], 0).unwrap();
                }
                Some(_) => {}
            }
            let (local, offloaded): (Vec<_>, Vec<_>) = entries.extents().partition(|extent| 0 < extent.local_bytes);
            let expected = entries.blocks.range(..).take(30).filter(|(_, block)| !block.is_segment).map(|(first, _)| first);
            prop_assert!(local.iter().map(|extent| extent.range.first).eq(expected));
            prop_assert!(offloaded.len() <= local.len() + 1);
            let segments = entries.segments().unwrap();
            let loaded = segments.iter().filter(|(_, record)| record.loaded_ms.is_some());
            prop_assert!(segments.loaded().map(|(first, _)| first).eq(loaded.map(|(first, _)| first)));
        }
    }
}
