//! Serves the connections of a port for gRPC. The port for clients also has HTTP/1.
//!
//! This uses hyper instead of `tonic::transport::Server`, whose router and layers cost each call several allocations, copies of
//! the request and a timer.

use std::any::Any;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::task::Poll;
use std::time::Duration;

use futures::StreamExt;
use futures::future::{BoxFuture, pending, poll_fn, ready};
use futures::stream::FuturesUnordered;
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use hyper::server::conn::http1;
use hyper::server::conn::http2::{self, Builder};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use millstream_node_access::{ClientConnection, Connections, Protocol};
use millstream_node_world::{BoxedIo, Incoming, spawn};
use millstream_proto::Yielding;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tonic::Status;
use tonic::body::Body;
use tonic::server::NamedService;

use super::first_bytes::Peeked;

/// Calls of a connection that may be cancelled before the server has seen them, for example while it stalls. One more closes the
/// connection. hyper's default is 20; a client may have this many calls in progress, and all of them may time out.
const CANCELLED_MAX: usize = 16_384;

/// How long a client may be silent at first, or take for the head of its next HTTP/1 request. Load balancers close an idle connection
/// after a minute; if the node did so earlier, it could cut off a request.
const IDLE_TIME_MAX: Duration = Duration::from_secs(75);
/// The URL and the headers of an HTTP/1 request. It also limits the buffers of a connection.
const HEAD_BYTES_MAX: usize = 64 << 10;

/// How long a connection that must close stays open after its last call, so that the client gets the response.
const LINGER_TIME: Duration = Duration::from_millis(250);
/// Such a connection is closed after this time even if it has calls.
const CLOSING_TIME_MAX: Duration = Duration::from_secs(5);

/// A connection, as the calls on it see it.
pub struct Connection {
    pub client: Arc<ClientConnection>,
    /// What a server remembers about the connection.
    pub memory: Mutex<Option<Box<dyn Any + Send>>>,
    /// The connection has had a call.
    pub is_used: AtomicBool,
}

impl Connection {
    pub fn new(client: Arc<ClientConnection>) -> Self {
        Self { client, memory: Mutex::default(), is_used: AtomicBool::new(false) }
    }
}

/// The response to a call. It is dropped if the client cancels the call.
pub type ResponseFuture = BoxFuture<'static, Result<Response<Body>, Infallible>>;

/// Answers the calls of a port.
pub type Handler = Arc<dyn Fn(Request<Body>, &Connection) -> ResponseFuture + Send + Sync>;

/// Called for each new connection. Its future resolves when the client should continue on another connection.
pub type Dismissal = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// The handler for a server that tonic has generated.
pub fn handler<S>(server: S) -> Handler
where
    S: tower::Service<Request<Body>, Future = ResponseFuture> + NamedService + Clone + Send + Sync + 'static,
{
    Arc::new(move |request, _| {
        if request.uri().path().split('/').nth(1) != Some(S::NAME) {
            // The generated server would answer without a message.
            let problem = format!("this port serves only {}: check the port of the address", S::NAME);
            return Box::pin(ready(Ok(Status::unimplemented(problem).into_http())));
        }
        // Generated servers are always ready.
        server.clone().call(request)
    })
}

/// How a port treats its connections.
pub struct Services {
    pub grpc: Handler,
    /// Answers HTTP/1, and the requests that are not meant as gRPC. Without it, the port has only HTTP/2.
    pub http: Option<Handler>,
    pub dismissal: Dismissal,
    /// It lists the connections.
    pub clients: Arc<Connections>,
}

/// Serves until `stop` is set and the calls in progress have ended. Aborting the task closes all connections.
pub fn serve(
    builder: Builder<TokioExecutor>,
    handler: Handler,
    incoming: Incoming,
    stop: watch::Receiver<bool>,
) -> JoinHandle<()> {
    let services =
        Services { grpc: handler, http: None, dismissal: Arc::new(|| Box::pin(pending())), clients: Arc::default() };
    serve_clients(builder, services, incoming, stop)
}

/// Serves like [`serve`]. A connection that is dismissed gets GOAWAY, and ends after its calls in progress.
pub fn serve_clients(
    mut builder: Builder<TokioExecutor>,
    services: Services,
    mut incoming: Incoming,
    stop: watch::Receiver<bool>,
) -> JoinHandle<()> {
    // hyper's limit on the streams that a client makes the server reset, by invalid frames, stays in force (RUSTSEC-2024-0003).
    builder.timer(TokioTimer::new()).auto_date_header(false).max_pending_accept_reset_streams(CANCELLED_MAX);
    let services = Arc::new(services);
    spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                biased;
                () = stopped(stop.clone()) => break,
                Some(_) = connections.join_next() => {}
                accepted = incoming.next() => match accepted {
                    Some(Ok(io)) => {
                        let end = stopped_or(stop.clone(), (services.dismissal)());
                        connections.spawn(connection(builder.clone(), services.clone(), io, end));
                    }
                    Some(Err(error)) => tracing::debug!(%error, "a connection could not be accepted"),
                    None => break,
                },
            }
        }
        drop(incoming);
        while connections.join_next().await.is_some() {}
    })
}

