//! An explanation, and the sentences that those of entries and of groups share.
//!
//! Names and reasons come from users. They appear only in quotes and with escapes, and never as a part of a command.

use millstream_proto::v1::Finding;
use millstream_streams::{
    ConsumerInfo, ConsumerName, EntryId, GroupHealth, GroupReport, LATE_MS, LookAheadStop, Policy, PolicyInfo,
};

use super::trend::Trend;
use super::words::{counted, date, duration, number};

/// The state of an entry or of a group in English. Except for `reason`, the fields are those of `ExplainResponse`.
#[derive(Debug, Default)]
pub struct Explanation {
    pub finding: Finding,
    pub sentences: Vec<String>,
    pub next_step: String,
    pub consumer: Option<ConsumerName>,
    pub related_id: Option<EntryId>,
    pub delivery_count: Option<u64>,
    /// The reason of the last failure, which a sentence quotes.
    pub reason: Option<String>,
}

impl Explanation {
    pub(super) fn new(finding: Finding, sentence: impl Into<String>, next_step: impl Into<String>) -> Self {
        Self { finding, sentences: vec![sentence.into()], next_step: next_step.into(), ..Self::default() }
    }

    /// Adds those of the sentences that it does not have yet.
    pub(super) fn and(mut self, sentences: impl IntoIterator<Item = String>) -> Self {
        for sentence in sentences {
            if !self.sentences.contains(&sentence) {
                self.sentences.push(sentence);
            }
        }
        self
    }
}

/// What is known about a group.
#[derive(Debug)]
pub(super) struct GroupFacts {
    pub(super) report: GroupReport,
    pub(super) info: PolicyInfo,
    /// The tenants whose entries wait because they have as many in flight as the policy allows.
    pub(super) tenants_at_limit: u64,
    /// The tenants that consumers have put on hold.
    pub(super) tenants_on_hold: u64,
    /// The group has consumers, and a read of new entries would find nothing.
    pub(super) offers_nothing: bool,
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
pub(super) const MOVE_BACK: &str = "Move the group back to the first entry that it should process (XGROUP SETID).";
pub(super) const RAISE_RATE: &str = "Wait, or raise the rate limit in the policy. More consumers do not help.";
pub(super) const END_HOLDS: &str =
    "Wait: a hold ends by itself. To end all holds now, resume the group (XGROUP RESUME).";
pub(super) const RAISE_TENANT_LIMIT: &str = "Wait for the entries in flight, or raise the limit for each tenant in the policy. More consumers do not help. \
     Entries without the field of the tenant count as one tenant, so also check its spelling.";
pub(super) const PREVENT_LOSS: &str = "If you have undone the trim, the entries are back, and this report ends after an hour. Otherwise \
     `millstream history` shows how to undo it from an archive; without one, append the entries again. To prevent such a loss, trim \
     with --references acked (ACKED), and limit the stream with a capacity (XCAPACITY).";
pub(super) const CLOSE_CIRCUIT: &str = "Fix the cause of the failures. The group then continues after its next pause, or at once \
                                        if you resume it (XGROUP RESUME).";

/// The name of a field, in quotes and with escapes.
pub(super) fn quoted(field: &[u8]) -> String {
    format!("{:?}", String::from_utf8_lossy(field))
}

impl GroupFacts {
    /// The policy. A group without one has none of its settings.
    pub(super) fn setting<T>(&self, get: impl FnOnce(&Policy) -> Option<T>) -> Option<T> {
        self.info.policy.as_ref().and_then(get)
    }

    /// The part of the lag that is before the position of the group.
    pub(super) fn passed_unread(&self) -> u64 {
        self.report.waiting.saturating_add(self.report.deferred)
    }

    /// Returns true if the whole lag waits for pending entries with the same ordering keys.
    pub(super) fn waits_for_keys(&self) -> bool {
        0 < self.info.held && self.info.ready == 0 && self.report.lag <= self.passed_unread()
    }

    /// Describes the entries that were trimmed before the group read them.
    pub(super) fn loss(&self) -> Option<String> {
        let ago = duration(self.report.trimmed_unread_ago_ms?);
        Some(match self.report.trimmed_unread {
            1 => format!("1 entry was trimmed before the group read it, {ago} ago."),
            count => {
                format!("{} entries were trimmed before the group read them, the last one {ago} ago.", number(count))
            }
        })
    }

    /// Describes the tenants that are at their limit.
    pub(super) fn tenant_limit(&self) -> Option<String> {
        let limit = self.setting(|policy| policy.max_in_flight_per_tenant).filter(|_| 0 < self.tenants_at_limit)?;
        Some(format!(
            "{} reached the limit of {} in flight for each tenant.",
            counted(self.tenants_at_limit, "tenant has", "tenants have"),
            counted(limit, "entry", "entries")
        ))
    }

    /// Says why the group does not look for further tenants, priorities or ordering keys.
    pub(super) fn look_ahead_stop(&self) -> Option<Obstacle> {
        let (cause, next_step) = match self.report.look_ahead_stop? {
            LookAheadStop::TooManyWaiting => (
                "too many entries wait for their ordering keys or turns",
                "Explain the oldest pending entry, which may block its key. Otherwise add consumers, or raise the limits in the \
                 policy.",
            ),
            LookAheadStop::PolicyChanged => (
                "it first delivers the entries that it deferred before its policy was changed or removed",
                "Let the consumers finish those entries. The group then continues by itself.",
            ),
            LookAheadStop::Offloaded => (
                "further entries are in the object store, and return a few segments at a time",
                "Wait. If the group does not advance, check the object store (millstream cluster health).",
            ),
        };
        Some(Obstacle { sentence: format!("The group has stopped reading ahead: {cause}."), next_step })
    }

