//! One connection: requests are executed, and replies sent, in the order in which the requests arrive.
//!
//! Consecutive small writes of a pipeline go into one entry of the log and share its commit. All other requests are executed
//! one by one.

mod deadline;
mod parts;
mod transactions;
mod waiting;

use std::io;
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use millstream_streams::{Command, Entry, Growth, Guard, Query, RangeQuery, Reply as Done, State};
use tokio::sync::watch;
use tokio::time::Instant;

use self::deadline::Deadline;
use crate::access::{Caller, Denied};
use crate::config::RespOptions;
use crate::replica::{Freshness, Unavailable};
use crate::resp::commands::arguments::{ErrorReply, is_word};
use crate::resp::commands::call::{self, Call, Executed, Operation};
use crate::resp::commands::dispatch::{self, Found};
use crate::resp::commands::encode;
use crate::resp::commands::pages;
use crate::resp::protocol::reply::{Reply, Version, Written};
use crate::resp::protocol::request::{Bounds, ProtocolError};
use crate::resp::protocol::wire::Wire;
use crate::resp::server::Server;
use crate::resp::server::clients::{Client, Connected};
use crate::service::{self, Answered, Error};
use crate::world::BoxedIo;

/// Commands of one pipeline that may share an entry of the log.
const RUN_MAX: usize = 256;
/// Bytes of their requests.
const RUN_BYTES_MAX: usize = 1 << 20;
/// Memory of an argument beside its bytes.
pub(crate) const ARGUMENT_BYTES: usize = 32;
/// Arguments of their requests. Most may be ids, whose number in a batch is limited.
const RUN_ARGUMENTS_MAX: usize = 50_000;

/// Bytes of a request before the client has authenticated, if it must.
const UNAUTHENTICATED_BYTES_MAX: usize = 64 << 10;
const UNAUTHENTICATED_ARGUMENTS_MAX: usize = 1_000;

/// How long a client may take to read the last replies and to close a connection that the server ends.
const CLOSE_TIME_MAX: Duration = Duration::from_secs(10);
/// The same for a connection that was refused, and does not count.
const REFUSAL_TIME_MAX: Duration = Duration::from_secs(1);

/// Which replies are sent (CLIENT REPLY).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Replies {
    On,
    Off,
    /// All but the next.
    Skip,
}

/// A transaction that MULTI has begun.
#[derive(Debug, Default)]
pub(crate) struct Multi {
    pub(crate) queued: Vec<(Found, Vec<Bytes>)>,
    pub(crate) bytes: usize,
    /// The number of commands on streams among them.
    pub(crate) operations: usize,
    /// A command could not be queued, so EXEC will refuse the transaction.
    pub(crate) is_broken: bool,
}

pub(crate) struct Connection {
    pub(crate) server: Arc<Server>,
    pub(crate) client: Arc<Client>,
    _connected: Connected,
    pub(crate) wire: Wire,
    pub(crate) version: Version,
    pub(crate) replies: Replies,
    pub(crate) multi: Option<Multi>,
    /// The streams that WATCH names.
    pub(crate) watched: Vec<Guard>,
    /// The user; or why there is none yet.
    pub(crate) caller: Result<Caller, Denied>,
    /// The last change of the users that `caller` takes into account.
    pub(crate) users_at: u64,
    /// Log index of the last write of this connection, for WAIT.
    pub(crate) last_write: u64,
    pub(crate) deadline: Deadline,
    pub(crate) closing: bool,
    /// Approximate bytes held by the current requests and their replies.
    pub(crate) current_bytes: usize,
}

/// Requests of a pipeline that share an entry of the log.
#[derive(Default)]
struct Run {
    operations: Vec<Operation>,
    /// Replies that are ready, each with the number of operations before it.
    ready: Vec<(usize, Reply)>,
    commands: usize,
    bytes: usize,
    arguments: usize,
    /// How much the operations may enlarge the state.
    growth: Growth,
    /// The first request, for the slow log.
    first: Vec<Bytes>,
}

impl Run {
    /// Whether an operation may share the entry.
    fn has_room(&self, operation: &Operation, bytes: usize, arguments: usize) -> bool {
        let is_full = RUN_MAX < self.commands + operation.commands.len()
            || RUN_BYTES_MAX < self.bytes + bytes
            || RUN_ARGUMENTS_MAX < self.arguments + arguments;
        // On a full disk, a command that frees space must not be refused together with one that needs it.
        self.operations.is_empty() || !is_full && operation.growth() == self.growth
    }

