//! Sends a key of a replayed state through the log in small [steps](Import). The key has a temporary name until it is complete, so
//! clients never see a part of it.

use std::sync::Arc;
use std::time::Duration;

use millstream_node_archive::ArchiveError;
use millstream_node_archiver::{OnProgress, Replay};
use millstream_objects::Retries;
use millstream_streams::undo::{EntryReader, KeyCopy, Page, TEMPORARY_PREFIX};
use millstream_streams::{DeleteStream, EntryId, Import, ImportStep, Imported, Key, Offload, Refusal, Reply};

use millstream_node_service::Service;

use crate::{Admin, Caller, Error, Result, Unavailable};

/// The pause after the leader has refused a step because it is busy or absent, and before each step while uploads must make room.
pub(super) const PAUSE: Duration = Duration::from_millis(200);
/// The copy of an offloaded stream slows down when this many of its segments wait for their upload.
const WAITING_SEGMENTS_MAX: u64 = 16;

/// The service needs sessions.
pub(super) struct Importer<'a> {
    pub(super) admin: &'a Admin,
    pub(super) caller: &'a Caller,
    /// Has the stored entries.
    pub(super) replay: Arc<Replay>,
    pub(super) on_progress: &'a OnProgress,
}

/// Deletes the temporary key of an import that is dropped, because its client has gone.
struct Unfinished<'a> {
    importer: &'a Importer<'a>,
    key: Option<Key>,
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        // A node that stops may have no runtime any more.
        if let Some(key) = self.key.take()
            && tokio::runtime::Handle::try_current().is_ok()
        {
            let Importer { admin, caller, .. } = *self.importer;
            drop(millstream_node_world::spawn(delete_temporary(admin.service.clone(), caller.clone(), key)));
        }
    }
}

/// If this fails, the key expires.
async fn delete_temporary(service: Service, caller: Caller, key: Key) {
    let _ = service.internal().execute_permitted(None, &caller, &DeleteStream { stream: key }.into()).await;
}

pub(super) fn refused(field: &str, problem: impl Into<String>) -> Error {
    Refusal::InvalidArgument { field: field.to_owned(), problem: problem.into() }.into()
}

pub(super) fn store_outage(error: &Error) -> Option<String> {
    match error {
        Error::Archive(ArchiveError::Unavailable(problem)) => Some(problem.clone()),
        _ => None,
    }
}

impl Importer<'_> {
    /// Segments are read through the cache of the node.
    pub(super) async fn page(&self, reader: &EntryReader, start: EntryId) -> Result<Page> {
        let read = || async {
            let (reader, replay) = (reader.clone(), self.replay.clone());
            let page = self
                .admin
                .archiver
                .with_segments(move |_, _, segments| reader.page(start, &segments.with(replay.blocks())));
            Ok(page.await?.map_err(ArchiveError::local)?)
        };
        Retries::reporting_to(self.on_progress).run(store_outage, read).await
    }

    /// Returns the log index of the last step. `db` is the database of the target.
    pub(super) async fn import(&self, copy: &KeyCopy, db: u8) -> Result<u64> {
        // The archive of another cluster can have rows that a member of an earlier version would misread.
        if self.admin.replica.with_state(|state| state.rules() < self.replay.state.rules()) {
            let problem = "its cluster had finished an upgrade that this one has not; run `millstream cluster finish-upgrade` first";
            return Err(refused("source", problem));
        }
        let name = format!("{TEMPORARY_PREFIX}{:016x}", self.admin.replica.world().random.next_u64());
        let temporary = Key::from_bytes(db, name.as_bytes()).map_err(|_| Error::Internal("an invalid name"))?;
        let mut unfinished = Unfinished { importer: self, key: Some(temporary.clone()) };
        let imported = self.send_all(copy, &temporary).await;
        if imported.is_err() {
            delete_temporary(self.admin.service.clone(), self.caller.clone(), temporary).await;
        }
        unfinished.key = None;
        imported
    }

    async fn send_all(&self, copy: &KeyCopy, temporary: &Key) -> Result<u64> {
        let (mut log_index, mut copied, mut limits) = (0, 0, copy.limits);
        for step in copy.first_steps() {
            self.send(temporary, step, &mut log_index, &mut limits).await?;
        }
        let mut next = Some(EntryId::MIN);
        let mut unchecked_bytes = 0;
        while let Some((reader, start)) = copy.entries.as_ref().zip(next) {
            let page = self.page(reader, start).await?;
            next = page.next;
            let entries = page.into_entries();
            copied += entries.len() as u64;
            unchecked_bytes += entries.iter().map(|entry| entry.fields.packed_len() as u64).sum::<u64>();
            if self.bytes_between_checks() < unchecked_bytes {
                self.wait_for_room().await?;
                unchecked_bytes = 0;
            }
            if copy.limits.is_some() && self.must_wait_for_uploads(copy, temporary) {
                tokio::time::sleep(PAUSE).await;
            }
            (self.on_progress)(format!("copying a stream: {copied} entries so far"));
            self.send(temporary, ImportStep::entries(entries), &mut log_index, &mut limits).await?;
        }
        for step in copy.last_steps(copied) {
            self.send(temporary, step, &mut log_index, &mut limits).await?;
        }
        Ok(log_index)
    }

    fn must_wait_for_uploads(&self, copy: &KeyCopy, temporary: &Key) -> bool {
        let replica = &self.admin.replica;
        let waiting_max = replica.config().archive.segment_bytes.saturating_mul(WAITING_SEGMENTS_MAX);
        let local_bytes = self.admin.offload_info(temporary).map_or(0, |info| info.local_bytes);
        waiting_max < local_bytes.saturating_sub(copy.local_bytes)
    }

    /// Updates `log_index`, which is 0 before the first step. That step creates the key, which then gets the `limits`.
    async fn send(
        &self,
        key: &Key,
        step: ImportStep,
        log_index: &mut u64,
        limits: &mut Option<millstream_streams::LocalLimits>,
    ) -> Result<()> {
        let command = Import { key: key.clone(), is_first: *log_index == 0, step }.into();
        *log_index = loop {
            match self.admin.service.execute(None, self.caller, &command).await {
                Err(Error::Unavailable(Unavailable::Overloaded { .. } | Unavailable::NoLeader)) => {
                    tokio::time::sleep(PAUSE).await
                }
                Ok(committed) if matches!(committed.outcome, Ok(Reply::Imported(Imported { must_repeat: true }))) => {}
                committed => break committed?.log_index,
            }
        };
        if let Some(limits) = limits.take() {
            self.admin.service.internal().execute_for_node(&Offload::Configure(key.clone(), limits).into()).await?;
        }
        Ok(())
    }
}
