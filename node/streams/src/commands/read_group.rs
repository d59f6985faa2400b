//! The read of a group. [`apply`] chooses one of three ways for each stream:
//!
//! - [`history`] returns the consumer's own pending entries;
//! - [`without_policy`] delivers new entries as Redis does;
//! - [`by_policy`] has the steps of a group with a policy: [`rebuild`], [`refill`], [`look_ahead`] and [`selection`].
//!
//! [`suspects`] keeps a suspect alone among all streams, and [`payloads`] joins the reply with the fields of its entries.

mod apply;
mod by_policy;
mod history;
mod look_ahead;
pub(super) mod payloads;
pub(crate) mod ranges;
mod rebuild;
mod refill;
pub(crate) mod scan;
mod selection;
mod suspects;
mod without_policy;

use minicbor::{Decode, Encode};

use super::common::apply::Stop;
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::codec;
use crate::limits::{COUNT_MAX, DELIVERY_COUNT_MAX};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::segment::SegmentRef;

/// Delivers new entries to a consumer, or returns its own pending entries again (XREADGROUP).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReadGroup {
    /// Must exist on every stream of the command.
    #[n(0)]
    pub group: GroupName,
    /// A missing consumer is created, even if nothing is delivered.
    #[n(1)]
    pub consumer: ConsumerName,
    /// 1 to [`GROUP_READ_STREAMS_MAX`](crate::limits::GROUP_READ_STREAMS_MAX) streams; can contain the same one several times.
    #[n(2)]
    pub streams: Vec<GroupRead>,
    /// Maximum number of entries per stream, including claimed ones: 1 to [`COUNT_MAX`]. 0: [`COUNT_MAX`].
    #[n(3)]
    pub count: u32,
    /// New entries do not become pending (NOACK). Claimed ones stay pending, unless the group has a policy.
    #[n(4)]
    pub no_ack: bool,
    /// Maximum packed bytes of all entries together, although at least one is delivered (MAXSIZE). In each stream, the
    /// first pending and the first new entry that does not fit is not delivered, and neither are those after it.
    /// Deleted entries count as 0 bytes. 0: no limit.
    #[n(5)]
    pub bytes_max: u64,
    /// Maximum number of entries of all streams together, in the order of the streams (MAXCOUNT): not smaller than
    /// `count`. 0: no limit.
    #[n(6)]
    pub total_max: u32,
    /// Before new entries, deliver pending entries of any consumer whose last delivery is at least this many
    /// milliseconds ago, and released ones (CLAIM). Deleted entries are skipped and stay pending; at most
    /// `CLAIM_SCAN_MAX` entries are examined. `None`: new entries only. Applies to streams with
    /// [`GroupReadFrom::New`].
    #[n(7)]
    pub claim_min_idle_ms: Option<u64>,
    /// The client gets these entries together with those of other commands, so none may be a suspect. For the consumer's
    /// own entries, that applies only if the read wants no new ones: it then continues the list of their stream.
    #[n(8)]
    #[cbor(with = "codec::flag", has_nil)]
    pub is_continuation: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Delivered {
    /// For each stream of the command, in the same order.
    #[n(0)]
    pub streams: Vec<Delivery>,
    /// The reply has reached a limit, and there are more entries to deliver.
    #[n(1)]
    pub more: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Delivery {
    /// Claimed and retried entries first, then new ones.
    #[n(0)]
    pub ids: Vec<EntryId>,
    /// The previous states of the claimed and retried entries, which are the first of `ids`.
    #[n(1)]
    pub claimed: Vec<Redelivery>,
    /// For new entries of a group with a policy: the token of the first delivery. Each further one has the next number. See
    /// [`Settlement::token`](crate::Settlement::token).
    #[n(2)]
    pub first_token: Option<u64>,
    /// The only entry may have crashed its last consumer, so it should not be processed together with others.
    #[n(3)]
    #[cbor(with = "codec::flag", has_nil)]
    pub is_suspect: bool,
}

/// The state of a pending entry before it was delivered again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Redelivery {
    /// Milliseconds since the previous delivery; since the Unix epoch if the entry was released.
    #[n(0)]
    pub idle_ms: u64,
    /// Number of previous deliveries.
    #[n(1)]
    pub delivery_count: u64,
}

impl Delivered {
    /// Returns true if the only entry is a suspect. Nothing may be added to such a reply.
    pub fn has_suspect(&self) -> bool {
        self.streams.iter().any(|delivery| delivery.is_suspect)
    }

    /// Whether no stream had an entry to deliver.
    pub fn is_empty(&self) -> bool {
        self.streams.iter().all(|delivery| delivery.ids.is_empty())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GroupRead {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub from: GroupReadFrom,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum GroupReadFrom {
    /// Entries that were never delivered to the group (`>`).
    #[n(0)]
    New,
    /// The consumer's own pending entries with greater ids.
    #[n(1)]
    PendingAfter(#[n(0)] EntryId),
}

/// Why a read has delivered nothing although the group has entries.
#[derive(Default)]
pub(crate) struct Obstacles {
    /// It has ended in a long run of entries that it does not deliver, so it must be repeated.
    is_unfinished: bool,
    /// It needs this segment.
    missing: Option<SegmentRef>,
}

impl Obstacles {
    pub(crate) fn add(&mut self, is_unfinished: bool, missing: Option<SegmentRef>) {
        self.is_unfinished |= is_unfinished;
        self.missing = self.missing.or(missing);
    }

    /// The reply of a read, or the segment without which it can make no progress.
    pub(crate) fn finish(self, streams: Vec<Delivery>, budget: &Budget) -> Result<Delivered, Stop> {
        let delivered = Delivered { streams, more: budget.is_cut() || self.is_unfinished };
        match self.missing {
            Some(segment) if delivered.is_empty() && !self.is_unfinished => Err(BlockError::Offloaded(segment).into()),
            _ => Ok(delivered),
        }
    }
}

impl ReadGroup {
    /// Returns true if a stream is read with `>`.
    pub fn wants_new_entries(&self) -> bool {
        self.streams.iter().any(|read| read.from == GroupReadFrom::New)
    }

    pub(crate) fn count(&self) -> usize {
        if self.count == 0 { COUNT_MAX as usize } else { self.count as usize }
    }
}

/// A consumer that reads one stream.
pub(crate) struct Reader<'a> {
    pub(crate) entries: &'a Entries,
    pub(crate) group: &'a mut Group,
    pub(crate) consumer: u64,
    pub(crate) now_ms: u64,
    pub(crate) blocks: &'a dyn Blocks,
}

pub(crate) fn one_more(delivery_count: u64) -> u64 {
    delivery_count.saturating_add(1).min(DELIVERY_COUNT_MAX)
}

#[cfg(test)]
mod tests;