    /// Adds an operation whose request has so many `bytes`.
    fn add(&mut self, operation: Operation, bytes: usize, request: Vec<Bytes>) {
        let arguments = request.len();
        if self.operations.is_empty() {
            self.first = request;
            // Most runs have one operation.
            self.operations.reserve_exact(1);
        }
        (self.commands, self.growth) = (self.commands + operation.commands.len(), operation.growth());
        (self.bytes, self.arguments) = (self.bytes + bytes, self.arguments + arguments);
        self.operations.push(operation);
    }
}

/// What remains to be done for a request.
enum Next {
    /// Nothing: it was added to the run.
    Wait,
    Reply(Reply),
    Execute(Request),
    /// The users that this node knows do not permit it, but they may be out of date.
    CheckAgain(Vec<Bytes>),
}

/// A parsed request.
struct Request {
    found: Found,
    arguments: Vec<Bytes>,
    /// Of all arguments.
    bytes: usize,
    call: Call,
}

/// Whether a request belongs into the slow log if it takes long: not if it waits for entries or followers, nor if it may
/// contain a password.
fn is_timed(found: Found, call: &Call) -> bool {
    match call {
        Call::Read { wait, .. } | Call::ReadGroup { wait, .. } => wait.is_none(),
        Call::Local => {
            !found.command.has("blocking")
                && found.command.group != "connection"
                && !["acl", "config"].contains(&found.command.name)
        }
        _ => true,
    }
}

/// Serves a connection until it ends.
pub(crate) async fn serve(server: Arc<Server>, io: BoxedIo, mut stop: watch::Receiver<bool>) {
    let options = &server.options;
    let connected = server.clients.connect(io.peer(), io.local(), options.connections_max);
    let mut wire = Wire::new(io, bounds(options, false), options.write_time_max);
    let Some(connected) = connected else {
        server.count(&server.refused_connections);
        wire.put(&Reply::Error("ERR max number of clients reached".into()), Version::Two);
        if wire.finish().await.is_ok() {
            close(wire, REFUSAL_TIME_MAX, &mut stop).await;
        }
        return;
    };
    let mut connection = Connection {
        client: connected.client.clone(),
        _connected: connected,
        wire,
        version: Version::Two,
        replies: Replies::On,
        multi: None,
        watched: Vec::new(),
        users_at: server.service.replica.users_changed_at(),
        caller: server.service.anonymous(),
        last_write: 0,
        deadline: Deadline::default(),
        closing: false,
        current_bytes: 0,
        server,
    };
    connection.publish_user();
    let _counted = connection.server.service.metrics.as_ref().map(|metrics| metrics.redis_clients.clone());
    let client = connection.client.clone();
    let ended = {
        let mut running = pin!(connection.run());
        let run = |cx: &mut Context<'_>| match client.is_killed(cx) {
            // At any time: a client that does not read its replies keeps them in memory.
            true => Poll::Ready(None),
            false => running.as_mut().poll(cx).map(Some),
        };
        std::future::poll_fn(run).await
    };
    match ended {
        None => {}
        Some(Ok(())) => {
            let Connection { wire, _connected: connected, .. } = connection;
            // It no longer counts as a client.
            drop(connected);
            close(wire, CLOSE_TIME_MAX, &mut stop).await;
        }
        Some(Err(error)) => tracing::debug!(client = client.id, %error, "the connection of a Redis client failed"),
    }
}

/// The limits of requests. Clients that have not authenticated share the memory of the others, and need less.
fn bounds(options: &RespOptions, may_do_something: bool) -> Bounds {
    let RespOptions { arguments_max, argument_bytes_max, .. } = *options;
    match may_do_something {
        true => Bounds { arguments_max, argument_bytes_max, request_bytes_max: argument_bytes_max },
        false => {
            let (arguments_max, bytes_max) =
                (UNAUTHENTICATED_ARGUMENTS_MAX.min(arguments_max), UNAUTHENTICATED_BYTES_MAX);
            Bounds { arguments_max, argument_bytes_max: bytes_max, request_bytes_max: bytes_max }
        }
    }
}

