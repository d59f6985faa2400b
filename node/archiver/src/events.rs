//! Summarises destructive commands, so that the routine of applications does not hide a mistake.

use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};

use millstream_node_archive::Point;
use millstream_streams::undo::{Damage, Effect, Selection};
use millstream_streams::{Command, Key, ValueType};

const EVENTS_MAX: usize = 100;
const SCRIPT: &str = "script: ";
/// A longer pause in milliseconds ends a series of deletions.
const SERIES_PAUSE_MS: u64 = 10_000;
/// The keys that a worker deletes when it finishes a job.
const ROUTINE_KEYS_MAX: u64 = 8;
/// A [routine](Damage::is_routine) removal is listed from this many elements on.
const NOTABLE_ELEMENTS_MIN: u64 = 100;
/// Each removal of elements needs its own undo, so they form no series. Of one command and key, the newest and the largest are listed.
const REMOVALS_MAX: usize = 4;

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
    /// The most keys of one log entry, and the most elements that one operation has removed from a value that it did not delete.
    widest: u64,
    largest_removal: u64,
    /// The oldest of the last changes of the keys in the first log entry, as a log index.
    changed_at: u64,
    /// The log entries that have deleted only keys that were written after the series began.
    renewed: u64,
    last_ms: u64,
    is_stream: bool,
    /// Values have lost elements, or were overwritten.
    is_removal: bool,
    /// The length of what the names of all keys begin with.
    prefix: usize,
    can_undo: bool,
    /// A merge has followed, so a later command is a new mistake.
    is_ended: bool,
}

impl HistoryEvent {
    pub(crate) fn new(
        at: Point,
        command: String,
        Damage { key, kind, effect, removed, extent, changed_at, .. }: Damage,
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
            widest: 1,
            largest_removal: 0,
            changed_at,
            renewed: 0,
            last_ms: at.unix_ms,
            is_stream,
            is_removal: false,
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

    fn is_small(&self) -> bool {
        self.widest <= ROUTINE_KEYS_MAX && self.largest_removal <= 1
    }

    /// Whether scripts keep deleting the few keys that they have just written, as the workers of a job queue do.
    pub(crate) fn is_routine(&self) -> bool {
        self.command.starts_with(SCRIPT)
            && !self.is_stream
            && self.is_small()
            && self.commands.max(3) <= 2 * self.renewed
    }

    /// Ends this series if a merge into `key` may have undone it.
    pub(crate) fn end_at_merge(&mut self, key: &Key) {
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
        self.widest = self.widest.max(other.widest);
        self.largest_removal = self.largest_removal.max(other.largest_removal);
        self.last_ms = other.last_ms;
    }

    /// Adds an event of the same log entry.
    fn join(&mut self, other: &Self) {
        self.absorb(other);
        (self.widest, self.changed_at) = (self.keys, self.changed_at.min(other.changed_at));
        self.is_removal &= other.is_removal;
    }

    /// Adds this event to those of the same log entry.
    fn add_to_entry(self, events: &mut Vec<Self>) {
        match events.iter_mut().rev().take(EVENTS_MAX).find(|event| event.is_like(&self)) {
            Some(event) => event.join(&self),
            None => events.push(self),
        }
    }

    /// Adds this event to a history, and returns the number of events that were left out for it.
    pub(crate) fn add_to_history(self, events: &mut VecDeque<Self>, is_of_one_key: bool) -> u64 {
        let is_trim = |event: &Self| event.effect == Effect::Trimmed.name();
        // A command that is far larger than the routine ones before it may be the mistake.
        let is_renewed = |series: &Self| series.at.log_index < self.changed_at;
        let continues = |series: &&mut Self| {
            // The undo of a series restores only keys that existed at its start, so it must not take in a large command on newer ones.
            let fits = match (is_renewed(series), series.is_small()) {
                (true, is_small) => is_small && self.is_small(),
                (false, true) => self.is_small() && !series.is_routine(),
                (false, false) => self.widest <= series.widest.saturating_mul(4),
            };
            let is_soon = self.at.unix_ms <= series.last_ms.saturating_add(SERIES_PAUSE_MS)
                || is_renewed(series) && self.command.starts_with(SCRIPT) && self.key == series.key;
            let is_loop = !is_of_one_key
                && fits
                && self.effect == Effect::Deleted.name()
                && !(self.is_flush() || series.is_flush())
                && self.is_stream == series.is_stream
                && (self.key != series.key || !self.is_stream)
                && is_soon
                && series.namespace() <= series.common_prefix(&self)
                && self.namespace() <= series.common_prefix(&self);
            let is_routine = series.is_like(&self) && self.largest <= series.largest.saturating_mul(4);
            !series.is_ended && is_routine && (is_trim(&self) && !self.is_removal && !series.is_removal || is_loop)
        };
        let mut recent = events
            .iter_mut()
            .rev()
            .take_while(|it| !is_trim(&self) || is_trim(it) || it.key != self.key && !it.is_flush());
        if let Some(series) = recent.find(continues) {
            series.renewed += u64::from(is_renewed(series));
            series.absorb(&self);
            series.commands += 1;
            return 0;
        }
        let earlier =
            || events.iter().enumerate().filter(|(_, it)| it.is_removal && it.key == self.key && it.is_like(&self));
        let is_frequent = self.is_removal && REMOVALS_MAX <= earlier().count();
        let smallest = earlier().filter(|_| is_frequent).min_by_key(|(_, it)| it.removed).map(|(position, _)| position);
        events.push_back(self);
        if smallest.and_then(|position| events.remove(position)).is_some() {
            return 1;
        }
        if events.len() <= EVENTS_MAX {
            return 0;
        }
        // The most frequent kind loses its smallest event, so that the routine of one kind hides no mistake of another.
        let kind = |it: &Self| 2 * usize::from(is_trim(it)) + usize::from(it.is_stream);
        let mut counts = [0; 4];
        events.iter().for_each(|event| counts[kind(event)] += 1);
        let weight = |it: &Self| (it.is_flush(), Reverse(counts[kind(it)]), it.largest.max(it.keys));
        let least = events.iter().enumerate().min_by_key(|(_, event)| (!is_of_one_key).then(|| weight(event)));
        least.map(|(position, _)| position).and_then(|position| events.remove(position)).map_or(0, |_| 1)
    }
}

/// Collects the events of one log entry.
pub(crate) struct EntryEvents {
    events: Vec<HistoryEvent>,
    /// Routine removals, which count only as a part of a script or a transaction with other damage.
    minor: Vec<HistoryEvent>,
    /// Otherwise it is a pipeline, whose requests have nothing to do with each other.
    is_atomic: bool,
    is_script: bool,
}

impl EntryEvents {
    pub(crate) fn new(command: &Command) -> Self {
        let (is_atomic, is_script) =
            (!matches!(command, Command::Pipeline(_)), matches!(command, Command::CommitScripts(_)));
        Self { events: Vec::new(), minor: Vec::new(), is_atomic, is_script }
    }

