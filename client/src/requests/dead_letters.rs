//! Jobs that will not be processed: dead letters, and cancelled entries. [`Client::redrive`] is with the policies.

use futures_util::{Stream, TryStreamExt};

use crate::{Client, DeleteEntries, Entry, EntryId, Error, Range, References};

/// An entry of a dead-letter stream.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetter {
    /// Its id in the dead-letter stream, and the fields of the original entry.
    pub entry: Entry,
    /// The stream of the original entry.
    pub stream: String,
    /// The id of the original entry.
    pub original_id: EntryId,
    /// The group in which it has failed.
    pub group: String,
    /// Its last consumer; empty if it had none.
    pub consumer: String,
    /// The number of its deliveries.
    pub delivery_count: u64,
    /// Why the last one has failed.
    pub reason: String,
}

impl DeadLetter {
    /// `None` for an entry that is no dead letter.
    fn of(mut entry: Entry) -> Option<Self> {
        // The server's fields follow those of the entry, which may have been a dead letter before.
        let mut take = |name: &str| {
            let position = entry.fields.iter().rposition(|(field, _)| field == name)?;
            Some(String::from_utf8_lossy(&entry.fields.remove(position).1).into_owned())
        };
        Some(Self {
            stream: take("dead-letter-stream")?,
            original_id: take("dead-letter-id")?.parse().ok()?,
            group: take("dead-letter-group")?,
            consumer: take("dead-letter-consumer").unwrap_or_default(),
            delivery_count: take("dead-letter-deliveries")?.parse().ok()?,
            reason: take("dead-letter-reason")?,
            entry,
        })
    }
}

impl Client {
    /// Returns the dead letters in a range of a dead-letter stream, like [`Client::range_all`]. It skips other entries.
    pub fn dead_letters(&self, range: Range) -> impl Stream<Item = Result<DeadLetter, Error>> + Send + use<> {
        self.range_all(range).try_filter_map(|entry| std::future::ready(Ok(DeadLetter::of(entry))))
    }

    /// Deletes 1 to 10,000 dead letters by their ids in the dead-letter stream. Returns the number of those that existed.
    pub async fn discard_dead_letters(
        &self,
        dead_letter_stream: impl Into<String>,
        ids: impl IntoIterator<Item = EntryId>,
    ) -> Result<u64, Error> {
        self.cancel(dead_letter_stream, ids).await
    }

    /// Cancels 1 to 10,000 jobs in all groups, by deleting their entries and dead letters. A running handler
    /// [is told](crate::Delivery::cancelled), and its result is not stored. Returns the number of those that existed.
    pub async fn cancel(
        &self,
        stream: impl Into<String>,
        ids: impl IntoIterator<Item = EntryId>,
    ) -> Result<u64, Error> {
        Ok(self.delete_entries(DeleteEntries::of(stream, ids).references(References::Delete)).await?.deleted)
    }
}
