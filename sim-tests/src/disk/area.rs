//! The parts of a data directory to which a fault can be limited.

use serde::{Deserialize, Serialize};

/// The files that a fault affects, by a directory in their path.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Area {
    #[default]
    Anywhere,
    /// Files below a directory `wal`.
    Log,
    /// Files below a directory `state`.
    State,
}

impl Area {
    pub(super) fn holds(self, path: &std::path::Path) -> bool {
        let below = |name: &str| path.components().any(|component| component.as_os_str() == name);
        match self {
            Area::Anywhere => true,
            Area::Log => below("wal"),
            Area::State => below("state"),
        }
    }
}
