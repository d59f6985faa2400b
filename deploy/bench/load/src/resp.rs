//! Redis and Millstream over RESP.
//!
//! Replies are not decoded with `redis-protocol`, because the client shares its cores with the servers. That crate
//! allocates for each array, and takes about 40 % more time for a reply of XRANGE than [`Connection::exchange`].

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::{Result, VALUE};

pub(crate) struct Connection {
    stream: BufReader<TcpStream>,
    /// The buffer of [`Connection::exchange`].
    line: Vec<u8>,
}

impl Connection {
    pub(crate) async fn open(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(Self { stream: BufReader::with_capacity(64 << 10, stream), line: Vec::new() })
    }

    /// Sends a pipeline and then skips its `count` replies.
    pub(crate) async fn exchange(&mut self, requests: &[u8], count: u64) -> Result<()> {
        self.send(requests).await?;
        self.skip_replies(count).await
    }

    pub(crate) async fn send(&mut self, requests: &[u8]) -> Result<()> {
        Ok(self.stream.get_mut().write_all(requests).await?)
    }

    /// Fails if a reply is an error. Allocates nothing, so that the client does not limit fast loads.
    pub(crate) async fn skip_replies(&mut self, count: u64) -> Result<()> {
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
                    if !line.ends_with(b"\r\n") {
                        return Err("a string is incomplete".into());
                    }
                }
                b'-' => return Err(String::from_utf8_lossy(rest).into()),
                _ => {}
            }
        }
        Ok(())
    }

    /// The last line of the replies of [`Connection::exchange`].
    pub(crate) fn last_line(&self) -> &[u8] {
        self.line.trim_ascii_end()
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
