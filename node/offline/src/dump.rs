//! Prints the content of a data directory: one line, or one JSON object, per item.

use std::path::Path;

use millstream_node_replica::inspect;
use millstream_node_storage::wal::{self, Content, DumpedFrame};
use millstream_node_storage::{Identity, Inspected, StoreError};
use millstream_node_types::{LogId, LogPayload, Vote};
use millstream_node_world::World;
use serde_json::{Value, json};

use super::error::ToolError;
use super::scratch::StoredState;

/// The part of a data directory to print.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Part {
    /// All records of the log, with their commands
    Log,
    /// All rows of the state
    Store,
    /// The identity of the node that owns the directory
    Identity,
}

/// What to print.
#[derive(Debug, Clone, Copy)]
pub struct Dump {
    pub part: Part,
    /// Skips log entries before this index, and all records before the first entry that is printed. It does not apply
    /// to the state, whose rows have no index.
    pub from: u64,
    /// Maximum number of lines.
    pub limit: u64,
    pub json: bool,
}

/// Prints a part of the data directory of a node that does not run. Changes nothing in it. Calls `line` for each line,
/// until it returns false. The state is copied to a new directory in `scratch` and read there. Blocks on files.
pub fn dump(
    world: &World,
    data_dir: &Path,
    scratch: Option<&Path>,
    what: Dump,
    progress: &mut dyn FnMut(&str, u64),
    line: &mut dyn FnMut(&str) -> bool,
) -> Result<(), ToolError> {
    let directory = Inspected::open(world, data_dir)?;
    let mut lines = Lines { what, shown: 0, line };
    match what.part {
        Part::Identity => {
            identity(directory.identity?, &mut lines);
            Ok(())
        }
        Part::Log => log(world, &directory, &mut lines),
        Part::Store => store(world, &directory, scratch, progress, &mut lines),
    }
}

/// The output, with its limit.
struct Lines<'l> {
    what: Dump,
    shown: u64,
    line: &'l mut dyn FnMut(&str) -> bool,
}

impl Lines<'_> {
    /// Prints one item as text or as JSON. Returns whether to continue.
    fn show(&mut self, text: impl FnOnce() -> String, json: impl FnOnce() -> Value) -> bool {
        if self.what.limit <= self.shown {
            return false;
        }
        self.shown += 1;
        let shown = if self.what.json { json().to_string() } else { text() };
        (self.line)(&shown) && self.shown < self.what.limit
    }
}

fn identity(identity: Identity, lines: &mut Lines<'_>) {
    let Identity { node_id, incarnation, cluster_id, has_log } = identity;
    lines.show(
        || {
            let cluster = cluster_id.as_deref().unwrap_or("none yet");
            format!("node {node_id}, incarnation {incarnation:016x}, cluster {cluster}, has a log: {has_log}")
        },
        || {
            let incarnation = format!("{incarnation:016x}");
            json!({ "node_id": node_id, "incarnation": incarnation, "cluster_id": cluster_id, "has_log": has_log })
        },
    );
}

fn log(world: &World, directory: &Inspected, lines: &mut Lines<'_>) -> Result<(), ToolError> {
    let damaged = |error: wal::WalError| ToolError::Damaged(error.to_string());
    let mut begun = lines.what.from == 0;
    for frame in wal::dump(world, &directory.wal_path()).map_err(damaged)? {
        let frame = frame.map_err(damaged)?;
        begun |= matches!(&frame.content, Content::Append(entry) if lines.what.from <= entry.log_id.index);
        if begun && !lines.show(|| frame_text(&frame), || frame_json(&frame)) {
            break;
        }
    }
    Ok(())
}

/// The kind of a frame, its log id or index, and the rest of its content.
fn frame_parts(content: &Content) -> (&'static str, Option<String>, Option<String>) {
    let shown = |log_id: &LogId| log_id.to_string();
    match content {
        Content::Append(entry) => {
            let rest = match &entry.payload {
                LogPayload::Blank => "blank".to_owned(),
                LogPayload::Normal(proposal) => match millstream_streams::describe_proposal(&proposal.0) {
                    Ok(text) => text,
                    Err(error) => format!("a proposal that cannot be decoded: {error}"),
                },
                LogPayload::Membership(membership) => format!("membership {membership}"),
            };
            ("append", Some(shown(&entry.log_id)), Some(rest))
        }
        Content::Vote(vote) => ("vote", None, Some(vote_text(vote))),
        Content::Truncate(after) => ("truncate", after.as_ref().map(shown), None),
        Content::Purge(up_to) => ("purge", Some(shown(up_to)), None),
        Content::Committed(up_to) => ("committed", up_to.as_ref().map(shown), None),
        Content::Next(index) => ("next", Some(index.to_string()), None),
    }
}

fn vote_text(vote: &Vote) -> String {
    let committed = if vote.committed { ", committed" } else { "" };
    format!("term {} for node {}{committed}", vote.leader_id.term, vote.leader_id.node_id)
}

fn frame_text(frame: &DumpedFrame) -> String {
    let DumpedFrame { segment, offset, group, batch, content, .. } = frame;
    let (kind, log_id, rest) = frame_parts(content);
    let shown: Vec<String> = [log_id, rest].into_iter().flatten().collect();
    let shown = if shown.is_empty() { "nothing".to_owned() } else { shown.join(" ") };
    format!("{segment:016x}:{offset:<8} batch {batch} group {group} {kind} {shown}")
}

fn frame_json(frame: &DumpedFrame) -> Value {
    let DumpedFrame { segment, offset, group, batch, content, .. } = frame;
    let (kind, log_id, rest) = frame_parts(content);
    let index = match content {
        Content::Append(entry) => Some(entry.log_id.index),
        _ => None,
    };
    json!({
        "segment": segment, "offset": offset, "batch": batch, "group": group, "kind": kind, "index": index,
        "log_id": log_id, "content": rest,
    })
}

fn store(
    world: &World,
    directory: &Inspected,
    scratch: Option<&Path>,
    progress: &mut dyn FnMut(&str, u64),
    lines: &mut Lines<'_>,
) -> Result<(), ToolError> {
    let failed = |error: StoreError| match error {
        StoreError::Corrupt { what } => ToolError::Damaged(what),
        StoreError::Io(error) => ToolError::io("the state cannot be read")(error),
        other => ToolError::io("the state cannot be read")(std::io::Error::other(other)),
    };
    let Some(stored) = StoredState::find(world, &directory.state_path()).map_err(failed)? else { return Ok(()) };
    let copy = stored.copy(world, scratch, |bytes| progress("copy of the state", bytes))?;
    let opened = stored.open(world, copy).map_err(failed)?;
    for row in opened.store.scan(&[], &[0xff]) {
        let more = match row {
            Ok((key, value)) => {
                let shown = inspect::describe(&key, &value);
                let key = || key.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
                match shown {
                    Ok(text) => lines.show(
                        || text.clone(),
                        || json!({ "key": key(), "bytes": value.len(), "content": text.clone() }),
                    ),
                    Err(problem) => lines.show(
                        || format!("damaged: {problem}"),
                        || json!({ "key": key(), "bytes": value.len(), "damage": problem.clone() }),
                    ),
                }
            }
            Err(StoreError::Corrupt { what }) => {
                lines.show(|| format!("damaged: {what}"), || json!({ "damage": what.clone() }))
            }
            Err(error) => return Err(failed(error)),
        };
        if !more {
            break;
        }
    }
    Ok(())
}