async fn close(wire: Wire, time: Duration, stop: &mut watch::Receiver<bool>) {
    tokio::select! {
        // The sender is gone only when the whole node is.
        _ = stop.wait_for(|stop| *stop) => {}
        () = wire.close(time) => {}
    }
}

impl Connection {
    async fn run(&mut self) -> io::Result<()> {
        loop {
            self.all_that_arrived().await?;
            if self.deadline.has_passed() && !self.closing {
                // The rest of a long pipeline may still be in the socket. This looks before the errors are sent, because a
                // request that answers them has a new deadline.
                if self.wire.read_some().await? {
                    continue;
                }
                if self.wire.is_between_requests() {
                    self.deadline = Deadline::default();
                }
            }
            self.wire.send_some().await?;
            self.weigh();
            if self.closing || !self.more().await? {
                return self.wire.finish().await;
            }
            self.weigh();
        }
    }

    /// Waits for more input; false: the client has closed the connection, or the server stops.
    async fn more(&mut self) -> io::Result<bool> {
        let clients = self.server.clients.clone();
        let mut exchange = pin!(self.wire.exchange(true));
        // [`Clients::stop`] wakes this task.
        std::future::poll_fn(|cx| match clients.is_stopping() {
            true => Poll::Ready(Ok(false)),
            false => exchange.as_mut().poll(cx),
        })
        .await
    }

    async fn all_that_arrived(&mut self) -> io::Result<()> {
        let mut run = Run::default();
        let mut again = None;
        while !self.closing {
            let next = match again.take() {
                None => self.wire.next(bounds(&self.server.options, self.caller.is_ok())).inspect(|request| {
                    if request.is_some() {
                        self.server.count(&self.server.commands);
                    }
                }),
                request => Ok(request),
            };
            match next {
                Ok(Some(request)) => match self.begin(request, &mut run) {
                    Next::Wait => {}
                    Next::CheckAgain(request) => {
                        Box::pin(self.before_second_check(&mut run)).await?;
                        again = Some(request);
                    }
                    Next::Reply(reply) => self.put(&mut run, reply).await?,
                    // Boxed, as the future of an idle connection would otherwise be as large as that of the largest command.
                    Next::Execute(request) => Box::pin(self.execute_request(request, &mut run)).await?,
                },
                Ok(None) => break,
                Err(ProtocolError::TooLarge { name }) => {
                    self.server.count(&self.server.commands);
                    let text = self.too_large(&name);
                    let text = self.not_a_request(&[name], text);
                    self.put(&mut run, Reply::Error(text)).await?;
                }
                Err(error @ ProtocolError::Http) => {
                    self.server.warn_of_http(&self.client);
                    // Closed at once, before any line of the request is executed.
                    return Err(io::Error::new(io::ErrorKind::InvalidData, error));
                }
                Err(error) => {
                    self.finish(&mut run).await?;
                    self.reply(&Reply::Error(format!("ERR Protocol error: {error}")));
                    self.closing = true;
                }
            }
        }
        self.finish(&mut run).await
    }

    /// Replies to the earlier requests, and updates the users.
    async fn before_second_check(&mut self, run: &mut Run) -> io::Result<()> {
        self.finish(run).await?;
        self.wire.send_some().await?;
        self.update_caller().await;
        Ok(())
    }

    /// The error for a request whose arguments are too large.
    fn too_large(&self, name: &[u8]) -> String {
        if let Err(why) = &self.caller {
            return encode::denied(why);
        }
        match is_word(name, "XADD") {
            true => format!("ERR an entry may have {} bytes at most", self.server.service.limits.entry_bytes_max),
            false => {
                let bytes_max = self.server.options.argument_bytes_max;
                format!("ERR the arguments of a request may have {bytes_max} bytes together in Millstream")
            }
        }
    }

