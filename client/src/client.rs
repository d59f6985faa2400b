//! The client and its options.

use std::fmt;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use millstream_proto::v1 as pb;
use tokio::time::Instant;

use crate::call::known_cluster::KnownCluster;
use crate::call::message::Request;
use crate::call::retry;
use crate::call::session::Lane;
use crate::consumer::results::Results;
use crate::login;
use crate::producer::Producers;
use crate::transport::clear_text;
use crate::transport::endpoints::Endpoints;
use crate::transport::pool::Pool;
use crate::types::Response;
use crate::{Connector, Error, Freshness, Rpc, TcpConnector};

/// Sessions that one call may lose before the error is returned. Without a limit, a store that forgets sessions at once
/// would cause endless retries.
const SESSIONS_LOST_MAX: u32 = 3;

/// Response metadata in which a node that cannot serve names the members, separated by commas.
const MEMBERS_METADATA: &str = "millstream-members";

/// A source of random numbers, for the delays between attempts.
pub type Random = Arc<dyn Fn() -> u64 + Send + Sync>;

/// How to connect to a cluster. Start from [`ClientOptions::new`] or the default.
#[derive(Clone)]
pub struct ClientOptions {
    /// Nodes as `host:port`. One that serves is sufficient to find the leader; see also [`Client::with_discovery`]. Default:
    /// `127.0.0.1:7420`. For a cluster with users and TLS: `https://user:password@host:port`.
    pub endpoints: Vec<String>,
    /// Time limit of a call with all its retries, in addition to the time that it waits for entries. It should exceed
    /// the duration of an election. Default: 10 seconds, plus the time that a large message needs on a slow link. Any
    /// other limit is kept exactly.
    pub deadline: Duration,
    /// Time limit for a connection, after which another node is tried. Default: 1 second.
    pub connect_timeout: Duration,
    /// Whether calls that change data carry a number in a session, so that they can be retried safely. A session costs
    /// one command when it is opened. Default: true.
    pub sessions: bool,
    /// Makes connections. Default: TCP. `TlsConnector`, with the feature `tls`, encrypts them.
    pub connector: Arc<dyn Connector>,
    /// Randomizes the delays between attempts. Default: random keys of the standard library's hash maps.
    pub random: Random,
}

impl ClientOptions {
    /// The defaults with these endpoints.
    pub fn new(endpoints: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { endpoints: endpoints.into_iter().map(Into::into).collect(), ..Self::default() }
    }
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            endpoints: vec!["127.0.0.1:7420".to_owned()],
            deadline: retry::DEADLINE_DEFAULT,
            connect_timeout: Duration::from_secs(1),
            sessions: true,
            connector: Arc::new(TcpConnector),
            // Every `RandomState` has other keys.
            random: Arc::new(|| RandomState::new().build_hasher().finish()),
        }
    }
}

impl fmt::Debug for ClientOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { endpoints, deadline, connect_timeout, sessions, connector: _, random: _ } = self;
        f.debug_struct("ClientOptions")
            .field("endpoints", &endpoints.iter().map(|endpoint| login::without_password(endpoint)).collect::<Vec<_>>())
            .field("deadline", deadline)
            .field("connect_timeout", connect_timeout)
            .field("sessions", sessions)
            .finish_non_exhaustive()
    }
}

/// A handle to a cluster. Clones share connections, sessions and the known leader.
///
/// A client stays with the first cluster that answers it, and follows only those that are restored or promoted from it. Nodes of other
/// clusters count as [unavailable](Error::Unavailable).
#[derive(Clone)]
pub struct Client {
    pub(crate) shared: Arc<Shared>,
    pub(crate) deadline: Duration,
    pub(crate) freshness: Freshness,
    pub(crate) request_key: Option<String>,
    pub(crate) on_full_stream: Option<ErrorCallback>,
    pub(crate) discovers: bool,
    pub(crate) fails_if_held: bool,
    #[cfg(feature = "opentelemetry")]
    pub(crate) has_tracing: bool,
}

type ErrorCallback = Arc<dyn Fn(&Error) + Send + Sync>;

