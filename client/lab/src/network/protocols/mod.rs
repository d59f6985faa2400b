//! Recognises writes, and the replies that confirm them, in the data of a client's connection. It changes nothing, and ignores what it
//! does not understand.

mod api;
mod grpc;
mod http;
mod resp;
mod write;

use tokio::time::Instant;

use self::grpc::Grpc;
use self::http::Http;
use self::resp::Resp;
pub(crate) use self::write::Write;

/// Twice the largest entry. A connection with a longer message is no longer read.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// What a port of a node serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Service {
    /// gRPC and HTTP.
    Api,
    Redis,
    Peers,
    /// Sentinel and the console, to which programs do not write.
    Other,
}

/// A write with the time of its request. The time for which a blocking command has waited is left out.
#[derive(Debug, Clone)]
pub(crate) struct Sent {
    pub(crate) write: Write,
    pub(crate) at: Instant,
}

impl Sent {
    fn now(write: Write) -> Self {
        Self { write, at: Instant::now() }
    }
}

/// A command, a reply or a frame.
struct Message {
    bytes: usize,
    /// The write that it requests, or that it confirms.
    write: Option<Sent>,
    /// Whether the connection can go on without it.
    is_separable: bool,
}

impl Message {
    fn new(bytes: usize, write: Option<Sent>) -> Self {
        Self { bytes, write, is_separable: false }
    }
}

/// Where a message lies in the part of the data in which it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) last_byte: usize,
    /// Its first byte, if that is in the same part and the connection can go on without the message.
    pub(crate) separable_from: Option<usize>,
}

/// Each method reads the first message of `data`, and returns `None` while that is incomplete.
trait Protocol: Send {
    fn request(&mut self, data: &[u8]) -> Option<Message>;
    fn reply(&mut self, data: &[u8]) -> Option<Message>;
}

/// Reads both directions of one connection.
pub(crate) struct Reader {
    service: Service,
    /// `None` before the first request.
    protocol: Option<Box<dyn Protocol>>,
    requests: Vec<u8>,
    /// gRPC's server speaks first, so this can fill before the protocol is known.
    replies: Vec<u8>,
}

impl Reader {
    pub(crate) fn new(service: Service) -> Self {
        Self { service, protocol: None, requests: Vec::new(), replies: Vec::new() }
    }

    /// The writes whose requests end in this part.
    pub(crate) fn requests(&mut self, part: &[u8]) -> Vec<(Position, Sent)> {
        if !append(&mut self.requests, part) {
            return Vec::new();
        }
        if self.protocol.is_none() {
            self.protocol = match (self.service, self.requests.first_chunk()) {
                (Service::Redis, _) => Some(Box::new(Resp::default())),
                (Service::Api, Some(b"PRI ")) => Some(Box::new(Grpc::new())),
                (Service::Api, Some(_)) => Some(Box::new(Http::default())),
                _ => None,
            };
        }
        let Some(protocol) = &mut self.protocol else { return Vec::new() };
        take_messages(&mut self.requests, part.len(), |data| protocol.request(data))
    }

    /// The writes whose confirmations end in this part. An error confirms nothing.
    pub(crate) fn replies(&mut self, part: &[u8]) -> Vec<(Position, Sent)> {
        if !append(&mut self.replies, part) {
            return Vec::new();
        }
        let Some(protocol) = &mut self.protocol else { return Vec::new() };
        take_messages(&mut self.replies, part.len(), |data| protocol.reply(data))
    }
}

/// Returns false from the moment at which the buffer is full.
fn append(buffer: &mut Vec<u8>, part: &[u8]) -> bool {
    let has_room = buffer.len() < MESSAGE_BYTES_MAX;
    if has_room {
        buffer.extend_from_slice(part);
    }
    has_room
}

/// Removes the complete messages from a buffer that ends with a new part.
fn take_messages(
    buffer: &mut Vec<u8>,
    part_bytes: usize,
    mut read: impl FnMut(&[u8]) -> Option<Message>,
) -> Vec<(Position, Sent)> {
    let part_start = buffer.len() - part_bytes;
    let (mut end, mut writes) = (0, Vec::new());
    while end < buffer.len()
        && let Some(message) = read(&buffer[end..])
    {
        let separable_from = if message.is_separable { end.checked_sub(part_start) } else { None };
        end += message.bytes;
        let position = Position { last_byte: end.saturating_sub(part_start + 1), separable_from };
        writes.extend(message.write.map(|write| (position, write)));
    }
    buffer.drain(..end);
    writes
}

/// The position of the first occurrence.
fn find(data: &[u8], wanted: &[u8]) -> Option<usize> {
    data.windows(wanted.len()).position(|window| window == wanted)
}

#[cfg(test)]
mod tests;
