//! What the timers of a restored state do at once when its clock runs again.

use crate::limits::DATABASES;
use crate::state::State;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;

/// The effects of the time that has passed since the last command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overdue {
    /// The keys that have expired, or have expired fields.
    pub keys: u64,
    /// The streams whose retention by age deletes entries, with an upper bound on their number.
    pub trimmed: Vec<(StreamName, u64)>,
    /// The scheduled entries that are due.
    pub scheduled: u64,
}

impl State {
    /// What is overdue at a time in milliseconds since the Unix epoch. It visits all keys.
    pub fn overdue(&self, unix_ms: u64) -> Overdue {
        let now_ms = self.time_offset().to_clock(unix_ms);
        let mut overdue = Overdue::default();
        for db in 0..DATABASES {
            let keys = self.keys_from(db, 0).filter_map(|(_, key)| StreamName::from_bytes(db, key?.0).ok());
            overdue.keys += keys.filter(|key| self.has_expired_data(key, now_ms)).count() as u64;
        }
        for object in self.keyspace.objects_from(0) {
            let stream = &object.stream;
            let oldest_ms = stream.config().retention.max_age_ms.map_or(0, |age_ms| unix_ms.saturating_sub(age_ms));
            let entries = stream.entries.estimate_before(EntryId::new(oldest_ms, 0), u64::MAX);
            if 0 < entries {
                overdue.trimmed.push((object.info.key.clone(), entries));
            }
            let scheduled = stream.schedule.iter().flat_map(|schedule| schedule.iter_from(EntryId::MIN));
            overdue.scheduled += scheduled.take_while(|(ticket, _)| ticket.ms <= unix_ms).count() as u64;
        }
        overdue
    }
}
