//! Slows down clients that read large replies, so that all replies together stay within the memory of the clients.

use std::io;
use std::pin::pin;
use std::time::Duration;

use millstream_node_service::Committed;
use millstream_streams::{Answer, Batched, Command, Outcome, Reply};
use tokio::sync::OwnedMutexGuard;
use tokio::time::timeout;

use super::Connection;
use crate::server::clients::{LARGE_REPLY_BYTES, READ_PAUSE_MAX};

/// A client that has read nothing for so long will read later, so its next requests are executed.
const STALL: Duration = Duration::from_millis(100);

/// Returns true if the result of a script or a transaction is large, and the command has changed nothing. The size of such a result
/// is not known in advance, but it can be dropped and built again when there is memory for it.
pub(super) fn is_large_read(command: &Command, committed: &Committed) -> bool {
    let only_reads = committed.log_index == 0 || command.operations().all(|it| matches!(it, Command::Query(_)));
    let entry_bytes: usize = committed.entries.iter().flatten().map(|entry| entry.fields.packed_len()).sum();
    only_reads && LARGE_REPLY_BYTES <= entry_bytes + value_bytes(&committed.outcome)
}

fn value_bytes(outcome: &Outcome) -> usize {
    match outcome {
        Ok(Reply::ScriptRun(run)) => run.reply.len(),
        Ok(Reply::Answer(Answer::Values(result))) => result.memory_bytes() as usize,
        Ok(Reply::Batched(Batched { results })) => results.iter().map(value_bytes).sum(),
        _ => 0,
    }
}

impl Connection {
    /// Delays the next request while the client reads earlier replies: they need not be buffered then.
    pub(super) async fn wait_while_client_reads(&mut self) -> io::Result<()> {
        self.report_memory();
        while self.wire.must_send() {
            let stall = if self.server.clients.is_crowded() { READ_PAUSE_MAX } else { STALL };
            match timeout(stall, self.wire.exchange(false)).await {
                Ok(sent) => _ = sent?,
                Err(_) => self.wire.note_stall(),
            }
            self.report_memory();
        }
        Ok(())
    }

    /// Waits until a large reply may be built, and sends earlier replies meanwhile. Others wait until the result is dropped.
    pub(super) async fn wait_for_memory(&mut self) -> OwnedMutexGuard<()> {
        let clients = self.server.clients.clone();
        let client = self.client.clone();
        let mut turn = pin!(clients.turn_for_large_reply(&client));
        loop {
            self.report_memory();
            let is_sending = self.wire.has_unsent() && !self.closing;
            tokio::select! {
                biased;
                turn = &mut turn => return turn,
                sent = self.wire.exchange(false), if is_sending => self.closing |= sent.is_err(),
            }
        }
    }
}
