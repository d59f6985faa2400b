//! All waiters of a node, and the changes that wake them.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_streams::{Change, GroupName, StreamName};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};

use super::channels::Channels;
use super::guards::Guards;
use super::permits::Permits;
use super::places::Places;
use super::queues::Queues;

/// All waiters of a node.
#[derive(Debug)]
pub struct Watch {
    permits: Arc<Permits>,
    // Held for map operations only, never across an await.
    waiting: Mutex<Waiting>,
    channels: Arc<Channels>,
    guards: Arc<Guards>,
}

#[derive(Debug, Default)]
pub(super) struct Waiting {
    pub(super) places: Places,
    /// By stream and ticket.
    pub(super) readers: BTreeMap<StreamName, BTreeMap<u64, Arc<Notify>>>,
    pub(super) queues: Queues,
    /// Requests with waiting calls, by session and sequence.
    pub(super) attempts: BTreeMap<(u64, u64), watch::Sender<()>>,
}

impl Watch {
    /// `calls_max` limits the waiting calls of this node's clients.
    pub fn new(calls_max: usize) -> Arc<Self> {
        let permits = Arc::new(Permits::new(calls_max));
        Arc::new(Self { permits, waiting: Mutex::default(), channels: Arc::default(), guards: Arc::default() })
    }

    /// The permits for waiting calls.
    pub fn permits(&self) -> &Arc<Permits> {
        &self.permits
    }

    /// The subscriptions of this node.
    pub fn channels(&self) -> &Arc<Channels> {
        &self.channels
    }

    /// The guards of the clients that have sent WATCH to this node.
    pub fn guards(&self) -> &Arc<Guards> {
        &self.guards
    }

    /// Wakes the waiters that these changes concern. To be called after the changes were applied, in log order.
    pub fn notify(&self, changes: &[Change]) {
        if changes.is_empty() || millstream_streams::mutant!(ReadersNotWoken) {
            return;
        }
        self.channels.publish(changes);
        let mut waiting = self.waiting();
        if waiting.places.taken == 0 {
            return;
        }
        for change in changes {
            match change {
                Change::Appended { stream, entries } => waiting.appended(stream, *entries),
                Change::Released { stream, group, entries } => waiting.queues.released(stream, group, *entries),
                Change::Available { stream, group, entries } => waiting.queues.available(stream, group, *entries),
                Change::Filled { key, kind, elements } => {
                    waiting.queues.available(key, &GroupName::of_type(*kind), *elements)
                }
                Change::StreamDeleted { stream } => waiting.queues.deleted(stream, None),
                Change::GroupDeleted { stream, group } => waiting.queues.deleted(stream, Some(group)),
                Change::GroupMovedBack { stream, group } => waiting.queues.moved_back(stream, group),
                Change::AllDeleted => waiting.queues.all_deleted(),
                Change::Published(_) => {}
            }
        }
    }

    /// Wakes all waiters, because a snapshot was installed and anything may have changed. Subscribers are disconnected: a snapshot
    /// does not contain the messages of the entries that it replaces.
    pub fn notify_all(&self) {
        self.channels.close_all();
        let mut waiting = self.waiting();
        for notify in waiting.readers.values().flat_map(BTreeMap::values) {
            notify.notify_one();
        }
        waiting.queues.wake_all();
    }

    /// The number of places in use: each waiter on this node takes one for each of its keys.
    pub fn places_taken(&self) -> usize {
        self.waiting().places.taken
    }

    pub(super) fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock()
    }
}

impl Waiting {
    fn appended(&mut self, stream: &StreamName, entries: u64) {
        for notify in self.readers.get(stream).into_iter().flat_map(BTreeMap::values) {
            notify.notify_one();
        }
        self.queues.appended(stream, entries);
    }
}
