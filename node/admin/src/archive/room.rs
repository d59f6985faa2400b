//! Keeps an import from taking the room that other producers need.

use std::time::Duration;

use millstream_text::size;
use tokio::time::Instant;

use super::import::{Importer, PAUSE, refused};
use crate::Result;

/// How long an import waits for uploads, checkpoints and purges of the log to make room.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// The disks are checked whenever an import has sent 1/N of the reserve.
const CHECK_SHARE: u64 = 8;

impl Importer<'_> {
    /// Refuses copies that would leave other producers without room. `value_bytes` stay in memory too.
    pub(super) async fn check_room(&self, local_bytes: u64, value_bytes: u64) -> Result<()> {
        let replica = &self.admin.replica;
        let (used, limit) = replica.with_state(|state| state.value_memory());
        let least_free = self.least_free_bytes_of_others().await.min(replica.storage().free_bytes());
        let disk = least_free.saturating_sub(self.bytes_to_leave());
        let memory = if limit == 0 { u64::MAX } else { limit.saturating_sub(used) };
        // The store needs room for its index, and for rewriting its files.
        for (needed, free, what) in [
            (local_bytes.saturating_add(local_bytes / 2), disk, "disk space"),
            (value_bytes, memory, "memory for values"),
        ] {
            if free < needed {
                let problem = format!(
                    "the recovery needs about {} of {what}, and a node has only {}",
                    size::format(needed),
                    size::format(free)
                );
                return Err(refused("key", problem));
            }
        }
        Ok(())
    }

    /// How many bytes an import may send between two calls of [`Self::wait_for_room`].
    pub(super) fn bytes_between_checks(&self) -> u64 {
        self.admin.replica.config().log.reserve_bytes / CHECK_SHARE
    }

    /// Returns when all nodes are well above their reserve. The estimate at the start is not enough: other clients write too, and the
    /// copy of an offloaded stream fits only as long as the uploads keep up.
    pub(super) async fn wait_for_room(&self) -> Result<()> {
        let deadline = Instant::now() + WAIT_MAX;
        while !self.has_room().await {
            if deadline <= Instant::now() {
                let problem = "a node lacks the disk space for the rest of the copy, which was therefore removed; free some space, \
                               check `millstream cluster health` for failing uploads, and repeat the command";
                return Err(refused("key", problem));
            }
            (self.on_progress)("waiting for disk space".to_owned());
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    async fn has_room(&self) -> bool {
        let storage = self.admin.replica.storage();
        // Only this node can also count the reusable space within its files.
        let has_own_room = self.bytes_to_leave() <= storage.free_bytes() || storage.has_room_for_segment().await;
        has_own_room && self.bytes_to_leave() <= self.least_free_bytes_of_others().await
    }

    /// A node refuses new data below its reserve. Half of that more is for what arrives before the next check.
    fn bytes_to_leave(&self) -> u64 {
        let reserve_bytes = self.admin.replica.config().log.reserve_bytes;
        reserve_bytes.saturating_add(reserve_bytes / 2)
    }

    /// Nodes that do not answer are left out.
    async fn least_free_bytes_of_others(&self) -> u64 {
        let replica = &self.admin.replica;
        let status = replica.status();
        let others = status.members.iter().filter(|member| member.node_id != status.node_id);
        let questions: Vec<_> = others.map(|member| replica.remote().describe_peer(member.node_id, PAUSE)).collect();
        let answers = futures::future::join_all(questions).await;
        answers.into_iter().flatten().map(|node| node.disk_free_bytes).min().unwrap_or(u64::MAX)
    }
}
