//! What the tests of the checks share.

use millstream_client::{Entry, EntryId};
use millstream_timeline::{Fault, FaultKind};

use super::ledger::Column;
use crate::chaos::expectations::Values;

/// The entry at position n has the id n-0, is read at n seconds, and has a field that differs from all others.
pub(super) fn column(orders: &[impl ToString], field: Option<&str>) -> Column {
    let mut column = Column::default();
    for (ms, order) in (1..).zip(orders) {
        let fields = vec![("order".into(), order.to_string().into()), ("sent".into(), ms.to_string().into())];
        let entry = Entry { id: EntryId { ms, seq: 0 }, fields };
        // Two nodes return it.
        (0..2).for_each(|_| column.add(&entry, field, ms * 1_000));
    }
    column
}

/// A fault of 500 ms.
pub(super) fn fault(start_ms: u64, description: &str) -> Fault {
    Fault { start_ms, end_ms: start_ms + 500, kind: FaultKind::Other, description: description.into(), nodes: vec![] }
}

pub(super) fn values(field: Option<&str>) -> Values {
    Values { stream: "orders".into(), field: field.map(str::to_owned) }
}
