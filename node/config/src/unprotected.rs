//! Detects ports that accept connections without authentication.

use std::net::IpAddr;

use super::Config;

const REMEDY: &str = "set --admin-file or --require-auth, or --tls-cert with --tls-client-auth required";
const PEER_REMEDY: &str = "set --cluster-secret-file, or TLS with the --peer-tls-ca of a CA only for this cluster";
/// Why [`Security::trusts_other_services`](super::Security::trusts_other_services) is a problem. A running cluster can add only the
/// first flag without an outage.
pub const SHARED_CA: &str = "a certificate from --tls-ca may be that of another service, so set --peer-tls-ca to a CA that \
                             signs only the nodes of this cluster, or set --cluster-secret-file on all nodes at once";

/// Names the flags that would protect the unauthenticated ports that other machines can reach; `None` if there are none.
/// `must_authenticate`: whether clients can do nothing without a user.
pub fn unprotected(config: &Config, must_authenticate: bool) -> Option<String> {
    let Config { peer_listen, security, .. } = config;
    let mut problems = Vec::new();
    let checks_clients = must_authenticate || security.requires_client_certificates();
    if !checks_clients && let Some(ports) = reachable_client_ports(config) {
        problems.push(format!("clients at {ports}: {REMEDY}"));
    }
    if is_reachable(&peer_listen.as_str()) {
        if security.trusts_other_services() {
            problems.push(format!("other nodes at {peer_listen}: {SHARED_CA}"));
        } else if security.peer_tls.is_none() && security.cluster_secret.is_none() {
            problems.push(format!("other nodes at {peer_listen}: {PEER_REMEDY}"));
        }
    }
    (!problems.is_empty()).then(|| problems.join("; "))
}

/// A warning if `--insecure` leaves ports open on a node that protects its clients, and so looks secure.
pub fn partly_protected(config: &Config, must_authenticate: bool) -> Option<String> {
    let looks_secure = must_authenticate || config.security.client_tls.is_some();
    let problem = unprotected(config, must_authenticate).filter(|_| looks_secure && config.security.insecure)?;
    Some(format!("--insecure lets anybody read and change all data through the port for {problem}"))
}

/// Whether `/metrics` needs no token on a node whose clients need no password. The metrics name streams, groups and users, so
/// they must not reach anybody whom the ports for clients keep out.
pub fn may_open_metrics(config: &Config) -> bool {
    let is_local = config.http_listen.as_deref().is_some_and(|address| !is_reachable(&address));
    !config.security.requires_client_certificates() && (is_local || config.security.insecure)
}

/// The addresses for clients that other machines may reach, as text; `None` if there are none.
fn reachable_client_ports(config: &Config) -> Option<String> {
    let Config { listen, resp, console, .. } = config;
    let all = [Some(listen), resp.listen.as_ref(), resp.sentinel_listen.as_ref(), console.listen.as_ref()];
    let reachable: Vec<&str> = all.into_iter().flatten().map(String::as_str).filter(is_reachable).collect();
    (!reachable.is_empty()).then(|| reachable.join(" and "))
}

/// Whether other machines may reach an address.
pub(crate) fn is_reachable(address: &&str) -> bool {
    let host = address.rsplit_once(':').map_or(*address, |(host, _)| host).trim_matches(['[', ']']);
    host != "localhost" && !host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClientCertificates, Secret, TlsFiles};

    fn files() -> Option<TlsFiles> {
        Some(TlsFiles { certificate: "node.pem".into(), key: "key.pem".into(), ca: Some("ca.pem".into()) })
    }

    #[test]
    fn tls_protects_a_client_port_only_with_required_certificates() {
        let ports: [fn(&mut Config); 4] = [
            |config| config.listen = "0.0.0.0:1".into(),
            |config| config.resp.listen = Some("0.0.0.0:1".into()),
            |config| config.resp.sentinel_listen = Some("0.0.0.0:1".into()),
            |config| config.console.listen = Some("0.0.0.0:1".into()),
        ];
        for open in ports {
            let mut config = Config::single_node();
            open(&mut config);
            config.security.client_tls = files();
            assert_eq!(unprotected(&config, true), None);
            for certificates in [ClientCertificates::None, ClientCertificates::Optional] {
                config.security.client_certificates = certificates;
                assert_eq!(unprotected(&config, false), Some(format!("clients at 0.0.0.0:1: {REMEDY}")));
            }
            config.security.client_certificates = ClientCertificates::Required;
            assert_eq!(unprotected(&config, false), None);
        }
    }

    #[test]
    fn the_ca_of_the_clients_protects_the_peer_port_only_with_a_secret() {
        let mut config = Config { peer_listen: "0.0.0.0:1".into(), ..Config::single_node() };
        config.security.peer_tls = files();
        assert_eq!(unprotected(&config, true), None);
        config.security.shares_ca = true;
        assert_eq!(unprotected(&config, true), Some(format!("other nodes at 0.0.0.0:1: {SHARED_CA}")));
        config.security.cluster_secret = Some(Secret::new("c"));
        assert_eq!(unprotected(&config, true), None);
    }

    #[test]
    fn metrics_are_no_more_open_than_the_ports_for_clients() {
        let mut config = Config { http_listen: Some("127.0.0.1:1".into()), ..Config::single_node() };
        assert!(may_open_metrics(&config));
        config.http_listen = Some("0.0.0.0:1".into());
        assert!(!may_open_metrics(&config));
        config.security.insecure = true;
        assert!(may_open_metrics(&config));
        config.security.client_tls = files();
        config.security.client_certificates = ClientCertificates::Required;
        assert!(!may_open_metrics(&config));
    }

    #[test]
    fn ports_on_loopback_need_no_protection() {
        let problem = |change: fn(&mut Config), must_authenticate| {
            let mut config = Config::single_node();
            change(&mut config);
            unprotected(&config, must_authenticate).unwrap_or_default()
        };
        assert_eq!(problem(|_| {}, false), "");
        assert_eq!(problem(|config| config.listen = "localhost:1".into(), false), "");
        assert_eq!(problem(|config| config.peer_listen = "[::1]:1".into(), false), "");
        assert!(problem(|config| config.resp.sentinel_listen = Some("0.0.0.0:4".into()), false).contains("0.0.0.0:4"));
        let open: fn(&mut Config) = |config| {
            config.listen = "0.0.0.0:1".into();
            config.resp.listen = Some("10.0.0.1:2".into());
            config.peer_listen = "[::]:3".into();
        };
        let text = problem(open, false);
        assert!(text.contains("0.0.0.0:1 and 10.0.0.1:2") && text.contains("nodes at [::]:3"), "{text}");
        assert!(!problem(open, true).contains("clients"));
        let protected = |config: &mut Config| {
            config.listen = "node-1:7420".into();
            config.peer_listen = "node-1:7421".into();
            config.security.cluster_secret = Some(Secret::new("c"));
        };
        assert_eq!(problem(protected, true), "");
    }
}
