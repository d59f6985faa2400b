//! Combines the options of the source or the target into its addresses, login and TLS settings.

use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use millstream_client::Client;
use millstream_migrate::{Location, Renewable, Url};

use super::cluster_address::redis_addresses;
use super::tls;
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
    /// "--from" or "--to".
    pub(super) option: &'static str,
    pub(super) password_variable: &'static str,
    pub(super) url: Option<&'a str>,
    pub(super) password_file: Option<&'a Path>,
    pub(super) tls: TlsFiles<'a>,
}

impl SideOptions<'_> {
    /// # Errors
    ///
    /// [`CliError::Usage`] for an invalid URL or file, and the errors of a call to the cluster.
    pub(super) async fn resolve(&self, cluster: Cluster<'_>) -> Result<Location, CliError> {
        let (url, cluster_id) = match self.url {
            Some(text) => (self.explicit(text)?, None),
            None => {
                let (id, url) = self.of_cluster(cluster).await?;
                (url, Some(id))
            }
        };
        let tls_files = if self.url.is_some() { self.tls } else { cluster.login.tls_files() };
        let Url { is_tls, user, password, addresses, database } = url;
        let tls = if is_tls { Some(renewable(tls::config(tls_files)?, tls::reader(tls_files))) } else { None };
        let file = if self.url.is_some() { self.password_file } else { cluster.login.used_password_file() };
        let file = file.map(Path::to_owned);
        let read_password = move || login::password_again(file.as_deref()?).map(String::into_bytes);
        let password = password.map(|first| renewable(first, read_password));
        Ok(Location { addresses, user, password, tls, database, cluster_id })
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

/// Returns what `read` finds, or else the last value: files can be invalid while they are replaced.
fn renewable<T: Clone + Send + 'static>(
    first: T,
    read: impl Fn() -> Option<T> + Send + Sync + 'static,
) -> Renewable<T> {
    let last = Mutex::new(first);
    Box::new(move || {
        let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(value) = read() {
            *last = value;
        }
        last.clone()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_connection_gets_the_last_valid_password_of_the_file() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let path = file.path().to_owned();
        let password = renewable("first".to_owned(), move || login::password_again(&path));
        for (content, expected) in [("", "first"), ("second\n", "second"), ("two\nlines", "second")] {
            std::fs::write(file.path(), content).expect("written");
            assert_eq!(password(), expected);
        }
    }
}
