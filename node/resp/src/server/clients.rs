//! The connected clients: CLIENT LIST, and how one connection closes or unblocks another.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::task::Context;
use std::time::Duration;

use millstream_node_access::{Caller, ClientConnection, Connections, Origin, Protocol, Registered, Traffic, Users};
use millstream_streams::redis::Version;
use millstream_streams::{ByKind, DEFAULT_USER};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::time::Instant;

/// The last connections below `maxclients`, which only administrators get. A low limit has fewer.
const ADMINISTRATORS_MAX: usize = 16;
/// Replies of this many bytes wait for each other while the clients hold much memory.
pub(crate) const LARGE_REPLY_BYTES: usize = 256 << 10;
/// A client counts as reading for this long after it has last read a part of a large reply.
pub(crate) const READ_PAUSE_MAX: Duration = Duration::from_secs(2);
/// How often the first waiting reply checks whether there is memory for it.
const MEMORY_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// All Redis connections of a node.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    /// The part of the ids that identifies the node.
    base: u64,
    ever: AtomicU64,
    /// Those of both protocols.
    connections: Arc<Connections>,
    blocked: AtomicUsize,
    here: Mutex<BTreeMap<u64, Arc<Client>>>,
    /// Bytes that all connections hold, and may hold.
    held: AtomicUsize,
    held_max: usize,
    /// The queue of the large replies that wait for memory.
    large_replies: Arc<tokio::sync::Mutex<()>>,
    is_stopping: AtomicBool,
}

/// A connection, as other connections see it.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) id: u64,
    pub(crate) connection: Arc<ClientConnection>,
    info: Mutex<ClientInfo>,
    /// The connection must close after the replies that it owes.
    is_dismissed: AtomicBool,
    /// Notified when its wait must end.
    pub(crate) unblocked: Notify,
    /// Bytes of its requests and replies.
    held: AtomicUsize,
    /// The bytes that it had been sent, and the time, when it last read a part of a large reply.
    last_read: Mutex<Option<(u64, Instant)>>,
}

/// What CLIENT LIST shows of a connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClientInfo {
    pub(crate) name: String,
    pub(crate) library: String,
    pub(crate) library_version: String,
    pub(crate) version: Version,
    /// The user of the connection; `None`: it must authenticate first.
    pub(crate) caller: Option<Caller>,
    /// The connection changes or deletes its own user. If necessary, it closes itself after the reply.
    pub(crate) changes_own_user: bool,
    /// The last command and its subcommand.
    pub(crate) command: (&'static str, Option<&'static str>),
    pub(crate) last_used: Option<Instant>,
    /// Commands queued by MULTI; `None`: no transaction.
    pub(crate) queued: Option<usize>,
    pub(crate) watching: usize,
    pub(crate) subscriptions: ByKind<usize>,
    /// The selected database.
    pub(crate) db: u8,
    /// CLIENT NO-EVICT: other connections are closed first if all together hold too much.
    pub(crate) no_evict: bool,
    /// CLIENT NO-TOUCH. It has no effect, as no key is evicted.
    pub(crate) no_touch: bool,
    /// The hold of the node when the client connected.
    pub(crate) first_hold: Option<millstream_node_service::HoldKind>,
    /// A hold has refused one of its writes.
    pub(crate) was_refused: bool,
    /// The connection waits in a blocking command; and how CLIENT UNBLOCK ends the wait.
    pub(crate) blocked: bool,
    pub(crate) unblock: Option<Unblock>,
}

impl ClientInfo {
    pub(crate) fn is_subscriber(&self) -> bool {
        self.subscriptions != ByKind::default()
    }

    /// The name of the user.
    pub(crate) fn user(&self) -> &str {
        self.caller.as_ref().map_or(DEFAULT_USER, Caller::name)
    }
}

/// How CLIENT UNBLOCK or a dismissal ends a wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unblock {
    /// As after the timeout.
    Timeout,
    Error,
    /// Without a reply, unless something was delivered.
    Close,
}

/// The number of ids of a node. With 12 bits for the node, an id still fits into a number of JavaScript.
const ID_BITS: u32 = 40;
/// Set in the id with which other nodes list a connection, and in no real id. It is the last bit that JavaScript has room for.
const OTHER_NODE_BIT: u64 = 1 << (ID_BITS + 12);
/// The list for another node ends at this size, which is about 50,000 connections. It shares a connection with forwarded commands.
const LIST_BYTES_MAX: usize = 16 << 20;

