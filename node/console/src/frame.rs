//! What surrounds the content of every page.

use super::assets;
use super::text::counted;

pub(super) struct Frame {
    pub(super) node_id: u64,
    /// `None`: this node knows no leader.
    pub(super) leader_id: Option<u64>,
    /// The state of this node contains all commands that were acknowledged before the request.
    pub(super) is_current: bool,
    pub(super) term: u64,
    pub(super) is_standby: bool,
    /// Sentences about what endangers the cluster.
    pub(super) warnings: Vec<String>,
    /// `None` without a login.
    pub(super) user: Option<String>,
    /// The result of the action that has led to this page.
    pub(super) notice: Option<String>,
    /// The time for ages, in milliseconds since the Unix epoch.
    pub(super) now_ms: u64,
}

impl Frame {
    pub(super) fn asset(name: &str) -> String {
        format!("/assets/{name}?{:08x}", *assets::VERSION)
    }
}

/// The message for the parameters `done` and `count`. They are a code and a number, so a link cannot put its own text on a page.
/// The code ends in `-some` if the action has left out a part. The messages name what happened, because the state can change
/// while they are shown.
pub(super) fn notice(done: &str, count: u64) -> Option<String> {
    let action = done.strip_suffix("-some").unwrap_or(done);
    let entries = counted(count, "entry was", "entries were");
    let letters = counted(count, "dead letter was", "dead letters were");
    let result = match (action, count) {
        ("append", _) => "The entry was appended.".to_owned(),
        ("acknowledge" | "release", 0) => "Nothing changed: no consumer had the entry any more.".to_owned(),
        ("acknowledge", _) => "The entry was acknowledged.".to_owned(),
        ("release", _) => "The entry was released.".to_owned(),
        ("release-all", _) => format!("{entries} released."),
        ("redrive", _) => format!("{letters} returned to the group."),
        ("discard", _) => format!("{letters} discarded."),
        ("repeat", _) => "The schedule was saved.".to_owned(),
        ("pause-schedule", _) => "The schedule was paused.".to_owned(),
        ("resume-schedule", _) => "The schedule was resumed.".to_owned(),
        ("delete-schedule", 0) => "Nothing changed: the stream has no such schedule.".to_owned(),
        ("delete-schedule", _) => "The schedule was deleted.".to_owned(),
        ("run" | "trigger-schedule", _) => format!("{entries} appended."),
        ("cancel" | "cancel-job", _) => format!("{entries} cancelled."),
        ("pause", _) => "The group was paused.".to_owned(),
        ("resume", _) => "The group was resumed.".to_owned(),
        ("policy", _) => "The policy was changed.".to_owned(),
        ("retention", _) => "The retention was changed.".to_owned(),
        ("move", _) => "The group was moved.".to_owned(),
        ("key-field", _) => "The key field was changed.".to_owned(),
        ("compaction", _) => "The compaction was changed.".to_owned(),
        ("trim" | "erase", _) => format!("{entries} deleted."),
        _ => return None,
    };
    let rest = match done {
        "redrive-some" => " Others remain: too many redriven entries wait, or their entries are pending or lost.",
        _ if action != done => " Others may remain. Repeat the action for them.",
        _ => "",
    };
    Some(result + rest)
}
