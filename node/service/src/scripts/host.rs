//! Executes the calls of one script.

use std::cell::RefCell;

use bytes::Bytes;
use millstream_node_access::{Account, Denied, RefusedIn};
use millstream_node_replica::Sandbox;
use millstream_scripts::{Abort, CallFlags, CodeQuota, Host};
use millstream_streams::levels::VERSION_0_8;
use millstream_streams::redis::arguments::{ErrorReply, Parsed};
use millstream_streams::redis::call::{Call, Executed, Operation};
use millstream_streams::redis::complete::{Progress, Recipient};
use millstream_streams::redis::local::{self, Local};
use millstream_streams::redis::{CommandSpec, Flag, Resp, describe, dispatch, encode, listings, pages};
use millstream_streams::{
    Blob, BlockError, Calls, ClusterLimit, Command, Query, Refusal, Reply, RunScript, SCRIPTS_DB, StreamSettings,
};

use super::code_quota::code_quota;
use super::deadline::{Deadline, TimeLimit};
use super::stopwatch::Stopwatch;
use crate::Service;
use crate::audit::log::Action;
use crate::audit::rules::{Overwrite, join_losses};

/// The memory of a write besides its arguments, in bytes.
const WRITE_BYTES: usize = 192;

/// What scripts need of the node that runs them.
#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    pub(super) service: &'a Service,
    /// What the scripts of the round have done that the audit log records, with their users.
    pub(super) actions: &'a RefCell<Vec<(String, Action)>>,
    pub(super) deadline: &'a Deadline,
}

pub(super) struct ScriptHost<'h, 'r, 'a, 'c> {
    calls: &'h mut Calls<'a, 'c>,
    sandbox: &'r Sandbox<'r>,
    stopwatch: &'h mut Stopwatch<'r>,
    limit: TimeLimit,
    account: &'h Account,
    node: Node<'h>,
    /// SELECT changes it until the script ends.
    db: u8,
    settings: StreamSettings,
    /// As in Redis, the limit on memory refuses only the first write of a script, so that no script ends halfway.
    has_written: bool,
    /// For commands that choose at random.
    seed: u64,
    /// The reply to TIME, once the script has called it.
    time_us: Option<u64>,
    failure: Option<BlockError>,
    /// For the audit log.
    actions: Vec<Action>,
    pub(super) written: Written,
}

/// The size of the writes of a script. The scripts of a transaction share it.
#[derive(Clone, Copy, Default)]
pub(super) struct Written {
    /// The memory that they take beyond their bytes in the log.
    overhead_bytes: usize,
    logged_bytes: usize,
    /// The size of the scripts' requests.
    pub(super) request_bytes: usize,
}

fn aborted(refusal: &Refusal) -> Abort {
    Abort(format!("ERR {refusal}"))
}

fn find(request: &[Bytes]) -> Parsed<&'static CommandSpec> {
    dispatch::find(request).map_err(|_| match dispatch::lookup(request).is_err() {
        true => ErrorReply::err("Unknown Redis command called from script"),
        false => ErrorReply::err("Wrong number of args calling Redis command from script"),
    })
}

fn not_allowed() -> ErrorReply {
    ErrorReply::err("This Redis command is not allowed from script")
}

impl<'h, 'r, 'a, 'c> ScriptHost<'h, 'r, 'a, 'c> {
    pub(super) fn new(
        calls: &'h mut Calls<'a, 'c>,
        sandbox: &'r Sandbox<'r>,
        stopwatch: &'h mut Stopwatch<'r>,
        limit: TimeLimit,
        account: &'h Account,
        node: Node<'h>,
        script: &RunScript,
    ) -> Self {
        let seed = stopwatch.next_check.as_nanos() as u64;
        Self {
            calls,
            sandbox,
            stopwatch,
            limit,
            account,
            node,
            db: script.db,
            settings: script.settings.unwrap_or(StreamSettings::INITIAL),
            has_written: false,
            seed,
            time_us: None,
            failure: None,
            actions: Vec::new(),
            written: Written::default(),
        }
    }

    /// Fails if the store could not be read.
    pub(super) fn finish(self) -> Result<(), BlockError> {
        let actions = join_losses(self.actions).into_iter().map(|action| (self.account.user.name.clone(), action));
        self.node.actions.borrow_mut().extend(actions);
        self.failure.map_or(Ok(()), Err)
    }

    /// As in Redis, the time stands still during a script, and differs between scripts: rate limiters name requests by it.
    fn time_us(&mut self) -> u64 {
        *self.time_us.get_or_insert_with(|| self.sandbox.unique_time_us())
    }

