//! The rules by which the state machine applies commands.

use minicbor::{Decode, Encode};

/// The release whose behavior the state follows. Later rules compare as greater.
///
/// A log must replay as it was applied, so a release that changes the outcome of an existing command adds a variant here. A
/// finished upgrade switches to it. A state never returns to earlier rules.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Rules {
    /// The rules of 0.3.0 and earlier releases, with which every log begins.
    #[default]
    #[n(0)]
    V0_3,
    /// Limits are replicated settings, large values are stored under incarnations, and policies protect healthy entries.
    #[n(1)]
    V0_4,
    /// Limits count the memory of each element of a reply, and that of notifications for single fields. A
    /// [`Nack`](crate::Nack) without a consumer is not treated as late. Requests can have keys. An entry becomes pending only
    /// with its first delivery, trims count what groups have not read, and a trim of acknowledged entries continues where it has stopped.
    #[n(2)]
    V0_5,
    /// A merge gives a group the lost entries before those that wait or are deferred. An entry is a suspect only after its second loss,
    /// and all deliveries that a consumer loses together are one failure for the circuit breaker. A group remembers when an extended
    /// delivery began, a shorter lease counts from its change, and new groups repeat no tokens. Users share the memory for request keys.
    #[n(3)]
    V0_6,
    /// A suspect is alone among all streams of a read. A paused group returns a consumer's own entries, and refuses claims. A group that
    /// is moved back replays each ordering key in order, and so does a redrive. A claim of an entry in flight counts as a lost delivery. The
    /// deletion of an entry ends its backoff. Missing pages of deferred ids are rebuilt. A retention rewrites fewer blocks
    /// of a backlog. Each retention with ACKED waits for the first group.
    /// A read with CLAIM takes idle entries at a limit of entries in flight.
    #[n(4)]
    V0_7,
    /// A quota counts and bounds everything that belongs to its keys. A read of a missing group leaves the row of its stream unchanged.
    /// Each policy has a backoff, and a stream remembers 10,000 idempotency keys. A move of a group makes its deliveries outdated. A claim
    /// with JUSTID from another consumer is a delivery. A cancellation and an erasure also delete dead letters. A repeated conditional
    /// transaction, an id beyond the maximum age, and a first group that would skip waiting entries are refused.
    /// A tick waits for room in a full stream, and a recurring schedule continues after a clock that was far ahead.
    #[n(5)]
    V0_8,
}

impl Rules {
    /// In ascending order.
    pub const ALL: [Rules; 6] = [Rules::V0_3, Rules::V0_4, Rules::V0_5, Rules::V0_6, Rules::V0_7, Rules::V0_8];
    /// The rules of this version.
    pub const NEWEST: Rules = Rules::V0_8;
}
