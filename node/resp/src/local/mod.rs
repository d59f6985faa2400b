//! Commands about the connection, about the node that holds it, and about the nodes of the cluster.

mod acl;
mod client;
mod cluster;
mod hello;
mod info;
mod limits;
mod role;
pub(super) mod sentinel;

use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use millstream_node_service::audit::{Action, Effect};
use millstream_streams::redis::CommandSpec;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed, check_pattern};
use millstream_streams::redis::describe;
use millstream_streams::redis::dispatch;
use millstream_streams::redis::encode;
use millstream_streams::redis::glob;
use millstream_streams::redis::local::{self, ClientCommand, ConfigCommand, Local};
use millstream_streams::redis::{Resp, Version};
use millstream_streams::{DEFAULT_DB, WriteValues};
use tokio::time::Instant;

pub(super) use self::client::client_name;
pub(super) use self::hello::Hello;
use crate::connection::{Connection, Replies};
use crate::server::clients::Blocked;

/// The shortest and the longest pause between two checks of WAIT.
const CHECK_PAUSE_MIN: Duration = Duration::from_millis(10);
const CHECK_PAUSE_MAX: Duration = Duration::from_millis(250);

impl Connection {
    /// Executes a command that neither depends on earlier requests of a pipeline nor affects them; `None` for other commands.
    pub(crate) fn answer_at_once(&mut self, local: Local, request: &[Bytes]) -> Option<Resp> {
        let arguments = request.get(1..).unwrap_or_default();
        let mut left = Arguments::new(arguments);
        let answered = match local {
            Local::Multi => Ok(self.begin_multi()),
            Local::Discard => Ok(self.discard()),
            Local::Unwatch => Ok(self.unwatch()),
            Local::Ping if !self.is_in_subscriber_mode() => local::ping(arguments),
            Local::Echo => left.next().map(|text| Resp::Bulk(text.clone())),
            Local::Select => left.database().map(|db| {
                self.db = db;
                self.publish_info();
                Resp::OK
            }),
            _ => return None,
        };
        Some(answered.unwrap_or_else(Resp::from))
    }

    /// Returns `None` if the command has no reply. `may_wait` is false within a transaction.
    pub(crate) async fn execute_local(
        &mut self,
        local: Local,
        found: &'static CommandSpec,
        request: &[Bytes],
        may_wait: bool,
    ) -> Option<Resp> {
        let mut left = dispatch::arguments(found, request, self.db);
        let arguments = left.rest();
        if let Some(sink) = &mut self.debezium {
            sink.begin_batch();
        }
        let answered = match local {
            Local::Ping if self.is_in_subscriber_mode() => {
                Box::pin(self.deliver_acknowledged_messages()).await;
                let text = Resp::Bulk(arguments.first().cloned().unwrap_or_default());
                local::ping(arguments).map(|_| Resp::Array(vec![encode::text("pong"), text]))
            }
            Local::Multi | Local::Discard | Local::Unwatch | Local::Ping | Local::Echo | Local::Select => {
                return self.answer_at_once(local, request);
            }
            Local::Exec => Ok(self.exec().await),
            Local::Watch => Ok(self.watch(&left).await),
            Local::Hello => Box::pin(self.hello(found, &mut left)).await,
            Local::Auth => Box::pin(self.auth(found, arguments)).await,
            Local::Acl(subcommand) => Box::pin(self.acl(subcommand, found, &mut left)).await,
            Local::Quit => {
                self.closing = true;
                Ok(Resp::OK)
            }
            Local::Reset => {
                Box::pin(self.unsubscribe_all()).await;
                Ok(self.reset())
            }
            Local::Subscribe(kind) => Box::pin(self.subscribe(kind, arguments, !may_wait)).await.transpose()?,
            Local::Unsubscribe(kind) => return Box::pin(self.unsubscribe(kind, arguments, !may_wait)).await,
            Local::Time => Ok(local::time(self.server.service.node().unix_us())),
            Local::Wait => self.wait(&mut left, may_wait).await,
            Local::WaitAof => self.wait_aof(&mut left, may_wait).await,
            Local::Info if self.debezium.is_some() => Ok(Resp::Verbatim(info::for_debezium(&self.server, arguments))),
            Local::Info => Ok(Resp::Verbatim(info::info(&self.server, arguments))),
            Local::Config(ConfigCommand::Get) => self.config_get(arguments),
            Local::Config(ConfigCommand::Set) => self.config_set(found, arguments).await,
            Local::Config(ConfigCommand::ResetStat) => {
                self.server.reset_statistics();
                Ok(Resp::OK)
            }
            Local::SlowLog(subcommand) => {
                self.server.slow_log.follow_finalization(self.server.service.node().finalization_index());
                let account = self.current_account();
                let may_see = |user: &str| account.as_ref().is_some_and(|it| it.may_read_all() || it.user.name == user);
                self.server.slow_log.answer(subcommand, &mut left, may_see)
            }
            Local::Latency(subcommand) => Ok(self.server.latency_monitor.answer(subcommand, arguments)),
            Local::LatencyHistogram => Ok(self.server.statistics.histograms(arguments)),
            Local::ModuleList => Ok(Resp::Array(Vec::new())),
            Local::Role => Ok(role::role(&self.server)),
            Local::Sentinel(subcommand) => {
                Box::pin(sentinel::answer(&self.server, sentinel::Port::Redis, subcommand, &left)).await
            }
            Local::Cluster(command) => Box::pin(cluster::answer(&self.server, command, &mut left)).await,
            Local::Command(subcommand) => describe::answer(subcommand, arguments),
            Local::Client(subcommand) => self.client_command(subcommand, &mut left).await.transpose()?,
        };
        let reply = answered.unwrap_or_else(Resp::from);
        if let (Some(action), Ok(caller), false) = (audited(local, arguments), &self.caller, reply.is_error()) {
            self.server.service.records().audit(caller, action, Effect::Done(None));
        }
        Some(reply)
    }

