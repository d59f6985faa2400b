//! Joins the reply to a read with the fields of its entries, for all protocols.
//!
//! A session records only the ids. If a reply is lost, its repetition reads the fields again, and the entries may be gone by then. A read
//! of new entries returns each with its fields, or fails.

use super::{Delivered, Delivery, GroupReadFrom, ReadGroup, Redelivery};
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;

/// An entry as a client gets it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeliveredEntry {
    pub id: EntryId,
    /// `None` only among a consumer's own pending entries: it was deleted from the stream.
    pub entry: Option<Entry>,
    /// Both numbers are 0 for a first delivery.
    pub before: Redelivery,
    /// See [`Delivery::first_token`].
    pub token: Option<u64>,
}

/// A read has delivered an entry that was deleted before the client got it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the read was done, but its reply was lost, and the entry {id} of stream {stream:?} was deleted since")]
pub struct DeliveryLost {
    pub stream: StreamName,
    pub id: EntryId,
}

impl ReadGroup {
    /// Fails if a read with NOACK lacks the fields of a new entry, because nothing else would show that loss. Without NOACK, the entry
    /// is pending. `payloads` begins with those of the reply.
    pub fn check_payloads(&self, reply: &Delivered, payloads: &[Option<Entry>]) -> Result<(), DeliveryLost> {
        if !self.no_ack {
            return Ok(());
        }
        let streams = self.streams.iter().zip(&reply.streams);
        let ids = streams.flat_map(|(read, delivery)| delivery.ids.iter().map(move |id| (read, *id)));
        match ids.zip(payloads).find(|((read, _), payload)| read.from == GroupReadFrom::New && payload.is_none()) {
            Some(((read, id), _)) => Err(DeliveryLost { stream: read.stream.clone(), id }),
            None => Ok(()),
        }
    }
}

impl Delivery {
    /// Takes one payload for each id. It leaves out new entries that were deleted.
    pub fn entries(
        &self,
        from: GroupReadFrom,
        payloads: impl Iterator<Item = Option<Entry>>,
    ) -> impl Iterator<Item = DeliveredEntry> {
        let entries = self.ids.iter().zip(payloads).enumerate().map(|(i, (&id, entry))| {
            // An entry that has waited for its turn has no time of an earlier delivery.
            let has_policy = self.first_token.is_some();
            let before = self.claimed.get(i).copied().filter(|before| 0 < before.delivery_count || !has_policy);
            let before = before.unwrap_or(Redelivery { idle_ms: 0, delivery_count: 0 });
            DeliveredEntry { id, entry, before, token: self.first_token.map(|first| first + i as u64) }
        });
        entries.filter(move |delivered| delivered.entry.is_some() || from != GroupReadFrom::New)
    }
}
