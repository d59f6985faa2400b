//! The groups with the worst values, which get metrics however many groups there are.

use millstream_streams::{GroupReport, RECENT_LOSS_MS};

/// The groups that are kept for each of [`KEYS`].
const GROUPS_MAX: usize = 10;

/// A greater number is worse. `None`: there is nothing to report.
const KEYS: [fn(&GroupReport) -> Option<u64>; 4] = [
    |group| RECENT_LOSS_MS.checked_sub(group.trimmed_unread_ago_ms?),
    |group| Some(group.longest_delivery.as_ref()?.held_ms),
    |group| Some(group.waiting_ms).filter(|ms| 0 < *ms),
    |group| Some(group.lag).filter(|lag| 0 < *lag),
];

/// The groups with the latest losses of unread entries, the longest deliveries, the oldest entries and the greatest lags.
#[derive(Debug, Default)]
pub struct Extremes {
    /// The unread entries that all groups have lost.
    pub trimmed_unread: u64,
    worst: [Vec<GroupReport>; KEYS.len()],
}

impl Extremes {
    pub(super) fn add(&mut self, group: &GroupReport) {
        self.trimmed_unread = self.trimmed_unread.saturating_add(group.trimmed_unread);
        for (key, worst) in KEYS.iter().zip(&mut self.worst) {
            let position = worst.partition_point(|other| key(group) <= key(other));
            if key(group).is_some() && position < GROUPS_MAX {
                worst.insert(position, group.clone());
                worst.truncate(GROUPS_MAX);
            }
        }
    }

    /// The groups that have lost unread entries last, with the milliseconds since then.
    pub fn latest_losses(&self) -> impl Iterator<Item = (&GroupReport, u64)> {
        let [losses, ..] = &self.worst;
        losses.iter().filter_map(|group| Some((group, group.trimmed_unread_ago_ms?)))
    }

    /// A group can occur several times.
    pub fn groups(&self) -> impl Iterator<Item = &GroupReport> {
        self.worst.iter().flatten()
    }
}
