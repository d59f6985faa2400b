//! Finds the most frequent kinds of reasons, with their exact numbers.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

const KINDS_SHOWN_MAX: usize = 10;

/// Only the leading kinds keep their text. The 100,000 entries of a search therefore take about 3 MB if all of them differ.
#[derive(Default)]
pub(super) struct ReasonCounts {
    by_hash: BTreeMap<u64, u64>,
    /// The most frequent first. No other kind is more frequent than the last one.
    leading: Vec<(String, u64)>,
}

impl ReasonCounts {
    pub(super) fn add(&mut self, kind: String) {
        let count = self.by_hash.entry(BuildHasherDefault::<DefaultHasher>::default().hash_one(&kind)).or_default();
        *count += 1;
        match self.leading.iter_mut().find(|(leading, _)| *leading == kind) {
            Some((_, known)) => *known = *count,
            None => self.leading.push((kind, *count)),
        }
        self.leading.sort_by(|a, b| (Reverse(a.1), &a.0).cmp(&(Reverse(b.1), &b.0)));
        self.leading.truncate(KINDS_SHOWN_MAX);
    }

    /// The most frequent first, and equally frequent ones by their text.
    pub(super) fn into_leading(self) -> Vec<(String, u64)> {
        self.leading
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_main_reason_is_counted_exactly_among_thousands_of_others() {
        let mut counts = ReasonCounts::default();
        for n in 1..=6_000 {
            counts.add(if n % 1_500 == 0 { "timeout".to_owned() } else { format!("other {n}") });
        }
        let leading = counts.into_leading();
        assert_eq!((leading.len(), &leading[0], leading[1].1), (10, &("timeout".to_owned(), 4), 1));
    }
}
