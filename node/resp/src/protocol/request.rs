//! The parser of requests: arrays of bulk strings, and inline commands.
//!
//! Lengths are checked before memory is allocated for them, and protocol errors have the texts of Redis. A request that arrives
//! in pieces is parsed once: the parser keeps its position. A request that is too large is discarded as it arrives, and the
//! connection continues.
//!
//! Source: <https://redis.io/docs/latest/develop/reference/protocol-spec/>, and the error texts of Redis.

use bytes::{Buf, Bytes, BytesMut};
use millstream_streams::redis::arguments::number;

/// The longest line, of an inline command or of a length, in bytes. As in Redis.
const LINE_BYTES_MAX: usize = 64 << 10;

/// Bytes of the line end after an argument.
const LINE_END: usize = 2;

/// Smaller arguments are copied.
const SHARED_BYTES_MIN: usize = 2 << 10;

/// The longest argument that is discarded if it is too large; a longer one ends the connection. Redis's `proto-max-bulk-len`.
const DISCARDED_BYTES_MAX: usize = 512 << 20;

/// The longest name of a command that is kept when its request is discarded.
const NAME_BYTES_MAX: usize = 64;

/// The limits of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    /// Number of arguments, the name of the command included.
    pub(crate) arguments_max: usize,
    /// Bytes of one argument.
    pub(crate) argument_bytes_max: usize,
    /// Bytes of all arguments together.
    pub(crate) request_bytes_max: usize,
}

/// Why a request cannot be parsed. All but [`Self::TooLarge`] end the connection, with this text after `ERR Protocol error: `.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProtocolError {
    /// The line with the length of an array is too long.
    #[error("too big mbulk count string")]
    CountTooLong,
    /// The length of an array is not a number, or too large.
    #[error("invalid multibulk length")]
    Count,
    /// An element of the array is not a bulk string.
    #[error("expected '$', got '{0}'")]
    NotABulk(char),
    /// The line with the length of a bulk string is too long.
    #[error("too big bulk count string")]
    LengthTooLong,
    /// The length of a bulk string is not a number, or too large.
    #[error("invalid bulk length")]
    Length,
    /// An inline command is too long.
    #[error("too big inline request")]
    InlineTooLong,
    /// A quote is not closed, or is closed within a word.
    #[error("unbalanced quotes in request")]
    Quotes,
    /// The first line of an HTTP request. Its body could contain commands that a web page tries to execute.
    #[error("HTTP is not supported")]
    Http,
    /// The start of a TLS connection, which could contain commands, too.
    #[error("TLS is not supported")]
    Tls,
    /// The arguments have too many bytes. They were discarded, and the connection continues.
    #[error("too large request")]
    TooLarge {
        /// The name of the command, unless it was discarded, too.
        name: Bytes,
    },
}

pub(crate) struct Parser {
    pub(crate) bounds: Bounds,
    /// The arguments of the current request.
    arguments: Vec<Bytes>,
    /// The number of arguments that have not arrived.
    missing: usize,
    /// Missing bytes of the next argument, with its line end, once its length is known.
    length: Option<usize>,
    /// Bytes of all arguments whose length is known.
    bytes: usize,
    /// The current request is too large and is being discarded: the name of its command.
    discarded: Option<Bytes>,
}

impl Parser {
    pub(crate) fn new(bounds: Bounds) -> Self {
        Self { bounds, arguments: Vec::new(), missing: 0, length: None, bytes: 0, discarded: None }
    }

    /// Whether a request has begun whose arguments have not all arrived.
    pub(crate) fn is_within_request(&self) -> bool {
        0 < self.missing
    }

    /// Bytes of the current request that are no longer in the buffer.
    pub(crate) fn held(&self) -> usize {
        // An incomplete argument is still in the buffer.
        let there = self.bytes.saturating_sub(self.length.unwrap_or(0));
        if self.missing == 0 { 0 } else { there + self.arguments.len() * size_of::<Bytes>() }
    }

