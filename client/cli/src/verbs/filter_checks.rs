//! Finds a filter that is valid, but probably makes a group skip the entries that the user wants.

use millstream_client::{Client, Entry, FieldCondition, FieldTest, Range};
use millstream_text::escape::bytes_as_text;

use crate::error::CliError;
use crate::output::warn;

const RECENT_ENTRIES: u32 = 1_000;

/// Refuses operators, lists and wildcards. A filter takes them literally, so the group would count all entries as acknowledged.
pub(super) fn check_syntax(filter: &[FieldCondition]) -> Result<(), CliError> {
    filter.iter().find_map(doubt).map_or(Ok(()), |problem| Err(CliError::Usage(problem)))
}

fn doubt(condition: &FieldCondition) -> Option<String> {
    let field = bytes_as_text(&condition.field);
    if let Some(b'!' | b'<' | b'>' | b'~' | b' ') = condition.field.last() {
        return Some(format!(
            "the filter would test a field named `{field}`; write FIELD=VALUE, as there is no !=, <= or >="
        ));
    }
    let FieldTest::Equals(value) = &condition.test else { return None };
    let advice = match &value[..] {
        [b'=', ..] => "write FIELD=VALUE with one equals sign, or use --filter-one-of for this very value",
        [.., b'*'] => "for the start of a value, use --filter-prefix, and for this very value --filter-one-of",
        _ if is_list(value) => "for several values, use --filter-one-of FIELD=A,B",
        _ => return None,
    };
    Some(format!("the filter would require that `{field}` is exactly `{}`; {advice}", bytes_as_text(value)))
}

/// A comma before a space belongs to a text, such as `Washington, DC`.
fn is_list(value: &[u8]) -> bool {
    value.contains(&b'|') || value.windows(2).any(|pair| matches!(pair, [b',', next] if *next != b' '))
}

/// Warns if the stream has entries, and the filter matches none of the newest.
pub(super) async fn check_recent_entries(client: &Client, stream: &str, filter: &[FieldCondition]) {
    if filter.is_empty() {
        return;
    }
    // The policy is set, and its author may have no permission to read entries.
    let Ok(recent) = client.range(Range::of(stream).reverse().page_size(RECENT_ENTRIES)).await else { return };
    let count = recent.entries.len();
    if 0 < count && !recent.entries.iter().any(|entry| filter.iter().all(|condition| meets(entry, condition))) {
        warn(format_args!("the filter matches none of the last {count} entries; the group skips such entries"));
    }
}

fn meets(entry: &Entry, condition: &FieldCondition) -> bool {
    entry.fields.iter().find(|(name, _)| *name == condition.field).is_some_and(|(_, value)| match &condition.test {
        FieldTest::Equals(wanted) => value == wanted,
        FieldTest::OneOf(values) => values.contains(value),
        FieldTest::Prefix(prefix) => value.starts_with(prefix),
        _ => true,
    })
}
