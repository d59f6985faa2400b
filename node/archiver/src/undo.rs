//! Replays the log from a mistake to its end, and collects what was lost.

use std::sync::Arc;

use millstream_node_archive::{ArchiveError, Until};
use millstream_streams::undo::{Losses, Replayed, Selection};
use millstream_streams::{BlockError, Command, State};
use parking_lot::Mutex;

use super::replay::{Observer, Replay, Replayer};

impl Observer for Losses {
    fn needs_state_before(&self, log_index: u64, command: &Command, state: &State) -> bool {
        self.needs_state_before(log_index, command, state)
    }

    fn add(&mut self, entry: &Replayed<'_>) -> Result<(), BlockError> {
        self.add(entry)
    }
}

impl Replayer {
    /// Returns the newest state, whose blocks also have the entries of the losses. The log is known to reach the index `end`.
    pub async fn find_losses(
        &self,
        selection: Selection,
        from: Until,
        end: u64,
    ) -> Result<(Replay, Arc<Mutex<Losses>>), ArchiveError> {
        let mut replay = self.replay(from).await?;
        let mistake = if let Until::BeforeIndex(index) = from { Some(index) } else { None };
        let losses = Arc::new(Mutex::new(Losses::new(selection, mistake, &replay.state)));
        replay.observer = Some(losses.clone());
        replay.keeps_deleted_rows = true;
        Ok((replay.catch_up(end).await?, losses))
    }
}

impl Replay {
    /// Applies the rest of the archive, which is known to reach the index `end`.
    pub async fn catch_up(self, end: u64) -> Result<Self, ArchiveError> {
        self.advance(Until::End, end).await
    }
}
