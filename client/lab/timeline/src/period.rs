//! A part of a run.

use serde::Serialize;

/// Milliseconds since the start of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Period {
    pub start_ms: u64,
    pub end_ms: u64,
}
