//! What the queues of waiters remember about entries whose append is not committed yet.

use std::sync::Arc;

use tokio::sync::oneshot;

/// An append waits briefly for the reads that are to share its commit: until all clones of this are dropped.
pub type Awaited = Arc<oneshot::Sender<()>>;

/// What a waiter can take of an offer.
#[derive(Debug, Clone, Copy)]
pub struct Demand {
    /// The most entries of one read. With 0, the waiter gets no offers, nor do those behind it.
    pub entries: u64,
    /// Whether an append should wait for the read.
    pub is_awaited: bool,
}

/// Entries that a read will find if it is proposed now, unless their append is refused.
#[derive(Debug)]
pub struct Offer {
    /// How many more entries the read can take.
    pub(super) room: u64,
    pub awaited: Option<Awaited>,
}

/// The entries of one command that no waiter of a queue has been offered yet.
#[derive(Debug)]
pub(super) struct Unoffered {
    pub(super) command: u64,
    pub(super) entries: u64,
}
