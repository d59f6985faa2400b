//! Gives the state a version before any other command, so that no request meets the rules of a release before the previous one.
//!
//! A new log begins with [`CreateCluster`]. The log of an older release continues with [`FinishUpgrade`] to the previous version.
//! That waits neither for an operator nor for absent members, because one dead node would then stop all writes. It need not, because
//! nodes of older versions are [refused](crate::membership::identity).

use futures::future::BoxFuture;
use millstream_streams::levels::Version;
use millstream_streams::{Command, CreateCluster, FinishUpgrade};

use super::queues::Submitted;
use crate::handle::Writes;
use crate::outcome::{Committed, Freshness, Leadership, Unavailable};

impl<'a> Writes<'a> {
    /// Whether a command must wait for [`set_first_version`](Self::set_first_version). A held cluster refuses what depends on the
    /// rules, and gets its version after the release.
    pub fn lacks_version(self) -> bool {
        self.replica.inner.shared.version().is_none() && self.replica.hold().is_none()
    }

    /// Returns when the state no longer [lacks a version](Self::lacks_version). After an error, the waiting command must not run.
    pub async fn set_first_version(self) -> Result<(), Unavailable> {
        let _only_one = self.replica.inner.first_version.lock().await;
        if !self.lacks_version() {
            return Ok(());
        }
        match self.replica.leader().current() {
            Leadership::Leader { .. } => {}
            Leadership::Follower { leader } => return Err(Unavailable::NotLeader(leader)),
            Leadership::NoLeader => return Err(Unavailable::NoLeader),
        }
        // Without the barrier, any cluster could look new while it replays the start of its log.
        self.replica.reads().barrier(Freshness::Linearizable).await?;
        if self.lacks_version() {
            // It cannot wait in the queue, because commands in progress wait for it.
            let proposed = self.propose_first().await;
            if let Err(unavailable) = proposed {
                // Even if the outcome of this command is unknown, the waiting one has had no effect.
                tracing::debug!(?unavailable, "the state has no version yet");
            }
        }
        if self.lacks_version() { Err(Unavailable::NoLeader) } else { Ok(()) }
    }

    /// Boxed, because a proposal calls it, and it makes a proposal.
    fn propose_first(self) -> BoxFuture<'a, Result<Committed, Unavailable>> {
        Box::pin(self.propose_whole(Submitted::new(self.first_command(), 0), None))
    }

    fn first_command(self) -> Command {
        let shared = &self.replica.inner.shared;
        if self.replica.with_state(|state| state.cluster_id().is_some()) {
            let version = if self.replica.members().is_upgrade_due() { Version::NEWEST } else { Version::PREVIOUS };
            return FinishUpgrade { version }.into();
        }
        let random = &shared.world.random;
        let cluster_id = format!("{:016x}{:016x}", random.next_u64(), random.next_u64());
        let version = if shared.config.creates_previous_version { Version::PREVIOUS } else { Version::NEWEST };
        CreateCluster { cluster_id, version }.into()
    }
}
