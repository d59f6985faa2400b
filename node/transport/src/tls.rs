//! TLS, with certificates that are read again when their files change. New ones replace those in use only if they can work.

mod trust;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use millstream_node_config::{ClientCertificates, TlsFiles};
use millstream_node_metrics::Metrics;
use millstream_node_world::{BoxedIo, Clock, Fs, World, spawn};
use parking_lot::{Mutex, RwLock};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{ClientConfig, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig, SignatureScheme};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use self::trust::Trust;
use super::close_notify::CloseNotify;
use super::revocable::Revocable;
use super::validity::{Validity, date};

/// How often the files are compared with the certificates in use.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);
/// How long before the expiry of a certificate the warnings begin.
const WARNING_PERIOD: Duration = Duration::from_secs(30 * 86_400);
/// How often they are repeated.
const WARNING_INTERVAL: Duration = Duration::from_secs(86_400);
/// gRPC requires this protocol.
const PROTOCOL: &[u8] = b"h2";
const LACKS_CLIENT_AUTH: &str = "it lacks the extended key usage clientAuth, which a node needs to connect to others unless all \
                                 nodes have --cluster-secret-file";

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
    /// Both ends are nodes, and show certificates for servers. Unless the cluster's secret proves who connects, these must be valid
    /// for clients too.
    Peers {
        has_secret: bool,
    },
}

impl Role {
    fn is_peers(self) -> bool {
        matches!(self, Self::Peers { .. })
    }
}

/// What a port speaks within TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Grpc,
    /// It has no name in ALPN, so the port ignores what clients offer, as Redis does.
    Resp,
    /// Browsers speak it if the port selects nothing in ALPN.
    Http1,
}

/// The TLS settings of a port.
pub struct Tls {
    fs: Arc<dyn Fs>,
    clock: Arc<dyn Clock>,
    files: TlsFiles,
    role: Role,
    /// The host for which other nodes expect this certificate.
    host: Option<ServerName<'static>>,
    /// The content of the files, to notice changes.
    content: Mutex<Content>,
    current: RwLock<Arc<Configs>>,
    /// The last of the [removals](Configs::removals) that applies to open connections too.
    enforced: watch::Sender<u64>,
}

type Content = Vec<Vec<u8>>;

struct Configs {
    grpc: Arc<ServerConfig>,
    resp: Arc<ServerConfig>,
    /// Only between nodes.
    client: Option<Arc<ClientConfig>>,
    /// The node's certificate, and then the intermediate ones.
    chain: Vec<CertificateDer<'static>>,
    /// Of the node's certificate and the intermediate ones together.
    validity: Validity,
    /// `None` without a file of CAs.
    ca: Option<Authority>,
    trust: Trust,
    /// How many reloads up to this one have removed a CA.
    removals: u64,
}

/// What the file of CAs means for the node's own certificate.
struct Authority {
    path: PathBuf,
    /// The expiry of the CA that signed the certificate; if there is none, of the CA that expires last.
    not_after: u64,
    /// Why those who trust only these CAs would refuse the certificate.
    refusal: Option<String>,
    /// Whether the only reason is that the certificate is not valid for clients.
    lacks_client_auth: bool,
}

/// When a certificate expires.
struct Expiry<'a> {
    /// `certificate` or `ca`.
    kind: &'static str,
    path: &'a Path,
    /// Seconds since the Unix epoch.
    not_after: u64,
}

impl Configs {
    fn expiries<'a>(&'a self, files: &'a TlsFiles) -> impl Iterator<Item = Expiry<'a>> {
        let own = Expiry { kind: "certificate", path: &files.certificate, not_after: self.validity.not_after };
        let ca = self.ca.as_ref().map(|ca| Expiry { kind: "ca", path: &ca.path, not_after: ca.not_after });
        std::iter::once(own).chain(ca)
    }

    fn check_expiries(&self, files: &TlsFiles, now: u64) -> Result<(), TlsError> {
        match self.expiries(files).find(|expiry| expiry.not_after < now) {
            Some(Expiry { path, not_after, .. }) => Err(TlsError::Certificate {
                path: path.to_owned(),
                error: format!("it expired at {}", date(not_after)),
            }),
            None => Ok(()),
        }
    }

    /// Why the certificate is not valid yet.
    fn too_early(&self, now: u64) -> Option<String> {
        let not_before = self.validity.not_before;
        (now < not_before).then(|| format!("it is not valid before {}", date(not_before)))
    }

