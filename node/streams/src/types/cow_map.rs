//! Ordered maps and sets that are cloned in constant time. The key space is built from them.
//!
//! A map is a B+ tree whose nodes are shared between clones. A change copies only the shared nodes on the path to its key, and
//! changes the others in place. So a clone is all that a rollback or a script needs, and it costs what is changed afterwards.
//!
//! Nodes grow in small steps, because a million small keys must not take much more memory than their data. They are removed when
//! they are empty, and never merged.

use std::ops::{Bound, RangeBounds};

use ecow::EcoVec;

/// A node with more entries is split.
const ENTRIES_MAX: usize = 24;
/// The allocation of a node grows by about this many bytes.
const STEP_BYTES: usize = 160;
/// The allocation of a node shrinks if more bytes than these are unused.
const SPARE_BYTES_MAX: usize = 1_000;

/// An ordered map with copy-on-write nodes. Its methods have the meaning of those of [`BTreeMap`](std::collections::BTreeMap).
#[derive(Debug, Clone)]
pub(crate) struct CowMap<K, V> {
    root: Node<K, V>,
    len: usize,
}

/// Only a leaf at the root can be empty.
#[derive(Debug, Clone)]
enum Node<K, V> {
    Leaf(EcoVec<(K, V)>),
    /// Each child with its least key.
    Branch(EcoVec<(K, Node<K, V>)>),
}

impl<K, V> Default for CowMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K, V> CowMap<K, V> {
    pub(crate) const fn new() -> Self {
        Self { root: Node::Leaf(EcoVec::new()), len: 0 }
    }
}

/// The number of entries whose keys are less than `key`, or also equal to it.
#[inline]
fn count_before<K: Ord, T>(entries: &[(K, T)], key: &K, with_equal: bool) -> usize {
    if with_equal {
        partition_point(entries, |other| other <= key)
    } else {
        partition_point(entries, |other| other < key)
    }
}

/// Tests every fourth key, and then single ones. That needs about as many comparisons as a binary search, but the processor can load the
/// keys in parallel. A binary search waits for one cache miss after the other.
#[inline]
fn partition_point<K, T>(entries: &[(K, T)], is_before: impl Fn(&K) -> bool) -> usize {
    let mut rest = entries;
    while let [_, _, _, (key, _), later @ ..] = rest
        && is_before(key)
    {
        rest = later;
    }
    while let [(key, _), later @ ..] = rest
        && is_before(key)
    {
        rest = later;
    }
    entries.len() - rest.len()
}

#[inline(always)]
fn search<K: Ord, T>(entries: &[(K, T)], key: &K) -> Result<usize, usize> {
    let before = count_before(entries, key, true);
    before.checked_sub(1).filter(|&last| entries[last].0 == *key).ok_or(before)
}

/// Returns true if `key` is greater than all keys of the entries. Deliveries and a restart insert such keys, which need no search.
fn follows<K: Ord, T>(entries: &[(K, T)], key: &K) -> bool {
    entries.last().is_some_and(|(last, _)| last < key)
}

/// The index of the child to which a key belongs.
#[inline]
fn child_for<K: Ord, T>(children: &[(K, T)], key: &K) -> usize {
    count_before(children, key, true).saturating_sub(1)
}

fn step<T>() -> usize {
    (STEP_BYTES / size_of::<T>()).clamp(2, 8)
}

/// Moves the entries to an allocation with space for `spare` more.
#[inline(never)]
fn reallocate<T: Clone>(entries: &mut EcoVec<T>, spare: usize) {
    let old = std::mem::replace(entries, EcoVec::with_capacity(entries.len() + spare));
    // `extend` checks for each entry whether the node is shared. That pays off only if it saves the entry's clone.
    if std::mem::needs_drop::<T>() { entries.extend(old) } else { entries.extend_from_slice(&old) }
}

/// Inserts an entry into a node, and returns the upper part of the node if it was split. `is_last`: no node follows this one.
fn insert_at<T: Clone>(entries: &mut EcoVec<T>, index: usize, entry: T, is_last: bool) -> Option<EcoVec<T>> {
    // Most keys of streams arrive in ascending order. Their nodes stay full.
    if is_last && index == ENTRIES_MAX {
        let mut upper = EcoVec::with_capacity(ENTRIES_MAX);
        upper.push(entry);
        return Some(upper);
    }
    if entries.len() == entries.capacity() {
        reallocate(entries, step::<T>());
    }
    entries.insert(index, entry);
    if entries.len() <= ENTRIES_MAX {
        return None;
    }
    let half = entries.len() / 2;
    let upper = if std::mem::needs_drop::<T>() { entries.drain(half..).collect() } else { entries[half..].into() };
    entries.truncate(half);
    reallocate(entries, 0);
    Some(upper)
}

