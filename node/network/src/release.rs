//! Carries the messages with which the nodes of a standby agree on its release. The replica interprets them.

use std::time::Duration;

use millstream_node_world::World;
use millstream_proto::internal::v1 as pb;

use super::link::Link;
use super::options::NetworkOptions;

/// Sends a message to the node at an address, and returns its answer.
pub async fn agree_on_release(
    world: &World,
    address: &str,
    message: String,
    timeout: Duration,
) -> Result<String, String> {
    let link = Link::new(world, address, &NetworkOptions::default()).map_err(|error| error.to_string())?;
    let mut client = link.client();
    let asking = client.agree_on_release(pb::AgreeOnReleaseRequest { message });
    let answer = tokio::time::timeout(timeout, asking).await.map_err(|_| "it does not answer".to_owned())?;
    Ok(answer.map_err(|status| status.message().to_owned())?.into_inner().answer)
}
