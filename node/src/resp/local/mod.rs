//! Commands about the connection, and about the node that holds it.

mod acl;
mod client;
mod info;

use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use millstream_streams::{DEFAULT_DB, KeyName};
use tokio::time::Instant;

use self::client::client_name;
use crate::replica::Replica;
use crate::resp::commands::arguments::{Arguments, ErrorReply, Parsed};
use crate::resp::commands::describe;
use crate::resp::commands::dispatch::Found;
use crate::resp::commands::encode;
use crate::resp::commands::keys;
use crate::resp::connection::{Connection, Replies};
use crate::resp::protocol::reply::{Reply, Version};
use crate::resp::server::clients::Blocked;

/// The shortest and the longest pause between two checks of WAIT.
const LOOK_AGAIN: Duration = Duration::from_millis(10);
const LOOK_AGAIN_MAX: Duration = Duration::from_millis(250);

impl Connection {
    /// Executes a command that neither depends on earlier requests of a pipeline nor affects them; `None` for other commands.
    pub(crate) fn answer_at_once(&mut self, found: Found, request: &[Bytes]) -> Option<Reply> {
        let arguments = request.get(1..).unwrap_or_default();
        let mut left = Arguments::new(arguments);
        let answered = match found.command.name {
            "multi" => Ok(self.begin_multi()),
            "discard" => Ok(self.discard()),
            "unwatch" => Ok(self.unwatch()),
            "ping" => ping(arguments),
            "echo" => left.next().map(|text| Reply::Bulk(text.clone())),
            "select" => select(&mut left),
            _ => return None,
        };
        Some(answered.unwrap_or_else(|ErrorReply(text)| Reply::Error(text)))
    }

    /// `None`: the command has no reply. Within a transaction nothing waits.
    pub(crate) async fn execute_local(&mut self, found: Found, request: &[Bytes], may_wait: bool) -> Option<Reply> {
        if let Some(reply) = self.answer_at_once(found, request) {
            return Some(reply);
        }
        let behind = 1 + usize::from(found.subcommand.is_some());
        let arguments = request.get(behind..).unwrap_or_default();
        let mut left = Arguments::new(arguments);
        let answered = match (found.command.name, found.subcommand.map(|row| row.name)) {
            ("exec", _) => Ok(self.exec().await),
            ("watch", _) => Ok(self.watch(arguments).await),
            ("hello", _) => Box::pin(self.hello(found, &mut left)).await,
            ("auth", _) => Box::pin(self.auth(found, arguments)).await,
            ("acl", Some(subcommand)) => Box::pin(self.acl(subcommand, &mut left)).await,
            ("quit", _) => {
                self.closing = true;
                Ok(Reply::OK)
            }
            ("reset", _) => Ok(self.reset()),
            ("time", _) => Ok(self.time()),
            ("wait", _) => self.wait(&mut left, may_wait).await,
            ("waitaof", _) => self.wait_aof(&mut left, may_wait).await,
            ("info", _) => Ok(Reply::Verbatim(info::info(&self.server, arguments, self.refused_connections()))),
            ("dbsize", _) => self.dbsize().await,
            ("keys", _) => self.keys(&mut left).await,
            ("scan", _) => self.scan(&mut left).await,
            ("config", Some("get")) => Ok(self.config_get(arguments)),
            ("config", Some("set")) => self.config_set(arguments),
            ("config", Some("resetstat")) => {
                self.server.reset_statistics();
                Ok(Reply::OK)
            }
            ("slowlog", Some(subcommand)) => self.server.slow_log.answer(subcommand, &mut left),
            ("command", subcommand) => describe::answer(subcommand, arguments),
            ("client", Some("reply")) => return self.client_reply(&mut left),
            ("client", Some(subcommand)) => self.client_command(subcommand, &mut left),
            (name, _) => Err(ErrorReply::err(format!(
                "'{name}' is not implemented; this is a fault of the program, please report it"
            ))),
        };
        Some(answered.unwrap_or_else(|ErrorReply(text)| Reply::Error(text)))
    }

    async fn hello(&mut self, found: Found, left: &mut Arguments<'_>) -> Parsed<Reply> {
        let mut version = self.version;
        if left.peek().is_some() {
            version = match left.integer_or("Protocol version is not an integer or out of range")? {
                2 => Version::Two,
                3 => Version::Three,
                _ => return Err(ErrorReply("NOPROTO unsupported protocol version".into())),
            };
        }
        let mut name = None;
        while let Some(option) = left.peek() {
            if left.take_option("AUTH", 2) {
                let given = [left.next()?.clone(), left.next()?.clone()];
                self.auth(found, &given).await?;
            } else if left.take_option("SETNAME", 1) {
                name = Some(client_name(left.next()?)?);
            } else {
                let option = String::from_utf8_lossy(option);
                return Err(ErrorReply::err(format!("Syntax error in HELLO option '{option}'")));
            }
        }
        if self.caller.as_ref().is_err_and(|why| self.may_be_outdated(why)) {
            self.update_caller().await;
        }
        if self.caller.is_err() {
            return Err(ErrorReply(
                "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> \
                 <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
                    .into(),
            ));
        }
        self.version = version;
        if let Some(name) = name {
            self.client.facts(|facts| facts.name = name);
        }
        self.publish_facts();
        let text = |text: &str| Reply::text(text);
        Ok(Reply::Map(vec![
            (text("server"), text("redis")),
            (text("version"), text(info::REDIS_VERSION)),
            (text("proto"), Reply::Integer(if version == Version::Three { 3 } else { 2 })),
            (text("id"), encode::integer(self.client.id)),
            (text("mode"), text("standalone")),
            (text("role"), text("master")),
            (text("modules"), Reply::Array(Vec::new())),
        ]))
    }

