//! A paused group refuses a claim that has found idle entries.
//!
//! An empty reply would mislead: a worker that claims once would forget the entries, and one that repeats XPENDING and XCLAIM until
//! none is idle would never stop.

use crate::commands::{AutoClaim, Claim, Command};
use crate::limits::AUTOCLAIM_SCAN_FACTOR;
use crate::state::State;
use crate::stream::group::Group;
use crate::stream::group::pending::Pending;
use crate::types::names::ConsumerName;
use crate::types::refusal::Refusal;

/// `extending` is the consumer of a claim with JUSTID. It may extend the leases of its own entries.
fn is_refused<'a>(group: &Group, idle: impl Iterator<Item = &'a Pending>, extending: Option<&ConsumerName>) -> bool {
    let mut idle = idle.peekable();
    idle.peek().is_some() && extending.is_none_or(|name| idle.all(|pending| group.owner_name(pending) != Some(name)))
}

impl Claim {
    #[inline]
    pub(in crate::commands) fn check_pause(&self, group: &Group, now_ms: u64) -> Result<(), Refusal> {
        // A client must get the entries of the commands before a continuation.
        if !group.is_paused() || self.is_continuation.is_some() {
            return Ok(());
        }
        let named = self.ids.iter().filter_map(|id| group.pending().get(*id));
        let idle = named.filter(|pending| pending.is_claimable(self.min_idle_ms, now_ms));
        if is_refused(group, idle, self.ids_only.then_some(&self.consumer)) {
            return Err(Refusal::GroupPaused { stream: self.stream.clone(), group: self.group.clone() });
        }
        Ok(())
    }
}

impl AutoClaim {
    pub(in crate::commands) fn check_pause(&self, group: &Group, now_ms: u64) -> Result<(), Refusal> {
        if !group.is_paused() {
            return Ok(());
        }
        let examined = group.pending().iter_from(self.start).take(self.count as usize * AUTOCLAIM_SCAN_FACTOR);
        let idle = examined.filter(|pending| pending.is_claimable(self.min_idle_ms, now_ms));
        if is_refused(group, idle, self.ids_only.then_some(&self.consumer)) {
            return Err(Refusal::GroupPaused { stream: self.stream.clone(), group: self.group.clone() });
        }
        Ok(())
    }
}

impl State {
    /// The refusal of a claim because of a pause, at `now_ms` of the state's clock. It lets a leader keep such claims out of the log.
    pub fn refusal_by_pause(&self, command: &Command, now_ms: u64) -> Option<Refusal> {
        let find = |stream, group| Some(self.keyspace.find_group(stream, group).ok()?.1);
        match command {
            Command::Claim(claim) => claim.check_pause(find(&claim.stream, &claim.group)?, now_ms).err(),
            Command::AutoClaim(claim) => claim.check_pause(find(&claim.stream, &claim.group)?, now_ms).err(),
            _ => None,
        }
    }
}
