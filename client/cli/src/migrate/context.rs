//! What all keys of a migration, and all keys of one database, share.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use millstream_streams::EntryId;
use tokio::sync::Semaphore;

use super::limits::Limits;
use super::net::link::Link;
use super::report::Report;
use super::selection::Selection;
use super::source::Source;
use super::stream::retries::{Method, Retries};
use super::stream::schedule::Snapshot;
use super::writer::Writer;

pub(super) struct Context<'a> {
    pub(super) report: Report<'a>,
    pub(super) selection: Selection,
    /// Of the target.
    pub(super) limits: Limits,
    pub(super) source_limits: Limits,
    /// Overwrite keys that the migration has not written.
    pub(super) replaces: bool,
    /// Delete selected keys that the source lacks, even if the migration has not written them.
    pub(super) deletes_others: bool,
    /// A source without selected keys is no mistake.
    pub(super) allows_empty_source: bool,
    /// This is a way back without --key and --exclude, so Redis may have selected keys that the way in has left out.
    pub(super) needs_selection: bool,
    /// `None`: entries that wait for a retry stay pending, and are reported.
    pub(super) retries: Option<Method>,
    pub(super) appends_scheduled: bool,
    /// The last copy and its comparison have begun.
    pub(super) is_final: Cell<bool>,
    pub(super) timeout: Duration,
    /// False once the source has shown that it lacks HPEXPIRETIME.
    pub(super) source_may_expire_fields: Cell<bool>,
    /// Limits the number of keys that read large pages at the same time, and with it the memory.
    pub(super) large_pages: Arc<Semaphore>,
    /// By the hash of database and name of a stream: the id up to which its entries were found equal. An entry never
    /// changes, so later passes only look for deletions there.
    pub(super) compared: RefCell<HashMap<u128, EntryId>>,
}

pub(super) struct Database {
    /// The number in the source.
    pub(super) number: u32,
    pub(super) source: Source,
    /// For reads.
    pub(super) target: Link,
    pub(super) writer: Writer,
    /// The name of the hash with the marks.
    pub(super) record: String,
    /// The current pass has found no selected key in the source.
    pub(super) source_is_empty: Cell<bool>,
    /// By the name of a stream: what the final step has found, and hands over after its comparison.
    pub(super) retries: RefCell<HashMap<Vec<u8>, Retries>>,
    pub(super) snapshots: RefCell<HashMap<Vec<u8>, Snapshot>>,
}
