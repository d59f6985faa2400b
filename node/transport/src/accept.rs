//! Handshakes of accepted connections, all at the same time: a client that is slow or silent must not delay others.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt};
use millstream_node_world::{BoxedIo, Incoming};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::HANDSHAKE_TIME_MAX;

/// From this number on, each new handshake ends the oldest if that is slow: silent clients must not keep others out.
const HANDSHAKES_MAX: usize = 1_000;
const SLOW: Duration = Duration::from_secs(1);
/// The time between two warnings.
const WARNING_PAUSE: Duration = Duration::from_secs(1);

/// The connections whose handshakes succeed.
pub(super) fn with_handshakes<F>(
    incoming: Incoming,
    handshake: impl Fn(BoxedIo) -> F + Send + 'static,
) -> impl Stream<Item = io::Result<BoxedIo>> + Send
where
    F: Future<Output = io::Result<BoxedIo>> + Send + 'static,
{
    let state = (incoming, FuturesUnordered::new(), VecDeque::new(), handshake, Warnings::default());
    futures::stream::unfold(state, |(mut incoming, mut handshakes, mut ends, handshake, mut warnings)| async move {
        loop {
            let accepted = tokio::select! {
                Some((peer, done)) = handshakes.next() => match done {
                    Ok(io) => Ok(io),
                    Err(error) => {
                        warnings.warn(peer, &error);
                        continue;
                    }
                },
                accepted = incoming.next() => match accepted? {
                    Ok(io) => {
                        // The senders of handshakes that are over are closed.
                        ends.retain(|(_, end): &(Instant, oneshot::Sender<()>)| !end.is_closed());
                        let now = Instant::now();
                        // Not when many clients come back at once, and the node is slow itself.
                        if HANDSHAKES_MAX <= ends.len() && ends.front().is_some_and(|(began, _)| *began + SLOW < now) {
                            ends.pop_front();
                        }
                        let (end, ended) = oneshot::channel();
                        ends.push_back((now, end));
                        let (peer, greeting) = (io.peer(), tokio::time::timeout(HANDSHAKE_TIME_MAX, handshake(io)));
                        handshakes.push(async move {
                            let late = || io::Error::new(io::ErrorKind::TimedOut, "it was not finished in time");
                            tokio::select! {
                                _ = ended => (peer, Err(late())),
                                done = greeting => (peer, done.unwrap_or_else(|_| Err(late()))),
                            }
                        });
                        continue;
                    }
                    Err(error) => Err(error),
                },
            };
            return Some((accepted, (incoming, handshakes, ends, handshake, warnings)));
        }
    })
}

/// Any client that reaches the port can cause failures, so they are not logged one by one.
#[derive(Default)]
struct Warnings {
    last: Option<Instant>,
    others: u64,
}

impl Warnings {
    fn warn(&mut self, peer: Option<std::net::SocketAddr>, error: &io::Error) {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            // Port scanners and the health checks of load balancers do this.
            return tracing::debug!(?peer, %error, "a connection was closed during its handshake");
        }
        let now = Instant::now();
        if self.last.is_some_and(|last| now < last + WARNING_PAUSE) {
            self.others += 1;
            return;
        }
        let peer = peer.map_or_else(|| "unknown".to_owned(), |peer| peer.to_string());
        tracing::warn!(peer, %error, others = self.others, "a connection was refused");
        (self.last, self.others) = (Some(now), 0);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use std::pin::pin;

    use futures::channel::mpsc;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_clients_do_not_keep_others_out() {
        let (sender, incoming) = mpsc::unbounded();
        let connect = || {
            let (near, far) = tokio::io::duplex(10);
            sender.unbounded_send(Ok(BoxedIo::new(far))).unwrap();
            near
        };
        let handshake = |mut io: BoxedIo| async move {
            io.read_u8().await?;
            Ok(io)
        };
        let mut accepted = pin!(with_handshakes(Box::pin(incoming), handshake));
        let mut silent: Vec<_> = (0..HANDSHAKES_MAX).map(|_| connect()).collect();
        assert!(timeout(2 * SLOW, accepted.next()).await.is_err());
        let mut other = connect();
        other.write_all(b"x").await.unwrap();
        assert!(accepted.next().await.unwrap().is_ok());
        assert!(timeout(SLOW, accepted.next()).await.is_err());
        assert_eq!(silent[0].read(&mut [0]).await.unwrap(), 0, "the oldest was closed");
        assert!(timeout(SLOW, silent[1].read(&mut [0])).await.is_err(), "the next one was not");
    }
}
