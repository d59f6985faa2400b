//! What each user does at this node, and the limit on its write rate.

use std::sync::atomic::Ordering::Relaxed;

use millstream_node_access::{Account, Caller, WAITING_BYTES_MAX};
use millstream_node_replica::Unavailable;
use millstream_proto::admin::v1::UserUsage;
use millstream_streams::{Command, Growth};

use super::Accounts;
use crate::Result;

/// What a write counts for the rate besides its data. Without it, a flood of tiny writes would pass.
const WRITE_OVERHEAD_BYTES: u64 = 100;

impl Accounts<'_> {
    /// Waits until the write rate of its user allows a command.
    pub(crate) async fn wait_for_rate(self, caller: &Caller, command: &Command) -> Result<()> {
        let throttle = &caller.account.usage.throttle;
        let bytes = self.written_bytes(command);
        if bytes == 0 {
            return Ok(());
        }
        if throttle.is_crowded(bytes) {
            return Err(Unavailable::Overloaded { limit: WAITING_BYTES_MAX }.into());
        }
        throttle.acquire(caller.origin.address, bytes).await;
        Ok(())
    }

    /// What a command counts for the write rate. Group reads, acknowledgements and deletions count nothing, so they do not wait.
    pub fn written_bytes(self, command: &Command) -> u64 {
        let adds_data = |operation: &&Command| {
            operation.growth() == Growth::Unbounded || matches!(operation, Command::RunScript(_) | Command::Publish(_))
        };
        let data_bytes = |write: &Command| match write {
            // Its request is small, whatever it appends.
            Command::TriggerSchedule(trigger) => self.0.replica.with_state(|state| trigger.entry_bytes(state)),
            _ => write.byte_len(),
        };
        command.operations().filter(adds_data).map(|write| WRITE_OVERHEAD_BYTES + data_bytes(write) as u64).sum()
    }

    /// The users that have used this node since its start, by name.
    pub fn usage(self) -> Vec<UserUsage> {
        let of_account = |Account { user, usage, .. }: &Account| UserUsage {
            user: user.name.clone(),
            connections: usage.connections.load(Relaxed),
            calls: usage.traffic.calls.load(Relaxed),
            errors: usage.errors.load(Relaxed),
            received_bytes: usage.traffic.received_bytes.load(Relaxed),
            sent_bytes: usage.traffic.sent_bytes.load(Relaxed),
            script_us: usage.script_us.load(Relaxed),
            throttled_us: usage.throttle.throttled_us.load(Relaxed),
        };
        let users = self.0.replica.reads().users();
        users.all().map(of_account).filter(|it| 0 < it.calls || 0 < it.script_us).collect()
    }
}
