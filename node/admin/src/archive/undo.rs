//! Undoes the damage to any number of keys with one replay, while clients use them.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use millstream_node_archive::{ArchiveError, Until};
use millstream_node_archiver::{OnProgress, Replay, Replayer};
use millstream_node_replica::Freshness;
use millstream_streams::redis::table;
use millstream_streams::undo::{KeyCopy, Loss, Losses, Plan, Planner, Selection, describe_retention, key_named_by};
use millstream_streams::{ConfigureStream, Key, Refusal, Reply, Retention, State, ValueType};
use parking_lot::Mutex;

use super::import::{Importer, refused};
use crate::archive::{BEHIND, FLUSH_TIME, Replaying, Source, check_readable};
use crate::{Admin, Caller, Error, Result, Unavailable};
use millstream_node_service::audit::{Action, Effect, text};

/// The keys that a result describes. Further ones that are not restored follow until the result has about this many bytes.
const KEYS_SHOWN: usize = 1_000;
const RESULT_BYTES_MAX: usize = 2 << 20;
/// The hashes that a problem of a queue names.
const NAMES_SHOWN: usize = 20;
/// Small keys are imported concurrently, so that their steps share commits.
const CONCURRENT_KEYS: usize = 64;
const SMALL_BYTES: u64 = 64 << 10;
/// By this many milliseconds the clock of a client may be ahead.
const CLOCK_TOLERANCE_MS: u64 = 2_000;

/// See `UndoRequest` of the gRPC API.
#[derive(Debug, Clone)]
pub struct Undo {
    pub selection: Selection,
    /// [`Until::BeforeIndex`] or [`Until::BeforeTime`].
    pub before: Until,
    pub may_merge: bool,
    pub is_dry_run: bool,
    pub source: Source,
}

/// The result of an undo, with the number of keys for each outcome.
#[derive(Debug, Clone, Default)]
pub struct Undone {
    /// First those that are not restored, then the changed ones with notes. A large result is cut.
    pub keys: Vec<UndoneKey>,
    pub recovered: u64,
    pub merged: u64,
    pub unchanged: u64,
    /// The keys that are not restored exactly. This includes the `incomplete` ones.
    pub conflicts: u64,
    pub incomplete: u64,
}

#[derive(Debug, Clone)]
pub struct UndoneKey {
    pub key: Key,
    pub kind: ValueType,
    /// The log entry that is undone.
    pub log_index: u64,
    pub outcome: UndoOutcome,
    /// The number of entries or elements that return.
    pub restored: u64,
    pub notes: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum UndoOutcome {
    /// The key stays as it is, and lacks lost data.
    Conflict,
    /// Lost data returns, but the key differs from what it would be without the mistake.
    Incomplete,
    Merged,
    Recovered,
    Unchanged,
}

impl UndoOutcome {
    pub fn name(self) -> &'static str {
        match self {
            Self::Conflict => "conflict",
            Self::Incomplete => "incomplete",
            Self::Merged => "merged",
            Self::Recovered => "recovered",
            Self::Unchanged => "unchanged",
        }
    }
}

impl UndoneKey {
    fn is_changed(&self) -> bool {
        matches!(self.outcome, UndoOutcome::Incomplete | UndoOutcome::Merged | UndoOutcome::Recovered)
    }

    /// Notes why the key is not restored exactly.
    fn add_problem(&mut self, problem: String) {
        self.outcome = if self.is_changed() { UndoOutcome::Incomplete } else { UndoOutcome::Conflict };
        if !self.notes.contains(&problem) {
            self.notes.insert(0, problem);
        }
    }
}

/// The retentions that were removed before the merge. They would otherwise keep trimming entries that the replay has not seen.
type Retentions = BTreeMap<Key, Retention>;

struct Planned {
    result: UndoneKey,
    copies: Vec<KeyCopy>,
}

