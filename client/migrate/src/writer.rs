//! Writes to one database of the target.
//!
//! Each write is part of a transaction, so a failure leaves no gap in a stream. Concurrent writes share a transaction.
//!
//! After a failure, a transaction may still be on its way, for example in a frozen node that continues later. It must not
//! overwrite newer data. So each transaction is sent only after the server has confirmed WATCH on the *lock*, a key that the
//! writer changes whenever it starts or has failed. The lock also stops an earlier process that still runs.

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use tokio::sync::{mpsc, oneshot};

use crate::error::{Error, Result};
use crate::net::commands::{Commands, command};
use crate::net::connection::Connection;
use crate::net::link::Link;
use crate::net::reply::Reply;

/// Writes are combined up to these sizes. They are well below the limits of a transaction in Millstream.
const WORK_MAX: usize = 8_000;
const BYTES_MAX: usize = 2 << 20;

struct Write {
    commands: Commands,
    responder: oneshot::Sender<Result<Vec<Reply>>>,
}

/// Connects and takes the lock at the first write.
pub(crate) struct Writer {
    writes: mpsc::UnboundedSender<Write>,
    lock: String,
    /// Milliseconds by which the target's clock is ahead of the local one.
    clock_offset_ms: Arc<AtomicI64>,
}

impl Writer {
    pub(crate) fn start(link: Link, lock: String) -> Self {
        let (writes, received) = mpsc::unbounded_channel();
        let clock_offset_ms = Arc::<AtomicI64>::default();
        let process = format!("{:016x}", RandomState::new().hash_one(std::process::id()));
        let task = Task {
            link,
            lock: lock.clone(),
            process,
            generation: 0,
            watching: None,
            clock_offset_ms: clock_offset_ms.clone(),
        };
        tokio::spawn(task.run(received));
        Self { writes, lock, clock_offset_ms }
    }

    /// Executes the commands atomically, after all earlier writes, and returns their replies.
    ///
    /// # Errors
    ///
    /// The first error reply; the other commands may have been applied. After [`Error::Unavailable`], the commands may
    /// be applied until the next write has succeeded.
    pub(crate) async fn write(&self, commands: Commands) -> Result<Vec<Reply>> {
        let (responder, response) = oneshot::channel();
        let _ = self.writes.send(Write { commands, responder });
        response.await.unwrap_or_else(|_| Err(Error::TimedOut("the connection to the target has ended".to_owned())))
    }

    /// Returns when no earlier write, of this or another process, can be applied any more.
    pub(crate) async fn settle(&self) -> Result<()> {
        self.write(Commands::default()).await.map(drop)
    }

    /// Deletes the lock. Earlier writes cannot be applied afterwards either.
    pub(crate) async fn unlock(&self) -> Result<()> {
        self.write(command!["UNLINK", self.lock]).await.map(drop)
    }

    /// Converts a local time to the target's clock. Both are milliseconds since the Unix epoch.
    pub(crate) fn target_time(&self, local_ms: i64) -> i64 {
        local_ms.saturating_add(self.clock_offset_ms.load(Ordering::Relaxed))
    }
}

/// The local time in milliseconds since the Unix epoch.
pub(crate) fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX))
}

/// Milliseconds by which the server's clock is ahead of the local one.
pub(crate) async fn clock_offset_ms(connection: &Connection) -> Result<i64> {
    // The time of the first call may include that of connecting.
    connection.call(command!["TIME"]).await?;
    let before = now_ms();
    let replies = connection.call(command!["TIME"]).await?;
    Ok(parse_time_ms(&replies[0])?.saturating_sub(before.midpoint(now_ms())))
}

/// Converts the reply to TIME to milliseconds since the Unix epoch.
pub(crate) fn parse_time_ms(reply: &Reply) -> Result<i64> {
    let [seconds, microseconds] = reply.element().first()?;
    Ok(seconds.parse::<i64>()?.saturating_mul(1_000).saturating_add(microseconds.parse::<i64>()? / 1_000))
}

struct Task {
    link: Link,
    /// The name of the lock. Its value is `process`, a space, and `generation`.
    lock: String,
    process: String,
    generation: u64,
    /// The connection on which the server has confirmed WATCH, while the lock had the current value.
    watching: Option<Arc<Connection>>,
    clock_offset_ms: Arc<AtomicI64>,
}

