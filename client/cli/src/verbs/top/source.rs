//! The calls of `top`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use futures::{Stream, StreamExt};
use millstream_client::{Client, ClientOptions, Error, Explanation, Report, ReportPage};
use millstream_proto::admin::v1::GetUsageRequest;
use tokio::time::MissedTickBehavior;

use super::nodes::Nodes;
use super::users::Reading;
use crate::login::Login;
use crate::reach::Reach;
use crate::view::View;

/// The time limit of a poll. It is shorter than --timeout, so that the user soon sees that the cluster does not answer.
const POLL_DEADLINE: Duration = Duration::from_secs(2);

pub(super) struct Source<'a> {
    options: &'a ClientOptions,
    login: &'a Login,
    reach: &'a Reach,
    request: Report,
    interval: Duration,
    /// Has the endpoints of `options`, then `discovered`.
    client: RefCell<Client>,
    /// Other members that have answered. With them, `top` survives the failure of its only endpoint.
    discovered: RefCell<BTreeSet<String>>,
    /// The last report did not arrive within its time limit.
    was_slow: Cell<bool>,
}

impl<'a> Source<'a> {
    /// `client` must have been made from `options`.
    pub(super) fn new(
        client: &Client,
        options: &'a ClientOptions,
        login: &'a Login,
        reach: &'a Reach,
        request: Report,
        interval: Duration,
    ) -> Self {
        let client = RefCell::new(client.clone());
        Self {
            options,
            login,
            reach,
            request,
            interval,
            client,
            discovered: RefCell::default(),
            was_slow: Cell::new(false),
        }
    }

    /// An item at once, and then after each interval. Missed ones are not made up for.
    pub(super) fn ticks(&self) -> impl Stream<Item = ()> + use<> {
        let mut interval = tokio::time::interval(self.interval);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        futures::stream::poll_fn(move |context| interval.poll_tick(context).map(Some)).map(drop)
    }

    pub(super) async fn nodes(&self) -> Nodes {
        let view = View::of(&self.client(POLL_DEADLINE), self.reach).await;
        self.discover(&view);
        Nodes::of(&view)
    }

    pub(super) async fn groups(&self) -> Result<ReportPage, Error> {
        let deadline = if self.was_slow.get() { self.options.deadline } else { POLL_DEADLINE };
        let answer = self.client(deadline).report(self.request.clone()).await;
        self.was_slow.set(answer == Err(Error::Deadline));
        answer
    }

    /// `None` without the permission. The other calls report an outage.
    pub(super) async fn users(&self) -> Option<Reading> {
        let asked_at = Instant::now();
        Some((asked_at, self.client(POLL_DEADLINE).call(GetUsageRequest {}).await.ok()?.nodes))
    }

    pub(super) async fn explain(&self, stream: String, group: String) -> Result<Explanation, Error> {
        self.client(self.options.deadline).explain_group(stream, group).await
    }

    fn client(&self, deadline: Duration) -> Client {
        self.client.borrow().with_deadline(deadline.min(self.options.deadline))
    }

    fn discover(&self, view: &View) {
        let mut client = self.client.borrow_mut();
        let mut discovered = self.discovered.borrow_mut();
        let answered = view.asked.iter().filter(|(_, answer)| answer.is_ok()).map(|(address, _)| address);
        let new = answered.filter(|address| client.endpoints().all(|known| known != *address));
        let mut addresses: BTreeSet<String> = discovered.iter().chain(new).cloned().collect();
        if view.leader().is_some() {
            addresses.retain(|address| view.members().iter().any(|member| member.client_address == *address));
        }
        if addresses == *discovered {
            return;
        }
        let mut options = self.options.clone();
        options.endpoints.extend(addresses.iter().cloned());
        // These addresses have answered, so they are valid.
        if let Ok(extended) = self.login.connect(options) {
            (*client, *discovered) = (extended, addresses);
        }
    }
}
