//! Waiting for new entries of streams.

use std::collections::BTreeSet;
use std::sync::Arc;

use millstream_streams::StreamName;
use tokio::sync::Notify;

use super::registry::Watch;

/// Waits for new entries in any of its streams. Registered until dropped.
#[derive(Debug)]
pub struct Reader {
    watch: Arc<Watch>,
    ticket: u64,
    streams: BTreeSet<StreamName>,
    notify: Arc<Notify>,
}

impl Watch {
    /// Registers a reader of these streams. They need not exist.
    pub fn reader<'a>(self: &Arc<Self>, streams: impl IntoIterator<Item = &'a StreamName>) -> Reader {
        let streams: BTreeSet<StreamName> = streams.into_iter().cloned().collect();
        let notify = Arc::new(Notify::new());
        let mut waiting = self.waiting();
        let ticket = waiting.places.take(streams.len());
        for stream in &streams {
            waiting.readers.entry(stream.clone()).or_default().insert(ticket, notify.clone());
        }
        drop(waiting);
        Reader { watch: self.clone(), ticket, streams, notify }
    }
}

impl Reader {
    /// Resolves when one of the streams got an entry since the registration or the last time this resolved. It may also
    /// resolve without a new entry, so the caller has to read the state again.
    pub async fn changed(&self) {
        self.notify.notified().await;
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let mut waiting = self.watch.waiting();
        waiting.places.taken -= self.streams.len();
        for stream in &self.streams {
            let Some(readers) = waiting.readers.get_mut(stream) else { continue };
            readers.remove(&self.ticket);
            if readers.is_empty() {
                waiting.readers.remove(stream);
            }
        }
    }
}
