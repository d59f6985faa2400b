//! Decides which requests of a pipeline share a log entry.
//!
//! A write waits in a queue until the connection has no more input, or the queue is full. Later requests wait behind it.
//! Then everything from the first write to the last one becomes one entry, including the reads between them. Reads before
//! and after that are answered from the state of this node. The [`Call`] of a request determines its part, so a new command
//! needs no code here.

use std::collections::VecDeque;
use std::io;

use bytes::Bytes;
use millstream_node_service::{Error, Unavailable};
use millstream_node_world::leave_runtime_if_slow;
use millstream_streams::Command;
use millstream_streams::redis::CommandSpec;
use millstream_streams::redis::Resp;
use millstream_streams::redis::call::{Access, Call};
use tokio::time::Instant;

use super::debezium::{DebeziumSink, EARLIER_CHANGE_FAILED};
use super::transactions::Transaction;
use super::{ARGUMENT_BYTES, Connection};
use crate::server::slow_log::Timing;

/// Operations in the queue. This limits the time for which one entry delays other connections.
const OPERATIONS_MAX: usize = 2_048;
/// Memory of the queue in bytes. As each argument counts, this also keeps the number of ids within the limit of an entry.
const BYTES_MAX: usize = 1 << 20;
const REPORTED_BYTES: usize = 4 << 10;

/// A parsed and permitted request.
pub(super) struct Request {
    pub(super) found: &'static CommandSpec,
    pub(super) arguments: Vec<Bytes>,
    pub(super) work: Work,
}

pub(super) enum Work {
    Call(Call),
    /// EXEC, with the queued commands.
    Transaction(Transaction),
}

/// The requests that wait. The first one is a write.
#[derive(Default)]
pub(super) struct Pipeline {
    queue: VecDeque<Queued>,
    operations: usize,
    bytes: usize,
}

enum Queued {
    /// A reply that does not depend on the requests before it.
    Reply(Resp),
    Request(Request),
}

impl Request {
    fn access(&self) -> Access {
        match &self.work {
            Work::Call(call) => call.access(),
            Work::Transaction(transaction) => transaction.access(),
        }
    }

    /// The command that represents the request in a shared entry.
    fn command(&self) -> Option<Command> {
        match &self.work {
            Work::Call(call) => call.to_command(),
            Work::Transaction(transaction) => Some(transaction.to_command()),
        }
    }

    fn operations(&self) -> usize {
        match &self.work {
            Work::Call(Call::Execute(operation)) => operation.commands.len(),
            Work::Call(_) => 1,
            Work::Transaction(transaction) => transaction.commands().count(),
        }
    }

    /// Approximate memory in bytes.
    fn bytes(&self) -> usize {
        let queued = if let Work::Transaction(transaction) = &self.work { transaction.bytes } else { 0 };
        size_of::<Queued>() + queued + self.arguments.iter().map(|it| it.len() + ARGUMENT_BYTES).sum::<usize>()
    }
}

impl Pipeline {
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Whether the client has sent several requests without waiting for a reply.
    pub(super) fn has_several(&self) -> bool {
        1 < self.queue.len()
    }

    fn has_room(&self, operations: usize, bytes: usize) -> bool {
        self.operations + operations <= OPERATIONS_MAX && self.bytes + bytes <= BYTES_MAX
    }

    fn requests(&self) -> impl Iterator<Item = &Request> {
        self.queue.iter().filter_map(|queued| match queued {
            Queued::Request(request) => Some(request),
            Queued::Reply(_) => None,
        })
    }

    /// The commands of the next shared entry: at most `count_max`, from a write at the front of the queue to the last write.
    /// Empty if the first request has no other one to share an entry with.
    fn next_entry(&self, count_max: usize) -> Vec<Command> {
        if !matches!(self.queue.front(), Some(Queued::Request(first)) if first.access() == Access::Write) {
            return Vec::new();
        }
        let is_write = |(_, request): &(usize, &Request)| request.access() == Access::Write;
        let Some((last @ 1.., _)) = self.requests().take(count_max).enumerate().filter(is_write).last() else {
            return Vec::new();
        };
        let mut commands = Vec::with_capacity(last + 1);
        commands.extend(self.requests().take(last + 1).map_while(Request::command));
        commands
    }
}