impl Clients {
    /// `bytes_max` limits the bytes of all connections; 0: no limit, as in Redis. The ids contain 12 bits of the node's id.
    pub(crate) fn of(node_id: u64, held_max: usize) -> Self {
        let held_max = if held_max == 0 { usize::MAX } else { held_max };
        Self { base: (node_id & 0xfff) << ID_BITS, held_max, ..Self::default() }
    }

    /// Lists its connections among those of the node, which can close idle ones.
    pub(crate) fn among(self, connections: Arc<Connections>) -> Self {
        Self { connections, ..self }
    }

    /// Adds a connection from `peer` to `local`; `None` if there are `max` already. Dropping the result removes it.
    pub(crate) fn connect(
        self: &Arc<Self>,
        protocol: Protocol,
        peer: Option<SocketAddr>,
        local: Option<SocketAddr>,
        max: usize,
    ) -> Option<Connected> {
        let mut here = self.here();
        if max <= here.len() {
            return None;
        }
        self.ever.fetch_add(1, Ordering::Relaxed);
        let registered = self.connections.open(protocol, peer, local);
        let reserved = (max / 64).min(ADMINISTRATORS_MAX);
        self.connections.make_room_beside(&registered.connection, max - here.len() - 1, reserved);
        let client = self.client(registered.connection.clone(), ClientInfo::default());
        here.insert(client.id, client.clone());
        Some(Connected { clients: self.clone(), client, _registered: registered })
    }

    fn client(&self, connection: Arc<ClientConnection>, info: ClientInfo) -> Arc<Client> {
        Arc::new(Client {
            id: self.base | connection.number,
            connection,
            info: Mutex::new(info),
            is_dismissed: AtomicBool::new(false),
            unblocked: Notify::new(),
            held: AtomicUsize::new(0),
            last_read: Mutex::default(),
        })
    }

    pub(crate) fn get(&self, id: u64) -> Option<Arc<Client>> {
        self.here().get(&id).cloned()
    }

    /// By age, without those that are being closed.
    pub(crate) fn all(&self) -> Vec<Arc<Client>> {
        let stays = |client: &&Arc<Client>| !client.connection.is_killed();
        self.here().values().filter(stays).cloned().collect()
    }

    /// The same with the gRPC connections, for CLIENT LIST and CLIENT KILL.
    pub(crate) fn of_both_protocols(&self) -> Vec<Arc<Client>> {
        let mut all = self.all();
        for connection in self.connections.of_grpc() {
            let info =
                ClientInfo { caller: connection.caller(), last_used: connection.idle_since(), ..ClientInfo::default() };
            all.push(self.client(connection, info));
        }
        all.sort_by_key(|client| client.id);
        all
    }

    /// The lines with which other nodes list the named connections of this node, whose id is `node_id`.
    ///
    /// Their ids and addresses match no connection of any node. The real ones could make CLIENT KILL close a wrong connection: a machine
    /// may use one port for connections to two nodes, and the ids of two nodes may have the same 12 bits.
    pub(crate) fn list_for_other_nodes(&self, node_id: u64) -> String {
        let prefix = format!("node{node_id}/");
        let end = format!(" millstream-node={node_id}\n");
        let mut lines = String::new();
        for client in self.all() {
            if LIST_BYTES_MAX <= lines.len() {
                break;
            }
            if client.with_info(|info| !info.name.is_empty()) {
                lines.push_str(&client.line_with(client.id | OTHER_NODE_BIT, &prefix));
                lines.push_str(&end);
            }
        }
        lines
    }

    pub(crate) fn count(&self) -> usize {
        self.here().len()
    }

    /// The number of connections since the start.
    pub(crate) fn ever(&self) -> u64 {
        self.ever.load(Ordering::Relaxed)
    }

    /// Ends each connection after its current requests.
    pub(crate) fn stop(&self) {
        self.is_stopping.store(true, Ordering::Release);
        self.here().values().for_each(|client| client.connection.task.wake());
    }

