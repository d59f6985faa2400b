//! The rows that checkpoints have taken from the state and not stored yet.
//!
//! If the disk has no space for them, they stay in memory, and the next checkpoint adds its rows. A deletion then replaces the
//! rows of its key, so clients can make a checkpoint small enough.

use bytes::Bytes;
use millstream_node_types::{LogId, SnapshotMeta};
use millstream_streams::rows::{Garbage, garbage_range};
use millstream_streams::{FrozenRows, RowKey};

/// What the store adds to the key and the value of a row.
const ROW_OVERHEAD_BYTES: u64 = 8;

type Row = (RowKey, Option<Bytes>);

pub(crate) struct Unwritten {
    /// The end of the stored checkpoint that these rows continue.
    pub(super) after: Option<LogId>,
    /// What the store covers with these rows.
    pub(super) meta: SnapshotMeta,
    pub(super) frozen: FrozenRows,
    /// The size of the rows.
    pub(super) bytes: u64,
}

impl Unwritten {
    pub(super) fn new(after: Option<LogId>, meta: SnapshotMeta, frozen: FrozenRows) -> Self {
        debug_assert!(frozen.rows.is_sorted_by(|(a, _), (b, _)| a < b), "the keys of a checkpoint are not ascending");
        let size = |(key, value): &Row| (key.as_bytes().len() + value.as_ref().map_or(0, Bytes::len)) as u64;
        let bytes = frozen.rows.iter().map(|row| ROW_OVERHEAD_BYTES + size(row)).sum();
        Self { after, meta, frozen, bytes }
    }

    /// Adds the rows of the next freeze. It takes time in proportion to all rows.
    pub(super) fn followed_by(self, meta: SnapshotMeta, later: FrozenRows) -> Self {
        debug_assert!(self.meta.last_log_id <= meta.last_log_id, "older rows would replace newer ones");
        let FrozenRows { rows: earlier, mut bodies } = self.frozen;
        let mut garbage = garbage_ranges(&later.rows).into_iter().peekable();
        let mut rows = later.rows;
        for row in earlier {
            while garbage.next_if(|(_, end)| *end <= row.0).is_some() {}
            // The store keeps a deleted stream as it had it before, until garbage collection removes it.
            if garbage.peek().is_none_or(|(start, _)| row.0 < *start) {
                rows.push(row);
            }
        }
        // The sort is stable, so the later row of a key comes first and stays.
        rows.sort_by(|(a, _), (b, _)| a.cmp(b));
        rows.dedup_by(|(a, _), (b, _)| a == b);
        bodies.extend(later.bodies);
        bodies.retain(|body| {
            let key = body.key.part(body.written_from);
            rows.binary_search_by(|(other, _)| other.cmp(&key)).is_ok_and(|at| rows[at].1.is_some())
        });
        Self::new(self.after, meta, FrozenRows { rows, bodies })
    }
}

/// The ranges of keys that these rows declare as garbage, in ascending order. They do not overlap.
fn garbage_ranges(rows: &[Row]) -> Vec<(RowKey, RowKey)> {
    let (start, end) = garbage_range();
    let mut all = Vec::new();
    for (key, value) in rows.iter().filter(|(key, _)| start <= *key && *key < end) {
        if let Some(Ok(Some(Garbage::Ranges(ranges)))) = value.as_ref().map(|value| Garbage::read(key, value)) {
            all.extend(ranges);
        }
    }
    all.sort();
    all
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::DeleteStream;

    use super::*;
    use crate::checkpoint::write::batch;
    use crate::testing::{StoredState, stream};

    #[test]
    fn a_later_deletion_removes_the_rows_of_its_stream() {
        let mut fixture = StoredState::new();
        fixture.append("orders", 150);
        fixture.write(false);
        fixture.append("orders", 5_000);
        fixture.append("returns", 30);
        let first = Unwritten::new(None, SnapshotMeta::default(), fixture.state.freeze().into_rows());
        let first_bytes = first.bytes;
        fixture.append("returns", 30);
        fixture.run(DeleteStream { stream: stream("orders") });
        let both = first.followed_by(SnapshotMeta::default(), fixture.state.freeze().into_rows());
        assert!(both.bytes < first_bytes / 10, "{} of {first_bytes}", both.bytes);
        assert_eq!(both.frozen.bodies.iter().map(|body| body.written_from).collect::<Vec<_>>(), [0, 30]);

        fixture.store().commit(batch(both.frozen.rows, &both.meta, usize::MAX, false)).unwrap();
        assert_eq!(fixture.restored(), fixture.state.all_rows(&fixture.blocks).unwrap());
    }
}
