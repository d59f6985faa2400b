//! Kills and restarts the user's program while a proxy holds one of its writes. [`crate::network::writes`] chooses those.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use millstream_timeline::{Fault, FaultKind};
use millstream_workload::entropy::Rng;
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, POLL_INTERVAL};
use crate::error::Error;
use crate::network::writes::{START_MAX, Side};
use crate::program::Program;

/// The descriptions of all kills begin with this.
pub(super) const KILL: &str = "kill the program";
/// The time for which the program still runs while a request is held. One that does not wait for the reply shows what it does next.
const HOLD: Duration = Duration::from_millis(150);

pub(super) struct Killer<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) rng: Rng,
    pub(super) kills: Vec<Fault>,
}

impl Killer<'_> {
    /// Replaces the program by a new one from `start`, again and again until `end`, or until `is_done`. Returns its status if it
    /// exits by itself.
    pub(super) async fn run(
        &mut self,
        program: &mut Program,
        start: impl Fn() -> Result<Program, Error>,
        end: Instant,
        is_done: impl Fn() -> bool,
    ) -> Result<Option<ExitStatus>, Error> {
        let network = &self.cluster.network;
        while Instant::now() < end && !is_done() {
            network.writes.lock().begin_holding(self.rng.duration(START_MAX / 2, START_MAX));
            let exit = tokio::select! {
                biased;
                exit = program.wait() => Some(exit?),
                () = self.until_held(end) => None,
            };
            let held = network.writes.lock().end_holding();
            let (Some(moment), None) = (held, &exit) else {
                network.release.notify_waiters();
                return Ok(exit);
            };
            let start_ms = self.cluster.now_ms();
            let exit = program.kill().await?;
            network.release.notify_waiters();
            if exit.signal() != Some(libc::SIGKILL) {
                return Ok(Some(exit));
            }
            network.writes.lock().note_kill();
            let description = format!("{KILL} {moment}");
            self.cluster.say(&description);
            *program = start()?;
            let end_ms = self.cluster.now_ms();
            self.kills.push(Fault { start_ms, end_ms, kind: FaultKind::Process, description, nodes: Vec::new() });
        }
        Ok(None)
    }

    /// Returns when the program is to be killed, or at `end`.
    async fn until_held(&self, end: Instant) {
        while Instant::now() < end {
            let side = self.cluster.network.writes.lock().held_side();
            match side {
                Some(Side::Before) => return sleep(HOLD).await,
                // Other threads must not finish work that the write has already declared done.
                Some(Side::After) => return,
                None => sleep(POLL_INTERVAL / 4).await,
            }
        }
    }
}
