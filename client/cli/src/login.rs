//! The user and the certificates with which the program connects.

use std::fmt::Display;
use std::fs;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use millstream_client::{ClientOptions, Connect, Connector, TcpConnector, TlsConnector};

use crate::error::CliError;

#[derive(Args)]
pub(crate) struct Login {
    /// User, if the cluster has users. The password is in --password-file or in MILLSTREAM_PASSWORD
    #[arg(long, global = true, env = "MILLSTREAM_USER", value_name = "NAME")]
    user: Option<String>,
    /// File with the password of the user
    #[arg(long, global = true, env = "MILLSTREAM_PASSWORD_FILE", value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Certificates of the CAs that sign the certificates of the nodes, in PEM format. Connects with TLS
    #[arg(long, global = true, env = "MILLSTREAM_TLS_CA", value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// Certificate of this client, if the nodes require one
    #[arg(long, global = true, env = "MILLSTREAM_TLS_CERT", value_name = "FILE")]
    tls_cert: Option<PathBuf>,
    /// Private key of that certificate
    #[arg(long, global = true, env = "MILLSTREAM_TLS_KEY", value_name = "FILE")]
    tls_key: Option<PathBuf>,
}

impl Login {
    /// Makes connections, encrypted if there is a CA.
    pub(crate) fn connector(&self, endpoints: &[String]) -> Result<Arc<dyn Connector>, CliError> {
        let Some(ca) = &self.tls_ca else {
            if endpoints.iter().any(|endpoint| endpoint.starts_with("https://")) {
                return Err(CliError::Usage("https needs --tls-ca".to_owned()));
            }
            let has_password = self.user.is_some() || endpoints.iter().any(|endpoint| endpoint.contains('@'));
            if !has_password || endpoints.iter().all(|endpoint| endpoint.starts_with("http://")) {
                return Ok(Arc::new(TcpConnector));
            }
            return match endpoints.iter().all(|endpoint| is_local(endpoint)) {
                true => Ok(Arc::new(LocalConnector)),
                false => Err(CliError::Usage(CLEAR_TEXT.to_owned())),
            };
        };
        let ca = read(ca)?;
        let connector = match (&self.tls_cert, &self.tls_key) {
            (Some(certificate), Some(key)) => TlsConnector::with_certificate(&ca, &read(certificate)?, &read(key)?),
            (None, None) => TlsConnector::new(&ca),
            _ => return Err(CliError::Usage("--tls-cert and --tls-key must be used together".to_owned())),
        };
        Ok(Arc::new(connector.map_err(|error| CliError::Usage(error.to_string()))?))
    }

    /// Adds the user to the options.
    pub(crate) fn apply(&self, options: ClientOptions) -> Result<ClientOptions, CliError> {
        let Some(user) = &self.user else { return Ok(options) };
        let password = match (&self.password_file, std::env::var("MILLSTREAM_PASSWORD")) {
            (Some(file), _) => password(file)?,
            // As with files, a line end is not a part of it: Secrets of Kubernetes are often created from files.
            (None, Ok(password)) => password.trim_end_matches(['\r', '\n']).to_owned(),
            (None, Err(_)) => {
                let problem = "a user needs a password: set --password-file or MILLSTREAM_PASSWORD";
                return Err(CliError::Usage(problem.to_owned()));
            }
        };
        Ok(options.with_user(user, &password))
    }
}

const CLEAR_TEXT: &str =
    "the password would be sent without encryption: set --tls-ca, or name all endpoints as http://HOST";

/// Refuses to leave this machine: a node may name another one as the leader.
struct LocalConnector;

impl Connector for LocalConnector {
    fn connect(&self, address: &str) -> Connect {
        match is_local(address) {
            true => TcpConnector.connect(address),
            false => Box::pin(async { Err(io::Error::new(io::ErrorKind::PermissionDenied, CLEAR_TEXT)) }),
        }
    }
}

fn is_local(endpoint: &str) -> bool {
    let host =
        endpoint.rsplit(['@', '/']).next().and_then(|address| address.rsplit_once(':')).map_or("", |(host, _)| host);
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

fn in_file(path: &Path, problem: impl Display) -> CliError {
    CliError::Usage(format!("{}: {problem}", path.display()))
}

/// The content of a file with certificates or a key.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>, CliError> {
    let content = fs::read(path).map_err(|error| in_file(path, error))?;
    millstream_secret_file::bytes(&content).map(<[u8]>::to_vec).map_err(|error| in_file(path, error))
}

/// The password in a file, without a byte-order mark and the end of the line.
pub(crate) fn password(path: &Path) -> Result<String, CliError> {
    let content = fs::read(path).map_err(|error| in_file(path, error))?;
    millstream_secret_file::password(&content).map(str::to_owned).map_err(|error| in_file(path, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_the_file_and_what_is_invisible_in_it() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let read = |content: &[u8]| {
            fs::write(file.path(), content).expect("written");
            password(file.path()).map_err(|error| error.to_string())
        };
        assert_eq!(read(b"\xef\xbb\xbfsecret\r\n"), Ok("secret".to_owned()));
        for (content, expected) in [(&b"secret \n"[..], "trailing spaces"), (b"\xff\xfes\0", "UTF-16")] {
            let problem = read(content).expect_err("not a password");
            assert!(problem.contains(expected) && problem.starts_with(&*file.path().to_string_lossy()), "{problem}");
        }
    }

    #[test]
    fn passwords_are_not_sent_in_clear_text_by_mistake() {
        for (endpoint, expected) in [
            ("127.0.0.1:7420", true),
            ("u:p@[::1]:7420", true),
            ("http://127.0.0.1:7420", true),
            ("localhost:7420", true),
            ("node-1:7420", false),
            ("u:p@10.0.0.1:7420", false),
        ] {
            assert_eq!(is_local(endpoint), expected, "{endpoint}");
        }
    }
}