    async fn hello(&mut self, found: &'static CommandSpec, left: &mut Arguments<'_>) -> Parsed<Resp> {
        let hello = Hello::parse(left)?;
        if let Some(login) = &hello.login {
            self.auth(found, login).await?;
        }
        if self.caller.as_ref().is_err_and(|why| self.may_be_outdated(why)) {
            self.update_caller().await;
        }
        if self.caller.is_err() && !self.server.options.sentinel_without_auth {
            return Err(Hello::not_authenticated());
        }
        self.version = hello.version.unwrap_or(self.version);
        if let Some(name) = hello.name {
            self.client.with_info(|info| info.name = name);
        }
        self.publish_info();
        let is_primary = self.server.discovery.is_primary(&self.server.discovery.current());
        let role = if is_primary { "master" } else { "replica" };
        Ok(Hello::reply(self.version, self.client.id, info::mode(&self.server), Some(role)))
    }

    /// Resets the connection to its initial state.
    fn reset(&mut self) -> Resp {
        self.multi = None;
        self.version = Version::Two;
        self.replies = Replies::On;
        self.db = DEFAULT_DB;
        self.watched = None;
        self.debezium = None;
        self.caller = self.server.service.accounts().anonymous();
        self.client.connection.log_out();
        self.wire.meter = None;
        self.publish_user();
        self.client.with_info(|info| {
            info.name.clear();
            info.no_evict = false;
            info.no_touch = false;
        });
        self.publish_info();
        Resp::Simple("RESET")
    }

    /// WAIT: the number of followers that have the last write of this connection on stable storage, once there are enough or
    /// the timeout has passed.
    async fn wait(&mut self, left: &mut Arguments<'_>, may_wait: bool) -> Parsed<Resp> {
        let wanted = left.integer()?;
        let timeout = timeout(left)?.filter(|_| may_wait).or((!may_wait).then_some(Duration::ZERO));
        let (_, elsewhere) = self.stored(0, wanted, timeout).await;
        if self.debezium.is_some() {
            // The sink takes any other number than the one that it wants for a failure, and may then append its batch again.
            return Ok(Resp::Integer(elsewhere.min(wanted.max(0))));
        }
        Ok(Resp::Integer(elsewhere))
    }

    /// WAITAOF: like WAIT, and also reports whether the leader has the write on stable storage.
    async fn wait_aof(&mut self, left: &mut Arguments<'_>, may_wait: bool) -> Parsed<Resp> {
        let here = left.integer()?;
        if !(0..=1).contains(&here) {
            return Err(ErrorReply::err("value is out of range, must be between 0 and 1"));
        }
        let elsewhere = left.integer()?;
        if elsewhere < 0 {
            return Err(ErrorReply::err("value is out of range, must be positive"));
        }
        let timeout = timeout(left)?.filter(|_| may_wait).or((!may_wait).then_some(Duration::ZERO));
        let (here, elsewhere) = self.stored(here, elsewhere, timeout).await;
        Ok(Resp::Array(vec![Resp::Integer(here), Resp::Integer(elsewhere)]))
    }

