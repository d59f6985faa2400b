//! The public type of a consumer, and its options.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use millstream_proto::v1 as pb;

use super::delivery::Delivery;
use super::driver::{self, Settings};
use super::events::{ConsumerError, ConsumerEvent, ConsumerTotals};
use super::failure::Failure;
use super::handler::Handler;
use super::window::Window;
use crate::Client;

/// The most entries for one call of a bulk handler.
const BULK_SIZE_MAX: u32 = 1_000;

/// Runs a handler for each entry of a group. The group needs a [`Policy`](crate::Policy) with a lease, which
/// [`Client::declare_queue`] gives it.
///
/// The consumer extends the leases of its entries while it has them. It acknowledges an entry when the handler returns
/// `Ok`; an error or a panic fails the delivery, and the policy decides about a retry. If its node fails, it continues
/// at another one without interrupting the handlers, and keeps trying while no node is available.
///
/// Entries are processed *at least once*: if the consumer dies or loses a lease, the entry is delivered again.
///
/// ```no_run
/// # use millstream_client::{Client, Consumer, ConsumerError, Delivery, Failure};
/// # async fn charge(_: &[u8]) -> std::io::Result<()> { Ok(()) }
/// # async fn example(client: Client) -> Result<(), ConsumerError> {
/// let handler = async |delivery: Delivery| {
///     let order = delivery.entry.get("order").ok_or_else(|| Failure::reject("no order"))?;
///     Ok(charge(order).await?)
/// };
/// let consumer = Consumer::new(&client, "orders", "billing", "worker-1").concurrency(8);
/// consumer.run_until(tokio::signal::ctrl_c(), handler).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Consumer {
    settings: Settings,
    prefetch: Option<u32>,
}

impl Consumer {
    /// Consumes as `consumer`, which is created if it does not exist.
    pub fn new(
        client: &Client,
        stream: impl Into<String>,
        group: impl Into<String>,
        consumer: impl Into<String>,
    ) -> Self {
        let (stream, group, consumer) = (stream.into(), group.into(), consumer.into());
        let start = pb::ConsumeStart { stream, group, consumer, extends_leases: true, ..Default::default() };
        let settings = Settings {
            client: client.clone(),
            start,
            concurrency: 1,
            call_entries_max: 1,
            handler_timeout: None,
            grace: None,
            observer: None,
        };
        Self { settings, prefetch: None }
    }

    /// Runs up to this many handlers at the same time, each as a task: 1 to 10,000. Default: 1.
    pub fn concurrency(mut self, handlers: u32) -> Self {
        self.settings.concurrency = handlers;
        self
    }

    /// Takes up to this many further entries, which wait for a handler; at most 10,000 together with the concurrency.
    /// Short handlers are then faster, but a crash counts as a failed delivery of each. If no handler starts for 2 s, the
    /// consumer releases these entries, and prefetches again after a handler has taken less time.
    ///
    /// Default: none at first. While the handlers are fast, the consumer holds up to 256 entries, or eight for each handler if that is
    /// more. It releases the prefetched ones when one has waited for 200 ms.
    ///
    /// A [bulk handler](Self::run_bulk_until) counts as its most entries here, and by default as many are prefetched from the start.
    pub fn prefetch(mut self, entries: u32) -> Self {
        self.prefetch = Some(entries);
        self
    }

    /// Takes no further entry while those without a result have this many bytes of fields. Default, and for 0: 16 MiB.
    pub fn max_bytes(mut self, bytes: u64) -> Self {
        self.settings.start.max_bytes = bytes;
        self
    }

    /// Cancels a handler at its first `await` after this time, and fails the delivery. Default: no limit, so a handler
    /// that hangs keeps its entry.
    pub fn handler_timeout(mut self, timeout: Duration) -> Self {
        self.settings.handler_timeout = Some(timeout);
        self
    }

    /// Cancels the handlers that still run this long after the shutdown has begun, and releases their entries. Choose less than the time
    /// after which your supervisor kills the process. Default: no limit.
    pub fn grace(mut self, time: Duration) -> Self {
        self.settings.grace = Some(time);
        self
    }

    /// Deletes the consumer after a shutdown, if it has no entries. This is for a name that changes with each start, such as that of a
    /// container.
    pub fn temporary(mut self) -> Self {
        self.settings.start.delete_consumer = true;
        self
    }

    /// Calls `observer` for each confirmed result, lost lease and change of the node. It must not block, because no
    /// lease is extended while it runs.
    pub fn on_event(mut self, observer: impl Fn(&ConsumerEvent) + Send + Sync + 'static) -> Self {
        self.settings.observer = Some(Arc::new(observer));
        self
    }