pub(crate) struct Shared {
    pub(crate) endpoints: Endpoints,
    pub(crate) cluster: KnownCluster,
    pub(crate) pool: Pool,
    pub(crate) sessions: bool,
    /// For calls that do not wait.
    pub(crate) quick: Lane,
    /// For calls that wait for entries. They would keep the window of the other session from advancing.
    pub(crate) waiting: Lane,
    pub(crate) random: Random,
    pub(crate) producers: Producers,
    pub(crate) results: Results,
    /// A write of a handle [that fails if held](Client::failing_if_held) has succeeded.
    pub(crate) has_written: AtomicBool,
}

impl Client {
    /// Checks the options. Connections and sessions are opened by the calls that need them.
    pub fn connect(options: ClientOptions) -> Result<Self, Error> {
        let ClientOptions { endpoints, deadline, connect_timeout, sessions, connector, random } = options;
        let parsed = Endpoints::new(&endpoints, connector.is_encrypted())?;
        let connector = clear_text::guard(&endpoints, &parsed, connector)?;
        let shared = Shared {
            endpoints: parsed,
            cluster: KnownCluster::new(),
            pool: Pool::new(connector, connect_timeout),
            sessions,
            quick: Lane::default(),
            waiting: Lane::default(),
            random,
            producers: Producers::default(),
            results: Results::default(),
            has_written: AtomicBool::new(false),
        };
        Ok(Self {
            shared: Arc::new(shared),
            deadline,
            freshness: Freshness::default(),
            request_key: None,
            on_full_stream: None,
            discovers: false,
            fails_if_held: false,
            #[cfg(feature = "opentelemetry")]
            has_tracing: false,
        })
    }

    /// Returns a handle of this client with another [`ClientOptions::deadline`].
    pub fn with_deadline(&self, deadline: Duration) -> Self {
        Self { deadline, ..self.clone() }
    }

    /// Returns a handle of this client whose reads have another freshness.
    pub fn with_freshness(&self, freshness: Freshness) -> Self {
        Self { freshness, ..self.clone() }
    }

    /// Returns a handle of this client for one write, which is applied once even if another process repeats it within 5 minutes:
    /// `client.with_request_key("order-17").append(order)`. A repeated write returns the first result.
    ///
    /// The key has 1 to 1,024 bytes. Another write of the same user with this key fails with IDEMPOTENCY_CONFLICT. A
    /// [`Producer`](crate::Producer) and a [`Consumer`](crate::Consumer) ignore the key.
    pub fn with_request_key(&self, key: impl Into<String>) -> Self {
        Self { request_key: Some(key.into()), ..self.clone() }
    }

    /// Returns a handle of this client that calls `callback` with the [`Error::StreamFull`] before each pause in which a call or a
    /// [`Producer`](crate::Producer) waits for room. The callback must not block.
    pub fn with_full_stream_callback(&self, callback: impl Fn(&Error) + Send + Sync + 'static) -> Self {
        Self { on_full_stream: Some(Arc::new(callback)), ..self.clone() }
    }

    /// Returns a handle of this client that also tries the other members, if a node that cannot serve names them. Like the leader,
    /// they are reached through the [connector](ClientOptions::connector), and get the credentials.
    pub fn with_discovery(&self) -> Self {
        Self { discovers: true, ..self.clone() }
    }

    /// Returns a handle of this client for interactive programs. If all endpoints are held in a way that only an operator ends, as
    /// those of a standby are, a call fails at once with [`Error::Refused`] and NOT_READY. After the first successful write, calls
    /// wait until their deadline as usual, because a load balancer may be about to move the client.
    pub fn failing_if_held(&self) -> Self {
        Self { fails_if_held: true, ..self.clone() }
    }

    /// Learns the members that the metadata of a response name.
    pub(crate) fn discover(&self, metadata: &http::HeaderMap) {
        if self.discovers
            && let Some(members) = metadata.get(MEMBERS_METADATA).and_then(|members| members.to_str().ok())
        {
            self.shared.endpoints.discover(members);
        }
    }

    /// The endpoints from the options, as `host:port`.
    pub fn endpoints(&self) -> impl Iterator<Item = &str> {
        self.shared.endpoints.list().iter().map(|address| &**address)
    }

    /// The address of the leader, if it is known.
    pub fn leader(&self) -> Option<String> {
        self.shared.endpoints.leader().map(|address| address.to_string())
    }

