//! The user of a client: part of an endpoint, as in `https://alice:secret@node-1:7420`.

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::ClientOptions;

/// Everything that has a meaning in a URL.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The value of the metadata `authorization`. Its `Debug` output does not contain the password.
pub(crate) type Authorization = HeaderValue;

impl ClientOptions {
    /// Sets the user name and the password. The password is sent with each call, so use it on trusted networks or with TLS.
    ///
    /// An endpoint can also name the user itself: `http://alice:secret@node-1:7420`.
    #[must_use]
    pub fn with_user(mut self, user: &str, password: &str) -> Self {
        let encode = |text| utf8_percent_encode(text, ENCODED);
        if let Some(first) = self.endpoints.first_mut() {
            let (scheme, rest) = first.split_once("://").unwrap_or(("http", first));
            let address = rest.rsplit_once('@').map_or(rest, |(_, address)| address);
            *first = format!("{scheme}://{}:{}@{address}", encode(user), encode(password));
        }
        self
    }
}

/// The credentials for `user:password` in an endpoint. `None` if that is not valid.
pub(crate) fn authorization(user_info: &str) -> Option<Authorization> {
    let (user, password) = user_info.split_once(':')?;
    let user = percent_decode_str(user).decode_utf8().ok().filter(|user| !user.is_empty() && !user.contains(':'))?;
    let password: Cow<'_, [u8]> = percent_decode_str(password).into();
    let encoded = STANDARD.encode([user.as_bytes(), b":", &password].concat());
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
        assert_eq!(options.endpoints, ["http://ada:p%40ss%3Aw%2Frd@a:1", "b:1"]);
        let again = options.with_user("bob", "x");
        assert_eq!(again.endpoints, ["http://bob:x@a:1", "b:1"]);
        assert!(!format!("{again:?}").contains("bob:x"), "{again:?}");
    }

    #[test]
    fn credentials_are_those_of_basic_authentication() {
        let value = authorization("ada:p%40ss%3Aw%2Frd").expect("valid");
        assert_eq!(value.to_str().ok(), Some("Basic YWRhOnBAc3M6dy9yZA=="));
        assert_eq!(format!("{value:?}"), "Sensitive");
        for invalid in ["ada", ":secret", "a%3Ab:c"] {
            assert!(authorization(invalid).is_none(), "{invalid}");
        }
    }
}
