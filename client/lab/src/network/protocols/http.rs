//! The API over HTTP/1.1.

use super::write::Write;
use super::{Message, Protocol, Sent, api, find};

/// Clients send the next request only after the reply.
#[derive(Default)]
pub(super) struct Http {
    unanswered: Option<Sent>,
}

impl Protocol for Http {
    fn request(&mut self, data: &[u8]) -> Option<Message> {
        let (head, rest) = data.split_at(find(data, b"\r\n\r\n")? + 4);
        let head = String::from_utf8_lossy(head);
        let (body, body_bytes) = if header(&head, "transfer-encoding").is_some() {
            chunks(rest)?
        } else {
            let length = header(&head, "content-length").and_then(|length| length.parse().ok()).unwrap_or(0);
            (rest.get(..length)?.to_vec(), length)
        };
        self.unanswered = write(&head, &body).map(Sent::now);
        Some(Message::new(data.len() - rest.len() + body_bytes, self.unanswered.clone()))
    }

    fn reply(&mut self, data: &[u8]) -> Option<Message> {
        let is_success = data.starts_with(b"HTTP/1.") && data.get(8..12) == Some(b" 200");
        Some(Message::new(data.len(), self.unanswered.take_if(|_| is_success)))
    }
}

fn write(head: &str, body: &[u8]) -> Option<Write> {
    let (_, call) = head.strip_prefix("POST ")?.split(' ').next()?.rsplit_once('/')?;
    if header(head, "content-type") == Some("application/proto") {
        return api::from_protobuf(call, body);
    }
    api::from_json(call, &serde_json::from_slice(body).ok()?)
}

fn header<'a>(head: &'a str, wanted: &str) -> Option<&'a str> {
    let mut headers = head.lines().filter_map(|line| line.split_once(':'));
    headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value.trim())
}

/// A chunked body, and its length in `data`.
fn chunks(data: &[u8]) -> Option<(Vec<u8>, usize)> {
    let (mut body, mut rest) = (Vec::new(), data);
    loop {
        let (header, chunk) = rest.split_at(find(rest, b"\r\n")? + 2);
        let length = usize::from_str_radix(str::from_utf8(header).ok()?.trim(), 16).ok()?;
        rest = chunk.get(length..)?.get(2..)?;
        if length == 0 {
            return Some((body, data.len() - rest.len()));
        }
        body.extend_from_slice(&chunk[..length]);
    }
}
