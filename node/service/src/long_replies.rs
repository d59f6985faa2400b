//! Moves a caller off the runtime before it converts, encodes and frees a long reply.

use millstream_node_network::Committed;
use millstream_node_world::{TURN_TIME, leave_runtime};
use millstream_streams::{Answer, Outcome, Reply};

/// The reply has the next times of each named schedule, and those of a cron expression can take 0.1 ms.
const SCHEDULES_MAX: usize = 50;

/// For the results of one log entry.
pub(crate) async fn prepare_for_results(results: &[Committed]) {
    // A reply takes about as long as the command that has built it.
    let was_slow = results.first().is_some_and(|first| TURN_TIME <= first.work_time);
    if was_slow || SCHEDULES_MAX < results.iter().map(|it| schedules_in(&it.outcome)).sum() {
        leave_runtime().await;
    }
}

pub(crate) async fn prepare_for_answer(answer: &Answer) {
    if matches!(answer, Answer::Schedules(page) if SCHEDULES_MAX < page.schedules.len()) {
        leave_runtime().await;
    }
}

fn schedules_in(outcome: &Outcome) -> usize {
    match outcome {
        Ok(Reply::Answer(Answer::Schedules(page))) => page.schedules.len(),
        Ok(Reply::Batched(batched)) => batched.results.iter().map(schedules_in).sum(),
        _ => 0,
    }
}
