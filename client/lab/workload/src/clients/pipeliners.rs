//! RESP clients that send several requests before they read the first reply: appends, transactions, trims and reads.

use millstream_client::Error;

use super::worker::Worker;
use super::{PIPELINED, Stage, TRIMMED};
use crate::history::{Action, Fresh, Keep, Mode, Trim};

/// Requests in a pipeline, at most.
const REQUESTS_MAX: u64 = 8;

pub(super) async fn run(mut worker: Worker) -> Result<(), Error> {
    while worker.stage() == Stage::Work {
        // After a pipeline without writes, only a new barrier makes the next one see the writes of other clients.
        let only_reads = worker.rng.one_in(3);
        let count = 1 + worker.rng.below(REQUESTS_MAX);
        let actions = (0..count).map(|_| if only_reads { newest(&mut worker) } else { draw(&mut worker) }).collect();
        worker.pipeline(actions).await;
        worker.pause().await;
    }
    Ok(())
}

fn draw(worker: &mut Worker) -> Action {
    match worker.rng.below(12) {
        0..4 => Action::Append(worker.put(&worker.workload.stream(PIPELINED))),
        4 => {
            let puts =
                vec![worker.put(&worker.workload.stream(PIPELINED)), worker.put(&worker.workload.stream(PIPELINED))];
            Action::Batch { puts, mode: Mode::Continue, guard: None, is_refused: worker.rng.one_in(4) }
        }
        5 => Action::Append(worker.put(&worker.workload.stream(TRIMMED))),
        6 => {
            let trim = Trim { keep: Keep::Newest(100 + worker.rng.below(300)), exact: true };
            Action::Trim { stream: worker.workload.stream(TRIMMED), trim }
        }
        _ => newest(worker),
    }
}

/// Reads the newest entries.
fn newest(worker: &mut Worker) -> Action {
    let count = 1 + worker.rng.below(4);
    Action::Range {
        stream: worker.workload.stream(PIPELINED),
        reverse: true,
        beyond: None,
        count,
        fresh: Fresh::Linearizable,
    }
}
