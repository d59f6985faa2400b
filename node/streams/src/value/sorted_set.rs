//! The operations of a [`Collection`] that is a sorted set.

use std::ops::Range;

use super::collection::{Collection, hashed};
use super::pages::{Item, Pages, Position};
use crate::limits::LINEAR_ITEMS_MAX;
use crate::types::number::Score;
use crate::types::value_type::ValueType;

impl Score {
    /// The score in the value of an item. Members of a set have no value, and count as 1.
    pub(crate) fn of(value: &[u8]) -> Score {
        Score(value.try_into().map_or(1.0, f64::from_be_bytes))
    }
}

impl Collection {
    /// A sorted set of distinct members that are in their order.
    pub(crate) fn from_scored(members: &[(Score, &[u8])]) -> Collection {
        let encoded: Vec<_> = members.iter().map(|(score, member)| (*member, score.0.to_be_bytes())).collect();
        let items = || encoded.iter().map(|(member, score)| -> Item<'_> { (member, score) });
        let is_hashed = LINEAR_ITEMS_MAX < members.len();
        let index = if is_hashed { hashed(items()) } else { Pages::default() };
        Collection { items: Pages::from_items(items()), index, is_hashed, ..Collection::new(ValueType::SortedSet) }
    }

    /// A hashed collection from its items in the order of their hashes. `None`: the type cannot be hashed.
    pub(super) fn from_hashed(kind: ValueType, by_name: Pages) -> Option<Collection> {
        let (items, index) = match kind {
            ValueType::Hash | ValueType::Set => (by_name, Pages::default()),
            ValueType::SortedSet => {
                let mut items: Vec<_> = by_name.iter().collect();
                items.sort_unstable_by_key(|(member, value)| (Score::of(value), *member));
                (Pages::from_items(items), by_name)
            }
            _ => return None,
        };
        Some(Collection { items, index, is_hashed: true, ..Collection::new(kind) })
    }

    pub(crate) fn score(&self, member: &[u8]) -> Option<Score> {
        self.get(member).map(Score::of)
    }

    /// The position of a member with this score, or where it would be added.
    pub(crate) fn position_of(&self, member: &[u8], score: Score) -> Position {
        self.items.partition_point(|(other, value)| (Score::of(value), other) < (score, member))
    }

    /// The score of a member, and its position among the names.
    pub(crate) fn find_member(&self, member: &[u8]) -> (Option<Score>, Position) {
        let (at, value) = self.locate(member);
        (value.map(Score::of), at)
    }

    /// Adds a member or changes its score, after [`Collection::find_member`].
    pub(crate) fn set_score(&mut self, member: &[u8], (old, at): (Option<Score>, Position), score: Score) {
        let value = score.0.to_be_bytes();
        if let Some(old) = old {
            self.items.remove(self.position_of(member, old));
        }
        self.items.insert(self.position_of(member, score), (member, &value));
        if self.is_hashed {
            if old.is_some() {
                self.index.replace(at, (member, &value))
            } else {
                self.index.insert(at, (member, &value))
            }
        } else if LINEAR_ITEMS_MAX < self.len() {
            self.index = hashed(self.items.iter());
            self.is_hashed = true;
        }
    }

    /// Returns false if the member does not exist.
    pub(crate) fn remove_member(&mut self, member: &[u8]) -> bool {
        let (Some(score), at) = self.find_member(member) else { return false };
        self.items.remove(self.position_of(member, score));
        if self.is_hashed {
            self.index.remove(at);
        }
        true
    }

    /// Removes the members with these ranks.
    pub(crate) fn remove_ranks(&mut self, ranks: Range<usize>) {
        // Removing one member from the index takes about as long as copying sixteen.
        let rebuilds_index = self.is_hashed && self.len() < 16 * ranks.len();
        if self.is_hashed && !rebuilds_index {
            for (member, _) in self.items.range(ranks.clone(), false) {
                self.index.remove(self.index.search(member).0);
            }
        }
        self.items.remove_range(ranks);
        if rebuilds_index {
            self.index = hashed(self.items.iter());
        }
    }
}
