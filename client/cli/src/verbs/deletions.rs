//! `deletions finalize|status`: the removal of deleted data from the files of the nodes.

use std::time::{Duration, Instant};

use clap::Subcommand;
use millstream_client::proto::admin::{FinalizeDeletionsRequest, GetDeletionsRequest, GetDeletionsResponse};
use millstream_client::{Client, Error};
use millstream_text::escape;
use serde_json::{Value, json};

use crate::error::CliError;
use crate::output::{Output, say};
use crate::{clock, parse};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time between two messages about the nodes that have not finished.
const MESSAGE_INTERVAL: Duration = Duration::from_secs(10);
/// The streams with copies that the text names.
const NAMED_STREAMS_MAX: usize = 20;

/// What a finalization never reaches.
const OTHER_COPIES: [&str; 6] = [
    "earlier backup files, disk snapshots, and the directories of removed nodes",
    "the nodes and the archive from before a restore or a switch of sites",
    "a standby, which does the same by itself: `millstream deletions status` at each of its nodes must show this log index",
    "what applications have written to other streams, values and idempotency keys",
    "the replies of scripts and of commands such as GETDEL, which are kept for retries: finalize again after an hour",
    "a hash of each erased key, until later appends make its stream rewrite the index",
];

#[derive(Subcommand)]
pub(crate) enum Deletions {
    /// Removes all data that was deleted so far from the files of all nodes, and waits until that is done
    ///
    /// Each node copies its whole store once, and needs free disk space for that copy. The nodes continue if you interrupt the command.
    Finalize {
        /// How long to wait. If a node has not finished by then, the exit code is 1
        #[arg(long, value_name = "TIME", default_value = "10m", value_parser = parse::duration)]
        wait: Duration,
    },
    /// Shows how far the last `deletions finalize` has come; the exit code is 1 until all nodes have finished
    Status,
}

impl Deletions {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let began = Instant::now();
        let wait = match self {
            Self::Finalize { wait } => client.call(FinalizeDeletionsRequest::default()).await.map(|_| wait)?,
            Self::Status => Duration::ZERO,
        };
        let mut said = began;
        loop {
            let status = match client.call(GetDeletionsRequest::default()).await {
                Err(Error::Unavailable { .. } | Error::OutcomeUnknown { .. }) if began.elapsed() < wait => {
                    say("the finalization has begun, but the cluster does not answer now");
                    tokio::time::sleep(POLL_INTERVAL).await;
                    continue;
                }
                status => status?,
            };
            if status.unfinished_nodes.is_empty() || wait <= began.elapsed() {
                out.result(text(&status), as_json(&status))?;
                out.flush()?;
                return if is_final(&status) { Ok(()) } else { Err(CliError::Reported { exit_code: 1 }) };
            }
            if MESSAGE_INTERVAL <= said.elapsed() {
                said = Instant::now();
                unfinished(&status).for_each(say);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

fn is_final(status: &GetDeletionsResponse) -> bool {
    0 < status.log_index && status.unfinished_nodes.is_empty()
}

fn unfinished(status: &GetDeletionsResponse) -> impl Iterator<Item = String> {
    status.unfinished_nodes.iter().map(|(id, why)| format!("node {id} has not finished: {}", escape::line(why)))
}

fn text(status: &GetDeletionsResponse) -> String {
    if status.log_index == 0 {
        return "deletions were never finalized; run `millstream deletions finalize`".to_owned();
    }
    let mut lines =
        vec![format!("data deleted before {} (log index {})", clock::date(status.unix_ms), status.log_index)];
    if !is_final(status) {
        lines.extend(unfinished(status));
        lines.push("the nodes continue; check with `millstream deletions status`".to_owned());
        return lines.join("\n");
    }
    lines.push("is in no node's files".to_owned());
    if 0 < status.archive_final_unix_ms {
        let date = clock::date(status.archive_final_unix_ms);
        lines.push(format!("leaves the archive by {date}, if the cluster and its archive work until then"));
    }
    lines.push("can still have copies in:".to_owned());
    for copies in status.streams_with_copies.iter().take(NAMED_STREAMS_MAX) {
        let stream = escape::line(&copies.stream);
        lines.push(match copies.kind.as_str() {
            "dead_letters" => format!("  the dead letters in {stream}"),
            "scheduled" => format!("  the scheduled entries of {stream}"),
            _ => format!("  the trimmed or redriven entries that are pending in {stream}"),
        });
    }
    let further =
        status.streams_with_copies_count.saturating_sub(status.streams_with_copies.len().min(NAMED_STREAMS_MAX) as u64);
    lines.extend(
        (0 < further).then(|| format!("  {further} further streams; --output json names those that you may read")),
    );
    lines.extend(OTHER_COPIES.map(|place| format!("  {place}")));
    lines.join("\n")
}

fn as_json(status: &GetDeletionsResponse) -> Value {
    let nodes = status.unfinished_nodes.iter().map(|(id, why)| json!({ "node_id": id, "reason": why }));
    let streams = status.streams_with_copies.iter().map(|it| json!({ "stream": it.stream, "kind": it.kind }));
    json!({
        "final": is_final(status),
        "log_index": status.log_index,
        "unix_ms": status.unix_ms,
        "unfinished_nodes": nodes.collect::<Value>(),
        "archive_final_unix_ms": Some(status.archive_final_unix_ms).filter(|ms| 0 < *ms),
        "streams_with_copies": streams.collect::<Value>(),
        "streams_with_copies_count": status.streams_with_copies_count,
        "other_copies": OTHER_COPIES,
    })
}
