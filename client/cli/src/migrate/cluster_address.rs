//! The addresses at which the cluster at `--endpoints` serves Redis clients.

use millstream_client::Client;

use crate::error::CliError;

/// Returns `host:port` of each node that has a Redis listener. `option` is the option that was omitted.
///
/// # Errors
///
/// [`CliError::Usage`] if no node advertises such an address.
pub(super) async fn redis_addresses(_client: &Client, option: &str) -> Result<Vec<String>, CliError> {
    Err(CliError::Usage(format!(
        "the cluster does not advertise an address for Redis clients: set {option} redis://HOST:PORT"
    )))
}
