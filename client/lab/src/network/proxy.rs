//! Passes connections to a node, and delays or holds their data as the links say. It drops data only together with the rest of the
//! connection.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::links::{Host, LinkFault, Links};
use super::owner::Owners;
use super::ports::Port;
use super::protocols::Service;
use super::tap::{Action, Passage, Tap};
use super::writes::Writes;

const BUFFER_BYTES: usize = 32 << 10;
/// Delayed data in one direction of a connection. Like TCP's window, it limits the rate of a slow link.
const DELAYED_BYTES_MAX: usize = 2 << 20;
/// About as long as Linux repeats an attempt to connect.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(120);
/// While replies are lost, a new connection first gets up to this many. Otherwise a client would repeat one call until the fault ends,
/// and a worker that reads before it appends would never lose the reply to an append.
const SPARED_REPLIES_MAX: usize = 7;
/// If a check watches appends, only one of this many new connections is treated like that. The others get all replies until they
/// append, because a client may first need many: from a Sentinel, for its handshake, and for a read. It has no factor in common with
/// the number of choices above.
const COUNTED_ONE_IN: usize = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// What all proxies share.
pub(crate) struct Network {
    pub(crate) links: watch::Sender<Links>,
    pub(crate) owners: Owners,
    /// The number of connections that have begun while replies were lost.
    pub(crate) reconnections: AtomicUsize,
    pub(crate) writes: Mutex<Writes>,
    /// Closes the connections that are held for a kill of the program.
    pub(crate) release: Notify,
}

impl Network {
    /// What a new connection to this node still gets while replies are lost.
    fn spared_replies(&self, node: usize) -> Spared {
        if !self.loses_replies(node) {
            return Spared::Parts(0);
        }
        let number = self.reconnections.fetch_add(1, Ordering::Relaxed);
        if self.writes.lock().watches_appends() && !number.is_multiple_of(COUNTED_ONE_IN) {
            return Spared::UntilAppend;
        }
        Spared::Parts(number % (SPARED_REPLIES_MAX + 1))
    }

    fn loses_replies(&self, node: usize) -> bool {
        self.links.borrow().fault(Some(Host::Node(node)), Some(Host::Clients)) == Some(LinkFault::Reset)
    }
}

/// What still passes a [`LinkFault::Reset`].
#[derive(Clone, Copy)]
enum Spared {
    Parts(usize),
    /// All replies before the first one to an append.
    UntilAppend,
}

impl Spared {
    /// What happens to the next part.
    fn next(&mut self) -> Passage {
        match self {
            Self::Parts(0) => Passage::Lost,
            Self::Parts(left) => {
                *left -= 1;
                Passage::Delayed
            }
            Self::UntilAppend => Passage::LostIfAppend,
        }
    }
}

/// One end of a connection. The search for a node takes milliseconds, so it begins only at the first fault.
type End = Shared<BoxFuture<'static, Option<Host>>>;

/// Gets each part of the data before it is passed on.
type OnPart<'a> = &'a (dyn Fn(&[u8], Passage) -> Action + Sync);

fn known(host: Host) -> End {
    std::future::ready(Some(host)).boxed().shared()
}

/// Listens while the node `number` does. Followers and clients leave a dead leader sooner if its port refuses connections.
pub(crate) async fn serve(network: Arc<Network>, number: usize, port: Port, service: Service) {
    loop {
        let listening = async {
            TcpStream::connect(port.direct).await?;
            TcpListener::bind(port.listen).await
        };
        let Ok(listener) = listening.await else {
            sleep(RETRY_PAUSE).await;
            continue;
        };
        let refused = Arc::new(Notify::new());
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = refused.notified() => break,
            };
            let Ok((stream, address)) = accepted else {
                sleep(RETRY_PAUSE).await;
                continue;
            };
            let source = if service == Service::Peers {
                let (network, ports, since) =
                    (network.clone(), (address.port(), port.advertised.port()), Instant::now());
                let search = async move { network.owners.find(ports, since).await };
                // In a task, because other connections wait for its lock.
                async move { Some(Host::Node(tokio::spawn(search).await.ok()?? + 1)) }.boxed().shared()
            } else {
                known(Host::Clients)
            };
            let inward = Direction {
                links: network.links.subscribe(),
                from: source,
                to: known(Host::Node(number)),
                spared: Spared::Parts(0),
            };
            let spared = network.spared_replies(number);
            let (refused, network) = (refused.clone(), network.clone());
            tokio::spawn(async move {
                let tap = Tap::new(&network.writes, number, service);
                let ended = relay(stream, port, inward, spared, &tap, &network.release).await;
                if ended.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
                    refused.notify_one();
                }
            });
        }
    }
}

