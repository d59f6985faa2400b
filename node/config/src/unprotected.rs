//! Detects ports that accept connections without authentication.

use std::net::IpAddr;

use super::{ClientCertificates, Config, Security};

const REMEDY: &str = "set --admin-file or --require-auth, or --tls-cert with --tls-client-auth required";
/// Each certificate of that CA is accepted as a node's, so a company's CA would not protect the port.
const PEER_REMEDY: &str = "set --tls-cert with the --tls-ca of a CA only for this cluster, or --cluster-secret-file";

/// Names the flags that would protect the unauthenticated ports that other machines can reach; `None` if there are none.
/// `must_authenticate`: whether clients can do nothing without a user.
pub fn unprotected(config: &Config, must_authenticate: bool) -> Option<String> {
    let Config { peer_listen, security, .. } = config;
    let Security { client_tls, peer_tls, cluster_secret, .. } = security;
    let mut problems = Vec::new();
    if let Some(ports) = reachable_client_ports(config).filter(|_| !must_authenticate && client_tls.is_none()) {
        problems.push(format!("clients at {ports}: {REMEDY}"));
    }
    if is_reachable(&peer_listen.as_str()) && peer_tls.is_none() && cluster_secret.is_none() {
        problems.push(format!("other nodes at {peer_listen}: {PEER_REMEDY}"));
    }
    (!problems.is_empty()).then(|| problems.join("; "))
}

/// A warning if `--insecure` leaves ports open on a node that protects its clients, and so looks secure.
pub fn partly_protected(config: &Config, must_authenticate: bool) -> Option<String> {
    let looks_secure = must_authenticate || config.security.client_tls.is_some();
    let problem = unprotected(config, must_authenticate).filter(|_| looks_secure && config.security.insecure)?;
    Some(format!("--insecure lets anybody read and change all data through the port for {problem}"))
}

/// Returns true if the console is one of the ports that [`unprotected`] names.
pub fn is_console_unprotected(config: &Config, must_authenticate: bool) -> bool {
    let is_open = !must_authenticate && config.security.client_tls.is_none();
    is_open && config.console.listen.as_deref().is_some_and(|address| is_reachable(&address))
}

/// A warning if other machines reach ports for clients that have TLS, but demand neither a user nor a certificate.
pub fn only_encrypted(config: &Config) -> Option<String> {
    let security = &config.security;
    let is_open = !security.must_authenticate() && security.client_certificates != ClientCertificates::Required;
    let ports = reachable_client_ports(config).filter(|_| security.client_tls.is_some() && is_open)?;
    Some(format!(
        "TLS alone does not authenticate clients at {ports}, unless the user `default` is disabled or has a password: {REMEDY}"
    ))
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
    use crate::Secret;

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