    /// Closes the connections of users that were deleted or disabled. A client that has not logged in yet can still do so.
    pub(crate) fn close_revoked(&self, users: &Users) {
        let is_revoked = |info: &mut ClientInfo| {
            !info.changes_own_user && info.caller.as_ref().is_some_and(|it| !it.is_anonymous && it.is_revoked(users))
        };
        self.all().iter().filter(|client| client.with_info(is_revoked)).for_each(|client| client.kill());
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// The number of blocked connections.
    pub(crate) fn blocked(&self) -> usize {
        self.blocked.load(Ordering::Acquire)
    }

    /// Updates the bytes that a connection holds. If all connections hold too much, the largest are closed, as with Redis's
    /// `maxmemory-clients`, but among the large ones, those that read their replies come last.
    pub(crate) fn hold(&self, client: &Client, bytes: usize) {
        if client.held.load(Ordering::Relaxed) == bytes {
            return;
        }
        let before = client.held.swap(bytes, Ordering::Relaxed);
        if bytes <= before {
            self.held.fetch_sub(before - bytes, Ordering::Relaxed);
        } else if self.held_max < self.held.fetch_add(bytes - before, Ordering::Relaxed) + (bytes - before) {
            self.make_room();
        }
    }

    /// Bytes that all connections hold.
    pub(crate) fn held(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// Returns true if all connections hold more than half of what they may.
    pub(crate) fn is_crowded(&self) -> bool {
        self.held_max / 2 < self.held()
    }

    /// Waits, in the order of the calls, until the clients hold little, or until waiting is useless because no other one reads.
    pub(crate) async fn turn_for_large_reply(&self, client: &Client) -> OwnedMutexGuard<()> {
        let turn = self.large_replies.clone().lock_owned().await;
        let frees_memory = |other: &Arc<Client>| {
            other.id != client.id && LARGE_REPLY_BYTES <= other.held.load(Ordering::Relaxed) && other.is_reading()
        };
        while self.is_crowded() && self.here().values().any(frees_memory) {
            tokio::time::sleep(MEMORY_CHECK_INTERVAL).await;
        }
        turn
    }

    fn make_room(&self) {
        let mut clients: Vec<_> = self.all();
        let held = |client: &Arc<Client>| client.held.load(Ordering::Relaxed);
        // The bytes of connections that are being closed will soon be free.
        let mut all: usize = clients.iter().map(held).sum();
        clients.sort_by_cached_key(|client| {
            // A small connection has no reply to read, and closing it would free little.
            let is_small = held(client) < LARGE_REPLY_BYTES;
            (client.with_info(|info| info.no_evict), is_small, client.is_reading(), Reverse(held(client)))
        });
        for client in clients {
            if all <= self.held_max {
                break;
            }
            all -= held(&client).min(all);
            tracing::warn!(client = client.id, bytes = held(&client), "closed, as all clients together hold too much");
            client.kill();
        }
    }

    fn here(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<Client>>> {
        self.here.lock()
    }
}

impl Client {
    /// Reads or changes the info.
    pub(crate) fn with_info<R>(&self, f: impl FnOnce(&mut ClientInfo) -> R) -> R {
        f(&mut self.info.lock())
    }

    /// Notes how many bytes the client has been sent, while a large reply waits for it.
    pub(crate) fn note_sent(&self, total_sent: u64) {
        let mut last_read = self.last_read.lock();
        if last_read.is_none_or(|(sent, _)| sent != total_sent) {
            *last_read = Some((total_sent, Instant::now()));
        }
    }

    fn is_reading(&self) -> bool {
        self.last_read.lock().is_some_and(|(_, at)| at.elapsed() < READ_PAUSE_MAX)
    }

    pub(crate) fn kill(&self) {
        self.connection.kill();
    }

    /// Whether the connection must close at once. [`Self::kill`] and [`Clients::stop`] wake the task that called this last.
    pub(crate) fn is_killed(&self, cx: &Context<'_>) -> bool {
        // Cheaper than waiting for a notification with each poll of the connection.
        self.connection.task.register(cx.waker());
        self.connection.is_killed()
    }

    /// Makes the connection end its wait and close, or withdraws that.
    pub(crate) fn set_dismissed(&self, is_dismissed: bool) {
        self.is_dismissed.store(is_dismissed, Ordering::Release);
        if is_dismissed {
            self.unblock(Unblock::Close);
            self.connection.task.wake();
        }
    }

    pub(crate) fn is_dismissed(&self) -> bool {
        self.is_dismissed.load(Ordering::Acquire)
    }

    /// Ends its wait. False: it does not wait, or its wait is ending already.
    pub(crate) fn unblock(&self, how: Unblock) -> bool {
        let ends = self.with_info(|info| {
            let ends = info.blocked && info.unblock.is_none();
            if ends {
                info.unblock = Some(how);
            }
            ends
        });
        if ends {
            self.unblocked.notify_one();
        }
        ends
    }

    /// A line of CLIENT LIST.
    pub(crate) fn line(&self) -> String {
        self.line_with(self.id, "")
    }

    /// The line with this `id`, and with `prefix` before both addresses.
    fn line_with(&self, id: u64, prefix: &str) -> String {
        let info = self.with_info(|info| info.clone());
        let idle = info.last_used.map_or(0, |at| at.elapsed().as_secs());
        let age = self.connection.since.elapsed().as_secs();
        let address = self.address();
        let local_address = self.local_address();
        let flags = [
            ('P', info.is_subscriber()),
            ('b', info.blocked),
            ('x', info.queued.is_some()),
            ('e', info.no_evict),
            ('T', info.no_touch),
        ];
        let mut flags: String = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag).collect();
        if flags.is_empty() {
            flags.push('N');
        }
        let held = self.held.load(Ordering::Relaxed);
        let multi = info.queued.map_or(-1, |queued| i64::try_from(queued).unwrap_or(i64::MAX));
        let resp = if info.version == Version::Three { 3 } else { 2 };
        let user = info.user().to_owned();
        let ClientInfo { name, library, library_version, command, watching, db, subscriptions, .. } = info;
        let ByKind([sub, psub, ssub]) = subscriptions;
        let command = match command {
            ("", _) => "NULL".to_owned(),
            (command, None) => command.to_owned(),
            (command, Some(subcommand)) => format!("{command}|{subcommand}"),
        };
        let Traffic { received_bytes, sent_bytes, calls } = &self.connection.traffic;
        let [received, sent, calls] = [received_bytes, sent_bytes, calls].map(|count| count.load(Ordering::Relaxed));
        let protocol = if self.connection.protocol == Protocol::Grpc { " millstream-protocol=grpc" } else { "" };
        format!(
            "id={id} addr={prefix}{address} laddr={prefix}{local_address} fd=-1 name={name} age={age} idle={idle} flags={flags} db={db} \
             sub={sub} psub={psub} ssub={ssub} multi={multi} watch={watching} \
             qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 \
             tot-mem={held} events=r cmd={command} user={user} redir=-1 resp={resp} lib-name={library} lib-ver={library_version} \
             tot-net-in={received} tot-net-out={sent} tot-cmds={calls}{protocol}"
        )
    }

    pub(crate) fn address(&self) -> String {
        shown(self.connection.peer)
    }

    pub(crate) fn peer_ip(&self) -> Option<IpAddr> {
        self.connection.peer.map(|peer| peer.ip())
    }

    pub(crate) fn origin(&self) -> Origin {
        Origin { protocol: "redis", address: self.connection.peer }
    }

    pub(crate) fn local_address(&self) -> String {
        shown(self.connection.local)
    }
}

fn shown(address: Option<SocketAddr>) -> String {
    address.map_or_else(|| "?:0".to_owned(), |address| address.to_string())
}

/// A connection in the list. Dropping this removes it.
pub(crate) struct Connected {
    clients: Arc<Clients>,
    pub(crate) client: Arc<Client>,
    _registered: Registered,
}

impl Drop for Connected {
    fn drop(&mut self) {
        self.clients.hold(&self.client, 0);
        self.clients.here().remove(&self.client.id);
    }
}

/// A wait in a blocking command. Dropping this ends it.
pub(crate) struct Blocked<'c> {
    clients: &'c Clients,
    client: &'c Client,
}

impl<'c> Blocked<'c> {
    pub(crate) fn new(clients: &'c Clients, client: &'c Client) -> Self {
        client.with_info(|info| (info.blocked, info.unblock) = (true, None));
        clients.blocked.fetch_add(1, Ordering::Release);
        Self { clients, client }
    }

