//! What all keys of a migration, and all keys of one database, share.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use millstream_streams::EntryId;
use tokio::sync::Semaphore;

use crate::limits::Limits;
use crate::net::link::Link;
use crate::options::RetryMethod;
use crate::report::Report;
use crate::selection::Selection;
use crate::source::Source;
use crate::stream::defaults::Defaults;
use crate::stream::retries::Retries;
use crate::stream::schedule::Snapshot;
use crate::writer::Writer;

pub(crate) struct Context<'a> {
    pub(crate) report: Report<'a>,
    pub(crate) selection: Selection,
    /// The limits of the target.
    pub(crate) limits: Limits,
    pub(crate) source_limits: Limits,
    /// The defaults of the target at the start of the pass.
    pub(crate) defaults: Defaults,
    /// Overwrite keys that the migration has not written.
    pub(crate) replaces: bool,
    /// Delete selected keys that the source lacks, even if the migration has not written them.
    pub(crate) deletes_others: bool,
    /// Accept a source without selected keys.
    pub(crate) allows_empty_source: bool,
    /// The migration goes from Millstream to Redis without --key and --exclude. Redis may then have selected keys that
    /// were never copied to Millstream.
    pub(crate) needs_selection: bool,
    /// `None`: entries that wait for a retry stay pending, and are reported.
    pub(crate) retries: Option<RetryMethod>,
    pub(crate) appends_scheduled: bool,
    /// The last copy and its comparison have begun.
    pub(crate) is_final: Cell<bool>,
    pub(crate) timeout: Duration,
    /// False if the source is too old for HPEXPIRETIME, or once a server has refused that command as unknown.
    pub(crate) source_may_expire_fields: Cell<bool>,
    /// Limits the number of keys that read large pages at the same time, and with it the memory.
    pub(crate) large_pages: Arc<Semaphore>,
    /// By the hash of database and name of a stream: the id up to which its entries were found equal. An entry never
    /// changes, so later passes only look for deletions there.
    pub(crate) compared: RefCell<HashMap<u128, EntryId>>,
}

pub(crate) struct Database {
    /// The number in the source.
    pub(crate) number: u32,
    pub(crate) source: Source,
    /// Reads from the target. All writes go through `writer`.
    pub(crate) target: Link,
    pub(crate) writer: Writer,
    /// The name of the hash with the marks.
    pub(crate) record: String,
    /// The current pass has found no selected key in the source.
    pub(crate) source_is_empty: Cell<bool>,
    /// By the name of a stream: what the final step has found, and hands over after its comparison.
    pub(crate) retries: RefCell<HashMap<Vec<u8>, Retries>>,
    pub(crate) snapshots: RefCell<HashMap<Vec<u8>, Snapshot>>,
}
