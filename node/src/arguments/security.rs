//! Builds the security settings of a node from its flags and from the files with its secrets.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use millstream_node::config::{Administrator, ClientCertificates, Secret, Security, TlsFiles};

use super::Arguments;

impl Arguments {
    pub(super) fn security(&self) -> Result<Security, String> {
        let files = |name: &str, certificate: &Option<PathBuf>, key: &Option<PathBuf>, ca: Option<&PathBuf>| match (
            certificate.clone(),
            key.clone(),
        ) {
            (Some(certificate), Some(key)) => Ok(Some(TlsFiles { certificate, key, ca: ca.cloned() })),
            (None, None) => Ok(None),
            _ => Err(format!("{name}-cert and {name}-key must be set together")),
        };
        let client_tls = files("tls", &self.tls_cert, &self.tls_key, self.tls_ca.as_ref())?;
        let peer_ca = self.peer_tls_ca.as_ref().or(self.tls_ca.as_ref());
        let peer_tls = files("peer-tls", &self.peer_tls_cert, &self.peer_tls_key, peer_ca)?.or_else(|| {
            let shared = client_tls.clone().map(|files| TlsFiles { ca: peer_ca.cloned(), ..files });
            shared.filter(|files| files.ca.is_some())
        });
        // Without an error, the operator would believe that the ports are encrypted.
        if client_tls.is_none() && self.tls_client_auth != ClientCertificates::None {
            return Err("tls-client-auth needs tls-cert".to_owned());
        }
        if peer_tls.is_none() && peer_ca.is_some() {
            return Err("tls-ca and peer-tls-ca need tls-cert or peer-tls-cert; if MILLSTREAM_TLS_CA is meant for clients, unset it here"
                .to_owned());
        }
        let in_file = |path: &Path, problem: &dyn Display| format!("{}: {problem}", path.display());
        let read = |path: &PathBuf| std::fs::read(path).map_err(|error| in_file(path, &error));

        let cluster_secret = self
            .cluster_secret_file
            .as_ref()
            .map(|path| Secret::of_cluster(&read(path)?).map_err(|problem| in_file(path, &problem)));
        let administrator = match (&self.admin_file, &self.administrator) {
            (Some(path), _) => {
                let content = read(path)?;
                let text = millstream_text::secret_file::password(&content).map_err(|error| in_file(path, &error))?;
                Some(text.parse::<Administrator>().map_err(|problem| in_file(path, &problem))?)
            }
            (None, Some(text)) => Some(text.parse().map_err(|problem| format!("MILLSTREAM_ADMIN: {problem}"))?),
            (None, None) => None,
        };
        if let Some(path) = &self.metrics_token_file {
            Secret::of_token(&read(path)?).map_err(|problem| in_file(path, &problem))?;
            if !path.is_file() {
                return Err(in_file(path, &"the token must be in a regular file, because it is read again"));
            }
        }
        Ok(Security {
            client_tls,
            client_certificates: self.tls_client_auth,
            peer_tls,
            shares_ca: self.peer_tls_ca.is_none() && self.tls_ca.is_some(),
            cluster_secret: cluster_secret.transpose()?,
            // A pipe can be read only once.
            cluster_secret_file: self.cluster_secret_file.clone().filter(|path| path.is_file()),
            require_auth: self.require_auth,
            administrator,
            metrics_token_file: self.metrics_token_file.clone(),
            insecure: self.insecure,
        })
    }
}
