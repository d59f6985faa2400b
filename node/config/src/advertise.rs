//! Determines the addresses at which others reach a node. A node that listens at all addresses of its machine (0.0.0.0
//! or [::]) cannot advertise that.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

/// The configured addresses, each `host:port`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Told<'a> {
    /// Listen address for clients.
    pub listen: &'a str,
    /// Listen address for other nodes.
    pub peer_listen: &'a str,
    /// Advertised address for clients.
    pub advertise: Option<&'a str>,
    /// Advertised address for other nodes.
    pub peer_advertise: Option<&'a str>,
    /// Its address in the list of initial members.
    pub initial: Option<&'a str>,
    /// Whether it is the only initial member.
    pub is_alone: bool,
}

/// The advertised addresses, each `host:port`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advertised {
    pub clients: String,
    pub peers: String,
    /// Missing flags. Without them the node advertises a loopback address, which only programs on this machine can reach.
    pub missing: Vec<&'static str>,
}

/// Fails if other nodes could not reach this one. The error names the missing flag.
pub fn advertised(told: Told<'_>) -> Result<Advertised, String> {
    let mut missing = Vec::new();
    let peers = told.peer_advertise.unwrap_or(told.peer_listen);
    let peers = match (unspecified(peers), told.initial.filter(|initial| unspecified(initial).is_none())) {
        (None, _) => peers.to_owned(),
        (Some(_), Some(initial)) => initial.to_owned(),
        (Some(all), None) if told.is_alone => {
            missing.push("--peer-advertise");
            loopback(all)
        }
        (Some(all), None) => {
            return Err(format!(
                "other nodes cannot reach this one at {all}, which stands for all addresses of this machine: set its address \
                 with --peer-advertise HOST:PORT"
            ));
        }
    };
    let clients = told.advertise.unwrap_or(told.listen);
    let clients = match unspecified(clients) {
        None => clients.to_owned(),
        // If other nodes can reach the host, clients can reach it, too.
        Some(all) => {
            let host = peers.rsplit_once(':').map_or(&*peers, |(host, _)| host);
            if is_local(host) {
                missing.push("--advertise");
            }
            format!("{host}:{}", all.port())
        }
    };
    Ok(Advertised { clients, peers, missing })
}

/// Returns `address`. If that stands for all addresses of a machine, its host is replaced by the host of `other`.
pub fn with_host_of(address: &str, other: &str) -> String {
    let host = other.rsplit_once(':').map_or(other, |(host, _)| host);
    unspecified(address).map_or_else(|| address.to_owned(), |all| format!("{host}:{}", all.port()))
}

/// The address, if it stands for all addresses of a machine.
fn unspecified(address: &str) -> Option<SocketAddr> {
    address.parse().ok().filter(|address: &SocketAddr| address.ip().is_unspecified())
}

fn loopback(all: SocketAddr) -> String {
    let ip = if all.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
    SocketAddr::new(ip, all.port()).to_string()
}

fn is_local(host: &str) -> bool {
    host == "localhost" || format!("{host}:0").parse().is_ok_and(|address: SocketAddr| address.ip().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listen_address_for_all_interfaces_gets_the_advertised_host() {
        assert_eq!(with_host_of("0.0.0.0:6379", "a.example:7420"), "a.example:6379");
        assert_eq!(with_host_of("[::]:6379", "[fd00::1]:7420"), "[fd00::1]:6379");
        assert_eq!(with_host_of("10.0.0.2:6379", "a.example:7420"), "10.0.0.2:6379");
    }

    const LOCAL: Told<'_> = Told {
        listen: "127.0.0.1:7420",
        peer_listen: "127.0.0.1:7421",
        advertise: None,
        peer_advertise: None,
        initial: None,
        is_alone: true,
    };

    #[test]
    fn wildcard_addresses_are_not_advertised() {
        let all = Told { listen: "0.0.0.0:7420", peer_listen: "0.0.0.0:7421", ..LOCAL };
        let member = Told { is_alone: false, ..all };
        let both: &[&str] = &["--peer-advertise", "--advertise"];
        for (told, clients, peers, missing) in [
            (LOCAL, "127.0.0.1:7420", "127.0.0.1:7421", &[][..]),
            (Told { listen: "0.0.0.0:7420", ..LOCAL }, "127.0.0.1:7420", "127.0.0.1:7421", &["--advertise"]),
            (all, "127.0.0.1:7420", "127.0.0.1:7421", both),
            (Told { listen: "[::]:1", peer_listen: "[::]:2", ..LOCAL }, "[::1]:1", "[::1]:2", both),
            (Told { advertise: Some("0.0.0.0:9"), ..LOCAL }, "127.0.0.1:9", "127.0.0.1:7421", &["--advertise"]),
            (Told { advertise: Some("n1:9"), ..all }, "n1:9", "127.0.0.1:7421", &["--peer-advertise"]),
            (Told { peer_advertise: Some("n1:9"), ..member }, "n1:7420", "n1:9", &[]),
            (Told { initial: Some("n1:9"), ..member }, "n1:7420", "n1:9", &[]),
            (Told { initial: Some("[fd00::1]:9"), ..member }, "[fd00::1]:7420", "[fd00::1]:9", &[]),
            (Told { initial: Some("n1:9"), advertise: Some("out:1"), ..member }, "out:1", "n1:9", &[]),
            (Told { listen: "n1:1", peer_listen: "n1:2", initial: Some("n:9"), ..LOCAL }, "n1:1", "n1:2", &[]),
        ] {
            let found = advertised(told).expect("there is an address");
            let expected = Advertised { clients: clients.into(), peers: peers.into(), missing: missing.to_vec() };
            assert_eq!(found, expected, "{told:?}");
        }
        for told in [member, Told { initial: Some("0.0.0.0:7421"), ..member }] {
            let error = advertised(told).expect_err("nobody could reach it");
            assert!(error.contains("--peer-advertise"), "{error}");
        }
    }
}
