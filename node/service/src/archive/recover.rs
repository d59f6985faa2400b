//! Copies a key from an earlier state into the running cluster.
//!
//! The node replays the archive, and sends the key through the log in small [steps](Import). The key has a temporary name until
//! it is complete, so clients never see a part of it.

use std::sync::Arc;
use std::time::Duration;

use millstream_node_archive::{ArchiveError, Point, Until};
use millstream_node_replica::{Freshness, OnProgress, Replay, Replayer, Replica};
use millstream_objects::Retries;
use millstream_streams::redis::table;
use millstream_streams::{
    DeleteStream, Entry, EntryId, Import, ImportStep, Key, KeySummary, LocalLimits, Offload, Query, RangeQuery,
    Refusal, Retention, Trial,
};

use crate::archive::{BEHIND, check_readable};
use crate::audit::log::{Action, Effect, text};
use crate::{Caller, Error, Result, Service, Unavailable};

/// Limits on the entries of one step.
const PAGE_ENTRIES: u32 = 4_096;
const PAGE_BYTES: usize = 512 << 10;
/// The pause after the leader has refused a step because it is busy or absent, and before each step while uploads must make room.
const PAUSE: Duration = Duration::from_millis(200);
/// No further entries are offloaded, and none return.
const NOTHING_IS_OLD: LocalLimits = LocalLimits { max_age_ms: None, max_bytes: Some(u64::MAX) };

/// A recovered key.
#[derive(Debug)]
pub struct Recovery {
    pub from: Point,
    pub summary: KeySummary,
    /// The target had the same data already.
    pub was_present: bool,
    /// What the new key lacks, as sentences for the operator.
    pub notes: Vec<String>,
}

/// A key in an earlier state.
struct Source {
    key: Key,
    /// Has the state. `replay` has its stored entries.
    trial: Trial,
    replay: Replay,
    replayer: Replayer,
    /// For segments, which are read through the cache of the node and not by `replayer`.
    retries: Retries,
}

fn range(stream: &Key, start: EntryId, count: u32) -> RangeQuery {
    RangeQuery { stream: stream.clone(), start, end: EntryId::MAX, reverse: false, count }
}

fn refused(field: &str, problem: String) -> Error {
    Refusal::InvalidArgument { field: field.to_owned(), problem }.into()
}

fn store_outage(error: &Error) -> Option<String> {
    match error {
        Error::Archive(ArchiveError::Unavailable(problem)) => Some(problem.clone()),
        _ => None,
    }
}

impl Source {
    /// The next entries from the id `next` on, which is then advanced. `None` after the last.
    async fn page(self: &Arc<Self>, replica: &Replica, next: &mut Option<EntryId>) -> Result<Option<Vec<Entry>>> {
        let Some(start) = *next else { return Ok(None) };
        let read = || async {
            let source = self.clone();
            let page = replica.with_segments(move |_, _, segments| {
                let plan = source.trial.state().range(&range(&source.key, start, PAGE_ENTRIES));
                plan.run(&segments.with(source.replay.blocks()), PAGE_BYTES).map_err(ArchiveError::local)
            });
            Ok(page.await??.entries)
        };
        let entries = self.retries.run(store_outage, read).await?;
        *next = entries.last().and_then(|last| last.id.next());
        Ok(Some(entries).filter(|entries| !entries.is_empty()))
    }
}

impl Service {
    /// Creates `target` with the data that `key` had at `until`. Refuses a target that has other data. The service needs sessions.
    pub async fn recover(
        &self,
        caller: &Caller,
        key: Key,
        target: &Key,
        until: Until,
        on_progress: OnProgress,
    ) -> Result<Recovery> {
        check_readable(caller, &key)?;
        caller.check(const { table::named("xadd") }, [target.as_bytes()].into_iter())?;
        if self.replica.hold().is_some() {
            return Err(Refusal::Held.into());
        }
        let replaying = self.begin_replay(on_progress.clone()).await?;
        let replay = replaying.replayer.replay(until).await?;
        if replay.next_command.is_none()
            && replaying.end.is_none_or(|end| replay.point().log_index < end)
            && matches!(until, Until::BeforeTime(_))
        {
            return Err(ArchiveError::Damaged(BEHIND.to_owned()).after(replay.point()).into());
        }
        let retries = Retries::reporting_to(&on_progress);
        let open = move |replayer: &Replayer| {
            let trial = match until {
                Until::BeforeIndex(_) => replay.before_removal(&key).map_err(ArchiveError::local)?,
                _ => replay.state.trial(0, 0),
            };
            Ok(Arc::new(Source { key, trial, replay, replayer: replayer.clone(), retries }))
        };
        let source = replaying.replayer.blocking(open).await?;
        let recovery = self.recover_from(caller, &source, target, &on_progress).await;
        replaying.replayer.discard(source).await;
        recovery
    }

