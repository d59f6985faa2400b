//! Writes audit records to the log of the program, and keeps them for the archive.
//!
//! Applications delete and trim all the time, and such a command looks like the mistake of an operator. So records are limited
//! for each *class*: the same user, machine, protocol, command and type of key, and the same number of digits in what was
//! removed. A command that is unusual in one of these respects is recorded, however busy the applications are.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use lru::LruCache;
use millstream_node_access::Origin;
use millstream_node_world::AUDIT_TARGET;
use millstream_streams::{Key, ValueType};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

const PERIOD: Duration = Duration::from_secs(600);
/// Records of one class in a period: of deletions and trims, and of administrative commands.
const ROUTINE_MAX: u64 = 10;
const ADMINISTRATIVE_MAX: u64 = 1_000;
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
}

/// Whether an action has had its effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// With the index of its log entry, if it has one.
    Done(Option<u64>),
    Unknown,
}

/// A line of an object in the archive.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Record {
    unix_ms: u64,
    pub user: String,
    pub address: String,
    protocol: String,
    pub(crate) command: String,
    pub(crate) key: Option<String>,
    pub(crate) db: Option<u8>,
    detail: String,
    pub(crate) removed: Option<u64>,
    pub(crate) log_index: Option<u64>,
    outcome: String,
    /// The records of the same class that were left out since the previous one.
    omitted: u64,
}

pub(crate) struct AuditLog {
    /// By the hash of a class: when its period began, and its actions since then.
    classes: Mutex<LruCache<u64, (Instant, u64)>>,
    /// `None` without an archive.
    waiting: Option<Mutex<VecDeque<Record>>>,
}

/// A name as a record has it.
pub(crate) fn text(name: &[u8]) -> String {
    String::from_utf8_lossy(name).chars().take(TEXT_CHARS_MAX).collect()
}

impl AuditLog {
    pub(crate) fn new(has_archive: bool) -> Self {
        Self { classes: Mutex::new(LruCache::unbounded()), waiting: has_archive.then(Mutex::default) }
    }

    /// Records an action, unless its class has had too many.
    pub(crate) fn add(
        &self,
        user: &str,
        origin: Origin,
        action: Action,
        effect: Effect,
        unix_ms: impl FnOnce() -> u64,
    ) {
        let Some(omitted) = self.admit(user, origin, &action) else { return };
        let record = Record {
            unix_ms: unix_ms(),
            user: user.to_owned(),
            address: origin.address.map(|address| address.to_string()).unwrap_or_default(),
            protocol: origin.protocol.to_owned(),
            command: action.command.to_owned(),
            key: action.key.as_ref().map(|key| text(key.as_bytes())),
            db: action.key.as_ref().map(Key::db),
            detail: text(action.detail.as_bytes()),
            removed: action.removed,
            log_index: if let Effect::Done(index) = effect { index } else { None },
            outcome: if effect == Effect::Unknown { "unknown" } else { "done" }.to_owned(),
            omitted,
        };
        let Record { address, protocol, command, key, db, detail, removed, log_index, outcome, .. } = &record;
        let (detail, omitted) = (Some(detail).filter(|it| !it.is_empty()), Some(omitted).filter(|it| 0 < *it));
        tracing::info!(target: AUDIT_TARGET, user, address, protocol, command, key, db, detail, removed, log_index, outcome, omitted, "audit");
        if let Some(waiting) = &self.waiting {
            let mut waiting = waiting.lock();
            if waiting.len() == WAITING_MAX {
                waiting.pop_front();
            }
            waiting.push_back(record);
        }
    }

    /// Returns `None` if an action is left out, and otherwise the number of those that were left out before it.
    fn admit(&self, user: &str, origin: Origin, action: &Action) -> Option<u64> {
        let mut class = DefaultHasher::new();
        (user, origin.protocol, origin.address.map(|address| address.ip())).hash(&mut class);
        (action.command, action.kind.map(ValueType::name), action.removed.map(u64::checked_ilog10)).hash(&mut class);
        let limit = if action.removed.is_some() { ROUTINE_MAX } else { ADMINISTRATIVE_MAX };
        let now = Instant::now();
        let mut classes = self.classes.lock();
        if CLASSES_MAX < classes.len() {
            classes.pop_lru();
        }
        let (began, count) = classes.get_or_insert_mut(class.finish(), || (now, 0));
        let mut omitted = 0;
        if *began + PERIOD <= now {
            omitted = std::mem::take(count).saturating_sub(limit);
            *began = now;
        }
        *count += 1;
        (*count <= limit).then_some(omitted)
    }

    /// The records that the archive lacks.
    pub(crate) fn take(&self) -> Vec<Record> {
        self.waiting.iter().flat_map(|waiting| std::mem::take(&mut *waiting.lock())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn routine_trims_are_counted_and_hide_no_unusual_one() {
        let log = AuditLog::new(true);
        let trim = |user, removed| {
            let action = Action { command: "xtrim", removed: Some(removed), ..Action::default() };
            log.add(user, Origin::default(), action, Effect::Done(Some(1)), || 0);
        };
        (0..5_000).for_each(|n| trim("app", 100 + n % 50));
        assert_eq!(log.take().len(), 10);
        trim("app", 2_000_000);
        trim("operator", 100);
        tokio::time::advance(PERIOD).await;
        trim("app", 100);
        let records: Vec<_> = log.take().iter().map(|record| (record.removed, record.omitted)).collect();
        assert_eq!(records, [(Some(2_000_000), 0), (Some(100), 0), (Some(100), 4_990)]);
    }
}
