//! Decides who may read `/metrics`, which names streams, groups and users.
//!
//! A scraper has a token instead of a user: this port has no TLS, and must answer while a node does not know the users yet.

use std::path::Path;
use std::sync::Arc;

use http::HeaderMap;
use http::header::AUTHORIZATION;
use millstream_node_config::{Secret, may_open_metrics};
use millstream_node_replica::Replica;
use millstream_node_service::Service;
use millstream_node_world::Fs;
use ring::digest::{SHA256, digest};

#[derive(Clone)]
pub(crate) struct Scrapers {
    pub(crate) service: Service,
    pub(crate) replica: Replica,
    pub(crate) fs: Arc<dyn Fs>,
}

impl Scrapers {
    /// Fails with the text of the refusal.
    pub(super) fn check(&self, headers: &HeaderMap) -> Result<(), &'static str> {
        let config = self.replica.config();
        if let Some(path) = &config.security.metrics_token_file {
            return self.check_token(path, headers);
        }
        let is_open = self.service.accounts().anonymous().is_ok_and(|caller| caller.is_unrestricted());
        if is_open && may_open_metrics(config) {
            return Ok(());
        }
        Err(
            "the metrics name streams and groups: start the node with --metrics-token-file, and send that bearer token\n",
        )
    }

    fn check_token(&self, path: &Path, headers: &HeaderMap) -> Result<(), &'static str> {
        let given = bearer_token(headers).ok_or("send the token of --metrics-token-file as a bearer token\n")?;
        let expected = self.fs.read(path).ok().and_then(|content| Secret::of_token(&content).ok());
        let expected = expected.ok_or("the node cannot read a valid token from its --metrics-token-file\n")?;
        // The time that a comparison of the hashes takes reveals nothing about the token.
        if digest(&SHA256, given.as_bytes()).as_ref() != digest(&SHA256, expected.as_bytes()).as_ref() {
            return Err("the token is not that of --metrics-token-file\n");
        }
        Ok(())
    }
}

fn bearer_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}
