//! Settings with which a node starts, but probably does not become a working member of the intended cluster. They are no errors,
//! because each has a valid use, such as a proxy in front of the peer port.

use super::Config;
use super::unprotected::is_reachable;

/// A warning if a node without data would form a cluster by itself, although its id suggests that it is meant to join one.
pub fn forms_own_cluster(config: &Config) -> Option<String> {
    let Config { node_id, initial_members, archive, .. } = config;
    let is_standby = archive.source.is_some();
    (1 < *node_id && !is_standby && initial_members.keys().eq([node_id])).then(|| {
        format!(
            "with an empty data directory, node {node_id} forms a new cluster by itself, and accepts writes that no other node \
             gets: to add it to a running cluster, set --join before its first start"
        )
    })
}

/// A warning if the address at which other nodes call this one does not lead to its peer port.
pub fn unreachable_peer_port(config: &Config) -> Option<String> {
    let Config { node_id, initial_members, peer_advertise, peer_listen, .. } = config;
    let address = initial_members.get(node_id).unwrap_or(peer_advertise);
    if is_reachable(&address.as_str()) && !is_reachable(&peer_listen.as_str()) {
        return Some(format!(
            "other nodes call this one at {address}, but it listens for them only at {peer_listen}: set --peer-listen"
        ));
    }
    let has_that_port = |listener: &str| listener.rsplit(':').next() == address.rsplit(':').next();
    if has_that_port(peer_listen) {
        return None;
    }
    let (flag, _) = config.listeners().into_iter().find(|(_, listener)| has_that_port(listener))?;
    Some(format!(
        "other nodes call this one at {address}, which has the port of {flag}: name the port of --peer-listen"
    ))
}
