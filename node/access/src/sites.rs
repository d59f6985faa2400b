//! Tells the requests that a page of another web site has caused in a browser from all others.

use std::net::IpAddr;

use http::Request;
use http::header::{HOST, ORIGIN};
use http::uri::Authority;

/// The host names under which clients may reach a node.
#[derive(Debug, Clone)]
pub struct Sites {
    hosts: Vec<String>,
}

impl Sites {
    pub fn new(hosts: Vec<String>) -> Self {
        Self { hosts }
    }

    /// The host and port that a request has asked for, if that is a name of this node. For DNS rebinding, an attacker needs a name of
    /// its own. So every IP address is safe.
    pub fn own_host<B>(&self, request: &Request<B>) -> Option<Authority> {
        host(request).filter(|authority| {
            let name = authority.host().strip_suffix('.').unwrap_or(authority.host());
            name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
                || !name.is_empty() && self.hosts.iter().any(|known| known.eq_ignore_ascii_case(name))
        })
    }

    /// Returns true if a browser says so. Browsers send Sec-Fetch-Site only to secure addresses, but Origin with each write, and with
    /// each read whose result a page of another origin could see.
    pub fn is_from_other_site<B>(request: &Request<B>) -> bool {
        let headers = request.headers();
        // A proxy may add TLS, so both schemes count.
        let is_own = |origin: &str| {
            let authority = origin.split_once("://").map(|(_, authority)| authority);
            authority.zip(host(request)).is_some_and(|(origin, host)| origin.eq_ignore_ascii_case(host.as_str()))
        };
        headers.get("sec-fetch-site").is_some_and(|site| site != "same-origin" && site != "none")
            || headers.get(ORIGIN).is_some_and(|origin| !origin.to_str().is_ok_and(is_own))
    }
}

fn host<B>(request: &Request<B>) -> Option<Authority> {
    // HTTP/2 has it in the URI.
    let host = match request.headers().get(HOST) {
        Some(host) => Authority::try_from(host.as_bytes()).ok(),
        None => request.uri().authority().cloned(),
    };
    host.filter(|host| !host.as_str().contains('@'))
}
