//! What a connection keeps about its subscriptions.

use std::collections::BTreeSet;

use millstream_node_watch::{Mailbox, Subscriber};
use millstream_streams::{Blob, ByKind, SubscriptionKind};

/// The state of a connection that has subscriptions.
pub(super) struct Subscriptions {
    pub(super) subscriber: Subscriber,
    /// The subscriptions of `subscriber` that the current request has yet to confirm.
    pub(super) unconfirmed: ByKind<BTreeSet<Blob>>,
    /// Messages from this log index on follow the reply to the current request.
    pub(super) held_from: Option<u64>,
    /// This node is known to have delivered the messages up to this log index to the mailbox.
    pub(super) delivered_to: u64,
    /// The change of the users as of which all subscriptions are permitted.
    pub(super) users_at: u64,
}

impl Subscriptions {
    pub(super) fn confirmed(&self, kind: SubscriptionKind) -> usize {
        self.subscriber.names(kind).len() - self.unconfirmed[kind].len()
    }
}

/// Resolves when a mailbox may have changed, and never without one.
pub(super) async fn mailbox_changed(mailbox: Option<&Mailbox>) {
    match mailbox {
        Some(mailbox) => mailbox.changed().await,
        None => std::future::pending().await,
    }
}
