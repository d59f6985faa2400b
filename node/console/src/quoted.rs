//! Any bytes as the text of an input, and back.
//!
//! Most names stand for themselves, also if they contain backslashes. One that could not be seen exactly is written in double quotes,
//! with the escapes that the pages show: `"account "`, `"\xff\n"`, `""`. So a form can refuse a stray space without refusing any name.

use millstream_text::escape::is_unsafe;

use super::text;

/// What an input shows for these bytes. [`parse`] returns them unchanged.
pub(super) fn show(bytes: &[u8]) -> String {
    if let Some(text) = plain(bytes) {
        return text.to_owned();
    }
    let mut escaped = Vec::with_capacity(bytes.len());
    for &byte in bytes {
        if matches!(byte, b'"' | b'\\') {
            escaped.push(b'\\');
        }
        escaped.push(byte);
    }
    format!("\"{}\"", text::line(&escaped, escaped.len()))
}

/// The error continues a sentence that begins with the name of the input.
pub(super) fn parse(text: &str) -> Result<Vec<u8>, &'static str> {
    // Around a text that needs none, quotes are part of the value, as in a string of JSON.
    if let Some(bytes) = unquote(text).filter(|bytes| plain(bytes).is_none()) {
        return Ok(bytes);
    }
    match flaw(text) {
        Some(flaw) => Err(flaw),
        None => Ok(text.as_bytes().to_vec()),
    }
}

/// What a user would overlook in this text.
fn flaw(text: &str) -> Option<&'static str> {
    if text.starts_with(char::is_whitespace) {
        Some("begins with a space. Remove it, or put the text in double quotes if you mean it")
    } else if text.ends_with(char::is_whitespace) {
        Some("ends with a space. Remove it, or put the text in double quotes if you mean it")
    } else if text.contains(is_unsafe) {
        Some("contains an invisible character. Type it again, or put the text in double quotes if you mean it")
    } else {
        None
    }
}

/// The bytes as text, if they need no quotes.
fn plain(bytes: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(bytes).ok()?;
    (!text.is_empty() && !text.starts_with('"') && flaw(text).is_none()).then_some(text)
}

fn unquote(text: &str) -> Option<Vec<u8>> {
    let mut rest = text.strip_prefix('"')?.strip_suffix('"')?;
    let mut bytes = Vec::new();
    while let Some((before, escape)) = rest.split_once('\\') {
        bytes.extend(before.bytes());
        let (letter, after) = escape.split_at_checked(1)?;
        rest = after;
        match letter {
            "\"" | "\\" => bytes.extend(letter.bytes()),
            "n" => bytes.push(b'\n'),
            "r" => bytes.push(b'\r'),
            "t" => bytes.push(b'\t'),
            "x" => {
                let (digits, after) = rest.split_at_checked(2)?;
                bytes.push(u8::from_str_radix(digits, 16).ok()?);
                rest = after;
            }
            "u" => {
                let (digits, after) = rest.strip_prefix('{')?.split_once('}')?;
                let character = char::from_u32(u32::from_str_radix(digits, 16).ok()?)?;
                bytes.extend(character.to_string().bytes());
                rest = after;
            }
            _ => return None,
        }
    }
    bytes.extend(rest.bytes());
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_bytes_survive_their_form() {
        let parts: [&[u8]; 12] = [
            b"",
            b" ",
            b"\"",
            b"\\",
            b"n",
            b"\n",
            b"\r",
            b"\xff",
            b"\x1b",
            b"x41",
            "ë".as_bytes(),
            "\u{200b}".as_bytes(),
        ];
        for first in parts {
            for second in parts {
                for third in parts {
                    let bytes = [first, second, third].concat();
                    let shown = show(&bytes);
                    assert_eq!(flaw(&shown), None, "{shown}");
                    assert_eq!(parse(&shown), Ok(bytes), "{shown}");
                }
            }
        }
    }

    #[test]
    fn quotes_count_only_where_they_are_needed() {
        for text in ["a b", r"App\names", r#""eu""#, r#""\q ""#, "\""] {
            assert_eq!(parse(text).as_deref(), Ok(text.as_bytes()));
        }
        assert_eq!([show(b"a b"), show(b"a "), show(b"\xff\n")], ["a b", r#""a ""#, r#""\xff\n""#]);
        for text in ["a ", " a", "a\u{a0}", "a\u{200b}b", "\"a \" "] {
            assert!(parse(text).is_err(), "{text:?}");
        }
    }
}
