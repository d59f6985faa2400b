//! Finds the handler of a call, and adds what applies to all calls except those for health and reflection.
//!
//! - It authenticates the caller, and refuses it if its user has no permission for the RPC. The handlers check the streams.
//! - A call whose deadline passes on this node ends with DEADLINE_EXCEEDED and a reason. The client's library would end
//!   it without one, so it ends here a moment earlier.
//! - Nodes of version 0.1 forward the calls of their clients to this port, once. If this node does not lead, it names the
//!   leader instead of routing the call again.
//! - It refuses a client that [belongs to another cluster](super::known_cluster).
//! - A request that tonic cannot decode gets a reason.
//! - A node that cannot serve adds its [advice](super::advice).

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::future::ready;
use futures::{FutureExt, TryFutureExt};
use http::{HeaderMap, HeaderName, Request, Response};
use millstream_node_access::{Caller, Meter, Origin};
use millstream_node_service::{Leadership, Service, Unavailable};
use millstream_node_transport::grpc::{self, Connection, Handler, ResponseFuture};
use millstream_node_world::leave_runtime;
use millstream_proto::internal::v1::raft_service_server;
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;

use super::call::{Api, Rpc, Rpcs};
use super::errors::{ApiError, explain_unreadable};
use super::known_cluster::{self, Verdict};
use super::metered::MeteredCall;
use super::{advice, codec, credentials};

/// On a call that another node has forwarded: the id of that node.
const FORWARDED: HeaderName = HeaderName::from_static("millstream-forwarded");
/// On the first response of a connection, and on that of each health check: the id of this node. A client whose connection is congested
/// asks on a second one whether the node still runs, and behind a load balancer another node may answer.
const NODE: HeaderName = HeaderName::from_static("millstream-node");
const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";
const TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
/// How much earlier than its deadline a call ends: more than the resolution of the timers.
const AHEAD: Duration = Duration::from_millis(2);
/// A request with more bytes is decoded and checked off the runtime.
const LARGE_REQUEST_BYTES: usize = 2 << 20;

/// Bytes of a request beside its entry: 10,000 ids or 16,384 field headers fit easily.
const REQUEST_OVERHEAD_BYTES: usize = 2 << 20;
/// gRPC's own default for the size of a message.
const REQUEST_BYTES_MIN: usize = 4 << 20;

/// The size of the largest request.
pub(super) fn request_bytes_max(service: &Service) -> usize {
    REQUEST_BYTES_MIN.max(service.limits.entry_bytes_max + REQUEST_OVERHEAD_BYTES)
}

pub(super) struct Router {
    api: Arc<Api>,
    /// With the full name of a service or the path of a method. The first that fits is used.
    routes: Vec<(&'static str, Route)>,
    request_bytes_max: usize,
}

enum Route {
    Rpcs(Rpcs),
    /// It finds the caller in the extensions of a request.
    Server(Handler),
    /// A method that needs no authentication.
    PublicServer(Handler),
}

/// A server that tonic has generated.
pub(super) trait Server:
    tower::Service<Request<Body>, Future = ResponseFuture> + NamedService + Clone + Send + Sync + 'static
{
}
impl<S: tower::Service<Request<Body>, Future = ResponseFuture> + NamedService + Clone + Send + Sync + 'static> Server
    for S
{
}

impl Router {
    pub(super) fn new(api: Arc<Api>, request_bytes_max: usize) -> Self {
        Self { api, routes: Vec::new(), request_bytes_max }
    }

    pub(super) fn rpcs(mut self, service: &'static str, rpcs: Rpcs) -> Self {
        self.routes.push((service, Route::Rpcs(rpcs)));
        self
    }

    /// Adds a method that is not unary, or a whole service of such methods. A method must precede the other methods of its service.
    pub(super) fn method(mut self, path: &'static str, handler: Handler) -> Self {
        self.routes.push((path, Route::Server(handler)));
        self
    }

    pub(super) fn server<S: Server>(mut self, server: S) -> Self {
        self.routes.push((S::NAME, Route::Server(grpc::handler(server))));
        self
    }

    pub(super) fn public_server<S: Server>(mut self, server: S) -> Self {
        self.routes.push((S::NAME, Route::PublicServer(grpc::handler(server))));
        self
    }

    pub(super) fn call(&self, request: Request<Body>, connection: &Connection) -> ResponseFuture {
        let names_node = !connection.is_used.swap(true, Ordering::Relaxed) || request.uri().path() == HEALTH_CHECK;
        let response =
            self.try_call(request, connection).unwrap_or_else(|status| Box::pin(ready(Ok(status.into_http()))));
        if !names_node {
            return response;
        }
        let node_id = self.api.service.node().config().node_id;
        Box::pin(response.map_ok(move |mut response| {
            response.headers_mut().insert(NODE, node_id.into());
            response
        }))
    }

