//! Lets a short input stand for a very long or deeply nested one, which mutations of single bytes would hardly ever build.

use memchr::memmem;

/// Twice the longest script.
const BYTES_MAX: usize = 2 << 20;

/// Replaces each `<<COUNT*TEXT>>` with that many copies of the text. The text may contain further repetitions.
pub(crate) fn expand(input: &[u8]) -> Vec<u8> {
    let mut expanded = input.to_vec();
    // The last start is that of an innermost repetition.
    for start in memmem::rfind_iter(input, b"<<") {
        if let Some((count, text, length)) = repetition(&expanded[start..]) {
            let room = BYTES_MAX.saturating_sub(expanded.len());
            let copies = text.repeat(count.min(room / text.len().max(1)));
            expanded.splice(start..start + length, copies);
        }
    }
    expanded
}

/// Returns the count, the text and the length of the repetition at the start of `input`.
fn repetition(input: &[u8]) -> Option<(usize, &[u8], usize)> {
    let star = 2 + input[2..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let count = str::from_utf8(&input[2..star]).ok()?.parse().ok()?;
    let rest = input[star..].strip_prefix(b"*")?;
    let text = &rest[..memmem::find(rest, b">>")?];
    Some((count, text, star + 1 + text.len() + 2))
}
