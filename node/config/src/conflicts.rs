//! Options that contradict each other.

use std::net::SocketAddr;

use super::Config;

/// Fails if a node that belongs to no cluster yet would neither form one nor wait to be added, or if two members have one address.
pub fn check_initial_members(config: &Config) -> Result<(), String> {
    let Config { node_id, initial_members, .. } = config;
    for (id, address) in initial_members {
        if let Some((earlier, _)) = initial_members.range(..id).find(|(_, earlier)| *earlier == address) {
            return Err(format!(
                "the initial members {earlier} and {id} both have the address {address}: give each its own in --initial-members"
            ));
        }
    }
    // A node that chooses its id joins by itself if it is not an initial member.
    if *node_id == 0 || config.chose_id || initial_members.is_empty() || initial_members.contains_key(node_id) {
        return Ok(());
    }
    Err(format!(
        "node {node_id} is not among the initial members: name it in --initial-members with its peer address, or start it \
         with --join and add it to a running cluster"
    ))
}

/// Fails if two servers of the node would listen at the same port, or if its Sentinel has no port to name.
pub fn check_listeners(config: &Config) -> Result<(), String> {
    if config.resp.sentinel_listen.is_some() && config.resp.listen.is_none() {
        return Err(
            "--sentinel-listen needs the port for Redis clients: set --resp-listen, or --sentinel-listen none".into()
        );
    }
    let listeners = config.listeners();
    for (n, (flag, address)) in listeners.iter().enumerate() {
        if let Some((earlier, _)) = listeners.iter().take(n).find(|(_, earlier)| overlap(earlier, address)) {
            return Err(format!("{earlier} and {flag} both listen at {address}: choose another port for one of them"));
        }
    }
    Ok(())
}

/// Whether two addresses cannot both be bound. With port 0, the system chooses a free one.
fn overlap(one: &str, other: &str) -> bool {
    match (one.parse::<SocketAddr>(), other.parse::<SocketAddr>()) {
        (Ok(one), Ok(other)) => {
            let covers = one.is_ipv4() == other.is_ipv4() && (one.ip().is_unspecified() || other.ip().is_unspecified());
            one.port() != 0 && one.port() == other.port() && (covers || one.ip() == other.ip())
        }
        _ => one == other && !one.ends_with(":0"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_overlap_at_one_port_of_one_address() {
        for (one, other, expected) in [
            ("127.0.0.1:7420", "127.0.0.1:7420", true),
            ("0.0.0.0:7420", "127.0.0.1:7420", true),
            ("n1:7420", "n1:7420", true),
            ("127.0.0.1:7420", "127.0.0.2:7420", false),
            ("0.0.0.0:7420", "0.0.0.0:7421", false),
            ("127.0.0.1:0", "127.0.0.1:0", false),
            ("n1:0", "n1:0", false),
        ] {
            assert_eq!(overlap(one, other), expected, "{one} {other}");
        }
    }
}
