//! Outlines: the ids and lengths of the entries of a stored block, with the few fields by which groups order and filter them.
//!
//! A group that reorders entries takes each from another block. With outlines, a node delivers and deletes such entries without reading
//! their blocks. An outline follows from its body, which never changes. So it is only cached, and no outcome depends on whether a node
//! has it.
//!
//! ```text
//! entry: ms - previous ms | seq, or seq - previous seq if ms is the same | packed length | length | the named fields, packed
//! ```

use std::sync::Arc;

use crate::types::blob::Blob;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::varint;

/// A set of names of fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldNames(Blob);

impl FieldNames {
    pub(crate) fn new<'a>(names: impl Iterator<Item = &'a [u8]>) -> FieldNames {
        let mut names: Vec<_> = names.collect();
        names.sort_unstable();
        names.dedup();
        let mut encoded = Vec::new();
        names.into_iter().for_each(|name| varint::put_bytes(&mut encoded, name));
        FieldNames(encoded[..].into())
    }

    /// The names that are in either set.
    pub fn union(&self, other: &FieldNames) -> FieldNames {
        FieldNames::new(self.iter().chain(other.iter()))
    }

    fn iter(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || varint::take_bytes(&mut rest))
    }
}

/// The outline of a body, or of its first entries. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Outline {
    names: FieldNames,
    entries: u32,
    encoded: Arc<[u8]>,
}

impl Outline {
    /// Keeps the first field with each of these names.
    pub(super) fn new<'a>(body: impl Iterator<Item = OutlinedEntry<'a>>, names: &FieldNames) -> Outline {
        let (mut encoded, mut found, mut packed) = (Vec::new(), Vec::new(), Vec::new());
        let mut previous = EntryId::MIN;
        let mut entries = 0;
        for entry in body {
            entries += 1;
            found.extend(names.iter().filter_map(|name| Some((name, Fields::find_packed(entry.packed(), name)?))));
            packed.clear();
            varint::put(&mut packed, found.len() as u64);
            for (name, value) in found.drain(..) {
                varint::put_bytes(&mut packed, name);
                varint::put_bytes(&mut packed, value);
            }
            let id = entry.id();
            varint::put_id(&mut encoded, previous, id);
            varint::put(&mut encoded, entry.packed_len() as u64);
            varint::put_bytes(&mut encoded, &packed);
            previous = id;
        }
        Outline { names: names.clone(), entries, encoded: encoded.into() }
    }

    /// The names of the fields that it keeps.
    pub fn names(&self) -> &FieldNames {
        &self.names
    }

    /// Returns true if it has at least this many entries, and keeps at least these fields.
    pub fn covers(&self, entries: u32, names: &FieldNames) -> bool {
        let is_kept = |name| self.names.iter().any(|kept| kept == name);
        entries <= self.entries && (self.names == *names || names.iter().all(is_kept))
    }

    /// Bytes that the outline has allocated.
    pub fn heap_bytes(&self) -> usize {
        self.encoded.len() + self.names.0.allocated_bytes() as usize
    }

    /// Ascending by id.
    pub(crate) fn iter(&self) -> impl Iterator<Item = OutlinedEntry<'_>> {
        let (mut rest, mut id) = (&self.encoded[..], EntryId::MIN);
        std::iter::from_fn(move || {
            id = varint::take_id(&mut rest, id)?;
            let packed_len = varint::take(&mut rest)? as usize;
            Some(OutlinedEntry { id, packed_len, packed: varint::take_bytes(&mut rest)? })
        })
    }
}

/// An entry that may lack the fields that were not asked for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OutlinedEntry<'a> {
    pub(super) id: EntryId,
    pub(super) packed_len: usize,
    pub(super) packed: &'a [u8],
}

impl<'a> OutlinedEntry<'a> {
    pub(crate) fn id(self) -> EntryId {
        self.id
    }

    /// The length of all its fields. See [`Fields::packed_len`].
    pub(crate) fn packed_len(self) -> usize {
        self.packed_len
    }

    /// The fields that were asked for, and perhaps others, for [`Fields::find_packed`].
    pub(crate) fn packed(self) -> &'a [u8] {
        self.packed
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::block::Block;

    fn names(names: &[&str]) -> FieldNames {
        FieldNames::new(names.iter().map(|name| name.as_bytes()))
    }

    #[test]
    fn has_ids_whole_lengths_and_the_first_field_of_each_name() {
        let ids = [EntryId::new(0, 1), EntryId::new(7, u64::MAX - 1), EntryId::new(7, u64::MAX)];
        let pairs = [vec![("body", "xxx"), ("t", "a"), ("t", "b")], vec![("body", "x")], vec![("", "c"), ("t", "")]];
        let mut body = Block::default();
        ids.into_iter().zip(pairs).for_each(|(id, pairs)| body.push(id, &Fields::from_pairs(pairs).unwrap()));
        let outline = body.outline(&names(&["t", "", "t"]));
        let found: Vec<_> = outline.iter().map(|entry| (entry.id(), entry.packed_len(), entry.packed())).collect();
        let expected: [(_, _, &[u8]); 3] =
            [(ids[0], 18, b"\x01\x01t\x01a"), (ids[1], 8, b"\x00"), (ids[2], 7, b"\x02\x00\x01c\x01t\x00")];
        assert_eq!(found, expected);
        assert!(outline.covers(3, &names(&["t"])));
        assert!(!outline.covers(4, &names(&["t"])));
        assert!(!outline.covers(1, &names(&["t"]).union(&names(&["body"]))));
    }
}
