//! Bounds the memory of the leaves that sled 0.34 has read.
//!
//! sled evicts pages only after 64 accesses to one of its 256 cache shards. Reads that visit each leaf once would keep 16,384
//! leaves in memory: gigabytes. So a lookup that loads a leaf from the file accesses it again, more often for a larger leaf.
//! Further lookups in that leaf add no memory, and need no such accesses.

use sled::{IVec, Tree};

/// A leaf gets one access for each of this many bytes. So at most 64 MiB wait for the next eviction.
const BYTES_PER_ACCESS: usize = 4 << 10;

/// Calls `find`, which returns a key of the tree and its value, and hastens the eviction of the leaf if `find` has loaded it.
pub(super) fn look_up<K: AsRef<[u8]>>(
    tree: &Tree,
    find: impl FnOnce() -> sled::Result<Option<(K, IVec)>>,
) -> sled::Result<Option<(K, IVec)>> {
    let (row, loaded_bytes) = with_loaded_bytes(find);
    let Some((key, value)) = row? else { return Ok(None) };
    // A leaf has four packs.
    let loaded_bytes = loaded_bytes.unwrap_or(4 * value.len());
    // `find` was the first access.
    (1..loaded_bytes.div_ceil(BYTES_PER_ACCESS)).try_for_each(|_| tree.get(&key).map(drop))?;
    Ok(Some((key, value)))
}

/// Calls `find`, and also returns the bytes that it has loaded from the file. `None` on systems where that is unknown.
fn with_loaded_bytes<T>(find: impl FnOnce() -> T) -> (T, Option<usize>) {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    {
        let (found, bytes) = super::sled_reads::count_bytes(find);
        (found, Some(bytes))
    }
    #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
    (find(), None)
}

#[cfg(test)]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use std::cell::Cell;

    use bytes::Bytes;

    use super::super::rows::RowStore;
    use super::super::sled::SledStore;
    use super::super::sled_database::Database;
    use super::*;

    /// A key that counts its uses.
    struct Counted<'a>(&'a [u8], &'a Cell<usize>);

    impl AsRef<[u8]> for Counted<'_> {
        fn as_ref(&self) -> &[u8] {
            self.1.set(self.1.get() + 1);
            self.0
        }
    }

    #[test]
    fn only_the_lookup_that_loads_a_leaf_is_repeated() {
        let directory = tempfile::tempdir().unwrap();
        let rows = RowStore::open(Box::new(SledStore::open_with(directory.path(), 1 << 20).unwrap())).unwrap();
        rows.add((1..=200).map(|n| (vec![n], Bytes::from(vec![n; 12_000]))).collect()).unwrap();
        rows.commit(Vec::new()).unwrap();
        drop(rows);

        let database = Database::open(directory.path(), 1 << 20).unwrap();
        let tree = &database.tree;
        let repetitions = |n: u8| {
            let (key, uses) = ([n, 0, 0, 0, 0, 0, 0], Cell::new(0));
            look_up(tree, || Ok(tree.get(key)?.map(|value| (Counted(&key, &uses), value)))).unwrap().unwrap();
            uses.get()
        };
        (1..=100).for_each(|n| _ = repetitions(n));
        let mut cold: Vec<_> = (101..=104).map(repetitions).collect();
        cold.sort_unstable();
        assert_eq!(cold, [0, 0, 0, 11]);
        assert_eq!((101..=104).map(repetitions).sum::<usize>(), 0);
    }
}