    /// `name` is that of the operation.
    pub(crate) fn add(&mut self, at: Point, name: String, operation: &Command, damage: Damage) {
        let is_minor = damage.is_routine && damage.extent < NOTABLE_ELEMENTS_MIN;
        let mut event = HistoryEvent::new(at, name, damage, true);
        if !event.is_stream && matches!(operation, Command::WriteValues(_)) {
            (event.is_removal, event.largest_removal) = (true, event.removed);
        }
        event.add_to_entry(if is_minor { &mut self.minor } else { &mut self.events });
    }

    /// A script that takes jobs from a queue and deletes their data is one event, because only the undo of both helps.
    pub(crate) fn finish(self) -> Vec<HistoryEvent> {
        let Self { mut events, minor, is_atomic, is_script } = self;
        if is_atomic
            && (!minor.is_empty() && events.iter().any(|it| !it.is_stream) || events.iter().any(|it| it.is_removal))
        {
            let mut values;
            (events, values) = events.into_iter().chain(minor).partition::<Vec<_>, _>(|it| it.is_stream);
            values.sort_by_key(|it| it.effect != Effect::Deleted.name());
            let names: BTreeSet<_> = values.iter().map(|it| it.command.clone()).collect();
            let joined = values.into_iter().reduce(|mut all, other| {
                all.join(&other);
                all
            });
            events.extend(joined.map(|all| HistoryEvent { command: Vec::from_iter(names).join(", "), ..all }));
        }
        events.iter_mut().filter(|_| is_script).for_each(|event| event.command.insert_str(0, SCRIPT));
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(events: &mut VecDeque<HistoryEvent>, key: &str, effect: Effect, removed: u64) -> u64 {
        let damage = Damage::new(key.parse().expect("a key"), ValueType::Stream, effect, removed);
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
