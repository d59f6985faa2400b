//! The check at the end of every run that no earlier command or fault has left the cluster unable to write, delete or checkpoint.

use std::time::Duration;

use super::{Cluster, Failure, failure};
use crate::checks::Check;
use crate::workload::{Order, OrderResult};

const CHECK: Check = Check::ServiceReturns;
/// Time limit for each step, with its retries.
const STEP: Duration = Duration::from_secs(40);
/// Pause before an order is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

impl Cluster {
    /// Checks that a write and a deletion succeed, and that each of these nodes then writes a checkpoint that covers them.
    pub fn service_returns(&mut self, nodes: &[String]) -> Result<(), Failure> {
        self.phase("a write, a deletion and a checkpoint on each node succeed");
        self.insist(&Order::WriteAndDelete)?;
        for node in nodes {
            // A backup is linearizable, so its index is not before the deletion.
            let backup = self.insist(&Order::BackupAt { endpoint: self.endpoint(node) })?;
            let OrderResult::Backup { log_index, .. } = backup else { return Err(failure(CHECK, "no backup")) };
            self.run_until(CHECK, STEP, |cluster| {
                cluster.status(cluster.node(node)).is_some_and(|status| log_index <= status.checkpoint_index)
            })?;
        }
        self.run_until(Check::NodesCatchUp, STEP, |cluster| cluster.have_caught_up(nodes))
    }

    /// Repeats an order until it succeeds.
    fn insist(&mut self, order: &Order) -> Result<OrderResult, Failure> {
        let end = self.elapsed() + STEP;
        loop {
            let number = self.order(order.clone());
            self.run_until(CHECK, STEP, |cluster| cluster.order_result(number).is_some())?;
            match self.order_result(number).unwrap_or_else(|| Err("no answer".into())) {
                Ok(result) => return Ok(result),
                Err(error) if end <= self.elapsed() => {
                    return Err(failure(CHECK, format!("{order:?}: {error}; {}", self.describe())));
                }
                Err(_) => self.run_for(RETRY_PAUSE)?,
            }
        }
    }
}