    /// Parses a request, and adds it to the run if it may share its entry of the log.
    fn begin(&mut self, arguments: Vec<Bytes>, run: &mut Run) -> Next {
        let found = match dispatch::find(&arguments) {
            Ok(found) => found,
            Err(ErrorReply(text)) => return Next::Reply(Reply::Error(self.not_a_request(&arguments, text))),
        };
        let names = (found.command.name, found.subcommand.map(|subcommand| subcommand.name));
        self.client.facts(|facts| (facts.command, facts.last_used) = (names, Some(Instant::now())));
        if run.operations.is_empty() {
            // Requests that share an entry of the log also share a permission as of one change of the users.
            self.refresh_caller();
        }
        if let Err(why) = self.permit(found, &arguments) {
            if self.may_be_outdated(&why) {
                return Next::CheckAgain(arguments);
            }
            let text = self.refuse(&why, found, None);
            return Next::Reply(Reply::Error(self.not_a_request(&arguments, text)));
        }
        if self.multi.is_some() && !found.command.ends_multi() {
            return Next::Reply(self.queue(found, arguments));
        }
        let bytes = arguments.iter().map(Bytes::len).sum();
        match self.parse(found, &arguments) {
            Err(ErrorReply(text)) => Next::Reply(Reply::Error(text)),
            Ok(Call::Reply(reply)) => Next::Reply(reply),
            Ok(Call::Execute(operation))
                if operation.can_share() && run.has_room(&operation, bytes, arguments.len()) =>
            {
                self.share(run, operation, bytes, arguments);
                Next::Wait
            }
            Ok(call) => Next::Execute(Request { found, arguments, bytes, call }),
        }
    }

    fn share(&mut self, run: &mut Run, operation: Operation, bytes: usize, request: Vec<Bytes>) {
        run.add(operation, bytes, request);
        self.current_bytes = run.bytes + run.arguments * ARGUMENT_BYTES;
        self.weigh();
    }

    /// Executes a request after those of the run.
    async fn execute_request(&mut self, request: Request, run: &mut Run) -> io::Result<()> {
        self.finish(run).await?;
        let Request { found, arguments, bytes, call } = request;
        self.current_bytes = bytes + arguments.len() * ARGUMENT_BYTES;
        self.weigh();
        if found.command.has("blocking") {
            // The replies to earlier requests must not wait for it.
            self.wire.send_some().await?;
        }
        let (began, is_timed) = (Instant::now(), is_timed(found, &call));
        let reply = match call {
            Call::Reply(reply) => Some(reply),
            Call::Execute(operation) if operation.can_share() => {
                // The run was full. The next requests may share the entry of this one.
                self.share(run, operation, bytes, arguments);
                return Ok(());
            }
            Call::Execute(operation) if operation.is_read_only() => {
                let measured = self.server.service.measure(operation.commands.first().map_or("", name_of));
                let reply = self.query(operation).await;
                measured.end_with(encode::end_of(&reply));
                Some(reply)
            }
            Call::Execute(operation) if operation.takes_several() => Some(self.write_parts(operation).await),
            Call::Execute(operation) => self.write(vec![operation]).await.pop(),
            Call::Range { query, count } => {
                let measured = self.server.service.measure("range");
                let reply = self.range(query, count).await;
                measured.end_with(encode::end_of(&reply));
                Some(reply)
            }
            Call::Read { read, count, wait } => self.read(read, count, wait).await,
            Call::ReadGroup { read, count, wait } => self.read_group(read, count, wait).await,
            Call::Local => self.execute_local(found, &arguments, true).await,
        };
        if is_timed {
            self.note_if_slow(&arguments, began);
        }
        let reply = match self.still_permits(found, &arguments) {
            Ok(()) => reply,
            Err(why) => reply.map(|_| Reply::Error(self.refuse(&why, found, None))),
        };
        if let Some(reply) = reply {
            self.reply(&reply);
        }
        self.current_bytes = 0;
        self.wire.send_much().await
    }

    /// Adds a request that began then to the slow log if it took long.
    fn note_if_slow(&self, request: &[Bytes], began: Instant) {
        let (server, time) = (&self.server, began.elapsed());
        if let Some(entries_max) = server.settings.slow_entries_max(time) {
            let at = server.world.clock.wall_ms() / 1_000;
            server.slow_log.add(request, time, at, &self.client, entries_max);
        }
    }

    /// Parses a request and applies the settings of this node.
    pub(crate) fn parse(&self, found: Found, request: &[Bytes]) -> Result<Call, ErrorReply> {
        let mut call = dispatch::parse(found, request)?;
        if let Call::Execute(operation) = &mut call {
            let settings = self.server.settings.of_streams();
            operation.commands.iter_mut().for_each(|command| settings.copy_into(command));
        }
        let bytes_max = self.server.service.limits.entry_bytes_max;
        if let Call::Execute(operation) = &call
            && let Some(Command::Append(append)) = operation.commands.first()
            && bytes_max < append.fields.byte_len()
        {
            return Err(ErrorReply::err(format!("an entry may have {bytes_max} bytes at most")));
        }
        Ok(call)
    }

