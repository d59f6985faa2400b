//! The style sheet, the scripts and the icon. They are part of the program.

use std::sync::LazyLock;

use axum::extract::Path;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};

const SCRIPT: &str = "text/javascript; charset=utf-8";
/// Name, media type and content.
const ASSETS: [(&str, &str, &str); 7] = [
    ("console.css", "text/css; charset=utf-8", include_str!("assets/console.css")),
    ("theme.js", SCRIPT, include_str!("assets/theme.js")),
    ("live.js", SCRIPT, include_str!("assets/live.js")),
    ("charts.js", SCRIPT, include_str!("assets/charts.js")),
    ("tables.js", SCRIPT, include_str!("assets/tables.js")),
    ("times.js", SCRIPT, include_str!("assets/times.js")),
    ("icon.svg", "image/svg+xml", include_str!("assets/icon.svg")),
];

/// A checksum of all assets. It is a part of their addresses, so browsers can keep them until an upgrade changes them.
pub(super) static VERSION: LazyLock<u32> =
    LazyLock::new(|| ASSETS.iter().fold(0, |sum, (.., content)| crc32c::crc32c_append(sum, content.as_bytes())));

pub(super) async fn serve(Path(name): Path<String>) -> Response {
    match ASSETS.iter().find(|(known, ..)| *known == name) {
        Some(&(_, kind, content)) => {
            ([(CONTENT_TYPE, kind), (CACHE_CONTROL, "max-age=86400")], content).into_response()
        }
        None => StatusCode::NOT_FOUND.into_response(),
    }
}
