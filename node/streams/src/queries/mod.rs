//! Queries, which do not change the state. Each has bounded costs and reads no stored block: a query that needs blocks
//! returns an [`EntryPlan`], which runs after the lock on the state is released.

mod copies;
mod doubtful_groups;
mod entries;
mod entry_status;
mod groups;
mod inspect;
mod key_summary;
mod keys;
mod offload;
mod overdue;
mod pending;
mod policy;
mod quotas;
mod report;
mod sample;
mod schedules;
mod settings;
mod streams;

pub use copies::{Copies, CopyKind};
pub use doubtful_groups::DoubtfulGroups;
pub use entries::{EntryPage, EntryPlan, RangeQuery, ReadQuery};
pub use entry_status::{EntryStatus, PendingStage, PendingStatus};
pub use groups::{COUNTED_MAX, ConsumerInfo, GroupInfo};
pub use inspect::{ConsumerDetails, GroupDetails, PendingDetails, StreamDetails};
pub use key_summary::KeySummary;
pub use keys::FIRST_VALUE_CURSOR;
pub use offload::{OffloadInfo, OffloadOptions, OffloadTask, SegmentPlan};
pub use overdue::{Lateness, Overdue};
pub use pending::{ConsumerPending, PendingEntry, PendingPage, PendingQuery, PendingSummary};
pub use policy::{Availability, PolicyInfo};
pub use report::{
    GroupHealth, GroupReport, InFlight, LATE_MS, LookAheadStop, RECENT_LOSS_MS, ReportCursor, ReportPage, ReportQuery,
    age_ms,
};
pub use sample::{SAMPLE_VERSION, SamplePlan};
pub use schedules::{ScheduleInfo, ScheduledPage, SchedulesPage, SkippingSchedule};
pub use settings::{CapacityInfo, CompactionInfo, DefaultsPage, KeyFieldInfo};
pub use streams::{StreamInfo, StreamSummary};
