//! TLS for connections to nodes.

use std::fmt;
use std::io;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};

use crate::{BoxedIo, Connect, Connector, TcpConnector};

/// Encrypts the connections of another connector. For `ClientOptions::connector`; needs the feature `tls`.
#[derive(Clone)]
pub struct TlsConnector {
    config: Arc<ClientConfig>,
    connector: Arc<dyn Connector>,
}

/// Why certificates cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsError(String);

impl fmt::Display for TlsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for TlsError {}

impl TlsConnector {
    /// Connects by TCP to nodes whose certificates are signed by one of these CAs, in PEM format.
    pub fn new(ca: &[u8]) -> Result<Self, TlsError> {
        Self::build(ca, None)
    }

    /// Creates a connector with a client certificate and its private key, for nodes that require one.
    pub fn with_certificate(ca: &[u8], certificate: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        Self::build(ca, Some((certificate, key)))
    }

    /// Makes the connections with another connector than TCP.
    #[must_use]
    pub fn over(self, connector: Arc<dyn Connector>) -> Self {
        Self { connector, ..self }
    }

    fn build(ca: &[u8], own: Option<(&[u8], &[u8])>) -> Result<Self, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates("the CA", ca)? {
            roots.add(certificate).map_err(|error| TlsError(format!("the CA: {error}")))?;
        }
        #[allow(deprecated, reason = "the alternative, aws-lc-rs, takes minutes to compile")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| TlsError(error.to_string()))?
            .with_root_certificates(roots);
        let mut config = match own {
            Some((certificate, key)) => {
                let key = PrivateKeyDer::from_pem_slice(key);
                let key = key.map_err(|error| TlsError(format!("the private key: {error}")))?;
                let chain = certificates("the certificate", certificate)?;
                builder.with_client_auth_cert(chain, key).map_err(|error| TlsError(error.to_string()))?
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self { config: Arc::new(config), connector: Arc::new(TcpConnector) })
    }
}

fn certificates(what: &str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        Ok(_) => Err(TlsError(format!("{what}: no certificate in PEM format"))),
        Err(error) => Err(TlsError(format!("{what}: {error}"))),
    }
}

impl Connector for TlsConnector {
    fn connect(&self, address: &str) -> Connect {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned());
        let (connecting, config) = (self.connector.connect(address), self.config.clone());
        Box::pin(async move {
            let name = name.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
            let stream = tokio_rustls::TlsConnector::from(config).connect(name, connecting.await?).await?;
            Ok(BoxedIo::new(stream))
        })
    }

    fn is_encrypted(&self) -> bool {
        true
    }
}