    /// Replies after the requests of the run.
    async fn put(&mut self, run: &mut Run, reply: Reply) -> io::Result<()> {
        if run.operations.is_empty() {
            self.reply(&reply);
            return self.wire.send_much().await;
        }
        run.ready.push((run.operations.len(), reply));
        // Replies that are ready take memory, too.
        if 2 * RUN_MAX < run.operations.len() + run.ready.len() { self.finish(run).await } else { Ok(()) }
    }

    /// Executes the requests of the run, and replies to them.
    async fn finish(&mut self, run: &mut Run) -> io::Result<()> {
        let Run { operations, ready, first, .. } = std::mem::take(run);
        if operations.is_empty() {
            return Ok(());
        }
        let began = Instant::now();
        let written = self.write(operations).await;
        self.note_if_slow(&first, began);
        self.current_bytes = 0;
        let mut ready = ready.into_iter().peekable();
        for (n, reply) in written.iter().enumerate() {
            self.reply(reply);
            while let Some((_, reply)) = ready.next_if(|(before, _)| *before == n + 1) {
                self.reply(&reply);
            }
        }
        self.wire.send_much().await
    }

    /// Replies, unless CLIENT REPLY says otherwise.
    pub(crate) fn reply(&mut self, reply: &Reply) {
        if matches!(reply, Reply::Error(_)) {
            self.server.count(&self.server.errors);
        }
        match self.replies {
            Replies::On => {
                self.wire.put(reply, self.version);
                self.weigh();
            }
            Replies::Off => {}
            Replies::Skip => self.replies = Replies::On,
        }
    }

    /// Updates the bytes that this connection holds: input and replies that wait, queued commands, current requests.
    pub(crate) fn weigh(&self) {
        self.server.clients.hold(&self.client, self.held());
    }

    pub(crate) fn held(&self) -> usize {
        self.wire.held() + self.multi.as_ref().map_or(0, |multi| multi.bytes) + self.current_bytes
    }

    /// Executes all operations as one entry of the log, and returns the reply to each.
    async fn write(&mut self, all: Vec<Operation>) -> Vec<Reply> {
        let single = match &all[..] {
            [operation] => <&[Command; 1]>::try_from(&operation.commands[..]).ok(),
            _ => None,
        };
        let results = match single {
            Some([command]) => self.execute(command).await.map(|executed| vec![executed]),
            None => match self.execute(&call::batch(&all, Vec::new()).into()).await {
                Ok((Ok(Done::Batched(batched)), entries)) => Ok(call::split_batch(&all, batched.results, entries)),
                Ok((Err(refusal), _)) => Err(refusal.into()),
                Ok(_) => Err(Error::Internal("the reply does not fit the command")),
                Err(error) => Err(error),
            },
        };
        match results {
            Ok(results) => {
                let mut results = results.into_iter();
                let reply = |operation: Operation| {
                    let executed = results.by_ref().take(operation.commands.len()).collect();
                    operation.reply(executed)
                };
                all.into_iter().map(reply).collect()
            }
            Err(error) => all.iter().map(|_| encode::failed(&error)).collect(),
        }
    }

    /// Prepares a wait for the cluster: sends the finished replies, and returns the time for [`Deadline::note`]. Fails if
    /// the deadline has passed or the connection is broken; the request must not be executed then.
    pub(crate) async fn begin_wait(&mut self) -> service::Result<Instant> {
        self.deadline.check()?;
        if self.wire.has_unsent() && self.wire.send_some().await.is_err() {
            self.closing = true;
            return Err(Unavailable::NotReady.into());
        }
        Ok(Instant::now())
    }

    /// Waits until the state of this node is as new as every acknowledged write.
    pub(crate) async fn barrier(&mut self) -> service::Result<()> {
        let began = self.begin_wait().await?;
        let result = self.server.service.barrier(Freshness::Linearizable).await;
        self.deadline.note(&result, began, self.server.options.wait);
        result
    }

