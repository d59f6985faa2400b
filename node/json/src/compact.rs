//! JSON on one line. It keeps the text of numbers and the order of properties, which a parsed value would not.

use serde_json::value::RawValue;

use crate::invalid::Invalid;

/// Objects and lists within each other. The parsers of the libraries refuse an entry with more than about 128.
pub const DEPTH_MAX: usize = 64;

/// Checks a text, and removes the white space outside of its strings.
pub(crate) fn compact(text: &str) -> Result<Box<RawValue>, Invalid> {
    // First, because `1 2` would otherwise become a number.
    let json: &RawValue = serde_json::from_str(text).map_err(|error| Invalid::new(format!("is not JSON: {error}")))?;
    let (text, mut kept) = (json.get(), String::new());
    let (mut start, mut depth, mut is_in_string, mut is_escaped) = (0, 0, false, false);
    for (position, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b'[' | b'{' if depth == DEPTH_MAX => {
                return Err(Invalid::new(format!("has more than {DEPTH_MAX} objects or lists within each other")));
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            _ if byte.is_ascii_whitespace() => {
                kept.push_str(&text[start..position]);
                start = position + 1;
            }
            _ => {}
        }
    }
    if start == 0 {
        return Ok(json.to_owned());
    }
    kept.push_str(&text[start..]);
    RawValue::from_string(kept).map_err(Invalid::of_json)
}
