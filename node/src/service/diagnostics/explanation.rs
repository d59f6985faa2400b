//! An explanation, and the sentences that those of entries and of groups share.
//!
//! Names and reasons come from users. They appear only in quotes and with escapes, and never as a part of a command.

use millstream_proto::v1::Finding;
use millstream_streams::limits::HELD_ENTRIES_MAX;
use millstream_streams::{ConsumerInfo, ConsumerName, EntryId, GroupHealth, GroupReport, LATE_MS, Policy, PolicyInfo};

use super::trend::Trend;
use super::words::{counted, duration, number};

/// The state of an entry or of a group in English. The fields are those of `ExplainResponse`.
#[derive(Debug, Default)]
pub(crate) struct Explanation {
    pub(crate) finding: Finding,
    pub(crate) sentences: Vec<String>,
    pub(crate) next_step: String,
    pub(crate) consumer: Option<ConsumerName>,
    pub(crate) related_id: Option<EntryId>,
    pub(crate) delivery_count: Option<u64>,
}

impl Explanation {
    pub(super) fn new(finding: Finding, sentence: impl Into<String>, next_step: impl Into<String>) -> Self {
        Self { finding, sentences: vec![sentence.into()], next_step: next_step.into(), ..Self::default() }
    }

    /// Adds further sentences.
    pub(super) fn and(mut self, sentences: impl IntoIterator<Item = String>) -> Self {
        self.sentences.extend(sentences);
        self
    }
}

/// What is known about a group.
#[derive(Debug)]
pub(super) struct GroupFacts {
    pub(super) report: GroupReport,
    pub(super) info: PolicyInfo,
    /// The first consumers by name.
    pub(super) consumers: Vec<ConsumerInfo>,
    pub(super) trend: Option<Trend>,
    pub(super) now_ms: u64,
}

/// Why a group delivers nothing, and what to do about it.
pub(super) struct Obstacle {
    pub(super) sentence: String,
    pub(super) next_step: &'static str,
}

pub(super) const RESUME: &str = "Resume the group (XGROUP RESUME).";

impl GroupFacts {
    /// The policy. A group without one has none of its settings.
    pub(super) fn setting<T>(&self, get: impl FnOnce(&Policy) -> Option<T>) -> Option<T> {
        self.info.policy.as_ref().and_then(get)
    }

    /// The time since a consumer last tried to read, if that is long.
    pub(super) fn silence_ms(&self, consumer: &ConsumerName) -> Option<u64> {
        let info = self.consumers.iter().find(|info| info.consumer == *consumer)?;
        Some(info.idle_ms).filter(|idle_ms| LATE_MS <= *idle_ms)
    }

    /// For how long a consumer has had an entry. An extension of its lease resets `idle_ms`.
    pub(super) fn time_held(&self, idle_ms: u64) -> String {
        let bound = if self.setting(|policy| policy.lease_ms).is_some() { "at least " } else { "" };
        format!("{bound}{}", duration(idle_ms))
    }

    /// Finds what keeps the group from delivering entries, apart from a pause.
    pub(super) fn obstacle(&self) -> Option<Obstacle> {
        let obstacle = |sentence, next_step| Some(Obstacle { sentence, next_step });
        let is_complete = self.consumers.len() as u64 == self.report.consumers;
        let limit_of_each = self.setting(|policy| policy.max_in_flight_per_consumer).filter(|_| is_complete);
        let last_read_ms = self.consumers.iter().map(|consumer| consumer.idle_ms).min().filter(|_| is_complete);
        if self.report.consumers == 0 {
            obstacle("The group has no consumers.".to_owned(), "Start a consumer that reads from this group.")
        } else if let Some(limit) = self.setting(|policy| policy.max_in_flight).filter(|it| *it <= self.info.in_flight)
        {
            let sentence =
                format!("The group has reached its limit of {} in flight.", counted(limit, "entry", "entries"));
            obstacle(sentence, "Check why the consumers do not finish their entries, or raise the limit in the policy.")
        } else if HELD_ENTRIES_MAX <= self.info.held {
            let sentence = format!(
                "The group holds back {} entries for their ordering keys, and reads no new ones until they proceed.",
                number(self.info.held)
            );
            obstacle(sentence, "Explain the oldest pending entry: it probably blocks its key.")
        } else if let Some(limit) = limit_of_each.filter(|limit| self.consumers.iter().all(|it| *limit <= it.pending)) {
            let sentence =
                format!("Each consumer has reached its limit of {} in flight.", counted(limit, "entry", "entries"));
            obstacle(sentence, "Add consumers, or raise the limit in the policy.")
        } else if let Some(idle_ms) = last_read_ms.filter(|idle_ms| LATE_MS <= *idle_ms) {
            let sentence = format!("No consumer has tried to read for {}.", duration(idle_ms));
            obstacle(sentence, "Check that the consumers run, and that they can reach the cluster.")
        } else if self.report.health == GroupHealth::Stuck && self.trend.is_none_or(|trend| trend.read == 0) {
            let sentence = "The group does not advance, although a consumer has tried to read recently.".to_owned();
            obstacle(sentence, "Check that the consumers ask for new entries, with the id >.")
        } else {
            None
        }
    }
}

/// The time that a trend covers, as text.
pub(super) fn trend_time(trend: Trend) -> String {
    duration(trend.time.as_millis() as u64)
}

/// The rate of `count` entries in a trend, as text.
pub(super) fn rate(count: u64, trend: Trend) -> String {
    match count as f64 / trend.time.as_secs_f64() {
        rate if 0.0 < rate && rate < 10.0 => format!("{rate:.1}"),
        rate => number(rate.round() as u64),
    }
}

/// The time that `count` entries take if `done` entries took the time of a trend.
pub(super) fn time_for(count: u64, done: u64, trend: Trend) -> String {
    duration(((count as f64 / done as f64 * trend.time.as_secs_f64()).ceil() as u64).max(1).saturating_mul(1_000))
}