impl Planned {
    fn new(loss: &Loss, plan: std::result::Result<Plan, String>) -> Self {
        let outcome = match &plan {
            Err(_) => UndoOutcome::Conflict,
            Ok(Plan { copy: None, .. }) => UndoOutcome::Unchanged,
            Ok(Plan { is_merge: true, .. }) => UndoOutcome::Merged,
            Ok(_) => UndoOutcome::Recovered,
        };
        let Plan { copy, second_copy, restored, mut notes, problems, removed_retention, .. } =
            plan.unwrap_or_else(|conflict| Plan { notes: vec![conflict], ..Plan::default() });
        notes.extend(describe_retention(removed_retention, millstream_text::duration::exact));
        let (key, kind) = (loss.damage.key.clone(), loss.damage.kind);
        let mut result = UndoneKey { key, kind, log_index: loss.log_index, outcome, restored, notes };
        problems.into_iter().rev().for_each(|problem| result.add_problem(problem));
        Self { result, copies: copy.into_iter().chain(second_copy).collect() }
    }

    /// A queue `jobs:wait` has the element `25` for the hash `jobs:25`. If that hash is now another job's, the element would run that
    /// job twice, or one without data. `conflicts` has such hashes, and gets the queue of each.
    fn leave_out(&mut self, conflicts: &mut BTreeMap<Key, Option<Key>>) {
        let (queue, mut left_out) = (self.result.key.clone(), Vec::new());
        let conflict = |element: &[u8]| key_named_by(&queue, element).filter(|it| conflicts.contains_key(it));
        for copy in std::mem::take(&mut self.copies) {
            let (elements, rest) = copy.without(|element| conflict(element).is_some());
            left_out.extend(elements.iter().filter_map(|element| conflict(element)));
            self.copies.extend(rest);
        }
        if left_out.is_empty() {
            return;
        }
        let mut names: Vec<_> = left_out.iter().take(NAMES_SHOWN).map(|key| text(key.as_bytes())).collect();
        names.extend((NAMES_SHOWN < left_out.len()).then(|| "and others".to_owned()));
        self.result.restored = self.result.restored.saturating_sub(left_out.len() as u64);
        if self.copies.is_empty() {
            self.result.outcome = UndoOutcome::Unchanged;
        }
        self.result.add_problem(format!(
            "{} elements are left out, because they name hashes that do not return: {}",
            left_out.len(),
            names.join(", ")
        ));
        conflicts.extend(left_out.into_iter().map(|hash| (hash, Some(queue.clone()))));
    }

    /// Keys return in this order: counters before the data of jobs, that before queues, and streams of dead letters before the groups
    /// that would create them. The second part is true for a large key.
    fn turn(&self) -> (u8, bool) {
        let rank = match self.result.kind {
            ValueType::String => 0,
            ValueType::Hash => 1,
            ValueType::Stream if self.copies.iter().any(|copy| !copy.has_policies()) => 2,
            _ => 3,
        };
        (rank, self.copies.iter().any(|copy| SMALL_BYTES < copy.local_bytes || copy.limits.is_some()))
    }
}

impl Admin {
    /// A key with a conflict is a part of the result. After an error, some keys may be done. The service needs sessions.
    pub async fn undo(&self, caller: &Caller, undo: Undo, on_progress: OnProgress) -> Result<Undone> {
        self.check_undo(caller, &undo).await?;
        let mut retentions = Retentions::new();
        loop {
            match self.try_undo(caller, &undo, &mut retentions, on_progress.clone()).await {
                Ok(Some(undone)) => return Ok(undone),
                Ok(None) => {}
                Err(error) if undo.is_dry_run || retentions.is_empty() => return Err(error),
                Err(error) => return Err(interrupted(error)),
            }
        }
    }

