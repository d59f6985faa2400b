//! Answers all queries of a Redis request from one clone of the state, so that a long reply contains no concurrent write.
//!
//! The clone is dropped before the reply is sent, and the size of a reply is limited. So a slow client keeps neither memory of the state
//! nor space on the disk.

use std::sync::Arc;

use millstream_node_access::Account;
use millstream_node_archive::ArchiveError;
use millstream_node_replica::PageSource;
use millstream_node_world::leave_runtime;
use millstream_streams::redis::Resp;
use millstream_streams::redis::call::Operation;
use millstream_streams::redis::complete::{Progress, Recipient};
use millstream_streams::redis::listings::hide_names;
use millstream_streams::{BlockError, ClusterLimit, Command, Query, State};

use super::{Answered, leave_runtime_for_values, run};
use crate::long_replies::prepare_for_answer;
use crate::{Error, LocalNode, Result, Service};

/// A reply with more bytes is completed off the runtime.
const LONG_REPLY_BYTES: usize = 8 << 20;

impl LocalNode<'_> {
    /// Returns the reply to a request that only reads. The caller has passed a read barrier. `may_grow` gets the bytes of the reply
    /// after each page; if it returns false, the result is `None`. With a `user`, a listing has only the names that it may learn.
    pub async fn answer_completely(
        self,
        operation: &Operation,
        user: Option<&Account>,
        may_grow: &(dyn Fn(usize) -> bool + Sync),
    ) -> Result<Option<Resp>> {
        match self.0.answer_from_clone(operation, user, may_grow).await {
            // The entries of a damaged segment may have returned to this node, or may be deleted, since the clone was made.
            Err(Error::Storage(BlockError::Missing { .. }) | Error::Archive(ArchiveError::Damaged(_))) => {}
            reply => return reply,
        }
        // Checkpoints must not delete a block of the next clone. If every read held its blocks, overlapping reads would never let them go.
        let _held = self.0.replica.reads().hold_blocks();
        match self.0.answer_from_clone(operation, user, may_grow).await {
            // The store was replaced by a snapshot, or is damaged.
            Err(Error::Storage(BlockError::Missing { key })) => {
                self.0.archiver.with_segments(move |replica, _, _| replica.reads().lost_block(key)).await?;
                self.0.answer_from_clone(operation, user, may_grow).await
            }
            reply => reply,
        }
    }
}

impl Service {
    async fn answer_from_clone(
        &self,
        operation: &Operation,
        user: Option<&Account>,
        may_grow: &(dyn Fn(usize) -> bool + Sync),
    ) -> Result<Option<Resp>> {
        let state = Arc::new(self.replica.with_state(State::clone_keys));
        let now_ms = self.replica.time().now_ms();
        let bytes_max = state.limits().get(ClusterLimit::Reply);
        let mut progress = Progress::new(operation.clone(), Recipient::Client { bytes_max });
        let mut is_continued = false;
        while let Some(command) = progress.next_command() {
            let Command::Query(query) = &*command else { return Err(Error::Internal("a read contains a write")) };
            if std::mem::replace(&mut is_continued, operation.commands.len() == 1) {
                // A long read must not keep other tasks of this thread waiting.
                tokio::task::yield_now().await;
            }
            let answered = self.page(&state, query, now_ms).await;
            if LONG_REPLY_BYTES < progress.bytes() {
                leave_runtime().await;
            }
            let mut executed = Answered::to_executed(answered)?;
            if let Some(user) = user {
                hide_names(&command, &mut executed.0, user);
            }
            progress.add(executed);
            if progress.is_too_large() {
                return Err(state.limits().refusal(ClusterLimit::Reply).into());
            }
            if !may_grow(progress.bytes()) {
                return Ok(None);
            }
        }
        Ok(Some(progress.reply()))
    }

    async fn page(&self, state: &Arc<State>, query: &Query, now_ms: u64) -> Result<Answered> {
        let bytes_max = query.answer_bytes_max(self.limits.response_bytes_max as u64) as usize;
        let plan =
            move |state: &State, query: &Query| state.plan_query(query, now_ms, bytes_max as u64).map_err(Error::from);
        let run_cached = || self.run_cached(query, plan(state, query), bytes_max);
        let mut cached = if query.has_long_plan() { None } else { run_cached() };
        if cached.is_none() && Box::pin(self.join_replay(query)).await {
            cached = run_cached();
        }
        let mut answered = match cached {
            Some(answered) => answered?,
            None => {
                leave_runtime_for_values(query).await;
                let (state, owned) = (state.clone(), query.clone());
                let reading = self.archiver.with_segments(move |replica, _, segments| {
                    run(plan(&state, &owned)?, &segments.with(&replica.reads().query_blocks()), bytes_max)
                });
                Box::pin(reading).await?.inspect(|answered| self.note_page(query, answered, PageSource::Store))?
            }
        };
        self.update_idle_times(query, &mut answered.answer).await;
        prepare_for_answer(&answered.answer).await;
        Ok(answered)
    }
}