    /// How CLIENT UNBLOCK has ended the wait, if it has.
    pub(crate) fn ended(&self) -> Option<Unblock> {
        self.client.with_info(|info| info.unblock)
    }
}

impl Drop for Blocked<'_> {
    fn drop(&mut self) {
        self.client.with_info(|info| (info.blocked, info.unblock) = (false, None));
        self.clients.blocked.fetch_sub(1, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn who_waits_can_be_woken_once_and_who_leaves_is_forgotten() {
        let clients: Arc<Clients> = Arc::default();
        let one = clients.connect(Protocol::Redis, None, None, 2).expect("room");
        let two = clients.connect(Protocol::Redis, None, None, 2).expect("room");
        assert!(clients.connect(Protocol::Redis, None, None, 2).is_none());
        assert!(!one.client.unblock(Unblock::Error), "it does not wait");
        let wait = Blocked::new(&clients, &one.client);
        assert_eq!(clients.blocked(), 1);
        assert!(one.client.line().contains(" flags=b "));
        assert!(one.client.unblock(Unblock::Error) && !one.client.unblock(Unblock::Timeout));
        assert_eq!(wait.ended(), Some(Unblock::Error));
        drop(wait);
        assert_eq!(clients.blocked(), 0);
        assert_eq!(Blocked::new(&clients, &one.client).ended(), None, "the next wait is another");
        drop(two);
        assert_eq!(clients.all().iter().map(|client| client.id).collect::<Vec<_>>(), [1]);
        assert_eq!((clients.count(), clients.ever()), (1, 2));
    }

    #[test]
    fn a_line_for_other_nodes_has_no_real_id_or_address() {
        let clients = Arc::new(Clients::of(4_097, 0));
        let connected =
            clients.connect(Protocol::Redis, "10.0.0.1:5".parse().ok(), "10.0.0.2:6".parse().ok(), 1).expect("room");
        assert_eq!(clients.list_for_other_nodes(4_097), "");
        connected.client.with_info(|info| info.name = "w".into());
        let id = (1_u64 << 52) + (1 << 40) + 1;
        let start = format!("id={id} addr=node4097/10.0.0.1:5 laddr=node4097/10.0.0.2:6 fd=-1 name=w ");
        assert!(clients.list_for_other_nodes(4_097).starts_with(&start));
    }

    #[test]
    fn who_holds_most_is_closed_when_all_hold_too_much() {
        let clients = Arc::new(Clients::of(0, 100));
        let connected: Vec<_> = (0..4).filter_map(|_| clients.connect(Protocol::Redis, None, None, 4)).collect();
        let there = || clients.all().iter().map(|client| client.id).collect::<Vec<_>>();
        let [one, two, three, four] = [0, 1, 2, 3].map(|at: usize| &*connected[at].client);
        one.with_info(|info| info.no_evict = true);
        clients.hold(one, 60);
        clients.hold(two, 25);
        clients.hold(three, 15);
        assert_eq!((there(), clients.held()), (vec![1, 2, 3, 4], 100));
        clients.hold(four, 1);
        assert_eq!(there(), [1, 3, 4], "the largest of those that may be");
        // It is not gone yet: what it holds is not counted twice.
        clients.hold(four, 20);
        assert_eq!(there(), [1, 3, 4]);
        clients.hold(four, 90);
        assert_eq!(there(), [1, 3]);
        clients.hold(one, 101);
        assert_eq!(there(), Vec::<u64>::new(), "who must not be, if the others are not enough");
        assert!(one.line().contains(" tot-mem=101 "));
        drop(connected);
        assert_eq!(clients.held(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_small_connection_outlasts_a_large_one_that_reads() {
        let clients = Arc::new(Clients::of(1, LARGE_REPLY_BYTES));
        let [small, large] = [(); 2].map(|()| clients.connect(Protocol::Redis, None, None, 2).expect("room"));
        clients.hold(&small.client, 1_000);
        large.client.note_sent(1);
        clients.hold(&large.client, LARGE_REPLY_BYTES);
        assert_eq!(clients.all().iter().map(|client| client.id).collect::<Vec<_>>(), [small.client.id]);
    }
}
