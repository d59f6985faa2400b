//! Chooses the streams and groups that get metrics: the first by name, and the worst by each figure that an alert watches.

use std::collections::BTreeMap;

use millstream_streams::{GroupName, GroupReport, RECENT_LOSS_MS, ReportPage, StreamName};

/// The first groups by name, which have metrics whatever their condition.
const FIRST_GROUPS_MAX: usize = 1_000;
/// The streams or groups that are kept for each figure. Each figure has its own share, so one kind of problem cannot hide another.
const WORST_MAX: usize = 100;
/// For this many milliseconds, a dead letter counts as recent: an hour.
const RECENT_LETTER_MS: u64 = 3_600_000;

/// A greater number is worse, and 0 means that there is nothing to report.
const FIGURES: [fn(&GroupReport) -> u64; 10] = [
    |group| group.trimmed_unread_ago_ms.map_or(0, |ms| RECENT_LOSS_MS.saturating_sub(ms)),
    longest_delivery_ms,
    |group| group.waiting_ms,
    |group| group.lag,
    |group| group.is_paused.into(),
    |group| group.is_circuit_open.into(),
    |group| group.most_deliveries.saturating_sub(1),
    |group| group.held,
    |group| group.unstored_dead_letters,
    |group| group.dead_letters,
];

fn longest_delivery_ms(group: &GroupReport) -> u64 {
    group.longest_delivery.as_ref().map_or(0, |delivery| delivery.held_ms)
}

type Group = (StreamName, GroupName);

/// The items with the greatest figures, the greatest first. Among equal ones the first stay, so that an alert can last.
#[derive(Debug)]
struct Worst<T>(Vec<(T, u64)>);

impl<T> Default for Worst<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T: Clone> Worst<T> {
    fn add(&mut self, item: &T, figure: u64) {
        let least = self.0.get(WORST_MAX - 1).map_or(0, |(_, least)| *least);
        if least < figure {
            let position = self.0.partition_point(|(_, other)| figure <= *other);
            self.0.insert(position, (item.clone(), figure));
            self.0.truncate(WORST_MAX);
        }
    }

    fn items(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|(item, _)| item)
    }
}

/// The state has no time of a group's last dead letter, so each survey compares the counter with that of the previous one.
#[derive(Debug)]
struct Letters {
    count: u64,
    /// The Unix time in milliseconds of the survey that saw the last change; 0 if none has seen one.
    changed_ms: u64,
}

/// The result of a survey of all streams and groups.
#[derive(Debug, Default)]
pub struct Extremes {
    /// The unread entries that all groups have lost.
    pub trimmed_unread: u64,
    /// The greatest [`GroupReport::lag`].
    pub lag: u64,
    /// The greatest [`GroupReport::waiting_ms`].
    pub waiting_ms: u64,
    /// Milliseconds since the oldest delivery that a consumer still has.
    pub delivery_ms: u64,
    first_groups: Vec<Group>,
    worst_groups: [Worst<Group>; FIGURES.len()],
    latest_letters: Worst<Group>,
    /// Only the groups that have had a dead letter.
    letters: BTreeMap<Group, Letters>,
    largest_streams: Worst<StreamName>,
    full_streams: Worst<StreamName>,
    waiting_for_group: Worst<StreamName>,
}

impl Extremes {
    /// Adds the next page of the survey that began at the Unix time `now_ms`.
    pub(super) fn add(&mut self, page: &ReportPage, previous: Option<&Self>, now_ms: u64) {
        for (stream, bytes) in &page.sizes {
            self.largest_streams.add(stream, *bytes);
        }
        for (stream, length) in &page.waiting_for_group {
            self.waiting_for_group.add(stream, *length);
        }
        for group in &page.groups {
            self.trimmed_unread = self.trimmed_unread.saturating_add(group.trimmed_unread);
            self.lag = self.lag.max(group.lag);
            self.waiting_ms = self.waiting_ms.max(group.waiting_ms);
            self.delivery_ms = self.delivery_ms.max(longest_delivery_ms(group));
            let name = (group.stream.clone(), group.group.clone());
            for (figure, worst) in FIGURES.iter().zip(&mut self.worst_groups) {
                worst.add(&name, figure(group));
            }
            if 0 < group.dead_lettered {
                self.add_letters(&name, group.dead_lettered, previous, now_ms);
            }
            if self.first_groups.len() < FIRST_GROUPS_MAX {
                self.first_groups.push(name);
            }
        }
    }

    fn add_letters(&mut self, group: &Group, count: u64, previous: Option<&Self>, now_ms: u64) {
        let changed_ms = match previous.map(|previous| previous.letters.get(group)) {
            None => 0,
            Some(Some(before)) if before.count == count => before.changed_ms,
            Some(_) => now_ms,
        };
        self.letters.insert(group.clone(), Letters { count, changed_ms });
        if now_ms.saturating_sub(changed_ms) < RECENT_LETTER_MS {
            self.latest_letters.add(group, changed_ms);
        }
    }

    pub(super) fn add_full_stream(&mut self, stream: &StreamName) {
        self.full_streams.add(stream, 1);
    }

    /// The first groups, in the order of their names.
    pub fn first_groups(&self) -> &[Group] {
        &self.first_groups
    }

    /// The groups that need attention most. A group can occur several times.
    pub fn worst_groups(&self) -> impl Iterator<Item = &Group> {
        self.worst_groups.iter().chain([&self.latest_letters]).flat_map(Worst::items)
    }

    /// The groups with the latest dead letters of the last hour, with the Unix time in milliseconds at which this node saw them.
    pub fn latest_letters(&self) -> &[(Group, u64)] {
        &self.latest_letters.0
    }

    /// The largest streams, and full ones. A stream can occur twice.
    pub fn streams(&self) -> impl Iterator<Item = &StreamName> {
        self.largest_streams.items().chain(self.full_streams.items())
    }

    /// The longest streams whose entries wait for a group, with their lengths.
    pub fn waiting_for_group(&self) -> &[(StreamName, u64)] {
        &self.waiting_for_group.0
    }
}
