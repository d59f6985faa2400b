//! In a cluster with an archive, streams keep as few entries on the nodes as possible.

use std::convert::Infallible;
use std::time::Duration;

use millstream_node::replica::{Leadership, Replica};
use millstream_streams::{LocalLimits, Offload, StreamName};

use crate::workload::offloaded_streams;
use crate::workload::queues::{COUNT, OFFLOADED_DB, PREFIX};

/// Runs beside a node, and acts while that leads. In one round of twenty, it switches offloading off.
///
/// The stream of the trimmers is left out, because the trim of an append deletes only whole segments, unlike that of the model.
pub(super) async fn configure_offloading(replica: &Replica) -> Infallible {
    let queues = (0..COUNT).map(|number| StreamName::from_bytes(OFFLOADED_DB, format!("{PREFIX}{number}").as_bytes()));
    let names: Vec<_> = offloaded_streams().into_iter().map(StreamName::new).chain(queues).flatten().collect();
    let mut round = 0;
    loop {
        tokio::time::sleep(Duration::from_secs(2)).await;
        round += 1;
        let limits = LocalLimits { max_bytes: (round % 20 != 0).then_some(0), max_age_ms: None };
        for name in &names {
            let differs =
                replica.with_state(|state| state.offload_info(name)).is_some_and(|info| info.limits != limits);
            if differs && matches!(replica.leader().current(), Leadership::Leader { .. }) {
                // The next round repeats it.
                let _ = replica.writes().propose(None, Offload::Configure(name.clone(), limits).into()).await;
            }
        }
    }
}