    /// Returns `None` if it has only removed further `retentions`.
    async fn try_undo(
        &self,
        caller: &Caller,
        undo: &Undo,
        retentions: &mut Retentions,
        on_progress: OnProgress,
    ) -> Result<Option<Undone>> {
        let replaying = self.begin_replay(&undo.source, on_progress.clone()).await?;
        // Without the newest acknowledgements, an undo would deliver their entries again. So it waits longer than other calls.
        let end =
            if replaying.end.is_some() { replaying.end } else { self.archiver.flush_archive(6 * FLUSH_TIME).await };
        let end = end.ok_or_else(|| ArchiveError::Unavailable(BEHIND.to_owned()))?;
        let (replay, losses) = replaying.replayer.find_losses(undo.selection.clone(), undo.before, end).await?;
        let importer = Importer { admin: self, caller, replay: Arc::new(replay), on_progress: &on_progress };
        let list = losses.lock().list();
        let mut done = importer.undo_all(&replaying, undo, list, retentions).await;
        match (Arc::try_unwrap(importer.replay), &mut done) {
            // Some keys may be merged already, and a repetition skips them.
            (Ok(replay), Err(_)) if !undo.is_dry_run && replaying.is_present => {
                let _ = self.repeat_late_commands(caller, &replaying.replayer, replay, &losses).await;
            }
            (Ok(replay), Ok(Some(keys)))
                if !undo.is_dry_run && replaying.is_present && keys.iter().any(UndoneKey::is_changed) =>
            {
                let is_repeated = self.repeat_late_commands(caller, &replaying.replayer, replay, &losses).await.is_ok();
                let unknown =
                    "what clients have deleted or acknowledged during the merge may be back; repeat the command";
                for key in keys.iter_mut().filter(|key| key.is_changed()) {
                    let problems = losses.lock().problems_of(&key.key);
                    let problems = problems.into_iter().chain((!is_repeated).then(|| unknown.to_owned()));
                    problems.for_each(|problem| key.add_problem(problem));
                }
            }
            (replay, _) => replaying.replayer.discard(replay).await,
        }
        if let Ok(Some(keys)) = &mut done
            && losses.lock().has_scripts()
            && let Some(key) = keys.iter_mut().find(|key| key.kind != ValueType::Stream && key.is_changed())
        {
            let note = "scripts have run since the mistake; the log may lack their attempts to delete this or another lost key";
            key.notes.push(note.to_owned());
        }
        replaying.replayer.discard(losses).await;
        let Some(mut keys) = done? else { return Ok(None) };
        for key in &mut keys {
            key.notes.extend(
                retentions.get(&key.key).and_then(|it| describe_retention(*it, millstream_text::duration::exact)),
            );
        }
        let count = |outcome| keys.iter().filter(|key| key.outcome == outcome).count() as u64;
        let [incomplete, merged, recovered, unchanged] =
            [UndoOutcome::Incomplete, UndoOutcome::Merged, UndoOutcome::Recovered, UndoOutcome::Unchanged].map(count);
        let conflicts = count(UndoOutcome::Conflict) + incomplete;
        keys.sort_by_key(|key| (key.outcome == UndoOutcome::Unchanged, key.notes.is_empty(), key.outcome));
        let mut bytes = 0;
        let named = keys.iter().take(conflicts as usize).take_while(|key| {
            bytes += 64 + key.key.as_bytes().len() + key.notes.iter().map(String::len).sum::<usize>();
            bytes < RESULT_BYTES_MAX
        });
        let shown = named.count().max(KEYS_SHOWN);
        keys.truncate(shown);
        Ok(Some(Undone { keys, recovered, merged, unchanged, conflicts, incomplete }))
    }

    async fn check_undo(&self, caller: &Caller, undo: &Undo) -> Result<()> {
        if let Selection::Key(key) = &undo.selection {
            check_readable(caller, key)?;
        }
        match (undo.before, &undo.selection) {
            (Until::BeforeTime(_), Selection::Command) => {
                return Err(refused("before", "the keys of one command need its log index"));
            }
            (Until::BeforeTime(unix_ms), _) if self.replica.time().unix_us() / 1_000 + CLOCK_TOLERANCE_MS < unix_ms => {
                return Err(refused("before", "this time is in the future; check the date and the time zone"));
            }
            _ if undo.is_dry_run => return Ok(()),
            _ if self.replica.hold().is_some() => {
                return Err(refused(
                    "selection",
                    "this site accepts no writes; undo the mistake at the site that does",
                ));
            }
            _ => {}
        }
        self.service.barrier(Freshness::Linearizable).await?;
        // A leader of 0.7.0 would merge by earlier rules than those of the plan.
        if self.replica.writes().lacks_version() {
            return Err(refused("selection", "the cluster's upgrade is not finished; upgrade its leader first"));
        }
        Ok(())
    }

