//! XREAD, XREADGROUP and pops, which may wait: for entries or elements, the timeout, CLIENT UNBLOCK, or the end of the connection.
//!
//! If the node loses its leader, stops or is held, a call that may wait gets no error. Its connection is closed, as if Redis were
//! down.

use std::future::Future;
use std::sync::OnceLock;
use std::task::Poll;
use std::time::Duration;

use millstream_node_service::{Blocking, Committed, Error, Freshness, Unavailable, nothing_delivered};
use millstream_streams::limits::GROUP_READ_STREAMS_MAX;
use millstream_streams::redis::call::Wait;
use millstream_streams::redis::streams::reads;
use millstream_streams::redis::{Resp, encode, to_resp};
use millstream_streams::{Command, Query, ReadGroup, ReadStreams, Refusal, Reply, ValuesWritten, WriteValues};
use tokio::time::Instant;

use super::Connection;
use super::parts;
use super::subscription_state::mailbox_changed;
use crate::server::clients::{Blocked, Client, Unblock};

/// BLOCK 0: ten years.
const FOREVER: Duration = Duration::from_secs(10 * 365 * 86_400);

fn deadline(wait: Wait) -> Instant {
    let now = Instant::now();
    let most = now + FOREVER;
    match wait {
        Wait::Forever => most,
        Wait::For(wait) => now.checked_add(wait).map_or(most, |end| end.min(most)),
    }
}

/// The reply after CLIENT UNBLOCK ERROR.
fn unblocked() -> Resp {
    Resp::Error("UNBLOCKED client unblocked via CLIENT UNBLOCK".into())
}

/// Resolves when CLIENT UNBLOCK or a dismissal ends the current wait.
async fn until_unblocked(client: &Client, blocked: &OnceLock<Blocked<'_>>) -> Unblock {
    loop {
        client.unblocked.notified().await;
        // Not if it was meant for an earlier wait.
        if let Some(how) = blocked.get().and_then(Blocked::ended) {
            return how;
        }
    }
}

impl Connection {
    /// XREAD with BLOCK. `None`: the connection ends.
    pub(super) async fn wait_and_read(&mut self, read: ReadStreams, count: Option<u64>, wait: Wait) -> Option<Resp> {
        if let Err(refusal) = Command::from(Query::Read(read.clone())).check() {
            return Some(Resp::Error(format!("ERR {refusal}")));
        }
        let began = match self.begin_wait().await {
            Ok(began) => began,
            Err(error) => return Some(self.failed(&error)),
        };
        let server = self.server.clone();
        let service = &server.service;
        let deadline = Some(deadline(wait));
        let client = self.client.clone();
        // The client counts as blocked only once its position is fixed: others may rely on that.
        let blocked: OnceLock<Blocked<'_>> = OnceLock::new();
        let on_blocked = || {
            blocked.get_or_init(|| Blocked::new(&server.clients, &client));
        };
        let bytes_max = service.limits.response_bytes_max;
        let reading = service.read(Freshness::Linearizable, read.clone(), bytes_max, deadline, on_blocked);
        let cancel = until_unblocked(&client, &blocked);
        let found = tokio::select! {
            biased;
            found = self.while_there(reading) => found?,
            how = cancel => match how {
                Unblock::Error => return Some(unblocked()),
                Unblock::Timeout => return Some(Resp::NullArray),
                Unblock::Close => return self.close_without_reply(),
            }
        };
        // It no longer waits.
        drop(blocked);
        self.deadline.note(&found, began, server.options.wait);
        Some(match found {
            Ok(found) => self.reply_to_read(read, count, found).await,
            Err(error) if self.disconnects_after(&error) => return None,
            Err(error) => self.failed(&error),
        })
    }

    /// XREADGROUP. `None`: the connection ends; entries of a delivery in progress stay pending, as in Redis.
    pub(crate) async fn read_group(&mut self, read: ReadGroup, count: Option<u64>, wait: Option<Wait>) -> Option<Resp> {
        let began = match self.begin_write().await {
            Ok(began) => began,
            Err(error) => return Some(self.failed(&error)),
        };
        let server = self.server.clone();
        let client = self.client.clone();
        let blocked: OnceLock<Blocked<'_>> = OnceLock::new();
        let on_blocked = || {
            blocked.get_or_init(|| Blocked::new(&server.clients, &client));
        };
        let cancel = async {
            until_unblocked(&client, &blocked).await;
        };
        let deadline = wait.map_or_else(Instant::now, deadline);
        let arrivals = self.wire.arrivals();
        let caller = match &self.caller {
            Ok(caller) => caller.clone(),
            Err(why) => return Some(self.failed(&Error::Denied(why.clone()))),
        };
        let blocking = Blocking { on_blocked: &on_blocked, ..Blocking::until(deadline, cancel) };
        let reading = async {
            if GROUP_READ_STREAMS_MAX < read.streams.len() {
                return Box::pin(parts::read_in_parts(&server, &caller, &read, blocking)).await;
            }
            let committed = server.service.execute_waiting(None, &caller, &read.clone().into(), blocking).await?;
            Ok(committed.unwrap_or_else(|| nothing_delivered(&read)))
        };
        let done = self.while_there(reading).await?;
        if let Ok(committed) = &done
            && 0 < committed.log_index
        {
            self.end_write(arrivals, committed.log_index, committed.work_time);
        }
        self.deadline.note(&done, began, server.options.wait);
        let ended = blocked.get().and_then(Blocked::ended);
        // It no longer waits.
        drop(blocked);
        Some(match done {
            Ok(committed) if committed.entries.is_empty() && ended == Some(Unblock::Error) => unblocked(),
            Ok(committed) if committed.entries.is_empty() && ended == Some(Unblock::Close) => {
                return self.close_without_reply();
            }
            Ok(committed) => {
                let operation = reads::xreadgroup_operation(read, count);
                Box::pin(self.write_completely(operation, Some((committed.outcome, committed.entries)))).await
            }
            Err(error) if wait.is_some() && self.disconnects_after(&error) => return None,
            Err(Error::Refused(refusal)) => {
                reads::xreadgroup_operation(read, count).reply_to_command((Err(refusal), Vec::new()))
            }
            Err(error) => self.failed(&error),
        })
    }

