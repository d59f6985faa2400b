//! Writes audit records to the log of the program, and keeps them for the archive.
//!
//! Applications delete and trim all the time, and such a command looks like the mistake of an operator. So records are limited
//! for each *class*: the same user, machine, protocol, command and type of key, and the same number of digits in what was
//! removed. A command that is unusual in one of these respects is recorded, however busy the applications are. The commands
//! beyond the limit are counted in records without a key.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use lru::LruCache;
use millstream_node_access::Origin;
use millstream_node_archive::Point;
use millstream_node_world::AUDIT_TARGET;
use millstream_streams::{Key, ValueType};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

const PERIOD: Duration = Duration::from_secs(600);
/// Records of one class in a period: of deletions and trims, and of administrative commands.
const ROUTINE_MAX: u64 = 10;
const ADMINISTRATIVE_MAX: u64 = 1_000;
/// The time between two records that count the omitted actions of one class.
const COUNT_INTERVAL: Duration = Duration::from_secs(60);
const CLASSES_MAX: usize = 16_384;
/// Records that wait for the archive. Older ones remain only in the log of the program.
const WAITING_MAX: usize = 10_000;
/// Longer keys and details are cut.
const TEXT_CHARS_MAX: usize = 512;

/// What a client has done. It contains no payload and no secret.
#[derive(Debug, Clone, Default)]
pub struct Action {
    /// The name of the Redis command, or of the permission.
    pub(crate) command: &'static str,
    pub(crate) key: Option<Key>,
    /// The names of groups, users or settings.
    pub(crate) detail: String,
    /// For a deletion or a trim: the number of entries or elements. `None` for an administrative command.
    pub(crate) removed: Option<u64>,
    pub(crate) kind: Option<ValueType>,
    /// Set if the whole key is lost.
    pub(crate) loss: Option<Loss>,
    /// The number of keys, if there are several. `key` is then the first, and `removed` is the sum.
    pub(crate) keys: Option<u64>,
}

impl Action {
    /// The number of actions that were joined with this one.
    fn further_keys(&self) -> u64 {
        self.loss.and(self.keys).map_or(0, |keys| keys.saturating_sub(1))
    }
}

/// How a command destroys a whole key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    Deleted,
    /// A string replaces a stream, unless the reply says that a condition has failed.
    Set,
    /// A set or sorted set replaces a stream. An empty one deletes it.
    Stored,
}

/// Whether an action has had its effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// With the index of its log entry, if it has one.
    Done(Option<u64>),
    Unknown,
}

/// A line of an object in the archive. The message `AuditRecord` of the gRPC API describes the fields.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Record {
    pub unix_ms: u64,
    pub user: String,
    pub address: String,
    pub protocol: String,
    pub command: String,
    pub key: Option<String>,
    pub db: Option<u8>,
    pub detail: String,
    pub removed: Option<u64>,
    pub log_index: Option<u64>,
    pub outcome: String,
    /// The actions that have no record of their own: those on the further keys of this command, or others of the same class.
    pub omitted: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
}

impl Record {
    /// The key, unless its name may have been cut or is not UTF-8.
    pub fn exact_key(&self) -> Option<Key> {
        let name = self.key.as_ref()?;
        let is_exact = name.chars().count() < TEXT_CHARS_MAX && !name.contains(char::REPLACEMENT_CHARACTER);
        Key::from_bytes(self.db?, name.as_bytes()).ok().filter(|_| is_exact)
    }

    /// The fields that all actions of a class share.
    fn of_class(user: &str, origin: Origin, command: &str) -> Self {
        Self {
            user: user.to_owned(),
            address: origin.address.map(|address| address.ip().to_string()).unwrap_or_default(),
            protocol: origin.protocol.to_owned(),
            command: command.to_owned(),
            outcome: "done".to_owned(),
            ..Self::default()
        }
    }

    /// One unknown effect makes the outcome of the whole record unknown.
    fn add_effect(&mut self, effect: Effect, removed: Option<u64>) {
        self.removed = removed.map(|removed| removed.saturating_add(self.removed.unwrap_or(0)));
        if effect == Effect::Unknown {
            "unknown".clone_into(&mut self.outcome);
        }
    }
}

struct Class {
    period_end: Instant,
    /// The number of actions in the period.
    actions: u64,
    /// Counts the actions that were left out. It is written at `next_count`.
    omitted: Option<Box<Record>>,
    next_count: Instant,
}

pub(crate) struct AuditLog {
    /// By the hash of a class.
    classes: Mutex<LruCache<u64, Class>>,
    /// Each record with its log index, or else with that of its time. `None` without an archive.
    waiting: Option<Mutex<VecDeque<(u64, Record)>>>,
}

/// A name as a record has it.
pub fn text(name: &[u8]) -> String {
    String::from_utf8_lossy(name).chars().take(TEXT_CHARS_MAX).collect()
}

impl AuditLog {
    pub(crate) fn new(has_archive: bool) -> Self {
        Self { classes: Mutex::new(LruCache::unbounded()), waiting: has_archive.then(Mutex::default) }
    }

    /// Records an action, or only counts it if its class has had too many.
    pub(crate) fn add(&self, user: &str, origin: Origin, action: Action, effect: Effect, now: impl Fn() -> Point) {
        if !self.admit(user, origin, &action, effect) {
            return;
        }
        let mut record = Record {
            address: origin.address.map(|address| address.to_string()).unwrap_or_default(),
            key: action.key.as_ref().map(|key| text(key.as_bytes())),
            db: action.key.as_ref().map(Key::db),
            detail: text(action.detail.as_bytes()),
            log_index: if let Effect::Done(index) = effect { index } else { None },
            omitted: action.further_keys(),
            keys: action.keys,
            ..Record::of_class(user, origin, action.command)
        };
        record.add_effect(effect, action.removed);
        self.write(record, now());
        if let Some(count) = self.evict() {
            self.write(*count, now());
        }
    }

