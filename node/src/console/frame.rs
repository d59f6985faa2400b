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
pub(super) fn notice(done: &str, count: u64) -> Option<String> {
    Some(match (done, count) {
        ("append", _) => "The entry was appended.".to_owned(),
        ("acknowledge" | "release", 0) => "Nothing changed: no consumer had the entry any more.".to_owned(),
        ("acknowledge", _) => "The entry was acknowledged.".to_owned(),
        ("release", _) => "The entry was released.".to_owned(),
        ("redrive", _) => format!("{} returned to the group.", counted(count, "dead letter was", "dead letters were")),
        ("redrive-some", _) => format!(
            "{} returned to the group. Others remain: there were too many, or their entries are pending or lost.",
            counted(count, "dead letter was", "dead letters were")
        ),
        ("pause", _) => "The group is paused.".to_owned(),
        ("resume", _) => "The group delivers entries again.".to_owned(),
        ("policy", _) => "The policy was changed.".to_owned(),
        ("move", _) => "The group was moved.".to_owned(),
        ("trim", _) => format!("{} deleted.", counted(count, "entry was", "entries were")),
        _ => return None,
    })
}
