//! Clones a large command on a thread of the runtime, without delaying its other tasks.
//!
//! Cloning does not copy large values, but it allocates memory for each operation. For a script with 500,000 writes, a single call
//! of `clone` would block the thread long enough to delay heartbeats.

use millstream_streams::{Batch, Command, CommitScripts};

/// Cloning this many operations takes about a millisecond.
const STEP: usize = 2_048;

/// Clones a command, and lets other tasks run in between.
pub async fn clone_in_steps(command: &Command) -> Command {
    match command {
        Command::CommitScripts(commit) => {
            let effects = clone_operations(&commit.effects).await;
            CommitScripts { effects, outcomes: commit.outcomes.clone(), ..*commit }.into()
        }
        Command::Batch(Batch { operations, guards, mode }) => {
            Batch { operations: clone_operations(operations).await, guards: guards.clone(), mode: mode.clone() }.into()
        }
        command => command.clone(),
    }
}

async fn clone_operations(operations: &[Command]) -> Vec<Command> {
    let mut cloned = Vec::with_capacity(operations.len());
    for step in operations.chunks(STEP) {
        if !cloned.is_empty() {
            tokio::task::yield_now().await;
        }
        cloned.extend_from_slice(step);
    }
    cloned
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::Poll;

    use millstream_streams::{BatchMode, Query};

    use super::*;
    use crate::testing::stream;

    #[tokio::test]
    async fn a_large_command_is_cloned_completely_in_several_steps() {
        let operations: Vec<Command> = (0..=2 * STEP).map(|n| Query::Length(stream(&n.to_string())).into()).collect();
        let commit = CommitScripts { after: 1, now_ms: 2, bytes_max: 3, effects: operations.clone(), outcomes: vec![] };
        let batch = Batch { operations, guards: Vec::new(), mode: BatchMode::AllOrNothing };
        for command in [Command::from(commit), batch.into()] {
            let mut cloning = pin!(clone_in_steps(&command));
            assert!(futures::poll!(&mut cloning).is_pending() && futures::poll!(&mut cloning).is_pending());
            assert_eq!(futures::poll!(&mut cloning), Poll::Ready(command.clone()));
        }
    }
}
