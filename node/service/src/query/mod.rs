//! Queries, answered from the state of this node.

mod complete;
mod read;
mod replay;

use millstream_node_archive::ArchiveError;
use millstream_node_replica::{Freshness, PageSource, Replica};
use millstream_node_world::leave_runtime;
use millstream_streams::commands::values::ValueRead;
use millstream_streams::redis::call::Executed;
use millstream_streams::{Answer, BlockError, Blocks, Entry, Query, QueryPlan};

use crate::long_replies::prepare_for_answer;
use crate::{Error, LocalNode, Result, Service};

/// How often a query is planned again because its blocks were rewritten meanwhile.
const PLANS_MAX: usize = 16;

/// An answer, and the entries that it names, in its order.
#[derive(Debug)]
pub struct Answered {
    pub answer: Answer,
    pub entries: Vec<Entry>,
}

impl Answered {
    /// Converts the result of a query to that of a command, for which a refusal is an outcome.
    pub fn to_executed(answered: Result<Self>) -> Result<Executed> {
        match answered {
            Ok(Self { answer, entries }) => Ok((Ok(answer.into()), entries.into_iter().map(Some).collect())),
            Err(Error::Refused(refusal)) => Ok((Err(refusal), Vec::new())),
            Err(error) => Err(error),
        }
    }
}

impl Service {
    /// Answers a query. The answer has at most `bytes_max` bytes of entries and as many of other rows, but at least one entry
    /// if there is any.
    pub async fn query(&self, query: &Query, freshness: Freshness, bytes_max: usize) -> Result<Answered> {
        let measured = self.records().measure(query.name());
        let answered = async {
            self.barrier(freshness).await?;
            self.node().answer(query, bytes_max).await
        };
        measured.end(answered.await)
    }

    /// Answers from the state as it is. Another thread reads large values and the blocks that are not in memory, because writes and
    /// heartbeats need this one.
    pub(crate) async fn look_up(&self, query: &Query, bytes_max: usize) -> Result<Answered> {
        match self.node().look_up_quickly(query, bytes_max) {
            Some(answered) => answered,
            None => match Box::pin(self.look_up_slowly(query, bytes_max)).await {
                // The entries may have returned to this node, or may be deleted, since the download began.
                Err(Error::Archive(ArchiveError::Damaged(_))) => Box::pin(self.look_up_slowly(query, bytes_max)).await,
                answered => answered,
            },
        }
    }

    /// Returns `None` if the plan takes long, or needs a block that is not in memory.
    fn run_cached(&self, query: &Query, plan: Result<QueryPlan>, bytes_max: usize) -> Option<Result<Answered>> {
        let answered = match plan {
            Ok(plan) if plan.is_heavy() => return None,
            Ok(plan) => run(plan, &self.replica.reads().cached_blocks(), bytes_max),
            Err(error) => Err(error),
        };
        if let Ok(answered) = &answered {
            self.note_page(query, answered, PageSource::Memory);
        }
        Some(answered).filter(|answered| {
            !matches!(answered, Err(Error::Storage(BlockError::Missing { .. } | BlockError::Offloaded(_))))
        })
    }

    /// Answers from the state as it is, on another thread. Downloads the segments that the query needs.
    async fn look_up_slowly(&self, query: &Query, bytes_max: usize) -> Result<Answered> {
        leave_runtime_for_values(query).await;
        if self.join_replay(query).await
            && let Some(answered) = self.node().look_up_quickly(query, bytes_max)
        {
            return answered;
        }
        let owned = query.clone();
        let reading = self.archiver.with_segments(move |replica, _, segments| {
            run_stored(replica, &segments.with(&replica.reads().query_blocks()), &owned, bytes_max)
        });
        reading.await?.inspect(|answered| self.note_page(query, answered, PageSource::Store))
    }
}

impl LocalNode<'_> {
    /// Answers a query after the caller has passed a read barrier.
    pub async fn answer(self, query: &Query, bytes_max: usize) -> Result<Answered> {
        let mut answered = self.0.look_up(query, bytes_max).await?;
        self.0.update_idle_times(query, &mut answered.answer).await;
        prepare_for_answer(&answered.answer).await;
        Ok(answered)
    }

    /// Answers from the state as it is, unless that needs another thread.
    pub fn look_up_quickly(self, query: &Query, bytes_max: usize) -> Option<Result<Answered>> {
        self.0.run_cached(query, plan(&self.0.replica, query, bytes_max), bytes_max)
    }
}

/// Values are in memory, so a query on them needs another thread only if it is heavy. Its reply is then probably long too.
async fn leave_runtime_for_values(query: &Query) {
    if matches!(query, Query::Values(_)) {
        leave_runtime().await;
    }
}

/// Only the plan needs the lock of the state: a read from disk must not delay the log.
fn plan(replica: &Replica, query: &Query, bytes_max: usize) -> Result<QueryPlan> {
    // The clock takes longer to read than a length or a string.
    let needs_time = match query {
        Query::Values(read) => matches!(read.operation, ValueRead::Key(_)),
        query => !matches!(query, Query::Length(_)),
    };
    let now_ms = if needs_time { replica.time().now_ms() } else { 0 };
    replica.with_state(|state| {
        let mut plan = state.plan_query(query, now_ms, bytes_max as u64)?;
        plan.note_trims(state, query);
        Ok(plan)
    })
}

fn run(mut plan: QueryPlan, blocks: &dyn Blocks, bytes_max: usize) -> Result<Answered> {
    plan.read_values()?;
    let (answer, entries) = plan.run(blocks, bytes_max as u64)?;
    Ok(Answered { answer, entries })
}

/// Runs a query until none of its blocks was rewritten meanwhile.
fn run_stored(replica: &Replica, blocks: &dyn Blocks, query: &Query, bytes_max: usize) -> Result<Answered> {
    let mut missing = None;
    for _ in 0..PLANS_MAX {
        match run(plan(replica, query, bytes_max)?, blocks, bytes_max) {
            Err(Error::Storage(BlockError::Missing { key })) => missing = Some(key),
            answered => return answered,
        }
    }
    if let Some(key) = missing {
        replica.reads().lost_block(key);
    }
    Err(Error::Internal("the state names a block that the store does not have"))
}
