//! `archive status|verify`.

use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Subcommand;
use indicatif::ProgressBar;
use millstream_client::proto::admin::{self as pb, RestorePoint, RestoreWindow};
use millstream_client::{ArchiveRequest, Client};
use millstream_text::escape;
use millstream_text::size;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::clock;
use crate::error::CliError;
use crate::output::{Format, Output, say};

const NODE: &str = "millstream-node";
/// A node reports its progress every second. After this many equal reports, the user learns what it waits for.
const STALL_REPORTS: u64 = 10;

#[derive(Subcommand)]
pub(crate) enum Archive {
    /// Shows the points that can be restored. Exit code: 1 if the archive needs attention
    Status,
    /// Proves that the archive can be restored: a node restores it into a temporary directory, and checks all checksums and
    /// digests. Exit code: 1 if it is damaged
    Verify {
        /// Check this backup file instead, with the program millstream-node of this machine
        file: Option<PathBuf>,
        /// Check all bases, the whole log and all offloaded entries, and not only the newest base and the log after it
        #[arg(long, conflicts_with = "file")]
        all: bool,
    },
}

impl Archive {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        match self {
            Self::Status => status(call(client, pb::GetArchiveRequest {}).await?, out),
            Self::Verify { file: Some(file), .. } => verify_file(&file, out.format()),
            Self::Verify { file: None, all } => {
                let pb::Verification { window, log_entries, digests_compared } =
                    call(client, pb::VerifyArchiveRequest { all }).await?;
                let window = window.unwrap_or_default();
                let noun = if digests_compared == 1 { "digest" } else { "digests" };
                let text =
                    format!("restored {}; all checksums and {digests_compared} {noun} match", window_text(&window));
                let json = json!({ "window": window_json(&window), "log_entries": log_entries, "digests_compared": digests_compared });
                Ok(out.result(text, json)?)
            }
        }
    }
}

/// Notices that the progress of a call stays the same, as it does for minutes while the archive is down.
#[derive(Default)]
struct Stall {
    text: String,
    reports: u64,
}

impl Stall {
    /// Returns a line for the user, once for each text that lasts.
    fn note(&mut self, text: &str) -> Option<String> {
        if self.text != text {
            *self = Self { text: text.to_owned(), reports: 0 };
        }
        self.reports += 1;
        let detail = if text.is_empty() { "`millstream cluster health` shows whether its archive works" } else { text };
        (self.reports == STALL_REPORTS).then(|| format!("millstream: waiting for the node: {detail}"))
    }
}

/// Shows the progress on stderr, if that is a terminal. A long wait is reported in any case.
pub(super) async fn call<R: ArchiveRequest>(client: &Client, request: R) -> Result<R::Output, CliError> {
    let spinner = ProgressBar::new_spinner();
    let stall = Mutex::new(Stall::default());
    let on_progress = |text: &str| {
        let text = escape::line(text).into_owned();
        let line = stall.lock().note(&text);
        if let Some(line) = line {
            spinner.suspend(|| say(line));
        }
        spinner.set_message(text);
    };
    let result = client.archive(request, on_progress).await;
    spinner.finish_and_clear();
    Ok(result?)
}

pub(super) fn point_text(point: Option<RestorePoint>) -> String {
    let RestorePoint { log_index, unix_ms } = point.unwrap_or_default();
    format!("{} (log index {log_index})", clock::date(unix_ms))
}

pub(super) fn point_json(point: Option<RestorePoint>) -> Value {
    let RestorePoint { log_index, unix_ms } = point.unwrap_or_default();
    json!({ "log_index": log_index, "unix_ms": unix_ms })
}

pub(super) fn window_text(window: &RestoreWindow) -> String {
    format!("from {} to {}", point_text(window.first), point_text(window.last))
}

fn window_json(window: &RestoreWindow) -> Value {
    json!({ "first": point_json(window.first), "last": point_json(window.last) })
}

fn status(content: pb::ArchiveContent, out: &mut Output) -> Result<(), CliError> {
    let pb::ArchiveContent { location, cluster_id, windows, bases, bytes, other_cluster_ids, problems } = content;
    let mut text =
        format!("{}, cluster {cluster_id}: {}, bases: {bases}", escape::line(&location), size::format(bytes));
    text.extend(windows.iter().map(|window| format!("\ncan be restored {}", window_text(window))));
    text.extend(other_cluster_ids.iter().map(|id| format!("\nthe cluster {id} has its archive at the same location")));
    text.extend(problems.iter().map(|problem| format!("\nproblem: {}", escape::line(problem))));
    let json = json!({
        "location": location,
        "cluster_id": cluster_id,
        "windows": windows.iter().map(window_json).collect::<Vec<_>>(),
        "bases": bases,
        "bytes": bytes,
        "other_cluster_ids": other_cluster_ids,
        "problems": problems,
    });
    let printed = out.result(text, json).and_then(|()| out.flush());
    if problems.is_empty() { Ok(printed?) } else { Err(CliError::Reported { exit_code: 1 }) }
}

/// Only the server has the code that restores a state.
fn verify_file(file: &Path, format: Format) -> Result<(), CliError> {
    let beside = std::env::current_exe().ok().map(|own| own.with_file_name(NODE)).filter(|node| node.exists());
    let mut node = Command::new(beside.unwrap_or_else(|| NODE.into()));
    node.args(["archive", "verify"]).args(matches!(format, Format::Json).then_some("--json")).arg("--").arg(file);
    let status = node
        .status()
        .map_err(|error| CliError::Usage(format!("{NODE} checks the file, and cannot be started: {error}")))?;
    match status.code() {
        Some(0) => Ok(()),
        code => Err(CliError::Reported { exit_code: if code == Some(1) { 1 } else { 2 } }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_progress_that_stays_the_same_is_reported() {
        let mut stall = Stall::default();
        assert_eq!((0..30).find_map(|entries| stall.note(&format!("{entries} entries"))), None);
        for (text, expected) in [("", "cluster health"), ("trying again for 280 s", "trying again")] {
            let lines: Vec<_> = (0..30).filter_map(|_| stall.note(text)).collect();
            assert!(lines.len() == 1 && lines[0].contains(expected), "{lines:?}");
        }
    }
}
