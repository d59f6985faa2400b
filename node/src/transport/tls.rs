//! TLS, with certificates that are read again when their files change.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{ClientConfig, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig, SignatureScheme};
use tokio::sync::watch;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::config::{ClientCertificates, TlsFiles};
use crate::world::{BoxedIo, Fs, spawn};

/// How often the files are compared with the certificates in use.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);
/// gRPC requires this protocol. Redis clients name none.
const PROTOCOL: &[u8] = b"h2";

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("{}: {error}", path.display())]
    File { path: PathBuf, error: String },
    #[error("the certificate {} cannot be used: {error}", path.display())]
    Certificate { path: PathBuf, error: String },
    #[error("{flag} is needed: {reason}")]
    Missing { flag: &'static str, reason: &'static str },
}

/// Who is at the other end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Clients(ClientCertificates),
    /// Both ends are nodes, and show certificates for servers.
    Peers,
}

/// The TLS settings of a port.
pub struct Tls {
    files: TlsFiles,
    role: Role,
    /// The content of the files, to notice changes.
    content: Mutex<Content>,
    current: RwLock<Configs>,
}

type Content = Vec<Vec<u8>>;

#[derive(Clone)]
struct Configs {
    server: Arc<ServerConfig>,
    /// Only between nodes.
    client: Option<Arc<ClientConfig>>,
}

impl Tls {
    /// Reads the files. Blocks.
    pub fn load(fs: &dyn Fs, files: &TlsFiles, role: Role) -> Result<Arc<Self>, TlsError> {
        let content = read(fs, files)?;
        let current = RwLock::new(configs(files, role, &content)?);
        Ok(Arc::new(Self { files: files.clone(), role, content: Mutex::new(content), current }))
    }

    /// Reads the files again until `stop` is set. Files that are not valid are reported once and ignored.
    pub(crate) fn follow_files(self: &Arc<Self>, fs: Arc<dyn Fs>, mut stop: watch::Receiver<bool>) {
        let tls = self.clone();
        spawn(async move {
            let mut last_problem = String::new();
            while tokio::time::timeout(RELOAD_INTERVAL, stop.wait_for(|stop| *stop)).await.is_err() {
                // Some small files.
                match tls.reload(&*fs) {
                    Ok(false) => {}
                    Ok(true) => {
                        last_problem.clear();
                        tracing::info!(certificate = %tls.files.certificate.display(), "new certificates are in use");
                    }
                    Err(problem) => {
                        let problem = problem.to_string();
                        if problem != last_problem {
                            tracing::warn!(problem, "the new certificates are not valid; the old ones stay in use");
                        }
                        last_problem = problem;
                    }
                }
            }
        });
    }

    /// Whether there were new certificates. Connections keep the ones that they began with.
    fn reload(&self, fs: &dyn Fs) -> Result<bool, TlsError> {
        let content = read(fs, &self.files)?;
        let mut known = self.content.lock().unwrap_or_else(PoisonError::into_inner);
        if *known == content {
            return Ok(false);
        }
        let configs = configs(&self.files, self.role, &content)?;
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = configs;
        *known = content;
        Ok(true)
    }

    fn current(&self) -> Configs {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) async fn accept(&self, io: BoxedIo) -> io::Result<BoxedIo> {
        let (peer, local) = (io.peer(), io.local());
        let stream = TlsAcceptor::from(self.current().server).accept(io).await.map_err(explained)?;
        Ok(BoxedIo::new(stream).at(peer, local))
    }

    /// Greets the node at `address` (`host:port`), whose certificate must be for this host.
    pub(super) async fn connect(&self, io: BoxedIo, address: &str) -> io::Result<BoxedIo> {
        let invalid = |problem: String| io::Error::new(io::ErrorKind::InvalidInput, problem);
        let config = self.current().client.ok_or_else(|| invalid("this port accepts connections only".to_owned()))?;
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(|error| invalid(format!("{host:?}: {error}")))?;
        let stream = TlsConnector::from(config).connect(name, io).await.map_err(explained)?;
        Ok(BoxedIo::new(stream))
    }
}

/// Says in words what the most frequent failures mean.
fn explained(error: io::Error) -> io::Error {
    let text = error.to_string();
    let cause = match () {
        () if text.contains("InvalidContentType") => "the other end does not use TLS",
        () if text.contains("UnknownCA") || text.contains("UnknownIssuer") => {
            "the certificate is not signed by the expected CA"
        }
        () if text.contains("Expired") || text.contains("certificate expired") => "a certificate has expired",
        () if text.contains("NoCertificatesPresented") || text.contains("no certificates") => {
            "the other end has shown no certificate"
        }
        () => "the TLS handshake failed",
    };
    io::Error::new(error.kind(), format!("{cause} ({text})"))
}

fn read(fs: &dyn Fs, files: &TlsFiles) -> Result<Content, TlsError> {
    let read =
        |path: &PathBuf| fs.read(path).map_err(|error| TlsError::File { path: path.clone(), error: error.to_string() });
    [Some(&files.certificate), Some(&files.key), files.ca.as_ref()].into_iter().flatten().map(read).collect()
}

