//! Finds TLS settings with which a node starts, but which the other nodes may refuse.

use millstream_node::config::Config;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;

/// A warning if the node has peers, and its certificate lacks the host of its peer address. Blocks on the file.
///
/// A certificate that cannot be read gives no warning, because the start refuses it.
pub(crate) fn missing_host(config: &Config) -> Option<String> {
    if config.initial_members.len() == 1 {
        return None;
    }
    let path = &config.security.peer_tls.as_ref()?.certificate;
    let content = std::fs::read(path).ok()?;
    let encoded = CertificateDer::from_pem_slice(millstream_text::secret_file::bytes(&content).ok()?).ok()?;
    let certificate = ParsedCertificate::try_from(&encoded).ok()?;
    let host = config.peer_advertise.rsplit_once(':')?.0.trim_matches(['[', ']']);
    let name = ServerName::try_from(host).ok()?;
    verify_server_name(&certificate, &name).is_err().then(|| {
        format!(
            "the certificate {} is not for {host}, so other nodes cannot connect to this node's peer address: give \
             each node its own certificate and node id",
            path.display()
        )
    })
}
