//! The subscriptions of the clients of this node. Each published message goes into the mailboxes of its subscribers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use millstream_streams::redis::glob;
use millstream_streams::{Blob, ByKind, Change, Message, SubscriberCount, SubscriptionKind};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::mailbox::{Closed, Delivery, Mailbox};

/// Subscriptions of all clients of a node.
const SUBSCRIPTIONS_MAX: usize = 250_000;
/// Bytes of the distinct patterns of a node. Every node compares them with each published channel while it applies the log.
const PATTERN_BYTES_MAX: usize = 64 << 10;
/// A user with limits may take one part in this many of both, so that its leak leaves room for the other teams.
const USER_PARTS: usize = 4;

/// Why a subscription is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TooMany {
    #[error("the clients of a node may have {SUBSCRIPTIONS_MAX} subscriptions at most")]
    Subscriptions,
    #[error("the subscribed patterns of a node may have {PATTERN_BYTES_MAX} bytes together")]
    Patterns,
    #[error("a user with limits may have {} subscriptions at a node at most", SUBSCRIPTIONS_MAX / USER_PARTS)]
    SubscriptionsOfUser,
    #[error("the subscribed patterns of a user with limits may have {} bytes together", PATTERN_BYTES_MAX / USER_PARTS)]
    PatternsOfUser,
}

/// What the clients of a user with limits have subscribed to.
#[derive(Debug, Default)]
struct Share {
    subscriptions: usize,
    /// With the number of subscriptions to each.
    patterns: BTreeMap<Blob, usize>,
    pattern_bytes: usize,
}

impl Share {
    fn add(&mut self, kind: SubscriptionKind, name: &Blob) -> Result<(), TooMany> {
        if SUBSCRIPTIONS_MAX / USER_PARTS <= self.subscriptions {
            return Err(TooMany::SubscriptionsOfUser);
        }
        if kind == SubscriptionKind::Pattern {
            if !self.patterns.contains_key(name) {
                if PATTERN_BYTES_MAX / USER_PARTS < self.pattern_bytes + name.len() {
                    return Err(TooMany::PatternsOfUser);
                }
                self.pattern_bytes += name.len();
            }
            *self.patterns.entry(name.clone()).or_default() += 1;
        }
        self.subscriptions += 1;
        Ok(())
    }

    fn remove(&mut self, kind: SubscriptionKind, name: &Blob) {
        self.subscriptions -= 1;
        if kind == SubscriptionKind::Pattern
            && let Some(count) = self.patterns.get_mut(name)
        {
            *count -= 1;
            if *count == 0 {
                self.patterns.remove(name);
                self.pattern_bytes -= name.len();
            }
        }
    }
}

#[derive(Debug, Default)]
pub struct Channels {
    registry: Mutex<Registry>,
    /// Changed only under the lock. A node without subscribers needs no lock to apply the log.
    subscriptions: AtomicUsize,
    /// Notified when a number of subscribers has changed.
    pub counts_changed: Notify,
    /// The subscribers that were disconnected because they were too slow, since the start of the node.
    pub slow_subscribers: AtomicU64,
}

#[derive(Debug, Default)]
struct Registry {
    /// By name, and then by the id of the subscriber.
    subscriptions: ByKind<BTreeMap<Blob, BTreeMap<u64, Subscription>>>,
    mailboxes: BTreeMap<u64, Arc<Mailbox>>,
    pattern_bytes: usize,
    /// By the name of the user.
    shares: BTreeMap<String, Share>,
    /// The names whose numbers of subscribers have changed since [`Channels::take_changed_counts`].
    changed: BTreeSet<(SubscriptionKind, Blob)>,
    /// See [`Channels::shut_down`].
    is_shut_down: bool,
}

#[derive(Debug)]
struct Subscription {
    mailbox: Arc<Mailbox>,
    /// Messages up to this log index were published before the subscription.
    after: u64,
}

impl Registry {
    fn publish(&self, message: &Arc<Message>) {
        let send = |subscriptions: &BTreeMap<u64, Subscription>, pattern: Option<&Blob>| {
            for subscription in subscriptions.values().filter(|it| it.after < message.index) {
                subscription.mailbox.push(Delivery { message: message.clone(), pattern: pattern.cloned() });
            }
        };
        let kind = SubscriptionKind::of_channel(message.is_sharded);
        if let Some(subscriptions) = self.subscriptions[kind].get(&message.channel) {
            send(subscriptions, None);
        }
        if !message.is_sharded {
            let patterns = self.subscriptions[SubscriptionKind::Pattern].iter();
            for (pattern, subscriptions) in patterns.filter(|(pattern, _)| glob::matches(pattern, &message.channel)) {
                send(subscriptions, Some(pattern));
            }
        }
    }
}

impl Channels {
    /// Delivers the messages among these changes.
    pub(super) fn publish(&self, changes: &[Change]) {
        if self.subscriptions() == 0 {
            return;
        }
        for change in changes {
            if let Change::Published(message) = change {
                self.registry.lock().publish(message);
            }
        }
    }

