//! Redis and Millstream over RESP.
//!
//! Replies are not decoded with `redis-protocol`, because the client shares its cores with the servers. That crate
//! allocates for each array, and takes about 40 % more time for a reply of XRANGE than [`Connection::exchange`].

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::{Peer, Result, VALUE};

/// Entries of the stream that the group reads. When it has read them all, it starts again.
const GROUP_ENTRIES: usize = 100_000;
/// Entries that are appended together before the measurement.
const FILL_ENTRIES: usize = 1000;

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

    /// Sends a pipeline and then skips its `count` replies. Fails if one is an error. Allocates nothing for a reply, so that
    /// the client does not limit fast loads.
    pub(crate) async fn exchange(&mut self, requests: &[u8], count: u64) -> Result<()> {
        self.stream.get_mut().write_all(requests).await?;
        let (mut missing, line) = (i64::try_from(count)?, &mut self.line);
        while 0 < missing {
            missing -= 1;
            line.clear();
            self.stream.read_until(b'\n', line).await?;
            let (kind, rest) = line.trim_ascii_end().split_first().ok_or("the server closed the connection")?;
            let length = || -> Result<i64> { Ok(std::str::from_utf8(rest)?.parse()?) };
            match kind {
                b'*' => missing += length()?.max(0),
                // No value of these loads contains a line end, so a string is one more line.
                b'$' if 0 <= length()? => _ = self.stream.read_until(b'\n', line).await?,
                b'-' => return Err(String::from_utf8_lossy(rest).into()),
                _ => {}
            }
        }
        Ok(())
    }

    async fn call(&mut self, request: &[u8]) -> Result<Vec<String>> {
        self.stream.get_mut().write_all(request).await?;
        self.reply().await
    }

    /// Sends a request whose arguments are separated by spaces.
    pub(crate) async fn ask(&mut self, line: &str) -> Result<Vec<String>> {
        self.call(&request(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>())).await
    }

    /// The strings and numbers of a reply, without the structure of its arrays.
    async fn reply(&mut self) -> Result<Vec<String>> {
        let (mut values, mut missing, mut line) = (Vec::new(), 1, String::new());
        while 0 < missing {
            missing -= 1;
            line.clear();
            self.stream.read_line(&mut line).await?;
            let (kind, rest) = line.trim_end().split_at_checked(1).ok_or("the server closed the connection")?;
            match kind {
                "*" => missing += rest.parse::<i64>()?.max(0),
                "$" if rest == "-1" => {}
                "$" => {
                    let mut value = vec![0; rest.parse::<usize>()? + 2];
                    self.stream.read_exact(&mut value).await?;
                    value.truncate(value.len() - 2);
                    values.push(String::from_utf8(value)?);
                }
                "-" => return Err(rest.into()),
                _ => values.push(rest.to_owned()),
            }
        }
        Ok(values)
    }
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

/// XADD of one entry.
pub(crate) struct Append {
    connection: Connection,
    request: Vec<u8>,
}

impl Append {
    pub(crate) async fn connect(address: &str, _: usize) -> Result<Self> {
        Ok(Self { connection: Connection::open(address).await?, request: xadd("bench") })
    }
}

impl Peer for Append {
    async fn call(&mut self) -> Result<()> {
        self.connection.call(&self.request).await.map(drop)
    }
}

/// XADD, sent together with a WAIT for one replica.
pub(crate) struct AppendAndWait(Append);

impl AppendAndWait {
    pub(crate) async fn connect(address: &str, client: usize) -> Result<Self> {
        let mut append = Append::connect(address, client).await?;
        append.request.extend(request(&[b"WAIT", b"1", b"0"]));
        Ok(Self(append))
    }
}

impl Peer for AppendAndWait {
    async fn call(&mut self) -> Result<()> {
        self.0.call().await?;
        self.0.connection.reply().await.map(drop)
    }
}

/// XADD of `N` entries, sent together.
pub(crate) struct Pipeline<const N: u64>(Append);

impl<const N: u64> Pipeline<N> {
    pub(crate) async fn connect(address: &str, client: usize) -> Result<Self> {
        let mut append = Append::connect(address, client).await?;
        append.request = append.request.repeat(N as usize);
        Ok(Self(append))
    }
}

impl<const N: u64> Peer for Pipeline<N> {
    fn commands(&self) -> u64 {
        N
    }

    async fn call(&mut self) -> Result<()> {
        self.0.call().await?;
        for _ in 1..N {
            self.0.connection.reply().await?;
        }
        Ok(())
    }
}

/// XREADGROUP of a number of entries, then XACK. Each entry counts as a command.
pub(crate) struct Group {
    connection: Connection,
    read: Vec<u8>,
    count: u64,
}

impl Group {
    /// Creates the stream. `delivery.sh` creates the group before each measurement.
    pub(crate) async fn fill(address: &str) -> Result<()> {
        let mut connection = Connection::open(address).await?;
        connection.ask("DEL bench-group").await?;
        fill(&mut connection, "bench-group", GROUP_ENTRIES).await
    }

    /// `count` must divide [`GROUP_ENTRIES`], so that each read returns that number of entries.
    pub(crate) async fn connect(address: &str, client: usize, count: u64) -> Result<Self> {
        let connection = Connection::open(address).await?;
        let read = format!("XREADGROUP GROUP group consumer-{client} COUNT {count} STREAMS bench-group >");
        Ok(Self { connection, read: request(&read.split(' ').map(str::as_bytes).collect::<Vec<_>>()), count })
    }
}

impl Peer for Group {
    fn commands(&self) -> u64 {
        self.count
    }

    async fn call(&mut self) -> Result<()> {
        let mut reply = self.connection.call(&self.read).await?;
        if reply.is_empty() {
            self.connection.call(&request(&[b"XGROUP", b"SETID", b"bench-group", b"group", b"0"])).await?;
            reply = self.connection.call(&self.read).await?;
        }
        // The name of the stream; then id, field and value of each entry.
        let ids = reply.iter().skip(1).step_by(3).map(String::as_bytes);
        let ack: Vec<&[u8]> = [&b"XACK"[..], b"bench-group", b"group"].into_iter().chain(ids).collect();
        self.connection.call(&request(&ack)).await.map(drop)
    }
}
