//! The conversion of calls between JSON and protobuf.

use std::sync::LazyLock;

use bytes::Bytes;
use millstream_node_json::{Format, Method, methods};

static METHODS: LazyLock<Vec<(String, Method)>> =
    LazyLock::new(|| methods().expect("descriptors").into_iter().collect());

/// The first line is the end of the path of a call, and the rest its body. That also serves as a response, which has stored entries.
pub(crate) fn calls(input: &[u8]) {
    let Some(end) = memchr::memchr(b'\n', input) else { return };
    let Some((_, method)) = METHODS.iter().find(|(path, _)| path.as_bytes().ends_with(&input[..end])) else { return };
    let body = Bytes::copy_from_slice(&input[end + 1..]);
    for format in [Format::Text, Format::Standard, Format::Protobuf] {
        if let Ok(encoded) = method.request(format, body.clone(), None)
            && format != Format::Protobuf
        {
            let again = method.request(Format::Protobuf, encoded, Some("key"));
            assert!(again.is_ok() || again.is_err_and(|invalid| invalid.field() == "request"), "it is well formed");
        }
    }
    if let Ok(json) = method.response(Format::Text, body) {
        assert!(!json[..json.len() - 1].iter().any(|byte| b"\r\n".contains(byte)), "an event has one line");
    }
}
