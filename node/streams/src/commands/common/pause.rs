//! A paused group refuses an XCLAIM of idle entries.
//!
//! After an empty reply, a worker that repeats XPENDING and XCLAIM until no entry is idle would never stop. XAUTOCLAIM just finds nothing,
//! because its cursor ends a loop, and workers call it at intervals without expecting an error.

use crate::commands::{Claim, Command};
use crate::state::State;
use crate::stream::group::Group;
use crate::types::refusal::Refusal;

impl Claim {
    #[inline]
    pub(in crate::commands) fn check_pause(&self, group: &Group, now_ms: u64) -> Result<(), Refusal> {
        // A client must get the entries of the commands before a continuation.
        if !group.limits().is_paused() || self.is_continuation {
            return Ok(());
        }
        let named = self.ids.iter().filter_map(|id| group.pending().get(*id));
        let idle: Vec<_> = named.filter(|pending| pending.is_claimable(self.min_idle_ms, now_ms)).collect();
        let extends_lease =
            self.ids_only && idle.iter().any(|pending| group.consumers().owner_name(pending) == Some(&self.consumer));
        if idle.is_empty() || extends_lease {
            return Ok(());
        }
        Err(Refusal::GroupPaused { stream: self.stream.clone(), group: self.group.clone() })
    }
}

impl State {
    /// The refusal of a claim because of a pause, at `now_ms` of the state's clock. It lets a leader keep such claims out of the log.
    pub fn refusal_by_pause(&self, command: &Command, now_ms: u64) -> Option<Refusal> {
        let Command::Claim(claim) = command else { return None };
        let (_, group) = self.keyspace.find_group(&claim.stream, &claim.group).ok()?;
        claim.check_pause(group, now_ms).err()
    }
}