async fn connection(
    builder: Builder<TokioExecutor>,
    services: Arc<Services>,
    io: BoxedIo,
    end: impl Future<Output = ()>,
) {
    let registered = services.clients.open(Protocol::Grpc, io.peer(), io.local());
    let client = &*registered.connection;
    let connection = Connection::new(registered.connection.clone());
    let mut end = pin!(async {
        tokio::select! {
            biased;
            () = end => {}
            () = until(client, ClientConnection::must_close) => {}
        }
    });
    let (io, is_http1) = if services.http.is_some() {
        let peeked = tokio::select! {
            biased;
            () = &mut end => return,
            peeked = tokio::time::timeout(IDLE_TIME_MAX, Peeked::read(io)) => peeked,
        };
        let Ok(Ok(peeked)) = peeked else { return };
        let is_http1 = peeked.is_http1();
        (BoxedIo::new(peeked), is_http1)
    } else {
        (io, false)
    };
    let service = service_fn(move |request: Request<_>| match &services.http {
        Some(http) if is_http1 || !is_meant_as_grpc(&request) => http(request.map(Body::new), &connection),
        _ => match refuse_other_protocol(&request) {
            Some(refusal) => Box::pin(ready(Ok(refusal))),
            None => (services.grpc)(request.map(Body::new), &connection),
        },
    });
    let served = if is_http1 {
        let mut builder = http1::Builder::new();
        builder.timer(TokioTimer::new()).header_read_timeout(IDLE_TIME_MAX).max_buf_size(HEAD_BYTES_MAX);
        let serving = builder.serve_connection(TokioIo::new(io), service);
        // Boxed, so that the connections of gRPC need no room for it.
        Box::pin(serve_until(serving, http1::Connection::graceful_shutdown, client, end)).await
    } else {
        let serving = builder.serve_connection(TokioIo::new(io), service);
        serve_until(serving, http2::Connection::graceful_shutdown, client, end).await
    };
    if let Err(error) = served {
        tracing::debug!(%error, "a connection has failed");
    }
}

/// Serves a connection. From `end` on, it accepts no further calls.
async fn serve_until<S: Future<Output = hyper::Result<()>>>(
    serving: S,
    shut_down: fn(Pin<&mut S>),
    client: &ClientConnection,
    end: impl Future<Output = ()>,
) -> hyper::Result<()> {
    let mut serving = pin!(serving);
    // The set polls the future only when that is woken, and not for each call of the connection.
    let mut end = FuturesUnordered::from_iter([end]);
    tokio::select! {
        biased;
        _ = end.next() => {
            shut_down(serving.as_mut());
            tokio::select! {
                biased;
                () = until(client, ClientConnection::is_killed) => Ok(()),
                served = serving => served,
                () = closed_and_idle(client) => Ok(()),
            }
        }
        served = Yielding::new(&mut serving) => served,
    }
}

async fn until(client: &ClientConnection, condition: fn(&ClientConnection) -> bool) {
    poll_fn(|cx| {
        client.task.register(cx.waker());
        if condition(client) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// A client that has leaked its connection may never react to GOAWAY, and may never read the responses of its calls.
async fn closed_and_idle(client: &ClientConnection) {
    until(client, ClientConnection::must_close).await;
    let end = tokio::time::Instant::now() + CLOSING_TIME_MAX;
    while tokio::time::Instant::now() < end {
        tokio::time::sleep(LINGER_TIME).await;
        if client.idle_since().is_some_and(|since| LINGER_TIME <= since.elapsed()) {
            return;
        }
    }
}

/// The response to a request that is not a gRPC call with protobuf messages. Its HTTP status is an error, so that other clients
/// do not take it for a success.
fn refuse_other_protocol<B>(request: &Request<B>) -> Option<Response<Body>> {
    if request.method() != Method::POST {
        let mut response = Status::internal("a gRPC call needs the method POST").into_http();
        *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("POST"));
        return Some(response);
    }
    if !request.headers().get(CONTENT_TYPE).is_some_and(is_grpc) {
        let mut response = Status::invalid_argument("a gRPC call needs the content type application/grpc").into_http();
        *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
        return Some(response);
    }
    None
}

fn is_meant_as_grpc<B>(request: &Request<B>) -> bool {
    let start =
        request.headers().get(CONTENT_TYPE).and_then(|content_type| content_type.as_bytes().first_chunk::<16>());
    start.is_some_and(|start| start.eq_ignore_ascii_case(b"application/grpc"))
}

fn is_grpc(content_type: &HeaderValue) -> bool {
    let media_type = content_type.as_bytes().split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
    media_type.eq_ignore_ascii_case(b"application/grpc") || media_type.eq_ignore_ascii_case(b"application/grpc+proto")
}

async fn stopped_or(stop: watch::Receiver<bool>, dismissed: BoxFuture<'static, ()>) {
    tokio::select! {
        biased;
        () = stopped(stop) => {}
        () = dismissed => {}
    }
}

async fn stopped(mut stop: watch::Receiver<bool>) {
    // An error means that the whole node was dropped.
    let _ = stop.wait_for(|stop| *stop).await;
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_closing_connection_ends_at_the_deadline_even_if_a_call_remains() {
        let registered = Arc::new(Connections::default()).open(Protocol::Grpc, None, None);
        let client = &*registered.connection;
        client.begin_work();
        client.close();
        let start = Instant::now();
        tokio::time::timeout(2 * CLOSING_TIME_MAX, closed_and_idle(client)).await.expect("the connection ends");
        assert!(CLOSING_TIME_MAX <= start.elapsed());
    }
}