    /// Removes the next request from `buffer`; `None`: it is not complete. A request has at least one argument.
    pub(crate) fn next(&mut self, buffer: &mut BytesMut) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        loop {
            if self.missing == 0 {
                let Some(first) = buffer.first() else { return Ok(None) };
                if *first != b'*' {
                    match inline(buffer)? {
                        Some(words) if words.is_empty() => continue,
                        found => return Ok(found),
                    }
                }
                if let Some(request) = small_request(buffer, &self.bounds) {
                    return Ok(Some(request));
                }
                let Some(end) = line_end(buffer, ProtocolError::CountTooLong)? else { return Ok(None) };
                let count = header_number(buffer, end);
                buffer.advance(end + 1);
                let count = count.ok_or(ProtocolError::Count)?;
                if count <= 0 {
                    continue;
                }
                let count = usize::try_from(count).map_err(|_| ProtocolError::Count)?;
                if self.bounds.arguments_max < count {
                    return Err(ProtocolError::Count);
                }
                self.missing = count;
                self.bytes = 0;
                // Not by the announced length: the client has not sent the arguments yet.
                self.arguments = Vec::with_capacity(count.min(64));
            }
            while 0 < self.missing {
                let Some(length) = self.length(buffer)? else { return Ok(None) };
                if self.discarded.is_some() {
                    let arrived = length.min(buffer.len());
                    buffer.advance(arrived);
                    self.length = Some(length - arrived);
                    if arrived < length {
                        return Ok(None);
                    }
                } else if buffer.len() < length {
                    return Ok(None);
                } else {
                    self.arguments.push(argument(buffer, length - LINE_END));
                }
                self.length = None;
                self.missing -= 1;
            }
            return match self.discarded.take() {
                None => Ok(Some(std::mem::take(&mut self.arguments))),
                Some(name) => Err(ProtocolError::TooLarge { name }),
            };
        }
    }

    /// Missing bytes of the next argument; `None`: its length has not arrived.
    fn length(&mut self, buffer: &mut BytesMut) -> Result<Option<usize>, ProtocolError> {
        if self.length.is_some() {
            return Ok(self.length);
        }
        let Some(end) = line_end(buffer, ProtocolError::LengthTooLong)? else { return Ok(None) };
        let length = match line(buffer, end) {
            [b'$', ..] => header_number(buffer, end),
            other => return Err(ProtocolError::NotABulk(other.first().map_or(' ', |byte| char::from(*byte)))),
        };
        buffer.advance(end + 1);
        let length = length.and_then(|length| usize::try_from(length).ok()).ok_or(ProtocolError::Length)?;
        let bytes = self.bytes.saturating_add(length);
        if self.bounds.argument_bytes_max < length && DISCARDED_BYTES_MAX < length {
            return Err(ProtocolError::Length);
        }
        if self.discarded.is_none() {
            self.bytes = bytes;
            if self.bounds.argument_bytes_max < length || self.bounds.request_bytes_max < bytes {
                let name = std::mem::take(&mut self.arguments).into_iter().next();
                self.discarded = Some(name.filter(|name| name.len() <= NAME_BYTES_MAX).unwrap_or_default());
                self.bytes = 0;
            }
        }
        self.length = Some(length + LINE_END);
        Ok(self.length)
    }
}

/// Removes a request that is complete, small and valid, as most are. Its arguments share one allocation.
fn small_request(buffer: &mut BytesMut, bounds: &Bounds) -> Option<Vec<Bytes>> {
    let bytes_max = SHARED_BYTES_MIN.min(bounds.argument_bytes_max).min(bounds.request_bytes_max);
    let input = buffer.get(..bytes_max).unwrap_or(buffer);
    let (count, mut rest) =
        short_length(input, b'*').filter(|(count, _)| (1..=bounds.arguments_max).contains(count))?;
    let mut places = [(0u16, 0u16); 32];
    let places = places.get_mut(..count)?;
    for place in &mut *places {
        let (length, argument) = short_length(rest, b'$')?;
        *place = ((input.len() - argument.len()) as u16, length as u16);
        rest = argument.get(length + LINE_END..)?;
    }
    let request = Bytes::copy_from_slice(input.get(..input.len() - rest.len())?);
    buffer.advance(request.len());
    Some(places.iter().map(|&(start, length)| request.slice(usize::from(start)..usize::from(start + length))).collect())
}

/// Parses a line with a length of up to three digits, and returns the bytes after it too.
fn short_length(input: &[u8], kind: u8) -> Option<(usize, &[u8])> {
    let digit = |byte: &u8| usize::from(byte - b'0');
    match input.strip_prefix(&[kind])? {
        [a @ b'0'..=b'9', b'\r', b'\n', rest @ ..] => Some((digit(a), rest)),
        [a @ b'1'..=b'9', b @ b'0'..=b'9', b'\r', b'\n', rest @ ..] => Some((10 * digit(a) + digit(b), rest)),
        [a @ b'1'..=b'9', b @ b'0'..=b'9', c @ b'0'..=b'9', b'\r', b'\n', rest @ ..] => {
            Some((100 * digit(a) + 10 * digit(b) + digit(c), rest))
        }
        _ => None,
    }
}