async fn relay(
    mut outer: TcpStream,
    port: Port,
    mut inward: Direction,
    spared: Spared,
    tap: &Tap<'_>,
    release: &Notify,
) -> io::Result<()> {
    // In a real network, a connection that begins and ends during a partition never reaches the node.
    let mut early = Vec::new();
    let is_given_up = async {
        while early.len() < BUFFER_BYTES {
            if outer.read_buf(&mut early).await.unwrap_or(0) == 0 {
                return;
            }
        }
        std::future::pending().await
    };
    if inward.fault().await == Some(LinkFault::Cut) {
        tokio::select! {
            open = timeout(CONNECT_TIMEOUT, inward.until_open()) => open?,
            () = is_given_up => return Ok(()),
        }
    }
    let mut inner = TcpStream::connect(port.direct).await?;
    outer.set_nodelay(true)?;
    inner.set_nodelay(true)?;
    let outward = Direction { links: inward.links.clone(), from: inward.to.clone(), to: inward.from.clone(), spared };
    let ((from_outer, to_outer), (from_inner, to_inner)) = (outer.split(), inner.split());
    // Each direction ends by itself, so that a client gets the last reply of a node that no longer reads.
    let on_request = |part: &[u8], passage| tap.request(part, passage);
    let on_reply = |part: &[u8], passage| tap.reply(part, passage);
    let requests = std::pin::pin!(inward.copy(early.as_slice().chain(from_outer), to_inner, &on_request, release));
    let replies = std::pin::pin!(outward.copy(from_inner, to_outer, &on_reply, release));
    match futures::future::select(requests, replies).await {
        futures::future::Either::Left((Err(error), _)) if error.kind() == io::ErrorKind::ConnectionAborted => {
            Err(error)
        }
        futures::future::Either::Left((_, replies)) => replies.await,
        futures::future::Either::Right((Ok(()), requests)) => requests.await,
        futures::future::Either::Right((failed, _)) => failed,
    }
}

/// One direction of a connection.
struct Direction {
    links: watch::Receiver<Links>,
    from: End,
    to: End,
    spared: Spared,
}

impl Direction {
    async fn fault(&mut self) -> Option<LinkFault> {
        if self.links.borrow_and_update().is_empty() {
            self.spared = Spared::Parts(0);
            return None;
        }
        let (from, to) = (self.from.clone().await, self.to.clone().await);
        self.links.borrow_and_update().fault(from, to)
    }

    async fn until_open(&mut self) {
        while self.fault().await == Some(LinkFault::Cut) && self.links.changed().await.is_ok() {}
    }

    /// Copies all data, and then the end of the input.
    async fn copy(
        mut self,
        mut input: impl AsyncRead + Unpin,
        mut output: impl AsyncWrite + Unpin,
        on_part: OnPart<'_>,
        release: &Notify,
    ) -> io::Result<()> {
        // Each part with the time of its arrival. An empty one is the end.
        let mut delayed: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
        let (mut buffer, mut delayed_bytes, mut has_ended) = (Vec::with_capacity(BUFFER_BYTES), 0, false);
        loop {
            buffer.clear();
            if let Some((arrival, _)) = delayed.front() {
                self.until_open().await;
                let fault = self.fault().await;
                let due = if let Some(LinkFault::Slow(delay)) = fault { *arrival + delay } else { *arrival };
                if let Some((_, part)) = delayed.pop_front_if(|_| due <= Instant::now()) {
                    let passage = if fault == Some(LinkFault::Reset) { self.spared.next() } else { Passage::Delayed };
                    if part.is_empty() && passage != Passage::Lost {
                        return output.shutdown().await;
                    }
                    delayed_bytes -= part.len();
                    pass(&part, on_part(&part, passage), &mut output, release).await?;
                    continue;
                }
                tokio::select! {
                    _ = input.read_buf(&mut buffer), if !has_ended && delayed_bytes < DELAYED_BYTES_MAX => {}
                    () = sleep_until(due) => continue,
                    Ok(()) = self.links.changed() => continue,
                }
            } else if 0 < input.read_buf(&mut buffer).await.unwrap_or(0) && self.fault().await.is_none() {
                pass(&buffer, on_part(&buffer, Passage::Prompt), &mut output, release).await?;
                continue;
            }
            has_ended = buffer.is_empty();
            delayed_bytes += buffer.len();
            delayed.push_back((Instant::now(), buffer.clone()));
        }
    }
}