    fn try_call(&self, request: Request<Body>, connection: &Connection) -> Result<ResponseFuture, Status> {
        let unknown = || Status::unimplemented("this node has no such method");
        let names = request.uri().path().strip_prefix('/').and_then(|path| path.split_once('/'));
        let (service, method) = names.ok_or_else(unknown)?;
        let route = self.routes.iter().find(|(name, _)| *name == service || *name == request.uri().path());
        let (_, route) = route.ok_or_else(|| match service {
            raft_service_server::SERVICE_NAME => Status::unimplemented("this port is for clients, not for other nodes"),
            _ => unknown(),
        })?;
        let end = deadline(request.headers());
        let response = match route {
            Route::PublicServer(server) => {
                // The connection of a health check is not idle.
                connection.client.begin_work();
                connection.client.end_work(Instant::now());
                return Ok(server(request, connection));
            }
            Route::Server(server) => {
                let (server, api) = (server.clone(), self.api.clone());
                self.admit(request, connection, move |caller, call, request, connection| {
                    let call = Arc::new(call);
                    let mut request = request.map(|body| call.clone().body(body, Meter::count_received));
                    request.extensions_mut().insert(caller);
                    Box::pin(server(request, connection).map_ok(move |mut response| {
                        response.headers_mut().extend(advice::members_header(&api.service));
                        call.count_status(response.headers());
                        response.map(|body| call.body(body, Meter::count_sent))
                    }))
                })?
            }
            Route::Rpcs(rpcs) => {
                let (_, rpc) = rpcs.iter().find(|(name, _)| *name == method).ok_or_else(unknown)?;
                let api = self.api.clone();
                let bytes_max = self.request_bytes_max;
                self.admit(request, connection, move |caller, call, request, _| {
                    Self::unary(api, *rpc, bytes_max, caller, call, request)
                })?
            }
        };
        Ok(Box::pin(respond(response, end, self.request_bytes_max)))
    }

    fn unary(
        api: Arc<Api>,
        rpc: Rpc,
        bytes_max: usize,
        caller: Caller,
        call: MeteredCall,
        request: Request<Body>,
    ) -> ResponseFuture {
        let mut grpc = codec::server().max_decoding_message_size(bytes_max);
        let compute_pool = api.service.compute_pool.clone();
        let response = Box::pin(async move {
            let (api, caller, call) = (&*api, &caller, &call);
            let handler = tower::service_fn(move |request: tonic::Request<Bytes>| async move {
                call.meter.count_received(request.get_ref().len());
                if LARGE_REQUEST_BYTES < request.get_ref().len() {
                    leave_runtime().await;
                }
                let result = rpc(api, caller, request.into_inner()).await;
                match &result {
                    Ok(response) => call.meter.count_sent(response.get_ref().len()),
                    Err(_) => call.meter.count_error(),
                }
                result.map_err(|status| advice::complete(status, &api.service))
            });
            grpc.unary(handler, request).await
        });
        let failed =
            |_| Status::from(ApiError::stopped("the call has failed because of a fault of the program")).into_http();
        Box::pin(compute_pool.run(response).map(move |response| Ok(response.unwrap_or_else(failed))))
    }

    /// Passes a call to `handle` if it may begin.
    fn admit(
        &self,
        request: Request<Body>,
        connection: &Connection,
        handle: impl FnOnce(Caller, MeteredCall, Request<Body>, &Connection) -> ResponseFuture + Send + 'static,
    ) -> Result<ResponseFuture, ApiError> {
        if let Some(error) = self.refuse_forwarded(request.headers()) {
            return Err(error);
        }
        let repeat = match known_cluster::check(&self.api.service, request.headers(), request.uri().path()) {
            Verdict::Serve => Ok(()),
            Verdict::Refuse(error) => return Err(error),
            Verdict::Repeat(error) => Err(error),
        };
        let origin = Origin { protocol: "grpc", address: connection.client.peer };
        if let Some(caller) = credentials::caller(&self.api.service, &request, connection) {
            repeat?;
            let call = MeteredCall::begin(&connection.client, &caller, request.uri().path())?;
            return Ok(handle(Caller { origin, ..caller }, call, request, connection));
        }
        let caller = credentials::check_again(self.api.service.clone(), &request, connection);
        // The call may outlive the borrowed connection.
        let connection = Connection::new(connection.client.clone());
        Ok(Box::pin(async move {
            let caller = caller.await.map_err(ApiError::from).and_then(|caller| repeat.map(|()| caller));
            let begin = |caller| Ok((MeteredCall::begin(&connection.client, &caller, request.uri().path())?, caller));
            match caller.and_then(begin) {
                Ok((call, caller)) => handle(Caller { origin, ..caller }, call, request, &connection).await,
                Err(error) => Ok(Status::from(error).into_http()),
            }
        }))
    }

    /// Why a forwarded call is not accepted.
    fn refuse_forwarded(&self, headers: &HeaderMap) -> Option<ApiError> {
        if !headers.contains_key(FORWARDED) {
            return None;
        }
        let node = self.api.service.node();
        match node.leadership() {
            Leadership::Leader { .. } => None,
            _ if !node.is_ready() => Some(Unavailable::NotReady.into()),
            Leadership::Follower { leader } => Some(ApiError::not_leader(leader)),
            Leadership::NoLeader => Some(Unavailable::NoLeader.into()),
        }
    }
}

/// The response of a handler, or an error at `end`.
async fn respond(
    response: ResponseFuture,
    end: Option<Instant>,
    request_bytes_max: usize,
) -> Result<Response<Body>, Infallible> {
    let late = |_| Ok(Status::from(ApiError::deadline_exceeded()).into_http());
    let Ok(mut response) = match end {
        Some(end) => timeout_at(end, response).await.unwrap_or_else(late),
        None => response.await,
    };
    explain_unreadable(&mut response, request_bytes_max);
    Ok(response)
}

/// When a call with these headers ends that has just arrived.
fn deadline(headers: &HeaderMap) -> Option<Instant> {
    // A time too far ahead for the clock is no deadline.
    timeout(headers).and_then(|time| Instant::now().checked_add(time.saturating_sub(AHEAD)))
}

/// The value of gRPC's `grpc-timeout`: up to eight digits and a unit. `None`: no timeout.
fn timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(TIMEOUT)?.to_str().ok()?;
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