/// Removes an argument and its line end from the buffer.
fn argument(buffer: &mut BytesMut, length: usize) -> Bytes {
    // A small argument would keep the whole buffer in memory.
    let argument = match length {
        ..SHARED_BYTES_MIN => {
            let argument = Bytes::copy_from_slice(buffer.get(..length).unwrap_or_default());
            buffer.advance(length);
            argument
        }
        _ => buffer.split_to(length).freeze(),
    };
    // Redis does not check the line end of a bulk string either.
    buffer.advance(LINE_END);
    argument
}

/// The end of the first line; `None`: it is not complete.
fn line_end(buffer: &[u8], too_long: ProtocolError) -> Result<Option<usize>, ProtocolError> {
    let end = memchr::memchr(b'\n', buffer.get(..=LINE_BYTES_MAX).unwrap_or(buffer));
    if end.is_none() && LINE_BYTES_MAX < buffer.len() { Err(too_long) } else { Ok(end) }
}

/// The line up to `end`, without its line end.
fn line(buffer: &[u8], end: usize) -> &[u8] {
    let line = buffer.get(..end).unwrap_or_default();
    line.strip_suffix(b"\r").unwrap_or(line)
}

/// The number in a line such as `$4`. The line must end with CR LF, because two bytes are skipped after each argument.
fn header_number(buffer: &[u8], end: usize) -> Option<i64> {
    number(buffer.get(1..end)?.strip_suffix(b"\r")?)
}

/// An inline command: words, possibly in quotes.
fn inline(buffer: &mut BytesMut) -> Result<Option<Vec<Bytes>>, ProtocolError> {
    if buffer.starts_with(&TLS_HANDSHAKE) {
        return Err(ProtocolError::Tls);
    }
    let Some(end) = line_end(buffer, ProtocolError::InlineTooLong)? else { return Ok(None) };
    if is_http(line(buffer, end)) {
        return Err(ProtocolError::Http);
    }
    let words = words(line(buffer, end));
    buffer.advance(end + 1);
    words.map(Some).ok_or(ProtocolError::Quotes)
}

/// The start of a TLS connection: a handshake record of any version.
const TLS_HANDSHAKE: [u8; 2] = [0x16, 0x03];

/// Whether a line is the first of an HTTP request with any method, or one by which Redis recognises a request.
fn is_http(line: &[u8]) -> bool {
    let mut words = line.split(|byte| is_space(*byte)).filter(|word| !word.is_empty());
    let [first, _, third, fourth] = [(); 4].map(|()| words.next());
    first.is_some_and(|first| first.eq_ignore_ascii_case(b"POST") || first.eq_ignore_ascii_case(b"Host:"))
        || (third.is_some_and(|version| version.starts_with(b"HTTP/")) && fourth.is_none())
}

/// Splits a line at spaces. Double quotes allow the escapes `\n`, `\r`, `\t`, `\b`, `\a`, `\xhh` and `\` before any other
/// character; single quotes allow `\'`. A closing quote must end its word. `None`: the quotes are not balanced.
fn words(line: &[u8]) -> Option<Vec<Bytes>> {
    let mut rest = line.iter().copied().peekable();
    let mut words = Vec::new();
    loop {
        while rest.next_if(|byte| is_space(*byte)).is_some() {}
        if rest.peek().is_none() {
            return Some(words);
        }
        let mut word = Vec::new();
        loop {
            match rest.next() {
                None => break,
                Some(byte) if is_space(byte) => break,
                Some(quote @ (b'"' | b'\'')) => {
                    quoted(quote, &mut rest, &mut word)?;
                    match rest.next() {
                        None => break,
                        Some(byte) if is_space(byte) => break,
                        Some(_) => return None,
                    }
                }
                Some(byte) => word.push(byte),
            }
        }
        words.push(word.into());
    }
}

