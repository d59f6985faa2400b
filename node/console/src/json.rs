//! Shows a value in full, and indents it if it is JSON. It keeps the text of each token, because a parser would round large
//! numbers and drop repeated keys.

use serde::de::IgnoredAny;

use super::text;

/// The bytes of a value that a page shows.
const SHOWN_BYTES_MAX: usize = 64 << 10;
/// Deeper levels are not indented further, so that the text stays within a multiple of the value's size.
const INDENT_MAX: usize = 12;

/// A value as a page shows it.
pub(super) struct Value {
    /// Parts of the text, each with its class in the style sheet. The class of plain text is empty.
    pub(super) parts: Vec<(&'static str, String)>,
    /// The number of bytes that are left out at the end.
    pub(super) omitted: u64,
}

impl Value {
    /// Shows as much of a value as `budget` permits, and subtracts those bytes from it.
    pub(super) fn of(bytes: &[u8], budget: &mut usize) -> Self {
        let shown = bytes.len().min(SHOWN_BYTES_MAX).min(*budget);
        *budget -= shown;
        let is_json = shown == bytes.len()
            && matches!(bytes.trim_ascii_start().first(), Some(b'{' | b'['))
            && serde_json::from_slice::<IgnoredAny>(bytes).is_ok();
        let parts = if is_json { indent(bytes) } else { vec![("", text::lines(bytes, shown))] };
        Self { parts, omitted: (bytes.len() - shown) as u64 }
    }
}

/// `json` must be valid.
fn indent(json: &[u8]) -> Vec<(&'static str, String)> {
    let (mut parts, mut depth, mut rest) = (Vec::new(), 0_usize, json.trim_ascii());
    let line = |depth: usize| format!("\n{}", "  ".repeat(depth.min(INDENT_MAX)));
    while let Some(&first) = rest.first() {
        let (token, after) = rest.split_at(token_length(rest));
        rest = after.trim_ascii_start();
        let decoded = decode_escapes(token);
        let token = decoded.as_deref().unwrap_or(token);
        let token = text::lines(token, token.len());
        parts.push(match (first, rest.first()) {
            (b'{' | b'[', Some(b'}' | b']')) => {
                rest = rest.get(1..).unwrap_or_default().trim_ascii_start();
                ("", if first == b'{' { "{}" } else { "[]" }.to_owned())
            }
            (b'{' | b'[', _) => {
                depth += 1;
                ("", token + &line(depth))
            }
            (b'}' | b']', _) => {
                depth = depth.saturating_sub(1);
                ("", line(depth) + &token)
            }
            (b',', _) => ("", token + &line(depth)),
            (b':', _) => ("", token + " "),
            (b'"', Some(b':')) => ("json-key", token),
            (b'"', _) => ("json-string", token),
            _ => ("json-literal", token),
        });
    }
    parts
}

/// Returns a string token with characters in the place of escapes such as `\u00eb`, unless JSON needs those. Returns `None` if it has
/// none, or half of a surrogate pair.
fn decode_escapes(token: &[u8]) -> Option<Vec<u8>> {
    memchr::memmem::find(token, b"\\u")?;
    serde_json::to_vec(&serde_json::from_slice::<String>(token).ok()?).ok()
}

/// The number of bytes of the first token; at least 1 unless `json` is empty.
fn token_length(json: &[u8]) -> usize {
    let is_delimiter = |byte: &u8| b"{}[],: \t\r\n".contains(byte);
    let end = match json.first() {
        Some(b'"') => {
            let mut is_escaped = false;
            let is_end = |byte: &u8| {
                let is_end = *byte == b'"' && !is_escaped;
                is_escaped = *byte == b'\\' && !is_escaped;
                is_end
            };
            json.iter().skip(1).position(is_end).map(|at| at + 2)
        }
        _ => json.iter().position(is_delimiter).map(|at| at.max(1)),
    };
    end.unwrap_or(json.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(value: &str, mut budget: usize) -> (String, u64) {
        let value = Value::of(value.as_bytes(), &mut budget);
        (value.parts.into_iter().map(|(_, text)| text).collect(), value.omitted)
    }

    #[test]
    fn json_is_indented_and_keeps_its_tokens() {
        let json = r#" {"a":12345678901234567890.10 , "a":[ ],"b\",":[{"c":"}\\"},null]} "#;
        let expected = "{\n  \"a\": 12345678901234567890.10,\n  \"a\": [],\n  \"b\\\",\": [\n    {\n      \"c\": \"}\\\\\"\n    },\n    null\n  ]\n}";
        assert_eq!(shown(json, 1_000), (expected.to_owned(), 0));
    }

    #[test]
    fn escapes_become_characters_unless_those_are_invisible_or_invalid() {
        for (string, expected) in [
            (r#""Zo\u00eb \ud83d\ude00""#, r#""Zoë 😀""#),
            (r#""\u0022\u001b\u202e""#, r#""\"\u001b\u{202e}""#),
            (r#""\\u00eb""#, r#""\\u00eb""#),
            (r#""\ud83d""#, r#""\ud83d""#),
        ] {
            assert_eq!(shown(&format!("[{string}]"), 1_000).0, format!("[\n  {expected}\n]"));
        }
    }

    #[test]
    fn other_values_stay_as_they_are() {
        assert_eq!(shown("{\"a\":", 1_000), ("{\"a\":".to_owned(), 0));
        assert_eq!(shown("[1,2,3]", 4), ("[1,2".to_owned(), 3));
        let deep = "[".repeat(30_000) + &"]".repeat(30_000);
        assert!(shown(&deep, usize::MAX).0.len() <= deep.len() * (2 + 2 * INDENT_MAX));
    }
}
