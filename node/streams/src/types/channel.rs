//! The channels and messages of pub/sub.

use std::ops::{Index, IndexMut};

use minicbor::{Decode, Encode};

use super::blob::Blob;
use super::names::Key;

/// What a client subscribes to. Each kind has its own names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum SubscriptionKind {
    #[n(0)]
    Channel,
    /// All channels that match a pattern. It does not apply to shard channels.
    #[n(1)]
    Pattern,
    #[n(2)]
    ShardChannel,
}

impl SubscriptionKind {
    pub const ALL: [Self; 3] = [Self::Channel, Self::Pattern, Self::ShardChannel];

    /// The kind of the channel of a message.
    pub fn of_channel(is_sharded: bool) -> Self {
        if is_sharded { Self::ShardChannel } else { Self::Channel }
    }
}

/// One value for each [`SubscriptionKind`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ByKind<T>(pub [T; 3]);

impl<T> Index<SubscriptionKind> for ByKind<T> {
    type Output = T;

    fn index(&self, kind: SubscriptionKind) -> &T {
        &self.0[kind as usize]
    }
}

impl<T> IndexMut<SubscriptionKind> for ByKind<T> {
    fn index_mut(&mut self, kind: SubscriptionKind) -> &mut T {
        &mut self.0[kind as usize]
    }
}

/// A message that was published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The log index of the command that published it.
    pub index: u64,
    pub channel: Blob,
    pub is_sharded: bool,
    pub payload: Blob,
    /// The key of a keyspace notification. Only the users that may read it get the message.
    pub key: Option<Key>,
}