    fn refusal(&self) -> Option<String> {
        let Authority { path, refusal, lacks_client_auth, .. } = self.ca.as_ref()?;
        if *lacks_client_auth {
            return Some(LACKS_CLIENT_AUTH.to_owned());
        }
        Some(format!("no CA in {} has signed it for a node ({})", path.display(), refusal.as_ref()?))
    }
}

impl Tls {
    /// Reads the files. Blocks. `peer_address` is the `host:port` at which other nodes get this certificate, if they do.
    ///
    /// # Errors
    ///
    /// If a file cannot be read or parsed, the key does not fit, or the certificate or its CA has expired.
    pub fn load(
        world: &World,
        files: &TlsFiles,
        role: Role,
        peer_address: Option<&str>,
    ) -> Result<Arc<Self>, TlsError> {
        let (fs, clock) = (world.fs.clone(), world.clock.clone());
        let (content, now) = (read(&*fs, files)?, clock.wall_ms() / 1_000);
        let configs = configs(files, role, &content, now)?;
        configs.check_expiries(files, now)?;
        let (content, current) = (Mutex::new(content), RwLock::new(Arc::new(configs)));
        let host = peer_address.and_then(|address| server_name(address).ok());
        Ok(Arc::new(Self {
            fs,
            clock,
            files: files.clone(),
            role,
            host,
            content,
            current,
            enforced: watch::Sender::new(0),
        }))
    }

    /// For a node that must connect to others.
    ///
    /// # Errors
    ///
    /// If they will refuse its certificate because that is only for servers.
    pub fn check_client_auth(&self) -> Result<(), TlsError> {
        if self.current().ca.as_ref().is_some_and(|ca| ca.lacks_client_auth) {
            let (path, error) = (self.files.certificate.clone(), LACKS_CLIENT_AUTH.to_owned());
            return Err(TlsError::Certificate { path, error });
        }
        Ok(())
    }

    /// Messages that say when the certificates in use expire.
    pub fn notes(&self) -> Vec<String> {
        let note = |expiry: Expiry<'_>| format!("{} expires at {}", expiry.path.display(), date(expiry.not_after));
        self.current().expiries(&self.files).map(note).collect()
    }

    /// When the first of the certificates in use expires, in seconds since the Unix epoch.
    pub fn first_expiry(&self) -> Option<u64> {
        self.current().expiries(&self.files).map(|expiry| expiry.not_after).min()
    }

    /// The flag and a summary of the CAs with which this port checks the other end; `None` if it requires no certificate.
    pub fn trusted_cas(&self) -> Option<(&'static str, String)> {
        let flag = match self.role {
            Role::Clients(ClientCertificates::None) => return None,
            Role::Clients(_) => "--tls-ca",
            Role::Peers { .. } => "--tls-ca or --peer-tls-ca",
        };
        Some((flag, self.current().trust.summary()))
    }

    /// The number of the last removal of a CA, if open connections may still depend on that CA.
    pub fn pending_removal(&self) -> Option<u64> {
        Some(self.current().removals).filter(|removal| *self.enforced.borrow() < *removal)
    }

    /// Ends the connections in which a removed CA has signed the certificate of either end. Does nothing if a later removal has
    /// followed. The ports for clients do this by themselves.
    pub fn enforce_removal(&self, removal: u64) {
        if self.pending_removal() == Some(removal) {
            self.enforced.send_replace(removal);
        }
    }

    /// Resolves when a connection must end that began with `began` and with these certificates of the other end.
    fn revoked(
        self: &Arc<Self>,
        began: Arc<Configs>,
        other: Option<&[CertificateDer<'static>]>,
    ) -> BoxFuture<'static, ()> {
        let (tls, other) = (self.clone(), other.unwrap_or_default().to_vec());
        Box::pin(async move {
            let mut enforced = tls.enforced.subscribe();
            let mut checked = began.removals;
            while enforced.wait_for(|removal| checked < *removal).await.is_ok() {
                let current = tls.current();
                let is_revoked = |chain| began.trust.has_signed(chain) && !current.trust.has_signed(chain);
                // With the node's own certificate too: a client that lacks the new CA would otherwise fail only at the next failover.
                if is_revoked(&began.chain) || is_revoked(&other) {
                    return;
                }
                checked = current.removals;
            }
        })
    }

