//! Numbers, times and users' text, as both forms of the report write them.

use millstream_client::NodeRole;
use millstream_text::number::grouped;

use crate::{Case, FaultKind, NodeState};

/// The text as one line without control characters, shortened to `chars_max` characters.
pub(crate) fn clip(text: &str, chars_max: usize) -> String {
    let line = millstream_text::escape::line(text);
    if line.chars().count() <= chars_max {
        return line.into_owned();
    }
    line.chars().take(chars_max.saturating_sub(1)).chain(['…']).collect()
}

/// A count with a noun whose plural ends in "s".
pub(crate) fn plural(count: usize, noun: &str) -> String {
    format!("{} {noun}{}", grouped(count as u64), if count == 1 { "" } else { "s" })
}

/// A time since the start of the run.
pub(crate) fn instant(ms: u64) -> String {
    format!("{}.{:03} s", ms / 1000, ms % 1000)
}

/// A rounded duration.
pub(crate) fn length(ms: u64) -> String {
    match ms {
        0 => "< 1 ms".to_owned(),
        1_000..60_000 => format!("{} s", (ms / 100) as f64 / 10.0),
        _ => millstream_text::duration::spaced(ms),
    }
}

/// How the state of a node is shown.
pub(crate) struct Look {
    pub name: &'static str,
    /// In the style sheet.
    pub class: &'static str,
    /// In a terminal.
    pub sign: char,
}

impl NodeState {
    pub(crate) fn look(self) -> Look {
        let (name, class, sign) = match self {
            Self::Down => ("down", "down", 'x'),
            Self::NoAnswer => ("no answer", "silent", '?'),
            Self::Answers { role, .. } => match role {
                NodeRole::Leader => ("leader", "leader", 'L'),
                NodeRole::LeaderWithoutQuorum => ("leader without quorum", "no-quorum", 'q'),
                NodeRole::Follower => ("follower", "follower", '-'),
                NodeRole::Candidate => ("candidate", "candidate", 'c'),
                NodeRole::Learner => ("learner", "learner", '~'),
                NodeRole::Unspecified => ("no role", "silent", '.'),
            },
        };
        Look { name, class, sign }
    }
}

impl FaultKind {
    /// Also its class in the style sheet.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Network => "network",
            Self::Process => "process",
            Self::Storage => "storage",
            Self::Other => "other",
        }
    }
}

impl Case {
    /// For example "order=17 (5-0, 6-0) at 2.100 s; fault: lose replies".
    pub(crate) fn line(&self) -> String {
        let entries = if self.entries.is_empty() { String::new() } else { format!(" ({})", self.entries.join(", ")) };
        let fault = self.fault.as_ref().map(|it| format!("; fault: {}", clip(it, 80))).unwrap_or_default();
        format!("{}{} at {}{fault}", clip(&self.subject, 120), clip(&entries, 120), instant(self.period.start_ms))
    }
}
