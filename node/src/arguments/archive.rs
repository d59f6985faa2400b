//! The flags for the archive and for a standby.

use std::time::Duration;

use clap::Args;
use millstream_node::config::ArchiveOptions;
use millstream_node::offline::{ARCHIVE_HEADING, StoreArguments};

/// A shorter window would make bases all the time.
const WINDOW_MIN: Duration = Duration::from_secs(10);
/// A smaller cache would drop a segment while the next one is read ahead.
const CACHE_BYTES_MIN: usize = 16 << 20;

#[derive(Args)]
pub(crate) struct ArchiveArguments {
    /// How much of the past can be restored; older objects are deleted
    #[arg(long, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_ARCHIVE_WINDOW", value_name = "TIME", default_value = "7d", value_parser = window)]
    archive_window: Duration,
    /// Makes a node without data a standby: it follows this archive and serves only reads, until `millstream cluster release`
    #[arg(long, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_STANDBY_OF", value_name = "LOCATION")]
    standby_of: Option<String>,
    /// Memory for old entries that were read from the archive; each concurrent reader needs 10 MiB
    #[arg(long, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_ARCHIVE_CACHE_BYTES", value_name = "SIZE", default_value = "128MiB", value_parser = cache_bytes)]
    archive_cache_bytes: usize,
    #[command(flatten)]
    pub(crate) store: StoreArguments,
}

fn window(text: &str) -> Result<Duration, String> {
    let window = millstream_text::duration::parse(text).map_err(|error| error.to_string())?;
    if window < WINDOW_MIN { Err(format!("must be at least {}s", WINDOW_MIN.as_secs())) } else { Ok(window) }
}

fn cache_bytes(text: &str) -> Result<usize, String> {
    let bytes = millstream_text::size::parse(text).map_err(|error| error.to_string())?;
    usize::try_from(bytes)
        .ok()
        .filter(|bytes| CACHE_BYTES_MIN <= *bytes)
        .ok_or_else(|| format!("must be at least {}MiB", CACHE_BYTES_MIN >> 20))
}

impl ArchiveArguments {
    /// Fails with a message for the operator.
    pub(super) fn options(&self) -> Result<ArchiveOptions, String> {
        let source = self.standby_of.as_ref().map(|location| self.store.open(location, None));
        Ok(ArchiveOptions {
            source: source.transpose().map_err(|problem| format!("--standby-of: {problem}"))?,
            window: self.archive_window,
            cache_bytes: self.archive_cache_bytes,
            ..self.store.options()?
        })
    }
}