    /// Warnings about the certificates in use that need the attention of the operator.
    pub fn warnings(&self) -> Vec<String> {
        let (current, now) = (self.current(), self.now());
        let expiring = current.expiries(&self.files).filter(|expiry| expiry.not_after < now + WARNING_PERIOD.as_secs());
        let expiring = expiring.map(|Expiry { path, not_after, .. }| {
            let state = if not_after < now { "has expired" } else { "expires within 30 days" };
            format!("the certificate {} {state}, at {}: replace it", path.display(), date(not_after))
        });
        let certificate = self.files.certificate.display();
        let too_early =
            current.too_early(now).map(|why| format!("the certificate {certificate} may be refused: {why}"));
        expiring.chain(too_early).chain(self.peer_problems()).collect()
    }

    /// Those [warnings](Self::warnings) that keep other nodes from connecting: a wrong CA or host.
    pub fn peer_problems(&self) -> Vec<String> {
        // On the ports for clients, the CAs may be those of client certificates only.
        if !self.role.is_peers() {
            return Vec::new();
        }
        let (current, certificate) = (self.current(), self.files.certificate.display());
        let refused = current.refusal().map(|why| format!("the certificate {certificate} may be refused: {why}"));
        let wrong_host = self.wrong_host(&current).map(|why| format!("the certificate {certificate} is {why}"));
        refused.into_iter().chain(wrong_host).collect()
    }

    /// Why other nodes would refuse the certificate of `configs` at this node's address.
    fn wrong_host(&self, configs: &Configs) -> Option<String> {
        let host = self.host.as_ref()?;
        let certificate = ParsedCertificate::try_from(configs.chain.first()?).ok()?;
        verify_server_name(&certificate, host).is_err().then(|| {
            format!(
                "not for {}, so other nodes cannot connect to this node's peer address: give each node its own \
                 certificate and node id",
                host.to_str()
            )
        })
    }

    /// Reads the files again, and reports the expiry of the certificates in use, until `stop` is set. Files that are not valid
    /// are logged once and ignored. After each read, `report` gets the name of the port, and the reason if the files were ignored.
    pub fn follow_files(
        self: &Arc<Self>,
        metrics: Option<Arc<Metrics>>,
        report: impl Fn(&'static str, Option<String>) + Send + 'static,
        mut stop: watch::Receiver<bool>,
    ) {
        let tls = self.clone();
        let port = if self.role.is_peers() { "peers" } else { "clients" };
        spawn(async move {
            let mut last_problem = String::new();
            let (mut last_warnings, mut warned_at) = (Vec::new(), Instant::now());
            loop {
                if let Some(metrics) = &metrics {
                    for Expiry { kind, not_after, .. } in tls.current().expiries(&tls.files) {
                        metrics.certificate_expiries().insert((port, kind), not_after);
                    }
                }
                let warnings = tls.warnings();
                if warnings != last_warnings || WARNING_INTERVAL <= warned_at.elapsed() {
                    for problem in &warnings {
                        tracing::warn!(port, problem, "a certificate needs attention");
                    }
                    (last_warnings, warned_at) = (warnings, Instant::now());
                }
                if tokio::time::timeout(RELOAD_INTERVAL, stop.wait_for(|stop| *stop)).await.is_ok() {
                    return;
                }
                // Some small files.
                let reloaded = tls.reload();
                report(port, reloaded.as_ref().err().map(TlsError::to_string));
                match reloaded {
                    Ok(false) => last_problem.clear(),
                    Ok(true) => {
                        last_problem.clear();
                        let (certificate, expires) =
                            (tls.files.certificate.display(), date(tls.current().validity.not_after));
                        tracing::info!(port, %certificate, expires, "new certificates are in use");
                    }
                    Err(problem) => {
                        let problem = problem.to_string();
                        if problem != last_problem {
                            tracing::warn!(
                                port,
                                problem,
                                "the new certificates are not valid; the old ones stay in use"
                            );
                        }
                        last_problem = problem;
                    }
                }
            }
        });
    }

    /// Whether there were new certificates. Connections keep the ones that they began with, as long as their CAs stay.
    fn reload(&self) -> Result<bool, TlsError> {
        let (content, now) = (read(&*self.fs, &self.files)?, self.now());
        let mut known = self.content.lock();
        if *known == content {
            return Ok(false);
        }
        let mut configs = configs(&self.files, self.role, &content, now)?;
        configs.check_expiries(&self.files, now)?;
        // If the CAs did not sign the certificate in use either, they are there for the certificates of others.
        let refusal = configs.refusal().filter(|_| self.current().refusal().is_none());
        // The open connections would hide this mistake until the next election.
        let wrong_host = self.wrong_host(&configs).filter(|_| self.wrong_host(&self.current()).is_none());
        if let Some(error) = configs.too_early(now).or(refusal).or(wrong_host.map(|why| format!("it is {why}"))) {
            return Err(TlsError::Certificate { path: self.files.certificate.clone(), error });
        }
        let before = self.current();
        let removals = before.removals + u64::from(configs.trust.lacks_some_of(&before.trust));
        configs.removals = removals;
        *self.current.write() = Arc::new(configs);
        *known = content;
        if !self.role.is_peers() {
            self.enforce_removal(removals);
        }
        Ok(true)
    }

    fn current(&self) -> Arc<Configs> {
        self.current.read().clone()
    }

    /// Seconds since the Unix epoch.
    fn now(&self) -> u64 {
        self.clock.wall_ms() / 1_000
    }

    pub(super) async fn accept(self: &Arc<Self>, io: BoxedIo, protocol: Protocol) -> io::Result<BoxedIo> {
        let (peer, local) = (io.peer(), io.local());
        let current = self.current();
        let config = match protocol {
            Protocol::Grpc => current.grpc.clone(),
            Protocol::Resp | Protocol::Http1 => current.resp.clone(),
        };
        let stream = TlsAcceptor::from(config).accept(io).await.map_err(explained)?;
        let revoked = self.revoked(current, stream.get_ref().1.peer_certificates());
        Ok(BoxedIo::new(Revocable::new(CloseNotify(stream), revoked)).at(peer, local))
    }

    /// Greets the node at `address` (`host:port`), whose certificate must be for this host.
    pub(super) async fn connect(self: &Arc<Self>, io: BoxedIo, address: &str) -> io::Result<BoxedIo> {
        let invalid = |problem: String| io::Error::new(io::ErrorKind::InvalidInput, problem);
        let current = self.current();
        let config = current.client.clone().ok_or_else(|| invalid("this port accepts connections only".to_owned()))?;
        let name = server_name(address).map_err(invalid)?;
        let stream = TlsConnector::from(config).connect(name, io).await.map_err(explained)?;
        let revoked = self.revoked(current, stream.get_ref().1.peer_certificates());
        Ok(BoxedIo::new(Revocable::new(CloseNotify(stream), revoked)))
    }
}

/// The host of `host:port`.
fn server_name(address: &str) -> Result<ServerName<'static>, String> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned()).map_err(|error| format!("{host:?}: {error}"))
}

