//! A request that changes data, described so that all requests from one line of a program are alike.

use std::collections::BTreeSet;

/// A write, or several that the cluster applies atomically.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Write {
    /// The command and its target without ids, such as "SET seen:*".
    pub(crate) kind: String,
    /// The streams to which it may append.
    pub(crate) appends_to: Vec<String>,
    /// Whether it finishes entries: it acknowledges or deletes them.
    pub(crate) acknowledges: bool,
}

impl Write {
    pub(super) fn append(command: &str, stream: &str) -> Self {
        Self { appends_to: vec![stream.to_owned()], acknowledges: false, ..Self::to_stream(command, stream) }
    }

    /// A change of a stream that adds no entry, such as an acknowledgement.
    pub(super) fn to_stream(command: &str, stream: &str) -> Self {
        Self { kind: format!("{command} {}", stream_pattern(stream)), appends_to: Vec::new(), acknowledges: true }
    }

    pub(super) fn to_value(command: &str, key: &str) -> Self {
        Self { kind: format!("{command} {}", key_pattern(key)), appends_to: Vec::new(), acknowledges: false }
    }

    /// A transaction or a batch. `None` if it has no write.
    pub(super) fn atomic(command: &str, writes: Vec<Self>) -> Option<Self> {
        if writes.is_empty() {
            return None;
        }
        let kinds: BTreeSet<_> = writes.iter().map(|write| write.kind.as_str()).collect();
        let kind = format!("{command}({})", Vec::from_iter(kinds).join(", "));
        let acknowledges = writes.iter().any(|write| write.acknowledges);
        Some(Self { kind, acknowledges, appends_to: writes.into_iter().flat_map(|write| write.appends_to).collect() })
    }
}

/// `cart:17` becomes `cart:*`, and `sensor-001` becomes `sensor-*`. `stage-1` and `stage-2` are probably written by different lines.
fn stream_pattern(stream: &str) -> String {
    let is_id = |word: &str| is_hex_id(word) || (1 < word.len() && word.starts_with(char::is_numeric));
    let pattern = |part: &str| {
        if part.starts_with(char::is_numeric) {
            return "*".to_owned();
        }
        without_id(part, is_id).unwrap_or_else(|| part.to_owned())
    };
    stream.split(':').map(pattern).collect::<Vec<_>>().join(":")
}

/// `order:17:paid` becomes `order:*:paid`, and `seen-17` becomes `seen-*`. Without a number, the last part is taken for the id, as in
/// `balance:ada`.
pub(super) fn key_pattern(key: &str) -> String {
    let name = key.trim_end_matches(char::is_numeric);
    if name != key && name.chars().all(char::is_alphabetic) {
        return format!("{name}*");
    }
    let is_id = |word: &str| is_hex_id(word) || word.contains(char::is_numeric);
    let parts = key.split(':').map(|part| without_id(part, is_id).unwrap_or_else(|| part.to_owned()));
    let pattern = parts.collect::<Vec<_>>().join(":");
    match key.rsplit_once(':') {
        Some((name, _)) if pattern == key => format!("{name}:*"),
        _ => pattern,
    }
}

/// Keeps the words before the first id. `None` if there is no id. Letters within the id's word are left out, as they may be random.
fn without_id(part: &str, is_id: impl Fn(&str) -> bool) -> Option<String> {
    let is_separator = |it: char| !it.is_alphanumeric();
    let mut name = String::new();
    for word in part.split_inclusive(is_separator) {
        if is_id(word.trim_end_matches(is_separator)) {
            return Some(name + "*");
        }
        name += word;
    }
    None
}

/// The first group of a UUID may consist of letters alone.
fn is_hex_id(word: &str) -> bool {
    8 <= word.len() && word.chars().all(|it| it.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_left_out_of_names() {
        let keys = ["counter", "seen:1700-0", "order:17:paid", "balance:ada"].map(key_pattern);
        assert_eq!(keys, ["counter", "seen:*", "order:*:paid", "balance:*"]);
        assert_eq!(["shop:orders-v2", "cart:17"].map(stream_pattern), ["shop:orders-v2", "cart:*"]);
    }

    #[test]
    fn the_name_before_an_id_is_kept() {
        let keys = ["seen-17", "invoice-17", "seen17", "shop:seen_a3f9:at", "seen:abcdefab-12cd", "é–1"];
        assert_eq!(keys.map(key_pattern), ["seen-*", "invoice-*", "seen*", "shop:seen_*:at", "seen:*", "é–*"]);
        let streams = ["sensor-001", "sensor-100", "cart:a3f9c2d1-77", "stage-2"];
        assert_eq!(streams.map(stream_pattern), ["sensor-*", "sensor-*", "cart:*", "stage-2"]);
    }
}
