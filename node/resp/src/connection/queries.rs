//! Answers reads from the state of this node.
//!
//! A read must reflect every write that was acknowledged before the client sent it. So one barrier serves all requests that
//! had arrived when it began, and no later one.

use std::ops::ControlFlow;

use millstream_node_replica::Freshness;
use millstream_node_service::{self as service, Answered, Error};
use millstream_streams::redis::call::{self, Executed, Operation};
use millstream_streams::redis::{Resp, Written, to_resp};
use millstream_streams::redis::{encode, pages};
use millstream_streams::{
    Answer, Blob, ClusterLimit, Command, Datum, Entry, Query, RangeQuery, ReadStreams, Reply, State,
};

use super::{Barrier, Connection};
use crate::errors;
use crate::server::clients::LARGE_REPLY_BYTES;

/// Keys that KEYS examines under one lock of the state.
const KEYS_STEP: u32 = 1_000;
/// The usual bytes of an entry in a reply, beside its fields.
const ENTRY_BYTES: usize = 48;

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
        if written.is_none_or(|index| self.server.service.replica.with_state(State::applied_index) < index) {
            let began = self.begin_wait().await?;
            let result = match written {
                Some(index) => Box::pin(self.server.service.applied(index)).await,
                None => self.server.service.barrier(Freshness::Linearizable).await,
            };
            self.deadline.note(&result, began, self.server.options.wait);
            result?;
        }
        self.barrier = Some(Barrier { arrivals, unapplied: None });
        Ok(())
    }

    /// Answers the queries of a request.
    pub(super) async fn query(&mut self, operation: Operation) -> Resp {
        let measured = self.server.service.measure(operation.commands.first().map_or("", name_of));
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

    /// XRANGE, XREVRANGE.
    pub(super) async fn range(&mut self, query: RangeQuery, count: Option<u64>) -> Resp {
        let measured = self.server.service.measure("range");
        let reply = match self.barrier().await {
            Ok(()) => self.scan_range(query, count).await,
            Err(error) => self.failed(&error),
        };
        measured.end_with(errors::outcome_of(&reply));
        reply
    }

    /// XREAD without BLOCK.
    pub(super) async fn read(&mut self, read: ReadStreams, count: Option<u64>) -> Resp {
        let query = Query::Read(read.clone());
        if let Err(refusal) = Command::from(query.clone()).check() {
            return encode::refused(&refusal);
        }
        let measured = self.server.service.measure("read");
        let found = match self.barrier().await {
            Ok(()) => self.server.service.answer(&query, self.server.service.limits.response_bytes_max).await,
            Err(error) => Err(error),
        };
        let reply = match found {
            Ok(found) => self.rest_of_read(&read, count, found).await,
            Err(error) => self.failed(&error),
        };
        measured.end_with(errors::outcome_of(&reply));
        reply
    }

    /// KEYS.
    pub(super) async fn keys(&mut self, db: u8, pattern: Blob) -> Resp {
        if let Err(error) = self.barrier().await {
            return self.failed(&error);
        }
        let bytes_max = self.limit(ClusterLimit::Reply);
        let mut bytes = 0;
        let mut names = Vec::new();
        let mut cursor = 0;
        loop {
            let step =
                match self.server.service.answer(&call::keys_step(db, pattern.clone(), cursor, KEYS_STEP), 0).await {
                    Ok(Answered { answer: Answer::Values(Datum::Array(step)), .. }) => step,
                    Ok(_) => return encode::mismatched(),
                    Err(error) => return self.failed(&error),
                };
            let [Datum::Bytes(next), Datum::Array(found)] = &step[..] else { return encode::mismatched() };
            names.extend(found.iter().map(to_resp).inspect(|name| bytes += name.bytes()));
            if bytes_max < bytes {
                return Resp::Error(self.limit_error(ClusterLimit::Reply));
            }
            match millstream_streams::parse_integer(next) {
                Some(next @ 1..) => cursor = next.cast_unsigned(),
                _ => return Resp::Array(names),
            }
            tokio::task::yield_now().await;
        }
    }

    /// Returns true if a key or a field has expired by the clock of this node, but is still in the state.
    fn names_expired_key(&self, operation: &Operation) -> bool {
        self.server.service.replica.with_state(|state| {
            // The clock takes longer to read than this check.
            if !state.may_have_expired(u64::MAX) {
                return false;
            }
            let now_ms = if millstream_streams::mutant!(ReadsExpireLocally) {
                self.server.world.clock.wall_ms()
            } else {
                self.server.service.replica.now_ms_of(state)
            };
            let mut keys = operation.commands.iter().flat_map(Command::keys);
            state.may_have_expired(now_ms)
                && keys.any(|key| state.has_expired_data(key, now_ms))
                && self.server.service.replica.hold().is_none()
        })
    }

    /// Answers queries as a log entry. Only the leader's clock decides that a key has expired, so all nodes agree on it.
    async fn answer_in_log(&mut self, operation: Operation) -> Resp {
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
        // Several queries ask whether keys or groups exist, and must see the same state.
        if 1 < operation.commands.len() {
            let answer_each =
                |state: &State| operation.commands.iter().map(|command| presence(state, command)).collect();
            let results = self.server.service.replica.with_state(answer_each);
            return operation.reply(results);
        }
        // These queries have one page and read no block.
        if let [Command::Query(query @ (Query::Values(_) | Query::Length(_)))] = &operation.commands[..] {
            let is_crowded = self.server.clients.is_crowded();
            let quick = self.server.service.look_up_quickly(query, 0);
            let answered = match quick.filter(|answered| !(is_crowded && answered.as_ref().is_ok_and(is_large))) {
                Some(answered) => answered,
                None => Box::pin(self.look_up_large(query)).await,
            };
            return match executed(answered) {
                Ok(result) => operation.reply_to_command(result),
                Err(error) => self.failed(&error),
            };
        }
        Box::pin(self.answer_in_pages(operation)).await
    }

    /// Reads a large value on another thread, when there is memory for its reply.
    async fn look_up_large(&mut self, query: &Query) -> service::Result<Answered> {
        let _turn = self.wait_for_memory().await;
        self.server.service.look_up_slowly(query, 0).await
    }

    async fn answer_in_pages(&mut self, operation: Operation) -> Resp {
        let mut results = Vec::with_capacity(operation.commands.len());
        for command in &operation.commands {
            let Command::Query(query) = command else { continue };
            results.push(match self.all_pages(query).await {
                Ok(result) => result,
                Err(reply) => return reply,
            });
        }
        operation.reply(results)
    }

    /// Answers a query with all its rows, page by page. The error is the reply.
    async fn all_pages(&mut self, query: &Query) -> Result<Executed, Resp> {
        let mut result = self.page(&pages::first(query.clone())).await.map_err(|error| self.failed(&error))?;
        let bytes_max = self.limit(ClusterLimit::Reply);
        let Ok(Reply::Answer(all)) = &mut result.0 else { return Ok(result) };
        let mut left = pages::rest(query, all);
        let mut bytes = 0;
        while let Some(query) = left {
            // A long list must not keep other tasks of this thread waiting.
            tokio::task::yield_now().await;
            let next = self.page(&pages::first(query.clone())).await.map_err(|error| self.failed(&error))?;
            // The stream or the group was deleted meanwhile.
            let (Ok(Reply::Answer(next)), _) = next else { break };
            left = pages::rest(&query, &next);
            bytes += pages::extend(all, next);
            if bytes_max < bytes {
                return Err(Resp::Error(self.limit_error(ClusterLimit::Reply)));
            }
        }
        Ok(result)
    }

    async fn page(&mut self, query: &Query) -> service::Result<Executed> {
        executed(self.server.service.answer(query, self.server.options.reply_bytes_max).await)
    }

    async fn scan_range(&mut self, query: RangeQuery, count: Option<u64>) -> Resp {
        if let Some(reply) = self.try_scan_range(query.clone(), count, LARGE_REPLY_BYTES).await {
            return reply;
        }
        let _turn = Box::pin(self.wait_for_memory()).await;
        Box::pin(self.try_scan_range(query, count, usize::MAX)).await.unwrap_or_else(encode::mismatched)
    }

    /// Returns `None` if the reply exceeds `crowded_bytes_max` while the clients hold much memory.
    async fn try_scan_range(
        &mut self,
        query: RangeQuery,
        count: Option<u64>,
        crowded_bytes_max: usize,
    ) -> Option<Resp> {
        let bytes_max = self.limit(ClusterLimit::Reply);
        let server = &self.server;
        let client = &self.client;
        let held = self.held();
        let mut written = Written::default();
        let take = |entries: &[Entry]| {
            written.reserve(entries.iter().map(|entry| ENTRY_BYTES + entry.fields.packed_len()).sum());
            entries.iter().for_each(|entry| encode::push_entry(&mut written, entry));
            if bytes_max < written.len() || crowded_bytes_max < written.len() && server.clients.is_crowded() {
                return ControlFlow::Break(());
            }
            server.clients.hold(client, held + written.len());
            ControlFlow::Continue(())
        };
        match server.service.scan(query, count, take).await {
            Ok(ControlFlow::Continue(())) => Some(Resp::Written(written)),
            Ok(ControlFlow::Break(())) => {
                (bytes_max < written.len()).then(|| Resp::Error(self.limit_error(ClusterLimit::Reply)))
            }
            Err(error) => Some(self.failed(&error)),
        }
    }
}

fn is_large(answered: &Answered) -> bool {
    matches!(&answered.answer, Answer::Values(result) if LARGE_REPLY_BYTES as u64 <= result.memory_bytes())
}

/// The result of a query in the form that a command has.
fn executed(answered: service::Result<Answered>) -> service::Result<Executed> {
    match answered {
        Ok(Answered { answer, entries }) => Ok((Ok(Reply::Answer(answer)), entries.into_iter().map(Some).collect())),
        Err(Error::Refused(refusal)) => Ok((Err(refusal), Vec::new())),
        Err(error) => Err(error),
    }
}

/// The name of a query in metrics.
fn name_of(command: &Command) -> &'static str {
    match command {
        Command::Query(query) => query.name(),
        command => command.name(),
    }
}

/// Checks that what a query names exists. The reply stands for any answer.
fn presence(state: &State, command: &Command) -> Executed {
    let found = if let Command::Query(query) = command { state.plan_query(query, 0, 0).map(drop) } else { Ok(()) };
    (found.map(|()| Answer::Length(0).into()), Vec::new())
}