/// Says in words what the most frequent failures mean.
pub(super) fn explained(error: io::Error) -> io::Error {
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
    let read = |path: &PathBuf| {
        let failed = |error: &dyn ToString| TlsError::File { path: path.clone(), error: error.to_string() };
        let content = fs.read(path).map_err(|error| failed(&error))?;
        Ok(millstream_text::encoding::pem(&content))
    };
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

fn validity_of(path: &Path, certificate: &CertificateDer<'_>) -> Result<Validity, TlsError> {
    Validity::of(certificate).map_err(|error| TlsError::Certificate {
        path: path.to_owned(),
        error: format!("its dates cannot be read: {error}"),
    })
}

fn roots_of(path: &Path, cas: &[CertificateDer<'static>]) -> Result<Arc<RootCertStore>, TlsError> {
    let mut roots = RootCertStore::empty();
    for ca in cas {
        roots
            .add(ca.clone())
            .map_err(|error| TlsError::Certificate { path: path.to_owned(), error: error.to_string() })?;
    }
    Ok(Arc::new(roots))
}

/// Verifies the node's own `chain` at the time `at` as the other end would, with one CA after the other: rustls does not say
/// which one it has used.
fn authority(
    path: &Path,
    cas: &[CertificateDer<'static>],
    chain: &[CertificateDer<'static>],
    role: Role,
    at: UnixTime,
    provider: &Arc<CryptoProvider>,
) -> Result<Authority, TlsError> {
    let verify = |cas: &[CertificateDer<'static>], role: Role| {
        let (own, intermediates) = chain.split_first().ok_or("there is no certificate")?;
        let roots = roots_of(path, cas)?;
        let algorithms = provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(own)?,
            &roots,
            intermediates,
            at,
            algorithms,
        )?;
        if role.is_peers()
            && let Some(verifier) = verifier(role, Some(roots), provider)?
        {
            verifier.verify_client_cert(own, intermediates, at)?;
        }
        Ok::<_, Box<dyn std::error::Error>>(())
    };
    let refusal = verify(cas, role).err().map(|error| error.to_string());
    let lacks_client_auth = refusal.is_some() && verify(cas, Role::Peers { has_secret: true }).is_ok();
    let mut not_after = 0;
    for ca in cas.iter().filter(|ca| refusal.is_some() || verify(std::slice::from_ref(ca), role).is_ok()) {
        not_after = not_after.max(validity_of(path, ca)?.not_after);
    }
    Ok(Authority { path: path.to_owned(), not_after, refusal, lacks_client_auth })
}

/// `now`: seconds since the Unix epoch.
fn configs(files: &TlsFiles, role: Role, content: &Content, now: u64) -> Result<Configs, TlsError> {
    let part = |n: usize| content.get(n).map(Vec::as_slice).unwrap_or_default();
    let chain = certificates(&files.certificate, part(0))?;
    let key = PrivateKeyDer::from_pem_slice(part(1))
        .map_err(|error| TlsError::File { path: files.key.clone(), error: format!("no private key: {error}") })?;
    let unusable =
        |error: &dyn ToString| TlsError::Certificate { path: files.certificate.clone(), error: error.to_string() };

    #[allow(deprecated, reason = "the alternative, aws-lc-rs, takes minutes to compile")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut validity = Validity { not_before: 0, not_after: u64::MAX };
    for certificate in &chain {
        validity = validity.and(validity_of(&files.certificate, certificate)?);
    }
    let (roots, ca) = match &files.ca {
        Some(path) => {
            let cas = certificates(path, part(2))?;
            // A time at which the chain is valid, so that only its signatures and purposes count.
            let at =
                UnixTime::since_unix_epoch(Duration::from_secs(now.max(validity.not_before).min(validity.not_after)));
            (Some(roots_of(path, &cas)?), Some(authority(path, &cas, &chain, role, at, &provider)?))
        }
        None => (None, None),
    };
    let verifier = verifier(role, roots.clone(), &provider)?;
    let builder = ServerConfig::builder_with_provider(provider.clone());
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| unusable(&error))?;
    let builder = match verifier {
        Some(verifier) => builder.with_client_cert_verifier(verifier),
        None => builder.with_no_client_auth(),
    };
    let mut server = builder.with_single_cert(chain.clone(), key.clone_key()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(_) => unusable(&format!("it does not match the key {}", files.key.display())),
        error => unusable(&error),
    })?;
    let resp = Arc::new(server.clone());
    server.alpn_protocols = vec![PROTOCOL.to_vec()];
    if matches!(role, Role::Clients(_)) {
        server.alpn_protocols.push(b"http/1.1".to_vec());
    }

    let trust =
        Trust { roots: roots.clone().unwrap_or_else(|| Arc::new(RootCertStore::empty())), provider: provider.clone() };
    let client = match (role, roots) {
        (Role::Peers { .. }, Some(roots)) => {
            let builder = ClientConfig::builder_with_provider(provider);
            let builder = builder.with_safe_default_protocol_versions().map_err(|error| unusable(&error))?;
            let mut client = builder
                .with_root_certificates(roots)
                .with_client_auth_cert(chain.clone(), key)
                .map_err(|error| unusable(&error))?;
            client.alpn_protocols = vec![PROTOCOL.to_vec()];
            // A resumed session checks no certificates, and would hide their expiry until a restart.
            client.resumption = Resumption::disabled();
            Some(Arc::new(client))
        }
        _ => None,
    };
    Ok(Configs { grpc: Arc::new(server), resp, client, chain, validity, ca, trust, removals: 0 })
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
        Role::Peers { .. } => ("--peer-tls-ca", "nodes check each other's certificates"),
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
        Role::Peers { has_secret } => {
            Arc::new(PeerVerifier { inner: built, has_secret, roots, provider: provider.clone() })
        }
    }))
}

/// Accepts only certificates that are valid for servers: the same CA may sign those of clients, which must not act as nodes.
#[derive(Debug)]
struct PeerVerifier {
    inner: Arc<dyn ClientCertVerifier>,
    /// Without a secret, a certificate that is only for servers is refused: any web server with the same CA could act as a node.
    has_secret: bool,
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
        if !self.has_secret {
            self.inner.verify_client_cert(end_entity, intermediates, now)?;
        }
        let algorithms = self.provider.signature_verification_algorithms.all;
        let certificate = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, intermediates, now, algorithms)?;
        Ok(ClientCertVerified::assertion())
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
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests;
