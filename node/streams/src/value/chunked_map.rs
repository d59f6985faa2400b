//! An ordered map that allocates little more than its entries need.
//!
//! The nodes of a [`BTreeMap`] have a fixed size, and are about two thirds full if the keys arrive in random order. This map keeps
//! neighbouring entries in vectors that grow in small steps, and uses a [`BTreeMap`] only to find the vector.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

/// A chunk with more entries is split.
const ENTRIES_MAX: usize = 24;
/// The number of entries by which the allocation of a chunk grows.
const STEP: usize = 2;

/// Entries in the order of their keys.
type Chunk<K, V> = Vec<(K, V)>;

#[derive(Debug)]
pub(super) struct ChunkedMap<K, V> {
    /// The entries before those of `later`.
    first: Chunk<K, V>,
    /// Each chunk under the least key that belongs to it. None is empty.
    later: BTreeMap<K, Chunk<K, V>>,
    len: usize,
}

impl<K, V> Default for ChunkedMap<K, V> {
    fn default() -> Self {
        Self { first: Vec::new(), later: BTreeMap::new(), len: 0 }
    }
}

/// The index of a key in a chunk, or where it would be added. A linear search lets the processor read ahead.
fn search<K: Ord, V>(chunk: &[(K, V)], key: &K) -> Result<usize, usize> {
    match chunk.iter().enumerate().find(|(_, (other, _))| key <= other) {
        Some((index, (other, _))) if other == key => Ok(index),
        Some((index, _)) => Err(index),
        None => Err(chunk.len()),
    }
}

impl<K: Ord + Clone, V> ChunkedMap<K, V> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    fn chunk(&self, key: &K) -> &Chunk<K, V> {
        self.later.range(..=key).next_back().map_or(&self.first, |(_, chunk)| chunk)
    }

    /// The chunk to which a key belongs, with its key in `later`.
    fn chunk_mut(&mut self, key: &K) -> (Option<&K>, &mut Chunk<K, V>) {
        self.later.range_mut(..=key).next_back().map_or((None, &mut self.first), |(least, chunk)| (Some(least), chunk))
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        let chunk = self.chunk(key);
        chunk.get(search(chunk, key).ok()?).map(|(_, value)| value)
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let (_, chunk) = self.chunk_mut(key);
        let index = search(chunk, key).ok()?;
        chunk.get_mut(index).map(|(_, value)| value)
    }

    /// Returns the previous value of the key.
    pub(super) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (_, chunk) = self.chunk_mut(&key);
        let index = match search(chunk, &key) {
            Ok(index) => return chunk.get_mut(index).map(|(_, old)| std::mem::replace(old, value)),
            Err(index) => index,
        };
        if chunk.len() == chunk.capacity() {
            chunk.reserve_exact(STEP);
        }
        chunk.insert(index, (key, value));
        if ENTRIES_MAX < chunk.len() {
            let upper = chunk.split_off(chunk.len() / 2);
            reallocate(chunk);
            self.later.extend(upper.first().map(|(least, _)| least.clone()).map(|least| (least, upper)));
        }
        self.len += 1;
        None
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let (least, chunk) = self.chunk_mut(key);
        let (_, value) = chunk.remove(search(chunk, key).ok()?);
        if let Some(least) = least.filter(|_| chunk.is_empty()).cloned() {
            self.later.remove(&least);
        } else if 2 * chunk.len() + STEP < chunk.capacity() {
            reallocate(chunk);
        }
        self.len -= 1;
        Some(value)
    }

    /// The entries from a key on.
    pub(super) fn iter_from(&self, key: &K) -> impl Iterator<Item = &(K, V)> + use<'_, K, V> {
        let chunk = self.chunk(key);
        let (Ok(index) | Err(index)) = search(chunk, key);
        chunk.iter().skip(index).chain(self.later.range((Excluded(key), Unbounded)).flat_map(|(_, chunk)| chunk))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &(K, V)> {
        self.first.iter().chain(self.later.values().flatten())
    }

    pub(super) fn into_entries(self) -> impl Iterator<Item = (K, V)> {
        self.first.into_iter().chain(self.later.into_values().flatten())
    }
}

/// Moves the entries to an allocation of their size. After `shrink_to_fit`, mimalloc keeps one that is at least half used.
fn reallocate<T>(chunk: &mut Vec<T>) {
    let mut exact = Vec::with_capacity(chunk.len());
    exact.append(chunk);
    *chunk = exact;
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn it_behaves_like_a_btree_map(steps in prop::collection::vec((0..100u8, 0..400u16), 0..1_500)) {
            let (mut map, mut expected) = (ChunkedMap::default(), BTreeMap::new());
            for (kind, key) in steps {
                match kind {
                    0..70 => prop_assert_eq!(map.insert(key, kind), expected.insert(key, kind)),
                    70..85 => prop_assert_eq!(map.get_mut(&key), expected.get_mut(&key)),
                    85..99 => prop_assert_eq!(map.remove(&key), expected.remove(&key)),
                    // Empties whole chunks.
                    _ => for key in key.saturating_sub(60)..key {
                        prop_assert_eq!(map.remove(&key), expected.remove(&key));
                    },
                }
                prop_assert_eq!((map.get(&key), map.len()), (expected.get(&key), expected.len()));
                prop_assert!(map.iter_from(&key).map(|(key, value)| (key, value)).eq(expected.range(key..)));
            }
            prop_assert!(map.later.values().all(|chunk| (1..=ENTRIES_MAX).contains(&chunk.len())));
            prop_assert_eq!(map.iter().count(), expected.len());
            prop_assert!(map.into_entries().eq(expected));
        }
    }
}
