//! Describes why a request to S3 has failed, without its credentials.

use std::borrow::Cow;
use std::error::Error as StdError;

use bytes::Bytes;
use object_store::aws::AwsCredential;

use super::signature::percent_encoded;
use crate::Error;

/// The longest text that is taken from a response.
const CHARACTERS_MAX: usize = 500;
/// Codes of temporary errors that some stores send with the status 400 or 403.
const TEMPORARY_CODES: [&str; 5] =
    ["SlowDown", "RequestTimeout", "RequestTimeTooSkewed", "ThrottlingException", "KMS.ThrottlingException"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Temporary,
    /// Also temporary, but it has taken so long that the caller must learn of it.
    Stalled,
    Refused,
    /// The object does not exist.
    Missing,
}

#[derive(Debug, Clone, thiserror::Error)]
#[error("{text}")]
pub(super) struct Failure {
    pub(super) kind: Kind,
    /// Begins with the cause, because tables and logs may cut off its end.
    pub(super) text: String,
}

fn causes<'a>(error: &'a (dyn StdError + 'static)) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    std::iter::successors(Some(error), |&cause| cause.source())
}

/// The text of the first XML element with this name.
fn element<'a>(xml: &'a str, name: &str) -> Option<Cow<'a, str>> {
    let (text, _) = xml.split_once(&format!("<{name}>"))?.1.split_once('<')?;
    quick_xml::escape::unescape(text.trim()).ok().filter(|text| !text.is_empty())
}

impl Failure {
    /// For an error other than a response of the store.
    pub(super) fn new(kind: Kind, error: &(dyn StdError + 'static)) -> Self {
        // Only the innermost error says that a connection was refused.
        let mut text = causes(error).last().unwrap_or(error).to_string();
        // The XML of a token service may repeat a token that is not known here, so only its code is kept.
        if let Some((before, _)) = text.split_once('<') {
            text = format!("{before}{}", element(&text, "Code").unwrap_or_default());
        }
        Self { kind, text }
    }

    /// Takes only the code and the message from the body: S3 repeats the key id and the session token in other elements.
    pub(super) fn of_response(response: &http::Response<Bytes>, credential: &AwsCredential) -> Self {
        let body = String::from_utf8_lossy(response.body());
        let code = element(&body, "Code");
        let kind = match (response.status().as_u16(), code.as_deref()) {
            (_, Some(code)) if TEMPORARY_CODES.contains(&code) => Kind::Temporary,
            (501, _) | (_, Some("NoSuchBucket")) => Kind::Refused,
            (404, _) => Kind::Missing,
            (408 | 429 | 500.., _) => Kind::Temporary,
            _ => Kind::Refused,
        };
        let mut text = code.map_or_else(|| format!("status {}", response.status()), Cow::into_owned);
        let plain = || Some(body.trim()).filter(|body| !body.is_empty() && !body.contains('<')).map(Cow::from);
        text.extend(element(&body, "Message").or_else(plain).map(|message| format!(": {message}")));
        let region = response.headers().get("x-amz-bucket-region").filter(|_| response.status().is_redirection());
        text.extend(region.and_then(|it| it.to_str().ok()).map(|it| format!(" The bucket is in the region {it}.")));
        for secret in credential.token.iter().chain([&credential.secret_key, &credential.key_id]) {
            text = text.replace(secret, "***").replace(&percent_encoded(secret), "***");
        }
        let text: String = text.chars().take(CHARACTERS_MAX).collect();
        Self { kind, text: millstream_text::escape::line(&text).into_owned() }
    }
}

impl From<object_store::Error> for Failure {
    /// Finds the failure that the transport has passed through `object_store`. Without one, the response was not that of S3.
    fn from(error: object_store::Error) -> Self {
        causes(&error).find_map(|cause| cause.downcast_ref().cloned()).unwrap_or_else(|| {
            let Self { kind, text } = Self::new(Kind::Refused, &error);
            Self { kind, text: format!("the response of the store is not valid: {text}") }
        })
    }
}

impl From<Failure> for Error {
    fn from(Failure { kind, text }: Failure) -> Self {
        match kind {
            Kind::Temporary | Kind::Stalled => Self::Failed(text),
            Kind::Refused | Kind::Missing => Self::Refused(text),
        }
    }
}
