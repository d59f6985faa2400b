//! The user of a client: part of an endpoint, as in `https://alice:secret@node-1:7420`.

use std::borrow::Cow;
use std::sync::OnceLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::lock::Mutex;
use crate::{Client, ClientOptions, Error, ErrorReason};

/// Everything that has a meaning in a URL.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

pub(crate) const PASSWORD_REPLACED: &str = "the password was refused, and the next attempt has the new one";

/// The value of the metadata `authorization`. Its `Debug` output does not contain the password.
pub(crate) type Authorization = HeaderValue;

type PasswordSource = Box<dyn Fn() -> Option<String> + Send + Sync>;

/// The user of a client, with its present password.
pub(crate) struct Login {
    user: String,
    authorization: Mutex<Authorization>,
    source: OnceLock<PasswordSource>,
}

impl Client {
    /// Lets this client and its clones follow a rotation of their user's password. After a node has refused the password, the client
    /// calls `source`, which may read a small file. If that returns another password, the call or the [`Consumer`](crate::Consumer)
    /// continues with it.
    ///
    /// This has no effect without [a user](ClientOptions::with_user), or if the client has a source already.
    #[must_use]
    pub fn with_password_source(self, source: impl Fn() -> Option<String> + Send + Sync + 'static) -> Self {
        if let Some(login) = self.shared.endpoints.login() {
            login.source.get_or_init(|| Box::new(source));
        }
        self
    }

    /// The credentials for the next attempt.
    pub(crate) fn authorization(&self) -> Option<Authorization> {
        self.shared.endpoints.login().map(|login| login.authorization.lock().clone())
    }

    /// Asks the source for the password. Returns true if the next attempt has other credentials than `refused`.
    pub(crate) fn renew_password(&self, refused: Option<&Authorization>) -> bool {
        let Some(login) = self.shared.endpoints.login() else { return false };
        let password = login.source.get().and_then(|source| source());
        let mut current = login.authorization.lock();
        if let Some(renewed) = password.and_then(|password| basic(&login.user, password.as_bytes())) {
            *current = renewed;
        }
        refused != Some(&*current)
    }

    /// Makes the refusal of the credentials `used` retryable, if there is a new password.
    pub(crate) fn retry_if_renewed(&self, used: Option<&Authorization>, error: Error) -> Error {
        match error {
            Error::Refused { reason: ErrorReason::Unauthenticated, .. } if self.renew_password(used) => {
                Error::Unavailable { reason: None, message: PASSWORD_REPLACED.to_owned() }
            }
            error => error,
        }
    }
}

impl ClientOptions {
    /// Sets the user name and the password. Without TLS, the client sends the password only to this machine, unless all
    /// endpoints begin with `http://`. [`Client::connect`] otherwise fails with [`Error::InvalidEndpoint`].
    ///
    /// An endpoint can also name the user itself: `https://alice:secret@node-1:7420`.
    #[must_use]
    pub fn with_user(mut self, user: &str, password: &str) -> Self {
        let encode = |text| utf8_percent_encode(text, ENCODED);
        if let Some(first) = self.endpoints.first_mut() {
            let (scheme, rest) = first.split_at(first.find("://").map_or(0, |at| at + "://".len()));
            let address = rest.rsplit_once('@').map_or(rest, |(_, address)| address);
            *first = format!("{scheme}{}:{}@{address}", encode(user), encode(password));
        }
        self
    }
}

/// The credentials for `user:password` in an endpoint. `None` if that is not valid.
pub(crate) fn parse(user_info: &str) -> Option<Login> {
    let (user, password) = user_info.split_once(':')?;
    let user = percent_decode_str(user).decode_utf8().ok().filter(|user| !user.is_empty() && !user.contains(':'))?;
    let password: Cow<'_, [u8]> = percent_decode_str(password).into();
    let authorization = Mutex::new(basic(&user, &password)?);
    Some(Login { user: user.into_owned(), authorization, source: OnceLock::new() })
}

fn basic(user: &str, password: &[u8]) -> Option<Authorization> {
    let encoded = STANDARD.encode([user.as_bytes(), b":", password].concat());
    let mut value: Authorization = format!("Basic {encoded}").parse().ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// An endpoint without its password, for messages.
pub(crate) fn without_password(endpoint: &str) -> String {
    match endpoint.rsplit_once('@') {
        Some((before, address)) => {
            let scheme = before.split_once("://").map(|(scheme, _)| format!("{scheme}://")).unwrap_or_default();
            format!("{scheme}(hidden)@{address}")
        }
        None => endpoint.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_are_part_of_the_first_endpoint() {
        let options = ClientOptions::new(["a:1", "b:1"]).with_user("ada", "p@ss:w/rd");
        assert_eq!(options.endpoints, ["ada:p%40ss%3Aw%2Frd@a:1", "b:1"]);
        let again = options.with_user("bob", "x");
        assert_eq!(again.endpoints, ["bob:x@a:1", "b:1"]);
        assert_eq!(ClientOptions::new(["http://a:1"]).with_user("bob", "x").endpoints, ["http://bob:x@a:1"]);
        assert!(!format!("{again:?}").contains("bob:x"), "{again:?}");
    }

    #[test]
    fn credentials_are_those_of_basic_authentication() {
        let value = parse("ada:p%40ss%3Aw%2Frd").expect("valid").authorization.lock().clone();
        assert_eq!(value.to_str().ok(), Some("Basic YWRhOnBAc3M6dy9yZA=="));
        assert_eq!(format!("{value:?}"), "Sensitive");
        for invalid in ["ada", ":secret", "a%3Ab:c"] {
            assert!(parse(invalid).is_none(), "{invalid}");
        }
    }
}
