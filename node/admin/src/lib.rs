//! The calls of operators, for the gRPC API and the console. They execute their commands and queries through the [`Service`], as
//! the protocols do.
//!
//! - [`diagnostics`] explains entries and groups, and reads for the console.
//! - [`archive`] reads the archive, recovers keys from it, undoes mistakes, and switches between sites.
//! - [`audit_search`] reads the archived audit records.
//! - [`members`] changes the members.
//! - [`accept`] ends the report of a problem, and [`upgrade`] finishes an upgrade.
//! - [`deletions`] makes deletions final.
//! - [`login`] checks the user of a browser.

mod accept;
mod archive;
mod audit_search;
mod deletions;
mod diagnostics;
mod login;
mod members;
mod upgrade;

use std::sync::Arc;

pub use archive::Source;
pub use archive::recover::Recovery;
pub use archive::sites::SwitchStep;
pub use archive::undo::{Undo, UndoOutcome, Undone, UndoneKey};
pub use audit_search::AuditRecords;
pub use deletions::Deletions;
pub use diagnostics::{
    Amount, ClusterView, Examined, Explanation, GroupColumn, GroupFilter, GroupList, NodeView, Report, Rows,
    StreamColumn, StreamFilter, StreamList, StreamPage, words,
};
use diagnostics::{KeptWarnings, LetterCounts, ReportCache, Trends};
pub use login::Login;
pub use millstream_node_archive::{Content, Point, Until, Window};
use millstream_node_archiver::Archiver;
pub use millstream_node_archiver::{History, HistoryEvent, OnProgress, Released, Site, Verification};
use millstream_node_replica::{Backup, BackupError, Replica};
pub use millstream_node_service::audit::Record as AuditRecord;
use millstream_node_service::{Answered, Caller, Denied, Error, Result, Service, Unavailable};

/// Answers the calls of operators. Cheap to clone.
#[derive(Clone)]
pub struct Admin {
    pub service: Service,
    replica: Replica,
    archiver: Archiver,
    reports: Arc<ReportCache>,
    group_warnings: Arc<KeptWarnings>,
    trends: Arc<Trends>,
    letter_counts: Arc<LetterCounts>,
    /// Held while this node replays the archive, which takes as much memory as its own state.
    replaying: Arc<tokio::sync::Mutex<()>>,
}

impl Admin {
    /// `service` must be that of the same `archiver`.
    pub fn new(service: Service, archiver: Archiver) -> Self {
        Self {
            service,
            replica: archiver.replica().clone(),
            archiver,
            reports: Arc::default(),
            group_warnings: Arc::default(),
            trends: Arc::new(Trends::new()),
            letter_counts: Arc::new(LetterCounts::new()),
            replaying: Arc::default(),
        }
    }

    /// See [`Service::for_streaming_calls`].
    pub fn for_streaming_calls(self) -> Self {
        Self { service: self.service.for_streaming_calls(), ..self }
    }

    /// Makes a backup that covers everything acknowledged before the call.
    pub async fn backup(&self, with_offloaded: bool) -> std::result::Result<Backup, BackupError> {
        self.replica.storage().backup(with_offloaded).await
    }
}