    async fn recover_from(
        &self,
        caller: &Caller,
        source: &Arc<Source>,
        target: &Key,
        on_progress: &OnProgress,
    ) -> Result<Recovery> {
        let from = source.replay.point();
        let absent = || refused("key", format!("it did not exist at {from}; `millstream history` finds its deletion"));
        let summary = source.trial.state().key_summary(&source.key).ok_or_else(absent)?;
        let mut notes = source.replay.damaged_bases.clone();
        self.barrier(Freshness::Linearizable).await?;
        if self.replica.with_state(|state| state.value_type(target).is_some()) {
            on_progress("comparing with the existing key".to_owned());
            return match self.is_equal(source, target).await? {
                true => Ok(Recovery { from, summary, was_present: true, notes }),
                false => Err(refused(
                    "target",
                    "the key exists and has other data; choose another name with --as".to_owned(),
                )),
            };
        }
        let name = format!("millstream-recover:{:016x}", self.replica.random());
        let temporary =
            Key::from_bytes(target.db(), name.as_bytes()).map_err(|_| Error::Internal("an invalid name"))?;
        let imported = self.import(caller, source, &temporary, target, on_progress).await;
        if imported.is_err() {
            // Otherwise it expires.
            let _ = self.execute_permitted(None, caller, &DeleteStream { stream: temporary }.into()).await;
        }
        let detail = format!("{} at log index {}", text(source.key.as_bytes()), from.log_index);
        let action = Action { key: Some(target.clone()), ..Action::administrative("cluster|recover", detail) };
        self.audit_as(caller.name(), caller.origin, action, Effect::Done(Some(imported?)));
        notes.extend(summary.has_expiry.then(|| "the expiry of the key or of its fields was removed".to_owned()));
        notes.extend(describe_retention(summary.retention));
        Ok(Recovery { from, summary, was_present: false, notes })
    }

    /// Returns the log index of the last step.
    async fn import(
        &self,
        caller: &Caller,
        source: &Arc<Source>,
        temporary: &Key,
        target: &Key,
        on_progress: &OnProgress,
    ) -> Result<u64> {
        let mut other_steps = source.trial.state().export(&source.key, target);
        let mut next = Some(EntryId::MIN);
        let mut copied = 0;
        let mut log_index = 0;
        // A stream with segments may be larger than the disks, so its copy is offloaded while it grows.
        let limits = source
            .trial
            .state()
            .offload_info(&source.key)
            .map(|info| info.limits)
            .filter(|it| *it != LocalLimits::default());
        let first_pending = source.trial.state().first_pending(&source.key);
        let mut is_offloading = false;
        loop {
            let entries = source.page(&self.replica, &mut next).await?.inspect(|entries| copied += entries.len());
            // The groups come last, and their pending entries must be local then.
            let may_offload = 0 < log_index
                && entries.is_some()
                && first_pending.is_none_or(|id| next.is_some_and(|next| next <= id));
            if let Some(limits) = limits.filter(|_| may_offload != is_offloading) {
                let limits = if may_offload { limits } else { NOTHING_IS_OLD };
                self.execute_for_node(&Offload::Configure(temporary.clone(), limits).into()).await?;
                is_offloading = may_offload;
            }
            let Some(step) = entries.map(ImportStep::entries).or_else(|| other_steps.next()) else {
                if let Some(limits) = limits {
                    self.execute_for_node(&Offload::Configure(target.clone(), limits).into()).await?;
                }
                return Ok(log_index);
            };
            if is_offloading && !self.replica.has_room_for_segment().await {
                tokio::time::sleep(PAUSE).await;
            }
            on_progress(format!("copying the key: {copied} entries so far"));
            let command = Import { key: temporary.clone(), is_first: log_index == 0, step }.into();
            log_index = loop {
                match self.execute(None, caller, &command).await {
                    Err(Error::Unavailable(Unavailable::Overloaded { .. } | Unavailable::NoLeader)) => {
                        tokio::time::sleep(PAUSE).await
                    }
                    committed => break committed?.log_index,
                }
            };
        }
    }

    async fn is_equal(&self, source: &Arc<Source>, target: &Key) -> Result<bool> {
        let present = self.replica.with_state(|state| state.trial(0, 0));
        let (earlier, key) = (source.clone(), target.clone());
        let compare =
            move |_: &Replayer| Ok(earlier.trial.state().has_same_content(&earlier.key, present.state(), &key));
        if !source.replayer.blocking(compare).await? {
            return Ok(false);
        }
        let mut next = Some(EntryId::MIN);
        while let Some(start) = next
            && let Some(entries) = source.page(&self.replica, &mut next).await?
        {
            let query = Query::Range(range(target, start, entries.len() as u32));
            let found = source.retries.run(store_outage, || self.look_up(&query, PAGE_BYTES)).await?.entries;
            let Some(last) = found.last().filter(|_| entries.starts_with(&found)) else { return Ok(false) };
            next = last.id.next();
        }
        Ok(true)
    }
}

/// `None` if the retention has no limit.
fn describe_retention(Retention { max_length, min_id, max_age_ms, max_bytes, .. }: Retention) -> Option<String> {
    let limits = [
        max_length.map(|length| format!("{length} entries")),
        min_id.map(|id| format!("ids from {id}")),
        max_age_ms.map(|ms| format!("an age of {}", millstream_units::duration::exact(ms))),
        max_bytes.map(|bytes| format!("{bytes} bytes")),
    ];
    let limits = limits.into_iter().flatten().collect::<Vec<_>>().join(", ");
    (!limits.is_empty())
        .then(|| format!("the retention was removed, because it could delete the entries at once; it was: {limits}"))
}
