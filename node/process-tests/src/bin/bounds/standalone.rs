//! A node that forms a cluster by itself.

use std::path::Path;
use std::time::{Duration, Instant};

use millstream_client::Client;
use millstream_process_tests::node::NodeSpec;
use millstream_process_tests::{Outcome, loopback, wait_for};

use crate::Cli;

/// Sufficient for the slowest machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(600);

/// The node keeps its data and its log in `directory`.
pub(crate) fn spec(cli: &Cli, program: &Path, directory: &Path) -> NodeSpec {
    NodeSpec {
        program: program.to_owned(),
        launcher: Vec::new(),
        id: 1,
        address: loopback(1),
        data_dir: directory.join("data"),
        members: Vec::new(),
        engine: cli.engine.clone(),
        arguments: cli.node_argument.clone(),
        log: directory.join("node.log"),
    }
}

/// Waits until the node has written no checkpoint for two seconds.
pub(crate) async fn settle(client: &Client, spec: &NodeSpec) -> Outcome<()> {
    let endpoint = spec.endpoint();
    let mut seen = (0, Instant::now());
    wait_for("end of checkpoints", TIMEOUT, async || {
        let index = client.status(&endpoint).await?.checkpoint_index;
        if index != seen.0 {
            seen = (index, Instant::now());
        }
        Ok((Duration::from_secs(2) < seen.1.elapsed()).then_some(()))
    })
    .await
}
