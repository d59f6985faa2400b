//! The connections of gRPC and Redis clients: who has them, and which ones must go.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::usage::{Traffic, Usage};
use super::users::{Caller, Users};

/// A connection that has had a call more recently does not count as idle.
const IDLE_MIN: Duration = Duration::from_secs(1);
/// A search visits all connections, so it closes up to one in this many at once.
const CLOSED_SHARE: usize = 64;
/// The time until the next search, if one has found fewer.
const SEARCH_PAUSE: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Grpc,
    Redis,
    Sentinel,
}

/// All connections of clients to a node.
#[derive(Debug, Default)]
pub struct Connections {
    open: Mutex<BTreeMap<u64, Arc<ClientConnection>>>,
    last_number: AtomicU64,
    /// The connections that were told to close, and are still open.
    closing: Arc<AtomicUsize>,
    /// The newest connection has taken one of the last files.
    lacks_files: AtomicBool,
    next_search: Mutex<Option<Instant>>,
}

/// One connection. Its server closes it when [`ClientConnection::must_close`] says so.
#[derive(Debug)]
pub struct ClientConnection {
    /// From 1, in the order of arrival.
    pub number: u64,
    pub protocol: Protocol,
    pub peer: Option<SocketAddr>,
    pub local: Option<SocketAddr>,
    pub since: Instant,
    pub traffic: Traffic,
    /// The task that serves it.
    pub task: AtomicWaker,
    is_for_administrators: AtomicBool,
    activity: Mutex<Activity>,
    must_close: AtomicBool,
    is_killed: AtomicBool,
    closing: Arc<AtomicUsize>,
}

#[derive(Debug)]
struct Activity {
    /// The user for whom the connection counts.
    caller: Option<Caller>,
    /// Calls, subscriptions or transactions that are in progress.
    in_progress: usize,
    last_used: Instant,
    has_ended: bool,
}

/// A connection in the list. Dropping this removes it.
pub struct Registered {
    all: Arc<Connections>,
    pub connection: Arc<ClientConnection>,
}

/// Why a user gets no further connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoRoom {
    UserLimit { user: String, max: u64 },
    Files,
}

impl fmt::Display for NoRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("max number of clients reached: ")?;
        match self {
            Self::UserLimit { user, max } => write!(f, "the user {user} has max-connections={max}; close unused ones"),
            Self::Files => f.write_str("the node keeps its last open files for administrators"),
        }
    }
}

impl Connections {
    /// Adds a connection from `peer` to `local`.
    pub fn open(
        self: &Arc<Self>,
        protocol: Protocol,
        peer: Option<SocketAddr>,
        local: Option<SocketAddr>,
    ) -> Registered {
        let since = Instant::now();
        let connection = Arc::new(ClientConnection {
            number: self.last_number.fetch_add(1, Ordering::Relaxed) + 1,
            protocol,
            peer,
            local,
            since,
            traffic: Traffic::default(),
            task: AtomicWaker::new(),
            is_for_administrators: self.lacks_files.load(Ordering::Relaxed).into(),
            activity: Mutex::new(Activity { caller: None, in_progress: 0, last_used: since, has_ended: false }),
            must_close: AtomicBool::new(false),
            is_killed: AtomicBool::new(false),
            closing: self.closing.clone(),
        });
        self.open.lock().insert(connection.number, connection.clone());
        Registered { all: self.clone(), connection }
    }

    /// Those of gRPC clients, by age.
    pub fn of_grpc(&self) -> Vec<Arc<ClientConnection>> {
        self.open.lock().values().filter(|it| it.protocol == Protocol::Grpc && !it.is_killed()).cloned().collect()
    }

    /// Closes the gRPC connections whose last user was deleted or disabled.
    pub fn close_revoked(&self, users: &Users) {
        for connection in self.of_grpc() {
            if connection.caller().is_some_and(|caller| caller.is_revoked(users)) {
                connection.close();
            }
        }
    }

    /// Must be called before a connection takes one of `free` files. If only `reserved` ones are left, it closes idle connections, and
    /// returns their number. If that makes no room, only an administrator can use the new connection.
    pub fn make_room(&self, free: usize, reserved: usize) -> usize {
        let lacks_files = free + self.closing.load(Ordering::Relaxed) <= reserved;
        let closed = if lacks_files { self.close_idle(None) } else { 0 };
        self.lacks_files.store(lacks_files && closed == 0, Ordering::Relaxed);
        closed
    }

