//! Encryption, authentication and users.

use std::fmt;
use std::path::PathBuf;

/// Who may connect to a node, and how.
#[derive(Debug, Clone, Default)]
pub struct Security {
    /// For gRPC and Redis clients. `None`: without encryption.
    pub client_tls: Option<TlsFiles>,
    pub client_certificates: ClientCertificates,
    /// For the connections between nodes. It needs a CA: nodes check each other's certificates.
    pub peer_tls: Option<TlsFiles>,
    /// The CA of `peer_tls` is only that of `--tls-ca`, which may also sign the certificates of other services.
    pub shares_ca: bool,
    /// Known to all nodes of the cluster, and checked on each connection between them. At least [`SECRET_BYTES_MIN`].
    pub cluster_secret: Option<Secret>,
    /// The file of that secret, if it can be read again for a rotation.
    pub cluster_secret_file: Option<PathBuf>,
    /// Clients must authenticate even if the default user has no password.
    pub require_auth: bool,
    /// Created if the cluster has no users. Others must authenticate from the start.
    pub administrator: Option<Administrator>,
    /// The file with the bearer token for `/metrics`. It is read for each request, so that it can be replaced.
    pub metrics_token_file: Option<PathBuf>,
    /// Permits ports without authentication on addresses that other machines reach.
    pub insecure: bool,
}

impl Security {
    /// Whether clients must authenticate, whatever the users of the cluster are.
    pub fn must_authenticate(&self) -> bool {
        self.require_auth || self.administrator.is_some()
    }

    pub fn requires_client_certificates(&self) -> bool {
        self.client_tls.is_some() && self.client_certificates == ClientCertificates::Required
    }

    /// Whether the certificate of another service may pass for that of a node.
    pub fn trusts_other_services(&self) -> bool {
        self.shares_ca && self.cluster_secret.is_none()
    }
}

/// Shorter cluster secrets and tokens are refused.
pub const SECRET_BYTES_MIN: usize = 16;

/// Files in PEM format. They are read again when they change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate of this node, followed by intermediate ones.
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// Certificates of the CAs that sign the certificates of the other side.
    pub ca: Option<PathBuf>,
}

/// Whether clients must present a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ClientCertificates {
    #[default]
    None,
    /// A certificate is checked if there is one.
    Optional,
    Required,
}

impl std::str::FromStr for ClientCertificates {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "none" => Ok(Self::None),
            "optional" => Ok(Self::Optional),
            "required" => Ok(Self::Required),
            _ => Err("expected none, optional or required".into()),
        }
    }
}

/// The first user of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Administrator {
    pub name: String,
    pub password: Secret,
}

impl std::str::FromStr for Administrator {
    type Err = String;

    /// Parses `name:password`. A line end after it is ignored, and a second line is an error.
    fn from_str(text: &str) -> Result<Self, String> {
        let line = text.trim_end_matches(['\r', '\n']);
        if line.contains(['\r', '\n']) {
            return Err("expected NAME:PASSWORD in one line".to_owned());
        }
        match line.split_once(':') {
            Some((name, password)) if !name.is_empty() && !password.is_empty() => {
                Ok(Self { name: name.to_owned(), password: Secret::new(password) })
            }
            _ => Err("expected NAME:PASSWORD".to_owned()),
        }
    }
}

/// Bytes that never appear in logs.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Vec<u8>);

impl Secret {
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(bytes.into())
    }

    /// The cluster secret in a file with this content.
    ///
    /// # Errors
    ///
    /// If it is shorter than [`SECRET_BYTES_MIN`].
    pub fn of_cluster(content: &[u8]) -> Result<Self, String> {
        let content = millstream_text::secret_file::bytes(content);
        let secret = content.trim_ascii();
        if secret.len() < SECRET_BYTES_MIN {
            return Err(format!("the secret must have {SECRET_BYTES_MIN} bytes"));
        }
        Ok(Self::new(secret))
    }

    /// The bearer token in a file with this content.
    ///
    /// # Errors
    ///
    /// Those of a cluster secret, or if an HTTP header cannot carry it.
    pub fn of_token(content: &[u8]) -> Result<Self, String> {
        let token = Self::of_cluster(content)?;
        if !token.0.iter().all(u8::is_ascii_graphic) {
            return Err("the token must be one line of ASCII without spaces".to_owned());
        }
        Ok(token)
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_administrator_is_one_line() {
        let password = |text: &str| text.parse::<Administrator>().ok().map(|administrator| administrator.password);
        assert_eq!(password("admin:a:b\r\n"), Some(Secret::new("a:b")));
        assert_eq!(["admin:a\nshop:b", "#admin:a\nadmin:b"].map(password), [None, None]);
    }
}
