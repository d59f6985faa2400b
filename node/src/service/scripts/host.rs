//! Executes the calls of one script.

use std::time::Duration;

use bytes::Bytes;
use millstream_scripts::{Abort, CallFlags, Host};
use millstream_streams::limits::VALUE_GROWTH_BYTES_MAX;
use millstream_streams::redis::arguments::{ErrorReply, Parsed};
use millstream_streams::redis::call::{self, Call, Operation};
use millstream_streams::redis::local::{self, Local};
use millstream_streams::redis::{CommandSpec, Flag, Resp, describe, dispatch, encode};
use millstream_streams::{Command, Refusal, SCRIPTS_DB, TransactionMemory};

use crate::access::{Access, Account, Denied, RefusedIn};
use crate::config::Limits;
use crate::replica::{Interrupted, Sandbox};

/// The effects of a request, beyond which a script is stopped. They limit the time for which the entry blocks the log.
const EFFECTS_MAX: usize = 50_000;
const EFFECT_BYTES_MAX: usize = 12 << 20;

/// The limits of a request, and the memory at its start. All scripts of a transaction share them.
#[derive(Clone, Copy)]
pub(super) struct Start {
    /// By the clock of [`Sandbox::poll_request`].
    pub(super) deadline: Duration,
    /// The number and the bytes of the effects that earlier requests of the round have had. They count for no limit.
    pub(super) effects: usize,
    pub(super) effect_bytes: usize,
    /// The bytes of their results.
    pub(super) result_bytes: usize,
    /// In a transaction, a script cannot handle the error for a limit that Redis does not have.
    pub(super) is_transaction: bool,
    pub(super) is_out_of_memory: bool,
    pub(super) memory: TransactionMemory,
}

pub(super) struct ScriptHost<'a, 's> {
    sandbox: &'a mut Sandbox<'s>,
    account: &'a Account,
    access: &'a Access,
    limits: &'a Limits,
    /// SELECT changes it until the script ends.
    db: u8,
    start: Start,
    /// As in Redis, the limit on memory refuses only the first write of a script, so that no script ends halfway.
    has_written: bool,
    /// For commands that choose at random.
    seed: u64,
    /// The reply to TIME, once the script has called it.
    time_us: Option<u64>,
    interrupted: Option<Interrupted>,
}

fn find(request: &[Bytes]) -> Parsed<&'static CommandSpec> {
    dispatch::find(request).map_err(|ErrorReply(text)| match text.starts_with("ERR unknown") {
        true => ErrorReply::err("Unknown Redis command called from script"),
        false => ErrorReply::err("Wrong number of args calling Redis command from script"),
    })
}

fn not_allowed() -> ErrorReply {
    ErrorReply::err("This Redis command is not allowed from script")
}

impl<'a, 's> ScriptHost<'a, 's> {
    pub(super) fn new(
        sandbox: &'a mut Sandbox<'s>,
        account: &'a Account,
        access: &'a Access,
        limits: &'a Limits,
        db: u8,
        start: Start,
    ) -> Self {
        let seed = start.deadline.as_nanos() as u64;
        Self { sandbox, account, access, limits, db, start, has_written: false, seed, time_us: None, interrupted: None }
    }

    /// Fails if the round must end.
    pub(super) fn finish(self) -> Result<(), Interrupted> {
        self.interrupted.map_or(Ok(()), Err)
    }

