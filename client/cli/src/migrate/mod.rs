//! `migrate`: copies keys from one server of the Redis protocol to another, and compares them.
//!
//! A migration is a sequence of passes over all keys (`steps`). A pass reads each key on both sides and changes what differs
//! (`visit`); it never relies on the outcome of an earlier write. So following the source, resuming after an interruption and
//! recovering from a failover are the same operation. The verdict comes from a pass that only reads.

mod clients;
mod cluster_address;
mod context;
mod deletion;
mod error;
mod finish;
mod key;
mod limits;
mod mark;
mod migration;
mod net;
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
use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;

use self::context::Context;
use self::finish::Finish;
use self::limits::Limits;
use self::migration::{Migration, Probed};
use self::report::Report;
use self::selection::Selection;
pub(crate) use self::side::Cluster;
use self::side::SideOptions;
use self::steps::Follow;
use self::stream::retries::Method;
use crate::error::CliError;
use crate::login::TlsFiles;
use crate::output::Output;
use crate::parse;

/// Keys that read large pages at the same time.
const LARGE_KEYS: usize = 8;
/// The oldest versions of Redis. A target needs XGROUP CREATECONSUMER and XTRIM MINID.
const SOURCE_VERSION_MIN: (u32, u32) = (6, 0);
const TARGET_VERSION_MIN: (u32, u32) = (6, 2);

const AFTER_HELP: &str = "\
A URL is redis://[USER[:PASSWORD]@]HOST[:PORT][,HOST[:PORT]...][/DATABASE], or rediss://... for TLS. Further hosts are used if
one fails. The side without a URL is the cluster at --endpoints. The source is only read.
A server that is silent for --timeout has failed, and the migration stops after three times that time without service.
After an interruption, the same command continues.
Exit codes: 0 equal, 1 different, incomplete, empty or refused, 2 usage, 3 unavailable, 130 interrupted.";

/// Copies streams with their groups, and keys of other types, from Redis or back to it, and compares both sides
#[derive(Args)]
#[command(after_help = AFTER_HELP, group = clap::ArgGroup::new("url").args(["from", "to"]).multiple(true).required(true))]
pub(crate) struct Migrate {
    // URLs are parsed later, because an error of clap would repeat them with their passwords.
    /// The source: Redis 6.0 or later, Valkey, a Redis Cluster or Millstream. Without a database, all are copied
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// Accept a replica as the source, and read a Redis Cluster from its replicas. They may lack the last writes
    #[arg(long, requires = "from")]
    from_replica: bool,
    /// The target. Without a database, each key keeps its own
    #[arg(long, value_name = "URL")]
    to: Option<String>,
    /// Copy only keys that match a pattern, as in KEYS; can be repeated
    #[arg(long, value_name = "PATTERN")]
    key: Vec<OsString>,
    /// Leave out keys that match a pattern; can be repeated
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<OsString>,
    /// Write nothing; report sizes, conflicts, and everything that cannot be copied
    #[arg(long, conflicts_with_all = ["follow", "compare"])]
    dry_run: bool,
    /// Write nothing; compare both sides and print the verdict
    #[arg(long, conflicts_with_all = ["follow", "replace"])]
    compare: bool,
    /// Keep copying while the application runs. Enter or SIGUSR1 starts the final step, which copies the rest and compares
    #[arg(long)]
    follow: bool,
    /// With --follow: the pause between two passes over all keys; a plain number is seconds
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = parse::duration, requires = "follow")]
    interval: Duration,
    /// With --follow: the final step counts the entries that earlier passes have compared, instead of reading them again.
    /// It can miss a stream that was created again with the same ids, counters, and first and last entry
    #[arg(long, requires = "follow")]
    quick_finish: bool,
    /// Overwrite keys that have other data in the target
    #[arg(long)]
    replace: bool,
    /// With --replace: also delete the selected keys of the target that the source lacks, except those that it cannot store.
    /// On the way back to Redis, this needs --key or --exclude
    #[arg(long, requires = "replace")]
    delete_others: bool,
    /// Accept a source without selected keys: the verdict can be equal, and keys of the target can be deleted
    #[arg(long)]
    allow_empty_source: bool,
    /// From Millstream: after the final comparison, make the pending entries that policies would deliver again new ones for
    /// their groups. The policies themselves then do not affect the verdict
    #[arg(long, value_name = "METHOD", value_enum, conflicts_with = "compare")]
    retries: Option<Method>,
    /// From Millstream: after the final comparison, append the scheduled entries to the target, although they are not due
    #[arg(long, conflicts_with = "compare")]
    append_scheduled: bool,
    /// The value of this option at the nodes of Millstream
    #[arg(long, value_name = "BYTES", default_value_t = 1 << 20)]
    entry_bytes_max: usize,
    /// File with the password of the source [default: that in the URL, or MILLSTREAM_FROM_PASSWORD]
    #[arg(long, value_name = "FILE", requires = "from")]
    from_password_file: Option<PathBuf>,
    /// Certificates of the CAs that sign that of the source, in PEM format [default: the CAs of the system]
    #[arg(long, value_name = "FILE", requires = "from")]
    from_tls_ca: Option<PathBuf>,
    /// Certificate of this client, if the source requires one
    #[arg(long, value_name = "FILE", requires_all = ["from", "from_tls_key"])]
    from_tls_cert: Option<PathBuf>,
    /// Private key of that certificate
    #[arg(long, value_name = "FILE", requires = "from_tls_cert")]
    from_tls_key: Option<PathBuf>,
    /// File with the password of the target [default: that in the URL, or MILLSTREAM_TO_PASSWORD]
    #[arg(long, value_name = "FILE", requires = "to")]
    to_password_file: Option<PathBuf>,
    /// Certificates of the CAs that sign that of the target, in PEM format [default: the CAs of the system]
    #[arg(long, value_name = "FILE", requires = "to")]
    to_tls_ca: Option<PathBuf>,
    /// Certificate of this client, if the target requires one
    #[arg(long, value_name = "FILE", requires_all = ["to", "to_tls_key"])]
    to_tls_cert: Option<PathBuf>,
    /// Private key of that certificate
    #[arg(long, value_name = "FILE", requires = "to_tls_cert")]
    to_tls_key: Option<PathBuf>,
    // A URL whose option was forgotten must not reach an error of clap either.
    #[arg(hide = true)]
    unexpected: Vec<OsString>,
}