    /// A merge was planned from the state at the end of the replay. Clients may have finished entries since then.
    async fn repeat_late_commands(
        &self,
        caller: &Caller,
        replayer: &Replayer,
        replay: Replay,
        losses: &Mutex<Losses>,
    ) -> Result<()> {
        self.catch_up(FLUSH_TIME).await;
        let end = self.archiver.flush_archive(6 * FLUSH_TIME).await;
        replayer.discard(replay.catch_up(end.unwrap_or(0)).await?).await;
        let commands = losses.lock().take_late_commands();
        for command in commands {
            let execute = async || self.service.internal().execute_permitted(None, caller, &command).await;
            while matches!(execute().await?.outcome, Ok(Reply::KeyErased(erased)) if erased.more) {}
        }
        end.map(drop).ok_or_else(|| ArchiveError::Unavailable(BEHIND.to_owned()).into())
    }
}

impl Importer<'_> {
    async fn undo_all(
        &self,
        replaying: &Replaying<'_>,
        undo: &Undo,
        losses: Vec<Arc<Loss>>,
        retentions: &mut Retentions,
    ) -> Result<Option<Vec<UndoneKey>>> {
        // The names of those keys must not be revealed.
        if losses.iter().any(|loss| check_readable(self.caller, &loss.damage.key).is_err()) {
            return Err(refused(
                "selection",
                "it has keys that this user may not read; choose the others with --match",
            ));
        }
        if losses.is_empty() {
            let problem = "no such key was deleted or trimmed from this point on, and no group was damaged; `millstream history` lists the commands that can be undone";
            return Err(refused("selection", problem));
        }
        let replica = &self.admin.replica;
        let at_present = |state: &State| {
            Arc::new(
                state.trial(state.time_offset().to_clock(replica.time().unix_us() / 1_000), 0).state().clone_keys(),
            )
        };
        let state = if replaying.is_present { at_present(&self.replay.state) } else { replica.with_state(at_present) };
        let (mut planned, mut trimming, total) = (Vec::new(), Vec::new(), losses.len());
        let undo_id = replica.world().random.next_u64();
        // A script that cancels a job finds it in no queue after the mistake, and so deletes only its hash.
        let cancelled =
            losses.iter().filter(|loss| loss.is_deleted_hash() && state.value_type(&loss.damage.key).is_none());
        let mut conflicts: BTreeMap<_, _> = cancelled.map(|loss| (loss.damage.key.clone(), None)).collect();
        for loss in losses {
            (self.on_progress)(format!("comparing key {} of {total}", planned.len() + 1));
            let key = &loss.damage.key;
            self.caller.check(const { table::named("xadd") }, [key.as_bytes()].into_iter())?;
            if replaying.is_present && !undo.is_dry_run {
                for command in loss.missed_commands() {
                    self.admin.service.internal().execute_permitted(None, self.caller, &command).await?;
                }
            }
            let plan = match !replaying.is_present && state.value_type(key).is_some() {
                true => {
                    Err("the key exists, and an earlier archive cannot be merged; recover a copy with --as".to_owned())
                }
                false => {
                    self.plan(&replaying.replayer, Planner::new(loss.clone(), state.clone(), undo.may_merge, undo_id))
                        .await?
                }
            };
            let removed = plan.as_ref().map_or(Retention::default(), |plan| plan.removed_retention);
            if removed != Retention::default()
                && !(undo.is_dry_run || loss.damage.effect.is_deletion() || retentions.contains_key(key))
            {
                trimming.push((key.clone(), removed));
            }
            planned.push(Planned::new(&loss, plan));
        }
        let bytes = |is_counted: fn(ValueType) -> bool| {
            planned
                .iter()
                .filter(|it| is_counted(it.result.kind))
                .flat_map(|it| it.copies.iter().map(|copy| copy.local_bytes))
                .sum()
        };
        self.check_room(bytes(|_| true), bytes(|kind| kind != ValueType::Stream)).await?;
        if !trimming.is_empty() {
            for (stream, retention) in trimming {
                retentions.insert(stream.clone(), retention);
                // The result has this note too, but the call may be interrupted.
                let note = describe_retention(retention, millstream_text::duration::exact).unwrap_or_default();
                let action = Action::administrative("cluster|recover", note).on_key(stream.clone());
                let remove = ConfigureStream {
                    stream,
                    create_stream: false,
                    idempotency_duration_s: None,
                    idempotency_keys_max: None,
                    retention: Some(Retention::default()),
                };
                self.admin.service.execute(None, self.caller, &remove.into()).await?;
                self.admin.service.records().audit(self.caller, action, Effect::Done(None));
            }
            return Ok(None);
        }
        planned.sort_by_cached_key(Planned::turn);
        let turns: Vec<_> = planned.chunk_by_mut(|a, b| a.turn() == b.turn()).collect();
        for keys in turns {
            if !conflicts.is_empty() {
                keys.iter_mut().for_each(|key| key.leave_out(&mut conflicts));
            }
            (self.on_progress)(format!("restoring {} of {total} keys", keys.len()));
            let concurrency = if keys[0].turn().1 { 1 } else { CONCURRENT_KEYS };
            let mut running = futures::stream::FuturesUnordered::new();
            for key in keys.iter_mut() {
                if undo.is_dry_run {
                    break;
                }
                if running.len() == concurrency {
                    running.next().await.transpose()?;
                }
                running.push(self.restore(key));
            }
            running.try_collect::<()>().await?;
            let hashes = keys
                .iter()
                .map(|key| &key.result)
                .filter(|it| (it.kind, it.outcome) == (ValueType::Hash, UndoOutcome::Conflict));
            conflicts.extend(hashes.map(|it| (it.key.clone(), None)));
        }
        for Planned { result, .. } in &mut planned {
            let queue = conflicts.remove(&result.key).flatten();
            result.notes.extend(queue.map(|queue| format!("its job does not return to {}", text(queue.as_bytes()))));
        }
        Ok(Some(planned.into_iter().map(|it| it.result).collect()))
    }

    /// The inner error is a conflict.
    async fn plan(
        &self,
        replayer: &Replayer,
        mut planner: std::result::Result<Planner, String>,
    ) -> Result<std::result::Result<Plan, String>> {
        while let Some((reader, start)) = planner.as_ref().ok().and_then(Planner::next_page) {
            let page = self.page(&reader, start).await?;
            planner = replayer.blocking(move |_| Ok(planner.and_then(|mut it| it.examine(page).map(|()| it)))).await?;
        }
        Ok(replayer.blocking(move |_| Ok(planner.and_then(Planner::finish))).await?)
    }

    async fn restore(&self, Planned { result, copies }: &mut Planned) -> Result<()> {
        let mut imported = Ok(None);
        for copy in copies.iter() {
            if imported.is_ok() {
                imported = self.import(copy, result.key.db()).await.map(Some);
            }
        }
        let conflict = match imported {
            Ok(None) => return Ok(()),
            Ok(log_index) => {
                let action =
                    Action::administrative("cluster|recover", format!("undoes log index {}", result.log_index));
                let action = action.on_key(result.key.clone());
                self.admin.service.records().audit(self.caller, action, Effect::Done(log_index));
                return Ok(());
            }
            Err(Error::Refused(Refusal::InvalidArgument { problem, .. })) => problem,
            Err(Error::Refused(refusal @ Refusal::WrongType { .. })) => refusal.to_string(),
            Err(error) => return Err(interrupted(error)),
        };
        (result.outcome, result.restored, result.notes) = (UndoOutcome::Conflict, 0, vec![conflict]);
        Ok(())
    }
}

/// Other keys may be done, so the error must not tell the client that nothing has changed, and that it can silently try again.
fn interrupted(error: Error) -> Error {
    let cause = match &error {
        Error::Unavailable(Unavailable::NotLeader(_) | Unavailable::NoLeader) => "the leader has changed",
        Error::Unavailable(Unavailable::NotReady) => "the node is stopping or far behind",
        Error::Unavailable(Unavailable::Overloaded { .. }) => "the leader is overloaded",
        Error::Unavailable(Unavailable::DiskFull { .. }) => "the disks are nearly full",
        Error::Archive(ArchiveError::Unavailable(problem)) => problem,
        _ => return error,
    };
    Unavailable::CommitUnknown(format!("the undo was interrupted: {cause}")).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_during_the_imports_leaves_the_outcome_unknown() {
        let store_outage = ArchiveError::Unavailable("no answer".to_owned());
        for error in [Error::from(Unavailable::NotReady), store_outage.into()] {
            assert!(matches!(interrupted(error), Error::Unavailable(Unavailable::CommitUnknown(_))));
        }
        assert!(matches!(interrupted(refused("source", "a problem")), Error::Refused(_)));
    }
}
