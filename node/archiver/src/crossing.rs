//! Finds where the log reaches a time, although the cluster's clock may have been set back or forward.
//!
//! The log can cross a time more than once. A crossing by a step does not count, because the clock has never shown that time. If
//! exactly one other crossing remains, it is the result. Otherwise the operator must choose a log index.
//!
//! The names of the objects show the crossings in the whole window. They hide those within one object, so the replay checks the result.

use millstream_node_archive::{ArchiveError, Folder, LogName, LogObject, Point, Until};
use millstream_streams::{Command, Proposal, TimeOffset};
use millstream_text::time::{self, Zone};

use super::replay::{Replay, Replayer};

/// After this many crossings, the search ends with a refusal.
const CROSSINGS_MAX: usize = 20;

/// A place where the log reaches the time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Crossing {
    unix_ms: u64,
    /// The first command that is not earlier. `None`: the log ends before the time.
    index: Option<u64>,
    is_step: bool,
    /// Up to this index, the log may have later times from before the clock was set back.
    from: u64,
    /// The first index of the last object that ends before the time.
    last_earlier: u64,
    /// The end of the object with the crossing.
    to: u64,
}

/// The time of a command.
struct Stamp {
    index: u64,
    at_ms: u64,
    /// The new offset, if the command is a step.
    step: Option<TimeOffset>,
}

impl Crossing {
    /// Searches the log after the oldest base, which is at `start`.
    pub(crate) async fn find(replayer: &Replayer, start: Point, unix_ms: u64) -> Result<Self, ArchiveError> {
        (replayer.on_progress)("looking for the time in the log".to_owned());
        let end = Self { unix_ms, index: None, is_step: false, from: 0, last_earlier: 0, to: u64::MAX };
        // The next crossing, while the log is before the time.
        let mut next = (start.unix_ms < unix_ms).then_some(end);
        let mut found = Vec::from_iter(next.is_none().then_some(Self { index: Some(start.log_index + 1), ..end }));
        let mut previous = None;
        for (name, _) in replayer.archive.log_after(start.log_index).await? {
            if name.unix_ms < unix_ms {
                next.get_or_insert(Self { from: name.last, ..end }).last_earlier = name.first;
                previous = Some(name);
            } else if let Some(crossing) = next
                && let Some((index, is_step)) = locate(replayer, previous, name, unix_ms).await?
            {
                found.push(Self { index: Some(index), is_step, to: name.last, ..crossing });
                next = None;
                if found.len() == CROSSINGS_MAX {
                    return Err(ambiguous(unix_ms, found.iter().map(|it| it.index)));
                }
            }
        }
        found.extend(next);
        match found.iter().filter(|it| !it.is_step).collect::<Vec<_>>()[..] {
            [only] => Ok(*only),
            _ => Err(ambiguous(unix_ms, found.iter().map(|it| it.index))),
        }
    }

    /// Returns true if the replay can begin with a base at this point.
    pub(crate) fn follows(&self, base: Point) -> bool {
        base.log_index < self.from || base.unix_ms < self.unix_ms && base.log_index < self.to
    }

    /// Applies the log up to the crossing. `end` is as for [`Replay::advance`].
    pub(crate) async fn reach(
        &self,
        replayer: &Replayer,
        mut replay: Replay,
        end: u64,
    ) -> Result<Replay, ArchiveError> {
        if replay.point().log_index < self.from {
            replay = replay.advance(Until::Index(self.from), end).await?;
            replay.next_command = None;
        }
        let replay = replay.advance(Until::BeforeTime(self.unix_ms), end).await?;
        let Point { log_index, unix_ms } = replay.point();
        if unix_ms < self.unix_ms && replay.last_included_beyond.is_none() && self.last_earlier <= log_index + 1 {
            return Ok(replay);
        }
        let is_later = |index: u64| log_index + 1 < index;
        let later = if self.index.is_none_or(is_later) {
            self.index
        } else {
            Some(replay.last_included_beyond.unwrap_or(log_index) + 1)
        };
        replayer.discard(replay).await;
        Err(ambiguous(self.unix_ms, [Some(log_index + 1), later].into_iter()))
    }
}

/// The first command of an object that is not before the time, and whether it is a step across the time. `None` for an object
/// without a whole command, whose name has the time of its upload.
async fn locate(
    replayer: &Replayer,
    previous: Option<LogName>,
    name: LogName,
    unix_ms: u64,
) -> Result<Option<(u64, bool)>, ArchiveError> {
    // The replay describes damage, if it needs the object.
    let Some(commands) = stamps(replayer, name).await? else { return Ok(Some((name.first, false))) };
    let mut offset = last_offset(name, &commands);
    if commands.iter().any(|stamp| stamp.step.is_some()) {
        offset = match previous {
            Some(previous) => stamps(replayer, previous).await?.and_then(|stamps| last_offset(previous, &stamps)),
            None => None,
        };
    }
    for &Stamp { index, at_ms, step } in &commands {
        let has_reached = |offset: Option<TimeOffset>| offset.map(|offset| unix_ms <= offset.to_unix(at_ms));
        if has_reached(offset) == Some(true) || has_reached(step) == Some(true) {
            return Ok(Some((index, has_reached(offset) == Some(false))));
        }
        offset = step.or(offset);
    }
    Ok(commands.last().map(|stamp| (stamp.index, false)))
}

/// The offset with which the name of an object was computed.
fn last_offset(name: LogName, stamps: &[Stamp]) -> Option<TimeOffset> {
    stamps.last().map(|last| TimeOffset(name.unix_ms.wrapping_sub(last.at_ms).cast_signed()))
}

/// `None` if the object is missing or damaged.
async fn stamps(replayer: &Replayer, name: LogName) -> Result<Option<Vec<Stamp>>, ArchiveError> {
    let object = replayer.archive.get(Folder::Log, name).await;
    let decode = move |_: &Replayer| {
        let object = LogObject::decode(name, &object?)?;
        let stamps = object.entries_from(0).filter_map(|(index, bytes)| {
            let Proposal { at_ms, command, .. } = Proposal::decode(bytes).ok()?;
            let step = if let Command::SetTimeOffset(step) = command { Some(TimeOffset(step.offset_ms)) } else { None };
            Some(Stamp { index, at_ms, step })
        });
        Ok(stamps.collect())
    };
    match replayer.blocking(decode).await {
        Err(ArchiveError::Damaged(_)) => Ok(None),
        stamps => stamps.map(Some),
    }
}

fn ambiguous(unix_ms: u64, indexes: impl Iterator<Item = Option<u64>>) -> ArchiveError {
    let describe =
        |index: Option<u64>| index.map_or_else(|| "after its end".to_owned(), |it| format!("at log index {it}"));
    let mut places: Vec<_> = indexes.map(describe).collect();
    places.dedup();
    ArchiveError::Invalid(format!(
        "the clock of the cluster was set across {}, so that time selects no certain point; the log passes it {}; choose the point \
         with --before-index",
        time::format(unix_ms, Zone::Utc),
        places.join(", and ")
    ))
}