    /// Checks and parses a call of the script.
    fn prepare(&mut self, request: &[Bytes], flags: CallFlags) -> Parsed<Call> {
        let found = find(request)?;
        if found.has(Flag::NoScript) {
            return Err(not_allowed());
        }
        if let Err(denied) = self.account.check_words(found, request) {
            self.node.service.access.log.add(
                &denied,
                &self.account.user.name,
                found.command,
                RefusedIn::Script,
                String::new(),
            );
            return Err(ErrorReply::err(format!("ACL failure in script: {}", permission_error(&denied))));
        }
        if flags.read_only && found.changes_state() {
            return Err(ErrorReply::err("Write commands are not allowed from read-only scripts."));
        }
        let mut arguments = dispatch::arguments(found, request, self.db);
        let reply = match dispatch::without_waiting(found, dispatch::parse(found, request, self.db)?) {
            Call::Local(Local::Ping) => local::ping(arguments.rest())?,
            Call::Local(Local::Echo) => Resp::Bulk(arguments.next()?.clone()),
            Call::Local(Local::Time) => local::time(self.time_us()),
            Call::Local(Local::Info) => {
                let text = self.node.service.node().redis_server().map(|server| server.info(arguments.rest()));
                Resp::Verbatim(text.ok_or_else(|| ErrorReply::err("INFO needs a leader that serves Redis clients"))?)
            }
            Call::Local(Local::Command(subcommand)) => describe::answer(subcommand, arguments.rest())?,
            // A script does not wait, and no disk has its writes yet.
            Call::Local(Local::Wait) => arguments.integer().and(arguments.integer()).map(|_| Resp::Integer(0))?,
            Call::Local(Local::WaitAof) => {
                (0..3).try_for_each(|_| arguments.integer().map(drop))?;
                Resp::Array(vec![Resp::Integer(0); 2])
            }
            Call::Local(Local::Select) => {
                self.db = arguments.database()?;
                Resp::OK
            }
            call => return call.check_entry_size(self.node.service.limits.entry_bytes_max).map(|()| call),
        };
        Ok(Call::Reply(reply))
    }

    fn execute(&mut self, mut operation: Operation) -> Result<Resp, Abort> {
        if let Some(error) = operation.deferred_error().filter(|error| error.is_limit) {
            self.limit_reached(&error.text)?;
        }
        for command in &mut operation.commands {
            self.seed = self.seed.rotate_left(17).wrapping_add(self.calls.state().clock_ms());
            command.complete(self.settings, || self.seed);
        }
        let mut entry_bytes = 0;
        if let [command @ (Command::WriteValues(_) | Command::Query(Query::Values(_)))] = &operation.commands[..]
            && !listings::is_random_key(command)
        {
            // Another command on values is never continued.
            let executed = self.execute_command(command, &mut entry_bytes)?;
            return Ok(operation.reply_to_command(executed));
        }
        let mut progress = Progress::new(operation, Recipient::Script);
        while let Some(command) = progress.next_command() {
            let executed = self.execute_command(&command, &mut entry_bytes)?;
            progress.add(executed);
        }
        Ok(progress.reply())
    }

    /// Limits the memory that writes take beyond their bytes in the log. Every replica decodes all writes of a script at once, and a
    /// short argument then takes ten times its size.
    fn count_write(&mut self, request: &[Bytes], logged_bytes: usize) -> Result<(), Abort> {
        let memory_bytes = WRITE_BYTES + request.iter().map(|word| size_of::<Blob>() + word.len()).sum::<usize>();
        self.written.overhead_bytes += memory_bytes.saturating_sub(logged_bytes);
        self.written.logged_bytes += logged_bytes;
        self.check_request(self.written.overhead_bytes)?;
        self.limit.check_writes(self.written.logged_bytes.saturating_sub(self.written.request_bytes)).map_err(Abort)
    }

    /// Adds the size of the returned entries and rows to `entry_bytes`, and stops a script that has reached a limit.
    fn execute_command(&mut self, command: &Command, entry_bytes: &mut u64) -> Result<Executed, Abort> {
        let declared = (command.declares_schedules() && VERSION_0_8 <= self.calls.state().feature_level())
            .then(|| command.clone().declared_by(&self.account.user));
        let command = declared.as_ref().unwrap_or(command);
        let action = Action::of(command, &|key| self.calls.state().key_summary(key));
        let overwritten: Vec<_> =
            Overwrite::of(command).map(|it| it.actions(self.calls.state()).collect()).unwrap_or_default();
        let executed = match command {
            Command::Query(_) => self.calls.execute(command),
            _ => self.stopwatch.time_write(|| self.calls.execute(command)),
        };
        let (mut outcome, entries) = executed.map_err(|error| {
            self.failure = Some(error);
            Abort("ERR the store cannot be read".to_owned())
        })?;
        self.node.service.update_outcome(command, &mut outcome);
        listings::hide_names(command, &mut outcome, self.account);
        if let Ok(reply) = &outcome {
            self.actions.extend(action.into_iter().chain(overwritten).filter_map(|action| action.with_reply(reply)));
        }
        match command.reached_limit(&outcome, false, false) {
            Some(limit @ Refusal::LimitReached { .. }) => return Err(aborted(&limit)),
            // The script decides what follows from a condition that fails.
            Some(Refusal::KeyLastIdDiffers { .. }) | None => {}
            Some(limit) => self.limit_reached(&limit.to_string())?,
        }
        *entry_bytes += encode::entry_bytes(&entries);
        if let Ok(Reply::Answer(page)) = &outcome {
            *entry_bytes += pages::row_bytes(page) as u64;
        }
        let limits = self.calls.state().limits();
        if limits.get(ClusterLimit::Reply) < *entry_bytes {
            return Err(aborted(&limits.refusal(ClusterLimit::Reply)));
        }
        self.calls.check_size().map_err(|limit| aborted(&limit))?;
        self.poll()?;
        Ok((outcome, entries))
    }
}

