//! Keeps other web sites away from the console. This matters most without users: any page that an operator opens could
//! otherwise reach a console on loopback through the operator's browser.

use axum::response::{IntoResponse, Response};
use http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, HOST, ORIGIN, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode};
use millstream_node_service::Sites;

/// Permits only the console's own files: no inline scripts or styles, and no frames around it.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// Returns the response for a request that must not reach a page.
pub(super) fn refusal<B>(sites: &Sites, request: &Request<B>) -> Option<Response> {
    if sites.own_host(request).is_none() {
        let text =
            "The console does not know this host name. Use an IP address, or add the name with --console-host.\n";
        return Some((StatusCode::MISDIRECTED_REQUEST, text).into_response());
    }
    let headers = request.headers();
    let is_permitted = if matches!(*request.method(), Method::GET | Method::HEAD) {
        // Links from other sites work, but those sites cannot load or embed anything.
        !Sites::is_from_other_site(request) || header(headers, "sec-fetch-dest") == Some("document")
    } else {
        // Only the console's own forms write.
        !Sites::is_from_other_site(request)
            && headers.contains_key(ORIGIN)
            && header(headers, "sec-fetch-site") != Some("none")
    };
    (!is_permitted)
        .then(|| (StatusCode::FORBIDDEN, "The console accepts no requests from other sites.\n").into_response())
}

/// The host and port that the browser has asked for.
pub(super) fn host(headers: &HeaderMap) -> Option<Authority> {
    header(headers, HOST.as_str()).filter(|host| !host.contains('@'))?.parse().ok()
}

pub(super) fn header<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

pub(super) fn with_security_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    for (name, value) in [
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (X_FRAME_OPTIONS, "DENY"),
        // With `no-referrer`, browsers would send the Origin of a form as `null`.
        (REFERRER_POLICY, "same-origin"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}
