//! Starts the clients of each kind, and waits for them to finish.

use futures::FutureExt;
use millstream_client::Error;
use tokio::task::JoinSet;

use super::worker::Worker;
use super::{
    Stage, Workload, aggregates, changers, consumers, deleters, drain, full_streams, guarded, impatient, jobs, keyed,
    pipeliners, producers, projection, queues, readers, tailers, trimmers, values,
};

/// Smallest number of initial nodes.
const NODES_MIN: usize = 3;

impl Workload {
    /// Runs the clients, and then reads everything as often as requested. Returns only on errors.
    pub async fn run(self) -> Result<(), Error> {
        drain::set_up(&self).await?;
        let mut workers = JoinSet::new();
        let mut consumers = JoinSet::new();
        for number in 1..=self.load.producers {
            workers.spawn(producers::run(Worker::new(&self, &format!("p{number}"), true)?, number));
        }
        for number in 1..=self.load.careless {
            workers.spawn(producers::run(Worker::new(&self, &format!("careless{number}"), false)?, number));
        }
        for number in 1..=self.load.impatient {
            // Every other one uses RESP, whose clients make a single attempt for each call.
            let worker = Worker::impatient(&self, &format!("impatient{number}"), number % 2 == 0)?;
            workers.spawn(impatient::run(worker));
        }
        for number in 1..=self.load.keyed {
            workers.spawn(keyed::run(Worker::new(&self, &format!("keyed{number}"), false)?));
        }
        for number in 1..=self.load.guarded {
            workers.spawn(guarded::run(Worker::new(&self, &format!("guarded{number}"), true)?));
        }
        for number in 1..=self.load.readers {
            // Every other reader uses a single node, which must ask the leader for the read index.
            let place = if number % 2 == 1 { self.at(number) } else { self.clone() };
            workers.spawn(readers::run(Worker::new(&place, &format!("r{number}"), true)?));
        }
        for number in 1..=self.load.tailers {
            workers.spawn(tailers::run(Worker::new(&self, &format!("tail{number}"), true)?));
        }
        for number in 1..=self.load.trimmers {
            workers.spawn(trimmers::run(Worker::new(&self, &format!("trim{number}"), true)?));
        }
        for number in 1..=self.load.deleters {
            workers.spawn(deleters::run(Worker::new(&self, &format!("del{number}"), true)?));
        }
        for number in 1..=self.load.changers {
            workers.spawn(changers::run(Worker::new(&self, &format!("change{number}"), true)?, number));
        }
        for number in 1..=self.load.pipeliners {
            workers.spawn(pipeliners::run(Worker::over_resp(&self, &format!("pipe{number}"))?));
        }
        if 0 < self.load.job_workers {
            workers.spawn(jobs::run(self.clone()));
        }
        if let Some(kind) = self.load.queues {
            workers.spawn(projection::run(self.clone()).map(Ok));
            for number in 0..queues::COUNT {
                workers.spawn(queues::run(self.clone(), kind, number).map(Ok));
            }
        }
        for number in 1..=self.load.aggregate_clients.unwrap_or(0) {
            workers.spawn(aggregates::run(self.clone(), number).map(Ok));
        }
        for number in 1..=self.load.full_stream_clients.unwrap_or(0) {
            workers.spawn(full_streams::run(self.clone(), number).map(Ok));
        }
        if 0 < self.load.value_clients {
            workers.spawn(values::run(self.clone()).map(Ok));
        }
        for group in 1..=self.load.groups {
            for number in 1..=self.load.consumers {
                let name = format!("c{group}-{number}");
                consumers.spawn(consumers::run(Worker::new(&self, &name, true)?, format!("g{group}"), false));
            }
        }
        for number in 1..=self.load.claimers {
            let group = format!("g{}", 1 + number % self.load.groups.max(1));
            let worker = Worker::new(&self, &format!("claim{number}"), true)?;
            consumers.spawn(consumers::run(worker, group, true));
        }
        self.wait_for("all clients except consumers to finish".into());
        finish(workers).await?;
        drain::until_empty(&self).await?;
        self.enter(Stage::Done);
        self.wait_for("consumers to finish".into());
        finish(consumers).await?;
        drain::read_on_request(&self).await
    }

    /// Returns this workload for clients that know only one of the initial nodes.
    fn at(&self, number: u64) -> Self {
        let one = |all: &[String]| all.iter().take(NODES_MIN).cycle().skip(number as usize).take(1).cloned().collect();
        Self { endpoints: one(&self.endpoints), resp_addresses: one(&self.resp_addresses), ..self.clone() }
    }
}

/// Waits for all clients and returns the first error.
async fn finish(workers: JoinSet<Result<(), Error>>) -> Result<(), Error> {
    workers.join_all().await.into_iter().collect()
}
