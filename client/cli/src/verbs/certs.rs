//! `certs`: a CA and certificates for a first cluster.

use std::fmt::Display;
use std::fs::{self, OpenOptions, Permissions};
use std::io::Write;
use std::net::IpAddr;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose,
};
use serde_json::json;

use crate::error::CliError;
use crate::login;
use crate::output::Output;

const DAY: Duration = Duration::from_secs(86_400);
const CA_DAYS: u32 = 3_650;
/// Clocks of other machines may be behind.
const BEFORE: Duration = Duration::from_secs(3_600);

/// Creates a CA and certificates for TLS: DIR/ca.pem, and DIR/HOST.pem with DIR/HOST-key.pem for each node. A CA that is
/// in DIR already is reused. Keep ca-key.pem away from the nodes
#[derive(Args)]
pub(crate) struct Certs {
    /// The directory for the certificates and keys
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Names or addresses by which clients and other nodes reach each node
    #[arg(long, value_delimiter = ',', value_name = "HOST")]
    hosts: Vec<String>,
    /// Additional names or addresses for the certificate of each node, such as that of a load balancer
    #[arg(long, value_delimiter = ',', value_name = "HOST", requires = "hosts")]
    shared_names: Vec<String>,
    /// Names of clients that need certificates: DIR/client-NAME.pem
    #[arg(long, value_delimiter = ',', value_name = "NAME")]
    clients: Vec<String>,
    /// Days for which the certificates are valid, such as 90 or 90d
    #[arg(long, default_value_t = 365, value_parser = crate::parse::days)]
    days: u32,
}

impl Certs {
    pub(crate) fn run(self, out: &mut Output) -> Result<(), CliError> {
        let Created { files, expires, has_new_ca } = self.create(SystemTime::now())?;
        let ca = match has_new_ca {
            true => "The CA is new. For an existing cluster, use the directory with its CA instead.\n",
            false => "",
        };
        let text = format!(
            "created {}; valid until {expires}\n{ca}The same directory has the CA in ca.pem, and the private key of each \
             NAME.pem in NAME-key.pem. Do not copy ca-key.pem to a node.",
            files.join(", ")
        );
        Ok(out.result(text, json!({ "certificates": files, "expires": expires }))?)
    }

    fn create(self, now: SystemTime) -> Result<Created, CliError> {
        let Self { directory, hosts, shared_names, clients, days } = self;
        if hosts.is_empty() && clients.is_empty() {
            return Err(CliError::Usage("name the nodes with --hosts, or clients with --clients".to_owned()));
        }
        if let Some(name) = hosts.iter().chain(&shared_names).find(|name| !is_host(name)) {
            return Err(CliError::Usage(format!("{name:?} is neither a host name nor an IP address")));
        }
        let nodes = hosts.iter().map(|host| (host.clone(), host, Holder::Node { shared_names: &shared_names }));
        let clients = clients.iter().map(|name| (format!("client-{name}"), name, Holder::Client));
        // Nothing is written if one of the names is not valid or exists.
        let mut paths = vec![directory.join("ca.pem"), directory.join("ca-key.pem")];
        let mut wanted = Vec::new();
        let mut expires = String::new();
        for (file, name, holder) in nodes.chain(clients) {
            let own = [format!("{file}.pem"), format!("{file}-key.pem")].map(|name| directory.join(name));
            if let Some(path) =
                own.iter().find(|path| file.contains(['/', '\0']) || path.exists() || paths.contains(path))
            {
                return Err(CliError::Usage(format!("{} is not a new file: choose another name", path.display())));
            }
            paths.extend(own.clone());
            let params = params(name, holder, now, days)?;
            let date = params.not_after.date();
            let (hour, minute, second) = params.not_after.to_hms();
            expires = format!("{date}T{hour:02}:{minute:02}:{second:02}Z");
            wanted.push((own, params));
        }
        fs::create_dir_all(&directory)?;
        let has_new_ca = !directory.join("ca.pem").exists();
        let issuer = authority(&directory)?;
        let mut files = Vec::new();
        for ([path, key_path], params) in wanted {
            let key = KeyPair::generate().map_err(failed)?;
            let certificate = params.signed_by(&key, &issuer).map_err(failed)?;
            write(&key_path, &key.serialize_pem(), 0o600)?;
            write(&path, &certificate.pem(), 0o644)?;
            files.push(path.display().to_string());
        }
        Ok(Created { files, expires, has_new_ca })
    }
}

