//! How the pages name tasks and keys.

use millstream_streams::Key;
use millstream_streams::undo::Selection;

use crate::background::tasks::{Outcome, Task, Work};
use crate::text;

pub(super) fn in_database(name: &[u8], db: u8) -> String {
    if db == 0 { text::value(name) } else { format!("{} in database {db}", text::value(name)) }
}

pub(super) fn key(key: &Key) -> String {
    in_database(key.as_bytes(), key.db())
}

impl Task {
    pub(super) fn link(&self, page: &str) -> String {
        format!("/archive/{page}?task={}", self.id)
    }

    pub(super) fn title(&self) -> &'static str {
        match self.work {
            Work::Search { .. } => "Search for destructive commands",
            Work::Preview(_) => "Preview of an undo",
            Work::Undo(..) => "Undo",
        }
    }

    pub(super) fn user(&self) -> String {
        text::name(&self.caller.name())
    }

    pub(super) fn subject(&self) -> String {
        match &self.work {
            Work::Search { key: None, since_ms } => format!("All keys since {}", text::date(*since_ms)),
            Work::Search { key: Some(name), since_ms } => {
                format!("The key {} since {}", key(name), text::date(*since_ms))
            }
            Work::Preview(mistake) | Work::Undo(mistake, _) => match (&mistake.selection, mistake.log_index) {
                (Selection::Key(name), index) => format!("The key {} at log index {index}", key(name)),
                (Selection::Pattern(db, pattern), index) => {
                    format!("The keys that match {}, from log index {index} on", in_database(pattern, *db))
                }
                (Selection::Command, index) => format!("All keys of the command at log index {index}"),
            },
        }
    }
}

/// The class and the text of the badge of a task.
pub(super) fn state(end: Option<&(Outcome, u64)>) -> (&'static str, &'static str) {
    match end.map(|(outcome, _)| outcome) {
        None => ("info", "Running"),
        Some(Outcome::Undone(undone)) if 0 < undone.conflicts => ("warn", "Conflicts"),
        Some(Outcome::Found(..) | Outcome::Undone(_)) => ("good", "Finished"),
        Some(Outcome::Failed(_)) => ("bad", "Failed"),
        Some(Outcome::Stopped) => ("plain", "Stopped"),
    }
}
