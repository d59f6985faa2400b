//! The loop of a consumer. It owns all state; each handler is a task that only returns its result.

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::{BoxFuture, OptionFuture, select};
use millstream_proto::v1 as pb;
use millstream_proto::v1::consume_response::Message as Received;
use tokio::task::JoinSet;
use tokio::time::{Instant, Sleep};

use super::delivery::Delivery;
use super::events::{ConsumerError, ConsumerEvent, ConsumerTotals, Observer, Reporter};
use super::handler::{Handler, Verdict, handle};
use super::leases::Leases;
use super::link::{Link, protocol_error};
use super::window::{BYTES_DEFAULT, STALL, WAIT_MAX, Window};
use crate::{Client, Error, ErrorReason, SettleAction};

/// How long an entry waits for others to share a call of a bulk handler.
const GATHER_TIME: Duration = Duration::from_millis(50);

/// The settings of a consumer.
#[derive(Clone)]
pub(super) struct Settings {
    pub(super) client: Client,
    pub(super) start: pb::ConsumeStart,
    pub(super) concurrency: u32,
    /// The most entries for one call of the handler.
    pub(super) call_entries_max: usize,
    pub(super) handler_timeout: Option<Duration>,
    pub(super) grace: Option<Duration>,
    pub(super) observer: Option<Observer>,
}

/// Why the loop continues.
enum Wake {
    Shutdown,
    Message(Result<Received, Error>),
    HandlerEnded(Option<Ended>),
    Timer,
}

/// The result of a handler.
struct Ended {
    deliveries: Vec<Delivery>,
    verdict: Verdict,
    started: Instant,
}

struct Driver<'a> {
    settings: Settings,
    /// That of the settings, for each delivery.
    start: Arc<pb::ConsumeStart>,
    handler: Handler,
    /// `None` once the shutdown has begun.
    shutdown: Option<BoxFuture<'a, ()>>,
    link: Link,
    leases: Leases,
    running: JoinSet<Ended>,
    /// When a handler has last started.
    started: Instant,
    window: Window,
    reporter: Reporter,
    /// Why the last call has failed, unless another one has started since.
    last_error: Option<Error>,
    timer: Pin<Box<Sleep>>,
    /// When the call counts as failed, unless a confirmation arrives. A node may answer pings and still commit nothing.
    confirmation_deadline: Option<Instant>,
    /// When the running handlers are cancelled. Set when the shutdown begins.
    grace_deadline: Option<Instant>,
    /// When the shutdown is given up. Set when the last handler has ended.
    shutdown_deadline: Option<Instant>,
}

/// Boxed like [`Client::call_any`].
pub(super) fn run(
    settings: Settings,
    window: Window,
    handler: Handler,
    shutdown: BoxFuture<'_, ()>,
) -> BoxFuture<'_, Result<ConsumerTotals, ConsumerError>> {
    let start = Arc::new(settings.start.clone());
    let driver = Driver {
        link: Link::new(settings.client.clone(), settings.start.clone()),
        reporter: Reporter {
            start: start.clone(),
            observer: settings.observer.clone(),
            totals: ConsumerTotals::default(),
        },
        start,
        window,
        started: Instant::now(),
        grace_deadline: None,
        last_error: None,
        settings,
        handler,
        shutdown: Some(shutdown),
        leases: Leases::default(),
        running: JoinSet::new(),
        timer: Box::pin(tokio::time::sleep(Duration::ZERO)),
        confirmation_deadline: None,
        shutdown_deadline: None,
    };
    Box::pin(driver.run())
}

