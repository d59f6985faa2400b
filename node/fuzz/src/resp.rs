//! The parser of the Redis protocol.

#[allow(dead_code, reason = "a connection uses more of it")]
#[path = "../../resp/src/protocol/request.rs"]
mod request;

use bytes::{Bytes, BytesMut};
use request::{Bounds, Parser, ProtocolError};

/// The first byte selects the limits and the size of the pieces in which the rest arrives. That size must make no difference.
pub(crate) fn requests(input: &[u8]) {
    let Some((&choice, stream)) = input.split_first() else { return };
    let bounds = if choice % 2 == 0 {
        Bounds { arguments_max: 1 << 20, argument_bytes_max: 1 << 20, request_bytes_max: 1 << 20 }
    } else {
        Bounds { arguments_max: 10, argument_bytes_max: 16, request_bytes_max: 64 }
    };
    let piece = 1 + usize::from(choice / 2 % 16) + stream.len() / 256;
    assert_eq!(parse(stream, bounds, piece), parse(stream, bounds, usize::MAX));
}

fn parse(stream: &[u8], bounds: Bounds, piece: usize) -> Vec<Result<Vec<Bytes>, ProtocolError>> {
    let (mut parser, mut buffer, mut parsed) = (Parser::new(bounds), BytesMut::new(), Vec::new());
    for piece in stream.chunks(piece) {
        buffer.extend_from_slice(piece);
        while let Some(next) = parser.next(&mut buffer).transpose() {
            assert!(!next.as_ref().is_ok_and(Vec::is_empty), "a request has a name");
            let ends_connection = !matches!(next, Ok(_) | Err(ProtocolError::TooLarge { .. }));
            parsed.push(next);
            if ends_connection {
                return parsed;
            }
        }
        assert!(parser.held() <= bounds.request_bytes_max + bounds.arguments_max * size_of::<Bytes>());
    }
    parsed
}
