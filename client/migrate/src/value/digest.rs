//! The digest by which values are compared.

use xxhash_rust::xxh3::{Xxh3Default, xxh3_128, xxh3_128_with_seed};

use super::kind::Kind;
use crate::error::{Error, Result};

/// The digest and size of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Summary {
    pub(crate) kind: Kind,
    pub(crate) digest: u128,
    /// 0 for a string.
    pub(crate) elements: u64,
    pub(crate) bytes: usize,
    pub(crate) largest_element_bytes: usize,
    pub(crate) is_hyperloglog: bool,
}

impl Summary {
    /// The digest for a mark. `expiry_ms` is a Unix time.
    pub(crate) fn mark_digest(&self, expiry_ms: Option<i64>) -> u128 {
        xxh3_128(format!("{:?}", (self.kind.name(), self.digest, expiry_ms)).as_bytes())
    }
}

/// Computes a summary that does not depend on the division into pages, nor on the order of unordered elements.
pub(super) struct Digest {
    summary: Summary,
    /// Of a string or a list.
    sequence: Xxh3Default,
}

impl Digest {
    pub(super) fn new(kind: Kind) -> Self {
        let summary =
            Summary { kind, digest: 0, elements: 0, bytes: 0, largest_element_bytes: 0, is_hyperloglog: false };
        Self { summary, sequence: Xxh3Default::new() }
    }

    pub(super) fn add(&mut self, strings: &[&[u8]]) -> Result<()> {
        let summary = &mut self.summary;
        for element in strings.chunks_exact(summary.kind.width()) {
            let first = element[0];
            let bytes = element.iter().map(|string| string.len()).sum();
            if summary.kind == Kind::String {
                summary.is_hyperloglog |= summary.bytes == 0 && first.starts_with(b"HYLL");
                summary.bytes += bytes;
                self.sequence.update(first);
                continue;
            }
            let name = xxh3_128(first);
            let pair =
                |second: &[u8]| xxh3_128_with_seed([name, xxh3_128(second)].map(u128::to_le_bytes).as_flattened(), 1);
            let hash = match summary.kind {
                Kind::Hash => pair(element[1]),
                Kind::SortedSet => pair(&score(element[1])?.to_le_bytes()),
                _ => name,
            };
            match summary.kind {
                Kind::List => self.sequence.update(&hash.to_le_bytes()),
                _ => summary.digest = summary.digest.wrapping_add(hash),
            }
            summary.elements += 1;
            summary.bytes += bytes;
            summary.largest_element_bytes = summary.largest_element_bytes.max(bytes);
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Summary {
        Summary { digest: self.summary.digest ^ self.sequence.digest128(), ..self.summary }
    }
}

/// Servers print the same score with different digits, and some store -0 as 0.
pub(super) fn score(text: &[u8]) -> Result<f64> {
    let score: f64 = str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or_else(Error::malformed)?;
    Ok(if score == 0.0 { 0.0 } else { score })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(kind: Kind, pages: &[&[&str]]) -> u128 {
        let mut digest = Digest::new(kind);
        for page in pages {
            digest.add(&page.iter().map(|string| string.as_bytes()).collect::<Vec<_>>()).expect("valid");
        }
        digest.finish().digest
    }

    #[test]
    fn a_digest_ignores_pages_and_the_form_of_scores() {
        assert_eq!(digest(Kind::String, &[&["ab"], &["c"]]), digest(Kind::String, &[&["abc"]]));
        assert_eq!(digest(Kind::Hash, &[&["a", "1"], &["b", "2"]]), digest(Kind::Hash, &[&["b", "2", "a", "1"]]));
        assert_eq!(
            digest(Kind::SortedSet, &[&["a", "0.10000000000000001", "b", "-0", "c", "inf"]]),
            digest(Kind::SortedSet, &[&["a", "0.1", "b", "0", "c", "inf"]])
        );
    }

    #[test]
    fn a_digest_notices_order_in_lists_and_exchanged_values_in_hashes() {
        assert_ne!(digest(Kind::List, &[&["a", "b"]]), digest(Kind::List, &[&["b", "a"]]));
        assert_ne!(digest(Kind::List, &[&["ab", ""]]), digest(Kind::List, &[&["a", "b"]]));
        assert_ne!(digest(Kind::Hash, &[&["a", "1", "b", "2"]]), digest(Kind::Hash, &[&["a", "2", "b", "1"]]));
        assert_ne!(digest(Kind::Hash, &[&["a", "b"]]), digest(Kind::Hash, &[&["b", "a"]]));
    }
}