    /// Executes a command on the leader. A refusal is an outcome.
    pub(crate) async fn execute(&mut self, command: &Command) -> service::Result<Executed> {
        let began = self.begin_wait().await?;
        let caller = self.caller.as_ref().map_err(|why| Error::Denied(why.clone()))?;
        let result = self.server.service.execute_batched(caller, command).await;
        self.deadline.note(&result, began, self.server.options.wait);
        match result {
            Ok(committed) => {
                self.last_write = self.last_write.max(committed.log_index);
                Ok((committed.outcome, committed.entries))
            }
            Err(Error::Refused(refusal)) => Ok((Err(refusal), Vec::new())),
            Err(error) => Err(error),
        }
    }

    /// Answers queries from the state of this node.
    async fn query(&mut self, operation: Operation) -> Reply {
        if let Err(error) = self.barrier().await {
            return encode::failed(&error);
        }
        if operation.is_about_presence() {
            let exists = |state: &State| operation.commands.iter().map(|command| exists(state, command)).collect();
            let exists = self.server.service.replica.with_state(exists);
            return operation.reply_to_presence(exists);
        }
        let mut results = Vec::with_capacity(operation.commands.len());
        for command in &operation.commands {
            let Command::Query(query) = command else { continue };
            results.push(match self.all_pages(query).await {
                Ok(result) => result,
                Err(reply) => return reply,
            });
        }
        operation.reply(results)
    }

    /// Answers a query with all its rows, page by page. The error is the reply.
    async fn all_pages(&mut self, query: &Query) -> Result<Executed, Reply> {
        let mut result = self.page(&pages::first(query.clone())).await.map_err(|error| encode::failed(&error))?;
        let bytes_max = self.server.options.reply_bytes_max;
        let Ok(Done::Answer(all)) = &mut result.0 else { return Ok(result) };
        let (mut left, mut bytes) = (pages::rest(query, all), 0);
        while let Some(query) = left {
            // A long list must not keep other tasks of this thread waiting.
            tokio::task::yield_now().await;
            let next = self.page(&pages::first(query.clone())).await.map_err(|error| encode::failed(&error))?;
            // The stream or the group was deleted meanwhile.
            let (Ok(Done::Answer(next)), _) = next else { break };
            left = pages::rest(&query, &next);
            bytes += pages::extend(all, next);
            if bytes_max < bytes {
                return Err(Reply::Error(format!("ERR the reply would have more than {bytes_max} bytes; use COUNT")));
            }
        }
        Ok(result)
    }

    async fn page(&mut self, query: &Query) -> service::Result<Executed> {
        match self.server.service.answer(query, self.server.options.reply_bytes_max).await {
            Ok(Answered { answer, entries }) => Ok((Ok(Done::Answer(answer)), entries.into_iter().map(Some).collect())),
            Err(Error::Refused(refusal)) => Ok((Err(refusal), Vec::new())),
            Err(error) => Err(error),
        }
    }

    async fn range(&mut self, query: RangeQuery, count: Option<u64>) -> Reply {
        if let Err(error) = self.barrier().await {
            return encode::failed(&error);
        }
        let bytes_max = self.server.options.reply_bytes_max;
        let (server, client, held) = (self.server.clone(), self.client.clone(), self.held());
        let mut written = Written::new(self.version);
        let take = |entries: &[Entry]| {
            entries.iter().for_each(|entry| written.push(&encode::entry(entry)));
            server.clients.hold(&client, held + written.held());
            if bytes_max < written.len() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        match server.service.scan(query, count, take).await {
            Ok(ControlFlow::Continue(())) => Reply::Written(written),
            Ok(ControlFlow::Break(())) => {
                Reply::Error(format!("ERR the reply would have more than {bytes_max} bytes; use COUNT"))
            }
            Err(error) => encode::failed(&error),
        }
    }

    /// The number of connections that were refused.
    pub(crate) fn refused_connections(&self) -> u64 {
        self.server.refused_connections.load(Ordering::Relaxed)
    }
}

/// The name of a query in metrics.
fn name_of(command: &Command) -> &'static str {
    match command {
        Command::Query(query) => service::name_of(query),
        command => command.name(),
    }
}

/// Whether the stream, or the group, of a query exists.
fn exists(state: &State, command: &Command) -> bool {
    match command {
        Command::Query(Query::Stream(stream)) => state.last_change_index(stream).is_some(),
        Command::Query(Query::PendingSummary { stream, group }) => state.group_has_new(stream, group).is_ok(),
        _ => false,
    }
}
