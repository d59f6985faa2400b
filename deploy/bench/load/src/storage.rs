//! Loads that stress the state store, over RESP: appends to many streams, and appends of large entries.

use crate::random::Random;
use crate::resp::{Connection, request, xadd};
use crate::{Peer, Result};

/// Decimal digits in the name of a stream of [`ManyStreams`].
const DIGITS: usize = 5;
const STREAMS: u64 = 10_u64.pow(DIGITS as u32);
/// Bytes of the value of a large entry.
const LARGE_BYTES: usize = 8_192;

/// `N` XADD that are sent together, each to a random one of [`STREAMS`] streams.
pub(crate) struct ManyStreams<const N: usize> {
    connection: Connection,
    /// `N` requests of equal length. Each call overwrites the digits of their names.
    requests: Vec<u8>,
    /// Offset of the digits in a request.
    digits_at: usize,
    random: Random,
}

impl<const N: usize> ManyStreams<N> {
    pub(crate) async fn connect(address: &str, client: usize) -> Result<Self> {
        let request = xadd(&format!("bench-stream-{}", "#".repeat(DIGITS)));
        let digits_at = request.iter().position(|byte| *byte == b'#').ok_or("the request has no placeholder")?;
        let connection = Connection::open(address).await?;
        Ok(Self { connection, requests: request.repeat(N), digits_at, random: Random(client as u64) })
    }
}

impl<const N: usize> Peer for ManyStreams<N> {
    fn commands(&self) -> u64 {
        N as u64
    }

    async fn call(&mut self) -> Result<()> {
        let length = self.requests.len() / N;
        for request in self.requests.chunks_exact_mut(length) {
            let mut number = self.random.next() % STREAMS;
            for digit in request[self.digits_at..][..DIGITS].iter_mut().rev() {
                *digit = b'0' + (number % 10) as u8;
                number /= 10;
            }
        }
        self.connection.exchange(&self.requests, N as u64).await
    }
}

/// XADD of a large entry. Each value is random, so that compression cannot reduce the bytes that a server writes.
pub(crate) struct LargeEntry {
    connection: Connection,
    request: Vec<u8>,
    random: Random,
}

impl LargeEntry {
    pub(crate) async fn connect(address: &str, client: usize) -> Result<Self> {
        let request = request(&[b"XADD", b"bench-large", b"*", b"field", &[0; LARGE_BYTES]]);
        Ok(Self { connection: Connection::open(address).await?, request, random: Random(client as u64) })
    }
}

impl Peer for LargeEntry {
    async fn call(&mut self) -> Result<()> {
        let end = self.request.len() - b"\r\n".len();
        for word in self.request[end - LARGE_BYTES..end].as_chunks_mut().0 {
            *word = self.random.next().to_le_bytes();
        }
        self.connection.exchange(&self.request, 1).await
    }
}
