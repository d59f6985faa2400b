//! Answers reads from the state of this node.
//!
//! A read must reflect every write that was acknowledged before the client sent it. So one barrier serves all requests that
//! had arrived when it began, and no later one.

use millstream_node_service::{self as service, Answered, Freshness};
use millstream_streams::redis::call::{self, Operation};
use millstream_streams::redis::listings::{is_random_key, lists_names};
use millstream_streams::redis::streams::reads;
use millstream_streams::redis::{Resp, encode};
use millstream_streams::{Answer, Command, Query, ReadFrom, ReadStreams, Reply};
use tokio::time::Instant;

use super::{Barrier, Connection};
use crate::errors;
use crate::server::clients::LARGE_REPLY_BYTES;

impl Connection {
    /// Waits until the state of this node contains the writes of this connection, and every write that was acknowledged before
    /// the current request arrived.
    pub(crate) async fn barrier(&mut self) -> service::Result<()> {
        let arrivals = self.wire.arrivals();
        let is_current = |it: &Barrier| it.arrivals == arrivals || millstream_streams::mutant!(BarrierReusedTooLong);
        let written = match self.barrier.filter(is_current) {
            Some(Barrier { unapplied: None, .. }) => return Ok(()),
            barrier => barrier.and_then(|barrier| barrier.unapplied),
        };
        if written.is_none_or(|index| self.server.service.node().applied_index() < index) {
            let began = self.begin_wait().await?;
            let result = match written {
                Some(index) => Box::pin(self.server.service.node().applied(index)).await,
                None => self.server.service.barrier(Freshness::Linearizable).await,
            };
            self.deadline.note(&result, began, self.server.options.wait);
            self.timing.barrier_ended = Some(Instant::now());
            result?;
        }
        self.barrier = Some(Barrier { arrivals, unapplied: None });
        Ok(())
    }

    /// Answers the queries of a request.
    pub(super) async fn query(&mut self, operation: Operation) -> Resp {
        if let [read @ Command::Query(Query::Read(_))] = &operation.commands[..]
            && let Err(refusal) = read.check()
        {
            return encode::refused(&refusal);
        }
        let measured = self.server.service.records().measure(operation.commands.first().map_or("", name_of));
        let reply = match self.barrier().await {
            Ok(()) if millstream_streams::mutant!(ReadsExpireLocally) && self.names_expired_key(&operation) => {
                Resp::Null
            }
            Ok(()) if self.names_expired_key(&operation) => Box::pin(self.answer_in_log(operation)).await,
            Ok(()) => self.answer_all(operation).await,
            Err(error) => self.failed(&error),
        };
        measured.end_with(errors::outcome_of(&reply));
        reply
    }

    /// The reply to an XREAD whose wait has ended with `found`. If that is only its first page, it is read again completely.
    pub(super) async fn reply_to_read(&mut self, mut read: ReadStreams, count: Option<u64>, found: Answered) -> Resp {
        let Answer::Read(pages) = &found.answer else { return encode::mismatched() };
        for (source, page) in read.streams.iter_mut().zip(pages).filter(|(source, _)| source.from == ReadFrom::New) {
            source.from = ReadFrom::After(page.ids.first().and_then(|first| first.prev()).unwrap_or(page.next_after));
        }
        let operation = reads::xread_operation(read, count);
        let mut progress = self.progress(operation.clone());
        progress.add((Ok(found.answer.into()), found.entries.into_iter().map(Some).collect()));
        if progress.next_command().is_none() {
            return progress.reply();
        }
        match self.answer_completely(&operation, false).await {
            // The entries were deleted meanwhile.
            Resp::NullArray => progress.reply(),
            reply => reply,
        }
    }

    /// Returns true if a key or a field has expired by the clock of this node, but is still in the state.
    fn names_expired_key(&self, operation: &Operation) -> bool {
        let node = self.server.service.node();
        let keys = operation.commands.iter().flat_map(Command::keys);
        !node.expired_keys(keys).is_empty() && node.hold().is_none()
    }

    /// Answers queries as a log entry. Only the leader's clock decides that a key has expired, so all nodes agree on it.
    async fn answer_in_log(&mut self, operation: Operation) -> Resp {
        if !operation.commands.iter().all(has_one_page) {
            // The reply may be too large for the entry, which therefore only deletes the keys.
            return match self
                .barrier_with_expiry(operation.commands.iter().flat_map(Command::keys).cloned().collect())
                .await
            {
                Ok(()) => self.answer_all(operation).await,
                Err(error) => self.failed(&error),
            };
        }
        match self.write(&call::batch(operation.commands.iter(), Vec::new())).await {
            Ok((Ok(Reply::Batched(batched)), entries)) => {
                let results = call::split_batch(operation.commands.iter(), batched.results, entries);
                operation.reply_in_transaction(results)
            }
            Ok((outcome, _)) => outcome.map_or_else(|refusal| encode::refused(&refusal), |_| encode::mismatched()),
            Err(error) => self.failed(&error),
        }
    }

    async fn answer_all(&mut self, operation: Operation) -> Resp {
        // The most frequent queries need no clone of the state.
        let (command, query) = match &operation.commands[..] {
            [command @ Command::Query(query)] if has_one_page(command) && !query.has_long_plan() => (command, query),
            _ => return Box::pin(self.answer_completely(&operation, false)).await,
        };
        let must_wait = |answered: &Answered| self.server.clients.is_crowded() && is_large(answered);
        match self.server.service.node().look_up_quickly(query, 0) {
            Some(answered) if !answered.as_ref().is_ok_and(must_wait) => {
                return match Answered::to_executed(answered) {
                    Ok(mut executed) => {
                        self.hide_names(command, &mut executed.0);
                        operation.reply_to_command(executed)
                    }
                    Err(error) => self.failed(&error),
                };
            }
            _ => {}
        }
        Box::pin(self.answer_completely(&operation, true)).await
    }

    /// Answers from a clone of the state. While the clients hold much memory, a reply that turns out to be large is dropped, and built
    /// again in its turn.
    async fn answer_completely(&mut self, operation: &Operation, mut is_large: bool) -> Resp {
        // Consumers must not wait for other clients that read slowly. The limit for all clients still applies to them.
        let may_wait = !matches!(operation.commands.first(), Some(Command::Query(Query::Read(_))));
        let user = if operation.commands.iter().any(lists_names) { self.current_account() } else { None };
        loop {
            let _turn = if is_large { Some(Box::pin(self.wait_for_memory()).await) } else { None };
            let (clients, client, held) = (&self.server.clients, &self.client, self.held());
            let may_grow = move |bytes| {
                let may_grow = is_large || !may_wait || bytes <= LARGE_REPLY_BYTES || !clients.is_crowded();
                if may_grow {
                    clients.hold(client, held + bytes);
                }
                may_grow
            };
            match self.server.service.node().answer_completely(operation, user.as_deref(), &may_grow).await {
                Ok(Some(reply)) => return reply,
                Ok(None) => is_large = true,
                Err(error) => return self.failed(&error),
            }
        }
    }
}

fn has_one_page(command: &Command) -> bool {
    matches!(command, Command::Query(Query::Values(_) | Query::Length(_))) && !is_random_key(command)
}

fn is_large(answered: &Answered) -> bool {
    matches!(&answered.answer, Answer::Values(result) if LARGE_REPLY_BYTES as u64 <= result.memory_bytes())
}

/// The name of a query in metrics.
fn name_of(command: &Command) -> &'static str {
    match command {
        Command::Query(query) => query.name(),
        command => command.name(),
    }
}
