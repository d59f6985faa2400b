//! The times of group reads that found nothing, from which Redis, too, counts the idle time of a consumer.
//!
//! Such a read is not written to the log, so the replicated state does not know of it. The leader keeps its time in memory and
//! corrects the idle times in answers; a follower asks the leader. A new leader does not know the times before its election,
//! and assumes that time for all consumers. A node that cannot ask the leader assumes the present. So a consumer that polls
//! never appears idle, and after a failover an idle consumer appears idle again after as long.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_node_network::{Committed, Execute};
use millstream_node_replica::Leadership;
use millstream_streams::{
    Answer, Batch, Batched, Command, ConsumerName, GroupName, Outcome, Pipeline, Pipelined, Query, ReadGroup, Reply,
    State, StreamName,
};

use crate::Service;

/// How long a follower waits for the times of the leader.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// What a node knows about reads that are not in the log. Times are milliseconds since the Unix epoch.
enum Reads {
    /// This node leads: it has its own notes since its election.
    Local {
        since_ms: u64,
    },
    /// The answer of the leader.
    Remote(BTreeMap<(GroupName, ConsumerName), u64>),
    Unknown,
}

/// Notes the time of a group read in the state of the leader.
pub(crate) fn note(state: &State, call: &ReadGroup, now_ms: u64) {
    for read in &call.streams {
        state.note_attempt(&read.stream, &call.group, &call.consumer, now_ms);
    }
}

impl Service {
    /// Corrects the idle times in an answer, if it is about consumers.
    pub(crate) async fn update_idle_times(&self, query: &Query, answer: &mut Answer) {
        let has_consumers = match answer {
            Answer::Consumers { consumers, .. } => !consumers.is_empty(),
            Answer::Details { details, .. } => details.groups.iter().any(|group| !group.consumers.is_empty()),
            _ => false,
        };
        if has_consumers {
            let reads = self.reads(query).await;
            self.correct(&reads, query, answer);
        }
    }

    /// Does the same in the outcome of any command that this node executed as the leader.
    pub(crate) fn update_outcome(&self, command: &Command, outcome: &mut Outcome) {
        let Ok(reply) = outcome else { return };
        match (command, reply) {
            (Command::Batch(Batch { operations: commands, .. }), Reply::Batched(Batched { results }))
            | (Command::Pipeline(Pipeline { requests: commands, .. }), Reply::Pipelined(Pipelined { results })) => {
                for (command, result) in commands.iter().zip(results) {
                    self.update_outcome(command, result);
                }
            }
            (Command::Query(query @ (Query::Consumers { .. } | Query::Details { .. })), Reply::Answer(answer)) => {
                self.correct(&self.local_reads().unwrap_or(Reads::Unknown), query, answer);
            }
            _ => {}
        }
    }

    async fn reads(&self, query: &Query) -> Reads {
        if let Some(reads) = self.local_reads() {
            return reads;
        }
        let Leadership::Follower { leader } = self.replica.leader().current() else { return Reads::Unknown };
        let query = match query.clone() {
            // The entries are of no interest.
            Query::Details { stream, .. } => Query::Details { stream, count: 0 },
            query => query,
        };
        let command = Command::Query(query);
        let call = Execute::new(None, &command, 0);
        match self.replica.remote().execute_at(leader.node_id, &call, ANSWER_TIMEOUT, &|| {}).await {
            Ok(Ok(Some(Committed { outcome, .. }))) => self.remote_reads(&command, outcome),
            _ => Reads::Unknown,
        }
    }

    /// `None`: this node does not lead.
    fn local_reads(&self) -> Option<Reads> {
        let leads_for = u64::try_from(self.replica.leader().leads_for()?.as_millis()).unwrap_or(u64::MAX);
        Some(Reads::Local { since_ms: self.replica.time().now_ms().saturating_sub(leads_for) })
    }

    fn remote_reads(&self, command: &Command, outcome: Outcome) -> Reads {
        let now_ms = self.replica.time().now_ms();
        let mut last = BTreeMap::new();
        match (command, outcome) {
            (
                Command::Query(Query::Consumers { group, .. }),
                Ok(Reply::Answer(Answer::Consumers { consumers, .. })),
            ) => {
                for info in consumers {
                    last.insert((group.clone(), info.consumer), now_ms.saturating_sub(info.idle_ms));
                }
            }
            (_, Ok(Reply::Answer(Answer::Details { details, .. }))) => {
                for group in details.groups {
                    for consumer in group.consumers {
                        last.insert((group.info.group.clone(), consumer.consumer), consumer.seen_ms);
                    }
                }
            }
            _ => return Reads::Unknown,
        }
        Reads::Remote(last)
    }

    fn correct(&self, reads: &Reads, query: &Query, answer: &mut Answer) {
        let now_ms = self.replica.time().now_ms();
        self.replica.with_state(|state| match (query, answer) {
            (Query::Consumers { stream, group, .. }, Answer::Consumers { consumers, .. }) => {
                for info in consumers {
                    let last_ms = reads.last_ms(state, stream, group, &info.consumer, now_ms);
                    info.idle_ms = info.idle_ms.min(now_ms.saturating_sub(last_ms));
                }
            }
            (Query::Details { stream, .. }, Answer::Details { details, .. }) => {
                for group in &mut details.groups {
                    for consumer in &mut group.consumers {
                        let last_ms = reads.last_ms(state, stream, &group.info.group, &consumer.consumer, now_ms);
                        consumer.seen_ms = consumer.seen_ms.max(last_ms);
                    }
                }
            }
            _ => {}
        });
    }
}

impl Reads {
    /// The time of the last read of a consumer. The state may know of a later one.
    fn last_ms(
        &self,
        state: &State,
        stream: &StreamName,
        group: &GroupName,
        consumer: &ConsumerName,
        now_ms: u64,
    ) -> u64 {
        match self {
            Self::Local { since_ms } => state.last_attempt_ms(stream, group, consumer).max(*since_ms),
            Self::Remote(last) => last.get(&(group.clone(), consumer.clone())).copied().unwrap_or(now_ms),
            Self::Unknown => now_ms,
        }
    }
}
