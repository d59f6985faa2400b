//! TLS and the cluster secret, with real certificates over channels.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use millstream_client::{Append, Client, ClientOptions, Connector, TlsConnector};
use millstream_node::config::{ClientCertificates, Config, Secret, Security, TlsFiles};
use millstream_node::server::StartError;
use millstream_node::world::{File, Fs, Net, OpenMode, RealFs, World};
use millstream_node_network::{JoinRequest, ask_to_join};
use millstream_node_transport::{Protocol, Role, SecureNet, Tls};
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use crate::api::support::{Node, eventually};
use crate::resp::support::with_resp;
use crate::support::fs::delegate_to_real_fs;
use crate::support::{Cluster, Port, TIMEOUT, client_address, peer, run};

pub(crate) const DAY: Duration = Duration::from_secs(86_400);

/// A CA, and the folder with its certificates.
pub(crate) struct Ca {
    folder: tempfile::TempDir,
    issuer: Issuer<'static, KeyPair>,
}

impl Ca {
    pub(crate) fn new(name: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().expect("a key"));
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).expect("signed");
        fs::write(folder.path().join("ca.pem"), certificate.pem()).expect("written");
        Self { folder, issuer: Issuer::new(params, key) }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Creates the certificate of a node, or of a client.
    pub(crate) fn sign(&self, name: &str, is_node: bool, not_after: SystemTime) -> TlsFiles {
        let mut purposes = vec![ExtendedKeyUsagePurpose::ClientAuth];
        purposes.extend(is_node.then_some(ExtendedKeyUsagePurpose::ServerAuth));
        self.sign_for(name, purposes, not_after)
    }

    fn sign_for(&self, name: &str, purposes: Vec<ExtendedKeyUsagePurpose>, not_after: SystemTime) -> TlsFiles {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(["n1", "n2", "n3", "localhost"].map(str::to_owned)).expect("names");
        params.extended_key_usages = purposes;
        (params.not_before, params.not_after) = ((SystemTime::now() - 30 * DAY).into(), not_after.into());
        let certificate = params.signed_by(&key, &self.issuer).expect("signed");
        let files = TlsFiles {
            certificate: self.path(&format!("{name}.pem")),
            key: self.path(&format!("{name}-key.pem")),
            ca: Some(self.path("ca.pem")),
        };
        fs::write(&files.key, key.serialize_pem()).expect("written");
        fs::write(&files.certificate, certificate.pem()).expect("written");
        files
    }

    pub(super) fn node(&self, name: &str) -> TlsFiles {
        self.sign(name, true, SystemTime::now() + DAY)
    }

    fn server(&self, name: &str) -> TlsFiles {
        self.sign_for(name, vec![ExtendedKeyUsagePurpose::ServerAuth], SystemTime::now() + DAY)
    }
}

fn read(path: &Path) -> Vec<u8> {
    fs::read(path).expect("readable")
}

/// A client over the channels of the cluster.
fn client(cluster: &Cluster, connector: TlsConnector) -> Client {
    let options = cluster.client_options([1, 2, 3]);
    let connector = Arc::new(connector.over(options.connector.clone()));
    Client::connect(ClientOptions { connector, deadline: Duration::from_secs(20), ..options }).expect("valid options")
}

#[test]
fn three_nodes_and_their_clients_speak_tls() {
    let (ca, strangers) = (Ca::new("ours"), Ca::new("theirs"));
    let cluster = Cluster::start(3, |config| {
        let files = ca.node(&format!("n{}", config.node_id));
        config.security.client_tls = Some(files.clone());
        config.security.client_certificates = ClientCertificates::Required;
        config.security.peer_tls = Some(files);
    });
    run(async {
        let ca_pem = read(&ca.path("ca.pem"));
        let own = ca.sign("client", false, SystemTime::now() + DAY);
        let (certificate, key) = (read(&own.certificate), read(&own.key));
        let good = client(&cluster, TlsConnector::with_certificate(&ca_pem, &certificate, &key).expect("valid"));
        good.append(Append::to("orders").field("a", "b")).await.expect("appended");

        let fails = async |connector: Result<TlsConnector, _>| {
            let client = client(&cluster, connector.expect("valid")).with_deadline(Duration::from_millis(700));
            client.append(Append::to("orders").field("a", "b")).await.expect_err("refused").to_string()
        };
        let unknown = fails(TlsConnector::with_certificate(&read(&strangers.path("ca.pem")), &certificate, &key)).await;
        assert!(unknown.contains("UnknownIssuer") || unknown.contains("unknown issuer"), "{unknown}");
        fails(TlsConnector::new(&ca_pem)).await;
        let expired = ca.sign("expired", false, SystemTime::now() - DAY);
        fails(TlsConnector::with_certificate(&ca_pem, &read(&expired.certificate), &read(&expired.key))).await;
        assert!(TlsConnector::new(b"no certificate").is_err());
    });
}