fn certificates(path: &Path, content: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let failed = |error: String| TlsError::File { path: path.to_owned(), error };
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(content).collect();
    match found {
        Ok(found) if !found.is_empty() => Ok(found),
        Ok(_) => Err(failed("no certificate in PEM format".to_owned())),
        Err(error) => Err(failed(error.to_string())),
    }
}

fn configs(files: &TlsFiles, role: Role, content: &Content) -> Result<Configs, TlsError> {
    let part = |n: usize| content.get(n).map(Vec::as_slice).unwrap_or_default();
    let chain = certificates(&files.certificate, part(0))?;
    let key = PrivateKeyDer::from_pem_slice(part(1))
        .map_err(|error| TlsError::File { path: files.key.clone(), error: format!("no private key: {error}") })?;
    let unusable =
        |error: &dyn ToString| TlsError::Certificate { path: files.certificate.clone(), error: error.to_string() };

    #[allow(deprecated, reason = "the alternative, aws-lc-rs, takes minutes to compile")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let roots = match &files.ca {
        Some(path) => {
            let mut roots = RootCertStore::empty();
            for certificate in certificates(path, part(2))? {
                let added = roots.add(certificate);
                added.map_err(|error| TlsError::Certificate { path: path.clone(), error: error.to_string() })?;
            }
            Some(Arc::new(roots))
        }
        None => None,
    };
    let verifier = verifier(role, roots.clone(), &provider)?;
    let builder = ServerConfig::builder_with_provider(provider.clone());
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| unusable(&error))?;
    let builder = match verifier {
        Some(verifier) => builder.with_client_cert_verifier(verifier),
        None => builder.with_no_client_auth(),
    };
    let mut server = builder.with_single_cert(chain.clone(), key.clone_key()).map_err(|error| unusable(&error))?;
    server.alpn_protocols = vec![PROTOCOL.to_vec()];

    let client = match (role, roots) {
        (Role::Peers, Some(roots)) => {
            let builder = ClientConfig::builder_with_provider(provider);
            let builder = builder.with_safe_default_protocol_versions().map_err(|error| unusable(&error))?;
            let mut client = builder
                .with_root_certificates(roots)
                .with_client_auth_cert(chain, key)
                .map_err(|error| unusable(&error))?;
            client.alpn_protocols = vec![PROTOCOL.to_vec()];
            Some(Arc::new(client))
        }
        _ => None,
    };
    Ok(Configs { server: Arc::new(server), client })
}

/// What checks the certificates of those who connect. `None`: they need none.
fn verifier(
    role: Role,
    roots: Option<Arc<RootCertStore>>,
    provider: &Arc<CryptoProvider>,
) -> Result<Option<Arc<dyn ClientCertVerifier>>, TlsError> {
    let (flag, reason) = match role {
        Role::Clients(ClientCertificates::None) => return Ok(None),
        Role::Clients(_) => ("--tls-ca", "it signs the certificates of clients"),
        Role::Peers => ("--peer-tls-ca", "nodes check each other's certificates"),
    };
    let roots = roots.ok_or(TlsError::Missing { flag, reason })?;
    let builder = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
    let builder = match role {
        Role::Clients(ClientCertificates::Optional) => builder.allow_unauthenticated(),
        _ => builder,
    };
    let built = builder.build().map_err(|_| TlsError::Missing { flag, reason: "it has no certificate" })?;
    Ok(Some(match role {
        Role::Clients(_) => built,
        Role::Peers => Arc::new(PeerVerifier { inner: built, roots, provider: provider.clone() }),
    }))
}

/// Accepts only certificates that are valid for servers, too: the same CA may sign those of clients, which must not act as
/// nodes.
#[derive(Debug)]
struct PeerVerifier {
    inner: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
    provider: Arc<CryptoProvider>,
}

impl ClientCertVerifier for PeerVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let verified = self.inner.verify_client_cert(end_entity, intermediates, now)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        let certificate = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, intermediates, now, algorithms)?;
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.inner.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

    use super::*;

    #[test]
    fn failures_name_their_cause() {
        let (time, not_after) =
            (UnixTime::since_unix_epoch(Duration::from_secs(2)), UnixTime::since_unix_epoch(Duration::ZERO));
        for (error, cause) in [
            (Error::InvalidMessage(InvalidMessage::InvalidContentType), "does not use TLS"),
            (Error::InvalidCertificate(CertificateError::UnknownIssuer), "not signed by the expected CA"),
            (Error::AlertReceived(AlertDescription::UnknownCA), "not signed by the expected CA"),
            (Error::InvalidCertificate(CertificateError::ExpiredContext { time, not_after }), "has expired"),
            (Error::InvalidCertificate(CertificateError::Expired), "has expired"),
            (Error::AlertReceived(AlertDescription::CertificateExpired), "has expired"),
            (Error::NoCertificatesPresented, "has shown no certificate"),
            (Error::DecryptError, "the TLS handshake failed"),
        ] {
            let explained = explained(io::Error::new(io::ErrorKind::InvalidData, error.clone())).to_string();
            assert!(explained.contains(cause), "{error:?}: {explained}");
        }
    }
}
