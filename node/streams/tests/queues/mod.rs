//! Groups with large backlogs, full streams and defaults, and with workers that fail.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "in a test a panic is a failure")]

mod backlogs;
mod cancellations;
mod capacity;
mod changes;
mod declarations;
mod defaults;
mod escaped_names;
mod expiry;
mod failures;
mod largest;
mod outlines;
mod pairs;
mod rebuilds;
mod repetitions;
mod retentions;
mod trims;
mod waits;
mod work;
mod workers;
