//! Refuses appends to full streams before their entries reach the log. See [`RecordRefusal`].

use millstream_streams::{Command, Outcome, RecordRefusal, RefusalRecorded, Reply, State};

use super::queues::Submitted;
use crate::handle::Writes;
use crate::outcome::{Committed, Freshness, Unavailable};

/// A command with fewer bytes takes hardly more of the log than the record of its refusal.
const BYTES_MIN: usize = 256;

impl Writes<'_> {
    /// Returns false if a command is certainly not worth trying on a clone. A heavy one is not: it would delay all other writes.
    pub fn may_lack_room(self, command: &Command) -> bool {
        self.replica.inner.shared.may_have_capacities()
            && BYTES_MIN <= command.byte_len()
            && self.replica.with_state(|state| {
                state.appends_to_full_stream(command, &self.replica.reads().cached_blocks())
                    && !state.is_heavy(command, state.clock_ms())
            })
    }

    /// Returns the refusal of a request by full streams. `None`: it must be proposed.
    pub(super) async fn refuse_if_full(self, submitted: &Submitted) -> Result<Option<Committed>, Unavailable> {
        if self.try_on_clone(submitted).is_none() {
            return Ok(None);
        }
        // An acknowledged command may have made room, and this node may no longer lead.
        self.replica.reads().barrier(Freshness::Linearizable).await?;
        let Some(outcome) = self.try_on_clone(submitted) else { return Ok(None) };
        if let Some(request) = submitted.request {
            let command = RecordRefusal::new(request, &submitted.command, &outcome).into();
            let recorded =
                self.propose_whole(Submitted { request: None, command, awaited: Vec::new(), ..*submitted }, None);
            if recorded.await?.outcome != Ok(Reply::RefusalRecorded(RefusalRecorded { is_new: true })) {
                return Ok(None);
            }
        }
        self.replica.mark("full_stream_refused");
        Ok(Some(Committed::without_entry(outcome, Vec::new())))
    }

    fn try_on_clone(self, Submitted { request, command, users_at, .. }: &Submitted) -> Option<Outcome> {
        let is_new = |state: &State| {
            state.users_changed_at() == *users_at && !request.is_some_and(|it| state.request_recorded(&it))
        };
        let clone = self.replica.with_state(|state| is_new(state).then(|| state.clone_keys()))?;
        clone.refusal_by_capacity(command, self.replica.time().stamp_ms(), &self.replica.reads().cached_blocks())
    }
}
