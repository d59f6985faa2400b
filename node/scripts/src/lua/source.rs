//! Rewrites the source text of Lua 5.1 where Luau would read it in another way. Every token stays in its line.
//!
//! - The escapes `\x`, `\u` and `\z` stand for their letters, and a literal may contain a zero byte.
//! - Every kind of line end becomes a line feed, also within long strings.
//! - Comments are removed, because some are directives to Luau's compiler.
//! - `#` ignores the metamethod `__len` of a table. In a text that names it, `#x` becomes `__length ^ x`, which binds in the same way.

/// Converts `\r`, `\r\n` and `\n\r` to `\n`.
fn with_line_feeds(mut source: &[u8]) -> Vec<u8> {
    let mut converted = Vec::with_capacity(source.len());
    loop {
        let (byte, rest) = match source {
            [b'\r', b'\n', rest @ ..] | [b'\n', b'\r', rest @ ..] | [b'\r', rest @ ..] => (b'\n', rest),
            [byte, rest @ ..] => (*byte, rest),
            [] => return converted,
        };
        converted.push(byte);
        source = rest;
    }
}

/// The length of the long string, such as `[==[text]==]`, at the start of `source`; `None` if none begins there. The inner `None` is for
/// one without an end.
fn long_string(source: &[u8]) -> Option<Option<usize>> {
    let level = source.strip_prefix(b"[")?.iter().take_while(|byte| **byte == b'=').count();
    let text = source[1 + level..].strip_prefix(b"[")?;
    let end = [b"]", &source[1..=level], b"]"].concat();
    Some(memchr::memmem::find(text, &end).map(|length| length + 2 * end.len()))
}

/// Converts the literal that follows an opening `quote`, and returns the source after it.
fn quoted<'a>(quote: u8, mut source: &'a [u8], converted: &mut Vec<u8>) -> &'a [u8] {
    loop {
        let (text, length): (&[u8], usize) = match source {
            [b'\\', b'x' | b'u' | b'z', ..] => (&source[1..2], 2),
            [b'\\', 0, ..] => (b"\\000", 2),
            [b'\\', _, ..] => (&source[..2], 2),
            [0, ..] => (b"\\000", 1),
            [byte, rest @ ..] if *byte == quote => {
                converted.push(quote);
                return rest;
            }
            [_, ..] => (&source[..1], 1),
            [] => return source,
        };
        converted.extend_from_slice(text);
        source = &source[length..];
    }
}

/// Returns the text for Luau's compiler. Invalid text stays invalid.
pub(super) fn for_luau(source: &[u8]) -> Vec<u8> {
    let names_len = memchr::memmem::find(source, b"__len").is_some();
    let mut converted = Vec::with_capacity(source.len());
    let mut source = &with_line_feeds(source)[..];
    while let Some((&first, rest)) = source.split_first() {
        source = match first {
            b'"' | b'\'' => {
                converted.push(first);
                quoted(first, rest, &mut converted)
            }
            b'-' if rest.starts_with(b"-") => {
                let comment = &rest[1..];
                let length = match long_string(comment) {
                    Some(Some(length)) => length,
                    Some(None) => return [&converted, source].concat(),
                    None => memchr::memchr(b'\n', comment).unwrap_or(comment.len()),
                };
                converted.push(b' ');
                converted.extend(comment[..length].iter().filter(|byte| **byte == b'\n'));
                &comment[length..]
            }
            b'#' if names_len => {
                converted.extend_from_slice(b" __length^");
                rest
            }
            _ => {
                let length = long_string(source).map_or(1, |length| length.unwrap_or(source.len()));
                converted.extend_from_slice(&source[..length]);
                &source[length..]
            }
        };
    }
    converted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_literals_comments_and_line_ends_change() {
        for (source, expected) in [
            (r#"'\x41\\x\u{41}\z ' .. "\"\x""#, r#"'x41\\xu{41}z ' .. "\"x""#),
            ("'a\0' [==[\\x\r\n]]--]==] '--'", "'a\\000' [==[\\x\n]]--]==] '--'"),
            ("--!optimize 2\r\na--[[it's\n]]-b -- c", " \na \n-b  "),
            ("#t[1] .. '#'", "#t[1] .. '#'"),
            ("return#t.__len .. '#'", "return __length^t.__len .. '#'"),
            ("a --[=[ b ]]", "a --[=[ b ]]"),
            ("[[ '\\x", "[[ '\\x"),
            ("'\\", "'\\"),
        ] {
            assert_eq!(String::from_utf8_lossy(&for_luau(source.as_bytes())), expected);
        }
    }
}
