//! Sets of entry ids that consist of ranges.

use std::sync::Arc;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::entry_id::EntryId;

/// Each range has the ids after its first bound, up to and including its second one. The ranges are ordered, and do not touch. Cheap
/// to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct IdRanges(Arc<Vec<(EntryId, EntryId)>>);

impl IdRanges {
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (EntryId, EntryId)> {
        self.0.iter().copied()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// The greatest id.
    pub(crate) fn last(&self) -> Option<EntryId> {
        self.0.last().map(|(_, last)| *last)
    }

    /// The end of the range that has `id`.
    pub(crate) fn end_of(&self, id: EntryId) -> Option<EntryId> {
        let (after, last) = *self.0.get(self.0.partition_point(|(_, last)| *last < id))?;
        (after < id).then_some(last)
    }

    pub(crate) fn contains(&self, id: EntryId) -> bool {
        self.end_of(id).is_some()
    }

    /// The end of the range that directly follows a position, or else that position.
    pub(crate) fn skip(&self, position: EntryId) -> EntryId {
        position.next().and_then(|next| self.end_of(next)).unwrap_or(position)
    }

    /// Adds a range that begins no earlier than the last one.
    pub(crate) fn push(&mut self, after: EntryId, last: EntryId) {
        let ranges = Arc::make_mut(&mut self.0);
        match ranges.last_mut() {
            _ if last <= after => {}
            Some((_, end)) if after <= *end => *end = last.max(*end),
            _ => ranges.push((after, last)),
        }
    }

    pub(crate) fn difference(&self, other: &IdRanges) -> IdRanges {
        let mut rest = IdRanges::default();
        for (mut after, last) in self.iter() {
            let later = &other.0[other.0.partition_point(|(_, end)| *end <= after)..];
            for &(begin, end) in later.iter().take_while(|(begin, _)| *begin < last) {
                rest.push(after, begin);
                after = end;
            }
            rest.push(after, last);
        }
        rest
    }
}

/// The union of ranges in any order.
impl FromIterator<(EntryId, EntryId)> for IdRanges {
    fn from_iter<T: IntoIterator<Item = (EntryId, EntryId)>>(ranges: T) -> Self {
        let (mut ranges, mut union) = (Vec::from_iter(ranges), IdRanges::default());
        ranges.sort_unstable();
        ranges.into_iter().for_each(|(after, last)| union.push(after, last));
        union
    }
}

impl<C> Encode<C> for IdRanges {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), encode::Error<W::Error>> {
        self.0.encode(e, context)
    }
}

impl<'b, C> Decode<'b, C> for IdRanges {
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        Vec::<(EntryId, EntryId)>::decode(d, context).map(Self::from_iter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unions_and_differences_are_those_of_sets() {
        let id = |n: u64| EntryId::new(0, n);
        let set = |bits: u64| IdRanges::from_iter((0..6).filter(|n| bits >> n & 1 == 1).map(|n| (id(n), id(n + 1))));
        for (a, b) in (0..64).flat_map(|a| (0..64).map(move |b| (a, b))) {
            assert_eq!(set(a).difference(&set(b)), set(a & !b));
            assert_eq!(IdRanges::from_iter(set(a).iter().chain(set(b).iter())), set(a | b));
            assert_eq!(set(a).skip(id(0)), id(a.trailing_ones().into()));
        }
    }
}
