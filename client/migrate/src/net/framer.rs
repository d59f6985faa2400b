//! Finds the ends of replies in the bytes of a connection.

use bytes::{Buf, Bytes, BytesMut};

/// Bytes of a line, such as an error reply.
const LINE_BYTES_MAX: usize = 64 << 10;
/// Takes the place of a reply that exceeds the limit.
const TOO_LARGE: &[u8] = b"-ERR the reply is too large to be copied\r\n";

/// The bytes are not RESP2.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NotResp;

/// Examines each byte once, however a reply is split into packets.
pub(super) struct Framer {
    /// Where the next element starts. It is beyond the buffer while a bulk string is incomplete.
    position: usize,
    /// Elements of the current reply that have not started yet.
    remaining: u64,
    /// The start of the current reply has been discarded.
    is_too_large: bool,
}

impl Framer {
    pub(super) fn new() -> Self {
        Self { position: 0, remaining: 1, is_too_large: false }
    }

    /// Removes the first reply from the buffer. `None`: more bytes are needed.
    ///
    /// A reply above `bytes_max` is discarded as it arrives, and becomes an error reply.
    pub(super) fn next(&mut self, buffer: &mut BytesMut, bytes_max: usize) -> Result<Option<Bytes>, NotResp> {
        while 0 < self.remaining && self.pass_element(buffer)? {}
        self.is_too_large |= bytes_max < self.position;
        if self.remaining == 0 && self.position <= buffer.len() {
            let reply = buffer.split_to(self.position).freeze();
            let reply = if self.is_too_large { Bytes::from_static(TOO_LARGE) } else { reply };
            *self = Self::new();
            return Ok(Some(reply));
        }
        if self.is_too_large {
            let passed = self.position.min(buffer.len());
            buffer.advance(passed);
            self.position -= passed;
        }
        Ok(None)
    }

    /// Returns false if the first line of the next element is incomplete.
    fn pass_element(&mut self, buffer: &[u8]) -> Result<bool, NotResp> {
        let Some(rest @ [kind, ..]) = buffer.get(self.position..) else { return Ok(false) };
        if !b"+-:$*".contains(kind) {
            return Err(NotResp);
        }
        let Some((line, after)) = split_line(rest) else {
            return if rest.len() <= LINE_BYTES_MAX { Ok(false) } else { Err(NotResp) };
        };
        self.position += rest.len() - after.len();
        self.remaining -= 1;
        if matches!(kind, b'$' | b'*') && line != b"-1" {
            let length = length(line).ok_or(NotResp)?;
            match kind {
                b'$' => self.position += length + 2,
                _ => self.remaining = self.remaining.saturating_add(length as u64),
            }
        }
        Ok(true)
    }
}

/// The first line of an element, without its type and its end, and the bytes after it.
pub(super) fn split_line(element: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut end = 1;
    while *element.get(end)? != b'\r' {
        end += 1;
    }
    Some((&element[1..end], element.get(end + 2..)?))
}

/// The length of a bulk string or an array. It has at most 9 digits, as no server sends more than 512 MiB in one string.
pub(super) fn length(digits: &[u8]) -> Option<usize> {
    if digits.is_empty() || 9 < digits.len() {
        return None;
    }
    let mut length = 0;
    for digit in digits {
        if !digit.is_ascii_digit() {
            return None;
        }
        length = length * 10 + usize::from(digit - b'0');
    }
    Some(length)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replies(input: &[u8], packet_bytes: usize, bytes_max: usize) -> Result<Vec<Bytes>, NotResp> {
        let mut framer = Framer::new();
        let mut buffer = BytesMut::new();
        let mut replies = Vec::new();
        for packet in input.chunks(packet_bytes) {
            buffer.extend_from_slice(packet);
            while let Some(reply) = framer.next(&mut buffer, bytes_max)? {
                replies.push(reply);
            }
        }
        Ok(replies)
    }

    #[test]
    fn replies_do_not_depend_on_the_size_of_packets() {
        let expected: [&[u8]; 5] =
            [b"+OK\r\n", b"*2\r\n*1\r\n$4\r\n\r\n\r\n\r\n$-1\r\n", b"*0\r\n", b"*-1\r\n", b"$0\r\n\r\n"];
        for packet_bytes in 1..50 {
            assert_eq!(replies(&expected.concat(), packet_bytes, 100).expect("replies"), expected);
        }
    }

    #[test]
    fn a_large_reply_becomes_an_error_and_later_replies_are_intact() {
        let input = [b"*2\r\n$30\r\n", &[b'x'; 30][..], b"\r\n:1\r\n:2\r\n"].concat();
        for packet_bytes in 1..60 {
            assert_eq!(replies(&input, packet_bytes, 20).expect("replies"), [TOO_LARGE, b":2\r\n"]);
        }
    }

    #[test]
    fn other_protocols_are_refused() {
        for input in [&b"HTTP/1.1 400"[..], b"$x\r\n", b"*99999999999999999999\r\n", b"$\r\n"] {
            assert_eq!(replies(input, 4, 100), Err(NotResp));
        }
    }
}
