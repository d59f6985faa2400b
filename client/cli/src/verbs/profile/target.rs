//! The cluster that a command connects to: flags and environment variables, completed by a profile.

use clap::parser::ValueSource;

use super::file::{Profile, Profiles};
use crate::error::CliError;
use crate::login::Login;

/// The options for the connection, as they were given.
pub(crate) struct Target {
    pub(crate) endpoints: Vec<String>,
    /// Where the endpoints come from.
    pub(crate) source: ValueSource,
    pub(crate) login: Login,
    /// The value of --profile.
    pub(crate) profile: Option<String>,
}

impl Target {
    /// The endpoints and the login, with the profile's settings for the options that were not given.
    ///
    /// # Errors
    ///
    /// [`CliError::Usage`] if the profile does not exist, its file is damaged, or MILLSTREAM_ENDPOINTS contradicts it.
    pub(crate) fn resolve(self) -> Result<(Vec<String>, Login), CliError> {
        let has_endpoints = self.source != ValueSource::DefaultValue;
        // The credentials of the default profile are only for its own endpoints.
        if has_endpoints && self.profile.is_none() {
            return Ok((self.endpoints, self.login));
        }
        let profiles = Profiles::load()?;
        let Some(name) = self.profile.as_ref().or(profiles.default.as_ref()) else {
            return Ok((self.endpoints, self.login));
        };
        let profile = profiles.get(name)?.clone();
        if self.source == ValueSource::EnvVariable && self.endpoints != profile.endpoints {
            // The variable is easily forgotten. The command would then change another cluster than it names.
            return Err(CliError::Usage(format!(
                "MILLSTREAM_ENDPOINTS and the profile {name:?} name different nodes: unset the variable, or choose with --endpoints"
            )));
        }
        let endpoints = if has_endpoints { self.endpoints } else { profile.endpoints.clone() };
        let login = complete(self.login, profile, &endpoints, std::env::var_os("MILLSTREAM_PASSWORD").is_some());
        Ok((endpoints, login))
    }
}

fn complete(mut login: Login, profile: Profile, endpoints: &[String], has_password_variable: bool) -> Login {
    if !endpoints.iter().any(|endpoint| endpoint.contains('@')) {
        login.user = login.user.or(profile.user.clone());
    }
    // The profile's password is not that of another user.
    if !has_password_variable && (profile.user.is_none() || login.user == profile.user) {
        login.password_file = login.password_file.or(profile.password_file);
    }
    login.tls_ca = login.tls_ca.or(profile.tls_ca);
    login.tls_cert = login.tls_cert.or(profile.tls_cert);
    login.tls_key = login.tls_key.or(profile.tls_key);
    login
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_take_precedence_over_the_profile() {
        let user = Some("ada".to_owned());
        let password_file = Some("/ada".into());
        let profile = Profile { user, password_file, tls_ca: Some("/ca".into()), ..Profile::default() };
        let completed = |login, endpoint: &str, has_password_variable| {
            let login = complete(login, profile.clone(), &[endpoint.to_owned()], has_password_variable);
            let files = [login.password_file, login.tls_ca].map(|file| file.unwrap_or_default().display().to_string());
            format!("{} {}", login.user.unwrap_or_default(), files.join(" "))
        };
        assert_eq!(completed(Login::default(), "n:1", false), "ada /ada /ca");
        assert_eq!(completed(Login::default(), "n:1", true), "ada  /ca");
        assert_eq!(completed(Login::default(), "bob:secret@n:1", false), "  /ca");
        assert_eq!(completed(Login { user: Some("bob".to_owned()), ..Login::default() }, "n:1", false), "bob  /ca");
        let files = Login { password_file: Some("/new".into()), tls_ca: Some("/other".into()), ..Login::default() };
        assert_eq!(completed(files, "n:1", false), "ada /new /other");
    }
}