impl Migrate {
    pub(crate) async fn run(&self, cluster: Cluster<'_>, out: &mut Output) -> Result<(), CliError> {
        if !self.unexpected.is_empty() {
            return Err(CliError::Usage("an argument has no option; a URL needs --from or --to".to_owned()));
        }
        let usage = |error| CliError::Usage(format!("cannot handle signals: {error}"));
        let mut interrupt = signal(SignalKind::interrupt()).map_err(usage)?;
        let mut terminate = signal(SignalKind::terminate()).map_err(usage)?;
        let finish = self.follow.then(Finish::listen).transpose().map_err(usage)?;
        // Every write is a transaction that leaves a correct mark, so the migration can end at any time.
        tokio::select! {
            outcome = self.migrate(cluster, finish, out) => return outcome,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        Err(CliError::Migration { message: "interrupted; the same command continues".to_owned(), exit_code: 130 })
    }

    async fn migrate(&self, cluster: Cluster<'_>, finish: Option<Finish>, out: &mut Output) -> Result<(), CliError> {
        let (source, target) = (self.source().resolve(cluster).await?, self.target().resolve(cluster).await?);
        let (source, target) =
            (Probed::new(source, SOURCE_VERSION_MIN).await?, Probed::new(target, TARGET_VERSION_MIN).await?);
        let is_way_back = source.info.is_millstream() && !target.info.is_millstream();
        let context = Context {
            report: Report::new(out),
            selection: Selection::new(self.key.clone(), self.exclude.clone()),
            limits: Limits::new(&target.info, self.entry_bytes_max),
            source_limits: Limits::new(&source.info, self.entry_bytes_max),
            replaces: self.replace,
            deletes_others: self.delete_others,
            allows_empty_source: self.allow_empty_source,
            needs_selection: is_way_back && self.key.is_empty() && self.exclude.is_empty(),
            retries: self.retries,
            appends_scheduled: self.append_scheduled,
            is_final: Cell::new(false),
            timeout: cluster.timeout,
            source_may_expire_fields: Cell::new(!source.info.is_millstream()),
            large_pages: Arc::new(Semaphore::new(LARGE_KEYS)),
            compared: RefCell::default(),
        };
        let migration = Migration::new(context, source, target)?;
        migration.check_clocks().await?;
        migration.check_eviction().await?;
        let follow = finish.map(|finish| Follow { finish, interval: self.interval, is_quick: self.quick_finish });
        Ok(match () {
            () if self.dry_run => steps::dry_run(&migration).await,
            () if self.compare => steps::compare(&migration).await,
            () => steps::copy(&migration, follow).await,
        }?)
    }

    fn source(&self) -> SideOptions<'_> {
        SideOptions {
            side: "source",
            option: "--from",
            password_variable: "MILLSTREAM_FROM_PASSWORD",
            url: self.from.as_deref(),
            password_file: self.from_password_file.as_deref(),
            tls: TlsFiles::new(&self.from_tls_ca, &self.from_tls_cert, &self.from_tls_key),
            may_restart: false,
            accepts_replicas: self.from_replica,
        }
    }

    fn target(&self) -> SideOptions<'_> {
        SideOptions {
            side: "target",
            option: "--to",
            password_variable: "MILLSTREAM_TO_PASSWORD",
            url: self.to.as_deref(),
            password_file: self.to_password_file.as_deref(),
            tls: TlsFiles::new(&self.to_tls_ca, &self.to_tls_cert, &self.to_tls_key),
            may_restart: true,
            accepts_replicas: false,
        }
    }
}
