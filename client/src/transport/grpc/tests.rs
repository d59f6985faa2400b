//! Calls to an HTTP/2 server in memory, which also answers as no node would.

use std::io;
use std::sync::{Arc, Mutex};

use futures_util::future::BoxFuture;
use h2::server::SendResponse;
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

use super::*;
use crate::transport::pool::Pool;
use crate::{BoxedIo, Connector};

const LONG: Duration = Duration::from_secs(60);

type Calls = mpsc::UnboundedReceiver<(http::Request<RecvStream>, SendResponse<Bytes>)>;

struct Once(Mutex<Option<DuplexStream>>);

impl Connector for Once {
    fn connect(&self, _: &str) -> BoxFuture<'static, io::Result<BoxedIo>> {
        Box::pin(std::future::ready(Ok(BoxedIo::new(self.0.lock().unwrap().take().unwrap()))))
    }
}

/// A connection, and its other end.
async fn connect() -> (Arc<Connection>, DuplexStream) {
    let (near, far) = tokio::io::duplex(1 << 16);
    (Pool::new(Arc::new(Once(Some(near).into())), LONG).get(&"node:1".into()).await.unwrap(), far)
}

/// A connection to a server that accepts one call at a time, and the calls.
async fn serve() -> (Arc<Connection>, Calls) {
    let ((connection, far), (accepted, calls)) = (connect().await, mpsc::unbounded_channel());
    tokio::spawn(async move {
        let mut server = h2::server::Builder::new().max_concurrent_streams(1).handshake(far).await.unwrap();
        while let Some(Ok(call)) = server.accept().await {
            accepted.send(call).unwrap();
        }
    });
    // The settings of the server arrive.
    tokio::time::sleep(Duration::from_millis(1)).await;
    (connection, calls)
}

fn call(connection: &Connection) -> Result<Sent, CallError> {
    send(connection, "/Service/Method", None, None, Some(Duration::MAX), body(&7_u32))
}

/// Answers the next call with these frames of data, and a status in the trailers.
async fn answer(calls: &mut Calls, http: u16, frames: &[&[u8]], status: Option<u16>) {
    let (_request, mut response) = calls.recv().await.unwrap();
    let mut stream = response.send_response(http::Response::builder().status(http).body(()).unwrap(), false).unwrap();
    for frame in frames {
        stream.send_data(Bytes::copy_from_slice(frame), false).unwrap();
    }
    match status {
        Some(status) => stream.send_trailers(HeaderMap::from_iter([(STATUS, status.into())])).unwrap(),
        None => stream.send_data(Bytes::new(), true).unwrap(),
    }
}

#[tokio::test(start_paused = true)]
async fn only_one_complete_message_with_the_status_ok_is_a_response() {
    let (connection, mut calls) = serve().await;
    let mut outcome = async |http, frames: &[&[u8]], status| {
        let sent = call(&connection).unwrap();
        answer(&mut calls, http, frames, status).await;
        match sent.unary().await {
            Ok((_, message)) => Ok(message),
            Err(CallError::Status(status)) => Err(status.code()),
            Err(error) => panic!("{error:?}"),
        }
    };
    let message = b"\0\0\0\0\x02ab";
    assert_eq!(outcome(200, &[message], Some(0)).await, Ok("ab".into()));
    assert_eq!(outcome(200, &[b"\0\0", b"\0\0\x02a", b"b"], Some(0)).await, Ok("ab".into()));
    assert_eq!(outcome(200, &[b"\0\0\0\0\0"], Some(0)).await, Ok("".into()));
    assert_eq!(outcome(200, &[message], Some(14)).await, Err(Code::Unavailable));
    assert_eq!(outcome(200, &[message], None).await, Err(Code::Unknown));
    assert_eq!(outcome(200, &[], Some(0)).await, Err(Code::Internal));
    assert_eq!(outcome(200, &[message, message], Some(0)).await, Err(Code::Internal));
    assert_eq!(outcome(200, &[message, b"\0"], Some(0)).await, Err(Code::Internal));
    assert_eq!(outcome(200, &[b"\x01\0\0\0\x02ab"], Some(0)).await, Err(Code::Internal));
    assert_eq!(outcome(200, &[b"\0\xff\xff\xff\xff"], Some(0)).await, Err(Code::OutOfRange));
    assert_eq!(outcome(503, &[b"<html>"], None).await, Err(Code::Unavailable));
    assert_eq!(outcome(404, &[b"<html>"], None).await, Err(Code::Unimplemented));
    let larger_than_the_windows = vec![7; 1 << 24];
    assert!(
        outcome(200, &[b"\0\x01\0\0\0", &larger_than_the_windows], Some(0)).await.unwrap() == larger_than_the_windows
    );
}

#[tokio::test(start_paused = true)]
async fn calls_beyond_the_limit_of_the_server_wait() {
    let (connection, mut calls) = serve().await;
    for (sent, n) in [(); 3].map(|()| call(&connection).unwrap()).into_iter().zip(0..) {
        answer(&mut calls, 200, &[&[0, 0, 0, 0, 1, n]], Some(0)).await;
        assert_eq!(sent.unary().await.unwrap().1, [n][..]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_waits_for_a_live_node_until_it_is_dropped() {
    let (connection, mut calls) = serve().await;
    let sent = call(&connection).unwrap();
    let (mut request, mut response) = calls.recv().await.unwrap();
    assert_eq!(request.uri(), "http://node:1/Service/Method");
    assert_eq!(request.headers()[TIMEOUT], "99999999S");
    assert_eq!(request.body_mut().data().await.unwrap().unwrap(), b"\0\0\0\0\x02\x08\x07"[..]);
    assert!(timeout(LONG, sent.unary()).await.is_err(), "the server answers the pings");
    assert_eq!(std::future::poll_fn(|cx| response.poll_reset(cx)).await.unwrap(), h2::Reason::CANCEL);
    drop((connection, request, response));
    assert!(timeout(LONG, calls.recv()).await.unwrap().is_none(), "the connection is closed");
}

#[tokio::test(start_paused = true)]
async fn a_silent_node_ends_its_calls_and_gets_no_more() {
    let (connection, _silent) = connect().await;
    // An idle connection is not checked.
    tokio::time::sleep(LONG + Duration::from_millis(500)).await;
    let began = Instant::now();
    let error = call(&connection).unwrap().unary().await.unwrap_err();
    assert!(matches!(&error, CallError::Lost(message) if message.contains("ping")), "{error:?}");
    assert_eq!(began.elapsed(), Duration::from_millis(3_500));
    assert!(matches!(call(&connection), Err(CallError::NotSent(_))));
}

#[test]
fn invalid_details_of_an_error_leave_the_outcome_unknown() {
    for (details, code) in [("YQ", Code::NotFound), ("YQ==", Code::NotFound), ("?", Code::Unknown)] {
        let mut headers = HeaderMap::from_iter([(STATUS, 5.into())]);
        headers.insert("grpc-status-details-bin", HeaderValue::from_static(details));
        assert_eq!(status(&headers).unwrap().unwrap_err().code(), code, "{details}");
    }
}
