//! Signs a request with AWS Signature Version 4. The signer of `object_store` can only use the clock of this machine.

use std::collections::BTreeMap;

use http::header::{AUTHORIZATION, CONTENT_LENGTH, HeaderValue, InvalidHeaderValue};
use jiff::Timestamp;
use object_store::aws::AwsCredential;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::{digest, hmac};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .flat_map(|byte| [byte >> 4, byte & 15])
        .filter_map(|digit| char::from_digit(digit.into(), 16))
        .collect()
}

pub(crate) fn sha256_hex(bytes: &[u8]) -> String {
    hex(digest::digest(&digest::SHA256, bytes).as_ref())
}

pub(super) fn percent_encoded(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Adds the headers of the signature. `content_hash` is [`sha256_hex`] of the body. No header may occur twice or contain spaces.
pub(crate) fn sign(
    request: &mut reqwest::Request,
    content_hash: &str,
    credential: &AwsCredential,
    region: &str,
    time: Timestamp,
) -> Result<(), InvalidHeaderValue> {
    let scope = format!("{}/{region}/s3/aws4_request", time.strftime("%Y%m%d"));
    let time = time.strftime("%Y%m%dT%H%M%SZ").to_string();
    request.headers_mut().insert("x-amz-date", time.parse()?);
    request.headers_mut().insert("x-amz-content-sha256", content_hash.parse()?);
    if let Some(token) = &credential.token {
        request.headers_mut().insert("x-amz-security-token", sensitive(token)?);
    }
    let (names, canonical) = canonical_request(request, content_hash);
    let text = format!("{ALGORITHM}\n{time}\n{scope}\n{}", sha256_hex(canonical.as_bytes()));
    let secret = format!("AWS4{}", credential.secret_key).into_bytes();
    let signature = scope.split('/').chain([text.as_str()]).fold(secret, |key, part| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
    });
    let (id, signature) = (&credential.key_id, hex(&signature));
    let authorization = format!("{ALGORITHM} Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}");
    request.headers_mut().insert(AUTHORIZATION, sensitive(&authorization)?);
    Ok(())
}

fn sensitive(text: &str) -> Result<HeaderValue, InvalidHeaderValue> {
    let mut value = HeaderValue::from_str(text)?;
    value.set_sensitive(true);
    Ok(value)
}

/// The names of the signed headers, and the request in the form that is signed.
fn canonical_request(request: &reqwest::Request, content_hash: &str) -> (String, String) {
    let url = request.url();
    let query: BTreeMap<_, _> =
        url.query_pairs().map(|(name, value)| (percent_encoded(&name), percent_encoded(&value))).collect();
    let query = query.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&");
    // A proxy may replace the length by a chunked encoding.
    let headers = request.headers().iter().filter(|(name, _)| **name != CONTENT_LENGTH);
    let mut headers: BTreeMap<_, _> =
        headers.map(|(name, value)| (name.as_str(), String::from_utf8_lossy(value.as_bytes()))).collect();
    headers.insert("host", url.authority().into());
    let names = headers.keys().copied().collect::<Vec<_>>().join(";");
    let headers = headers.iter().map(|(name, value)| format!("{name}:{value}")).collect::<Vec<_>>().join("\n");
    let canonical = format!("{}\n{}\n{query}\n{headers}\n\n{names}\n{content_hash}", request.method(), url.path());
    (names, canonical)
}
