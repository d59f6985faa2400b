//! Makes text from the store safe for terminals. Any writer of a stream chooses its names, fields and values.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Whether a terminal would execute a character, reorder the text around it, or hide it. The joiners U+200C and U+200D
/// are not among these, because emoji and several scripts need them.
pub(crate) fn is_unsafe(c: char) -> bool {
    let is_bidirectional =
        matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{206f}');
    let is_invisible =
        matches!(c, '\u{ad}' | '\u{200b}' | '\u{2028}' | '\u{2029}' | '\u{2060}'..='\u{2064}' | '\u{feff}');
    c.is_control() || is_bidirectional || is_invisible
}

/// The text as one line, with escapes such as `\n` and `\u{1b}`.
pub(crate) fn line(text: &str) -> Cow<'_, str> {
    replace(text, is_unsafe, |escaped, c| escaped.extend(c.escape_default()))
}

/// Like [`line`], but keeps the ends of lines. A name in the text must have passed [`line`], or it could add lines.
pub(crate) fn lines(text: &str) -> Cow<'_, str> {
    replace(text, |c| c != '\n' && is_unsafe(c), |escaped, c| escaped.extend(c.escape_default()))
}

/// Compact JSON with the same value. JSON itself requires escapes only below U+0020.
pub(crate) fn json(text: &str) -> Cow<'_, str> {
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
        let value = serde_json::json!({ "\u{9b}": "a\u{202e}\x1b\\\x7f" });
        let escaped = json(&value.to_string()).into_owned();
        assert_eq!(escaped, r#"{"\u009b":"a\u202e\u001b\\\u007f"}"#);
        assert_eq!(serde_json::from_str::<serde_json::Value>(&escaped).ok(), Some(value));
    }
}