    /// [`run_until`](Self::run_until) without a shutdown: it returns only with an error.
    pub async fn run<F>(
        &self,
        handler: impl Fn(Delivery) -> F + Send + Sync + 'static,
    ) -> Result<ConsumerTotals, ConsumerError>
    where
        F: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        self.run_until(std::future::pending::<()>(), handler).await
    }

    /// Consumes until `shutdown` is complete. The consumer then takes no more entries, releases those that wait, lets
    /// the running handlers finish within the [`grace`](Self::grace), and waits for the confirmation of all results, at most for the client's
    /// [deadline](crate::ClientOptions::deadline). Dropping the future cancels the handlers instead; their entries are
    /// delivered again when the leases end.
    ///
    /// # Errors
    ///
    /// A refusal that a retry cannot cure, such as a missing group, lease or permission, is returned when the running
    /// handlers have ended. They see their leases as lost.
    pub async fn run_until<F>(
        &self,
        shutdown: impl Future + Send,
        handler: impl Fn(Delivery) -> F + Send + Sync + 'static,
    ) -> Result<ConsumerTotals, ConsumerError>
    where
        F: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let handler: Handler = Arc::new(move |deliveries| Box::pin(handler(deliveries[0].take())));
        self.consume(shutdown, None, handler).await
    }

    /// [`run_bulk_until`](Self::run_bulk_until) without a shutdown: it returns only with an error.
    pub async fn run_bulk<F>(
        &self,
        size: u32,
        handler: impl Fn(Vec<Delivery>) -> F + Send + Sync + 'static,
    ) -> Result<ConsumerTotals, ConsumerError>
    where
        F: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        self.run_bulk_until(std::future::pending::<()>(), size, handler).await
    }

    /// Like [`run_until`](Self::run_until), but each call of the handler gets up to `size` entries (1 to 1,000), in the order of their
    /// delivery. A call starts when that many wait, when no more fit into the consumer's limits, or 50 ms after the first has arrived.
    /// The [concurrency](Self::concurrency) and the [time limit](Self::handler_timeout) count calls.
    ///
    /// `Ok` acknowledges all entries except those that got their own outcome from [`Delivery::fail`]. [`Delivery::ack_all_with`] stores
    /// results with the acknowledgements.
    ///
    /// If a call with several entries returns [`Failure::retry`] or [`Failure::reject`], panics or times out, nothing is settled. The
    /// handler is called again with each half, down to single entries, so that only a bad entry fails. It may therefore see an entry
    /// several times in one delivery. Any other `Failure` that it returns applies to all its entries.
    ///
    /// ```no_run
    /// # use millstream_client::{Client, Consumer, ConsumerError, Delivery, Failure};
    /// # async fn insert(_: &[&[u8]]) -> std::io::Result<()> { Ok(()) }
    /// # async fn example(client: Client) -> Result<(), ConsumerError> {
    /// let handler = async |deliveries: Vec<Delivery>| {
    ///     let mut rows = Vec::new();
    ///     for delivery in &deliveries {
    ///         match delivery.entry.get("row") {
    ///             Some(row) => rows.push(&row[..]),
    ///             None => delivery.fail(Failure::reject("no row")),
    ///         }
    ///     }
    ///     Ok(insert(&rows).await?)
    /// };
    /// let consumer = Consumer::new(&client, "rows", "warehouse", "worker-1");
    /// consumer.run_bulk_until(tokio::signal::ctrl_c(), 500, handler).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn run_bulk_until<F>(
        &self,
        shutdown: impl Future + Send,
        size: u32,
        handler: impl Fn(Vec<Delivery>) -> F + Send + Sync + 'static,
    ) -> Result<ConsumerTotals, ConsumerError>
    where
        F: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        if !(1..=BULK_SIZE_MAX).contains(&size) {
            return Err(ConsumerError::InvalidBulkSize);
        }
        let handler: Handler = Arc::new(move |deliveries| Box::pin(handler(deliveries.to_vec())));
        self.consume(shutdown, Some(size), handler).await
    }

    async fn consume(
        &self,
        shutdown: impl Future + Send,
        bulk: Option<u32>,
        handler: Handler,
    ) -> Result<ConsumerTotals, ConsumerError> {
        let mut settings = self.settings.clone();
        let window = Window::new(settings.concurrency, bulk, self.prefetch).ok_or(ConsumerError::InvalidConcurrency)?;
        settings.start.max_entries = window.size();
        settings.call_entries_max = bulk.unwrap_or(1) as usize;
        #[cfg(feature = "opentelemetry")]
        let handler = if settings.client.has_tracing { super::handler::traced(handler) } else { handler };
        driver::run(settings, window, handler, Box::pin(shutdown.map(drop))).await
    }
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Settings { start, concurrency, handler_timeout, .. } = &self.settings;
        f.debug_struct("Consumer")
            .field("stream", &start.stream)
            .field("group", &start.group)
            .field("consumer", &start.consumer)
            .field("concurrency", concurrency)
            .field("prefetch", &self.prefetch)
            .field("handler_timeout", handler_timeout)
            .finish_non_exhaustive()
    }
}
