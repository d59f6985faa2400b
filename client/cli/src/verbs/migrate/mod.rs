//! `migrate`: the options, signals and output of a migration. The crate `millstream-migrate` does the work.

mod cluster_address;
mod finish;
mod side;
mod tls;

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use millstream_migrate::{Events, Follow, Mode, Options, RetryMethod};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};

use self::finish::Finish;
pub(crate) use self::side::Cluster;
use self::side::SideOptions;
use crate::error::CliError;
use crate::login::TlsFiles;
use crate::output::Output;
use crate::parse;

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
    /// With --follow: the pause between two passes over all keys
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
    #[arg(long, value_name = "BYTES", default_value_t = 1 << 20, value_parser = parse::bytes::<usize>)]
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

/// The values of `--retries`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Method {
    /// Append them again with new ids. Other groups that have entries left to read get them, too
    Append,
    /// Move the group back to the first of them. Ids and order stay, but the group gets the acknowledged entries after it again
    Rewind,
}

impl From<Method> for RetryMethod {
    fn from(method: Method) -> Self {
        match method {
            Method::Append => Self::Append,
            Method::Rewind => Self::Rewind,
        }
    }
}

impl Events for Output {
    fn print(&mut self, text: &str, json: Value) -> io::Result<()> {
        self.result(text, json)?;
        self.flush()
    }
}

impl Migrate {
    pub(crate) async fn run(&self, cluster: Cluster<'_>, out: &mut Output) -> Result<(), CliError> {
        if !self.unexpected.is_empty() {
            return Err(CliError::Usage("an argument has no option; a URL needs --from or --to".to_owned()));
        }
        let usage = |error| CliError::Usage(format!("cannot handle signals: {error}"));
        let mut interrupt = signal(SignalKind::interrupt()).map_err(usage)?;
        let mut terminate = signal(SignalKind::terminate()).map_err(usage)?;
        let finish = if self.follow { Some(Finish::listen().map_err(usage)?) } else { None };
        // Every write is a transaction that leaves a correct mark, so the migration can end at any time.
        tokio::select! {
            outcome = self.migrate(cluster, finish, out) => return outcome,
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        Err(CliError::Migration { message: "interrupted; the same command continues".to_owned(), exit_code: 130 })
    }

    async fn migrate(&self, cluster: Cluster<'_>, finish: Option<Finish>, out: &mut Output) -> Result<(), CliError> {
        let source = self.source().resolve(cluster).await?;
        let target = self.target().resolve(cluster).await?;
        let mode = match finish {
            _ if self.dry_run => Mode::DryRun,
            _ if self.compare => Mode::Compare,
            Some(finish) => Mode::Follow(Follow {
                finish: Box::pin(finish.requested()),
                interval: self.interval,
                is_quick: self.quick_finish,
            }),
            None => Mode::Copy,
        };
        let options = Options {
            source,
            target,
            mode,
            included: self.key.clone(),
            excluded: self.exclude.clone(),
            accepts_replicas: self.from_replica,
            replaces: self.replace,
            deletes_others: self.delete_others,
            allows_empty_source: self.allow_empty_source,
            retries: self.retries.map(RetryMethod::from),
            appends_scheduled: self.append_scheduled,
            entry_bytes_max: self.entry_bytes_max,
            timeout: cluster.timeout,
        };
        Ok(millstream_migrate::run(options, out).await?)
    }

    fn source(&self) -> SideOptions<'_> {
        SideOptions {
            option: "--from",
            password_variable: "MILLSTREAM_FROM_PASSWORD",
            url: self.from.as_deref(),
            password_file: self.from_password_file.as_deref(),
            tls: TlsFiles::new(&self.from_tls_ca, &self.from_tls_cert, &self.from_tls_key),
        }
    }

    fn target(&self) -> SideOptions<'_> {
        SideOptions {
            option: "--to",
            password_variable: "MILLSTREAM_TO_PASSWORD",
            url: self.to.as_deref(),
            password_file: self.to_password_file.as_deref(),
            tls: TlsFiles::new(&self.to_tls_ca, &self.to_tls_cert, &self.to_tls_key),
        }
    }
}