    /// Sends `request` and returns the response, with as many retries as the deadline allows. The client sets the
    /// request identity and the read options; it replaces those in `request`, unless sessions are disabled or
    /// the identity has a key.
    pub async fn call<R: Rpc>(&self, request: R) -> Result<R::Response, Error> {
        R::response(self.call_any(request.boxed()).await?)
    }

    /// [`Client::call`] for any request. Returns the encoded response. The future is boxed because the compiler would
    /// otherwise compile its code again in each program.
    pub(crate) fn call_any(&self, request: Box<dyn Request>) -> BoxFuture<'_, Result<Bytes, Error>> {
        self.call_until(request, Instant::now() + self.deadline)
    }

    /// The same with another deadline. The time that the request waits for entries is added to it.
    pub(crate) fn call_until(
        &self,
        mut request: Box<dyn Request>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(async move {
            let wait = retry::wait(&mut *request);
            let deadline = deadline + wait.unwrap_or_default();
            if let Some(options) = request.options() {
                *options = Some(self.freshness.into());
            }
            if let (Some(key), Some(identity)) = (&self.request_key, request.identity()) {
                *identity = Some(pb::RequestIdentity { key: key.clone(), ..Default::default() });
            }
            let has_key = self.request_key.is_some()
                || matches!(request.identity(), Some(Some(identity)) if !identity.key.is_empty());
            let lane = if wait.is_some() { &self.shared.waiting } else { &self.shared.quick };
            let lane = (!has_key && request.mutates() && self.shared.sessions).then_some(lane);
            match self.call_in(lane, &mut *request, deadline).await {
                // Boxed, because the future of every call would otherwise be larger.
                Err(full @ Error::StreamFull { .. }) => {
                    Box::pin(self.wait_for_room(full, lane, &mut *request, deadline)).await
                }
                outcome => outcome,
            }
        })
    }

    /// Sends a call in the session of `lane`, or as it is.
    pub(crate) async fn call_in(
        &self,
        lane: Option<&Lane>,
        request: &mut dyn Request,
        deadline: Instant,
    ) -> Result<Bytes, Error> {
        match lane {
            Some(lane) => self.call_in_session(lane, request, deadline).await,
            None => self.exchange(request, deadline).await,
        }
    }

    /// Sends a call that changes data with a number in the session of `lane`.
    pub(crate) async fn call_in_session(
        &self,
        lane: &Lane,
        request: &mut dyn Request,
        deadline: Instant,
    ) -> Result<Bytes, Error> {
        let mut sessions_lost = 0;
        loop {
            let ticket = self.begin(lane, deadline).await?;
            if let Some(identity) = request.identity() {
                *identity = Some(ticket.identity());
            }
            match self.exchange(request, deadline).await {
                // No attempt has been applied, or the outcome would be unknown.
                Err(Error::Refused { reason: pb::ErrorReason::SessionNotFound, .. })
                    if sessions_lost < SESSIONS_LOST_MAX =>
                {
                    sessions_lost += 1;
                    lane.forget(ticket.session());
                }
                outcome => return outcome,
            }
        }
    }

    /// [`Client::call`] with a converted response.
    pub(crate) async fn send<R: Rpc>(&self, request: R) -> Result<<R::Response as Response>::Value, Error>
    where
        R::Response: Response,
    {
        Ok(self.call(request).await?.value())
    }

    /// Stores what the [producers](crate::Producer) of this client and its clones have queued. Then it closes the sessions, which
    /// otherwise use memory of the cluster until they expire. Later calls open new sessions; concurrent calls may fail.
    ///
    /// # Errors
    ///
    /// The first error of a producer's entry that no flush has reported, or [`Error::OutcomeUnknown`] if entries still wait after the
    /// [deadline](ClientOptions::deadline).
    pub async fn close(&self) -> Result<(), Error> {
        let stored = self.shared.producers.flush(Instant::now() + self.deadline).await;
        stored.and(self.close_sessions().await)
    }

    async fn close_sessions(&self) -> Result<(), Error> {
        let deadline = Instant::now() + self.deadline;
        for lane in [&self.shared.quick, &self.shared.waiting] {
            for session_id in lane.take() {
                self.close_session(session_id, deadline).await?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("endpoints", &self.shared.endpoints.list()).finish_non_exhaustive()
    }
}