    fn interrupt(&mut self, why: Interrupted) -> Abort {
        self.interrupted = Some(why);
        Abort("ERR the script was interrupted".to_owned())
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
            self.access.log.add(&denied, &self.account.user.name, found.command, RefusedIn::Script, String::new());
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
            call => return call.check_entry_size(self.limits.entry_bytes_max).map(|()| call),
        };
        Ok(Call::Reply(reply))
    }

    /// Stops a script that has added too much memory. A short command such as SETRANGE can add megabytes.
    fn check_growth(&mut self) -> Result<(), Abort> {
        let memory = self.start.memory;
        if !self.sandbox.state().map(|state| memory.has_grown_too_much(state)).map_err(|why| self.interrupt(why))? {
            return Ok(());
        }
        Err(Abort(format!(
            "ERR the script was stopped without effect, because it adds more than {VALUE_GROWTH_BYTES_MAX} bytes of values"
        )))
    }

    fn execute(&mut self, mut operation: Operation) -> Result<Resp, Abort> {
        if let Some(error) = operation.deferred_error().filter(ErrorReply::is_limit) {
            self.limit_reached(&error.0)?;
        }
        let wants_more = operation.wants_more();
        let mut executed = Vec::with_capacity(operation.commands.len());
        for command in &mut operation.commands {
            self.seed = self.seed.rotate_left(17).wrapping_add(self.sandbox.now_ms());
            command.set_seed(|| self.seed);
            let first_page = matches!(command, Command::Query(_)).then(|| call::first_page(command));
            let tried =
                self.sandbox.execute(first_page.as_ref().unwrap_or(command)).map_err(|why| self.interrupt(why))?;
            if let Some(limit) = command.reached_limit(&tried.outcome, tried.is_cut, wants_more) {
                self.limit_reached(&limit.to_string())?;
            }
            executed.push((tried.outcome, tried.entries));
        }
        let (effects, bytes) = self.sandbox.size();
        if self.start.effects + EFFECTS_MAX < effects || self.start.effect_bytes + EFFECT_BYTES_MAX < bytes {
            let limits = format!("{EFFECTS_MAX} writes or {EFFECT_BYTES_MAX} bytes");
            return Err(Abort(format!(
                "ERR the script was stopped without effect, because it exceeds the limit of {limits}"
            )));
        }
        self.poll()?;
        Ok(operation.reply_in_transaction(executed))
    }
}

fn permission_error(denied: &Denied) -> String {
    match denied {
        Denied::Action { user, action } => format!("User {user} has no permissions to run the '{action}' command"),
        Denied::Channel { .. } => "No permissions to access a channel".to_owned(),
        _ => "No permissions to access a key".to_owned(),
    }
}

impl Host for ScriptHost<'_, '_> {
    fn call(&mut self, request: &[Bytes], flags: CallFlags) -> Result<Resp, Abort> {
        let operation = match self.prepare(request, flags) {
            Ok(Call::Execute(operation)) => operation,
            Ok(Call::Reply(reply)) => return Ok(reply),
            Ok(_) => return Ok(Resp::Error(not_allowed().0)),
            Err(error) if error.is_limit() => return self.limit_reached(&error.0).map(|()| Resp::Error(error.0)),
            Err(ErrorReply(text)) => return Ok(Resp::Error(text)),
        };
        let may_grow = operation.commands.first().is_some_and(Command::may_add_values);
        if may_grow && !self.has_written && !flags.allow_oom && self.is_out_of_memory() {
            return Ok(encode::refused(&Refusal::OutOfMemory));
        }
        if may_grow {
            self.check_growth()?;
        }
        let publishes = matches!(operation.commands.first(), Some(Command::Publish(_)));
        self.has_written |= !operation.is_read_only() && !publishes;
        self.execute(operation)
    }

    fn call_internal(&mut self, request: &[Bytes]) -> Result<Resp, Abort> {
        match dispatch::find(request).and_then(|found| dispatch::parse(found, request, SCRIPTS_DB)) {
            Ok(Call::Execute(operation)) => self.execute(operation),
            Ok(Call::Reply(reply)) => Ok(reply),
            Ok(_) => Ok(encode::mismatched()),
            Err(ErrorReply(text)) => Ok(Resp::Error(text)),
        }
    }

    fn is_permitted(&mut self, request: &[Bytes]) -> Result<bool, String> {
        let found = dispatch::find(request).map_err(|ErrorReply(text)| match text.starts_with("ERR unknown") {
            true => "ERR Invalid command passed to redis.acl_check_cmd()".to_owned(),
            false => "ERR Wrong number of args for redis.acl_check_cmd()".to_owned(),
        })?;
        Ok(self.account.check_words(found, request).is_ok())
    }

    fn is_out_of_memory(&mut self) -> bool {
        self.start.is_out_of_memory
    }

    fn limit_reached(&mut self, error: &str) -> Result<(), Abort> {
        if self.start.is_transaction { Err(Abort(error.to_owned())) } else { Ok(()) }
    }

    fn poll(&mut self) -> Result<(), Abort> {
        if self.sandbox.poll_request() < self.start.deadline {
            return Ok(());
        }
        let ms = self.limits.script_time_max.as_millis();
        Err(Abort(format!("ERR the script was stopped without effect, because it exceeds the limit of {ms} ms")))
    }

    fn log(&mut self, level: u8, message: &str) {
        match level {
            0 | 1 => tracing::debug!(text = ?message, "a script has logged a message"),
            2 => tracing::info!(text = ?message, "a script has logged a message"),
            _ => tracing::warn!(text = ?message, "a script has logged a message"),
        }
    }
}