    fn write(&self, record: Record, now: Point) {
        let Record { user, address, protocol, command, key, db, detail, removed, keys, log_index, outcome, .. } =
            &record;
        let (detail, omitted) = (Some(detail).filter(|it| !it.is_empty()), Some(record.omitted).filter(|it| 0 < *it));
        tracing::info!(target: AUDIT_TARGET, user, address, protocol, command, key, db, detail, removed, keys, log_index, outcome, omitted, "audit");
        if let Some(waiting) = &self.waiting {
            let mut waiting = waiting.lock();
            if waiting.len() == WAITING_MAX {
                waiting.pop_front();
            }
            waiting.push_back((log_index.unwrap_or(now.log_index), Record { unix_ms: now.unix_ms, ..record }));
        }
    }

    /// Returns false if an action is only counted.
    fn admit(&self, user: &str, origin: Origin, action: &Action, effect: Effect) -> bool {
        let mut class = DefaultHasher::new();
        (user, origin.protocol, origin.address.map(|address| address.ip())).hash(&mut class);
        let digits = [action.removed, action.keys].map(|number| number.map(u64::checked_ilog10));
        (action.command, action.kind.map(ValueType::name), digits).hash(&mut class);
        let limit = if action.removed.is_some() { ROUTINE_MAX } else { ADMINISTRATIVE_MAX };
        let now = Instant::now();
        let mut classes = self.classes.lock();
        let new = || Class { period_end: now, actions: 0, omitted: None, next_count: now };
        let class = classes.get_or_insert_mut(class.finish(), new);
        if class.period_end <= now {
            (class.period_end, class.actions) = (now + PERIOD, 0);
        }
        class.actions += 1;
        if limit < class.actions {
            let count = class.omitted.get_or_insert_with(|| Record::of_class(user, origin, action.command).into());
            count.omitted += 1 + action.further_keys();
            count.add_effect(effect, action.removed);
        }
        class.actions <= limit
    }

    /// Removes the least recently used class if there are too many, and returns its count.
    fn evict(&self) -> Option<Box<Record>> {
        let mut classes = self.classes.lock();
        if CLASSES_MAX < classes.len() { classes.pop_lru()?.1.omitted } else { None }
    }

    /// Writes the counts of omitted actions that are due, or all of them if the node stops.
    pub(crate) fn write_counts(&self, is_stopping: bool, now: impl Fn() -> Point) {
        let instant = Instant::now();
        let take = |(_, class): (_, &mut Class)| {
            let count = class.omitted.take_if(|_| is_stopping || class.next_count <= instant)?;
            class.next_count = instant + COUNT_INTERVAL;
            Some(*count)
        };
        let counts: Vec<_> = self.classes.lock().iter_mut().filter_map(take).collect();
        counts.into_iter().for_each(|count| self.write(count, now()));
    }

    /// The records that the archive lacks, each with a log index.
    pub(crate) fn take(&self) -> Vec<(u64, Record)> {
        self.waiting.iter().flat_map(|waiting| std::mem::take(&mut *waiting.lock())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Point = Point { log_index: 1, unix_ms: 0 };

    fn trim(log: &AuditLog, user: &str, removed: u64) {
        let action = Action { command: "xtrim", removed: Some(removed), ..Action::default() };
        log.add(user, Origin::default(), action, Effect::Done(Some(1)), || NOW);
    }

    /// `removed` and `omitted` of the new records.
    fn written(log: &AuditLog, is_stopping: bool) -> Vec<(u64, u64)> {
        log.write_counts(is_stopping, || NOW);
        log.take().iter().map(|(_, record)| (record.removed.unwrap_or(0), record.omitted)).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn routine_trims_are_counted_and_hide_no_unusual_one() {
        let log = AuditLog::new(true);
        (0..5_000).for_each(|n| trim(&log, "app", 100 + n % 2 * 200));
        assert_eq!(log.take().len(), 10);
        trim(&log, "app", 2_000_000);
        trim(&log, "operator", 100);
        assert_eq!(written(&log, false), [(2_000_000, 0), (100, 0), (998_000, 4_990)]);
        tokio::time::advance(PERIOD).await;
        trim(&log, "app", 100);
        assert_eq!(written(&log, false), [(100, 0)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_further_count_is_written_after_a_minute_at_a_stop_or_when_its_class_is_evicted() {
        let log = AuditLog::new(true);
        (0..11).for_each(|_| trim(&log, "app", 1));
        assert_eq!(written(&log, false).last(), Some(&(1, 1)));
        trim(&log, "app", 2);
        assert!(written(&log, false).is_empty());
        tokio::time::advance(COUNT_INTERVAL).await;
        assert_eq!(written(&log, false), [(2, 1)]);
        trim(&log, "app", 3);
        assert_eq!(written(&log, true), [(3, 1)]);
        trim(&log, "app", 4);
        (0..CLASSES_MAX).for_each(|n| trim(&log, &n.to_string(), 1));
        assert_eq!(written(&log, false).last(), Some(&(4, 1)));
    }

    #[test]
    fn the_format_of_a_record_is_frozen() {
        let of_0_4 = r#"{"unix_ms":1,"user":"u","address":"a","protocol":"redis","command":"del","key":"k","db":0,"detail":"","removed":2,"log_index":3,"outcome":"done","omitted":11}"#;
        for line in [of_0_4.to_owned(), of_0_4.replace('}', r#","keys":12}"#)] {
            let record: Record = serde_json::from_str(&line).expect("a record");
            assert_eq!(serde_json::to_string(&record).expect("JSON"), line);
        }
    }
}
