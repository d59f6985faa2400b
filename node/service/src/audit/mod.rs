//! Records who has executed a destructive or administrative command. The node that has the client does that.

pub(crate) mod log;
mod rules;

use std::slice;

use millstream_node_archive::{Archive, ArchiveError, Folder, LogName};
use millstream_node_replica::{Committed, HistoryEvent};
use millstream_streams::{Command, Key, Reply};

use crate::audit::log::{Action, Effect, Record, text};
use crate::{Caller, Error, Origin, Result, Service, Unavailable};

/// The objects that are examined for the record of a log entry.
const SEARCHED_MAX: usize = 1_000;

/// The actions of commands in progress. If it is dropped, because the client has left, their outcome is recorded as unknown.
pub(crate) struct Audited<'a> {
    service: &'a Service,
    caller: &'a Caller,
    /// Each with the position of its command, and that of its operation in a batch.
    actions: Vec<(usize, usize, Action)>,
}

impl Service {
    /// Records an action that is no command of the log.
    pub fn audit(&self, caller: &Caller, action: Action) {
        self.audit_as(caller.name(), caller.origin, action, Effect::Done(None));
    }

    pub(crate) fn audit_as(&self, user: &str, origin: Origin, action: Action, effect: Effect) {
        self.audit_log.add(user, origin, action, effect, || self.replica.unix_us() / 1_000);
    }

    /// Must be called before the commands are executed, because it looks up what they will delete.
    pub(crate) fn begin_audit<'a>(&'a self, caller: &'a Caller, commands: &[Command]) -> Audited<'a> {
        let summary = |key: &Key| self.replica.with_state(|state| state.key_summary(key));
        let mut actions = Vec::new();
        for (position, command) in commands.iter().enumerate() {
            let operations =
                if let Command::Batch(batch) = command { &batch.operations } else { slice::from_ref(command) };
            for (n, operation) in operations.iter().enumerate() {
                actions.extend(Action::of(operation, &summary).map(|action| (position, n, action)));
            }
        }
        Audited { service: self, caller, actions }
    }

    /// Uploads the records of this node as lines of JSON, until the future is dropped.
    pub async fn archive_audit_log(&self) {
        let options = &self.replica.config().archive;
        while options.store.is_some() {
            tokio::time::sleep(options.interval / 2).await;
            let Some(archive) = self.replica.own_archive() else { continue };
            let records = self.audit_log.take();
            let applied = self.replica.position().applied_index;
            let indexes = || records.iter().map(|record| record.log_index.unwrap_or(applied));
            let Some((first, last)) = indexes().min().zip(indexes().max()) else { continue };
            let lines: String = records.iter().filter_map(|it| Some(serde_json::to_string(it).ok()? + "\n")).collect();
            let name = LogName {
                last,
                first,
                unix_ms: self.replica.unix_us() / 1_000,
                checksum: crc32c::crc32c(lines.as_bytes()),
            };
            while let Err(error) = archive.put(Folder::Audit, name, lines.clone().into()).await {
                tracing::warn!(%error, "audit records cannot be archived yet");
                tokio::time::sleep(10 * options.interval).await;
            }
        }
    }
}

/// The archived record of the command that has caused an event.
pub(crate) async fn find_record(
    archive: &Archive,
    key: &Key,
    event: &HistoryEvent,
) -> std::result::Result<Option<Record>, ArchiveError> {
    let index = event.at.log_index;
    let is_on_key = |record: &Record| match &record.key {
        Some(name) => *name == text(key.as_bytes()) && record.db == Some(key.db()),
        None => matches!(&*record.command, "flushall" | "flushdb"),
    };
    let mut records: Vec<Record> = Vec::new();
    for (name, _) in archive.list::<LogName>(Folder::Audit, index, SEARCHED_MAX).await? {
        if name.contains(index) {
            let lines = archive.get(Folder::Audit, name).await?.bytes;
            records.extend(serde_json::Deserializer::from_slice(&lines).into_iter::<Record>().map_while(|it| it.ok()));
        }
    }
    records.retain(|record| record.log_index == Some(index) && is_on_key(record));
    Ok(records.into_iter().max_by_key(|record| record.removed.unwrap_or(u64::MAX)))
}

impl Audited<'_> {
    pub(crate) fn end(self, result: &Result<Committed>) {
        self.end_all(result.as_ref().map(slice::from_ref));
    }

    /// `results` are those of the first commands. The others have had no effect.
    pub(crate) fn end_all(mut self, results: std::result::Result<&[Committed], &Error>) {
        let results = match results {
            Err(Error::Unavailable(Unavailable::CommitUnknown(_) | Unavailable::Stopped)) => return,
            results => results.unwrap_or_default(),
        };
        for (position, n, action) in self.actions.drain(..) {
            let Some(Committed { outcome: Ok(reply), log_index, .. }) = results.get(position) else { continue };
            let reply = match reply {
                Reply::Batched(batched) => batched.results.get(n).and_then(|outcome| outcome.as_ref().ok()),
                reply => Some(reply),
            };
            if let Some(action) = reply.and_then(|reply| action.with_reply(reply)) {
                self.service.audit_as(self.caller.name(), self.caller.origin, action, Effect::Done(Some(*log_index)));
            }
        }
    }
}

impl Drop for Audited<'_> {
    fn drop(&mut self) {
        for (_, _, action) in self.actions.drain(..) {
            self.service.audit_as(self.caller.name(), self.caller.origin, action, Effect::Unknown);
        }
    }
}