    /// The same for the limit of one protocol, which has `free` places after this new connection.
    pub fn make_room_beside(&self, new: &ClientConnection, free: usize, reserved: usize) {
        if free + self.closing.load(Ordering::Relaxed) < reserved && self.close_idle(Some(new.protocol)) == 0 {
            new.is_for_administrators.store(true, Ordering::Relaxed);
        }
    }

    /// Closes the longest idle connections of the users that have the most. A user with few connections is not the cause, and keeps them.
    fn close_idle(&self, protocol: Option<Protocol>) -> usize {
        let now = Instant::now();
        let mut next_search = self.next_search.lock();
        if next_search.is_some_and(|at| now < at) {
            return 0;
        }
        let open = self.open.lock();
        let (mut idle, mut most, mut without_user) = (Vec::new(), 0, 0);
        for connection in open.values().filter(|it| !it.must_close() && protocol.is_none_or(|only| it.protocol == only))
        {
            let activity = connection.activity.lock();
            let of_user = activity.caller.as_ref().map(|it| it.account.usage.connections.load(Ordering::Relaxed));
            without_user += u64::from(of_user.is_none());
            most = most.max(of_user.unwrap_or(without_user));
            if activity.in_progress == 0 && activity.last_used + IDLE_MIN <= now {
                idle.push((of_user, activity.last_used, connection));
            }
        }
        idle.retain(|(of_user, ..)| of_user.is_none_or(|count| most <= 2 * count));
        idle.sort_by_key(|(of_user, last_used, _)| (Reverse(of_user.unwrap_or(without_user)), *last_used));
        let wanted = open.len().div_ceil(CLOSED_SHARE);
        idle.truncate(wanted);
        if idle.len() < wanted {
            *next_search = Some(now + SEARCH_PAUSE);
        }
        if let Some((_, _, first)) = idle.first() {
            let user = first.caller().map(|caller| caller.name().to_owned()).unwrap_or_default();
            let peer = first.peer.map(|peer| peer.to_string()).unwrap_or_default();
            tracing::warn!(
                closed = idle.len(),
                user,
                peer,
                "open files are running short, so idle connections were closed"
            );
        }
        idle.iter().for_each(|(_, _, connection)| connection.kill());
        idle.len()
    }
}

