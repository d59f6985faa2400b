//! The user and the certificates with which the program connects.

use std::fmt::Display;
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use millstream_client::{Client, ClientOptions, Connector, TcpConnector, TlsConnector};
use percent_encoding::percent_decode_str;

use crate::error::CliError;

#[derive(Args, Default)]
pub(crate) struct Login {
    /// User, if the cluster has users. The password is in --password-file or in MILLSTREAM_PASSWORD
    #[arg(long, global = true, env = "MILLSTREAM_USER", value_name = "NAME")]
    pub(crate) user: Option<String>,
    /// File with the password of the user
    #[arg(long, global = true, env = "MILLSTREAM_PASSWORD_FILE", value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Certificates of the CAs that sign the certificates of the nodes, in PEM format. Connects with TLS
    #[arg(long, global = true, env = "MILLSTREAM_TLS_CA", value_name = "FILE")]
    pub(crate) tls_ca: Option<PathBuf>,
    /// Certificate of this client, if the nodes require one
    #[arg(long, global = true, env = "MILLSTREAM_TLS_CERT", value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// Private key of that certificate
    #[arg(long, global = true, env = "MILLSTREAM_TLS_KEY", value_name = "FILE")]
    pub(crate) tls_key: Option<PathBuf>,
}

impl Login {
    /// Makes connections, encrypted if there is a CA.
    pub(crate) fn connector(&self, endpoints: &[String]) -> Result<Arc<dyn Connector>, CliError> {
        let Some(ca) = &self.tls_ca else {
            if endpoints.iter().any(|endpoint| endpoint.starts_with("https://")) {
                return Err(CliError::Usage("https needs --tls-ca".to_owned()));
            }
            let has_password = self.user.is_some() || endpoints.iter().any(|endpoint| endpoint.contains('@'));
            let is_allowed = endpoints.iter().all(|endpoint| endpoint.starts_with("http://"))
                || endpoints.iter().all(|endpoint| is_local(endpoint));
            // The library would refuse this too, but cannot name the flag.
            if has_password && !is_allowed {
                return Err(CliError::Usage(CLEAR_TEXT.to_owned()));
            }
            return Ok(Arc::new(TcpConnector));
        };
        let connector = match (&self.tls_cert, &self.tls_key) {
            (Some(certificate), Some(key)) => TlsConnector::from_files(ca, Some((certificate, key))),
            (None, None) => TlsConnector::from_files(ca, None),
            _ => return Err(CliError::Usage("--tls-cert and --tls-key must be used together".to_owned())),
        };
        Ok(Arc::new(connector.map_err(|error| CliError::Usage(error.to_string()))?))
    }

    /// Adds the user to the options.
    pub(crate) fn apply(&self, options: ClientOptions) -> Result<ClientOptions, CliError> {
        let Some(user) = &self.user else { return Ok(options) };
        Ok(options.with_user(user, &self.password()?))
    }

    /// Creates a client that reads the password file again after a refusal. `options` come from [`Self::apply`].
    pub(crate) fn connect(&self, options: ClientOptions) -> Result<Client, CliError> {
        let file = self.used_password_file().map(Path::to_owned);
        Ok(Client::connect(options)?.with_password_source(move || password_again(file.as_deref()?)))
    }

    /// The password file, unless it is ignored for lack of a user.
    pub(crate) fn used_password_file(&self) -> Option<&Path> {
        self.user.as_ref().and(self.password_file.as_deref())
    }