    /// Says how the group chooses among its entries, unless it takes them in the order of their ids.
    pub(super) fn order(&self) -> Option<String> {
        let policy = self.info.policy.as_ref()?;
        let priority = policy
            .priority_field
            .as_deref()
            .map(|field| format!("Entries with a greater number in the field {} are delivered first.", quoted(field)));
        let turns = policy.turn_field().map(|field| format!("The values of the field {} take turns.", quoted(field)));
        match (priority, turns) {
            (Some(priority), Some(turns)) => Some(format!("{priority} {turns}")),
            (priority, turns) => priority.or(turns),
        }
    }

    /// Describes the circuit breaker if it is open.
    pub(super) fn open_circuit(&self) -> Option<String> {
        let breaker = self.info.policy.as_ref()?.circuit_breaker.as_ref()?;
        if !self.info.is_circuit_open {
            return None;
        }
        Some(format!(
            "The circuit breaker is open after {} in a row. The group tries one entry every {}, until one is acknowledged.",
            counted(breaker.failures, "failure", "failures"),
            duration(breaker.pause_ms)
        ))
    }

    /// Says how many tenants are on hold.
    pub(super) fn holds(&self) -> Option<String> {
        let tenants = counted(self.tenants_on_hold, "tenant is", "tenants are");
        (0 < self.tenants_on_hold).then(|| format!("{tenants} on hold, because a consumer has asked for a wait."))
    }

    /// Describes the rate limit.
    pub(super) fn rate_limit(&self) -> Option<String> {
        let limit = self.info.policy.as_ref()?.rate_limit.as_ref()?;
        let scope = limit.field.as_deref().map(|field| format!(" for each value of the field {}", quoted(field)));
        Some(format!(
            "The rate limit allows {} in {}{}.",
            counted(limit.entries, "delivery", "deliveries"),
            duration(limit.period_ms),
            scope.unwrap_or_default()
        ))
    }

    /// Describes the position if the group skips new entries.
    pub(super) fn skipping(&self) -> Option<String> {
        let position = self.report.position;
        let end = if self.now_ms < position.ms { format!(" until {}", date(position.ms)) } else { String::new() };
        self.report.is_skipping.then(|| {
            format!("The group skips new entries{end}: its position {position} is after the end of the stream.")
        })
    }

    /// The time since a consumer last tried to read, if that is long.
    pub(super) fn silence_ms(&self, consumer: &ConsumerName) -> Option<u64> {
        let info = self.consumers.iter().find(|info| info.consumer == *consumer)?;
        Some(info.idle_ms).filter(|idle_ms| LATE_MS <= *idle_ms)
    }

    /// Finds what keeps the group from delivering entries, apart from a pause, the circuit breaker and the rate limit.
    pub(super) fn obstacle(&self) -> Option<Obstacle> {
        let obstacle = |sentence, next_step| Some(Obstacle { sentence, next_step });
        let is_complete = self.consumers.len() as u64 == self.report.consumers;
        let limit_of_each = self.setting(|policy| policy.max_in_flight_per_consumer).filter(|_| is_complete);
        let last_read_ms = self.consumers.iter().map(|consumer| consumer.idle_ms).min().filter(|_| is_complete);
        let is_busy = 0 < self.info.in_flight && self.setting(|policy| policy.lease_ms).is_some();
        if self.report.consumers == 0 {
            obstacle("The group has no consumers.".to_owned(), "Start a consumer that reads from this group.")
        } else if let Some(limit) = self.setting(|policy| policy.max_in_flight).filter(|it| *it <= self.info.in_flight)
        {
            let sentence =
                format!("The group has reached its limit of {} in flight.", counted(limit, "entry", "entries"));
            obstacle(sentence, "Check why the consumers do not finish their entries, or raise the limit in the policy.")
        } else if let Some(stop) = self.look_ahead_stop().filter(|_| self.offers_nothing) {
            Some(stop)
        } else if self.waits_for_keys() {
            let sentence = "All unread entries wait for earlier ones with the same ordering key.".to_owned();
            obstacle(sentence, "Explain the oldest pending entry: it probably blocks its key.")
        } else if let Some(limit) = limit_of_each.filter(|limit| self.consumers.iter().all(|it| *limit <= it.pending)) {
            let sentence =
                format!("Each consumer has reached its limit of {} in flight.", counted(limit, "entry", "entries"));
            obstacle(sentence, "Add consumers, or raise the limit in the policy.")
        } else if is_busy && last_read_ms.is_some_and(|idle_ms| LATE_MS <= idle_ms) {
            let sentence = "The consumers read nothing while they work on entries within their leases.".to_owned();
            obstacle(sentence, "Wait for those entries, or add consumers.")
        } else if let Some(idle_ms) = last_read_ms.filter(|idle_ms| LATE_MS <= *idle_ms) {
            let sentence = format!("No consumer has tried to read for {}.", duration(idle_ms));
            obstacle(sentence, "Check that the consumers run, and that they can reach the cluster.")
        } else if self.report.look_ahead_stop == Some(LookAheadStop::Offloaded) && self.info.ready == 0 {
            self.look_ahead_stop()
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
