//! The port that is only a Sentinel, as Redis's port 26379 is.
//!
//! It has its own small executor, so no request can reach the data. Its subscribers have their own channels, on which the node
//! publishes only the events of Sentinel. Every user may execute all its commands, and with `--sentinel-without-auth` so may a client
//! that has not logged in.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use millstream_node_access::{Caller, Protocol, RefusedIn};
use millstream_node_service::CONNECTION_AGE_MIN;
use millstream_node_watch::Subscriber;
use millstream_node_world::BoxedIo;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed};
use millstream_streams::redis::local::{self, ClientCommand, Local};
use millstream_streams::redis::{CommandSpec, Execution, Flag, Resp, Version, dispatch, encode, pubsub};
use millstream_streams::{Blob, DEFAULT_DB, DEFAULT_USER, SubscriptionKind};
use tokio::sync::watch;

use super::connection::{CLOSE_TIME_MAX, REFUSAL_TIME_MAX, close, to_push, unauthenticated_bounds};
use super::errors;
use super::local::{Hello, client_name, sentinel};
use super::protocol::request::ProtocolError;
use super::protocol::wire::Wire;
use super::server::Server;
use super::server::clients::Client;

/// The subscriptions of one connection. Sentinel has about as many events.
const SUBSCRIPTIONS_MAX: usize = 64;

struct Connection {
    server: Arc<Server>,
    client: Arc<Client>,
    wire: Wire,
    version: Version,
    /// `None` until the client logs in.
    caller: Option<Caller>,
    name: String,
    subscriber: Subscriber,
    closing: bool,
}

/// Serves a connection until it ends, or until `stop` is set.
pub(super) async fn serve(server: Arc<Server>, io: BoxedIo, mut stop: watch::Receiver<bool>) {
    // Every client asks the next Sentinel if a connection fails, but some do not after an error.
    if !server.discovery.may_know_primary() {
        return;
    }
    let options = &server.options;
    let connected = server.sentinel_clients.connect(Protocol::Sentinel, io.peer(), io.local(), options.connections_max);
    let mut wire = Wire::new(io, unauthenticated_bounds(options), options.write_time_max, Arc::default());
    let Some(connected) = connected else {
        wire.put(&Resp::Error("ERR max number of clients reached".into()), Version::Two);
        if wire.finish().await.is_ok() {
            close(wire, REFUSAL_TIME_MAX, &mut stop).await;
        }
        return;
    };
    let mut connection = Connection {
        subscriber: server.discovery.events.subscriber(connected.client.id),
        client: connected.client.clone(),
        server,
        wire,
        version: Version::Two,
        caller: None,
        name: String::new(),
        closing: false,
    };
    let ended = tokio::select! {
        biased;
        _ = stop.wait_for(|stop| *stop) => return,
        // Its connections always count as idle, because a client simply asks again.
        () = poll_fn(|cx| if connected.client.is_killed(cx) { Poll::Ready(()) } else { Poll::Pending }) => return,
        ended = connection.run() => ended,
    };
    match ended {
        Ok(()) => close(connection.wire, CLOSE_TIME_MAX, &mut stop).await,
        Err(error) => tracing::debug!(%error, "the connection of a client of Sentinel failed"),
    }
}

/// Resolves when the client should ask another Sentinel.
async fn dismissed(server: &Server, client: &Client) {
    tokio::time::sleep_until(client.connection.since + CONNECTION_AGE_MIN).await;
    server.service.node().obstructed().await;
}

impl Connection {
    /// The next request is read only when all replies are sent, so a client that does not read them takes no memory.
    async fn run(&mut self) -> io::Result<()> {
        let mailbox = self.subscriber.mailbox.clone();
        let bounds = unauthenticated_bounds(&self.server.options);
        loop {
            self.deliver_events();
            while self.wire.has_unsent() {
                self.wire.exchange(false).await?;
            }
            if self.closing {
                return self.wire.finish().await;
            }
            match self.wire.next(bounds) {
                Ok(Some(request)) => {
                    tokio::task::consume_budget().await;
                    let replies = self.execute(&request).await.unwrap_or_else(|error| vec![error.into()]);
                    replies.iter().for_each(|reply| self.wire.put(reply, self.version));
                }
                Ok(None) => tokio::select! {
                    biased;
                    () = mailbox.changed() => {}
                    has_input = self.wire.exchange(true) => self.closing = !has_input?,
                    () = dismissed(&self.server, &self.client) => self.closing = true,
                },
                Err(error @ ProtocolError::Http) => return Err(io::Error::new(io::ErrorKind::InvalidData, error)),
                Err(error) => {
                    self.wire.put(&Resp::Error(format!("ERR Protocol error: {error}")), self.version);
                    self.closing = true;
                }
            }
        }
    }

    fn deliver_events(&mut self) {
        match self.subscriber.mailbox.take_before(u64::MAX) {
            Ok(events) if events.is_empty() || self.check_login().is_ok() => {
                events.iter().for_each(|event| self.wire.put(&to_push(event), self.version));
            }
            _ => self.closing = true,
        }
    }

    /// Fails if the client must log in, also because its user was deleted or disabled.
    fn check_login(&self) -> Parsed<()> {
        let service = &self.server.service;
        let caller = match &self.caller {
            _ if self.server.options.sentinel_without_auth => return Ok(()),
            Some(caller) => caller.current(&service.node().users()),
            None => service.accounts().anonymous(),
        };
        caller.map(drop).map_err(|why| ErrorReply::new(errors::denied(&why)))
    }

