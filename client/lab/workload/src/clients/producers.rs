//! Producers, which append single entries or batches to the hot stream and to small ones. Without sessions, unknown
//! outcomes stay unknown.

use millstream_client::Error;

use super::worker::Worker;
use super::{HOT, Stage};
use crate::history::{Action, Fresh, Mode, Outcome, Placed};

pub(super) async fn run(mut worker: Worker, number: u64) -> Result<(), Error> {
    while worker.stage() == Stage::Work {
        let small_streams = worker.workload.load.small_streams;
        let stream = match worker.rng.below(10) {
            // Each producer has streams that it shares with few others, and some that all share.
            0..=1 if 0 < small_streams => worker.workload.small(1 + (number + 7 * worker.rng.below(3)) % small_streams),
            2 if 0 < small_streams => worker.workload.small(1 + worker.rng.below(small_streams)),
            _ => worker.workload.stream(HOT),
        };
        let action = match worker.rng.below(5) {
            0 => batch(&mut worker, &stream, small_streams),
            _ => Action::Append(worker.put(&stream)),
        };
        let result = worker.call(action).await;
        if worker.rng.one_in(10)
            && let (Outcome::Appended(placed), Some(index)) = (&result.outcome, result.index)
            && let Some(id) = placed.iter().find_map(Placed::id)
        {
            // Reads the new entry from any node, by its receipt.
            let before = crate::history::Id { ms: id.ms.saturating_sub(1), seq: u64::MAX };
            let fresh = Fresh::AtLeast(index);
            let range = Action::Range { stream, reverse: false, beyond: Some(before), count: 5, fresh };
            worker.call(range).await;
        }
        if matches!(result.outcome, Outcome::Unknown(_)) && worker.rng.one_in(6) {
            worker.call(Action::CloseSessions).await;
        }
        worker.pause().await;
    }
    Ok(())
}

fn batch(worker: &mut Worker, stream: &str, small_streams: u64) -> Action {
    let count = 2 + worker.rng.below(3);
    let mut puts: Vec<_> = (0..count).map(|_| worker.put(stream)).collect();
    if 0 < small_streams && worker.rng.one_in(4) {
        // A batch may append to several streams.
        let other = worker.workload.small(1 + worker.rng.below(small_streams));
        puts.push(worker.put(&other));
    }
    let mode = if worker.rng.one_in(3) { Mode::Continue } else { Mode::AllOrNothing };
    // Some batches contain an operation that is refused, which must undo the others or leave them unaffected.
    Action::Batch { puts, mode, guard: None, is_refused: worker.rng.one_in(4) }
}