async fn pass(part: &[u8], action: Action, output: &mut (impl AsyncWrite + Unpin), release: &Notify) -> io::Result<()> {
    match action {
        Action::Pass => return output.write_all(part).await,
        Action::LeaveOut { first, last } => {
            return output.write_all(&[&part[..first], &part[last + 1..]].concat()).await;
        }
        Action::HoldAfter(bytes) => {
            let released = release.notified();
            output.write_all(&part[..bytes]).await?;
            released.await;
        }
        Action::Close => {}
    }
    Err(io::ErrorKind::ConnectionAborted.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    static RELEASE: Notify = Notify::const_new();

    fn unless_lost(_: &[u8], passage: Passage) -> Action {
        if passage == Passage::Lost { Action::Close } else { Action::Pass }
    }

    #[tokio::test(start_paused = true)]
    async fn delays_overlap_and_a_cut_holds_data_until_it_is_healed() {
        let links = watch::Sender::new(Links::default());
        let add = |fault| links.send_modify(|links| links.add((Host::Clients, Host::Node(1)), fault));
        let ((mut sender, input), (output, mut receiver)) = (tokio::io::duplex(1), tokio::io::duplex(64));
        let direction = Direction {
            links: links.subscribe(),
            from: known(Host::Clients),
            to: known(Host::Node(1)),
            spared: Spared::Parts(0),
        };
        tokio::spawn(direction.copy(input, output, &unless_lost, &RELEASE));

        let (start, delay, mut received) = (Instant::now(), Duration::from_secs(1), vec![0; 3]);
        add(LinkFault::Slow(delay));
        sender.write_all(b"abc").await.expect("open");
        receiver.read_exact(&mut received).await.expect("open");
        assert_eq!(start.elapsed(), delay, "in virtual time");

        add(LinkFault::Cut);
        sender.write_all(b"d").await.expect("open");
        drop(sender);
        assert!(timeout(100 * delay, receiver.read_u8()).await.is_err());
        links.send_replace(Links::default());
        receiver.read_to_end(&mut received).await.expect("closed");
        assert_eq!(received, b"abcd");
    }

    #[tokio::test]
    async fn a_reset_spares_the_first_replies_of_a_new_connection() {
        let links = watch::Sender::new(Links::default());
        links.send_modify(|links| links.add((Host::Node(1), Host::Clients), LinkFault::Reset));
        let ((mut sender, input), (output, mut receiver)) = (tokio::io::duplex(1), tokio::io::duplex(64));
        let direction = Direction {
            links: links.subscribe(),
            from: known(Host::Node(1)),
            to: known(Host::Clients),
            spared: Spared::Parts(2),
        };
        let copying = tokio::spawn(direction.copy(input, output, &unless_lost, &RELEASE));
        sender.write_all(b"abc").await.expect("open");
        assert_eq!(
            copying.await.expect("no panic").map_err(|error| error.kind()),
            Err(io::ErrorKind::ConnectionAborted)
        );
        let mut received = Vec::new();
        receiver.read_to_end(&mut received).await.expect("closed");
        assert_eq!(received, b"ab");
    }

    #[tokio::test]
    async fn held_data_is_dropped_with_its_connection() {
        let (release, mut output) = (Notify::new(), Vec::new());
        let mut held = Box::pin(pass(b"abc", Action::HoldAfter(2), &mut output, &release));
        assert!((&mut held).now_or_never().is_none());
        release.notify_waiters();
        assert_eq!(held.await.map_err(|error| error.kind()), Err(io::ErrorKind::ConnectionAborted));
        assert_eq!(output, b"ab");
    }
}