fn remove_at<T: Clone>(entries: &mut EcoVec<T>, index: usize) -> T {
    let entry = entries.remove(index);
    // Small entries leave little space unused, and are often those of a queue, which is about to empty the node.
    if !entries.is_empty() && SPARE_BYTES_MAX < (entries.capacity() - entries.len()) * size_of::<T>() {
        reallocate(entries, 0);
    }
    entry
}

impl<K: Ord + Clone, V: Clone> Node<K, V> {
    fn least(&self) -> Option<&K> {
        match self {
            Node::Leaf(entries) => entries.first().map(|(key, _)| key),
            Node::Branch(children) => children.first().map(|(key, _)| key),
        }
    }

    fn into_child(self) -> Option<(K, Self)> {
        Some((self.least()?.clone(), self))
    }

    /// Returns the previous value, and the upper part of the node if it was split.
    fn insert(&mut self, key: K, value: V, is_last: bool) -> (Option<V>, Option<Self>) {
        match self {
            Node::Leaf(entries) if is_last && follows(entries, &key) => {
                (None, insert_at(entries, entries.len(), (key, value), is_last).map(Node::Leaf))
            }
            Node::Leaf(entries) => match search(entries, &key) {
                Ok(index) => (Some(std::mem::replace(&mut entries.make_mut()[index].1, value)), None),
                Err(index) => (None, insert_at(entries, index, (key, value), is_last).map(Node::Leaf)),
            },
            Node::Branch(children) => {
                let before = if is_last && follows(children, &key) {
                    children.len()
                } else {
                    count_before(children, &key, true)
                };
                let index = before.saturating_sub(1);
                let is_last_child = is_last && index + 1 == children.len();
                let (least, child) = &mut children.make_mut()[index];
                if before == 0 {
                    *least = key.clone();
                }
                let (old, upper) = child.insert(key, value, is_last_child);
                let upper = upper.and_then(Node::into_child);
                (old, upper.and_then(|upper| insert_at(children, index + 1, upper, is_last)).map(Node::Branch))
            }
        }
    }

    /// Returns the entry, and whether it was the first of this node.
    fn remove(&mut self, key: &K) -> Option<((K, V), bool)> {
        match self {
            // Most entries that are removed are the oldest of a queue.
            Node::Leaf(entries) if entries.first().is_some_and(|first| first.0 == *key) => {
                Some((remove_at(entries, 0), true))
            }
            Node::Leaf(entries) => search(entries, key).ok().map(|index| (remove_at(entries, index), false)),
            Node::Branch(children) => {
                let index = if children[0].0 == *key { 0 } else { child_for(children, key) };
                let (least, child) = &mut children.make_mut()[index];
                let (entry, was_first) = child.remove(key)?;
                if was_first {
                    match child.least() {
                        Some(next) => *least = next.clone(),
                        None => drop(remove_at(children, index)),
                    }
                }
                Some((entry, was_first && index == 0))
            }
        }
    }
}

impl<K: Ord, V> Node<K, V> {
    /// The first entry within a lower bound, with the later entries of its leaf.
    fn starting_at(&self, start: Bound<&K>) -> &[(K, V)] {
        match (self, start) {
            (Node::Leaf(entries), Bound::Unbounded) => entries,
            (Node::Leaf(entries), Bound::Included(key) | Bound::Excluded(key)) => {
                &entries[count_before(entries, key, matches!(start, Bound::Excluded(_)))..]
            }
            (Node::Branch(children), Bound::Unbounded) => children[0].1.starting_at(start),
            (Node::Branch(children), Bound::Included(key) | Bound::Excluded(key)) => {
                let index = child_for(children, key);
                match (children[index].1.starting_at(start), children.get(index + 1)) {
                    ([], Some((_, next))) => next.starting_at(Bound::Unbounded),
                    (found, _) => found,
                }
            }
        }
    }

    /// The last entry within an upper bound, with the earlier entries of its leaf.
    fn ending_at(&self, end: Bound<&K>) -> &[(K, V)] {
        fn within<'a, K: Ord, T>(entries: &'a [(K, T)], end: Bound<&K>) -> &'a [(K, T)] {
            match end {
                Bound::Unbounded => entries,
                Bound::Included(key) | Bound::Excluded(key) => {
                    &entries[..count_before(entries, key, matches!(end, Bound::Included(_)))]
                }
            }
        }
        match self {
            Node::Leaf(entries) => within(entries, end),
            Node::Branch(children) => within(children, end).last().map_or(&[], |(_, child)| child.ending_at(end)),
        }
    }
}

