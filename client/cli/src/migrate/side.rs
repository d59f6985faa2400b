//! Combines the options of the source or the target into the settings of its connections.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use millstream_client::Client;

use super::cluster_address::redis_addresses;
use super::net::connection::Settings;
use super::net::link::Servers;
use super::net::tls;
use super::url::Url;
use crate::error::CliError;
use crate::login::{self, Login, TlsFiles};
use crate::reach::Reach;

/// The options that all verbs have. They describe the side without a URL.
#[derive(Clone, Copy)]
pub(crate) struct Cluster<'a> {
    pub(crate) client: &'a Client,
    pub(crate) reach: &'a Reach,
    pub(crate) endpoints: &'a [String],
    pub(crate) login: &'a Login,
    pub(crate) timeout: Duration,
}

pub(super) struct SideOptions<'a> {
    /// "source" or "target".
    pub(super) side: &'static str,
    /// "--from" or "--to".
    pub(super) option: &'static str,
    pub(super) password_variable: &'static str,
    pub(super) url: Option<&'a str>,
    pub(super) password_file: Option<&'a Path>,
    pub(super) tls: TlsFiles<'a>,
    /// Whether the migration continues after a restart of a Redis on this side.
    pub(super) may_restart: bool,
    pub(super) accepts_replicas: bool,
}

pub(super) struct Side {
    pub(super) servers: Servers,
    /// What identifies the side when the command is repeated: the addresses of its URL, or the cluster's id.
    pub(super) identity: Vec<String>,
    /// `None`: all databases.
    pub(super) database: Option<u32>,
}

impl SideOptions<'_> {
    /// # Errors
    ///
    /// [`CliError::Usage`] for an invalid URL or file, and the errors of a call to the cluster.
    pub(super) async fn resolve(&self, cluster: Cluster<'_>) -> Result<Side, CliError> {
        let ((cluster_id, url), tls_files) = match self.url {
            Some(text) => ((None, self.explicit(text)?), self.tls),
            None => (self.of_cluster(cluster).await.map(|(id, url)| (Some(id), url))?, cluster.login.tls_files()),
        };
        let Url { is_tls, user, password, addresses, database } = url;
        let identity = cluster_id.map_or_else(|| addresses.clone(), |id| vec![id]);
        let tls = is_tls.then(|| tls::config(tls_files)).transpose()?;
        let settings = Arc::new(Settings {
            side: self.side,
            user,
            password,
            tls,
            timeout: cluster.timeout,
            continuity: (!self.may_restart).then(Default::default),
            accepts_replicas: self.accepts_replicas,
            named_addresses: addresses.clone(),
        });
        Ok(Side { servers: Servers { settings, addresses, are_seeds: true, are_redis_6: false }, identity, database })
    }

    fn explicit(&self, text: &str) -> Result<Url, CliError> {
        let Self { option, password_variable, .. } = self;
        let usage = |problem: &str| CliError::Usage(format!("{option}: {problem}"));
        let mut url = Url::parse(text).map_err(usage)?;
        if let Some(file) = self.password_file {
            url.password = Some(login::password(file)?.into_bytes());
        } else if url.password.is_none() {
            url.password = login::password_variable(password_variable).map(String::into_bytes);
        }
        if url.user.is_some() && url.password.is_none() {
            return Err(usage(&format!("a user needs a password: set {option}-password-file or {password_variable}")));
        }
        if !url.is_tls && (self.tls.ca.is_some() || self.tls.certificate.is_some()) {
            return Err(usage("the options for TLS need a URL with rediss://"));
        }
        Ok(url)
    }

    /// Returns the cluster's id, too.
    async fn of_cluster(&self, cluster: Cluster<'_>) -> Result<(String, Url), CliError> {
        let (id, addresses) = redis_addresses(cluster.client, cluster.reach, self.option).await?;
        let (user, password) = cluster.login.credentials_for(cluster.endpoints, &addresses)?.unzip();
        Ok((id, Url { is_tls: cluster.login.tls_files().ca.is_some(), user, password, addresses, database: None }))
    }
}
