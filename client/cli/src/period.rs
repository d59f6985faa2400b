//! `--since` and `--until`, for the verbs whose arguments `start` and `end` bound a range of ids.

use std::ops::Bound;

use clap::Args;
use millstream_client::EntryId;

use crate::error::CliError;
use crate::parse;

#[derive(Args)]
pub(crate) struct Period {
    /// Start the range at this time: 10m is ten minutes ago; 2026-12-26 and 2026-12-26T09:15 are local time
    #[arg(long, value_name = "TIME", value_parser = parse::since, conflicts_with = "start")]
    since: Option<EntryId>,
    /// End the range at this time, inclusive; a date alone is the start of that day
    #[arg(long, value_name = "TIME", value_parser = parse::until, conflicts_with = "end")]
    until: Option<EntryId>,
}

impl Period {
    pub(crate) fn is_given(&self) -> bool {
        self.since.is_some() || self.until.is_some()
    }

    /// The bounds, with `start` and `end` for the options that are absent.
    ///
    /// # Errors
    ///
    /// Those of [`check_order`].
    pub(crate) fn or(
        &self,
        start: Bound<EntryId>,
        end: Bound<EntryId>,
    ) -> Result<(Bound<EntryId>, Bound<EntryId>), CliError> {
        check_order(self.since, self.until)?;
        Ok((self.since.map_or(start, Bound::Included), self.until.map_or(end, Bound::Included)))
    }
}

/// Fails with [`CliError::Usage`] if the times are swapped: an empty result would look as if there were no entries.
pub(crate) fn check_order(since: Option<EntryId>, until: Option<EntryId>) -> Result<(), CliError> {
    match since.zip(until) {
        Some((since, until)) if until < since => Err(CliError::Usage("--since is later than --until".to_owned())),
        _ => Ok(()),
    }
}
