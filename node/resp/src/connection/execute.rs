//! Executes one request by itself, or completes one that was applied in a shared log entry.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use millstream_node_service::Committed;
use millstream_streams::redis::CommandSpec;
use millstream_streams::redis::Resp;
use millstream_streams::redis::call::Call;
use millstream_streams::redis::encode;
use millstream_streams::redis::local::Local;
use millstream_streams::redis::{Flag, dispatch};
use tokio::time::Instant;

use super::Connection;
use super::pipeline::{Request, Work};
use crate::server::slow_log::Timing;

impl Connection {
    /// Executes a request and replies to it. All earlier requests have their replies.
    pub(super) async fn execute_alone(&mut self, request: Request) -> io::Result<()> {
        let Request { found, arguments, work } = request;
        // Reads that share a barrier never wait, so this task must yield to the other connections.
        tokio::task::consume_budget().await;
        let may_block = may_block(found, &work);
        if may_block {
            // The replies to earlier requests must not wait for this request.
            self.wire.send_some().await?;
        }
        let began = (!may_block).then(Instant::now);
        self.timing = Timing::default();
        let may_be_logged = !may_have_password(found, &work);
        let reply = match work {
            Work::Call(Call::Reply(reply)) => Some(reply),
            Work::Call(Call::Execute(operation)) if operation.is_read_only() => Some(self.query(operation).await),
            Work::Call(Call::Execute(operation)) => Some(self.write_operation(operation).await),
            Work::Call(read @ (Call::Range { .. } | Call::Read { wait: None, .. } | Call::Keys { .. })) => {
                Some(self.read(found, read).await)
            }
            // Rare branches are boxed: the future of every request would otherwise be as large as theirs.
            Work::Call(Call::Read { read, count, wait: Some(wait) }) => {
                Box::pin(self.wait_and_read(read, count, wait)).await
            }
            Work::Call(Call::ReadGroup { read, count, wait }) => Box::pin(self.read_group(read, count, wait)).await,
            Work::Call(Call::Pop { write, wait }) => Box::pin(self.wait_and_pop(write, wait)).await,
            Work::Call(Call::Local(local)) => Box::pin(self.execute_local(local, found, &arguments, true)).await,
            Work::Transaction(transaction) => Some(Box::pin(self.execute_transaction(transaction)).await),
        };
        let time = began.map(|began| began.elapsed());
        if may_block {
            self.last_used = Instant::now();
        }
        if may_be_logged && let Some(time) = time {
            self.note_if_slow(&arguments, time);
        }
        let reply = match self.still_permits(found, &arguments) {
            Ok(()) => reply,
            Err(why) => reply.map(|_| Resp::Error(self.refuse(&why, found, None))),
        };
        self.server.statistics.count_call(found, time.unwrap_or_default(), reply.as_ref().is_some_and(Resp::is_error));
        if let Some(reply) = reply {
            self.send(reply).await?;
        }
        self.end_request();
        Ok(())
    }

    /// Answers a read that does not wait.
    pub(super) async fn read(&mut self, found: &'static CommandSpec, read: Call) -> Resp {
        let Call::Execute(operation) = dispatch::without_waiting(found, read) else { return encode::mismatched() };
        self.query(operation).await
    }

    /// The reply to a request that was applied in a shared entry. If the request needs further commands, the entry has ended
    /// after it, and this executes them.
    pub(super) async fn reply_to_shared(&mut self, request: Request, committed: Committed) -> Resp {
        match request.work {
            Work::Transaction(transaction) => {
                Box::pin(self.reply_to_transaction(transaction, (committed.outcome, committed.entries))).await
            }
            Work::Call(call) => match dispatch::without_waiting(request.found, call) {
                Call::Execute(operation) if operation.takes_several() => {
                    self.write_completely(operation, Some((committed.outcome, committed.entries))).await
                }
                Call::Execute(operation) => self.reply_to_write(operation, (committed.outcome, committed.entries)),
                _ => encode::mismatched(),
            },
        }
    }

    /// Adds a request to the slow log and to the latency monitor if it was slow.
    pub(super) fn note_if_slow(&self, request: &[Bytes], time: Duration) {
        let server = &self.server;
        let at = || server.world.clock.wall_ms() / 1_000;
        if let Some(entries_max) = server.settings.slow_entries_max(time) {
            server.slow_log.follow_finalization(server.service.node().finalization_index());
            server.slow_log.add(request, self.timing.divide(time), at(), &self.client, entries_max);
        }
        if let Some(ms) = server.settings.monitored_ms(time) {
            server.latency_monitor.add(at(), ms);
        }
    }
}

/// Returns true if a request may wait for entries or for followers.
fn may_block(found: &'static CommandSpec, work: &Work) -> bool {
    match work {
        Work::Call(Call::Read { wait, .. } | Call::ReadGroup { wait, .. }) => wait.is_some(),
        Work::Call(Call::Pop { .. }) => true,
        Work::Call(Call::Local(_)) => found.has(Flag::Blocking),
        _ => false,
    }
}

/// Returns true if the slow log must not record a request.
fn may_have_password(found: &'static CommandSpec, work: &Work) -> bool {
    match work {
        Work::Call(Call::Local(local)) => {
            found.group == "connection" || matches!(local, Local::Acl(_) | Local::Config(_))
        }
        _ => false,
    }
}
