//! A request that changes data, described so that all requests from one line of a program are alike.

use std::collections::BTreeSet;

/// A write, or several that the cluster applies atomically.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Write {
    /// The command and its target without ids, such as "SET seen:*".
    pub(crate) kind: String,
    /// The streams to which it may append.
    pub(crate) appends_to: Vec<String>,
}

impl Write {
    pub(super) fn append(command: &str, stream: &str) -> Self {
        Self { appends_to: vec![stream.to_owned()], ..Self::to_stream(command, stream) }
    }

    /// A change of a stream that adds no entry, such as an acknowledgement.
    pub(super) fn to_stream(command: &str, stream: &str) -> Self {
        Self { kind: format!("{command} {}", stream_pattern(stream)), appends_to: Vec::new() }
    }

    pub(super) fn to_value(command: &str, key: &str) -> Self {
        Self { kind: format!("{command} {}", key_pattern(key)), appends_to: Vec::new() }
    }

    /// A transaction or a batch. `None` if it has no write.
    pub(super) fn atomic(command: &str, writes: Vec<Self>) -> Option<Self> {
        if writes.is_empty() {
            return None;
        }
        let kinds: BTreeSet<_> = writes.iter().map(|write| write.kind.as_str()).collect();
        let kind = format!("{command}({})", Vec::from_iter(kinds).join(", "));
        Some(Self { kind, appends_to: writes.into_iter().flat_map(|write| write.appends_to).collect() })
    }
}

/// `cart:17` becomes `cart:*`.
fn stream_pattern(stream: &str) -> String {
    let parts = stream.split(':').map(|part| if part.starts_with(char::is_numeric) { "*" } else { part });
    parts.collect::<Vec<_>>().join(":")
}

/// `order:17:paid` becomes `order:*:paid`. Without a number, the last part is taken for the id, as in `balance:ada`.
pub(super) fn key_pattern(key: &str) -> String {
    let mut parts: Vec<_> =
        key.split(':').map(|part| if part.contains(char::is_numeric) { "*" } else { part }).collect();
    if !parts.contains(&"*")
        && let [_, .., last] = &mut parts[..]
    {
        *last = "*";
    }
    parts.join(":")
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
}