impl Driver<'_> {
    async fn run(mut self) -> Result<ConsumerTotals, ConsumerError> {
        loop {
            let wake = self.wait().await;
            if matches!(wake, Wake::HandlerEnded(_)) && !self.running.is_empty() {
                // Handlers that are about to end then share a message.
                tokio::task::yield_now().await;
            }
            let now = Instant::now();
            let outcome = match wake {
                Wake::Message(message) => message.and_then(|message| self.receive(message, now)),
                Wake::Timer
                    if self.confirmation_deadline.take_if(|deadline| *deadline <= now).is_some()
                        && !self.link.is_receiving() =>
                {
                    Err(protocol_error("the node did not confirm the settlements in time"))
                }
                Wake::HandlerEnded(Some(ended)) => {
                    self.finish_handler(ended, now);
                    Ok(())
                }
                Wake::Shutdown | Wake::HandlerEnded(None) | Wake::Timer => Ok(()),
            };
            match outcome {
                Ok(()) => {}
                Err(error) if error.is_retryable() => self.reconnect(error),
                Err(error) => return Err(self.abandon(error).await),
            }
            self.update_handlers(now).await;
            self.send(now);
            if self.shutdown.is_none() && self.running.is_empty() {
                let is_late = *self.shutdown_deadline.get_or_insert(now + self.settings.client.deadline) <= now;
                if (self.leases.is_empty() && self.link.is_drained()) || is_late {
                    return self.finish().await;
                }
            }
        }
    }

    async fn wait(&mut self) -> Wake {
        let deadlines = [
            self.leases.next_check(),
            self.link.next_heartbeat(),
            self.next_start(),
            self.next_shrink().map(|(deadline, _)| deadline),
            self.confirmation_deadline,
            self.grace_deadline.filter(|_| !self.running.is_empty()),
            self.shutdown_deadline,
        ];
        let deadline = deadlines.into_iter().flatten().min();
        // Most deadlines move later with each entry. A timer that ends early costs less than one that is set each time.
        if let Some(deadline) = deadline.filter(|it| *it < self.timer.deadline() || self.timer.is_elapsed()) {
            self.timer.as_mut().reset(deadline);
        }
        let mut message = pin!(self.link.next());
        poll_fn(|cx| {
            if begins(&mut self.shutdown, cx) {
                return Poll::Ready(Wake::Shutdown);
            }
            // Messages cannot starve the rest, since each turn of the loop also collects results and extends leases.
            if let Poll::Ready(message) = message.as_mut().poll(cx) {
                return Poll::Ready(Wake::Message(message));
            }
            if deadline.is_some() && self.timer.as_mut().poll(cx).is_ready() {
                return Poll::Ready(Wake::Timer);
            }
            match self.running.poll_join_next(cx) {
                // A task fails only if it is cancelled.
                Poll::Ready(Some(ended)) => Poll::Ready(Wake::HandlerEnded(ended.ok())),
                Poll::Ready(None) | Poll::Pending => Poll::Pending,
            }
        })
        .await
    }

    fn receive(&mut self, message: Received, now: Instant) -> Result<(), Error> {
        match message {
            Received::Started(started) => {
                self.leases.set_duration(started.lease_ms);
                self.last_error = None;
                self.reporter.report(&ConsumerEvent::Connected { address: self.link.address() });
            }
            Received::Entries(entries) => {
                // The node commits, and on a slow link its confirmations follow these entries.
                self.confirmation_deadline = None;
                let has_retry = entries.entries.iter().any(|entry| 1 < entry.delivery_count);
                let earlier = self.leases.waiting();
                self.leases.receive(entries, &self.start, now);
                if self.is_paused() {
                    self.leases.release_waiting(earlier);
                }
                if has_retry {
                    // A crash would use up a delivery of each entry that waits, and this may be its last one.
                    self.return_to_base();
                }
            }
            Received::Heartbeat(heartbeat) => self.leases.set_duration(heartbeat.lease_ms),
            Received::Settled(settled) => {
                self.confirmation_deadline = None;
                for result in &settled.results {
                    let event = self.leases.confirm(result, now);
                    if let Some(event) = event.map_err(|_| protocol_error("the node confirmed another settlement"))? {
                        self.reporter.report(&event);
                    }
                }
            }
            Received::Cancelled(cancelled) => {
                self.leases.cancel(cancelled).iter().for_each(|event| self.reporter.report(event));
            }
            Received::Drained(_) => {}
        }
        Ok(())
    }

    fn reconnect(&mut self, error: Error) {
        if self.last_error.is_none() || error != Error::Deadline {
            self.last_error = Some(error.clone());
        }
        self.reporter.report(&ConsumerEvent::Disconnected { address: self.link.address(), error });
        self.confirmation_deadline = None;
        self.leases.call_failed();
        self.link.reopen();
    }

    fn finish_handler(&mut self, Ended { mut deliveries, verdict, started }: Ended, now: Instant) {
        self.window.record(now.duration_since(started), deliveries.len() as u32);
        // A circuit breaker or the hold of a tenant cannot stop the entries that wait here, and more retries often follow a retry.
        let mut expects_failures = false;
        deliveries.retain_mut(|delivery| {
            let settlement = verdict.settlement(delivery);
            let spares_others =
                matches!(settlement, Some(SettleAction::Ack | SettleAction::Wait { hold_tenant: false, .. }));
            expects_failures |= !spares_others || 1 < delivery.delivery_count;
            let Some(action) = settlement else { return true };
            self.leases.finish(delivery.key, action);
            false
        });
        match verdict {
            Verdict::Succeeded | Verdict::All(_) => {}
            Verdict::Split => self.leases.split(deliveries),
            Verdict::Return => {
                deliveries.iter().for_each(|delivery| self.leases.release(delivery.key));
                self.leases.release_waiting(0);
            }
        }
        if expects_failures {
            self.return_to_base();
        }
    }

    fn return_to_base(&mut self) {
        self.window.resize(self.window.size().min(self.window.base()));
        self.leases.release_beyond(self.window.base());
    }

    /// A lone handler gets the entries in their order. So it accepts none that could overtake those on their way back to the group.
    fn is_paused(&self) -> bool {
        self.settings.concurrency == 1 && self.leases.is_returning()
    }

    /// The window that the node should know.
    fn max_entries(&self) -> u32 {
        if self.is_paused() { 0 } else { self.window.size() }
    }

    /// When the next call of the handler starts, unless more entries arrive. `None` if no entry waits, or no handler is free.
    fn next_start(&self) -> Option<Instant> {
        if self.settings.concurrency as usize <= self.running.len() {
            return None;
        }
        let since = self.leases.waits_since()?;
        let bytes_max = if self.start.max_bytes == 0 { BYTES_DEFAULT } else { self.start.max_bytes };
        let is_complete = self.settings.call_entries_max <= self.leases.waiting()
            || self.leases.has_half()
            || self.max_entries() as usize <= self.leases.in_window()
            || bytes_max <= self.leases.bytes_in_window();
        Some(if is_complete { since } else { since + GATHER_TIME })
    }

    /// When the window shrinks because entries wait behind slow handlers, and its size then.
    fn next_shrink(&self) -> Option<(Instant, u32)> {
        let since = self.leases.waits_since().filter(|_| self.link.is_open())?;
        let (size, base) = (self.window.size(), self.window.base());
        // Entries of a larger window can arrive after it has shrunk.
        let has_grown = base < size || (base as usize) < self.leases.in_window();
        Some(if has_grown { (since + WAIT_MAX, size.min(base)) } else { (since.max(self.started) + STALL, 0) })
    }

    /// Collects the results of handlers, and starts handlers for the deliveries that wait.
    async fn update_handlers(&mut self, now: Instant) {
        while let Some(ended) = self.running.try_join_next() {
            ended.into_iter().for_each(|ended| self.finish_handler(ended, now));
        }
        // One of these handlers may have requested the shutdown, and no other may start after that.
        poll_fn(|cx| Poll::Ready(begins(&mut self.shutdown, cx))).await;
        if self.shutdown.is_none() {
            self.grace_deadline = self.grace_deadline.or_else(|| now.checked_add(self.settings.grace?));
            if self.grace_deadline.is_some_and(|deadline| deadline <= now) {
                self.running.abort_all();
                self.running.detach_all();
                self.leases.release_all();
            }
            return self.leases.release_waiting(0);
        }
        while self.next_start().is_some_and(|start| start <= now) {
            let mut deliveries = self.leases.next_call(self.settings.call_entries_max, now);
            if deliveries.is_empty() {
                continue;
            }
            let (handler, timeout) = (self.handler.clone(), self.settings.handler_timeout);
            self.running.spawn(async move {
                let verdict = handle(handler, &mut deliveries, timeout).await;
                Ended { deliveries, verdict, started: now }
            });
            self.started = now;
        }
        if let Some((_, size)) = self.next_shrink().filter(|(deadline, _)| *deadline <= now) {
            self.window.resize(size);
            self.leases.release_beyond(size);
        }
    }

    fn send(&mut self, now: Instant) {
        self.leases.extend_due(now);
        self.link.send_heartbeat(now);
        // Before the releases, or the node would deliver those entries to this consumer again.
        self.link.resize(self.max_entries());
        if self.shutdown.is_none() {
            self.link.drain();
        }
        while self.link.is_open()
            && let Some(settlements) = self.leases.next_message()
        {
            self.link.settle(settlements);
        }
        if self.leases.awaits_confirmation() {
            self.confirmation_deadline.get_or_insert(now + self.settings.client.deadline);
        }
    }

    async fn finish(self) -> Result<ConsumerTotals, ConsumerError> {
        let results = self.leases.unconfirmed_results();
        if 0 < results {
            return Err(ConsumerError::Unconfirmed { results, cause: self.last_error });
        }
        self.link.close().await;
        Ok(self.reporter.totals)
    }

    /// Ends after a refusal. Handlers run on until the end of the grace, but their results are not sent.
    async fn abandon(mut self, error: Error) -> ConsumerError {
        self.leases.abandon();
        let (shutdown, grace_deadline, grace) = (self.shutdown.take(), self.grace_deadline, self.settings.grace);
        let end_of_grace = async {
            OptionFuture::from(shutdown).await;
            match grace_deadline.or_else(|| Instant::now().checked_add(grace?)) {
                Some(deadline) => tokio::time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        select(pin!(async { while self.running.join_next().await.is_some() {} }), pin!(end_of_grace)).await;
        match (error.reason(), error.metadata("field")) {
            (Some(ErrorReason::InvalidArgument), Some("group")) => ConsumerError::NoLease,
            _ => ConsumerError::Refused(error),
        }
    }
}

/// Polls the signal for the shutdown, and removes it if it is complete.
fn begins(shutdown: &mut Option<BoxFuture<'_, ()>>, cx: &mut Context<'_>) -> bool {
    shutdown.take_if(|signal| signal.as_mut().poll(cx).is_ready()).is_some()
}
