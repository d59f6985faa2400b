//! Measures how a node that is far behind catches up through a snapshot while clients write. The node is one of three,
//! or with `--new-node` a fourth one.

use std::path::Path;
use std::time::{Duration, Instant};

use millstream_client::Client;
use millstream_process_tests::node::{NodeProcess, NodeSpec, agreed, client, leader};
use millstream_process_tests::{Outcome, loopback, wait_for};

use crate::Cli;
use crate::load::{Filling, Latencies, Probe, fill};
use crate::memory;
use crate::table::{Bound, Table, Unit};

/// Sufficient for the slowest machine.
const TIMEOUT: Duration = Duration::from_secs(1_200);
/// How long append latency is measured before the node catches up.
const BASELINE: Duration = Duration::from_secs(10);
/// Concurrent clients, each with one append at a time.
const WRITERS: usize = 8;
/// Log message of a node that installs a snapshot.
const INSTALLING: &str = "installing a snapshot";
/// Keeps less log than the node has missed, so that it needs a snapshot.
const ARGUMENTS: [&str; 2] = ["--log-entries-kept", "10"];
/// Log entries behind the leader below which a node counts as caught up, since writes continue.
const CLOSE: u64 = 2_000;

pub(crate) async fn measure(cli: &Cli, program: &Path, directory: &Path, table: &mut Table) -> Outcome<()> {
    let members: Vec<_> = (1..=3).map(|id| (id, loopback(id))).collect();
    let spec = |id: u64| NodeSpec {
        program: program.to_owned(),
        launcher: Vec::new(),
        id,
        address: loopback(id),
        data_dir: directory.join(format!("data-{id}")),
        members: members.clone(),
        engine: cli.engine.clone(),
        arguments: ARGUMENTS.iter().map(|argument| (*argument).to_owned()).chain(cli.node_argument.clone()).collect(),
        log: directory.join(format!("node-{id}.log")),
    };
    let mut nodes = (1..=3).map(|id| spec(id).start()).collect::<Result<Vec<_>, _>>()?;
    let endpoints: Vec<_> = (1..=3).map(|id| spec(id).endpoint()).collect();
    let outcome = run(cli, &mut nodes, &endpoints, table).await;
    if outcome.is_err() {
        nodes.iter().for_each(|node| println!("node {}:\n{}", node.spec().id, node.log_tail()));
    }
    outcome
}