/// The real file system, which counts how often the key of a node is opened.
struct KeyReads {
    key: PathBuf,
    count: AtomicUsize,
}

impl Fs for KeyReads {
    delegate_to_real_fs!(create_dir_all, list, exists, rename, remove_file, remove_dir_all, sync_dir, free_bytes, lock);

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.count.fetch_add(usize::from(path == self.key), Ordering::SeqCst);
        RealFs.open(path, mode)
    }
}

impl KeyReads {
    /// Skips the time until the node reads its files again. It shares the thread of the test, so it has also checked them then.
    async fn skip_to_next(&self) {
        let before = self.count.load(Ordering::SeqCst);
        tokio::time::pause();
        eventually("reload of the certificates", || before < self.count.load(Ordering::SeqCst)).await;
        tokio::time::resume();
    }
}

#[tokio::test]
async fn certificates_are_replaced_without_a_restart() {
    let (old, new) = (Ca::new("old"), Ca::new("new"));
    let files = old.node("n1");
    let reads = Arc::new(KeyReads { key: files.key.clone(), count: AtomicUsize::new(0) });
    let node = Node::start_in(
        |directory| World { fs: reads.clone(), ..directory.world() },
        |config| {
            (config.listen, config.advertise) = (client_address(1), client_address(1));
            config.security.insecure = true;
            config.security.client_tls = Some(files.clone());
        },
    )
    .await;
    let [of_old, late, of_new] = [&old, &old, &new].map(|ca| {
        let network = node.network.clone();
        let plain = Arc::new(move |address: String| network.connect(&address));
        let connector = Arc::new(TlsConnector::new(&read(&ca.path("ca.pem"))).expect("valid").over(plain));
        ClientOptions { connector, deadline: TIMEOUT, ..ClientOptions::new([client_address(1)]) }
    });
    let connect = |options| Client::connect(options).expect("valid options");
    let append = async |client: &Client| client.append(Append::to("orders").field("a", "b")).await;
    let (of_old, of_new) = (connect(of_old), connect(of_new));
    append(&of_old).await.expect("appended");
    append(&of_new.with_deadline(Duration::from_millis(500))).await.expect_err("it does not know the old CA");

    let next = new.node("next");
    fs::write(old.path("ca.pem"), [read(&old.path("ca.pem")), read(&new.path("ca.pem"))].concat()).expect("written");
    // Between the two, the files do not belong together, and the node continues with the old certificate.
    fs::write(&files.key, read(&next.key)).expect("written");
    reads.skip_to_next().await;
    append(&connect(late)).await.expect("new connections get the old certificate");
    let is_reported = || {
        let problems = node.server.replica().health().problems();
        problems.iter().any(|problem| problem.text.starts_with("node 1: it keeps its old certificate for clients"))
    };
    assert!(is_reported(), "the node would not start with these files");
    fs::write(&files.certificate, read(&next.certificate)).expect("written");
    reads.skip_to_next().await;
    append(&of_new).await.expect("new connections get the new certificate");
    assert!(!is_reported());
    append(&of_old).await.expect("open connections continue");
}