impl Connection {
    /// Executes a request after the earlier ones, or adds it to the queue.
    pub(super) async fn submit(&mut self, pipeline: &mut Pipeline, request: Request) -> io::Result<()> {
        let access = request.access();
        let operations = request.operations();
        let bytes = request.bytes();
        if !pipeline.is_empty() && (access == Access::Exclusive || !pipeline.has_room(operations, bytes)) {
            self.finish(pipeline).await?;
        }
        self.current_bytes = pipeline.bytes + bytes;
        // The counter is shared by all threads, so a pipeline updates it in steps.
        if pipeline.bytes / REPORTED_BYTES != self.current_bytes / REPORTED_BYTES {
            self.report_memory();
        }
        if access != Access::Write && pipeline.is_empty() {
            self.execute_alone(request).await?;
            self.current_bytes = 0;
            return Ok(());
        }
        let mut queued = Queued::Request(request);
        if millstream_streams::mutant!(ReadOvertakesWrite)
            && let Queued::Request(Request { found, work: Work::Call(range @ Call::Range { .. }), .. }) = &queued
        {
            queued = Queued::Reply(self.read(found, range.clone()).await);
        }
        pipeline.operations += operations;
        pipeline.bytes += bytes;
        // Most queues have one request.
        if pipeline.queue.capacity() == 0 {
            pipeline.queue.reserve_exact(1);
        }
        pipeline.queue.push_back(queued);
        Ok(())
    }

    /// Sends a reply after those of the earlier requests.
    pub(super) async fn submit_reply(&mut self, pipeline: &mut Pipeline, reply: Resp) -> io::Result<()> {
        let bytes = size_of::<Queued>() + reply.bytes();
        // The writes of Debezium before and after an error must not share an entry.
        if !pipeline.has_room(0, bytes) || self.debezium.is_some() {
            self.finish(pipeline).await?;
        }
        if pipeline.is_empty() {
            return self.send(reply).await;
        }
        pipeline.bytes += bytes;
        pipeline.queue.push_back(Queued::Reply(reply));
        Ok(())
    }

    /// Executes all requests of the queue, and replies to them.
    pub(super) async fn finish(&mut self, pipeline: &mut Pipeline) -> io::Result<()> {
        // Requests that an entry leaves unapplied are written to the log again. So after such an entry, the next ones start
        // small.
        let mut count_max = usize::MAX;
        loop {
            let refuses_writes = self.debezium.as_ref().is_some_and(DebeziumSink::has_failed);
            let commands = if refuses_writes { Vec::new() } else { pipeline.next_entry(count_max) };
            if !commands.is_empty() {
                count_max = self.execute_shared(pipeline, commands).await?;
                continue;
            }
            match pipeline.queue.pop_front() {
                Some(Queued::Reply(reply)) => self.send(reply).await?,
                Some(Queued::Request(request)) if refuses_writes && request.access() == Access::Write => {
                    self.server.statistics.count_rejection(request.found);
                    self.send(Resp::Error(EARLIER_CHANGE_FAILED.into())).await?;
                }
                Some(Queued::Request(request)) => {
                    if !pipeline.is_empty() {
                        leave_runtime_if_slow().await;
                    }
                    count_max = count_max.saturating_add(usize::from(request.access() == Access::Write));
                    self.execute_alone(request).await?;
                }
                None => break,
            }
        }
        pipeline.operations = 0;
        pipeline.bytes = 0;
        self.current_bytes = 0;
        Ok(())
    }

    /// Executes the commands of the first requests as one entry, and replies to those that are complete. Returns how many
    /// commands the next entry may have.
    async fn execute_shared(&mut self, pipeline: &mut Pipeline, commands: Vec<Command>) -> io::Result<usize> {
        let count = commands.len();
        let began = Instant::now();
        self.timing = Timing::default();
        let results = self.write_pipeline(commands).await;
        let time = began.elapsed();
        if let Some(first) = pipeline.requests().next() {
            self.note_if_slow(&first.arguments, time);
        }
        let share = time / u32::try_from(count.max(1)).unwrap_or(u32::MAX);
        match results {
            Ok(applied) => {
                let count_max = 2 * applied.len();
                for committed in applied {
                    let Some(request) = self.next_request(pipeline).await? else { break };
                    let found = request.found;
                    let reply = self.reply_to_shared(request, committed).await;
                    self.server.statistics.count_call(found, share, reply.is_error());
                    self.send(reply).await?;
                }
                self.end_request();
                Ok(count_max)
            }
            // Nothing was applied, and the cause may concern only some of the requests. A full disk must not stop those that
            // free space.
            Err(Error::Denied(_) | Error::Refused(_) | Error::Unavailable(Unavailable::DiskFull { .. })) => Ok(1),
            Err(error) => {
                for _ in 0..count {
                    match self.next_request(pipeline).await? {
                        // A read has no outcome that could be unknown.
                        Some(read) if read.access() == Access::Read => self.execute_alone(read).await?,
                        Some(write) => {
                            self.server.statistics.count_call(write.found, share, true);
                            self.send(self.failed(&error)).await?;
                        }
                        None => break,
                    }
                }
                Ok(count)
            }
        }
    }

    /// Sends the replies at the front of the queue, and removes the request after them.
    async fn next_request(&mut self, pipeline: &mut Pipeline) -> io::Result<Option<Request>> {
        loop {
            match pipeline.queue.pop_front() {
                Some(Queued::Reply(reply)) => self.send(reply).await?,
                Some(Queued::Request(request)) => return Ok(Some(request)),
                None => return Ok(None),
            }
        }
    }
}
