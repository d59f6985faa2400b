//! Answers the questions of an operator. Nothing here writes to the log, and the caller passes a read barrier first.
//!
//! - [`explain`] collects the facts about an entry or a group; [`entry`] and [`group`] turn them into an [`Explanation`].
//! - [`report`] compares the groups of all streams, and [`report_cache`] limits how often it examines very many.
//! - [`extremes`] chooses the streams and groups that get metrics.
//! - [`trend`] remembers earlier lags. [`browse`] reads for the console, and [`nodes`] asks the members about themselves.
//! - [`examine`] passes over a range of entries, and [`count_letters`] uses it to update the [`letter_counts`].
//! - [`capacity`] explains a full stream, and [`filter`] finds filters that are probably mistakes. [`group_warnings`] finds other
//!   mistakes, also for the health of the cluster.
//! - [`warnings`] says what endangers the cluster, and [`usage`] who causes its load.

mod browse;
mod capacity;
mod count_letters;
mod entry;
mod examine;
mod explain;
mod explanation;
mod extremes;
mod filter;
mod group;
mod group_warnings;
mod largest;
mod letter_counts;
mod nodes;
mod report;
mod report_cache;
mod scan;
mod trend;
mod usage;
mod warnings;
pub mod words;

pub use examine::{Amount, Examined};
pub use explanation::Explanation;
pub(super) use letter_counts::LetterCounts;
pub use nodes::{ClusterView, NodeView};
pub(super) use report_cache::KeptWarnings;
pub use report_cache::Report;
pub(super) use report_cache::ReportCache;
pub(super) use trend::Trends;
