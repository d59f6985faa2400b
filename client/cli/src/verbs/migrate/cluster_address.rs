//! The addresses at which the cluster at `--endpoints` serves Redis clients.

use std::time::Duration;

use millstream_client::Client;

use crate::error::CliError;
use crate::reach::Reach;
use crate::view::View;

/// Time between two requests for the id of a new cluster.
const PAUSE: Duration = Duration::from_millis(50);

/// Returns the cluster's id, and `host:port` of each member that answers and has a Redis listener, the leader first. `option` is the
/// option that was omitted.
///
/// # Errors
///
/// [`CliError::Usage`] if no node advertises such an address, [`CliError::Migration`] if the cluster has no id in time, and the
/// error of the nodes if none returns its status.
pub(super) async fn redis_addresses(
    client: &Client,
    reach: &Reach,
    option: &str,
) -> Result<(String, Vec<String>), CliError> {
    // A new cluster gets its id shortly after its first election. A later migration needs that id to recognise its copies.
    loop {
        match ask(client, reach, option).await? {
            (id, addresses) if !id.is_empty() => return Ok((id, addresses)),
            _ if reach.may_wait() => tokio::time::sleep(PAUSE).await,
            _ => return Err(CliError::Migration { message: "the cluster is not formed yet".to_owned(), exit_code: 3 }),
        }
    }
}

/// The id is empty if the cluster has none yet.
async fn ask(client: &Client, reach: &Reach, option: &str) -> Result<(String, Vec<String>), CliError> {
    let view = View::when_reachable(client, reach).await?;
    view.require_status()?;
    if let Some(warning) = view.split_warning() {
        return Err(CliError::Usage(warning));
    }
    let mut reports: Vec<_> = view.reports().filter(|report| !report.status.removed).collect();
    reports.sort_by_key(|report| Some(report.status.node_id) != view.leader_id());
    let addresses: Vec<String> = reports.iter().filter_map(|report| report.redis_address.clone()).collect();
    match reports.first().filter(|_| !addresses.is_empty()) {
        Some(first) => Ok((first.status.cluster_id.clone(), addresses)),
        None => Err(CliError::Usage(format!(
            "the cluster does not advertise an address for Redis clients: set {option} redis://HOST:PORT"
        ))),
    }
}