    async fn stored(&mut self, here: i64, elsewhere: i64, timeout: Option<Duration>) -> (i64, i64) {
        let server = self.server.clone();
        let client = self.client.clone();
        let last_write = self.last_write;
        let end = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        let blocked: OnceLock<Blocked<'_>> = OnceLock::new();
        let mut found = (0, 0);
        let looking = async {
            let mut pause = CHECK_PAUSE_MIN;
            loop {
                if let Some(stored) = server.service.node().stored(last_write).await {
                    found = (i64::from(stored.here), i64::from(stored.elsewhere));
                }
                let is_over = end.is_some_and(|end| end <= Instant::now());
                if is_over || (here <= found.0 && elsewhere <= found.1) {
                    return;
                }
                let blocked = blocked.get_or_init(|| Blocked::new(&server.clients, &client));
                let until = Instant::now() + pause;
                tokio::select! {
                    () = tokio::time::sleep_until(end.map_or(until, |end| end.min(until))) => {}
                    // With either form of CLIENT UNBLOCK, the reply is what is known.
                    () = client.unblocked.notified() => if blocked.ended().is_some() { return },
                }
                pause = (2 * pause).min(CHECK_PAUSE_MAX);
            }
        };
        let _ = self.while_there(looking).await;
        found
    }

    fn config_get(&self, patterns: &[Bytes]) -> Parsed<Resp> {
        patterns.iter().try_for_each(|pattern| check_pattern(pattern))?;
        let mut found = self.server.settings.get(patterns.iter().map(|pattern| &**pattern));
        for (name, value) in limits::values(&self.server.service) {
            if patterns.iter().any(|pattern| glob::matches(&pattern.to_ascii_lowercase(), name.as_bytes())) {
                found.push((name.to_owned(), value));
            }
        }
        found.sort_unstable();
        Ok(Resp::Map(found.into_iter().map(|(name, value)| (Resp::text(name), Resp::text(value))).collect()))
    }

    async fn config_set(&mut self, found: &'static CommandSpec, arguments: &[Bytes]) -> Parsed<Resp> {
        let (pairs, []) = arguments.as_chunks::<2>() else { return Err(ErrorReply::arity(found.name)) };
        let (writes, others) = limits::parse(pairs.iter().map(|[name, value]| (&**name, &**value)))?;
        self.server.settings.set(&others).map_err(ErrorReply::err)?;
        for write in writes {
            let set = WriteValues { name: found.name.into(), ..WriteValues::internal(Vec::new(), write) };
            match self.write(&set.into()).await {
                Ok((Err(refusal), _)) => return Ok(encode::refused(&refusal)),
                // CONFIG GET reads the state of this node. The change is done even if this fails.
                Ok(_) => drop(self.barrier().await),
                Err(error) => return Ok(self.failed(&error)),
            }
        }
        Ok(Resp::OK)
    }
}

/// Milliseconds; 0: no timeout.
fn timeout(left: &mut Arguments<'_>) -> Parsed<Option<Duration>> {
    let ms = left.integer_or("timeout is not an integer or out of range")?;
    match u64::try_from(ms) {
        Err(_) => Err(ErrorReply::err("timeout is negative")),
        Ok(0) => Ok(None),
        Ok(ms) => Ok(Some(Duration::from_millis(ms))),
    }
}

/// What the audit log records of a request that the node has answered by itself.
fn audited(local: Local, arguments: &[Bytes]) -> Option<Action> {
    let words =
        |step| arguments.iter().step_by(step).map(|word| String::from_utf8_lossy(word)).collect::<Vec<_>>().join(" ");
    match local {
        // Only the names, because a value may be a secret.
        Local::Config(ConfigCommand::Set) => Some(Action::administrative("config|set", words(2))),
        Local::Config(ConfigCommand::ResetStat) => Some(Action::administrative("config|resetstat", "")),
        Local::Client(ClientCommand::Kill) => Some(Action::administrative("client|kill", words(1))),
        _ => None,
    }
}
