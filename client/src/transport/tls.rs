//! TLS for connections to nodes.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, RootCertStore};

use crate::lock::Mutex;
use crate::{BoxedIo, Connect, Connector, TcpConnector};

/// Encrypts the connections of another connector. For `ClientOptions::connector`; needs the feature `tls`.
#[derive(Clone)]
pub struct TlsConnector {
    /// The last valid configuration.
    config: Arc<Mutex<Arc<ClientConfig>>>,
    /// With files, each connection gets a new configuration.
    files: Option<Arc<Files>>,
    connector: Arc<dyn Connector>,
}

struct Files {
    ca: PathBuf,
    /// The certificate and its private key.
    own: Option<(PathBuf, PathBuf)>,
}

impl Files {
    fn are_regular(&self) -> bool {
        self.ca.is_file() && self.own.as_ref().is_none_or(|(certificate, key)| certificate.is_file() && key.is_file())
    }

    fn load(&self) -> Result<TlsConnector, TlsError> {
        let read = |path: &Path| std::fs::read(path).map_err(|error| TlsError(format!("{}: {error}", path.display())));
        let ca = read(&self.ca)?;
        match &self.own {
            Some((certificate, key)) => TlsConnector::with_certificate(&ca, &read(certificate)?, &read(key)?),
            None => TlsConnector::new(&ca),
        }
    }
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

    /// Reads the CAs, and optionally a client certificate and its private key, from PEM files: now, and again for each new connection.
    /// So a worker that runs for months uses renewed certificates. While the files are invalid, it uses their last valid contents.
    pub fn from_files(ca: &Path, certificate_and_key: Option<(&Path, &Path)>) -> Result<Self, TlsError> {
        let own = certificate_and_key.map(|(certificate, key)| (certificate.to_owned(), key.to_owned()));
        let files = Files { ca: ca.to_owned(), own };
        let first = files.load()?;
        Ok(Self { files: Some(Arc::new(files)), ..first })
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
                let key = PrivateKeyDer::from_pem_slice(&in_utf8(key));
                let key = key.map_err(|error| TlsError(format!("the private key: {error}")))?;
                let chain = certificates("the certificate", certificate)?;
                builder.with_client_auth_cert(chain, key).map_err(|error| TlsError(error.to_string()))?
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self { config: Arc::new(Mutex::new(Arc::new(config))), files: None, connector: Arc::new(TcpConnector) })
    }
}

/// Editors on Windows add a byte-order mark, or use UTF-16. The parser of PEM refuses invalid text within a block.
fn in_utf8(pem: &[u8]) -> Vec<u8> {
    encoding_rs::UTF_8.decode(pem).0.into_owned().into_bytes()
}

fn certificates(what: &str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&in_utf8(pem)).collect();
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
        // A pipe, such as that of a shell's process substitution, can be read only once.
        let renewed = self.files.as_ref().filter(|files| files.are_regular()).and_then(|files| files.load().ok());
        if let Some(renewed) = renewed {
            *self.config.lock() = renewed.config.lock().clone();
        }
        let config = self.config.lock().clone();
        let connecting = self.connector.connect(address);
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