    /// Delivers a message that is not in the log to the subscribers of this node.
    pub fn announce(&self, message: Message) {
        self.registry.lock().publish(&Arc::new(message));
    }

    /// Adds a subscriber without subscriptions. `id` must differ from those of the others.
    pub fn subscriber(self: &Arc<Self>, id: u64) -> Subscriber {
        let mailbox = Arc::new(Mailbox::default());
        let mut registry = self.registry.lock();
        if registry.is_shut_down {
            mailbox.close(Closed::MessagesMissed);
        }
        registry.mailboxes.insert(id, mailbox.clone());
        Subscriber { channels: self.clone(), id, mailbox, names: ByKind::default(), limited_user: None }
    }

    /// The number of all subscriptions.
    pub fn subscriptions(&self) -> usize {
        self.subscriptions.load(Ordering::Acquire)
    }

    pub fn subscribers(&self) -> usize {
        self.registry.lock().mailboxes.len()
    }

    /// The number of distinct names that have subscribers.
    pub fn names(&self, kind: SubscriptionKind) -> usize {
        self.registry.lock().subscriptions[kind].len()
    }

    /// The names that have subscribers, in ascending order.
    pub fn list(&self, kind: SubscriptionKind) -> Vec<Blob> {
        self.registry.lock().subscriptions[kind].keys().cloned().collect()
    }

    /// The number of subscriptions to exactly this name.
    pub fn subscribers_of(&self, kind: SubscriptionKind, name: &Blob) -> usize {
        self.registry.lock().subscriptions[kind].get(name).map_or(0, BTreeMap::len)
    }

    /// The number of subscriptions that a message to this channel would reach.
    pub fn receivers(&self, channel: &Blob, is_sharded: bool) -> usize {
        let direct = self.subscribers_of(SubscriptionKind::of_channel(is_sharded), channel);
        if is_sharded {
            return direct;
        }
        let registry = self.registry.lock();
        let patterns = registry.subscriptions[SubscriptionKind::Pattern].iter();
        let matching = patterns.filter(|(pattern, _)| glob::matches(pattern, channel));
        direct + matching.map(|(_, subscriptions)| subscriptions.len()).sum::<usize>()
    }

    /// Wakes all subscribers, so that they check their permissions.
    pub fn wake_all(&self) {
        self.registry.lock().mailboxes.values().for_each(|mailbox| mailbox.wake());
    }

    /// Closes all mailboxes, because this node has missed messages or may be missing them.
    pub fn close_all(&self) {
        self.registry.lock().mailboxes.values().for_each(|mailbox| mailbox.close(Closed::MessagesMissed));
    }

    /// Closes all mailboxes, including those of later subscribers, because this node stops.
    pub fn shut_down(&self) {
        self.registry.lock().is_shut_down = true;
        self.close_all();
    }

    pub fn is_shut_down(&self) -> bool {
        self.registry.lock().is_shut_down
    }

    /// The numbers of subscribers that have changed since the last call. With `all`, also the others.
    pub fn take_changed_counts(&self, all: bool) -> Vec<SubscriberCount> {
        let mut registry = self.registry.lock();
        let mut changed = std::mem::take(&mut registry.changed);
        if all {
            for kind in SubscriptionKind::ALL {
                changed.extend(registry.subscriptions[kind].keys().map(|name| (kind, name.clone())));
            }
        }
        let count = |(kind, name): (SubscriptionKind, Blob)| {
            let subscribers = registry.subscriptions[kind].get(&name).map_or(0, BTreeMap::len) as u32;
            SubscriberCount { kind, name, subscribers }
        };
        changed.into_iter().map(count).collect()
    }

    /// Makes the next call of [`Self::take_changed_counts`] return these names again.
    pub fn mark_changed(&self, counts: &[SubscriberCount]) {
        self.registry.lock().changed.extend(counts.iter().map(|count| (count.kind, count.name.clone())));
    }
}

/// The subscriptions of one client. Dropping this ends them.
#[derive(Debug)]
pub struct Subscriber {
    channels: Arc<Channels>,
    id: u64,
    pub mailbox: Arc<Mailbox>,
    names: ByKind<BTreeSet<Blob>>,
    limited_user: Option<String>,
}

impl Subscriber {
    /// Counts the subscriptions in the share of a user with limits. It must have none yet.
    pub fn of_limited_user(mut self, user: Option<&str>) -> Self {
        self.limited_user = user.map(str::to_owned);
        self
    }

    pub fn names(&self, kind: SubscriptionKind) -> &BTreeSet<Blob> {
        &self.names[kind]
    }

