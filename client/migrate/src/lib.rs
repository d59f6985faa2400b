//! Copies keys from one server of the Redis protocol to another, and compares them. `millstream migrate` calls [`run`].
//!
//! A migration is a sequence of passes over all keys (`steps`). A pass reads each key on both sides and changes what
//! differs (`visit`); it never relies on the outcome of an earlier write. So following the source, resuming after an
//! interruption and recovering from a failover are the same operation. The verdict comes from a pass that only reads.

mod clients;
mod context;
mod deletion;
mod error;
mod key;
mod limits;
mod mark;
mod migration;
mod net;
mod options;
mod origin;
mod pass;
mod report;
mod retry;
mod selection;
mod side;
mod slots;
mod source;
mod state;
mod steps;
mod stream;
mod url;
mod used_commands;
mod value;
mod visit;
mod writer;

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use futures::future::LocalBoxFuture;
use tokio::sync::Semaphore;

use crate::context::Context;
pub use crate::error::Error;
use crate::limits::Limits;
use crate::migration::{Migration, Probed};
pub use crate::options::{Follow, Location, Mode, Options, Renewable, RetryMethod};
pub use crate::report::Events;
use crate::report::Report;
use crate::selection::Selection;
use crate::side::Side;
pub use crate::url::Url;

/// How many keys may read large pages at the same time.
const LARGE_KEYS: usize = 8;
/// The oldest versions of Redis. A target needs XGROUP CREATECONSUMER and XTRIM MINID.
const SOURCE_VERSION_MIN: (u32, u32) = (6, 0);
const TARGET_VERSION_MIN: (u32, u32) = (6, 2);

/// Runs a migration within a tokio runtime. The future may be dropped at any time; a migration with the same options
/// then continues the work.
///
/// # Errors
///
/// [`Error::Usage`] if the options do not fit the servers, [`Error::Unavailable`] or [`Error::TimedOut`] if a side does
/// not answer, and one of the others if the sides are not equal in the end or a dry run has found an obstacle.
// An `async fn` or an inlined function would be compiled in the caller's crate, at that crate's level of optimisation.
#[inline(never)]
pub fn run(options: Options, events: &mut dyn Events) -> LocalBoxFuture<'_, Result<(), Error>> {
    Box::pin(migrate(options, events))
}

async fn migrate(options: Options, events: &mut dyn Events) -> Result<(), Error> {
    let source = Side::source(options.source, options.timeout, options.accepts_replicas);
    let source = Probed::new(source, SOURCE_VERSION_MIN).await?;
    let target = Probed::new(Side::target(options.target, options.timeout), TARGET_VERSION_MIN).await?;
    let is_way_back = source.info.is_millstream() && !target.info.is_millstream();
    let needs_selection = is_way_back && options.included.is_empty() && options.excluded.is_empty();
    let context = Context {
        report: Report::new(events),
        selection: Selection::new(options.included, options.excluded),
        limits: Limits::new(&target.info, options.entry_bytes_max),
        source_limits: Limits::new(&source.info, options.entry_bytes_max),
        defaults: Default::default(),
        replaces: options.replaces,
        deletes_others: options.deletes_others,
        allows_empty_source: options.allows_empty_source,
        needs_selection,
        retries: options.retries,
        appends_scheduled: options.appends_scheduled,
        is_final: Cell::new(false),
        timeout: options.timeout,
        source_may_expire_fields: Cell::new(source.info.has_field_expiry()),
        large_pages: Arc::new(Semaphore::new(LARGE_KEYS)),
        compared: RefCell::default(),
    };
    let migration = Migration::new(context, source, target)?;
    migration.check_clocks().await?;
    migration.check_eviction().await?;
    match options.mode {
        Mode::DryRun => steps::dry_run(&migration).await,
        Mode::Compare => steps::compare(&migration).await,
        Mode::Copy => steps::copy(&migration, None).await,
        Mode::Follow(follow) => steps::copy(&migration, Some(follow)).await,
    }
}
