//! Keeps a password from leaving this machine without encryption, unless all endpoints begin with `http://`.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use super::endpoints::Endpoints;
use crate::{Connect, Connector, Error};

const PROBLEM: &str =
    "the password would be sent without encryption: use TLS, or name all endpoints as http://HOST:PORT";

/// Returns the connector for a client. `given` are the `endpoints` as they were written.
pub(crate) fn guard(
    given: &[String],
    endpoints: &Endpoints,
    connector: Arc<dyn Connector>,
) -> Result<Arc<dyn Connector>, Error> {
    let is_allowed = given.iter().all(|endpoint| endpoint.starts_with("http://"));
    if endpoints.login().is_none() || connector.is_encrypted() || is_allowed {
        return Ok(connector);
    }
    match endpoints.list().iter().find(|address| !is_local(address)) {
        Some(address) => Err(Error::InvalidEndpoint { endpoint: address.to_string(), problem: PROBLEM }),
        None => Ok(Arc::new(LocalConnector(connector))),
    }
}

/// Refuses to leave this machine: a node may name another one as the leader.
struct LocalConnector(Arc<dyn Connector>);

impl Connector for LocalConnector {
    fn connect(&self, address: &str) -> Connect {
        if is_local(address) {
            return self.0.connect(address);
        }
        Box::pin(async { Err(io::Error::new(io::ErrorKind::PermissionDenied, PROBLEM)) })
    }
}

fn is_local(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or("", |(host, _)| host);
    host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Client, ClientOptions};

    #[test]
    fn a_password_leaves_this_machine_in_clear_text_only_on_purpose() {
        for (endpoints, refused) in [
            ("localhost:1,127.0.0.2:1,[::1]:1", None),
            ("http://a:1,http://b:1", None),
            ("a:1", Some("a:1")),
            ("localhost:1,localhost.example:1", Some("localhost.example:1")),
            ("http://a:1,localhost:1", Some("a:1")),
        ] {
            let options = ClientOptions::new(endpoints.split(','));
            assert!(Client::connect(options.clone()).is_ok(), "{endpoints} without a user");
            let expected =
                refused.map(|endpoint| Error::InvalidEndpoint { endpoint: endpoint.into(), problem: PROBLEM });
            assert_eq!(Client::connect(options.with_user("ada", "secret")).err(), expected, "{endpoints}");
        }
    }

    #[tokio::test]
    async fn a_leader_on_another_machine_gets_no_connection() {
        let given = ["ada:secret@localhost:1".to_owned()];
        let in_memory = Arc::new(|_: String| async { Ok(tokio::io::duplex(1).0) });
        let connector = guard(&given, &Endpoints::new(&given, false).expect("valid"), in_memory).expect("local");
        assert!(connector.connect("127.0.0.1:2").await.is_ok());
        assert_eq!(connector.connect("a:1").await.err().map(|error| error.to_string()).as_deref(), Some(PROBLEM));
    }
}
