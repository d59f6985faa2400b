//! Does the work for a log entry that needs no lock of the state: joins parts, decodes, and applies heavy commands.
//!
//! A heavy command is applied to a clone of the state on another thread, and the clone then replaces the state. Meanwhile the runtime
//! sends heartbeats and answers reads from the previous state.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use millstream_node_types::{LogEntry, LogPayload, Proposal};
use millstream_streams::{Applied, ApplyError, Decoded, Part, Parts, State};

use super::subsystems::Subsystems;

/// A proposal with more bytes is heavy, whatever it does.
const HEAVY_BYTES: usize = 256 << 10;

/// What a log entry means for the state. The bytes are those of the whole proposal.
#[allow(clippy::large_enum_variant, reason = "most entries are commands")]
pub(super) enum Prepared {
    /// It is blank, a membership, or a part of a command that can no longer be completed.
    Nothing,
    /// It is a part of a command, but not the last one.
    Part,
    /// It is a command, or completes one.
    Command(Bytes, Decoded),
    /// The command was applied to this clone.
    Applied(Bytes, Box<(State, Applied)>),
    Failed(ApplyError),
}

impl Prepared {
    /// Decodes an entry. `parts` has the parts at the end of the log before it.
    pub(super) async fn new(shared: &Subsystems, parts: &mut Parts, entry: &LogEntry) -> io::Result<Self> {
        let LogPayload::Normal(Proposal(bytes)) = &entry.payload else {
            parts.clear();
            shared.proposed.clear();
            return Ok(Self::Nothing);
        };
        let Some(part) = Part::decode(bytes) else {
            parts.clear();
            let own = shared.proposed.take(bytes).map(|own| Self::Command(bytes.clone(), own));
            return Ok(own.unwrap_or_else(|| Self::decode(bytes.clone())));
        };
        match parts.add(entry.log_id.index, part) {
            Some(all) => Box::pin(shared.world.blocking(move || Ok(Self::decode(all.concat().into())))).await,
            None if parts.is_empty() => Ok(Self::Nothing),
            None => Ok(Self::Part),
        }
    }

    fn decode(bytes: Bytes) -> Self {
        Decoded::new(&bytes).map_or_else(Self::Failed, |decoded| Self::Command(bytes, decoded))
    }

    pub(super) fn is_heavy(&self, shared: &Subsystems, state: &State) -> bool {
        let Self::Command(bytes, decoded) = self else { return false };
        let millstream_streams::Proposal { command, at_ms, .. } = decoded.proposal();
        // The limits of a log entry keep commands on streams short.
        HEAVY_BYTES.min(shared.config.log.part_bytes) < bytes.len() && command.may_have_parts()
            || state.is_heavy(command, *at_ms)
    }

    /// Applies the command at log index `index` to a clone of the state. The caller must hold
    /// [`Shared::state_changes`](super::shared::Shared::state_changes) until the clone has replaced the state.
    pub(super) async fn applied_to_clone(self, shared: &Arc<Subsystems>, index: u64, serve: bool) -> io::Result<Self> {
        let Self::Command(bytes, decoded) = self else { return Ok(self) };
        shared.world.probe.mark("heavy_command_applied");
        if shared.config.log.part_bytes < bytes.len() {
            shared.checkpoints.note_large_command(index);
        }
        let data = shared.data.clone();
        let apply = move || {
            let began = data.world.clock.monotonic();
            let mut state = data.machine().state.clone();
            Ok(match state.apply_decoded(index, decoded, &*data.blocks, serve) {
                Ok(applied) => {
                    let work_time = data.world.clock.monotonic().saturating_sub(began);
                    Self::Applied(bytes, Box::new((state, Applied { work_time, ..applied })))
                }
                Err(error) => Self::Failed(error),
            })
        };
        shared.busy.during(shared.world.blocking(apply)).await
    }
}