/// The certificate of a client is signed by the same CA, and is not enough for a node.
#[test]
fn a_node_needs_the_certificate_of_a_node() {
    let ca = Ca::new("ours");
    let cluster = Cluster::start(1, |config| config.security.peer_tls = Some(ca.node("n1")));
    let dial = |files: &TlsFiles| {
        let own = (read(&files.certificate), read(&files.key));
        let connector = TlsConnector::with_certificate(&read(&ca.path("ca.pem")), &own.0, &own.1).expect("valid");
        let connector = connector.over(cluster.client_options([1]).connector);
        run(async {
            // With TLS 1.3, the node checks the certificate after the client has finished its handshake.
            let Ok(mut io) = connector.connect(&peer(1)).await else { return false };
            io.read_u8().await.is_ok()
        })
    };
    assert!(dial(&ca.node("n2")));
    assert!(!dial(&ca.sign("client", false, SystemTime::now() + DAY)));
    assert!(!dial(&ca.sign("expired", true, SystemTime::now() - DAY)));
    assert!(!dial(&Ca::new("theirs").node("n2")));
    assert!(!dial(&ca.server("web")), "without a secret");
}

#[test]
fn a_certificate_from_the_ca_of_the_clients_makes_no_member() {
    let ca = Ca::new("company");
    let files = ca.node("any");
    let mut cluster = Cluster::start(1, |config| {
        // Only a node that listens on loopback starts with these settings.
        (config.listen, config.peer_listen) = ("127.0.0.1:7420".into(), "localhost:7421".into());
        config.security = Security { peer_tls: Some(files.clone()), shares_ca: true, ..Security::default() };
    });
    let refused = cluster.join(2, |config| {
        config.security =
            Security { peer_tls: Some(files.clone()), shares_ca: true, require_auth: true, ..Security::default() };
    });
    assert!(matches!(&refused, Err(StartError::Unprotected(why)) if why.contains("another service")), "{refused:?}");

    let world = World { net: Arc::new(Port(cluster.network.clone())), ..World::real() };
    let wiki = Tls::load(&world, &ca.node("wiki"), Role::Peers { has_secret: false }, None).expect("valid");
    let (net, random) = (world.net.clone(), world.random.clone());
    let net = Arc::new(SecureNet { net, random, tls: Some(wiki), secret: None, protocol: Protocol::Grpc });
    let request = JoinRequest { node_id: 9, incarnation: 9, peer_address: peer(3), only_ask: false };
    let answer = run(ask_to_join(&World { net, ..world }, "localhost:7421", request, TIMEOUT)).expect("answered");
    assert!(answer.problem.starts_with("the members admit no node by itself"), "{}", answer.problem);
    assert_eq!(cluster.status(1).members.len(), 1);
}

#[test]
fn ordinary_server_certificates_form_a_cluster_with_a_secret_and_are_refused_without() {
    let (ca, strangers) = (Ca::new("ours"), Ca::new("theirs"));
    let files = ca.server("all");
    let secure = |config: &mut Config| {
        config.security.peer_tls = Some(files.clone());
        config.security.cluster_secret = Some(Secret::new("sixteen letters!"));
    };
    let mut cluster = Cluster::start(2, secure);
    run(async { cluster.client([1, 2]).append(Append::to("orders").field("a", "b")).await.expect("appended") });

    // This node has the secret, but trusts another CA.
    let distrusting = TlsFiles { ca: Some(strangers.path("ca.pem")), ..files.clone() };
    let joined = cluster.join(3, |config| {
        secure(config);
        config.security.peer_tls = Some(distrusting.clone());
    });
    joined.expect("it starts");
    let refused = cluster.eventually("a refusal that names the CA", || {
        let refused =
            run(async { cluster.client([1, 2]).with_deadline(Duration::from_secs(2)).add_learner(3, peer(3)).await });
        Some(refused.expect_err("not a member").to_string()).filter(|it| it.contains("not signed by the expected CA"))
    });
    assert!(!refused.contains("secret"), "{refused}");

    let without_secret =
        |nodes| Cluster::prepare(nodes, |config| config.security.peer_tls = Some(files.clone())).boot(1);
    let refused = without_secret(2).expect_err("refused").to_string();
    assert!(refused.contains("all.pem cannot be used: it lacks the extended key usage clientAuth"), "{refused}");
    without_secret(1).expect("a single node connects to no other one");
}

