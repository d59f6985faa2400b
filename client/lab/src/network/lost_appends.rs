//! Notes the streams for which the reply to an append was dropped. Only such an append tests a producer: a new connection still gets
//! some replies while others are lost.

use std::collections::BTreeMap;

use parking_lot::Mutex;

/// For each watched stream, whether it has lost a reply.
#[derive(Default)]
pub(crate) struct LostAppends(Mutex<BTreeMap<String, bool>>);

impl LostAppends {
    pub(crate) fn watch(&self, stream: &str) {
        self.0.lock().insert(stream.to_owned(), false);
    }

    pub(crate) fn contains(&self, stream: &str) -> bool {
        self.0.lock().get(stream) == Some(&true)
    }

    pub(super) fn is_watching(&self) -> bool {
        !self.0.lock().is_empty()
    }

    /// Whether the requests of a client may append to a watched stream.
    pub(super) fn has_append(&self, requests: &[u8]) -> bool {
        self.0.lock().keys().any(|stream| may_append(requests, stream.as_bytes()))
    }

    /// `requests` is what a client has sent between its last reply and the dropped one.
    pub(super) fn note(&self, requests: &[u8]) {
        for (stream, is_lost) in &mut *self.0.lock() {
            *is_lost = *is_lost || may_append(requests, stream.as_bytes());
        }
    }
}

fn may_append(requests: &[u8], stream: &[u8]) -> bool {
    let has = |part: &[u8]| requests.windows(part.len()).any(|it| it == part);
    let has_command = |name: &[u8]| requests.windows(name.len()).any(|it| it.eq_ignore_ascii_case(name));
    // A script can build the name of its stream.
    if has_command(b"\r\nEVAL") || has_command(b"\r\nFCALL") {
        return true;
    }
    if has(&[&b"\r\n"[..], stream, &b"\r\n"[..]].concat()) {
        return has_command(b"\r\nXADD\r\n") || has_command(b"\r\nXSCHEDULE\r\n$3\r\nADD\r\n");
    }
    // HTTP/2 compresses the name of a gRPC method, so any call counts. Protobuf puts the length before a name, 7 bits in each byte.
    let length_end = if stream.len() < 128 { stream.len() } else { stream.len() >> 7 };
    has(&[&[length_end as u8][..], stream].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handshake_a_read_and_another_stream_do_not_count() {
        for (requests, expected) in [
            ("*5\r\n$4\r\nxadd\r\n$6\r\norders\r\n", true),
            ("*7\r\n$9\r\nXSCHEDULE\r\n$3\r\nadd\r\n$6\r\norders\r\n", true),
            ("*3\r\n$9\r\nXSCHEDULE\r\n$4\r\nLIST\r\n$6\r\norders\r\n", false),
            ("*3\r\n$7\r\nEVALSHA\r\n$1\r\na\r\n$1\r\n0\r\n", true),
            ("\x12\x06orders\x1a", true),
            ("", false),
            ("*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n", false),
            ("*2\r\n$4\r\nXLEN\r\n$6\r\norders\r\n", false),
            ("*5\r\n$4\r\nXADD\r\n$8\r\norders:2\r\n", false),
            ("\x12\x08orders:2", false),
        ] {
            let lost = LostAppends::default();
            lost.watch("orders");
            assert_eq!(lost.has_append(requests.as_bytes()), expected, "{requests:?}");
            lost.note(requests.as_bytes());
            assert_eq!(lost.contains("orders"), expected, "{requests:?}");
        }
    }
}
