use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;

const NODE: &[ExtendedKeyUsagePurpose] = &[ClientAuth, ServerAuth];
const PEERS: Role = Role::Peers { has_secret: false };

/// Seconds since the Unix epoch, some days after 2030-01-01.
fn day(days: u64) -> u64 {
    1_893_456_000 + days * 86_400
}

struct Calendar(AtomicU64);

impl Clock for Calendar {
    fn wall(&self) -> Duration {
        Duration::from_secs(day(self.0.load(Ordering::SeqCst)))
    }
    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }
}

fn params(name: &str, days: [u64; 2]) -> CertificateParams {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    [params.not_before, params.not_after] =
        days.map(|days| (SystemTime::UNIX_EPOCH + Duration::from_secs(day(days))).into());
    params
}

struct Ca {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

fn ca(name: &str, last_day: u64) -> Ca {
    let (mut params, key) = (params(name, [0, last_day]), KeyPair::generate().unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    Ca { pem: params.self_signed(&key).unwrap().pem(), issuer: Issuer::new(params, key) }
}

/// The files of a node, on day 10.
struct Node {
    _folder: tempfile::TempDir,
    files: TlsFiles,
    today: Arc<Calendar>,
}

impl Node {
    fn new(trusted: &[&Ca]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let [certificate, key, ca] = ["n1.pem", "key.pem", "ca.pem"].map(|name| folder.path().join(name));
        let (files, today) = (TlsFiles { certificate, key, ca: Some(ca) }, Arc::new(Calendar(10.into())));
        let node = Self { _folder: folder, files, today };
        node.trust(trusted);
        node
    }

    fn trust(&self, cas: &[&Ca]) {
        fs::write(self.files.ca.as_ref().unwrap(), cas.iter().map(|ca| &*ca.pem).collect::<String>()).unwrap();
    }

    fn install(&self, ca: &Ca, days: [u64; 2], purposes: &[ExtendedKeyUsagePurpose]) {
        self.install_for("n1", ca, days, purposes);
    }

    fn install_for(&self, host: &str, ca: &Ca, days: [u64; 2], purposes: &[ExtendedKeyUsagePurpose]) {
        let (mut params, key) = (params(host, days), KeyPair::generate().unwrap());
        params.extended_key_usages = purposes.to_vec();
        self.write(ca, &params, &key);
    }

    /// Handshakes use the real clock, and rcgen's default dates include it.
    fn install_for_handshakes(&self, ca: &Ca, purposes: &[ExtendedKeyUsagePurpose]) {
        let mut params = CertificateParams::new(["n1".to_owned()]).unwrap();
        params.extended_key_usages = purposes.to_vec();
        self.write(ca, &params, &KeyPair::generate().unwrap());
    }

    fn write(&self, ca: &Ca, params: &CertificateParams, key: &KeyPair) {
        fs::write(&self.files.certificate, params.signed_by(key, &ca.issuer).unwrap().pem()).unwrap();
        // As some editors save it.
        fs::write(&self.files.key, format!("\u{feff}{}", key.serialize_pem())).unwrap();
    }

    fn load(&self, role: Role) -> Result<Arc<Tls>, TlsError> {
        Tls::load(&World { clock: self.today.clone(), ..World::real() }, &self.files, role, Some("n1:7421"))
    }
}

#[test]
fn a_working_certificate_is_replaced_only_by_one_that_works() {
    let (ours, theirs, expired) = (ca("ours", 900), ca("theirs", 900), ca("expired", 9));
    for role in [Role::Clients(ClientCertificates::None), PEERS] {
        let node = Node::new(&[&expired, &ours]);
        node.install(&ours, [0, 100], NODE);
        let tls = node.load(role).unwrap();
        let is_refused = |expected: &str| {
            let problem = tls.reload().unwrap_err().to_string();
            assert!(problem.contains(expected), "{problem}");
            assert_eq!(tls.current().validity.not_after, day(100));
        };
        for (ca, days, purposes, expected) in [
            (&ours, [0, 9], NODE, "n1.pem cannot be used: it expired at 2030-01-10T00:00:00Z"),
            (&ours, [11, 200], NODE, "it is not valid before 2030-01-12T00:00:00Z"),
            (&expired, [0, 200], NODE, "ca.pem cannot be used: it expired at 2030-01-10T00:00:00Z"),
            (&ours, [0, 200], &[ClientAuth], "has signed it for a node"),
            (&theirs, [0, 200], NODE, "has signed it for a node"),
        ] {
            node.install(ca, days, purposes);
            is_refused(expected);
        }
        node.install_for("n2", &ours, [0, 200], NODE);
        is_refused("n1.pem cannot be used: it is not for n1");
        fs::write(&node.files.key, KeyPair::generate().unwrap().serialize_pem()).unwrap();
        is_refused("it does not match the key");
        node.install(&theirs, [0, 200], NODE);
        node.trust(&[&ours, &theirs]);
        assert!(tls.reload().unwrap(), "the rotation of the CA");
        assert_eq!(tls.current().validity.not_after, day(200));
        node.trust(&[&ours]);
        assert!(tls.reload().is_err(), "the CA of the certificate was removed");
        node.install(&ours, [0, 300], &[ServerAuth]);
        assert_eq!(tls.reload().is_ok(), role != PEERS, "a node also connects to others");
    }
}

#[test]
fn a_certificate_that_never_had_the_host_can_be_renewed() {
    let ours = ca("ours", 900);
    let node = Node::new(&[&ours]);
    node.install_for("proxy", &ours, [0, 100], NODE);
    let tls = node.load(PEERS).unwrap();
    assert!(tls.warnings().concat().contains("n1.pem is not for n1"));
    node.install_for("proxy", &ours, [0, 200], NODE);
    assert!(tls.reload().unwrap());
}

#[test]
fn a_certificate_only_for_servers_needs_the_secret() {
    let ours = ca("ours", 900);
    let node = Node::new(&[&ours]);
    node.install(&ours, [0, 100], &[ServerAuth]);
    let with_secret = node.load(Role::Peers { has_secret: true }).unwrap();
    assert!(with_secret.check_client_auth().is_ok() && with_secret.warnings().is_empty());
    let without = node.load(PEERS).unwrap();
    assert!(without.check_client_auth().unwrap_err().to_string().contains("lacks the extended key usage clientAuth"));
    assert!(without.warnings().concat().contains("lacks the extended key usage clientAuth"));
    node.install(&ours, [0, 100], &[ClientAuth]);
    assert!(with_secret.reload().is_err(), "the certificate of a client is still not enough");
}

#[test]
fn the_cas_may_sign_only_the_certificates_of_others() {
    let (company, public) = (ca("company", 900), ca("public", 900));
    let node = Node::new(&[&company]);
    node.install(&public, [0, 100], NODE);
    let tls = node.load(Role::Clients(ClientCertificates::Required)).unwrap();
    assert_eq!(tls.warnings(), [""; 0]);
    node.install(&public, [0, 200], NODE);
    assert!(tls.reload().unwrap());
    let warnings = node.load(PEERS).unwrap().warnings();
    assert!(matches!(&warnings[..], [only] if only.contains("has signed it for a node")), "{warnings:?}");
}

#[test]
fn warnings_begin_30_days_before_an_expiry() {
    let ours = ca("ours", 120);
    let node = Node::new(&[&ours, &ca("next", 900)]);
    node.install(&ours, [0, 100], NODE);
    let tls = node.load(PEERS).unwrap();
    let on_day = |today: u64| {
        node.today.0.store(today, Ordering::SeqCst);
        tls.warnings().iter().map(|warning| warning.rsplit('/').next().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(on_day(70), [""; 0]);
    assert_eq!(on_day(71), ["n1.pem expires within 30 days, at 2030-04-11T00:00:00Z: replace it"]);
    assert_eq!(
        on_day(101),
        [
            "n1.pem has expired, at 2030-04-11T00:00:00Z: replace it",
            "ca.pem expires within 30 days, at 2030-05-01T00:00:00Z: replace it"
        ]
    );
    assert!(node.load(PEERS).is_err(), "a node does not start with it");
}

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

#[tokio::test]
async fn the_removal_of_a_ca_ends_the_connections_that_depend_on_it() {
    let (old, new) = (ca("old", 900), ca("new", 900));
    for (role, purposes) in [(Role::Clients(ClientCertificates::Required), &[ClientAuth][..]), (PEERS, NODE)] {
        for (server_ca, client_ca, must_end) in [(&new, &new, false), (&new, &old, true), (&old, &new, true)] {
            let (node, other) = (Node::new(&[&old, &new]), Node::new(&[&new, &old]));
            node.install_for_handshakes(server_ca, NODE);
            other.install_for_handshakes(client_ca, purposes);
            let (server, client) = (node.load(role).unwrap(), other.load(PEERS).unwrap());
            assert_eq!(server.trusted_cas().unwrap().1, client.trusted_cas().unwrap().1, "the order does not count");
            let (near, far) = tokio::io::duplex(100_000);
            let connecting = client.connect(BoxedIo::new(near), "n1:7421");
            let (mut near, mut far) =
                tokio::try_join!(connecting, server.accept(BoxedIo::new(far), Protocol::Grpc)).unwrap();
            let mut is_open = async || {
                near.write_u8(1).await.unwrap();
                far.read_u8().await.is_ok()
            };
            node.install_for_handshakes(&new, NODE);
            assert!(server.reload().unwrap() && is_open().await, "a new certificate ends nothing");
            node.trust(&[&new]);
            assert!(server.reload().unwrap());
            if role == PEERS {
                assert!(is_open().await, "the other nodes must be checked first");
                server.enforce_removal(server.pending_removal().unwrap());
            }
            assert_eq!((is_open().await, server.pending_removal()), (!must_end, None));
        }
    }
}