#[test]
fn nodes_know_the_secret_of_their_cluster() {
    let mut cluster =
        Cluster::start(3, |config| config.security.cluster_secret = Some(Secret::new("sixteen letters!")));
    run(async { cluster.client([1, 2, 3]).append(Append::to("orders").field("a", "b")).await.expect("appended") });
    // Without the secret, a node cannot take part.
    cluster.join(4, |_| {}).expect("it starts");
    run(async {
        let client = cluster.client([1, 2, 3]).with_deadline(Duration::from_secs(2));
        let refused = client.add_learner(4, peer(4)).await.expect_err("not a member").to_string();
        assert!(refused.contains("does not use the cluster's secret"), "{refused}");
    });
}

#[test]
fn certificates_that_cannot_be_used_prevent_the_start() {
    let ca = Ca::new("ours");
    let files = ca.node("n1");
    let start = |files: TlsFiles| {
        let mut cluster = Cluster::prepare(1, |config| config.security.peer_tls = Some(files.clone()));
        match cluster.boot(1) {
            Err(StartError::Tls(error)) => error.to_string(),
            other => panic!("{:?}", other.err()),
        }
    };
    let missing = start(TlsFiles { key: ca.path("nowhere.pem"), ..files.clone() });
    assert!(missing.contains("nowhere.pem"), "{missing}");
    let other_key = start(TlsFiles { key: ca.node("other").key, ..files.clone() });
    assert!(other_key.contains("n1.pem"), "{other_key}");
    let expired = start(ca.sign("expired", true, SystemTime::now() - DAY));
    assert!(expired.contains("expired.pem cannot be used: it expired at"), "{expired}");
    let no_ca = start(TlsFiles { ca: None, ..files });
    assert!(no_ca.contains("--peer-tls-ca is needed"), "{no_ca}");
}

/// Connects to the Redis port of node 1, and offers these protocols in ALPN.
async fn connect_redis(cluster: &Cluster, ca: &Ca, offer: &[&str]) -> tokio_rustls::client::TlsStream<DuplexStream> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(&read(&ca.path("ca.pem"))).expect("PEM")).expect("a CA");
    #[allow(deprecated, reason = "the node uses the same provider")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = rustls::ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let mut config = builder.expect("supported").with_root_certificates(roots).with_no_client_auth();
    config.alpn_protocols = offer.iter().map(|name| name.as_bytes().to_vec()).collect();
    let io = cluster.network.connect(cluster.configs[&1].resp.listen.as_ref().expect("set")).expect("it listens");
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    connector.connect("n1".try_into().expect("a name"), io).await.expect("accepted")
}

#[test]
fn connections_without_a_handshake_count_and_a_refusal_is_encrypted() {
    let ca = Ca::new("ours");
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.security.client_tls = Some(ca.node("n1"));
        config.limits.open_files_max = Some(256);
    });
    run(async {
        let address = cluster.configs[&1].resp.listen.as_ref().expect("set");
        let _silent: Vec<_> = (0..256).map(|_| cluster.network.connect(address).expect("it listens")).collect();
        let mut reply = String::new();
        connect_redis(&cluster, &ca, &[]).await.read_to_string(&mut reply).await.expect("answered");
        assert_eq!(reply, "-ERR max number of clients reached\r\n");
    });
}

#[test]
fn the_redis_port_accepts_any_alpn_offer_and_ends_with_close_notify() {
    let ca = Ca::new("ours");
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.security.client_tls = Some(ca.node("n1"));
    });
    let connect = async |offer: &[&str]| {
        let mut stream = connect_redis(&cluster, &ca, offer).await;
        assert_eq!(stream.get_ref().1.alpn_protocol(), None);
        stream.write_all(b"PING\r\n").await.expect("sent");
        stream.read_exact(&mut [0; b"+PONG\r\n".len()]).await.expect("answered");
        stream
    };
    run(async {
        let (idle, mut blocked) = (connect(&[]).await, connect(&["h2"]).await);
        blocked.write_all(b"WAIT 1 0\r\n").await.expect("sent");
        let mut admin = connect(&["redis", "http/1.1"]).await;
        admin.write_all(b"CLIENT KILL TYPE normal\r\nQUIT\r\n").await.expect("sent");
        for (mut stream, expected) in [(admin, ":2\r\n+OK\r\n"), (idle, ""), (blocked, "")] {
            let mut rest = String::new();
            stream.read_to_string(&mut rest).await.expect("rustls reports an end without close_notify as an error");
            assert_eq!(rest, expected);
        }
    });
}
