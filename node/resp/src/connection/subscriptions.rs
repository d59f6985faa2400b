//! The subscriptions of a connection: SUBSCRIBE, UNSUBSCRIBE and their relatives.
//!
//! A subscription begins at the log index that this node has applied after a read barrier, so it gets no older message. It is
//! confirmed when the cluster counts it. Its messages wait in the mailbox until the confirmation is in the output.
//!
//! If the cluster cannot confirm a subscription, the node closes the connection. After an error, some clients would never subscribe
//! again.

use bytes::{Bytes, BytesMut};
use millstream_node_service::{Error, Leadership};
use millstream_streams::SubscriptionKind::{self, Channel, Pattern, ShardChannel};
use millstream_streams::redis::arguments::{ErrorReply, Parsed};
use millstream_streams::redis::local::Local;
use millstream_streams::redis::{CommandSpec, Execution, Resp, Version, encode, pubsub};
use millstream_streams::{Blob, ByKind};

use super::subscription_state::Subscriptions;
use super::{Connection, Replies};

impl Connection {
    fn subscription_counts(&self) -> ByKind<usize> {
        ByKind(SubscriptionKind::ALL.map(|kind| self.subscriptions.as_ref().map_or(0, |it| it.confirmed(kind))))
    }

    /// Returns true if the connection accepts only the commands of a subscriber, because RESP2 cannot distinguish messages from
    /// replies.
    pub(crate) fn is_in_subscriber_mode(&self) -> bool {
        self.subscriptions.is_some() && self.version == Version::Two && self.subscription_counts() != ByKind::default()
    }

    /// Refuses a command that a subscriber must not send.
    pub(super) fn check_subscriber_mode(&self, found: &CommandSpec) -> Parsed<()> {
        use Local::{Ping, Quit, Reset, Subscribe, Unsubscribe};
        if !self.is_in_subscriber_mode()
            || matches!(found.execution, Execution::Node(Subscribe(_) | Unsubscribe(_) | Ping | Quit | Reset))
        {
            return Ok(());
        }
        Err(ErrorReply::err(format!(
            "Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
            found.name
        )))
    }

    /// SUBSCRIBE, PSUBSCRIBE, SSUBSCRIBE. After an error, none of the names is added. See [`Self::send_confirmations`] for the
    /// reply.
    pub(crate) async fn subscribe(
        &mut self,
        kind: SubscriptionKind,
        names: &[Bytes],
        is_in_multi: bool,
    ) -> Parsed<Option<Resp>> {
        if is_in_multi && kind == ShardChannel {
            return Err(ErrorReply::err("SSUBSCRIBE isn't allowed for a DENY BLOCKING client"));
        }
        let names = match self.begin_subscriptions(kind, names).await {
            // A client repeats only the requests that have no reply.
            Err(_) if self.closing && !is_in_multi => return Ok(None),
            names => names?,
        };
        let word = ByKind(["subscribe", "psubscribe", "ssubscribe"])[kind];
        let mut confirmations = BytesMut::new();
        for name in &names {
            if let Some(subscriptions) = &mut self.subscriptions {
                subscriptions.unconfirmed[kind].remove(name);
            }
            self.confirmation(word, kind, Some(name)).encode(self.version, &mut confirmations);
        }
        Ok(self.send_confirmations(confirmations, is_in_multi))
    }

    /// Starts to collect messages for these names, and waits until the cluster counts the subscriptions. They end with the current
    /// request unless it confirms them.
    pub(super) async fn begin_subscriptions(&mut self, kind: SubscriptionKind, names: &[Bytes]) -> Parsed<Vec<Blob>> {
        let names = names.iter().map(|name| pubsub::channel(name)).collect::<Parsed<Vec<_>>>()?;
        if self
            .subscriptions
            .as_ref()
            .is_some_and(|it| names.iter().all(|name| it.subscriber.names(kind).contains(name)))
        {
            return Ok(names);
        }
        self.barrier().await.map_err(|error| self.subscription_failed(error))?;
        self.deliver_messages().await;
        let mut added = Vec::new();
        let result = self.add_subscriptions(kind, &names, &mut added).await;
        if let Some(subscriptions) = &mut self.subscriptions {
            match result {
                Ok(()) => subscriptions.unconfirmed[kind].extend(added),
                Err(_) => added.iter().for_each(|name| _ = subscriptions.subscriber.remove(kind, name)),
            }
        }
        result.map(|()| names)
    }

    /// Notes the new subscriptions in `added`, even if it fails.
    async fn add_subscriptions(&mut self, kind: SubscriptionKind, names: &[Blob], added: &mut Vec<Blob>) -> Parsed<()> {
        let began = self.begin_wait().await.map_err(|error| self.subscription_failed(error))?;
        let node = self.server.service.node();
        let users_at = self.users_at;
        let limited = self.caller.as_ref().ok().filter(|caller| caller.account.user.limits.is_some());
        let subscriptions = self.subscriptions.get_or_insert_with(|| {
            let subscriber =
                node.watch().channels().subscriber(self.client.id).of_limited_user(limited.map(|caller| caller.name()));
            let unconfirmed = ByKind::default();
            Box::new(Subscriptions { subscriber, unconfirmed, held_from: None, delivered_to: 0, users_at })
        });
        subscriptions.held_from = Some(0);
        subscriptions.users_at = subscriptions.users_at.min(users_at);
        let after = node.applied_index();
        for name in names {
            let is_new = subscriptions.subscriber.add(kind, name, after);
            if is_new.map_err(|limit| ErrorReply::limit(format!("{limit} in Millstream")))? {
                added.push(name.clone());
            }
        }
        let wait = self.server.options.wait;
        let reported = self.server.subscriber_reports.flush(wait).await;
        self.deadline.note(&reported, began, wait);
        reported.map_err(|error| self.subscription_failed(error))
    }

