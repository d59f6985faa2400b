//! Delays the writes of a user that has `max-write-rate`.

use std::pin::pin;
use std::time::Duration;

use millstream_streams::Command;

use super::Connection;

/// A write whose client has closed the connection is dropped if it must wait longer. That client has probably timed out, and its
/// retries would otherwise queue behind their own earlier attempts.
const ABANDONED_AFTER: Duration = Duration::from_secs(1);

impl Connection {
    #[inline]
    pub(super) fn has_write_rate(&self) -> bool {
        self.caller.as_ref().is_ok_and(|caller| caller.account.usage.throttle.has_rate())
    }

    /// Waits until the rate allows the first of these commands, at least one, and returns the bytes of each of those. Sends earlier
    /// replies meanwhile.
    pub(super) async fn wait_for_rate(&mut self, commands: &[Command]) -> Vec<u64> {
        let mut sizes: Vec<_> = commands.iter().map(|it| self.server.service.accounts().written_bytes(it)).collect();
        let Ok(caller) = &self.caller else { return sizes };
        let usage = caller.account.usage.clone();
        // The sink of Debezium needs its batch in one log entry.
        if self.debezium.is_none() {
            sizes.truncate(usage.throttle.count_together(&sizes));
        }
        let bytes @ 1.. = sizes.iter().sum() else { return sizes };
        let mut allowed = pin!(usage.throttle.acquire(caller.origin.address, bytes));
        let mut patience = pin!(tokio::time::sleep(ABANDONED_AFTER));
        let mut has_ended = false;
        loop {
            // A client that has sent more is not read, so that TCP slows it down.
            let reads = self.wire.ahead() == 0;
            tokio::select! {
                biased;
                () = &mut allowed => return sizes,
                more = self.wire.exchange(reads), if !has_ended => has_ended = !more.unwrap_or(false),
                () = &mut patience, if has_ended => break,
            }
        }
        // An error would let the later requests of a pipeline overtake this one.
        self.client.connection.kill();
        std::future::pending().await
    }
}
