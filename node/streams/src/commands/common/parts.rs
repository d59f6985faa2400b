//! A large proposal is written to the log in parts, so that no log entry delays heartbeats or exceeds a message between nodes.
//!
//! ```text
//! part:  0xFF | its number from 0, in 4 bytes | the number of all parts, in 4 bytes | bytes of the proposal
//! ```
//!
//! The parts change nothing, and the last one applies the proposal. They must be consecutive log entries. If a leader fails in
//! between, the first entry of its successor discards them, so the proposal is atomic. Parts are kept only in memory, so a
//! checkpoint must not end between them. Earlier versions take the first byte for a later format, and stop.

use bytes::Bytes;

const MARK: u8 = 0xff;

/// A log entry with a part of a proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// Counts from 0.
    pub number: u32,
    /// The number of all parts of the proposal.
    pub count: u32,
    pub bytes: Bytes,
}

impl Part {
    /// Divides an encoded proposal into log entries with at most `bytes_max` of its bytes each.
    pub fn split(proposal: &[u8], bytes_max: usize) -> impl Iterator<Item = Bytes> {
        let chunks = proposal.chunks(bytes_max.max(1));
        let count = chunks.len() as u32;
        chunks.zip(0u32..).map(move |(bytes, number)| {
            [&[MARK][..], &number.to_be_bytes(), &count.to_be_bytes(), bytes].concat().into()
        })
    }

    /// Returns `None` if the entry is not a part.
    #[inline]
    pub fn decode(entry: &Bytes) -> Option<Part> {
        let (number, rest) = entry.strip_prefix(&[MARK])?.split_first_chunk()?;
        let (count, rest) = rest.split_first_chunk()?;
        Some(Part {
            number: u32::from_be_bytes(*number),
            count: u32::from_be_bytes(*count),
            bytes: entry.slice_ref(rest),
        })
    }
}

/// Collects the parts of a proposal while a log is applied.
#[derive(Debug, Default)]
pub struct Parts {
    collected: Vec<Bytes>,
    /// The log index of the last of them.
    index: u64,
}

impl Parts {
    /// Adds the part at a log index. Returns the bytes of all parts if it completes a proposal.
    pub fn add(&mut self, index: u64, part: Part) -> Option<Vec<Bytes>> {
        if part.number == 0 || self.index + 1 != index {
            self.collected.clear();
        }
        if self.collected.len() != part.number as usize {
            self.collected.clear();
            return None;
        }
        self.index = index;
        self.collected.push(part.bytes);
        (self.collected.len() == part.count as usize).then(|| std::mem::take(&mut self.collected))
    }

    /// Discards the parts, because another kind of entry has followed them.
    #[inline]
    pub fn clear(&mut self) {
        self.collected.clear();
    }

    /// The number of the last log entries that are parts of an incomplete proposal.
    pub fn len(&self) -> usize {
        self.collected.len()
    }

    pub fn is_empty(&self) -> bool {
        self.collected.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The proposals that a log with these parts at these indexes completes.
    fn completed(log: &[(u64, &Bytes)]) -> Vec<Vec<u8>> {
        let mut parts = Parts::default();
        log.iter().filter_map(|(index, entry)| parts.add(*index, Part::decode(entry)?)).map(|it| it.concat()).collect()
    }

    #[test]
    fn only_consecutive_parts_complete_a_proposal() {
        let [a, b, c] = &Part::split(b"proposal", 3).collect::<Vec<_>>()[..] else { panic!("not three parts") };
        assert_eq!(b, &b"\xff\0\0\0\x01\0\0\0\x03pos"[..]);
        assert_eq!(completed(&[(4, a), (5, b), (6, c)]), [b"proposal"]);
        assert_eq!(completed(&[(4, a), (5, b), (6, a), (7, b), (8, c), (9, c)]), [b"proposal"]);
        assert!(completed(&[(4, a), (5, b), (7, c)]).is_empty());
        assert!(completed(&[(4, a), (6, b), (7, c)]).is_empty());
        assert!(completed(&[(5, b), (6, c)]).is_empty());
    }
}
