//! Copies a key from an earlier state into the running cluster.

use std::sync::Arc;

use millstream_node_archive::{ArchiveError, Point, Until};
use millstream_node_archiver::{OnProgress, Replayer};
use millstream_node_replica::Freshness;
use millstream_objects::Retries;
use millstream_streams::redis::table;
use millstream_streams::undo::{KeyCopy, describe_retention};
use millstream_streams::{EntryId, Key, KeySummary, Query, RangeQuery, Refusal, Trial, ValueType};

use super::import::{Importer, refused, store_outage};
use crate::archive::{BEHIND, Source, check_readable};
use crate::{Admin, Caller, Result};
use millstream_node_service::audit::{Action, Effect, text};

/// The size of the live entries that are compared at once.
const PAGE_BYTES: usize = 512 << 10;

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

impl Admin {
    /// Creates `target` with the data that `key` had at `until`. Refuses a target that has other data. The service needs sessions.
    pub async fn recover(
        &self,
        caller: &Caller,
        key: Key,
        target: &Key,
        until: Until,
        source: &Source,
        on_progress: OnProgress,
    ) -> Result<Recovery> {
        check_readable(caller, &key)?;
        caller.check(const { table::named("xadd") }, [target.as_bytes()].into_iter())?;
        if self.replica.hold().is_some() {
            return Err(Refusal::Held.into());
        }
        let replaying = self.begin_replay(source, on_progress.clone()).await?;
        let replay = replaying.replayer.replay(until).await?;
        if replay.next_command.is_none()
            && replaying.end.is_none_or(|end| replay.point().log_index < end)
            && matches!(until, Until::BeforeTime(_))
        {
            return Err(ArchiveError::Damaged(BEHIND.to_owned()).after(replay.point()).into());
        }
        let open = move |_: &Replayer| {
            let earlier = match until {
                Until::BeforeIndex(_) => replay.before_removal(&key).map_err(ArchiveError::local)?,
                _ => replay.state.trial(0, 0),
            };
            Ok((key, earlier, Arc::new(replay)))
        };
        let (key, earlier, replay) = replaying.replayer.blocking(open).await?;
        let importer = Importer { admin: self, caller, replay, on_progress: &on_progress };
        let recovery = importer.recover(&replaying.replayer, earlier, key, target).await;
        replaying.replayer.discard(importer.replay).await;
        recovery
    }
}

impl Importer<'_> {
    async fn recover(&self, replayer: &Replayer, earlier: Trial, key: Key, target: &Key) -> Result<Recovery> {
        let Self { admin, caller, .. } = self;
        let from = self.replay.point();
        let absent = || refused("key", format!("it did not exist at {from}; `millstream history` finds its deletion"));
        let (summary, copy) =
            earlier.state().key_summary(&key).zip(KeyCopy::new(earlier.state(), &key, target)).ok_or_else(absent)?;
        let mut notes = self.replay.damaged_bases.clone();
        if earlier.state().key_field_info(&key).is_ok_and(|info| info.field.is_some()) {
            notes.push("the copy also has the keys that were erased after that time; erase them again".to_owned());
        }
        if earlier.state().key_field_info(&key).is_ok_and(|info| info.compaction.is_some()) {
            notes.push(
                "the stream was compacted, and the copy is not; turn that on with `millstream compact`".to_owned(),
            );
        }
        if key != *target && copy.has_policies() {
            notes.push("the policies of the copy have no lease and no dead-letter stream".to_owned());
        }
        admin.service.barrier(Freshness::Linearizable).await?;
        if let Some(present) = admin.replica.with_state(|state| state.value_type(target).map(|_| state.clone_keys())) {
            (self.on_progress)("comparing with the existing key".to_owned());
            let other = target.clone();
            let compare = move |_: &Replayer| Ok(earlier.state().has_same_content(&key, &present, &other));
            return match replayer.blocking(compare).await? && self.has_same_entries(&copy, target).await? {
                true => Ok(Recovery { from, summary, was_present: true, notes }),
                false => Err(refused(
                    "target",
                    "the key exists and has other data; add the lost data to it with --merge, or choose another name with --as",
                )),
            };
        }
        self.check_room(copy.local_bytes, if summary.kind == ValueType::Stream { 0 } else { copy.local_bytes }).await?;
        let log_index = self.import(&copy, target.db()).await?;
        let detail = format!("{} at log index {}", text(key.as_bytes()), from.log_index);
        let action = Action::administrative("cluster|recover", detail).on_key(target.clone());
        admin.service.records().audit(caller, action, Effect::Done(Some(log_index)));
        notes.extend(summary.has_expiry.then(|| "the expiry of the key or of its fields was removed".to_owned()));
        notes.extend(describe_retention(summary.retention, millstream_text::duration::exact));
        Ok(Recovery { from, summary, was_present: false, notes })
    }

    async fn has_same_entries(&self, copy: &KeyCopy, target: &Key) -> Result<bool> {
        let (mut next, retries) = (Some(EntryId::MIN), Retries::reporting_to(self.on_progress));
        while let Some((reader, start)) = copy.entries.as_ref().zip(next)
            && let entries = self.page(reader, start).await?.into_entries()
            && !entries.is_empty()
        {
            let query = Query::Range(RangeQuery {
                stream: target.clone(),
                start,
                end: EntryId::MAX,
                reverse: false,
                count: entries.len() as u32,
                key: None,
            });
            let found =
                retries.run(store_outage, || self.admin.service.node().answer(&query, PAGE_BYTES)).await?.entries;
            let Some(last) = found.last().filter(|_| entries.starts_with(&found)) else { return Ok(false) };
            next = last.id.next();
        }
        Ok(true)
    }
}
