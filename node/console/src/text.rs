//! Formats numbers, times and the bytes of users as readable text. The templates then escape it for HTML.

use std::fmt::Write;

use millstream_node_admin::words;
use millstream_streams::{EntryId, age_ms};
use millstream_text::time::{self, Zone};

/// A list shows at most this many bytes of a name or value.
const PREVIEW_BYTES: usize = 120;
/// A list shows at most this many fields of an entry.
const PREVIEW_FIELDS: usize = 8;

/// What [`value`] returns for no bytes.
pub(super) const EMPTY: &str = "\"\"";

/// What the progress of a group counts. The state does not record which entries were acknowledged.
pub(super) const PROGRESS: &str = "Entries that the group has acknowledged, given up or skipped, or that were deleted";

/// A number, or a reference to one. Templates pass either.
pub(super) trait Number: askama::PrimitiveType<Value = u64> {}
impl<T: askama::PrimitiveType<Value = u64>> Number for T {}

pub(super) fn number(number: impl Number) -> String {
    words::number(number.get())
}

pub(super) fn counted(count: impl Number, singular: &str, plural: &str) -> String {
    words::counted(count.get(), singular, plural)
}

pub(super) fn duration(ms: impl Number) -> String {
    millstream_text::duration::spaced(ms.get())
}

pub(super) fn date(unix_ms: impl Number) -> String {
    time::format(unix_ms.get(), Zone::Utc)
}

/// Escapes invalid UTF-8, control characters, and invisible characters that reorder or hide text.
fn escape(bytes: &[u8], keeps_lines: bool) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            let is_kept = keeps_lines && matches!(c, '\n' | '\t');
            if millstream_text::escape::is_unsafe(c) && !is_kept {
                text.extend(c.escape_default());
            } else {
                text.push(c);
            }
        }
        for byte in chunk.invalid() {
            // Writing to a string does not fail.
            _ = write!(text, "\\x{byte:02x}");
        }
    }
    text
}

/// The first bytes, without a part of a character at the end.
fn head(bytes: &[u8], max: usize) -> &[u8] {
    let is_start = |at: &usize| bytes.get(*at).is_none_or(|byte| byte & 0xc0 != 0x80);
    bytes.get(..(max.saturating_sub(3)..=max).rfind(is_start).unwrap_or(max)).unwrap_or(bytes)
}

/// A name of a key, group or consumer. An empty one needs some text, because it may be a link.
pub(super) fn name(name: &impl AsRef<str>) -> String {
    match name.as_ref() {
        text if text.trim().is_empty() => format!("{text:?}"),
        text => escape(text.as_bytes(), false),
    }
}

/// A whole name or value of a field, on one line. An empty one needs some text, because it could not be seen.
pub(super) fn value(bytes: &[u8]) -> String {
    if bytes.is_empty() { EMPTY.to_owned() } else { escape(bytes, false) }
}

/// One line with at most `max` bytes of a value.
pub(super) fn line(bytes: &[u8], max: usize) -> String {
    let shown = head(bytes, max);
    escape(shown, false) + if shown.len() < bytes.len() { "…" } else { "" }
}

/// At most `max` bytes of a value, with its line ends.
pub(super) fn lines(bytes: &[u8], max: usize) -> String {
    escape(head(bytes, max), true)
}

/// The beginning of the fields of an entry, for a list.
pub(super) struct Preview {
    pub(super) fields: Vec<(String, String)>,
    /// The number of further fields.
    pub(super) more: usize,
}

impl Preview {
    pub(super) fn of<'a>(mut fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Self {
        let shown = fields.by_ref().take(PREVIEW_FIELDS);
        let shown = shown.map(|(name, value)| (line(name, PREVIEW_BYTES), line(value, PREVIEW_BYTES))).collect();
        Self { fields: shown, more: fields.count() }
    }
}

/// Formats a size in bytes: `512 B`, `1.5 MiB`.
pub(super) fn size(bytes: impl Number) -> String {
    millstream_text::size::format(bytes.get())
}

/// The time in an id; empty if the id is no time.
pub(super) fn date_of(id: &EntryId, now_ms: impl Number) -> String {
    age_ms(*id, now_ms.get()).map(|_| date(id.ms)).unwrap_or_default()
}

/// How long ago something happened, without the milliseconds that would change with every update.
pub(super) fn ago(ms: impl Number) -> String {
    if ms.get() < 1_000 { "just now".to_owned() } else { format!("{} ago", duration(ms)) }
}

/// When a scheduled entry is due. It stays beyond that time while its stream has no room.
pub(super) fn due(due_ms: impl Number, now_ms: impl Number) -> String {
    match due_ms.get().checked_sub(now_ms.get()) {
        Some(left_ms) => format!("in {}", duration(left_ms)),
        None => format!("overdue by {}", duration(now_ms.get() - due_ms.get())),
    }
}

/// How long ago the time in an id was; empty if the id is no time.
pub(super) fn age_of(id: &EntryId, now_ms: impl Number) -> String {
    age_ms(*id, now_ms.get()).map(ago).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_and_invalid_bytes_are_shown() {
        assert_eq!(line(b"a\n\x1b[31m\xff", 100), "a\\n\\u{1b}[31m\\xff");
        assert_eq!(lines("a\n\u{202e}b\r".as_bytes(), 100), "a\n\\u{202e}b\\r");
        assert_eq!([line("Zoë!".as_bytes(), 3), line("Zoë!".as_bytes(), 4), line(b"Zoe", 3)], ["Zo…", "Zoë…", "Zoe"]);
        assert_eq!(name(&"a\u{ad}\u{2060}b"), "a\\u{ad}\\u{2060}b");
        assert_eq!([name(&""), name(&" "), name(&"<b>")], ["\"\"", "\" \"", "<b>"]);
        assert_eq!([0_u64, 1_023, 1_536, 5 << 30].map(size), ["0 B", "1023 B", "1.5 KiB", "5.0 GiB"]);
    }
}
