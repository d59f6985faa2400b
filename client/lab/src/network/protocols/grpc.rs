//! gRPC, in the frames of HTTP/2 (RFC 9113).

use std::collections::BTreeMap;

use futures::FutureExt;
use millstream_proto::v1::{ConsumeRequest, ConsumeResponse, SettleAction, consume_request, consume_response};
use prost::Message as _;
use tokio::io::{AsyncWriteExt, DuplexStream, Join, Sink};

use super::write::Write;
use super::{Message, Protocol, Sent, api};

pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const EMPTY_SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const PADDED: u8 = 8;
const HEADER_BYTES_MAX: usize = 1 << 20;

pub(super) struct Grpc {
    headers: Option<HeaderDecoder>,
    /// By the id of their stream in HTTP/2.
    calls: BTreeMap<u32, Call>,
}

#[derive(Default)]
struct Call {
    /// For example "Append".
    name: String,
    /// The beginning of the next message in each direction.
    request: Vec<u8>,
    reply: Vec<u8>,
    /// The stream of a call of Consume.
    consumed: String,
    unanswered: Option<Sent>,
}

impl Grpc {
    pub(super) fn new() -> Self {
        Self { headers: HeaderDecoder::new(), calls: BTreeMap::new() }
    }
}

impl Protocol for Grpc {
    fn request(&mut self, data: &[u8]) -> Option<Message> {
        // Read as a frame, it would be far longer than a node allows.
        if data.starts_with(PREFACE) {
            return Some(Message::new(PREFACE.len(), None));
        }
        let frame = Frame::read(data)?;
        let mut write = None;
        match frame.kind {
            HEADERS | CONTINUATION => {
                if let Some(name) = self.headers.as_mut().and_then(|headers| headers.call_name(frame.whole)) {
                    self.calls.insert(frame.stream, Call { name, ..Call::default() });
                }
            }
            DATA => write = self.calls.get_mut(&frame.stream).and_then(|call| call.read_request(frame.data())),
            RST_STREAM => drop(self.calls.remove(&frame.stream)),
            _ => {}
        }
        // Without the last frame of a call, the node waits for that call and serves the others.
        Some(Message { bytes: frame.whole.len(), write, is_separable: frame.flags & END_STREAM != 0 })
    }

    fn reply(&mut self, data: &[u8]) -> Option<Message> {
        let frame = Frame::read(data)?;
        let mut write = None;
        if frame.kind == DATA {
            write = self.calls.get_mut(&frame.stream).and_then(|call| call.read_reply(frame.data()));
        }
        if frame.kind == RST_STREAM || (matches!(frame.kind, DATA | HEADERS) && frame.flags & END_STREAM != 0) {
            self.calls.remove(&frame.stream);
        }
        Some(Message::new(frame.whole.len(), write))
    }
}

impl Call {
    fn read_request(&mut self, data: &[u8]) -> Option<Sent> {
        self.request.extend_from_slice(data);
        let mut sent = None;
        while let Some(message) = take_message(&mut self.request) {
            let write =
                if self.name == "Consume" { self.consume(&message) } else { api::from_protobuf(&self.name, &message) };
            sent = write.map(Sent::now).or(sent);
        }
        if sent.is_some() {
            self.unanswered.clone_from(&sent);
        }
        sent
    }

    fn consume(&mut self, message: &[u8]) -> Option<Write> {
        match ConsumeRequest::decode(message).ok()?.message? {
            consume_request::Message::Start(start) => {
                self.consumed = start.stream;
                None
            }
            consume_request::Message::Settle(settle) => api::settle(&self.consumed, &settle.settlements),
            _ => None,
        }
    }

    /// A call that fails has no message in its reply.
    fn read_reply(&mut self, data: &[u8]) -> Option<Sent> {
        self.reply.extend_from_slice(data);
        let mut is_confirmed = false;
        while let Some(message) = take_message(&mut self.reply) {
            is_confirmed |= self.name != "Consume" || confirms_acknowledgement(&message);
        }
        self.unanswered.take_if(|_| is_confirmed)
    }
}

fn confirms_acknowledgement(message: &[u8]) -> bool {
    let Ok(ConsumeResponse { message: Some(consume_response::Message::Settled(settled)) }) =
        ConsumeResponse::decode(message)
    else {
        return false;
    };
    settled.results.iter().any(|result| result.action() == SettleAction::Ack)
}

/// Removes the first message, which follows a flag and its length, if it is complete.
fn take_message(buffer: &mut Vec<u8>) -> Option<Vec<u8>> {
    let ([_, length @ ..], rest) = buffer.split_first_chunk::<5>()?;
    let message = rest.get(..u32::from_be_bytes(*length) as usize)?.to_vec();
    buffer.drain(..5 + message.len());
    Some(message)
}

struct Frame<'a> {
    kind: u8,
    flags: u8,
    stream: u32,
    payload: &'a [u8],
    whole: &'a [u8],
}

impl<'a> Frame<'a> {
    fn read(data: &'a [u8]) -> Option<Self> {
        let (&[high, middle, low, kind, flags, stream @ ..], rest) = data.split_first_chunk::<9>()?;
        let payload = rest.get(..u32::from_be_bytes([0, high, middle, low]) as usize)?;
        Some(Self { kind, flags, stream: u32::from_be_bytes(stream), payload, whole: &data[..9 + payload.len()] })
    }

    /// The payload without its padding.
    fn data(&self) -> &'a [u8] {
        match self.payload.split_first() {
            Some((padding, rest)) if self.flags & PADDED != 0 => {
                &rest[..rest.len().saturating_sub(usize::from(*padding))]
            }
            _ => self.payload,
        }
    }
}

/// Headers are compressed, and h2 does not export its decoder. So they go to a server in memory, whose replies are discarded.
struct HeaderDecoder {
    input: DuplexStream,
    server: h2::server::Connection<Join<DuplexStream, Sink>, &'static [u8]>,
}

impl HeaderDecoder {
    fn new() -> Option<Self> {
        let (reader, mut input) = tokio::io::duplex(HEADER_BYTES_MAX);
        at_once(input.write_all(&[PREFACE, &EMPTY_SETTINGS].concat()))?.ok()?;
        let handshake = h2::server::Builder::new().handshake(tokio::io::join(reader, tokio::io::sink()));
        Some(Self { input, server: at_once(handshake)?.ok()? })
    }

    /// The name of the call whose headers end with this frame.
    fn call_name(&mut self, frame: &[u8]) -> Option<String> {
        at_once(self.input.write_all(frame))?.ok()?;
        let (request, _) = at_once(self.server.accept())??.ok()?;
        Some(request.uri().path().rsplit_once('/')?.1.to_owned())
    }
}

/// The result of a future that needs nothing but memory. Without `unconstrained`, tokio could make it yield to other tasks.
fn at_once<T>(future: impl Future<Output = T>) -> Option<T> {
    tokio::task::unconstrained(future).now_or_never()
}
