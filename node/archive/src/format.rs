//! The bytes of objects.
//!
//! ```text
//! object        "MILARCH\x01" | crc32c u32 of the name and the rest | length of the content u32 | content as an LZ4 block
//! content       items, each a length u32 and bytes
//! of the log    the digest of the state after the last entry, or nothing; then each proposal, or nothing for other entries
//! of a base     key and value of each row, as in a snapshot
//! of a segment  each block, as in the state store
//! ```
//! All numbers are little-endian.

use bytes::{Buf, Bytes};

use super::error::ArchiveError;
use super::names::LogName;

const MAGIC: &[u8; 8] = b"MILARCH\x01";
const HEADER_BYTES: usize = MAGIC.len() + 4 + 4;

fn checksum(name: &str, compressed: &[u8]) -> [u8; 4] {
    crc32c::crc32c_append(crc32c::crc32c(name.as_bytes()), compressed).to_le_bytes()
}

/// The bytes of the object with this name and content.
pub fn seal(name: &str, content: &[u8]) -> Bytes {
    // One allocation, because each further one of this size costs page faults and a copy.
    let mut object = vec![0; HEADER_BYTES + lz4_flex::block::get_maximum_output_size(content.len())];
    let compressed = lz4_flex::block::compress_into(content, &mut object[HEADER_BYTES..]);
    object.truncate(HEADER_BYTES + compressed.expect("the buffer has the maximum size"));
    let (front, checked) = object.split_at_mut(MAGIC.len() + 4);
    checked[..4].copy_from_slice(&(content.len() as u32).to_le_bytes());
    front.copy_from_slice(&[&MAGIC[..], &checksum(name, checked)].concat());
    object.into()
}

/// An object as the store has returned it.
pub struct Sealed {
    pub path: String,
    pub bytes: Bytes,
}

impl Sealed {
    /// Verifies the checksum, and returns the compressed content.
    pub(super) fn verified(&self) -> Result<&[u8], ArchiveError> {
        let damaged = |problem| ArchiveError::damaged(&self.path, problem);
        let name = self.path.rsplit('/').next().unwrap_or_default();
        let parts = self.bytes.strip_prefix(MAGIC).and_then(|rest| rest.split_first_chunk());
        let (stored, compressed) = parts.ok_or_else(|| damaged("its header is truncated, or of a newer version"))?;
        if *stored != checksum(name, compressed) {
            return Err(damaged("it does not match its checksum, so it was changed or truncated"));
        }
        Ok(compressed)
    }

    /// Verifies and decompresses the content, and returns its items.
    pub(crate) fn items(&self) -> Result<Vec<Bytes>, ArchiveError> {
        let damaged = |problem| ArchiveError::damaged(&self.path, problem);
        let content = lz4_flex::block::decompress_size_prepended(self.verified()?);
        let mut content = Bytes::from(content.map_err(|_| damaged("it cannot be decompressed"))?);
        let mut items = Vec::new();
        while !content.is_empty() {
            let length = content.try_get_u32_le().ok().map(|length| length as usize).filter(|it| *it <= content.len());
            items.push(content.split_to(length.ok_or_else(|| damaged("an item is truncated"))?));
        }
        Ok(items)
    }
}

/// Appends an item of less than 4 GiB to the content of an object.
pub fn push_item(content: &mut Vec<u8>, item: &[u8]) {
    content.extend_from_slice(&(item.len() as u32).to_le_bytes());
    content.extend_from_slice(item);
}

/// The keys and values in a part of a base.
pub fn decode_rows(object: &Sealed) -> Result<Vec<(Vec<u8>, Bytes)>, ArchiveError> {
    let items = object.items()?;
    let (rows, []) = items.as_chunks() else { return Err(ArchiveError::damaged(&object.path, "a row has no value")) };
    Ok(rows.iter().map(|[key, value]| (key.to_vec(), value.clone())).collect())
}

/// Consecutive entries of the log, at least one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogObject {
    pub first: u64,
    /// Empty for an entry that has no effect on the state.
    pub proposals: Vec<Bytes>,
    /// Of the state after the last entry. A leader that catches up knows it only for its newest object.
    pub digest: Option<u128>,
}

impl LogObject {
    pub(crate) fn last(&self) -> u64 {
        self.first + self.proposals.len() as u64 - 1
    }

    /// The entries from an index on, with their indexes.
    pub fn entries_from(&self, index: u64) -> impl Iterator<Item = (u64, &Bytes)> {
        (self.first..).zip(&self.proposals).skip(index.saturating_sub(self.first) as usize)
    }

    /// `unix_ms` is the time of the last command.
    pub fn encode(&self, unix_ms: u64) -> (LogName, Bytes) {
        let mut content = Vec::with_capacity(20 + self.proposals.iter().map(|it| 4 + it.len()).sum::<usize>());
        push_item(&mut content, self.digest.map(u128::to_le_bytes).as_slice().as_flattened());
        self.proposals.iter().for_each(|proposal| push_item(&mut content, proposal));
        let name = LogName { last: self.last(), first: self.first, unix_ms, checksum: crc32c::crc32c(&content) };
        (name, seal(&name.to_string(), &content))
    }

    pub fn decode(name: LogName, object: &Sealed) -> Result<Self, ArchiveError> {
        let mut items = object.items()?.into_iter();
        let digest = items.next().and_then(|digest| digest[..].try_into().ok()).map(u128::from_le_bytes);
        if items.len() as u64 != name.last - name.first + 1 {
            return Err(ArchiveError::damaged(&object.path, "it does not have the entries that its name says"));
        }
        Ok(Self { first: name.first, proposals: items.collect(), digest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_changed_or_missing_byte_and_another_name_are_noticed() {
        let object =
            LogObject { first: 7, proposals: vec!["one".into(), Bytes::new(), "three".into()], digest: Some(5) };
        let (name, bytes) = object.encode(1_000);
        let decode = |name: LogName, bytes| LogObject::decode(name, &Sealed { path: format!("c/log/{name}"), bytes });
        assert_eq!(decode(name, bytes.clone()), Ok(object));
        assert!(decode(LogName { first: 8, last: 10, ..name }, bytes.clone()).is_err());
        for at in 0..bytes.len() {
            let mut changed = bytes.to_vec();
            changed[at] ^= 1;
            assert!(decode(name, changed.into()).is_err() && decode(name, bytes.slice(..at)).is_err(), "byte {at}");
        }
    }
}
