//! The digest by which values are compared.

use xxhash_rust::xxh3::{Xxh3Default, xxh3_128, xxh3_128_with_seed};

use super::kind::Kind;
use crate::error::{Error, Result};

/// The digest and size of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Summary {
    pub(crate) kind: Kind,
    pub(crate) digest: u128,
    /// The digest without the fields of a hash that expire soon, which one side may have deleted already. It decides the verdict.
    pub(crate) settled_digest: u128,
    /// The digest without all fields that expire. It does not change unless the value is written.
    lasting_digest: u128,
    pub(crate) has_expiring_fields: bool,
    /// 0 for a string.
    pub(crate) elements: u64,
    pub(crate) bytes: usize,
    pub(crate) largest_element_bytes: usize,
    pub(crate) is_hyperloglog: bool,
}

impl Summary {
    /// Returns true for a hash all of whose fields expire soon or have expired.
    pub(crate) fn expires_soon(&self) -> bool {
        // After the last field has expired, Redis keeps the key until its next cycle of expiry. HSCAN then returns no fields.
        self.kind == Kind::Hash && self.settled_digest == Digest::new(self.kind, 0).finish().settled_digest
    }

    /// The digest for a mark. `expiry_ms` is a Unix time.
    pub(crate) fn mark_digest(&self, expiry_ms: Option<i64>) -> u128 {
        xxh3_128(format!("{:?}", (self.kind.name(), self.lasting_digest, expiry_ms)).as_bytes())
    }
}

/// Computes a summary that does not depend on the division into pages, nor on the order of unordered elements.
pub(super) struct Digest {
    summary: Summary,
    /// Of a string or a list.
    sequence: Xxh3Default,
    /// Fields that expire up to this Unix time in milliseconds are not part of [`Summary::settled_digest`].
    settled_ms: i64,
}

impl Digest {
    pub(super) fn new(kind: Kind, settled_ms: i64) -> Self {
        let summary = Summary {
            kind,
            digest: 0,
            settled_digest: 0,
            lasting_digest: 0,
            has_expiring_fields: false,
            elements: 0,
            bytes: 0,
            largest_element_bytes: 0,
            is_hyperloglog: false,
        };
        Self { summary, sequence: Xxh3Default::new(), settled_ms }
    }

    /// `expiries` has those of the fields of a hash, or is empty.
    pub(super) fn add(&mut self, strings: &[&[u8]], expiries: &[Option<i64>]) -> Result<()> {
        let summary = &mut self.summary;
        for (at, element) in strings.chunks_exact(summary.kind.width()).enumerate() {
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
            match (summary.kind, expiries.get(at).copied().flatten()) {
                (Kind::List, _) => self.sequence.update(&hash.to_le_bytes()),
                (_, None) => summary.lasting_digest = summary.lasting_digest.wrapping_add(hash),
                (_, Some(time)) => {
                    let hash = xxh3_128_with_seed(&hash.to_le_bytes(), time.cast_unsigned());
                    summary.has_expiring_fields = true;
                    summary.digest = summary.digest.wrapping_add(hash);
                    if self.settled_ms < time {
                        summary.settled_digest = summary.settled_digest.wrapping_add(hash);
                    }
                }
            }
            summary.elements += 1;
            summary.bytes += bytes;
            summary.largest_element_bytes = summary.largest_element_bytes.max(bytes);
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Summary {
        let Summary { digest, settled_digest, lasting_digest, .. } = self.summary;
        let with_lasting = |expiring: u128| expiring.wrapping_add(lasting_digest) ^ self.sequence.digest128();
        Summary {
            digest: with_lasting(digest),
            settled_digest: with_lasting(settled_digest),
            lasting_digest: with_lasting(0),
            ..self.summary
        }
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
        let mut digest = Digest::new(kind, 0);
        for page in pages {
            digest.add(&page.iter().map(|string| string.as_bytes()).collect::<Vec<_>>(), &[]).expect("valid");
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
    fn a_field_that_expires_does_not_change_the_mark_and_at_the_last_moment_not_the_verdict() {
        let summary = |expiries: &[Option<i64>]| {
            let mut digest = Digest::new(Kind::Hash, 100);
            digest.add(&[&b"a"[..], b"1", b"b", b"2"][..2 * expiries.len()], expiries).expect("valid");
            digest.finish()
        };
        let [gone, soon, later] = [&[None][..], &[None, Some(100)], &[None, Some(101)]].map(summary);
        assert_eq!([soon, later].map(|it| it.mark_digest(None)), [gone.mark_digest(None); 2]);
        assert_eq!([soon, later].map(|it| it.settled_digest == gone.settled_digest), [true, false]);
        assert!(gone.digest != soon.digest && soon.digest != later.digest);
        assert_eq!([summary(&[Some(100)]), soon, gone].map(|it| it.expires_soon()), [true, false, false]);
        // An empty string is a value, but an empty hash is none.
        assert_eq!(
            [Kind::Hash, Kind::String].map(|kind| Digest::new(kind, 100).finish().expires_soon()),
            [true, false]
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
