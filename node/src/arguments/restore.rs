//! The flags with which empty nodes restore a cluster.

use clap::Args;
use millstream_node::config::{ArchiveOptions, RestoreOptions, RestorePoint};
use millstream_node::offline::{ARCHIVE_HEADING, StoreArguments};
use millstream_text::time::{self, Zone};

#[derive(Args)]
pub(crate) struct RestoreFlags {
    /// If all initial members start without data, they restore the archive up to this point: latest, before:2026-12-26T14:05:30Z,
    /// before-index:N or index:N. Otherwise it does nothing
    #[arg(long, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_RESTORE", value_name = "POINT")]
    restore: Option<String>,
    /// The archive that --restore reads [default: --archive]
    #[arg(long, help_heading = ARCHIVE_HEADING, env = "MILLSTREAM_RESTORE_FROM", value_name = "LOCATION")]
    restore_from: Option<String>,
}

impl RestoreFlags {
    /// Fails with a message for the operator. Empty values count as unset, because Compose passes all variables.
    pub(super) fn options(
        &self,
        stores: &StoreArguments,
        archive: &ArchiveOptions,
    ) -> Result<Option<RestoreOptions>, String> {
        let from = self.restore_from.as_deref().filter(|text| !text.is_empty());
        let Some(text) = self.restore.as_deref().filter(|text| !text.is_empty()) else {
            if from.is_some() {
                return Err("--restore-from needs --restore, such as --restore latest".to_owned());
            }
            return Ok(None);
        };
        if archive.source.is_some() {
            return Err("--restore and --standby-of exclude each other: to restore, remove --standby-of from all nodes, and add it \
                        again only after the next `millstream cluster switch` to the other site".to_owned());
        }
        let point = point(text).map_err(|problem| format!("--restore: {problem}"))?;
        let store = match from {
            Some(location) => stores.open(location, None).map_err(|problem| format!("--restore-from: {problem}"))?,
            None => archive.store.clone().ok_or("--restore needs --archive or --restore-from")?,
        };
        Ok(Some(RestoreOptions { store, point }))
    }
}

fn point(text: &str) -> Result<RestorePoint, String> {
    let index = |number: &str| number.parse().map_err(|_| format!("{number:?} is no log index"));
    match text.split_once(':') {
        None if text == "latest" => Ok(RestorePoint::Latest),
        Some(("index", number)) => index(number).map(RestorePoint::Index),
        Some(("before-index", number)) => index(number).map(RestorePoint::BeforeIndex),
        Some(("before", date)) => {
            // A restore that is repeated after a crash must end at the same point.
            let at = |now_ms| time::parse_past(date, Zone::Local, now_ms).map_err(|error| error.to_string());
            match (at(1 << 41)?, at(1 << 42)?) {
                (unix_ms, later) if unix_ms == later => Ok(RestorePoint::BeforeTime(unix_ms)),
                _ => Err("the time needs a date, as in before:2026-12-26T14:05:30Z".to_owned()),
            }
        }
        _ => Err("expected latest, before:TIME, before-index:N or index:N".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_point_does_not_depend_on_the_time_of_the_start() {
        assert_eq!(point("latest"), Ok(RestorePoint::Latest));
        assert_eq!(point("index:7"), Ok(RestorePoint::Index(7)));
        assert_eq!(point("before-index:7"), Ok(RestorePoint::BeforeIndex(7)));
        assert_eq!(point("before:2026-01-01T00:00:00Z"), Ok(RestorePoint::BeforeTime(1_767_225_600_000)));
        for text in ["before:10m", "before:14:05", "index:-1", "7", "true"] {
            assert!(point(text).is_err(), "{text}");
        }
    }
}