/// The text up to the closing quote.
fn quoted(
    quote: u8,
    rest: &mut std::iter::Peekable<impl Iterator<Item = u8> + Clone>,
    word: &mut Vec<u8>,
) -> Option<()> {
    loop {
        match rest.next()? {
            byte if byte == quote => return Some(()),
            b'\\' if quote == b'"' => {
                let mut ahead = rest.clone();
                if ahead.next() == Some(b'x')
                    && let (Some(high), Some(low)) = (ahead.next().and_then(hex), ahead.next().and_then(hex))
                {
                    word.push(16 * high + low);
                    *rest = ahead;
                    continue;
                }
                word.push(match rest.next()? {
                    b'n' => b'\n',
                    b'r' => b'\r',
                    b't' => b'\t',
                    b'b' => 8,
                    b'a' => 7,
                    byte => byte,
                });
            }
            b'\\' if rest.next_if_eq(&b'\'').is_some() => word.push(b'\''),
            byte => word.push(byte),
        }
    }
}

fn is_space(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == 11 || byte == 0
}

fn hex(byte: u8) -> Option<u8> {
    char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parser() -> Parser {
        Parser::new(Bounds { arguments_max: 1_000, argument_bytes_max: 10_000, request_bytes_max: 15_000 })
    }

    /// All requests in `text`, fed in pieces of `piece` bytes, and what ended it.
    fn parse(text: &[u8], piece: usize) -> (Vec<Vec<Bytes>>, Option<ProtocolError>) {
        let (mut parser, mut buffer, mut requests) = (parser(), BytesMut::new(), Vec::new());
        for piece in text.chunks(piece) {
            buffer.extend_from_slice(piece);
            loop {
                match parser.next(&mut buffer) {
                    Ok(Some(request)) => requests.push(request),
                    Ok(None) => break,
                    Err(error) => return (requests, Some(error)),
                }
            }
        }
        (requests, None)
    }

    fn shown(request: &[Bytes]) -> String {
        request.iter().map(|argument| argument.escape_ascii().to_string()).collect::<Vec<_>>().join("|")
    }

    #[test]
    fn requests_arrive_in_any_pieces() {
        let text = b"*3\r\n$4\r\nXADD\r\n$0\r\n\r\n$5\r\na\r\nb\xff\r\nPING\r\n\r\n*0\r\n*-1\r\n*1\r\n$4\r\nQUIT\r\n";
        for piece in [1, 2, 3, 7, 1_000] {
            let (requests, error) = parse(text, piece);
            assert_eq!(error, None);
            let requests: Vec<_> = requests.iter().map(|request| shown(request)).collect();
            assert_eq!(requests, [r"XADD||a\r\nb\xff", "PING", "QUIT"], "in pieces of {piece}");
        }
    }

    #[test]
    fn lines_have_words_and_quotes() {
        let cases: [(&[u8], Option<&str>); 10] = [
            (b"set  a b", Some("set|a|b")),
            (b"  \t ", Some("")),
            (br#"a "b c" 'd e'"#, Some("a|b c|d e")),
            (br#""\x41\n\t\\\"" '\'\n'"#, Some(r#"A\n\t\\\"|\'\\n"#)),
            (br#""\xzz""#, Some("xzz")),
            (br#""""#, Some("")),
            (br#""a"b"#, None),
            (br#""a"#, None),
            (b"'a", None),
            (br#"a"b c""#, Some("ab c")),
        ];
        for (line, expected) in cases {
            assert_eq!(words(line).map(|words| shown(&words)).as_deref(), expected, "{}", line.escape_ascii());
        }
    }

    #[test]
    fn what_breaks_the_protocol_is_told_in_the_words_of_redis() {
        let cases: [(&[u8], &str); 12] = [
            (b"*1\n$4\nPING\nPING\r\n", "invalid multibulk length"),
            (b"*1\r\n$4\nPING\nPING\r\n", "invalid bulk length"),
            (b"*x\r\n", "invalid multibulk length"),
            (b"*01\r\n", "invalid multibulk length"),
            (b"*1001\r\n", "invalid multibulk length"),
            (b"*99999999999999999999\r\n", "invalid multibulk length"),
            (b"*1\r\n+a\r\n", "expected '$', got '+'"),
            (b"*1\r\n$-1\r\n", "invalid bulk length"),
            (b"*1\r\n$1073741824\r\n", "invalid bulk length"),
            (b"*2\r\n$10000\r\n", ""),
            (b"*1\r\n$x\r\n", "invalid bulk length"),
            (b"a \"b\r\n", "unbalanced quotes in request"),
        ];
        for (text, expected) in cases {
            let error = parse(text, 5).1.map(|error| error.to_string()).unwrap_or_default();
            assert_eq!(error, expected, "{}", text.escape_ascii());
        }
        let long = [b"*".as_slice(), &[b'1'; LINE_BYTES_MAX + 1]].concat();
        assert_eq!(parse(&long, 4_096).1, Some(ProtocolError::CountTooLong));
        let long = [b"*1\r\n$".as_slice(), &[b'1'; LINE_BYTES_MAX + 1]].concat();
        assert_eq!(parse(&long, 4_096).1, Some(ProtocolError::LengthTooLong));
        assert_eq!(parse(&[b'a'; LINE_BYTES_MAX + 2], 4_096).1, Some(ProtocolError::InlineTooLong));
        assert_eq!(parse(b"\x16\x03\x01\x02\x00\x01", 1).1, Some(ProtocolError::Tls));
    }

    #[test]
    fn what_is_too_large_is_discarded_as_it_arrives() {
        let a = "a".repeat(9_000);
        let too_large = |name: &'static str| ProtocolError::TooLarge { name: name.into() };
        for (text, expected) in [
            (format!("*3\r\n$4\r\nECHO\r\n$20000\r\n{a}{a}**\r\n$1\r\n"), None),
            (format!("*3\r\n$4\r\nECHO\r\n$18000\r\n{a}{a}\r\n$1\r\nb\r\n"), Some(too_large("ECHO"))),
            // Each argument for itself is small enough.
            (format!("*3\r\n$4\r\nECHO\r\n$9000\r\n{a}\r\n$9000\r\n{a}\r\n"), Some(too_large("ECHO"))),
            (format!("*1\r\n$18000\r\n{a}{a}\r\n"), Some(too_large(""))),
            (format!("*2\r\n$18000\r\n{a}{a}\r\n$x\r\n"), Some(ProtocolError::Length)),
            (format!("*2\r\n$18000\r\n{a}{a}\r\n$536870913\r\n"), Some(ProtocolError::Length)),
        ] {
            for piece in [1, 4_096, 100_000] {
                let (mut parser, mut buffer, mut found) = (parser(), BytesMut::new(), None);
                for piece in text.as_bytes().chunks(piece) {
                    buffer.extend_from_slice(piece);
                    if let Err(error) = parser.next(&mut buffer) {
                        found = Some(error);
                    }
                    let held = buffer.len() + parser.held();
                    assert!(held <= 9_000 + piece.len() + 100, "{held} bytes are kept");
                }
                assert_eq!(found, expected, "{}", &text[..30]);
                if matches!(found, Some(ProtocolError::TooLarge { .. })) {
                    buffer.extend_from_slice(b"*1\r\n$4\r\nPING\r\n");
                    let next = parser.next(&mut buffer).expect("sound").expect("whole");
                    assert_eq!(shown(&next), "PING", "the next is read");
                }
            }
        }
    }

    #[test]
    fn http_is_recognized_before_anything_of_it_is_done() {
        for (line, expected) in [
            ("POST / HTTP/1.1", true),
            ("post /it's HTTP/1.1", true),
            ("POST", true),
            ("HOST: 127.0.0.1:7379", true),
            ("host: a", true),
            ("GET /?a=%20 HTTP/1.0", true),
            ("PUT / HTTP/1.1", true),
            ("DEL / HTTP/1.1", true),
            ("PRI * HTTP/2.0", true),
            ("DEL POST Host:", false),
            ("XADD s * a HTTP/1.1", false),
            ("Content-Type: text/plain", false),
        ] {
            let error = parse(format!("{line}\r\nFLUSHALL\r\n").as_bytes(), 7).1;
            assert_eq!(error == Some(ProtocolError::Http), expected, "{line}");
        }
        // A request in an array has no lines: its sender speaks the protocol.
        assert_eq!(parse(b"*3\r\n$3\r\nDEL\r\n$1\r\na\r\n$8\r\nHTTP/1.1\r\n", 100).1, None);
    }

    #[test]
    fn whatever_arrives_nothing_panics_and_no_request_is_beyond_the_bounds() {
        let mut state = 0x9e37_79b9_7f4a_7c15_u64;
        let mut draw = |below: u64| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state % below
        };
        let pieces: [&[u8]; 12] =
            [b"*", b"$", b"\r\n", b"\n", b"1", b"3", b"-", b"\"", b"'", b"\\x4", b"abc", b"\xff\0"];
        for _ in 0..20_000 {
            let text: Vec<u8> = (0..draw(40)).flat_map(|_| pieces[draw(12) as usize].iter().copied()).collect();
            let (requests, _) = parse(&text, 1 + draw(9) as usize);
            assert!(requests.iter().all(|request| !request.is_empty() && request.len() <= 1_000));
        }
    }
}
