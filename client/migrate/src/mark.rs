//! The *record*: a hash in the target with a *mark* for each key that the migration has written.
//!
//! A mark distinguishes an outdated copy, which may be overwritten, from other data. It is written in the same transaction as
//! the key, so it is correct after any interruption, and the process needs no memory and no file for it.

use std::fmt;

use millstream_streams::EntryId;
use xxhash_rust::xxh3::xxh3_64;

/// Keys with this prefix belong to a migration, and are never copied.
pub(crate) const PREFIX: &str = "millstream-migrate:";

/// The name of the record. It depends on the source, so that a migration from another one does not delete the copies.
pub(crate) fn record_name(source_identity: &[String], source_database: u32) -> String {
    let mut identity = source_identity.to_vec();
    identity.sort();
    format!("{PREFIX}{:016x}", xxh3_64(format!("{}/{source_database}", identity.join(",")).as_bytes()))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mark {
    /// The copy is incomplete. The migration has appended no id above this one, which is 0-0 for other types than streams.
    Copying(EntryId),
    /// The digest of the key when the migration last wrote it.
    Copied(u128),
}

impl Mark {
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        match str::from_utf8(text).ok()?.split_once(' ') {
            Some(("copying", id)) => id.parse().ok().map(Mark::Copying),
            Some(("copied", digest)) => u128::from_str_radix(digest, 16).ok().map(Mark::Copied),
            _ => None,
        }
    }

    /// Whether the key is as the migration has left it. `last_id` is that of a stream.
    pub(crate) fn matches(self, digest: u128, last_id: Option<EntryId>) -> bool {
        match self {
            Mark::Copying(bound) => last_id.map_or(bound.is_zero(), |last_id| last_id <= bound),
            Mark::Copied(recorded) => recorded == digest,
        }
    }
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mark::Copying(id) => write!(f, "copying {id}"),
            Mark::Copied(digest) => write!(f, "copied {digest:x}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_matches_only_what_the_migration_has_written() {
        let stored = |mark: Mark| Mark::parse(mark.to_string().as_bytes()).expect("a mark");
        assert!(stored(Mark::Copied(u128::MAX)).matches(u128::MAX, None) && !stored(Mark::Copied(1)).matches(2, None));
        let copying = stored(Mark::Copying(EntryId::new(5, 1)));
        assert!(copying.matches(0, Some(EntryId::new(5, 1))) && !copying.matches(0, Some(EntryId::new(5, 2))));
        assert!(!copying.matches(0, None), "a value has replaced the stream");
        assert!(stored(Mark::Copying(EntryId::MIN)).matches(0, None));
    }

    #[test]
    fn the_record_depends_on_the_source_but_not_on_the_order_of_its_addresses() {
        let name = |addresses: [&str; 2], database| record_name(&addresses.map(str::to_owned), database);
        assert_eq!(name(["a:1", "b:1"], 0), name(["b:1", "a:1"], 0));
        assert_ne!(name(["a:1", "b:1"], 0), name(["a:1", "c:1"], 0));
        assert_ne!(name(["a:1", "b:1"], 0), name(["a:1", "b:1"], 1));
    }
}
