//! Moves published messages from the mailbox of a connection to its output, between the replies.
//!
//! As in Redis, a message that the connection has published itself follows the reply to that request. Requests that share a log
//! entry count as one request here.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use millstream_node_watch::{Closed, Delivery, Mailbox, UNREAD_BYTES_MAX};
use millstream_streams::redis::listings::Visible;
use millstream_streams::redis::{Resp, encode};
use millstream_streams::{Blob, SubscriptionKind};

use super::Connection;

pub(crate) fn to_push(Delivery { message, pattern }: &Delivery) -> Resp {
    let bulk = |bytes: &Blob| Resp::Bulk(bytes.into());
    let channel = bulk(&message.channel);
    let payload = bulk(&message.payload);
    Resp::Push(match pattern {
        Some(pattern) => vec![encode::text("pmessage"), bulk(pattern), channel, payload],
        None => vec![encode::text(if message.is_sharded { "smessage" } else { "message" }), channel, payload],
    })
}

impl Connection {
    /// `None` if the connection has no subscriptions.
    pub(super) fn mailbox(&self) -> Option<Arc<Mailbox>> {
        self.subscriptions.as_ref().map(|it| it.subscriber.mailbox.clone())
    }

    /// Makes the messages of the log entry at `index` follow the replies to the current requests.
    pub(super) fn hold_messages_from(&mut self, index: u64) {
        if let Some(subscriptions) = &mut self.subscriptions {
            subscriptions.held_from.get_or_insert(index);
        }
    }

    /// Adds the waiting messages to the output, including those that earlier requests of this connection have published.
    pub(super) async fn deliver_messages(&mut self) {
        if self.subscriptions.is_some() {
            // Boxed, as the future of every request would otherwise be as large as these.
            Box::pin(async {
                self.wait_for_own_messages().await;
                self.deliver_waiting_messages().await;
            })
            .await;
        }
    }

    /// A follower may get the result of a write before it has applied the write.
    async fn wait_for_own_messages(&mut self) {
        if let Some(subscriptions) = self.subscriptions.as_mut().filter(|it| it.delivered_to < self.last_write) {
            subscriptions.delivered_to = self.last_write;
            // After a timeout, the messages follow later replies.
            let _ = self.server.service.node().applied(self.last_write).await;
        }
    }

    /// Adds the messages in the mailbox to the output, or disconnects the client if it must not get them.
    pub(super) async fn deliver_waiting_messages(&mut self) {
        let Some(subscriptions) = &self.subscriptions else { return };
        let deliveries = match subscriptions.subscriber.mailbox.take_before(subscriptions.held_from.unwrap_or(u64::MAX))
        {
            Ok(deliveries) => deliveries,
            Err(why) => return self.disconnect_subscriber(why),
        };
        // Checked after the messages are taken, so that the users are at least as new as they are.
        if !self.permits_subscriptions() {
            self.subscriptions = None;
            self.closing = true;
            return;
        }
        let mut account = None;
        for delivery in deliveries {
            let is_hidden = delivery.message.key.as_ref().is_some_and(|key| {
                let account = account.get_or_insert_with(|| self.current_account());
                account.as_ref().is_none_or(|account| !account.may_read(key.as_bytes()))
            });
            if is_hidden || !self.is_subscribed_to(&delivery) {
                continue;
            }
            self.wire.push(&to_push(&delivery), self.version);
            // An error shows again at the next use of the socket.
            if UNREAD_BYTES_MAX < self.wire.unsent()
                && self.wire.send_some().await.is_ok()
                && UNREAD_BYTES_MAX < self.wire.unsent()
            {
                return self.disconnect_subscriber(Closed::TooSlow);
            }
        }
        self.report_memory();
    }

    /// A message may have arrived just before its subscription ended.
    fn is_subscribed_to(&self, Delivery { message, pattern }: &Delivery) -> bool {
        let (kind, name) = match pattern {
            Some(pattern) => (SubscriptionKind::Pattern, pattern),
            None => (SubscriptionKind::of_channel(message.is_sharded), &message.channel),
        };
        self.subscriptions.as_ref().is_some_and(|it| it.subscriber.names(kind).contains(name))
    }

    /// Returns false if the user has been disabled, or has lost the permission for one of the subscriptions.
    fn permits_subscriptions(&mut self) -> bool {
        let users = self.server.service.node().users();
        let Some(subscriptions) = self.subscriptions.as_mut().filter(|it| it.users_at != users.changed_at) else {
            return true;
        };
        subscriptions.users_at = users.changed_at;
        let Some(caller) = self.caller.as_ref().ok().and_then(|caller| caller.current(&users).ok()) else {
            return false;
        };
        SubscriptionKind::ALL.into_iter().all(|kind| {
            subscriptions.subscriber.names(kind).iter().all(|name| caller.account.check_channel(kind, name).is_ok())
        })
    }

    fn disconnect_subscriber(&mut self, why: Closed) {
        let client = self.client.id;
        match why {
            Closed::TooSlow => {
                self.server.service.node().watch().channels().slow_subscribers.fetch_add(1, Ordering::Relaxed);
                tracing::warn!(client, limit_bytes = UNREAD_BYTES_MAX, "a slow subscriber is disconnected");
                // Its output must not stay in memory until it is read.
                self.client.kill();
            }
            Closed::MessagesMissed => {
                tracing::info!(client, "a subscriber is disconnected, as it may have missed messages")
            }
        }
        self.subscriptions = None;
        self.closing = true;
    }
}