/// The new certificates.
struct Created {
    files: Vec<String>,
    /// The end of their validity, as in RFC 3339.
    expires: String,
    /// The directory had no CA before.
    has_new_ca: bool,
}

/// The kind of owner of a certificate.
enum Holder<'a> {
    Node { shared_names: &'a [String] },
    Client,
}

/// Whether TLS clients can compare a name with that of a server: an IP address, or a DNS name whose first label may be `*`.
fn is_host(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    name.parse::<IpAddr>().is_ok() || name.strip_prefix("*.").unwrap_or(name).split('.').all(is_label)
}

fn failed(error: rcgen::Error) -> CliError {
    CliError::Usage(format!("a certificate cannot be created: {error}"))
}

/// The CA in the directory, or a new one.
fn authority(directory: &Path) -> Result<Issuer<'static, KeyPair>, CliError> {
    let certificate = directory.join("ca.pem");
    let key = directory.join("ca-key.pem");
    if !key.exists() && !certificate.exists() {
        let pair = KeyPair::generate().map_err(failed)?;
        let params = authority_params(&pair);
        let own = params.self_signed(&pair).map_err(failed)?;
        write(&key, &pair.serialize_pem(), 0o600)?;
        write(&certificate, &own.pem(), 0o644)?;
        return Ok(Issuer::new(params, pair));
    }
    let usage = |path: &Path, error: &dyn Display| CliError::Usage(format!("{}: {error}", path.display()));
    let text = |path: &Path| String::from_utf8(login::read(path)?).map_err(|error| usage(path, &error));
    let pem = text(&key)?;
    let pair = KeyPair::from_pem(&pem).map_err(|error| usage(&key, &error))?;
    let known = text(&certificate)?;
    if !blocks(&known).any(|known| is_authority(&known, &pair)) {
        return Err(usage(&certificate, &"`millstream certs` has not created this CA with the key in ca-key.pem"));
    }
    Ok(Issuer::new(authority_params(&pair), pair))
}

/// The CA with this key.
fn authority_params(pair: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    // Certificates name their issuer, and during a rotation there are two.
    params.distinguished_name.push(DnType::CommonName, authority_name(pair));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    valid_for(&mut params, SystemTime::now(), CA_DAYS);
    params
}

fn authority_name(pair: &KeyPair) -> String {
    let id: String = pair.public_key_raw().iter().rev().take(4).map(|byte| format!("{byte:02x}")).collect();
    format!("Millstream CA {id}")
}

/// Whether a certificate has the name and the key of the CA.
fn is_authority(certificate: &[u8], pair: &KeyPair) -> bool {
    let contains = |part: &[u8]| certificate.windows(part.len()).any(|window| window == part);
    contains(authority_name(pair).as_bytes()) && contains(pair.public_key_raw())
}

/// The certificates in PEM format.
fn blocks(pem: &str) -> impl Iterator<Item = Vec<u8>> {
    let parts = pem.split("-----BEGIN CERTIFICATE-----").skip(1);
    parts.filter_map(|part| {
        let lines = part.split("-----END").next()?.split_whitespace().collect::<String>();
        STANDARD.decode(lines).ok()
    })
}