impl<K: Ord, V> CowMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    #[inline]
    pub(crate) fn get_key_value(&self, key: &K) -> Option<(&K, &V)> {
        let mut node = &self.root;
        loop {
            match node {
                Node::Leaf(entries) => return entries.get(search(entries, key).ok()?).map(as_pair),
                Node::Branch(children) => node = &children[child_for(children, key)].1,
            }
        }
    }

    #[inline]
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.get_key_value(key).map(|(_, value)| value)
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.get_key_value(key).is_some()
    }

    /// The entry with the greatest key that is not greater than `key`.
    pub(crate) fn floor(&self, key: &K) -> Option<(&K, &V)> {
        self.root.ending_at(Bound::Included(key)).last().map(as_pair)
    }

    pub(crate) fn first_key_value(&self) -> Option<(&K, &V)> {
        self.root.starting_at(Bound::Unbounded).first().map(as_pair)
    }

    pub(crate) fn last_key_value(&self) -> Option<(&K, &V)> {
        self.root.ending_at(Bound::Unbounded).last().map(as_pair)
    }

    /// A range that ends before its start is empty.
    pub(crate) fn range(&self, range: impl RangeBounds<K>) -> Range<'_, K, V> {
        Range::new(&self.root, range.start_bound(), range.end_bound())
    }

    pub(crate) fn iter(&self) -> Range<'_, K, V> {
        self.range(..)
    }

    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = &K> {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.iter().map(|(_, value)| value)
    }
}

impl<K: Ord + Clone, V: Clone> CowMap<K, V> {
    /// See [`CowMap::floor`].
    #[inline]
    pub(crate) fn floor_mut(&mut self, key: &K) -> Option<(&K, &mut V)> {
        let mut node = &mut self.root;
        loop {
            match node {
                Node::Leaf(entries) => {
                    let index = count_before(entries, key, true).checked_sub(1)?;
                    let (key, value) = &mut entries.make_mut()[index];
                    return Some((key, value));
                }
                Node::Branch(children) => {
                    let index = count_before(children, key, true).checked_sub(1)?;
                    node = &mut children.make_mut()[index].1;
                }
            }
        }
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.floor_mut(key).filter(|(found, _)| *found == key).map(|(_, value)| value)
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (old, upper) = self.root.insert(key, value, true);
        if let Some(upper) = upper {
            let lower = std::mem::replace(&mut self.root, Node::Leaf(EcoVec::new()));
            self.root = Node::Branch([lower, upper].into_iter().filter_map(Node::into_child).collect());
        }
        self.len += usize::from(old.is_none());
        old
    }

    pub(crate) fn remove_entry(&mut self, key: &K) -> Option<(K, V)> {
        let (entry, _) = self.root.remove(key)?;
        while let Node::Branch(children) = &mut self.root
            && children.len() == 1
        {
            self.root = children.remove(0).1;
        }
        self.len -= 1;
        Some(entry)
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.remove_entry(key).map(|(_, value)| value)
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        self.remove_entry(&self.root.least()?.clone())
    }

    pub(crate) fn pop_last(&mut self) -> Option<(K, V)> {
        self.remove_entry(&self.last_key_value()?.0.clone())
    }
}

impl<'a, K: Ord, V> IntoIterator for &'a CowMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Range<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// A list: the keys are the positions.
impl<V: Clone> CowMap<usize, V> {
    pub(crate) fn push(&mut self, value: V) {
        self.insert(self.len, value);
    }
}

fn as_pair<K, V>((key, value): &(K, V)) -> (&K, &V) {
    (key, value)
}

/// The entries of a map between two keys. It finds each further leaf from the root, so it needs no allocation.
pub(crate) struct Range<'a, K, V> {
    root: &'a Node<K, V>,
    /// Begins with the next entry. Both slices are empty at the end.
    front: &'a [(K, V)],
    /// Ends with the last entry.
    back: &'a [(K, V)],
}

impl<'a, K: Ord, V> Range<'a, K, V> {
    fn new(root: &'a Node<K, V>, start: Bound<&K>, end: Bound<&K>) -> Self {
        let front = root.starting_at(start);
        let back = root.ending_at(end);
        match front.first().zip(back.last()) {
            Some((first, last)) if first.0 <= last.0 => Range { root, front, back },
            _ => Range { root, front: &[], back: &[] },
        }
    }

    /// Ends the range if it has only one entry left, and returns true then.
    fn take_only(&mut self) -> bool {
        let is_only = self.front.first().zip(self.back.last()).is_some_and(|(first, last)| std::ptr::eq(first, last));
        if is_only {
            self.front = &[];
            self.back = &[];
        }
        is_only
    }
}