    /// Closes the connection if the subscription may succeed later.
    fn subscription_failed(&mut self, error: Error) -> ErrorReply {
        if let Error::Unavailable(why) = &error {
            self.disconnect_unavailable(why);
        }
        crate::errors::error_reply(self.failed(&error))
    }

    /// UNSUBSCRIBE, PUNSUBSCRIBE, SUNSUBSCRIBE. No names: all of this kind. It also succeeds without a leader.
    pub(crate) async fn unsubscribe(
        &mut self,
        kind: SubscriptionKind,
        names: &[Bytes],
        is_in_multi: bool,
    ) -> Option<Resp> {
        self.deliver_acknowledged_messages().await;
        let names: Vec<Blob> = match &self.subscriptions {
            Some(it) if names.is_empty() => {
                it.subscriber.names(kind).difference(&it.unconfirmed[kind]).cloned().collect()
            }
            _ => names.iter().map(Blob::from).collect(),
        };
        let word = ByKind(["unsubscribe", "punsubscribe", "sunsubscribe"])[kind];
        let mut confirmations = BytesMut::new();
        let mut has_changed = false;
        if names.is_empty() {
            self.confirmation(word, kind, None).encode(self.version, &mut confirmations);
        }
        for name in &names {
            if let Some(subscriptions) = self.subscriptions.as_mut().filter(|it| !it.unconfirmed[kind].contains(name)) {
                has_changed |= subscriptions.subscriber.remove(kind, name);
            }
            self.confirmation(word, kind, Some(name)).encode(self.version, &mut confirmations);
        }
        if has_changed {
            self.report_ended_subscriptions().await;
        }
        self.send_confirmations(confirmations, is_in_multi)
    }

    /// Ends all subscriptions without confirmations, for RESET.
    pub(crate) async fn unsubscribe_all(&mut self) {
        self.deliver_acknowledged_messages().await;
        if self.subscriptions.take().is_some() {
            self.publish_subscription_counts();
            self.report_ended_subscriptions().await;
        }
    }

    /// Delivers the messages whose PUBLISH was answered before the current request arrived, if the node has a leader.
    pub(crate) async fn deliver_acknowledged_messages(&mut self) {
        if self.subscriptions.is_some() && self.has_leader() {
            // The request does not depend on the cluster, so it continues after an error.
            let _ = self.barrier().await;
        }
        self.deliver_messages().await;
    }

    /// Waits until the cluster no longer counts the subscriptions that have ended, if the node has a leader.
    async fn report_ended_subscriptions(&mut self) {
        if self.has_leader()
            && let Ok(began) = self.begin_wait().await
        {
            let wait = self.server.options.wait;
            self.deadline.note(&self.server.subscriber_reports.flush(wait).await, began, wait);
        }
    }

    fn has_leader(&self) -> bool {
        self.server.service.node().leadership() != Leadership::NoLeader
    }

    fn confirmation(&self, word: &str, kind: SubscriptionKind, name: Option<&Blob>) -> Resp {
        let counts = self.subscription_counts();
        let count = if kind == ShardChannel { counts[kind] } else { counts[Channel] + counts[Pattern] };
        let name = name.map_or(Resp::Null, |name| Resp::Bulk(name.into()));
        Resp::Push(vec![encode::text(word), name, encode::integer(count as u64)])
    }

    /// Within MULTI, returns the confirmations as the reply. Otherwise adds them to the output, regardless of CLIENT REPLY as in
    /// Redis.
    fn send_confirmations(&mut self, confirmations: BytesMut, is_in_multi: bool) -> Option<Resp> {
        self.publish_subscription_counts();
        let confirmations = Resp::Encoded(confirmations.freeze());
        if is_in_multi {
            return Some(confirmations);
        }
        self.wire.push(&confirmations, self.version);
        self.report_memory();
        if self.replies == Replies::Skip {
            self.replies = Replies::On;
        }
        None
    }

    /// Must be called after the replies to a request or a shared entry. Releases the messages that had to follow them, and ends the
    /// subscriptions that a failed transaction has begun.
    pub(super) fn end_request(&mut self) {
        let Some(subscriptions) = &mut self.subscriptions else { return };
        subscriptions.held_from = None;
        for kind in SubscriptionKind::ALL {
            for name in std::mem::take(&mut subscriptions.unconfirmed[kind]) {
                subscriptions.subscriber.remove(kind, &name);
            }
        }
        if self.subscription_counts() == ByKind::default() {
            self.subscriptions = None;
        }
    }

    /// Updates what CLIENT LIST shows.
    fn publish_subscription_counts(&self) {
        let counts = self.subscription_counts();
        self.client.with_info(|info| info.subscriptions = counts);
    }
}