    /// Resets the connection to its initial state.
    fn reset(&mut self) -> Reply {
        (self.multi, self.version, self.replies) = (None, Version::Two, Replies::On);
        self.watched.clear();
        self.caller = self.server.service.anonymous();
        self.publish_user();
        self.client.facts(|facts| {
            facts.name.clear();
            (facts.no_evict, facts.no_touch) = (false, false);
        });
        self.publish_facts();
        Reply::Simple("RESET")
    }

    fn time(&self) -> Reply {
        let ms = self.server.world.clock.wall_ms();
        let text = |number: u64| Reply::text(number.to_string());
        Reply::Array(vec![text(ms / 1_000), text(ms % 1_000 * 1_000)])
    }

    /// WAIT: the number of followers that have the last write of this connection on stable storage, once there are enough or
    /// the timeout has passed.
    async fn wait(&mut self, left: &mut Arguments<'_>, may_wait: bool) -> Parsed<Reply> {
        let wanted = left.integer()?;
        let timeout = timeout(left)?.filter(|_| may_wait).or((!may_wait).then_some(Duration::ZERO));
        let (_, elsewhere) = self.stored(0, wanted, timeout).await;
        Ok(Reply::Integer(elsewhere))
    }

    /// WAITAOF: the same, and whether the leader has the write on stable storage.
    async fn wait_aof(&mut self, left: &mut Arguments<'_>, may_wait: bool) -> Parsed<Reply> {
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
        Ok(Reply::Array(vec![Reply::Integer(here), Reply::Integer(elsewhere)]))
    }

    async fn stored(&mut self, here: i64, elsewhere: i64, timeout: Option<Duration>) -> (i64, i64) {
        let (server, client, last_write) = (self.server.clone(), self.client.clone(), self.last_write);
        let end = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
        let blocked: OnceLock<Blocked<'_>> = OnceLock::new();
        let mut found = (0, 0);
        let looking = async {
            let mut pause = LOOK_AGAIN;
            loop {
                if let Some(stored) = server.service.replica.stored(last_write).await {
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
                pause = (2 * pause).min(LOOK_AGAIN_MAX);
            }
        };
        let _ = self.while_there(looking).await;
        found
    }

    async fn dbsize(&mut self) -> Parsed<Reply> {
        if let Err(error) = self.barrier().await {
            return Ok(encode::failed(&error));
        }
        let count = self.server.service.replica.with_state(|state| state.key_count(DEFAULT_DB));
        Ok(encode::integer(count as u64))
    }

    async fn keys(&mut self, left: &mut Arguments<'_>) -> Parsed<Reply> {
        let pattern = left.next()?;
        if let Err(error) = self.barrier().await {
            return Ok(encode::failed(&error));
        }
        let bytes_max = self.server.options.reply_bytes_max;
        let replica = self.server.service.replica.clone();
        match keys::matching(pattern, bytes_max, |after, count| page(&replica, after, count)).await {
            Some(names) => Ok(Reply::Array(names.iter().map(keys::bulk).collect())),
            None => Err(ErrorReply::err(format!("the reply would have more than {bytes_max} bytes; use SCAN"))),
        }
    }

    async fn scan(&mut self, left: &mut Arguments<'_>) -> Parsed<Reply> {
        let scan = keys::scan(left)?;
        if let Err(error) = self.barrier().await {
            return Ok(encode::failed(&error));
        }
        let replica = &self.server.service.replica;
        self.server.scans.step(&scan, |after, count| page(replica, after, count))
    }

    fn config_get(&self, patterns: &[Bytes]) -> Reply {
        let found = self.server.settings.get(patterns.iter().map(|pattern| &**pattern));
        Reply::Map(found.into_iter().map(|(name, value)| (Reply::text(name), Reply::text(value))).collect())
    }

    fn config_set(&self, arguments: &[Bytes]) -> Parsed<Reply> {
        if !arguments.len().is_multiple_of(2) {
            return Err(ErrorReply::arity("config|set"));
        }
        let pairs: Vec<(&[u8], &[u8])> = arguments.chunks_exact(2).map(|pair| (&*pair[0], &*pair[1])).collect();
        self.server.settings.set(&pairs).map(|()| Reply::OK).map_err(ErrorReply::err)
    }
}

/// The names of at most `count` keys after a given one.
fn page(replica: &Replica, after: Option<&KeyName>, count: usize) -> Vec<KeyName> {
    replica.with_state(|state| state.key_names(DEFAULT_DB, after, count))
}

fn ping(arguments: &[Bytes]) -> Parsed<Reply> {
    match arguments {
        [] => Ok(Reply::Simple("PONG")),
        [text] => Ok(Reply::Bulk(text.clone())),
        _ => Err(ErrorReply::arity("ping")),
    }
}

fn select(left: &mut Arguments<'_>) -> Parsed<Reply> {
    match i32::try_from(left.integer()?) {
        Ok(0) => Ok(Reply::OK),
        Ok(_) => Err(ErrorReply::err("DB index is out of range")),
        Err(_) => Err(ErrorReply::err("value is out of range, value must between -2147483648 and 2147483647")),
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
