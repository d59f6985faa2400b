//! Redis and Millstream over RESP.
//!
//! Replies are not decoded with `redis-protocol`, because the client shares its cores with the servers. That crate
//! allocates for each array, and takes about 40 % more time for a reply of XRANGE than [`Connection::exchange`].

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::{Result, VALUE};

/// Entries that are appended together before the measurement.
pub(crate) const FILL_ENTRIES: usize = 1000;

pub(crate) struct Connection {
    stream: BufReader<TcpStream>,
    /// The buffer of [`Connection::visit`].
    line: Vec<u8>,
}

impl Connection {
    pub(crate) async fn open(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream: BufReader::with_capacity(64 << 10, stream), line: Vec::new() })
    }

    /// Sends a pipeline and then skips its `count` replies. Fails if one is an error. Allocates nothing for a reply, so that
    /// the client does not limit fast loads.
    pub(crate) async fn exchange(&mut self, requests: &[u8], count: u64) -> Result<()> {
        self.visit(requests, count, |_| {}).await
    }

    /// Sends a pipeline, and passes the strings and numbers of its `count` replies to `see`, without the structure of arrays.
    async fn visit(&mut self, requests: &[u8], count: u64, mut see: impl FnMut(&[u8])) -> Result<()> {
        self.stream.get_mut().write_all(requests).await?;
        let (mut missing, line) = (i64::try_from(count)?, &mut self.line);
        while 0 < missing {
            missing -= 1;
            line.clear();
            self.stream.read_until(b'\n', line).await?;
            let (kind, rest) = line.trim_ascii_end().split_first().ok_or("the server closed the connection")?;
            match kind {
                b'*' => missing += std::str::from_utf8(rest)?.parse::<i64>()?.max(0),
                b'$' if matches!(rest, b"-1") => {}
                // No value of these loads contains a line end, so a string is one more line.
                b'$' => {
                    line.clear();
                    self.stream.read_until(b'\n', line).await?;
                    let [value @ .., b'\r', b'\n'] = &line[..] else { return Err("a string is incomplete".into()) };
                    see(value);
                }
                b'-' => return Err(String::from_utf8_lossy(rest).into()),
                _ => see(rest),
            }
        }
        Ok(())
    }

    /// Returns the strings and numbers of the reply.
    pub(crate) async fn call(&mut self, request: &[u8]) -> Result<Vec<String>> {
        let mut values = Vec::new();
        self.visit(request, 1, |value| values.push(String::from_utf8(value.to_vec()))).await?;
        Ok(values.into_iter().collect::<std::result::Result<_, _>>()?)
    }

    /// Sends a request whose arguments are separated by spaces.
    pub(crate) async fn ask(&mut self, line: &str) -> Result<Vec<String>> {
        self.call(&words(line)).await
    }
}

/// A request whose arguments are separated by spaces.
pub(crate) fn words(line: &str) -> Vec<u8> {
    request(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>())
}

pub(crate) fn request(words: &[&[u8]]) -> Vec<u8> {
    let mut request = format!("*{}\r\n", words.len()).into_bytes();
    for word in words {
        request.extend(format!("${}\r\n", word.len()).bytes());
        request.extend(*word);
        request.extend(b"\r\n");
    }
    request
}

pub(crate) fn xadd(stream: &str) -> Vec<u8> {
    request(&[b"XADD", stream.as_bytes(), b"*", b"field", &VALUE])
}

/// Appends `entries` entries, rounded down to a multiple of [`FILL_ENTRIES`].
pub(crate) async fn fill(connection: &mut Connection, stream: &str, entries: usize) -> Result<()> {
    let appends = xadd(stream).repeat(FILL_ENTRIES);
    for _ in 0..entries / FILL_ENTRIES {
        connection.exchange(&appends, FILL_ENTRIES as u64).await?;
    }
    Ok(())
}
