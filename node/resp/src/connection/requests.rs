//! Takes the requests from the input of a connection, checks their permission, and parses them.

use std::io;

use bytes::Bytes;
use millstream_node_service::SCRIPTS_DISABLED;
use millstream_node_world::{leave_runtime, leave_runtime_if_slow};
use millstream_streams::redis::CommandSpec;
use millstream_streams::redis::arguments::{ErrorReply, is_word};
use millstream_streams::redis::call::Call;
use millstream_streams::redis::dispatch;
use millstream_streams::redis::local::Local;
use millstream_streams::redis::{Flag, Resp, Version};
use millstream_streams::{ClusterLimit, Command};
use tokio::time::Instant;

use super::debezium::DebeziumSink;
use super::pipeline::{Pipeline, Request, Work};
use super::{Connection, bullmq, unauthenticated_bounds};
use crate::errors;
use crate::protocol::request::{Bounds, ProtocolError};

/// The bytes that a request may have beside the largest value: its name, its key and its options.
const OTHER_ARGUMENTS_BYTES: usize = 64 << 10;

/// A request with more bytes is executed off the runtime.
const LARGE_BYTES: usize = 2 << 20;
/// An argument takes about as long as this many bytes.
const ARGUMENT_WORK_BYTES: usize = 512;

/// What remains to be done for a request.
enum Next {
    Reply(Resp),
    Execute(Request),
    /// This node denies the request, but its copy of the users may be outdated.
    CheckAgain(Vec<Bytes>),
}

impl Connection {
    /// Executes all complete requests in the input, and adds their replies to the output.
    pub(super) async fn execute_buffered(&mut self) -> io::Result<()> {
        let mut pipeline = Pipeline::default();
        let mut again = None;
        let mut has_begun = false;
        while !self.closing {
            let next = match again.take() {
                None => self.wire.next(self.bounds()).inspect(|request| {
                    if request.is_some() {
                        self.count_request();
                    }
                }),
                request => Ok(request),
            };
            if let Ok(Some(request)) = &next {
                if self.is_large(request) {
                    leave_runtime().await;
                } else if std::mem::replace(&mut has_begun, true) {
                    leave_runtime_if_slow().await;
                }
            }
            match next {
                Ok(Some(request)) => match self.begin(request, &pipeline) {
                    Next::CheckAgain(request) => {
                        self.finish(&mut pipeline).await?;
                        self.wire.send_some().await?;
                        self.update_caller().await;
                        again = Some(request);
                    }
                    Next::Reply(reply) => self.submit_reply(&mut pipeline, reply).await?,
                    Next::Execute(request) => self.submit(&mut pipeline, request).await?,
                },
                Ok(None) if pipeline.has_several() && self.read_rest().await => self.report_memory(),
                Ok(None) if pipeline.is_empty() => break,
                // A group read adds input to the buffer while it waits, so the buffer must be checked again afterwards.
                Ok(None) => self.finish(&mut pipeline).await?,
                Err(ProtocolError::TooLarge { name }) => {
                    self.count_request();
                    let text = self.too_large(&name);
                    let text = self.reject_request(&[name], text);
                    self.submit_reply(&mut pipeline, Resp::Error(text)).await?;
                }
                Err(error @ ProtocolError::Http) => {
                    self.server.warn_of_http(&self.client);
                    // Closed at once, before any line of the request is executed.
                    return Err(io::Error::new(io::ErrorKind::InvalidData, error));
                }
                Err(error) => {
                    self.finish(&mut pipeline).await?;
                    self.reply(Resp::Error(format!("ERR Protocol error: {error}")));
                    self.closing = true;
                }
            }
        }
        self.finish(&mut pipeline).await
    }

    /// Returns true if it may take long to check, parse or answer a request, or the transaction that it may end.
    fn is_large(&self, request: &[Bytes]) -> bool {
        let queued = self.multi.as_ref().map_or(0, |multi| multi.bytes);
        LARGE_BYTES < queued + request.iter().map(|argument| argument.len() + ARGUMENT_WORK_BYTES).sum::<usize>()
    }

    fn count_request(&self) {
        self.server.count(&self.server.statistics.requests);
        if let Some(meter) = &self.wire.meter {
            meter.count_call();
        }
    }

    /// Adds input that is in the socket already, so that it can share the commit. Returns whether there was some.
    async fn read_rest(&mut self) -> bool {
        // After an error, the requests that have arrived are still executed.
        !self.server.clients.is_stopping() && self.wire.read_now().await.unwrap_or(false)
    }

    /// The limits of the next request. It has room for the largest value or entry.
    pub(super) fn bounds(&self) -> Bounds {
        let options = &self.server.options;
        if self.caller.is_err() {
            return unauthenticated_bounds(options);
        }
        let argument_bytes_max = self.limit(ClusterLimit::String).max(self.server.service.limits.entry_bytes_max);
        let request_bytes_max = argument_bytes_max + OTHER_ARGUMENTS_BYTES;
        Bounds { arguments_max: options.arguments_max, argument_bytes_max, request_bytes_max }
    }

