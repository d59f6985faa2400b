//! `bench`: workloads against a cluster.
//!
//! `driver` measures a `Workload` with each number of clients, `schedule` says when calls start, `record` collects
//! latencies, and `report` prints them. Sessions are enabled, as they are by default in programs.

mod append;
mod batch;
mod consume;
mod driver;
mod fill;
mod group;
mod mixed;
mod progress;
mod range;
mod record;
mod report;
mod schedule;
mod tail;

use clap::Subcommand;
use millstream_client::ClientOptions;

use crate::error::CliError;
use crate::output::Output;

#[derive(Subcommand)]
pub(crate) enum Bench {
    Append(append::AppendBench),
    Batch(batch::BatchBench),
    Range(range::RangeBench),
    Tail(tail::TailBench),
    Group(group::GroupBench),
    Consume(consume::ConsumeBench),
    Mixed(mixed::MixedBench),
}

impl Bench {
    pub(crate) async fn run(self, options: &ClientOptions, out: &mut Output) -> Result<(), CliError> {
        match self {
            Self::Append(bench) => report::appends(&driver::run(&bench.load, bench.workload(), options).await?, out),
            Self::Batch(bench) => report::calls(&driver::run(&bench.load, bench.workload(), options).await?, out),
            Self::Range(bench) => report::calls(&driver::run(&bench.load, bench.workload(), options).await?, out),
            Self::Tail(bench) => report::calls(&driver::run(&bench.load, bench.workload(), options).await?, out),
            Self::Group(bench) => report::calls(&driver::run(&bench.load, bench.workload(), options).await?, out),
            Self::Consume(bench) => report::calls(&driver::run(&bench.load, bench.workload()?, options).await?, out),
            Self::Mixed(bench) => report::calls(&driver::run(&bench.load, bench.workload(), options).await?, out),
        }
    }
}