impl Activity {
    fn replace_caller(&mut self, caller: Option<Caller>) {
        if let Some(previous) = std::mem::replace(&mut self.caller, caller) {
            previous.account.usage.connections.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl ClientConnection {
    /// Counts the connection for this user instead of its previous one. After an error, the server must close it.
    pub fn log_in(self: &Arc<Self>, caller: &Caller) -> Result<Meter, NoRoom> {
        let usage = &caller.account.usage;
        let mut activity = self.activity.lock();
        let is_same = activity.caller.as_ref().is_some_and(|known| Arc::ptr_eq(&known.account.usage, usage));
        if !is_same && !activity.has_ended {
            let max = caller.account.limits().max_connections.unwrap_or(u64::MAX);
            let one_more = |count| (count < max).then_some(count + 1);
            if self.is_for_administrators.load(Ordering::Relaxed) && !caller.account.is_administrator() {
                return Err(NoRoom::Files);
            }
            if usage.connections.try_update(Ordering::Relaxed, Ordering::Relaxed, one_more).is_err() {
                usage.traffic.calls.fetch_add(1, Ordering::Relaxed);
                usage.errors.fetch_add(1, Ordering::Relaxed);
                return Err(NoRoom::UserLimit { user: caller.name().to_owned(), max });
            }
            // The record of a password must end with the login, and a further login of the same user does not get here.
            activity.replace_caller(Some(Caller { redis_login: None, ..caller.clone() }));
        }
        Ok(Meter { connection: self.clone(), usage: usage.clone() })
    }

    pub fn log_out(&self) {
        self.activity.lock().replace_caller(None);
    }

    /// Its last user.
    pub fn caller(&self) -> Option<Caller> {
        self.activity.lock().caller.clone()
    }

    /// The connection is not idle until [`ClientConnection::end_work`] is called as often.
    #[inline]
    pub fn begin_work(&self) {
        self.activity.lock().in_progress += 1;
    }

    #[inline]
    pub fn end_work(&self, at: Instant) {
        let mut activity = self.activity.lock();
        activity.in_progress -= 1;
        activity.last_used = at;
    }

    /// `None` while it has work in progress.
    pub fn idle_since(&self) -> Option<Instant> {
        let activity = self.activity.lock();
        (activity.in_progress == 0).then_some(activity.last_used)
    }

    /// Closes it. gRPC calls that are in progress may end first, because they can be those of other users.
    pub fn close(&self) {
        let activity = self.activity.lock();
        if !activity.has_ended && !self.must_close.swap(true, Ordering::AcqRel) {
            self.closing.fetch_add(1, Ordering::Relaxed);
        }
        drop(activity);
        self.task.wake();
    }

    /// Closes it at once.
    pub fn kill(&self) {
        self.is_killed.store(true, Ordering::Release);
        self.close();
    }

    pub fn must_close(&self) -> bool {
        self.must_close.load(Ordering::Acquire)
    }

    #[inline]
    pub fn is_killed(&self) -> bool {
        self.is_killed.load(Ordering::Acquire)
    }
}

impl Drop for Registered {
    fn drop(&mut self) {
        self.all.open.lock().remove(&self.connection.number);
        let mut activity = self.connection.activity.lock();
        activity.has_ended = true;
        activity.replace_caller(None);
        if self.connection.must_close() {
            self.all.closing.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Counts for a connection and for its user.
#[derive(Debug, Clone)]
pub struct Meter {
    pub connection: Arc<ClientConnection>,
    usage: Arc<Usage>,
}

impl Meter {
    pub fn usage(&self) -> &Usage {
        &self.usage
    }

    #[inline]
    pub fn count_call(&self) {
        self.connection.traffic.calls.fetch_add(1, Ordering::Relaxed);
        self.usage.traffic.calls.fetch_add(1, Ordering::Relaxed);
    }

    pub fn count_error(&self) {
        self.usage.errors.fetch_add(1, Ordering::Relaxed);
    }

    #[inline]
    pub fn count_received(&self, bytes: usize) {
        self.connection.traffic.received_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.usage.traffic.received_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    #[inline]
    pub fn count_sent(&self, bytes: usize) {
        self.connection.traffic.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.usage.traffic.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use millstream_streams::UserRecord;

    use super::*;

    fn caller(rule: &str) -> Caller {
        let user = Users::new(0, [].into_iter()).changed("u", &["on", "nopass", rule]).unwrap();
        Users::new(1, [UserRecord { user, created_at: 1 }].into_iter()).authenticate("u", b"").unwrap()
    }

    fn connect(all: &Arc<Connections>, caller: &Caller) -> Result<Registered, NoRoom> {
        let registered = all.open(Protocol::Grpc, None, None);
        registered.connection.log_in(caller).map(|_| registered)
    }

    #[tokio::test]
    async fn a_connection_counts_once_and_only_for_its_last_user() {
        let (all, limited, other) = (Arc::default(), caller("max-connections=1"), caller(""));
        let first = connect(&all, &limited).unwrap();
        assert!(first.connection.log_in(&limited).is_ok());
        assert_eq!(connect(&all, &limited).err(), Some(NoRoom::UserLimit { user: "u".into(), max: 1 }));
        first.connection.log_in(&other).unwrap();
        let ended = connect(&all, &limited).unwrap().connection.clone();
        // The login of a call can outlast its connection.
        ended.log_in(&limited).unwrap();
        ended.kill();
        assert_eq!([limited, other].map(|it| it.account.usage.connections.load(Ordering::Relaxed)), [0, 1]);
        assert_eq!(all.closing.load(Ordering::Relaxed), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn the_idle_connections_of_the_largest_user_go_first_and_the_last_files_are_for_administrators() {
        let (all, small, large) = (Arc::<Connections>::default(), caller(""), caller(""));
        let oldest = connect(&all, &small).unwrap();
        let mut leaked: Vec<_> = (0..5).map(|_| connect(&all, &large).unwrap()).collect();
        leaked[..4].iter().for_each(|it| it.connection.begin_work());
        tokio::time::sleep(IDLE_MIN).await;
        assert_eq!([all.make_room(3, 2), all.make_room(2, 2), all.make_room(2, 2)], [0, 1, 0]);
        assert!(connect(&all, &small).is_ok());
        assert!(leaked.pop().unwrap().connection.is_killed());
        assert_eq!(all.make_room(2, 2), 0);
        assert!(!oldest.connection.must_close());
        assert_eq!(connect(&all, &large).err(), Some(NoRoom::Files));
        assert!(connect(&all, &caller("+@all")).is_ok());
    }
}