impl Task {
    async fn run(mut self, mut received: mpsc::UnboundedReceiver<Write>) {
        let mut next = received.recv().await;
        while let Some(first) = next.take() {
            let mut work = first.commands.work();
            let mut bytes = first.commands.bytes().len();
            let mut writes = vec![first];
            while let Ok(write) = received.try_recv() {
                work += write.commands.work();
                bytes += write.commands.bytes().len();
                if WORK_MAX < work || BYTES_MAX < bytes {
                    next = Some(write);
                    break;
                }
                writes.push(write);
            }
            match self.execute(&writes).await {
                // Nothing was applied. Separate transactions show which write is refused.
                Err(Error::Rejected(_)) if 1 < writes.len() => {
                    for write in writes {
                        let outcome = self.execute(std::slice::from_ref(&write)).await;
                        respond(vec![write], outcome);
                    }
                }
                outcome => respond(writes, outcome),
            }
            if next.is_none() {
                next = received.recv().await;
            }
        }
    }

    /// Returns the outcome of each write, or an error if the transaction has failed as a whole.
    async fn execute(&mut self, writes: &[Write]) -> Result<Vec<Result<Vec<Reply>>>> {
        let connection = match self.watching.take() {
            Some(connection) if !connection.has_failed() => connection,
            _ => self.take_lock().await.map_err(|error| match error {
                Error::Rejected(cause) | Error::Changed(cause) => Error::Refused(cause),
                error => error,
            })?,
        };
        let mut transaction = command!["MULTI"];
        writes.iter().for_each(|write| transaction.extend(&write.commands));
        let queued = transaction.count();
        let replies = connection.send(transaction.and(&command!["EXEC"]).and(&self.watch())).await?;
        let (executed, watched) = replies.split_at(queued + 1);
        if self.is_watched(watched) {
            self.watching = Some(connection.clone());
        }
        // The reply to a refused command explains more than that to EXEC.
        executed.iter().try_for_each(|reply| connection.check(reply)).inspect_err(|_| self.watching = None)?;
        let exec = &executed[queued];
        if exec.element().is_null() {
            self.watching = None;
            return Err(Error::Unavailable(format!("{}: {} has changed", connection.name(), self.lock)));
        }
        let results = exec.element().items()?;
        if results.len() != queued - 1 {
            return Err(Error::Refused(format!("{}: the reply to EXEC is incomplete", connection.name())));
        }
        let mut results = results.map(|result| Reply(exec.0.slice_ref(result.encoded())));
        let outcome = |write: &Write| {
            let replies: Vec<Reply> = results.by_ref().take(write.commands.count()).collect();
            replies.iter().try_for_each(|reply| connection.check(reply))?;
            Ok(replies)
        };
        Ok(writes.iter().map(outcome).collect())
    }

    /// Changes the lock, which makes earlier transactions fail, and watches it.
    async fn take_lock(&mut self) -> Result<Arc<Connection>> {
        let connection = self.link.connection();
        let replies = connection.call(command!["UNWATCH"].and(&command!["GET", self.lock])).await?;
        let holder = replies[1].element().bytes().ok();
        if 0 < self.generation && holder.is_some_and(|holder| !holder.starts_with(self.process.as_bytes())) {
            return Err(Error::Refused("another `millstream migrate` from the same source has taken over".to_owned()));
        }
        self.clock_offset_ms.store(clock_offset_ms(&connection).await?, Ordering::Relaxed);
        // If the first attempt fails, the lock may still be that of an earlier process, so `generation` must stay 0.
        let value = format!("{} {}", self.process, self.generation + 1);
        let replies = connection.call(command!["SET", self.lock, value].and(&self.watch())).await?;
        self.generation += 1;
        match self.is_watched(&replies[1..]) {
            true => Ok(connection),
            false => Err(Error::Unavailable(format!("{}: {} has changed", connection.name(), self.lock))),
        }
    }

    fn watch(&self) -> Commands {
        command!["WATCH", self.lock].and(&command!["GET", self.lock])
    }

    /// Checks the replies to [`Task::watch`].
    fn is_watched(&self, replies: &[Reply]) -> bool {
        let value = format!("{} {}", self.process, self.generation);
        matches!(replies, [watch, get] if watch.element().error().is_none() && get.element().bytes() == Ok(value.as_bytes()))
    }
}

fn respond(writes: Vec<Write>, outcome: Result<Vec<Result<Vec<Reply>>>>) {
    let outcomes = outcome.unwrap_or_else(|error| vec![Err(error); writes.len()]);
    for (write, outcome) in writes.into_iter().zip(outcomes) {
        let _ = write.responder.send(outcome);
    }
}