/// A node both accepts and makes connections. The certificate of a client is not valid for a server, so that no client can
/// act as a node.
fn params(name: &str, holder: Holder<'_>, now: SystemTime, days: u32) -> Result<CertificateParams, CliError> {
    let mut names = vec![name.to_owned()];
    if let Holder::Node { shared_names } = holder {
        for further in shared_names.iter().cloned().chain(["localhost", "127.0.0.1", "::1"].map(str::to_owned)) {
            if !names.contains(&further) {
                names.push(further);
            }
        }
    }
    let mut params = CertificateParams::new(names).map_err(failed)?;
    params.distinguished_name.push(DnType::CommonName, name);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    // Required by Python 3.13 and newer.
    params.use_authority_key_identifier_extension = true;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    if let Holder::Node { .. } = holder {
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
    }
    valid_for(&mut params, now, days);
    Ok(params)
}

fn valid_for(params: &mut CertificateParams, now: SystemTime, days: u32) {
    params.not_before = (now - BEFORE).into();
    params.not_after = (now + DAY * days).into();
}

/// Creates a file. An existing one is an error.
fn write(path: &Path, content: &str, mode: u32) -> Result<(), CliError> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    // Whatever the umask is: clients under other user ids need the certificates. Some file systems have no modes.
    let _ = file.set_permissions(Permissions::from_mode(mode));
    Ok(file.write_all(content.as_bytes())?)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::*;

    fn certs(directory: &Path, hosts: &[&str], shared_names: &[&str]) -> Certs {
        let own = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let hosts = own(hosts);
        let shared_names = own(shared_names);
        Certs { directory: directory.join("certs"), hosts, shared_names, clients: vec!["shop".into()], days: 30 }
    }

    #[test]
    fn nodes_get_the_shared_names_and_the_expiry_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        // 2030-01-01T01:02:03Z
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_893_459_723);
        let created = certs(folder.path(), &["n1", "10.0.0.2"], &["streams.example.net"]).create(now).unwrap();
        assert_eq!(created.expires, "2030-01-31T01:02:03Z");
        let has_shared_name = |file: &String| {
            let certificate = blocks(&fs::read_to_string(file).unwrap()).next().unwrap();
            certificate.windows(19).any(|window| window == b"streams.example.net")
        };
        assert_eq!(created.files.iter().map(has_shared_name).collect::<Vec<_>>(), [true, true, false]);
    }

    #[test]
    fn only_the_first_run_in_a_directory_reports_a_new_ca() {
        let folder = tempfile::tempdir().unwrap();
        let create =
            |host| Certs { clients: Vec::new(), ..certs(folder.path(), &[host], &[]) }.create(SystemTime::now());
        assert_eq!(["n1", "n2"].map(|host| create(host).unwrap().has_new_ca), [true, false]);
    }

    #[test]
    fn nothing_is_written_for_a_name_that_cannot_be_used() {
        let folder = tempfile::tempdir().unwrap();
        for (hosts, shared) in
            [(["n1", "a+b"], "lb"), (["n1", "n2"], "lb:7420"), (["n1", "n1"], "lb"), (["n1", "ca"], "lb")]
        {
            assert!(certs(folder.path(), &hosts, &[shared]).create(SystemTime::now()).is_err(), "{hosts:?} {shared}");
            assert!(!folder.path().join("certs").exists());
        }
        assert_eq!(
            ["*.example.net", "::1", "my_node-1", "*", "a..b", ""].map(is_host),
            [true, true, true, false, false, false]
        );
    }

    #[test]
    fn a_ca_is_used_again_only_with_its_own_key() {
        let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let [first, second] = folders.each_ref().map(|folder| folder.path());
        authority(first).unwrap();
        let created = fs::read(first.join("ca.pem")).unwrap();
        authority(first).unwrap();
        assert_eq!(fs::read(first.join("ca.pem")).unwrap(), created);

        authority(second).unwrap();
        fs::copy(second.join("ca-key.pem"), first.join("ca-key.pem")).unwrap();
        let refused = authority(first).err().unwrap().to_string();
        assert!(refused.contains("ca.pem"), "{refused}");
        fs::remove_file(first.join("ca-key.pem")).unwrap();
        assert!(authority(first).is_err(), "its certificate is there");
        assert!(!first.join("ca-key.pem").exists());
    }
}