    /// Returns the replies to a request. A subscription has one for each name.
    async fn execute(&mut self, request: &[Bytes]) -> Parsed<Vec<Resp>> {
        let found = dispatch::find(request)?;
        let Execution::Node(command) = found.execution else { return Err(dispatch::unknown(request)) };
        if !found.has(Flag::NoAuth) {
            self.check_login()?;
        }
        let mut left = dispatch::arguments(found, request, DEFAULT_DB);
        let arguments = left.rest();
        Ok(vec![match command {
            Local::Subscribe(kind @ (SubscriptionKind::Channel | SubscriptionKind::Pattern)) => {
                return self.subscribe(found, kind, arguments);
            }
            Local::Unsubscribe(kind @ (SubscriptionKind::Channel | SubscriptionKind::Pattern)) => {
                return Ok(self.unsubscribe(found, kind, arguments));
            }
            Local::Ping if self.version == Version::Two && 0 < self.subscriptions() => {
                Resp::Array(vec![encode::text("pong"), Resp::Bulk(arguments.first().cloned().unwrap_or_default())])
            }
            Local::Ping => local::ping(arguments)?,
            Local::Auth => self.log_in(found, arguments).await?,
            Local::Hello => self.hello(found, &mut left).await?,
            Local::Quit => {
                self.closing = true;
                Resp::OK
            }
            Local::Client(ClientCommand::SetName) => {
                self.name = client_name(left.next()?)?;
                Resp::OK
            }
            Local::Client(ClientCommand::GetName) if self.name.is_empty() => Resp::Null,
            Local::Client(ClientCommand::GetName) => Resp::text(&*self.name),
            Local::Client(ClientCommand::Id) => encode::integer(self.client.id),
            Local::Client(ClientCommand::SetInfo) => Resp::OK,
            Local::Info => Resp::Verbatim(sentinel::info(&self.server, arguments)),
            Local::Role => Resp::Array(vec![
                encode::text("sentinel"),
                Resp::Array(vec![Resp::text(&*self.server.options.sentinel_name)]),
            ]),
            Local::Sentinel(subcommand) => {
                sentinel::answer(&self.server, sentinel::Port::Sentinel, subcommand, &left).await?
            }
            _ => return Err(dispatch::unknown(request)),
        }])
    }

    /// AUTH: `[user] password`.
    async fn log_in(&mut self, found: &CommandSpec, arguments: &[Bytes]) -> Parsed<Resp> {
        let (user, password) = match arguments {
            [password] => (DEFAULT_USER.into(), password),
            [user, password] => (String::from_utf8_lossy(user), password),
            _ => return Err(ErrorReply::syntax()),
        };
        let service = &self.server.service;
        let caller = service.accounts().log_in(self.client.peer_ip(), &user, password).await.map_err(|why| {
            service.access.log.add(&why, &user, found.command, RefusedIn::Request, self.client.line());
            ErrorReply::new(errors::denied(&why))
        })?;
        // Like other Redis connections, this one outlasts its password.
        self.caller = Some(Caller { password: None, ..caller });
        Ok(Resp::OK)
    }

    async fn hello(&mut self, found: &CommandSpec, left: &mut Arguments<'_>) -> Parsed<Resp> {
        let hello = Hello::parse(left)?;
        if let Some(login) = &hello.login {
            self.log_in(found, login).await?;
        }
        self.check_login().map_err(|_| Hello::not_authenticated())?;
        self.version = hello.version.unwrap_or(self.version);
        if let Some(name) = hello.name {
            self.name = name;
        }
        Ok(Hello::reply(self.version, self.client.id, "sentinel", None))
    }

    fn subscriptions(&self) -> usize {
        SubscriptionKind::ALL.into_iter().map(|kind| self.subscriber.names(kind).len()).sum()
    }

    fn confirmation(&self, found: &CommandSpec, name: Resp) -> Resp {
        Resp::Push(vec![encode::text(found.name), name, encode::integer(self.subscriptions() as u64)])
    }

    fn subscribe(&mut self, found: &CommandSpec, kind: SubscriptionKind, names: &[Bytes]) -> Parsed<Vec<Resp>> {
        let names = names.iter().map(|name| pubsub::channel(name)).collect::<Parsed<Vec<_>>>()?;
        let added = names.iter().filter(|name| !self.subscriber.names(kind).contains(*name)).count();
        if SUBSCRIPTIONS_MAX < self.subscriptions() + added {
            return Err(ErrorReply::err(format!(
                "a client of Sentinel may have {SUBSCRIPTIONS_MAX} subscriptions at most in Millstream"
            )));
        }
        let add = |name: &Blob| match self.subscriber.add(kind, name, 0) {
            Ok(_) => self.confirmation(found, Resp::Bulk(name.into())),
            Err(limit) => Resp::Error(format!("ERR {limit} in Millstream")),
        };
        Ok(names.iter().map(add).collect())
    }

    /// Without names, it ends all subscriptions of this kind.
    fn unsubscribe(&mut self, found: &CommandSpec, kind: SubscriptionKind, names: &[Bytes]) -> Vec<Resp> {
        let names: Vec<Blob> = match names {
            [] => self.subscriber.names(kind).iter().cloned().collect(),
            names => names.iter().map(Blob::from).collect(),
        };
        if names.is_empty() {
            return vec![self.confirmation(found, Resp::Null)];
        }
        let remove = |name: &Blob| {
            self.subscriber.remove(kind, name);
            self.confirmation(found, Resp::Bulk(name.into()))
        };
        names.iter().map(remove).collect()
    }
}