fn permission_error(denied: &Denied) -> String {
    match denied {
        Denied::Action { user, action } => format!("User {user} has no permissions to run the '{action}' command"),
        Denied::Channel { .. } => "No permissions to access a channel".to_owned(),
        _ => "No permissions to access a key".to_owned(),
    }
}

impl Host for ScriptHost<'_, '_, '_, '_> {
    fn call(&mut self, request: &[Bytes], flags: CallFlags) -> Result<Resp, Abort> {
        let operation = match self.prepare(request, flags) {
            Ok(Call::Execute(operation)) => operation,
            Ok(Call::Reply(reply)) => return Ok(reply),
            Ok(_) => return Ok(not_allowed().into()),
            Err(error) if error.is_limit => return self.limit_reached(&error.text).map(|()| error.into()),
            Err(ErrorReply { text, .. }) => return Ok(Resp::Error(text)),
        };
        let may_grow = operation.commands.first().is_some_and(Command::may_add_values);
        if may_grow && !self.has_written && !flags.allow_oom && self.is_out_of_memory() {
            return Ok(encode::refused(&Refusal::OutOfMemory));
        }
        let publishes = matches!(operation.commands.first(), Some(Command::Publish(_)));
        self.has_written |= !operation.is_read_only() && !publishes;
        let effect_bytes = self.calls.effect_bytes();
        let reply = self.execute(operation)?;
        match self.calls.effect_bytes().saturating_sub(effect_bytes) {
            0 => Ok(reply),
            logged_bytes => self.count_write(request, logged_bytes).map(|()| reply),
        }
    }

    fn call_internal(&mut self, request: &[Bytes]) -> Result<Resp, Abort> {
        match dispatch::find(request).and_then(|found| dispatch::parse(found, request, SCRIPTS_DB)) {
            Ok(Call::Execute(operation)) => self.execute(operation),
            Ok(Call::Reply(reply)) => Ok(reply),
            Ok(_) => Ok(encode::mismatched()),
            Err(ErrorReply { text, .. }) => Ok(Resp::Error(text)),
        }
    }

    fn is_permitted(&mut self, request: &[Bytes]) -> Result<bool, String> {
        let found = dispatch::find(request).map_err(|_| match dispatch::lookup(request).is_err() {
            true => "ERR Invalid command passed to redis.acl_check_cmd()".to_owned(),
            false => "ERR Wrong number of args for redis.acl_check_cmd()".to_owned(),
        })?;
        Ok(self.account.check_words(found, request).is_ok())
    }

    fn accepts_writes(&self) -> bool {
        self.node.service.replica.hold().is_none()
    }

    fn code_quota(&self) -> Option<CodeQuota> {
        code_quota(self.calls.state(), &self.account.user)
    }

    fn is_out_of_memory(&mut self) -> bool {
        self.calls.is_out_of_memory()
    }

    fn memory_bytes_max(&self) -> usize {
        usize::try_from(self.calls.state().limits().get(ClusterLimit::ScriptMemory)).unwrap_or(usize::MAX)
    }

    fn check_reply(&self, bytes: usize) -> Result<(), Abort> {
        let value = self.calls.state().limits().get(ClusterLimit::Reply);
        if bytes as u64 <= value.min(self.calls.reply_bytes_max()) {
            return Ok(());
        }
        Err(aborted(&Refusal::LimitReached { limit: ClusterLimit::Reply, value }))
    }

    fn check_request(&self, bytes: usize) -> Result<(), Abort> {
        let limits = self.calls.state().limits();
        if bytes as u64 <= limits.get(ClusterLimit::Transaction) {
            return Ok(());
        }
        Err(aborted(&limits.refusal(ClusterLimit::Transaction)))
    }

    fn limit_reached(&mut self, error: &str) -> Result<(), Abort> {
        // In a transaction, a script cannot handle the error for a limit that Redis does not have.
        if self.calls.is_in_transaction() { Err(Abort(error.to_owned())) } else { Ok(()) }
    }

    fn note_compiling(&mut self) {
        self.node.deadline.note_compiling();
    }

    fn poll(&mut self) -> Result<(), Abort> {
        if self.stopwatch.has_reached_limit() || self.node.deadline.is_given_up() {
            return Err(Abort(self.limit.error()));
        }
        Ok(())
    }

    fn log(&mut self, level: u8, message: &str) {
        match level {
            0 | 1 => tracing::debug!(text = ?message, "a script has logged a message"),
            2 => tracing::info!(text = ?message, "a script has logged a message"),
            _ => tracing::warn!(text = ?message, "a script has logged a message"),
        }
    }
}