    /// Subscribes to the messages after the log index `after`. Returns false if the subscription exists already.
    pub fn add(&mut self, kind: SubscriptionKind, name: &Blob, after: u64) -> Result<bool, TooMany> {
        if self.names[kind].contains(name) {
            return Ok(false);
        }
        let mut registry = self.channels.registry.lock();
        if SUBSCRIPTIONS_MAX <= self.channels.subscriptions() {
            return Err(TooMany::Subscriptions);
        }
        let is_new_pattern = kind == SubscriptionKind::Pattern && !registry.subscriptions[kind].contains_key(name);
        if is_new_pattern && PATTERN_BYTES_MAX < registry.pattern_bytes + name.len() {
            return Err(TooMany::Patterns);
        }
        if let Some(user) = &self.limited_user {
            registry.shares.entry(user.clone()).or_default().add(kind, name)?;
        }
        if is_new_pattern {
            registry.pattern_bytes += name.len();
        }
        let subscription = Subscription { mailbox: self.mailbox.clone(), after };
        registry.subscriptions[kind].entry(name.clone()).or_default().insert(self.id, subscription);
        registry.changed.insert((kind, name.clone()));
        self.channels.subscriptions.fetch_add(1, Ordering::Release);
        self.channels.counts_changed.notify_one();
        Ok(self.names[kind].insert(name.clone()))
    }

    /// Ends a subscription. Returns false if there is none.
    pub fn remove(&mut self, kind: SubscriptionKind, name: &Blob) -> bool {
        if !self.names[kind].remove(name) {
            return false;
        }
        let mut registry = self.channels.registry.lock();
        if let Some(user) = &self.limited_user
            && let Some(share) = registry.shares.get_mut(user)
        {
            share.remove(kind, name);
            if share.subscriptions == 0 {
                registry.shares.remove(user);
            }
        }
        if let Some(subscriptions) = registry.subscriptions[kind].get_mut(name) {
            subscriptions.remove(&self.id);
            if subscriptions.is_empty() {
                registry.subscriptions[kind].remove(name);
                registry.pattern_bytes -= if kind == SubscriptionKind::Pattern { name.len() } else { 0 };
            }
        }
        registry.changed.insert((kind, name.clone()));
        self.channels.subscriptions.fetch_sub(1, Ordering::Release);
        self.channels.counts_changed.notify_one();
        true
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        for kind in SubscriptionKind::ALL {
            while let Some(name) = self.names[kind].first().cloned() {
                self.remove(kind, &name);
            }
        }
        self.channels.registry.lock().mailboxes.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mailbox::UNREAD_BYTES_MAX;

    fn published(index: u64, payload: &[u8]) -> Change {
        Change::Published(Arc::new(Message {
            index,
            channel: "a".into(),
            is_sharded: false,
            payload: payload.into(),
            key: None,
        }))
    }

    fn indexes(subscriber: &Subscriber, end: u64) -> Result<Vec<u64>, Closed> {
        Ok(subscriber.mailbox.take_before(end)?.iter().map(|delivery| delivery.message.index).collect())
    }

    #[test]
    fn a_subscription_gets_only_messages_after_its_log_index() {
        let channels = Arc::new(Channels::default());
        let mut subscriber = channels.subscriber(1);
        assert_eq!(subscriber.add(SubscriptionKind::Channel, &"a".into(), 5), Ok(true));
        channels.publish(&[5, 6, 7].map(|index| published(index, b"")));
        assert_eq!(indexes(&subscriber, 7), Ok(vec![6]));
        assert_eq!(indexes(&subscriber, u64::MAX), Ok(vec![7]));
    }

    #[test]
    fn a_full_mailbox_is_closed_without_affecting_others() {
        let channels = Arc::new(Channels::default());
        let [mut slow, mut fast] = [1, 2].map(|id| channels.subscriber(id));
        assert_eq!(slow.add(SubscriptionKind::Channel, &"a".into(), 0), Ok(true));
        assert_eq!(fast.add(SubscriptionKind::Pattern, &"*".into(), 0), Ok(true));
        let changes = [published(1, &vec![0; UNREAD_BYTES_MAX / 4])];
        for _ in 0..4 {
            channels.publish(&changes);
            assert_eq!(indexes(&fast, u64::MAX), Ok(vec![1]));
        }
        assert_eq!(indexes(&slow, u64::MAX), Err(Closed::TooSlow));
    }

    #[test]
    fn a_pattern_counts_once_against_the_limit_until_its_last_subscriber_leaves() {
        let channels = Arc::new(Channels::default());
        let [mut one, mut two, mut three] = [1, 2, 3].map(|id| channels.subscriber(id));
        let long = Blob::from(&vec![b'a'; PATTERN_BYTES_MAX][..]);
        assert_eq!(one.add(SubscriptionKind::Pattern, &long, 0), Ok(true));
        assert_eq!(two.add(SubscriptionKind::Pattern, &long, 0), Ok(true));
        drop(one);
        assert_eq!(three.add(SubscriptionKind::Pattern, &"b".into(), 0), Err(TooMany::Patterns));
        drop(two);
        assert_eq!(three.add(SubscriptionKind::Pattern, &"b".into(), 0), Ok(true));
        assert_eq!((channels.subscribers(), channels.subscriptions()), (1, 1));
    }
}
