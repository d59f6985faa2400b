//! Lists the destructive commands in an archive.

use millstream_node_archiver::{History, OnProgress};
use millstream_streams::Key;

use crate::archive::{BEHIND, Source, check_readable};
use crate::audit_search::find_record;
use crate::{Admin, Caller, Result};
use millstream_node_service::audit::Record;

impl Admin {
    /// What was removed since a Unix time in milliseconds, and the audit record of each event. Without `key`, it searches all keys that
    /// the caller may read.
    pub async fn history(
        &self,
        caller: &Caller,
        key: Option<Key>,
        since_ms: u64,
        source: &Source,
        on_progress: OnProgress,
    ) -> Result<(History, Vec<Option<Record>>)> {
        key.iter().try_for_each(|key| check_readable(caller, key))?;
        let replaying = self.begin_replay(source, on_progress).await?;
        // Each node uploads its audit records within this time.
        let uploaded = tokio::time::sleep(self.replica.config().archive.interval);
        let reader = caller.clone();
        let is_readable = Box::new(move |key: &Key| check_readable(&reader, key).is_ok());
        let mut history = replaying.replayer.history(key, is_readable, since_ms).await?;
        history.problems.extend(replaying.end.is_none().then(|| BEHIND.to_owned()));
        if replaying.is_present && history.searched.first().is_none_or(|window| since_ms < window.first.unix_ms) {
            let others: Vec<_> = self
                .archiver
                .earlier_archives()
                .await
                .iter()
                .map(|(archive, end)| {
                    let end = end.map(|end| format!(" up to {end}")).unwrap_or_default();
                    format!("{} at {}{end}", archive.cluster_id(), archive.location())
                })
                .collect();
            let hint = format!(
                "these archives were not searched; name one with --source-cluster and --from. The newest is first: {}",
                others.join("; ")
            );
            history.problems.extend((!others.is_empty()).then_some(hint));
        }
        uploaded.await;
        let mut records = Vec::new();
        for event in &history.events {
            records.push(find_record(&replaying.archive, &event.key, event).await?);
        }
        Ok((history, records))
    }
}
