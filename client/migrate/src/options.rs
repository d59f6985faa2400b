//! What the caller decides about a migration.

use std::ffi::OsString;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use rustls::ClientConfig;

/// The sides of a migration, the keys that it selects, and what it does with them.
pub struct Options {
    /// The migration only reads this side.
    pub source: Location,
    pub target: Location,
    pub mode: Mode,
    /// Patterns as in KEYS. A key is selected if it matches one of them, or if there is none.
    pub included: Vec<OsString>,
    /// A key that matches one of these patterns is not selected.
    pub excluded: Vec<OsString>,
    /// The source may be a replica, and a Redis Cluster is read from its replicas.
    pub accepts_replicas: bool,
    /// Overwrite keys that the migration has not written.
    pub replaces: bool,
    /// Delete selected keys that the source lacks, even if the migration has not written them.
    pub deletes_others: bool,
    /// Accept a source without selected keys.
    pub allows_empty_source: bool,
    /// `None`: entries that wait for a retry stay pending, and are reported.
    pub retries: Option<RetryMethod>,
    /// After the final comparison, append the scheduled entries of the source to the target.
    pub appends_scheduled: bool,
    /// The size of the largest entry that the nodes of Millstream accept, in bytes.
    pub entry_bytes_max: usize,
    /// The time for which a server may be silent. The migration ends after three times that time without service.
    pub timeout: Duration,
}

/// Returns a password or certificates for each new connection, because they may be replaced during a long migration.
pub type Renewable<T> = Box<dyn Fn() -> T + Send + Sync>;

/// The servers of one side, and how to log in there. It does not implement `Debug`, because it contains a password.
pub struct Location {
    /// At least one `host:port`. Further addresses are used if one fails.
    pub addresses: Vec<String>,
    pub user: Option<Vec<u8>>,
    pub password: Option<Renewable<Vec<u8>>>,
    /// `None`: connections are not encrypted.
    pub tls: Option<Renewable<Arc<ClientConfig>>>,
    /// `None`: all databases.
    pub database: Option<u32>,
    /// Identifies the side when the migration is repeated. Without it, the addresses do.
    pub cluster_id: Option<String>,
}

/// What a migration does with the selected keys.
pub enum Mode {
    /// Writes nothing, and reports sizes, conflicts and everything that cannot be copied.
    DryRun,
    /// Writes nothing, and compares both sides.
    Compare,
    /// Copies the keys, and compares both sides.
    Copy,
    /// Like `Copy`, but keeps copying until the caller requests the final step.
    Follow(Follow),
}

/// The options of [`Mode::Follow`].
pub struct Follow {
    /// The final step begins when this future completes.
    pub finish: LocalBoxFuture<'static, ()>,
    /// The pause between two passes.
    pub interval: Duration,
    /// The final step does not read the entries again that earlier passes have compared.
    pub is_quick: bool,
}

/// How waiting entries, and pending ones that a policy would deliver again, become new entries for their group in the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryMethod {
    /// Appends them again with new ids.
    Append,
    /// Moves the group back to the first of them.
    Rewind,
}