    /// BLPOP and its relatives. `None`: the connection ends; the element of a pop in progress is lost, as in Redis.
    pub(super) async fn wait_and_pop(&mut self, write: WriteValues, wait: Wait) -> Option<Resp> {
        let (began, caller) = match (self.begin_write().await, &self.caller) {
            (Ok(began), Ok(caller)) => (began, caller.clone()),
            (Err(error), _) => return Some(self.failed(&error)),
            (_, Err(why)) => return Some(self.failed(&Error::Denied(why.clone()))),
        };
        let server = self.server.clone();
        let client = self.client.clone();
        let command = write.into();
        let blocked: OnceLock<Blocked<'_>> = OnceLock::new();
        let on_blocked = || {
            blocked.get_or_init(|| Blocked::new(&server.clients, &client));
        };
        let cancel = async {
            until_unblocked(&client, &blocked).await;
        };
        let blocking = Blocking { on_blocked: &on_blocked, ..Blocking::until(deadline(wait), cancel) };
        let popping = server.service.execute_waiting(None, &caller, &command, blocking);
        let done = self.while_there(popping).await?;
        self.deadline.note(&done, began, server.options.wait);
        let ended = blocked.get().and_then(Blocked::ended);
        Some(match done {
            Ok(Some(Committed { outcome: Ok(Reply::ValuesWritten(ValuesWritten(popped))), log_index, .. })) => {
                self.last_write = self.last_write.max(log_index);
                to_resp(&popped)
            }
            Ok(Some(_)) => encode::mismatched(),
            Ok(None) if ended == Some(Unblock::Error) => unblocked(),
            Ok(None) if ended == Some(Unblock::Close) => return self.close_without_reply(),
            Ok(None) => Resp::NullArray,
            Err(error) if self.disconnects_after(&error) => return None,
            Err(error) => self.failed(&error),
        })
    }

    /// Ends a blocking call that this node cannot serve, and that has had no effect.
    fn close_without_reply(&mut self) -> Option<Resp> {
        (self.closing, self.delays_closing) = (true, true);
        None
    }

    /// Closes the connection and returns true if a blocking call has failed because this node cannot serve it. A full
    /// disk and overload remain errors, because the operator needs their reason and another node would not help.
    fn disconnects_after(&mut self, error: &Error) -> bool {
        match error {
            Error::Unavailable(Unavailable::DiskFull { .. } | Unavailable::Overloaded { .. }) => false,
            Error::Unavailable(why) => {
                self.disconnect_unavailable(why);
                true
            }
            Error::Refused(Refusal::Held) => {
                self.close_without_reply();
                true
            }
            _ => false,
        }
    }

    /// Runs `work`, and drops it if the client disconnects while it waits. Meanwhile the connection sends earlier replies and
    /// messages, and keeps what the client sends, up to a limit. A client that has only closed its sending side still gets its reply.
    pub(crate) async fn while_there<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        let client = self.client.clone();
        let is_blocked = || client.with_info(|info| info.blocked);
        let ahead_max = self.bounds().request_bytes_max;
        let mut work = std::pin::pin!(work);
        let mut input_ended = false;
        loop {
            // A blocked connection reads all input, as it would not notice the end of the connection otherwise.
            let has_room = self.wire.has_room() || is_blocked();
            if ahead_max < self.wire.ahead() {
                tracing::debug!(client = client.id, "a blocked client has sent too much, and is disconnected");
                break;
            }
            // Without a leader, nothing can be learned about a delivery in progress.
            let node = self.server.service.node();
            let is_hopeless = || client.is_dismissed() && is_blocked() && node.time_without_leader().is_some();
            // Whether the work is blocked is known only after it has been polled.
            let working = std::future::poll_fn(|cx| match work.as_mut().poll(cx) {
                Poll::Ready(done) => Poll::Ready(Some(done)),
                Poll::Pending if (input_ended || !has_room) && is_blocked() => Poll::Ready(None),
                Poll::Pending if is_hopeless() => Poll::Ready(None),
                Poll::Pending => Poll::Pending,
            });
            let mailbox = self.mailbox();
            tokio::select! {
                biased;
                done = working => match done {
                    Some(done) => return Some(done),
                    None if input_ended || is_hopeless() => break,
                    None => {}
                },
                more = self.wire.exchange(has_room && !input_ended) => input_ended |= !more.unwrap_or(false),
                () = mailbox_changed(mailbox.as_deref()) => {}
            }
            if mailbox.is_some() {
                Box::pin(self.deliver_waiting_messages()).await;
                // The subscriber was disconnected. Work that is not blocked still gets its reply.
                input_ended |= self.subscriptions.is_none();
            }
            self.report_memory();
        }
        self.closing = true;
        None
    }
}