    /// The error for a request whose arguments are too large.
    fn too_large(&self, name: &[u8]) -> String {
        if let Err(why) = &self.caller {
            return errors::denied(why);
        }
        match is_word(name, "XADD") {
            true => format!("ERR an entry may have {} bytes at most", self.server.service.limits.entry_bytes_max),
            false => self.limit_error(ClusterLimit::String),
        }
    }

    /// Checks and parses a request. Answers it if that does not depend on the requests before it.
    fn begin(&mut self, arguments: Vec<Bytes>, pipeline: &Pipeline) -> Next {
        let found = match dispatch::find(&arguments) {
            Ok(found) => found,
            Err(ErrorReply { text, .. }) => return self.reject(dispatch::lookup(&arguments).ok(), &arguments, text),
        };
        // Before the check of permissions, because the sink continues after that error.
        if found.name == "client|setname" {
            self.debezium = DebeziumSink::detect(&arguments);
        }
        if bullmq::completes_job(found, &arguments) {
            self.completes_job = true;
        }
        let names = (found.command, found.subcommand);
        let began = Instant::now();
        self.client.with_info(|info| (info.command, info.last_used) = (names, Some(began)));
        self.last_used = began;
        if pipeline.is_empty() {
            // Requests that share a log entry also share a permission as of one change of the users.
            self.refresh_caller();
        }
        // A client that begins with a login must not count for the default user.
        if self.wire.meter.is_none()
            && !found.has(Flag::NoAuth)
            && let Err(error) = self.count_for_user()
        {
            return Next::Reply(error.into());
        }
        if let Err(why) = self.permit(found, &arguments) {
            if self.may_be_outdated(&why) {
                return Next::CheckAgain(arguments);
            }
            let text = self.refuse(&why, found, None);
            return self.reject(Some(found), &arguments, text);
        }
        if let Err(ErrorReply { text, .. }) = self.check_subscriber_mode(found) {
            return self.reject(Some(found), &arguments, text);
        }
        if self.multi.is_some() && found.is_queued_by_multi() {
            return Next::Reply(self.queue(found, arguments));
        }
        let is_first = std::mem::take(&mut self.is_new);
        let work = match self.parse(found, &arguments, self.db) {
            Err(ErrorReply { text, .. }) => Err(Resp::Error(text)),
            Ok(Call::Reply(reply)) => Err(reply),
            // A load balancer checks a node with PING on a new connection. Later, clients use it to check the connection.
            Ok(Call::Local(Local::Ping)) if is_first && self.server.discovery.is_cut_off() => {
                Err(Resp::Error("MASTERDOWN this node reaches no leader; use another node".into()))
            }
            // It begins a batch, so it must wait for the end of the previous one.
            Ok(ping @ Call::Local(Local::Ping)) if self.debezium.is_some() => Ok(Work::Call(ping)),
            Ok(Call::Local(Local::Exec)) if self.watched.is_none() && self.permits_queued() => {
                self.end_multi().map(Work::Transaction)
            }
            Ok(Call::Local(local)) => {
                self.answer_at_once(local, &arguments).map_or(Ok(Work::Call(Call::Local(local))), Err)
            }
            Ok(call) => Ok(Work::Call(call)),
        };
        match work {
            Ok(work) => Next::Execute(Request { found, arguments, work }),
            Err(reply) => {
                self.server.statistics.count_call(found, began.elapsed(), reply.is_error());
                Next::Reply(reply)
            }
        }
    }

    /// Refuses a request before its execution. `found` is `None` for an unknown command.
    fn reject(&mut self, found: Option<&CommandSpec>, request: &[Bytes], error: String) -> Next {
        if let Some(found) = found {
            self.server.statistics.count_rejection(found);
        }
        Next::Reply(Resp::Error(self.reject_request(request, error)))
    }

    /// Parses a request with keys in the database `db`.
    pub(super) fn parse(&self, found: &'static CommandSpec, request: &[Bytes], db: u8) -> Result<Call, ErrorReply> {
        self.complete(dispatch::parse(found, request, db)?)
    }

    /// Adds to the commands of a call what they need of this node and this connection.
    pub(super) fn complete(&self, mut call: Call) -> Result<Call, ErrorReply> {
        let limits = &self.server.service.limits;
        call.check_entry_size(limits.entry_bytes_max)?;
        self.count_own_subscribers(&mut call);
        let Call::Execute(operation) = &mut call else { return Ok(call) };
        let settings = self.server.settings.of_streams();
        for command in &mut operation.commands {
            command.complete(settings, || self.server.world.random.next_u64());
            if let Command::Nack(nack) = command {
                nack.consumer = self.deliveries.sender(nack);
            }
            if let Command::RunScript(run) = command {
                if !limits.allows_scripts && !run.is_call() {
                    return Err(ErrorReply { text: SCRIPTS_DISABLED.to_owned(), is_limit: true });
                }
                run.user = self.caller.as_ref().map_err(|why| ErrorReply::new(errors::denied(why)))?.name().to_owned();
                run.is_resp3 = self.version == Version::Three;
            }
        }
        Ok(call)
    }
}
