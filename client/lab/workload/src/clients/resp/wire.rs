//! The part of RESP2 that the client needs: requests are arrays of bulk strings, replies have five types.

use redis_protocol::resp2::decode::decode_range;
use redis_protocol::resp2::types::RangeFrame;

/// How many bytes of an invalid reply an error shows.
const BYTES_SHOWN: usize = 200;

/// The name of a command and its arguments.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::clients) struct Request(Vec<Vec<u8>>);

impl Request {
    /// Splits `line` at spaces.
    pub(in crate::clients) fn of(line: &str) -> Self {
        Self(line.split_ascii_whitespace().map(|word| word.as_bytes().to_vec()).collect())
    }

    /// Appends one argument.
    pub(in crate::clients) fn arg(mut self, argument: impl AsRef<[u8]>) -> Self {
        self.0.push(argument.as_ref().to_vec());
        self
    }

    /// Appends each word of `line` as an argument.
    pub(in crate::clients) fn and(mut self, line: &str) -> Self {
        self.0.extend(Self::of(line).0);
        self
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        out.extend(format!("*{}\r\n", self.0.len()).into_bytes());
        for argument in &self.0 {
            out.extend(format!("${}\r\n", argument.len()).into_bytes());
            out.extend(argument);
            out.extend(b"\r\n");
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::clients) enum Reply {
    Simple(String),
    Error(String),
    Integer(i64),
    Bulk(Vec<u8>),
    Array(Vec<Reply>),
    /// A null string or a null array.
    Nil,
}

/// Decodes the first reply in `bytes` and returns it with its length; `None` if it is incomplete.
pub(super) fn decode(bytes: &[u8]) -> Result<Option<(Reply, usize)>, String> {
    match decode_range(bytes) {
        Ok(Some((frame, length))) => Ok(Some((to_reply(frame, bytes)?, length))),
        Ok(None) => Ok(None),
        Err(error) => Err(format!("{error} in \"{}\"", bytes[..bytes.len().min(BYTES_SHOWN)].escape_ascii())),
    }
}

/// Copies the parts of `bytes` to which the frame refers.
fn to_reply(frame: RangeFrame, bytes: &[u8]) -> Result<Reply, String> {
    let text = |(start, end): (usize, usize)| String::from_utf8_lossy(&bytes[start..end]).into_owned();
    Ok(match frame {
        RangeFrame::SimpleString(range) => Reply::Simple(text(range)),
        RangeFrame::Error(range) => Reply::Error(text(range)),
        RangeFrame::Integer(number) => Reply::Integer(number),
        // The library skips the two bytes after a string without checking them.
        RangeFrame::BulkString((_, end)) if !bytes[end..].starts_with(b"\r\n") => {
            return Err("a string does not have its stated length".into());
        }
        RangeFrame::BulkString((start, end)) => Reply::Bulk(bytes[start..end].to_vec()),
        RangeFrame::Array(items) => {
            Reply::Array(items.into_iter().map(|item| to_reply(item, bytes)).collect::<Result<_, _>>()?)
        }
        RangeFrame::Null => Reply::Nil,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_an_array_of_strings() {
        let mut out = Vec::new();
        Request::of("XADD s *").arg(b"f\r\n").and("1 2").encode(&mut out);
        let text = "*6|$4|XADD|$1|s|$1|*|$3|f\r\n|$1|1|$1|2|".replace('|', "\r\n");
        assert_eq!(String::from_utf8_lossy(&out), text);
    }

    #[test]
    fn replies_are_read_wherever_they_are_cut() {
        let text = "*5|+OK|-ERR no|:-7|$4|a\r\nb|*2|$-1|*-1|".replace('|', "\r\n");
        let bytes = text.as_bytes();
        let whole = Reply::Array(vec![
            Reply::Simple("OK".into()),
            Reply::Error("ERR no".into()),
            Reply::Integer(-7),
            Reply::Bulk(b"a\r\nb".to_vec()),
            Reply::Array(vec![Reply::Nil, Reply::Nil]),
        ]);
        for end in 0..bytes.len() {
            assert_eq!(decode(&bytes[..end]), Ok(None), "cut at {end}");
        }
        assert_eq!(decode(bytes), Ok(Some((whole.clone(), bytes.len()))));
        assert_eq!(decode(&[bytes, b":1"].concat()), Ok(Some((whole, bytes.len()))));
        for bad in ["?1\r\n", "\r\n", ":x\r\n", "$2\r\nabcd", "$-2\r\n"] {
            assert!(decode(bad.as_bytes()).is_err(), "{bad:?}");
        }
    }
}
