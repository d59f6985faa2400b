//! Warns while this node could not catch up from a snapshot, because a second store would not fit on its disk.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_world::spawn;
use tokio::sync::watch;

use super::receive::needed_bytes;
use super::send::missing_bytes;
use crate::disk::data_size::data_bytes;
use crate::stopping::until_stopping;
use crate::subsystems::Subsystems;

/// Time between two checks.
const INTERVAL: Duration = Duration::from_secs(5);

/// Compares the free space with the data while the replica runs.
pub(crate) fn watch_room(shared: &Arc<Subsystems>, ready: watch::Receiver<bool>) {
    let shared = shared.clone();
    spawn(until_stopping(ready, async move {
        loop {
            tokio::time::sleep(INTERVAL).await;
            // Only another member can send a snapshot.
            if shared.machine().membership.nodes().count() < 2 {
                shared.free_space.set_missing_for_snapshot(0);
                continue;
            }
            let job = shared.clone();
            shared.world.spawn.blocking(Box::new(move || check(&job))).await;
        }
    }));
}

/// Keeps the last result while a copy of the data takes space that will return. Blocks.
fn check(shared: &Subsystems) {
    let has_copy = || {
        shared.incoming.is_active()
            || shared.outgoing.needs_log_from().is_some()
            || shared.checkpoints.has_second_store.load(Ordering::Acquire)
    };
    if has_copy() {
        return;
    }
    // Other readers of the store report its errors.
    let Ok(length) = data_bytes(shared, &*shared.blocks.store()) else { return };
    let Ok(free_bytes) = shared.world.fs.free_bytes(&shared.data_dir.state_path()) else { return };
    if !has_copy() {
        let needed = needed_bytes(shared.config.engine, length);
        shared.free_space.set_missing_for_snapshot(missing_bytes(free_bytes, needed, shared.config.log.reserve_bytes));
    }
}

/// The problem of a node that lacks this many bytes.
pub(crate) fn problem(missing_bytes: u64) -> Option<String> {
    (0 < missing_bytes).then(|| {
        format!(
            "after a long absence it could not catch up, because its disk lacks {} MiB for a second copy of the data: enlarge \
             the disk, or delete data; see docs/operations/sizing.md",
            missing_bytes.div_ceil(1 << 20)
        )
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::super::receive::Place;
    use super::*;
    use crate::testing::SingleNode;

    #[tokio::test]
    async fn a_node_warns_while_it_would_refuse_a_snapshot_of_its_data() {
        let node = SingleNode::start_with(|config| config.log.reserve_bytes = 1 << 20).await;
        let shared = node.shared();
        node.append_large("orders", 2).await;
        assert!(shared.checkpoints.write().await.unwrap());
        for (free_mib, has_room) in [(6, true), (4, false), (6, true)] {
            node.disk.free.store(free_mib << 20, Ordering::SeqCst);
            check(shared);
            let problems = node.replica.health().problems();
            assert_eq!(problems.iter().any(|it| it.text.contains("could not catch up")), !has_room, "{problems:?}");
            assert_eq!(shared.incoming.sink(&Place::of(shared), 7, 2 << 20).is_ok(), has_room);
            shared.incoming.clear();
        }
        node.stop().await;
    }
}
