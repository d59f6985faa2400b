//! Answers the questions of an operator. Nothing here writes to the log, and the caller passes a read barrier first.
//!
//! - [`explain`] collects the facts about an entry or a group; [`entry`] and [`group`] turn them into an [`Explanation`].
//! - [`report`] compares the groups of all streams for a [`group_list`], and [`list_streams`] the streams for a [`stream_list`].
//!   [`rows`] selects a page of either. The [`report_cache`] limits how often they examine very many.
//! - [`extremes`] chooses the streams and groups that get metrics.
//! - [`trend`] remembers earlier lags. [`browse`] reads for the console, and [`nodes`] asks the members about themselves.
//! - [`examine`] passes over a range of entries, and [`count_letters`] uses it to update the [`letter_counts`].
//! - [`capacity`] explains a full stream, and [`filter`] finds filters that are probably mistakes. [`group_warnings`] finds other
//!   mistakes, also for the health of the cluster.
//! - [`warnings`] says what endangers the cluster, and [`usage`] who causes its load.

mod browse;
mod cache;
mod capacity;
mod count_letters;
mod entry;
mod examine;
mod explain;
mod explanation;
mod extremes;
mod filter;
mod group;
mod group_list;
mod group_warnings;
mod largest;
mod letter_counts;
mod list_streams;
mod nodes;
mod report;
mod report_cache;
mod rows;
mod scan;
mod stream_list;
mod trend;
mod usage;
mod warnings;
pub mod words;

pub use examine::{Amount, Examined};
pub use explanation::Explanation;
pub use group_list::{GroupColumn, GroupFilter, GroupList, StreamFilter};
pub(super) use letter_counts::LetterCounts;
pub use nodes::{ClusterView, NodeView};
pub(super) use report_cache::KeptWarnings;
pub use report_cache::Report;
pub(super) use report_cache::ReportCache;
pub use rows::Rows;
pub use stream_list::{StreamColumn, StreamList, StreamPage};
pub(super) use trend::Trends;