impl<'a, K: Ord, V> Iterator for Range<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        let (entry, rest) = self.front.split_first()?;
        if !self.take_only() {
            self.front = if rest.is_empty() { self.root.starting_at(Bound::Excluded(&entry.0)) } else { rest };
        }
        Some(as_pair(entry))
    }
}

impl<K: Ord, V> DoubleEndedIterator for Range<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let (entry, rest) = self.back.split_last()?;
        if !self.take_only() {
            self.back = if rest.is_empty() { self.root.ending_at(Bound::Excluded(&entry.0)) } else { rest };
        }
        Some(as_pair(entry))
    }
}

/// An ordered set with copy-on-write nodes. Its methods have the meaning of those of [`BTreeSet`](std::collections::BTreeSet).
#[derive(Debug, Clone)]
pub(crate) struct CowSet<K>(CowMap<K, ()>);

impl<K> Default for CowSet<K> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K> CowSet<K> {
    pub(crate) const fn new() -> Self {
        Self(CowMap::new())
    }
}

impl<K: Ord + Clone> CowSet<K> {
    /// The least key that is not less than `key`. It searches once, and a range searches twice.
    pub(crate) fn ceiling(&self, key: &K) -> Option<&K> {
        self.0.root.starting_at(Bound::Included(key)).first().map(|(key, ())| key)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn first(&self) -> Option<&K> {
        self.0.root.least()
    }

    pub(crate) fn last(&self) -> Option<&K> {
        self.0.last_key_value().map(|(key, ())| key)
    }

    pub(crate) fn range<R: RangeBounds<K>>(&self, range: R) -> impl DoubleEndedIterator<Item = &K> + use<'_, K, R> {
        self.0.range(range).map(|(key, ())| key)
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &K> {
        self.0.keys()
    }

    pub(crate) fn insert(&mut self, key: K) -> bool {
        self.0.insert(key, ()).is_none()
    }

    pub(crate) fn remove(&mut self, key: &K) -> bool {
        self.0.remove_entry(key).is_some()
    }

    pub(crate) fn pop_first(&mut self) -> Option<K> {
        self.0.pop_first().map(|(key, ())| key)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn it_behaves_like_a_btree_map_and_clones_do_not_change(
            steps in prop::collection::vec((0..100u8, 0..2_000u16, 0..150u16), 0..600),
        ) {
            let (mut map, mut expected) = (CowMap::default(), BTreeMap::new());
            let mut clones = Vec::new();
            for (kind, key, count) in steps {
                match kind {
                    0..40 => prop_assert_eq!(map.insert(key, kind), expected.insert(key, kind)),
                    40..50 => for key in key..key + count {
                        prop_assert_eq!(map.insert(key, kind), expected.insert(key, kind));
                    },
                    50..65 => {
                        prop_assert_eq!(map.get_mut(&key).map(|it| *it += 1), expected.get_mut(&key).map(|it| *it += 1));
                    }
                    65..80 => prop_assert_eq!(map.remove(&key), expected.remove(&key)),
                    80..86 => for key in key..key + count {
                        prop_assert_eq!(map.remove(&key), expected.remove(&key));
                    },
                    86..92 => prop_assert_eq!(map.pop_first(), expected.pop_first()),
                    92..97 => prop_assert_eq!(map.pop_last(), expected.pop_last()),
                    _ => clones.push((map.clone(), expected.clone())),
                }
                prop_assert_eq!((map.get(&key), map.len()), (expected.get(&key), expected.len()));
                prop_assert_eq!(map.floor(&key), expected.range(..=key).next_back());
                prop_assert!(map.range(key..key + count).eq(expected.range(key..key + count)));
                let after = (Bound::Excluded(key), Bound::Included(key + count));
                prop_assert!(map.range(after).rev().eq(expected.range(after).rev()));
            }
            clones.push((map, expected));
            for (mut map, mut expected) in clones {
                prop_assert!(map.iter().eq(expected.iter()));
                while let Some(entry) = expected.pop_first() {
                    prop_assert_eq!(map.pop_first(), Some(entry));
                }
                prop_assert_eq!(map.iter().next(), None);
            }
        }
    }

    #[test]
    fn a_change_copies_only_the_path_to_its_key() {
        let value = std::sync::Arc::new(());
        let mut map = CowMap::default();
        (0..100_000).for_each(|_| map.push(value.clone()));
        let saved = map.clone();
        map.insert(50_000, value.clone());
        assert!(std::sync::Arc::strong_count(&value) <= 1 + saved.len() + ENTRIES_MAX);
    }
}
