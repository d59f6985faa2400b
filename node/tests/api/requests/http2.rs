//! HTTP/2 below gRPC, on the ports for clients and for other nodes: methods, content types and reset streams.

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use millstream_node::config::Config;
use millstream_node::world::{BoxedIo, Net};
use millstream_proto::v1 as pb;
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::body::Body;
use tower::ServiceExt;

use crate::api::support::{Node, TIMEOUT, append_to, field, patient};

const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const CANCEL: u32 = 8;
const ENHANCE_YOUR_CALM: u32 = 11;
/// `:method: POST`, `:scheme: http` and `:path: /`, as indexes of HPACK's static table.
const POST: [u8; 3] = [0x83, 0x86, 0x84];

fn ports() -> [String; 2] {
    let config = Config::single_node();
    [config.listen, config.peer_listen]
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Sends the frames of `count` streams and then a complete request, all at once, as a node finds them after a stall. Returns
/// the error code with which the node closes the connection; `None` if it answers the last request.
async fn send_streams(mut io: BoxedIo, count: u32, frames: impl Fn(u32) -> Vec<u8>) -> Option<u32> {
    let last = 2 * count + 1;
    let mut bytes = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &*frame(SETTINGS, 0, 0, &[])].concat();
    bytes.extend((1..last).step_by(2).flat_map(frames));
    bytes.extend(frame(HEADERS, END_HEADERS | END_STREAM, last, &POST));
    io.write_all(&bytes).await.expect("written");
    loop {
        let mut head = [0; 9];
        tokio::time::timeout(TIMEOUT, io.read_exact(&mut head)).await.expect("in time").expect("a frame");
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        io.read_exact(&mut payload).await.expect("its payload");
        match head[3] {
            GOAWAY => return Some(u32::from_be_bytes(payload[4..8].try_into().expect("four bytes"))),
            HEADERS if head[5..] == last.to_be_bytes() => return None,
            _ => {}
        }
    }
}

#[tokio::test]
async fn cancelled_calls_keep_the_connection_but_invalid_frames_do_not() {
    let node = Node::start(|_| ()).await;
    let begin = |stream| frame(HEADERS, END_HEADERS, stream, &POST);
    let cancelled = |stream| [begin(stream), frame(RST_STREAM, 0, stream, &CANCEL.to_be_bytes())].concat();
    // The window would overflow, so the node must reset the stream.
    let invalid = |stream| [begin(stream), frame(WINDOW_UPDATE, 0, stream, &i32::MAX.to_be_bytes())].concat();
    for address in ports() {
        let connect = async || node.network.connect(&address).await.expect("connected");
        assert_eq!(send_streams(connect().await, 2_000, cancelled).await, None, "{address}");
        assert_eq!(send_streams(connect().await, 2_000, invalid).await, Some(ENHANCE_YOUR_CALM), "{address}");
    }
}

/// Sends an Append, and returns the HTTP status and the gRPC message of the response.
async fn append(node: &Node, address: &str, method: Method, content_type: Option<&str>) -> (StatusCode, String) {
    let message = pb::AppendRequest { fields: vec![field("f", "v")], ..append_to("orders") }.encode_to_vec();
    let body = Bytes::from([&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat());
    let mut request = Request::builder().method(method).uri("http://node/millstream.v1.StreamService/Append");
    if let Some(content_type) = content_type {
        request = request.header("content-type", content_type);
    }
    let request = request.body(Body::new(Full::new(body))).expect("valid");
    let (head, body) = patient(&node.network, address).await.oneshot(request).await.expect("answered").into_parts();
    tokio::time::timeout(TIMEOUT, body.collect()).await.expect("in time").expect("a body");
    (
        head.status,
        tonic::Status::from_header_map(&head.headers).map(|status| status.message().into()).unwrap_or_default(),
    )
}

#[tokio::test]
async fn a_call_needs_post_and_the_content_type_of_grpc() {
    let node = Node::start(|_| ()).await;
    let before = node.trace();
    for address in ports() {
        for (method, content_type, expected) in [
            (Method::GET, Some("application/grpc"), StatusCode::METHOD_NOT_ALLOWED),
            (Method::PUT, Some("application/grpc"), StatusCode::METHOD_NOT_ALLOWED),
            (Method::POST, None, StatusCode::UNSUPPORTED_MEDIA_TYPE),
            (Method::POST, Some("text/plain"), StatusCode::UNSUPPORTED_MEDIA_TYPE),
            (Method::POST, Some("application/grpc+json"), StatusCode::UNSUPPORTED_MEDIA_TYPE),
            (Method::POST, Some("application/grpc-web"), StatusCode::UNSUPPORTED_MEDIA_TYPE),
        ] {
            assert_eq!(append(&node, &address, method, content_type).await.0, expected, "{address} {content_type:?}");
        }
    }
    assert_eq!(node.trace(), before);

    let [clients, peers] = ports();
    for content_type in ["application/grpc", "application/grpc+proto", "Application/GRPC; charset=utf-8"] {
        assert_eq!(append(&node, &clients, Method::POST, Some(content_type)).await, (StatusCode::OK, String::new()));
    }
    assert_eq!(node.clients.ids("orders").await.len(), 3);
    let (_, message) = append(&node, &peers, Method::POST, Some("application/grpc")).await;
    assert_eq!(message, "this port serves only millstream.internal.v1.RaftService: check the port of the address");
}
