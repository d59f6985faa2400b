//! The CAs that a port trusts, for comparisons between nodes and over time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ring::digest;
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};

use crate::validity::Validity;

pub(super) struct Trust {
    pub(super) roots: Arc<RootCertStore>,
    pub(super) provider: Arc<CryptoProvider>,
}

impl Trust {
    /// Whether a CA of `earlier` is missing. A CA that was renewed with the same name and key is still there.
    pub(super) fn lacks_some_of(&self, earlier: &Self) -> bool {
        earlier.roots.roots.iter().any(|ca| !self.roots.roots.contains(ca))
    }

    /// Whether one of the CAs has signed `chain`, for a server or a client. Its dates do not count.
    pub(super) fn has_signed(&self, chain: &[CertificateDer<'_>]) -> bool {
        let Some((first, intermediates)) = chain.split_first() else { return false };
        let valid_from = chain.iter().filter_map(|certificate| Some(Validity::of(certificate).ok()?.not_before)).max();
        let at = UnixTime::since_unix_epoch(Duration::from_secs(valid_from.unwrap_or(0)));
        let algorithms = self.provider.signature_verification_algorithms.all;
        let is_server = ParsedCertificate::try_from(first).is_ok_and(|first| {
            verify_server_cert_signed_by_trust_anchor(&first, &self.roots, intermediates, at, algorithms).is_ok()
        });
        let clients = WebPkiClientVerifier::builder_with_provider(self.roots.clone(), self.provider.clone()).build();
        is_server || clients.is_ok_and(|clients| clients.verify_client_cert(first, intermediates, at).is_ok())
    }

    /// Describes the CAs, whatever their order. Nodes of different versions compare this text, so it must not change.
    pub(super) fn summary(&self) -> String {
        let cas: BTreeSet<_> = self.roots.roots.iter().map(|ca| (&*ca.subject, &*ca.subject_public_key_info)).collect();
        let mut checksum = digest::Context::new(&digest::SHA256);
        for (name, key) in &cas {
            checksum.update(name);
            checksum.update(key);
        }
        let checksum: String = checksum.finish().as_ref().iter().take(4).map(|byte| format!("{byte:02x}")).collect();
        let noun = if cas.len() == 1 { "CA" } else { "CAs" };
        format!("a file with {} {noun} (checksum {checksum})", cas.len())
    }
}
