//! The retention and the capacity of a stream as text.

use millstream_streams::{Capacity, CapacityLimit, References, Retention};

use super::position::exact_duration;
use super::text;

/// The text with the largest unit that is read as exactly this size.
pub(super) fn exact_size(bytes: u64) -> String {
    for (unit, unit_bytes) in [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)] {
        if 0 < bytes && bytes.is_multiple_of(unit_bytes) {
            return format!("{}{unit}", bytes / unit_bytes);
        }
    }
    format!("{bytes}B")
}

pub(super) fn describe(retention: &Retention) -> String {
    let limits = [
        retention.max_length.map(|length| format!("at most {}", text::counted(length, "entry", "entries"))),
        retention.max_age_ms.map(|ms| format!("at most {} old", exact_duration(ms))),
        retention.max_bytes.map(|bytes| format!("at most {}", text::size(bytes))),
        retention.min_id.map(|id| format!("nothing before {id}")),
    ];
    let limits: Vec<_> = limits.into_iter().flatten().collect();
    if limits.is_empty() {
        return "No retention: entries stay until they are trimmed.".to_owned();
    }
    let unprocessed = match retention.references {
        References::Acked | References::Spare => "Unread and pending entries stay",
        References::Keep => "Beyond that, unread entries are lost, and pending ones stay pending",
        References::Delete => "Beyond that, unread and pending entries are lost",
    };
    format!("Retention: {}. {unprocessed}.", limits.join(", "))
}

pub(super) fn describe_capacity(capacity: Capacity) -> String {
    let describe = |(limit, max): (CapacityLimit, Option<u64>)| match (limit, limit.unit()) {
        (CapacityLimit::Bytes, _) => max.map(text::size),
        (_, (singular, plural)) => max.map(|count| text::counted(count, singular, plural)),
    };
    let limits: Vec<_> = capacity.limits().filter_map(describe).collect();
    format!("Capacity: appends are refused at {}.", limits.join(" or "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_survives_its_form() {
        assert_eq!([0, 1_000, 1_536 << 10, 1 << 30].map(exact_size), ["0B", "1000B", "1536KiB", "1GiB"]);
        for bytes in [0, 1_000, 3 << 20, u64::MAX] {
            assert_eq!(millstream_text::size::parse(&exact_size(bytes)).ok(), Some(bytes));
        }
    }
}