    /// The user and the password for other addresses of the cluster at `endpoints`, which may contain them.
    ///
    /// # Errors
    ///
    /// [`CliError::Usage`] if the password is missing, or would leave this machine without encryption by mistake.
    pub(crate) fn credentials_for(
        &self,
        endpoints: &[String],
        addresses: &[String],
    ) -> Result<Option<Credentials>, CliError> {
        let in_endpoint = |endpoint: &String| {
            let (login, _) = endpoint.split_once("://").map_or(&**endpoint, |(_, rest)| rest).rsplit_once('@')?;
            let (user, password) = login.split_once(':')?;
            Some((percent_decode_str(user).collect(), percent_decode_str(password).collect()))
        };
        let credentials = match &self.user {
            Some(user) => Some((user.clone().into_bytes(), self.password()?.into_bytes())),
            None => endpoints.iter().find_map(in_endpoint),
        };
        let is_allowed = self.tls_ca.is_some()
            || endpoints.iter().all(|endpoint| endpoint.starts_with("http://"))
            || addresses.iter().all(|address| is_local(address));
        match credentials {
            Some(_) if !is_allowed => Err(CliError::Usage(CLEAR_TEXT.to_owned())),
            credentials => Ok(credentials),
        }
    }

    pub(crate) fn tls_files(&self) -> TlsFiles<'_> {
        TlsFiles::new(&self.tls_ca, &self.tls_cert, &self.tls_key)
    }

    fn password(&self) -> Result<String, CliError> {
        match &self.password_file {
            Some(file) => password(file),
            None => password_variable("MILLSTREAM_PASSWORD").ok_or_else(|| {
                CliError::Usage("a user needs a password: set --password-file or MILLSTREAM_PASSWORD".to_owned())
            }),
        }
    }
}

/// A user and a password.
pub(crate) type Credentials = (Vec<u8>, Vec<u8>);

/// The files with the CAs, the client's certificate, and its private key.
#[derive(Clone, Copy)]
pub(crate) struct TlsFiles<'a> {
    pub(crate) ca: Option<&'a Path>,
    pub(crate) certificate: Option<&'a Path>,
    pub(crate) key: Option<&'a Path>,
}

impl<'a> TlsFiles<'a> {
    pub(crate) fn new(ca: &'a Option<PathBuf>, certificate: &'a Option<PathBuf>, key: &'a Option<PathBuf>) -> Self {
        Self { ca: ca.as_deref(), certificate: certificate.as_deref(), key: key.as_deref() }
    }
}

/// The password in an environment variable. As with files, a line end is not a part of it: Secrets of Kubernetes are often
/// created from files.
pub(crate) fn password_variable(name: &str) -> Option<String> {
    Some(std::env::var(name).ok()?.trim_end_matches(['\r', '\n']).to_owned())
}

const CLEAR_TEXT: &str =
    "the password would be sent without encryption: set --tls-ca, or name all endpoints as http://HOST";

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
    Ok(millstream_text::encoding::pem(&content))
}

/// The password in a file, without a byte-order mark and the end of the line.
pub(crate) fn password(path: &Path) -> Result<String, CliError> {
    let content = fs::read(path).map_err(|error| in_file(path, error))?;
    millstream_text::secret_file::password(&content).map_err(|error| in_file(path, error))
}

/// The present password in a file that was read before. `None` if it is invalid now, or a pipe, which can be read only once.
pub(crate) fn password_again(path: &Path) -> Option<String> {
    if path.is_file() { password(path).ok() } else { None }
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
        for (content, expected) in [(&b"secret \n"[..], "trailing spaces"), (b"gr\xfcn", "not valid UTF-8")] {
            let problem = read(content).expect_err("not a password");
            assert!(problem.contains(expected) && problem.starts_with(&*file.path().to_string_lossy()), "{problem}");
        }
    }

    #[test]
    fn credentials_of_an_endpoint_reach_other_machines_only_on_purpose() {
        let login = Login { user: None, password_file: None, tls_ca: None, tls_cert: None, tls_key: None };
        let credentials =
            |endpoint: &str, address: &str| login.credentials_for(&[endpoint.into()], &[address.into()]).ok();
        let expected = Some(Some((b"u".to_vec(), b"p w".to_vec())));
        assert_eq!(credentials("u:p%20w@localhost:7420", "127.0.0.1:7379"), expected);
        assert_eq!(credentials("http://u:p%20w@localhost:7420", "node-1:7379"), expected);
        assert_eq!(credentials("u:p%20w@localhost:7420", "node-1:7379"), None);
        assert_eq!(credentials("localhost:7420", "node-1:7379"), Some(None));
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
