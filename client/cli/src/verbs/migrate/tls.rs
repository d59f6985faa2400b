//! TLS for connections to Redis servers.

use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use crate::error::CliError;
use crate::login::{self, TlsFiles};

/// Without a file of CAs, the CAs of the system are trusted.
///
/// # Errors
///
/// [`CliError::Usage`] if a file cannot be read or has no certificate or key.
pub(super) fn config(files: TlsFiles<'_>) -> Result<Arc<ClientConfig>, CliError> {
    let mut roots = RootCertStore::empty();
    let trusted = match files.ca {
        Some(path) => certificates(path)?,
        None => rustls_native_certs::load_native_certs().certs,
    };
    roots.add_parsable_certificates(trusted);
    #[allow(deprecated, reason = "the alternative, aws-lc-rs, takes minutes to compile")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let usage = |error: rustls::Error| CliError::Usage(format!("TLS: {error}"));
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().map_err(usage)?;
    let builder = builder.with_root_certificates(roots);
    Ok(Arc::new(match files.certificate.zip(files.key) {
        Some((certificate, path)) => {
            let key = PrivateKeyDer::from_pem_slice(&login::read(path)?);
            let key = key.map_err(|_| CliError::Usage(format!("{}: no private key in PEM format", path.display())))?;
            builder.with_client_auth_cert(certificates(certificate)?, key).map_err(usage)?
        }
        None => builder.with_no_client_auth(),
    }))
}

/// Returns a function that reads the files again. It finds nothing if there are none, or if one is invalid or a pipe.
pub(super) fn reader(files: TlsFiles<'_>) -> impl Fn() -> Option<Arc<ClientConfig>> + use<> {
    let paths = [files.ca, files.certificate, files.key].map(|path| path.map(Path::to_owned));
    move || {
        if paths.iter().all(Option::is_none) || paths.iter().flatten().any(|path| !path.is_file()) {
            return None;
        }
        let [ca, certificate, key] = &paths;
        config(TlsFiles::new(ca, certificate, key)).ok()
    }
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, CliError> {
    match CertificateDer::pem_slice_iter(&login::read(path)?).collect::<Result<Vec<_>, _>>() {
        Ok(found) if !found.is_empty() => Ok(found),
        _ => Err(CliError::Usage(format!("{}: no certificate in PEM format", path.display()))),
    }
}
