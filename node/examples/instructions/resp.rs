//! The RESP server: parsing of requests and encoding of replies.

use std::hint::black_box;

use bytes::{Bytes, BytesMut};
use millstream_streams::redis::{Resp, Version};

use crate::{OPERATIONS, counted};

// The parser is private to the RESP server, so this program includes its file.
#[allow(dead_code, reason = "only the parser is used")]
#[path = "../../resp/src/protocol/request.rs"]
mod request;

use request::{Bounds, Parser};

/// A pipeline of XADDs with values of 100 bytes, in reads of 4 KiB.
pub(crate) fn parse_request() {
    let value = "x".repeat(100);
    let one = format!("*5\r\n$4\r\nXADD\r\n$6\r\norders\r\n$1\r\n*\r\n$4\r\ndata\r\n$100\r\n{value}\r\n");
    let pipeline = one.repeat(OPERATIONS as usize);
    let mut parser =
        Parser::new(Bounds { arguments_max: 1_000, argument_bytes_max: 1 << 20, request_bytes_max: 1 << 20 });
    let requests = counted(|| {
        let (mut buffer, mut requests) = (BytesMut::new(), 0);
        for piece in pipeline.as_bytes().chunks(4 << 10) {
            buffer.extend_from_slice(piece);
            while let Some(request) = parser.next(&mut buffer).expect("good requests") {
                assert_eq!(black_box(request).len(), 5);
                requests += 1;
            }
        }
        requests
    });
    assert_eq!(requests, OPERATIONS);
}

/// The reply to XREADGROUP with 10 entries of 100 bytes.
pub(crate) fn encode_reply() {
    let value = Bytes::from(vec![b'x'; 100]);
    let entry = |n: u64| {
        let fields = Resp::Array(vec![Resp::text("data"), Resp::Bulk(value.clone())]);
        Resp::Array(vec![Resp::text(format!("1800000000000-{n}")), fields])
    };
    let reply = Resp::Pairs(vec![(Resp::text("orders"), Resp::Array((0..10).map(entry).collect()))]);
    let mut out = BytesMut::new();
    counted(|| {
        for _ in 0..OPERATIONS {
            out.clear();
            reply.encode(Version::Two, &mut out);
            black_box(&out);
        }
    });
}
