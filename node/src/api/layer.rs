//! What applies to every call, around its handler.
//!
//! - It authenticates the caller, and refuses it if its user has no permission for the RPC. The handlers check the streams.
//! - A call whose deadline passes on this node ends with DEADLINE_EXCEEDED and a reason. tonic would end it as CANCELLED
//!   without one, so it ends here a moment earlier.
//! - Nodes of version 0.1 forward the calls of their clients to this port, once. If this node does not lead, it names the
//!   leader instead of routing the call again.
//! - A request that tonic cannot decode gets a reason.

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use http::{HeaderMap, Request, Response};
use tokio::time::{Instant, Sleep};
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;

use super::credentials;
use super::errors::{ApiError, explain_unreadable};
use crate::replica::{Leadership, Unavailable};
use crate::service::Service;

/// On a call that another node has forwarded: the id of that node.
const FORWARDED: &str = "millstream-forwarded";
/// How much earlier than tonic a call ends: more than the resolution of the timers.
const AHEAD: Duration = Duration::from_millis(2);

/// A service with what applies to every call.
#[derive(Clone)]
pub(super) struct CallLayer<S> {
    inner: S,
    /// The router clones this layer for each call.
    service: Arc<Service>,
    request_bytes_max: usize,
}

impl<S> CallLayer<S> {
    pub(super) fn new(inner: S, service: Service, request_bytes_max: usize) -> Self {
        Self { inner, service: Arc::new(service), request_bytes_max }
    }

    /// Why a forwarded call is not accepted.
    fn refuse_forwarded(&self, headers: &HeaderMap) -> Option<Unavailable> {
        if !headers.contains_key(FORWARDED) {
            return None;
        }
        let replica = &self.service.replica;
        match replica.leadership() {
            Leadership::Leader { .. } => None,
            _ if !replica.is_ready() => Some(Unavailable::NotReady),
            Leadership::Follower { leader } => Some(Unavailable::NotLeader(leader)),
            Leadership::NoLeader => Some(Unavailable::NoLeader),
        }
    }
}

impl<S: NamedService> NamedService for CallLayer<S> {
    const NAME: &'static str = S::NAME;
}

impl<S> tower::Service<Request<Body>> for CallLayer<S>
where
    S: tower::Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Unpin,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answering<S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let end = deadline(request.headers());
        let state = match (self.refuse_forwarded(request.headers()), credentials::caller(&self.service, &request)) {
            (Some(unavailable), _) => State::Refused(ApiError::from(unavailable)),
            (None, Err(denied)) => State::Refused(ApiError::from(denied)),
            (None, Ok(caller)) => {
                request.extensions_mut().insert(caller);
                State::Handling(self.inner.call(request))
            }
        };
        Answering { state, end, sleep: None, request_bytes_max: self.request_bytes_max }
    }
}

/// The response of a handler, or an error at the deadline.
pub(super) struct Answering<F> {
    state: State<F>,
    end: Option<Instant>,
    /// Created when the response is not ready at once.
    sleep: Option<Pin<Box<Sleep>>>,
    request_bytes_max: usize,
}

enum State<F> {
    Handling(F),
    Refused(ApiError),
}

impl<F> Future for Answering<F>
where
    F: Future<Output = Result<Response<Body>, Infallible>> + Unpin,
{
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        let handling = match &mut this.state {
            State::Handling(handling) => handling,
            State::Refused(error) => return Poll::Ready(Ok(Status::from(error.clone()).into_http())),
        };
        if let Poll::Ready(Ok(mut response)) = handling.poll_unpin(cx) {
            explain_unreadable(&mut response, this.request_bytes_max);
            return Poll::Ready(Ok(response));
        }
        let Some(end) = this.end else { return Poll::Pending };
        let sleep = this.sleep.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(end)));
        sleep.as_mut().poll(cx).map(|()| Ok(Status::from(ApiError::deadline_exceeded()).into_http()))
    }
}

/// When a call with these headers ends that has just arrived.
fn deadline(headers: &HeaderMap) -> Option<Instant> {
    // A time too far ahead for the clock is no deadline.
    timeout(headers).and_then(|time| Instant::now().checked_add(time.saturating_sub(AHEAD)))
}

/// The value of gRPC's `grpc-timeout`: up to eight digits and a unit. `None`: no timeout.
fn timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if 8 < digits.len() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let number: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(3_600 * number),
        "M" => Duration::from_secs(60 * number),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_read_as_grpc_writes_them() {
        for (text, expected) in [
            ("1H", Some(Duration::from_secs(3_600))),
            ("2M", Some(Duration::from_secs(120))),
            ("30S", Some(Duration::from_secs(30))),
            ("250m", Some(Duration::from_millis(250))),
            ("99999999u", Some(Duration::from_micros(99_999_999))),
            ("0n", Some(Duration::ZERO)),
            ("100000000n", None),
            ("-1S", None),
            ("5", None),
            ("S", None),
            ("", None),
            ("5 S", None),
        ] {
            let headers = HeaderMap::from_iter([("grpc-timeout".parse().unwrap(), text.parse().unwrap())]);
            assert_eq!(timeout(&headers), expected, "{text:?}");
        }
        assert_eq!(timeout(&HeaderMap::new()), None);
    }
}
