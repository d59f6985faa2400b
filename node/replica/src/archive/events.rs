//! Summarises destructive commands, so that the routine of applications does not hide a mistake.

use std::cmp::Reverse;
use std::collections::VecDeque;

use millstream_node_archive::Point;
use millstream_streams::undo::{Damage, Effect, Selection};
use millstream_streams::{Key, ValueType};

const EVENTS_MAX: usize = 100;
/// A longer pause in milliseconds ends a series of deletions.
const SERIES_PAUSE_MS: u64 = 10_000;

/// A command that has removed data, or a series of similar ones.
#[derive(Debug, Clone)]
pub struct HistoryEvent {
    /// The first command.
    pub at: Point,
    pub command: String,
    pub effect: &'static str,
    /// The first key, and the number of all.
    pub key: Key,
    pub keys: u64,
    /// The number of entries, elements or groups.
    pub removed: u64,
    /// The number of log entries in the series.
    pub commands: u64,
    /// The largest extent of one of them.
    largest: u64,
    last_ms: u64,
    is_stream: bool,
    /// The length of what the names of all keys begin with.
    prefix: usize,
    can_undo: bool,
    /// A merge has followed, so a later command is a new mistake.
    is_ended: bool,
}

impl HistoryEvent {
    pub(super) fn new(
        at: Point,
        command: String,
        Damage { key, kind, effect, removed, extent }: Damage,
        can_undo: bool,
    ) -> Self {
        let (effect, is_stream, prefix) = (effect.name(), kind == ValueType::Stream, key.as_bytes().len());
        Self {
            at,
            command,
            effect,
            key,
            keys: 1,
            removed,
            commands: 1,
            largest: extent,
            last_ms: at.unix_ms,
            is_stream,
            prefix,
            can_undo,
            is_ended: false,
        }
    }

    /// The keys with which an undo at the log index of `at` reverses the event; `None` if only a copy brings the data back.
    pub fn undo(&self) -> Option<Selection> {
        let escaped = |byte: &u8| b"*?[]\\".contains(byte).then_some(b'\\').into_iter().chain([*byte]);
        let pattern = || self.key.as_bytes()[..self.prefix].iter().flat_map(escaped).chain(*b"*").collect::<Vec<_>>();
        self.can_undo.then(|| match self {
            Self { keys: 1, .. } => Selection::Key(self.key.clone()),
            Self { commands: 1, .. } => Selection::Command,
            _ => Selection::Pattern(self.key.db(), pattern()[..].into()),
        })
    }

    fn is_flush(&self) -> bool {
        self.command.contains("flush") && 1 < self.keys
    }

    /// Ends this series if a merge into `key` may have undone it.
    pub(super) fn end_at_merge(&mut self, key: &Key) {
        self.is_ended |= self.key == *key;
    }

    fn common_prefix(&self, other: &Self) -> usize {
        let pairs = self.key.as_bytes()[..self.prefix].iter().zip(&other.key.as_bytes()[..other.prefix]);
        pairs.take_while(|(a, b)| a == b && self.key.db() == other.key.db()).count()
    }

    /// What the keys of a loop have in common at least: the name up to its second colon, such as `bull:mail:`, or else up to the only
    /// colon or the first digit.
    fn namespace(&self) -> usize {
        let name = self.key.as_bytes();
        let words = name.iter().position(u8::is_ascii_digit).unwrap_or(name.len());
        (1..=words).filter(|end| name[end - 1] == b':').take(2).last().unwrap_or(words).max(1)
    }

    fn is_like(&self, other: &Self) -> bool {
        (&self.command, self.effect) == (&other.command, other.effect)
            && (self.key == other.key || self.effect == Effect::Deleted.name())
    }

    fn absorb(&mut self, other: &Self) {
        self.prefix = self.common_prefix(other);
        self.keys += other.keys - u64::from(self.key == other.key);
        self.removed = self.removed.saturating_add(other.removed);
        self.largest = self.largest.max(other.largest);
        self.last_ms = other.last_ms;
    }

    /// Adds this event to those of the same log entry.
    pub(super) fn add_to_entry(self, events: &mut Vec<Self>) {
        match events.iter_mut().rev().take(EVENTS_MAX).find(|event| event.is_like(&self)) {
            Some(event) => event.absorb(&self),
            None => events.push(self),
        }
    }

    /// Adds this event to a history, and returns the number of events that were left out for it.
    pub(super) fn add_to_history(self, events: &mut VecDeque<Self>, is_of_one_key: bool) -> u64 {
        let is_trim = |event: &Self| event.effect == Effect::Trimmed.name();
        // A command that is far larger than the routine ones before it may be the mistake.
        let continues = |series: &&mut Self| {
            let is_loop = !is_of_one_key
                && self.effect == Effect::Deleted.name()
                && !(self.is_flush() || series.is_flush())
                && self.is_stream == series.is_stream
                && (self.key != series.key || !self.is_stream)
                && self.at.unix_ms <= series.last_ms.saturating_add(SERIES_PAUSE_MS)
                && series.namespace() <= series.common_prefix(&self)
                && self.namespace() <= series.common_prefix(&self);
            let is_routine = series.is_like(&self) && self.largest <= series.largest.saturating_mul(4);
            !series.is_ended && is_routine && (is_trim(&self) || is_loop)
        };
        let mut recent = events
            .iter_mut()
            .rev()
            .take_while(|it| !is_trim(&self) || is_trim(it) || it.key != self.key && !it.is_flush());
        if let Some(series) = recent.find(continues) {
            series.absorb(&self);
            series.commands += 1;
            return 0;
        }
        events.push_back(self);
        if events.len() <= EVENTS_MAX {
            return 0;
        }
        // The most frequent kind loses its smallest event, so that the routine of one kind hides no mistake of another.
        let kind = |it: &Self| if is_trim(it) { 2 } else { usize::from(it.is_stream) };
        let mut counts = [0; 3];
        events.iter().for_each(|event| counts[kind(event)] += 1);
        let weight = |it: &Self| (it.is_flush(), Reverse(counts[kind(it)]), it.largest.max(it.keys));
        let least = events.iter().enumerate().min_by_key(|(_, event)| (!is_of_one_key).then(|| weight(event)));
        least.map(|(position, _)| position).and_then(|position| events.remove(position)).map_or(0, |_| 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(events: &mut VecDeque<HistoryEvent>, key: &str, effect: Effect, removed: u64) -> u64 {
        let damage =
            Damage { key: key.parse().expect("a key"), kind: ValueType::Stream, effect, removed, extent: removed };
        HistoryEvent::new(Point { log_index: 1, unix_ms: 0 }, String::new(), damage, true).add_to_history(events, false)
    }

    #[test]
    fn frequent_events_hide_no_event_of_another_kind() {
        for (rare, frequent) in [(Effect::Trimmed, Effect::GroupDeleted), (Effect::GroupDeleted, Effect::Trimmed)] {
            let mut events = VecDeque::new();
            add(&mut events, "orders", rare, 5);
            let omitted: u64 = (0..150).map(|n| add(&mut events, &format!("s{n}"), frequent, 10)).sum();
            assert_eq!((events[0].key.as_bytes(), omitted), (&b"orders"[..], 51));
        }
    }
}
