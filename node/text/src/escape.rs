//! Makes text from the store safe to display. Any client that writes to a stream chooses its names, fields and values.

use std::borrow::Cow;
use std::fmt::Write as _;

use base64::Engine;
use serde_json::{Value, json};

/// Whether a character controls a terminal, reorders the text around it, or is invisible. The joiners U+200C and U+200D
/// are not among these, because emoji and several scripts need them.
pub fn is_unsafe(c: char) -> bool {
    let is_bidirectional =
        matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{206f}');
    let is_invisible =
        matches!(c, '\u{ad}' | '\u{200b}' | '\u{2028}' | '\u{2029}' | '\u{2060}'..='\u{2064}' | '\u{feff}');
    c.is_control() || is_bidirectional || is_invisible
}

/// The text as one line, with escapes such as `\n` and `\u{1b}`.
pub fn line(text: &str) -> Cow<'_, str> {
    replace(text, is_unsafe, |escaped, c| escaped.extend(c.escape_default()))
}

/// Like [`line()`], but keeps the ends of lines. A name in the text must have passed [`line()`], or it could add lines.
pub fn lines(text: &str) -> Cow<'_, str> {
    replace(text, |c| c != '\n' && is_unsafe(c), |escaped, c| escaped.extend(c.escape_default()))
}

/// Compact JSON with the same value. JSON itself requires escapes only below U+0020.
pub fn json(text: &str) -> Cow<'_, str> {
    // All these characters are below U+10000, and writing to a string does not fail.
    replace(text, is_unsafe, |escaped, c| _ = write!(escaped, "\\u{:04x}", u32::from(c)))
}

fn replace(text: &str, selects: impl Fn(char) -> bool, escape: impl Fn(&mut String, char)) -> Cow<'_, str> {
    if !text.contains(&selects) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if selects(c) { escape(&mut escaped, c) } else { escaped.push(c) }
    }
    escaped.into()
}

/// A string if the bytes are UTF-8, else `{"$base64": "…"}`.
pub fn bytes_as_json(bytes: &[u8]) -> Value {
    match str::from_utf8(bytes) {
        Ok(text) => text.into(),
        Err(_) => json!({ "$base64": base64::engine::general_purpose::STANDARD.encode(bytes) }),
    }
}

/// Plain text is unchanged. Other text is quoted and escaped, so that a terminal does not interpret control characters.
pub fn bytes_as_text(bytes: &[u8]) -> String {
    let Ok(text) = str::from_utf8(bytes) else { return format!("\"{}\"", bytes.escape_ascii()) };
    let is_plain = |c: char| !c.is_whitespace() && !is_unsafe(c) && c != '"' && c != '\\';
    if !text.is_empty() && text.chars().all(is_plain) { text.to_owned() } else { format!("{text:?}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_characters_that_a_terminal_interprets_are_escaped() {
        for text in ["", "two words", "grün \"a\\b\"", "注文", "👩\u{200d}💻", "שלום"] {
            assert_eq!(line(text), text);
        }
        for (text, expected) in [
            ("\x1b[2J\x07", r"\u{1b}[2J\u{7}"),
            ("a\r\nb\t", r"a\r\nb\t"),
            ("\u{9b}31m\x7f", r"\u{9b}31m\u{7f}"),
            ("a\u{202e}b\u{2066}\u{200f}\u{2028}", r"a\u{202e}b\u{2066}\u{200f}\u{2028}"),
        ] {
            assert_eq!(line(text), expected);
        }
        assert_eq!(lines("a\r\nb"), "a\\r\nb");
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let value = json!({ "\u{9b}": "a\u{202e}\x1b\\\x7f" });
        let escaped = json(&value.to_string()).into_owned();
        assert_eq!(escaped, r#"{"\u009b":"a\u202e\u001b\\\u007f"}"#);
        assert_eq!(serde_json::from_str::<Value>(&escaped).ok(), Some(value));
    }

    #[test]
    fn binary_values_are_preserved_in_text_and_json() {
        for (bytes, text, json) in [
            (&b"tea"[..], "tea", json!("tea")),
            ("grün".as_bytes(), "grün", json!("grün")),
            (b"", "\"\"", json!("")),
            (b"two words", "\"two words\"", json!("two words")),
            (b"\x1b[2J", "\"\\u{1b}[2J\"", json!("\u{1b}[2J")),
            ("a\u{202e}b".as_bytes(), "\"a\\u{202e}b\"", json!("a\u{202e}b")),
            (b"\xff\x00", "\"\\xff\\x00\"", json!({ "$base64": "/wA=" })),
        ] {
            assert_eq!(bytes_as_text(bytes), text);
            assert_eq!(bytes_as_json(bytes), json);
        }
    }
}
