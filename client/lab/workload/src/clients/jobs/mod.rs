//! A group with a policy, and its clients: producers that append and schedule jobs, workers that use Consume, a worker that
//! uses plain group reads, and an operator who pauses the group and redrives its dead letters.

mod connection;
mod operator;
mod workers;

use futures::future::try_join_all;
use millstream_client::Error;
use tokio::task::JoinSet;

use super::Workload;

/// Runs the clients until the group has drained.
pub(super) async fn run(workload: Workload) -> Result<(), Error> {
    let mut operator = operator::Operator::new(&workload)?;
    operator.set_up().await;
    // Dropping the set ends the calls of Consume.
    let mut workers = JoinSet::new();
    for number in 1..=workload.load.job_workers {
        workers.spawn(workers::consume(workload.clone(), format!("worker{number}")));
    }
    let producers = (1..=workload.load.job_producers).map(|number| operator::produce(&workload, number));
    let (produced, read, ()) =
        tokio::join!(biased; try_join_all(producers), workers::read_plainly(&workload), operator.interfere());
    operator.until_drained().await;
    produced.and(read)
}