async fn run(cli: &Cli, nodes: &mut Vec<NodeProcess>, endpoints: &[String], table: &mut Table) -> Outcome<()> {
    println!("{} entries of {} bytes on three nodes, engine {}", cli.entries, cli.payload, cli.engine);
    let (leading, _) = leader(endpoints, TIMEOUT).await?;
    agreed(endpoints, TIMEOUT).await?;
    let Some(behind) = endpoints.iter().position(|endpoint| *endpoint != leading) else {
        return Err("there is no follower".into());
    };
    let mut spec = nodes[behind].spec().clone();
    let client = client(endpoints, TIMEOUT)?;
    if cli.new_node {
        spec.id = 4;
        spec.address = loopback(4);
        spec.members.clear();
        spec.arguments.push("--join".to_owned());
        spec.data_dir.set_file_name("data-4");
        spec.log.set_file_name("node-4.log");
    } else {
        nodes[behind].kill()?;
    }
    let filling = Filling {
        streams: vec![("hot".to_owned(), cli.entries)],
        slow_streams: cli.slow_streams(),
        slow_rounds: 1,
        payload: cli.payload,
    };
    let filled = fill(&client, &filling).await?;
    let rate = filled.entries as f64 / filled.time.as_secs_f64();
    table.add("entries appended before catching up", filled.entries as f64, Unit::Count, Bound::None);
    table.add("filling: rate", rate, Unit::PerSecond, Bound::None);

    let probe = Probe::start(&client, "probed", cli.payload, WRITERS);
    tokio::time::sleep(BASELINE).await;
    let (before, _) = probe.stop().await?;

    let probe = Probe::start(&client, "probed", cli.payload, WRITERS);
    let start = Instant::now();
    let node = spec.start()?;
    if cli.new_node {
        nodes.push(node);
        add(&client, &spec).await?;
    } else {
        nodes[behind] = node;
    }
    let endpoint = spec.endpoint();
    let status = client.with_deadline(Duration::from_secs(2));
    let mut index_at_start = None;
    wait_for("end of catching up", TIMEOUT, async || {
        nodes.iter_mut().try_for_each(NodeProcess::check)?;
        let (Ok(ahead), Ok(behind)) = (status.status(&leading).await, status.status(&endpoint).await) else {
            return Ok(None);
        };
        index_at_start.get_or_insert(ahead.committed_index);
        let is_close = ahead.committed_index.saturating_sub(behind.applied_index) < CLOSE;
        Ok((is_close && Some(behind.applied_index) >= index_at_start).then_some(()))
    })
    .await?;
    let time = start.elapsed();
    // Measures a little longer, to include the time just after.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let (during, failed) = probe.stop().await?;
    let all: Vec<_> = nodes.iter().map(|node| node.spec().endpoint()).collect();
    agreed(&all, TIMEOUT).await?;

    let log = std::fs::read_to_string(&spec.log)?;
    let snapshots = log.matches(INSTALLING).count();
    table.add("catching up", time.as_secs_f64(), Unit::Seconds, Bound::None);
    table.add("entries fetched a second", filled.entries as f64 / time.as_secs_f64(), Unit::PerSecond, Bound::None);
    if snapshots == 0 {
        println!("note: no snapshot was needed, since the log still had all entries");
    }
    table.add("snapshots installed", snapshots as f64, Unit::Count, Bound::AtMost(1.0));
    if let Some(longest) = numbers(&log, "swapped_us=").max() {
        let bound = Bound::AtMost(20.0);
        table.add("longest pause of apply during an install", longest as f64 / 1e3, Unit::Ms, bound);
    }
    latency(table, "before", &before);
    latency(table, "during", &during);
    table.add("failed appends", failed as f64, Unit::Count, Bound::AtMost(0.0));
    for node in nodes {
        let memory = node.memory()?;
        let name = format!("resident of node {}, peak", node.spec().id);
        table.add(&name, memory.peak as f64, Unit::Bytes, memory::CATCH_UP.at(cli.entries));
    }
    Ok(())
}

/// Adds the node as a learner once it answers.
pub(crate) async fn add(client: &Client, spec: &NodeSpec) -> Outcome<()> {
    wait_for("new member", TIMEOUT, async || match client.add_learner(spec.id, spec.peer_address()).await {
        Ok(_) => Ok(Some(())),
        Err(error) if error.is_retryable() => Ok(None),
        Err(error) => Err(error.into()),
    })
    .await
}

/// All numbers that follow `name` in a log.
fn numbers(log: &str, name: &str) -> impl Iterator<Item = u64> {
    log.split(name).skip(1).filter_map(|rest| {
        let digits = rest.split(|digit: char| !digit.is_ascii_digit()).next()?;
        digits.parse().ok()
    })
}

fn latency(table: &mut Table, when: &str, latencies: &Latencies) {
    let mut add = |name: &str, latency: Duration| {
        table.add(&format!("append latency {when}: {name}"), latency.as_secs_f64() * 1e3, Unit::Ms, Bound::None);
    };
    add("p50", latencies.per_mille(500));
    add("p99", latencies.per_mille(990));
    add("longest", latencies.longest());
    table.add(&format!("appends {when}"), latencies.count() as f64, Unit::Count, Bound::None);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_by_name() {
        let log = "a swapped_us=12 b\nc swapped_us=7\nd swapped_us=x";
        assert_eq!(numbers(log, "swapped_us=").collect::<Vec<_>>(), [12, 7]);
    }
}
