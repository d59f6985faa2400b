//! MULTI, EXEC, DISCARD, WATCH, UNWATCH: the queued commands become one command of the log, which is applied only if the watched
//! keys have not changed.
//!
//! Commands that the node answers by itself, such as PING, are not part of the entry; their replies keep their places
//! among the others.
//!
//! An error that Redis has too is one of the replies within EXEC. A limit that Redis does not have refuses EXEC itself.
//!
//! The commands on streams in a log entry share its limits on entries and work. If they exceed those, the leader executes them like the
//! calls of a script, where each has the result that it would have alone.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use millstream_node_access::RefusedIn;
use millstream_node_service::{self as service};
use millstream_node_watch::WatchedKeys;
use millstream_node_world::leave_runtime_if_slow;
use millstream_streams::commands::values::KeyWrite;
use millstream_streams::limits::{BATCH_GUARDS_MAX, ENTRY_REPLY_BYTES_MAX};
use millstream_streams::redis::CommandSpec;
use millstream_streams::redis::Resp;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed, is_word};
use millstream_streams::redis::call::{self, Access, Call, Executed, Operation};
use millstream_streams::redis::encode;
use millstream_streams::redis::keys;
use millstream_streams::redis::local::Local;
use millstream_streams::redis::{Flag, Version, dispatch, scripts};
use millstream_streams::{
    Batch, BatchMode, ClusterLimit, Command, DEFAULT_DB, Guard, Key, Query, Refusal, Reply, SubscriptionKind,
    WriteValues,
};

use super::{Connection, Multi};
use crate::local::Hello;

/// What a queued command counts beside its arguments, in bytes. It covers the parsed command and its outcome, so that a transaction of
/// short commands needs no more memory than one of long values.
const QUEUED_BYTES: usize = 384;
/// The same for an argument.
const ARGUMENT_BYTES: usize = 64;
/// Smaller arguments are copied: otherwise each would keep the whole buffer of its request in memory.
const SHARED_BYTES_MIN: usize = 64 << 10;

/// A queued command.
enum Slot {
    Ready(Resp),
    /// With the request and its database, if the limits of a log entry can cut it short.
    Execute(Operation, Option<(Vec<Bytes>, u8)>),
    Local(Local, &'static CommandSpec, Vec<Bytes>),
}

/// The commands of a transaction after EXEC has checked and parsed them.
pub(super) struct Transaction {
    slots: Vec<Slot>,
    /// The command of each slot.
    specs: Vec<&'static CommandSpec>,
    guards: Vec<Guard>,
    /// Approximate memory of the commands.
    pub(super) bytes: usize,
    /// One of its keys had a quota at EXEC.
    has_quota: bool,
}

/// The reply to an EXEC that has had no effect because of this error.
fn discarded(error: &str) -> String {
    format!("EXECABORT Transaction discarded because of: {}", error.strip_prefix("ERR ").unwrap_or(error))
}

/// Describes the limit that an operation has reached, or the condition that does not hold.
fn describe_limit(limit: Refusal) -> String {
    match limit {
        Refusal::InvalidArgument { problem, .. } => problem,
        Refusal::OutOfMemory => encode::OUT_OF_MEMORY.to_owned(),
        conflict @ Refusal::KeyLastIdDiffers { .. } => format!("CONFLICT {conflict}"),
        stored @ Refusal::StoredBefore { .. } => format!("DUPLICATE {stored}"),
        indexing @ Refusal::Indexing { .. } => format!("INDEXING {indexing}"),
        limit => limit.to_string(),
    }
}

/// The reply to an EXEC whose outcome is a refusal.
fn refused_transaction(refusal: Refusal) -> Resp {
    match refusal {
        Refusal::GuardFailed { .. } => Resp::NullArray,
        Refusal::OutOfMemory => Resp::Error(discarded(encode::OUT_OF_MEMORY)),
        full @ Refusal::StreamFull { .. } => Resp::Error(discarded(&format!("FULL {full}"))),
        Refusal::QuotaReached(reached) => Resp::Error(discarded(&reached.redis_error())),
        Refusal::OperationRefused { refusal, .. } => Resp::Error(discarded(&describe_limit(*refusal))),
        // It was applied, and EXECABORT would tell the client that it may repeat it.
        Refusal::ReplyNotKept => encode::refused(&Refusal::ReplyNotKept),
        // Clients look for another primary only after this code.
        Refusal::Held => encode::refused(&Refusal::Held),
        refusal => Resp::Error(format!("EXECABORT Transaction discarded: {refusal}")),
    }
}

/// Encodes replies that precede a change of the protocol version.
fn encode_in_place(replies: &mut [Resp], version: Version) {
    for reply in replies {
        let mut bytes = BytesMut::new();
        reply.encode(version, &mut bytes);
        *reply = Resp::Encoded(bytes.freeze());
    }
}

impl Transaction {
    /// The leader encodes the replies of scripts, so those after a HELLO must know its version. `version` is the one before EXEC.
    fn set_versions_of_scripts(&mut self, mut version: Version) {
        for slot in &mut self.slots {
            match slot {
                Slot::Local(Local::Hello, found, request) => {
                    let hello = Hello::parse(&mut dispatch::arguments(found, request, DEFAULT_DB));
                    match hello {
                        // The login may fail, and only a client of RESP3 can read both versions.
                        Ok(Hello { version: Some(Version::Three), login: Some(_), .. }) => {}
                        Ok(Hello { version: Some(new), .. }) => version = new,
                        _ => {}
                    }
                }
                Slot::Execute(operation, _) => {
                    for command in &mut operation.commands {
                        if let Command::RunScript(run) = command {
                            run.is_resp3 = version == Version::Three;
                        }
                    }
                }
                Slot::Ready(_) | Slot::Local(..) => {}
            }
        }
    }

    fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.slots.iter().filter_map(|slot| match slot {
            Slot::Execute(operation, _) => Some(operation),
            Slot::Ready(_) | Slot::Local(..) => None,
        })
    }

    pub(super) fn commands(&self) -> impl Iterator<Item = &Command> {
        self.operations().flat_map(|operation| &operation.commands)
    }

    /// Commands that the node answers by itself are executed after the entry, so no later request may be part of it.
    pub(super) fn access(&self) -> Access {
        let has_local = self.slots.iter().any(|slot| matches!(slot, Slot::Local(..)));
        // MAXSIZE can end a read so early that a shared entry would continue after it, although the transaction is sent again.
        let has_max_size =
            self.commands().any(|it| matches!(it, Command::Query(Query::Read(read)) if read.bytes_max != 0));
        if has_local || has_max_size || self.commands().next().is_none() { Access::Exclusive } else { Access::Write }
    }

    pub(super) fn to_command(&self) -> Command {
        let mut command = call::transaction(self.operations(), self.guards.clone());
        // A quota must judge the transaction as a whole. The faster mode would let it refuse single operations.
        if self.has_quota
            && let Command::Batch(Batch { mode: mode @ BatchMode::ContinueOnError, .. }) = &mut command
        {
            *mode = BatchMode::Transaction { wants_more: Vec::new() };
        }
        command
    }
}

impl Connection {
    pub(crate) fn begin_multi(&mut self) -> Resp {
        if self.multi.is_some() {
            return Resp::Error("ERR MULTI calls can not be nested".into());
        }
        self.multi = Some(Multi::default());
        self.publish_info();
        Resp::OK
    }

    /// Queues a command. Its arguments are parsed by EXEC.
    pub(crate) fn queue(&mut self, found: &'static CommandSpec, request: Vec<Bytes>) -> Resp {
        let limits = self.server.service.node().cluster_limits();
        let Some(multi) = &mut self.multi else { return Resp::OK };
        if multi.is_broken {
            // EXEC will refuse the transaction. Further commands get no error, because clients process errors much more
            // slowly than other replies.
            return Resp::Simple("QUEUED");
        }
        let adds_values = found.has(Flag::DenyOom) && found.group != "stream";
        if adds_values && self.server.service.node().is_out_of_memory() {
            multi.is_broken = true;
            return encode::refused(&Refusal::OutOfMemory);
        }
        let bytes = QUEUED_BYTES + request.iter().map(|argument| argument.len() + ARGUMENT_BYTES).sum::<usize>();
        if limits.get(ClusterLimit::Transaction) < (multi.bytes + bytes) as u64 {
            *multi = Multi { is_broken: true, ..Multi::default() };
            return Resp::Error(self.limit_error(ClusterLimit::Transaction));
        }
        multi.bytes += bytes;
        let own = |argument: Bytes| match argument.len() {
            ..SHARED_BYTES_MIN => Bytes::copy_from_slice(&argument),
            _ => argument,
        };
        multi.queued.push((found, request.into_iter().map(own).collect()));
        self.report_memory();
        self.publish_info();
        Resp::Simple("QUEUED")
    }

    /// Rejects an unknown command or a wrong number of arguments, and returns the error. Within MULTI, this makes EXEC
    /// refuse the transaction. An invalid EXEC discards it at once.
    pub(crate) fn reject_request(&mut self, request: &[Bytes], error: String) -> String {
        if request.first().is_some_and(|name| is_word(name, "EXEC")) {
            self.multi = None;
            self.unwatch();
            return discarded(&error);
        }
        if let Some(multi) = &mut self.multi {
            multi.is_broken = true;
        }
        error
    }

    pub(crate) fn discard(&mut self) -> Resp {
        if self.multi.take().is_none() {
            return Resp::Error("ERR DISCARD without MULTI".into());
        }
        self.unwatch();
        Resp::OK
    }

    pub(crate) fn unwatch(&mut self) -> Resp {
        self.watched = None;
        self.publish_info();
        Resp::OK
    }

    /// WATCH: notes the last change of each of these keys.
    pub(crate) async fn watch(&mut self, names: &Arguments<'_>) -> Resp {
        if self.multi.is_some() {
            return Resp::Error("ERR WATCH inside MULTI is not allowed".into());
        }
        if BATCH_GUARDS_MAX < self.watched_count() + names.len() {
            return Resp::Error(format!("ERR at most {BATCH_GUARDS_MAX} keys can be watched in Millstream"));
        }
        let names = keys::names(names);
        if let Err(error) = self.barrier_with_expiry(names.clone()).await {
            return self.failed(&error);
        }
        let node = self.server.service.node();
        let watched = self.watched.get_or_insert_with(|| WatchedKeys::new(node.watch().guards().clone()));
        node.add_guards(watched, names);
        self.publish_info();
        Resp::OK
    }

    fn watched_count(&self) -> usize {
        self.watched.as_ref().map_or(0, |watched| watched.guards().len())
    }

    /// Handles EXEC when this node must first update its copy of the users, or that of the watched keys.
    pub(crate) async fn exec(&mut self) -> Resp {
        if !self.permits_queued() {
            self.update_caller().await;
        }
        // The client may have read a change of a watched key at another node.
        let barrier = if self.watched.is_some() { self.barrier().await } else { Ok(()) };
        match (self.end_multi(), barrier) {
            (Ok(transaction), Ok(())) => self.execute_transaction(transaction).await,
            (Ok(_), Err(error)) => self.failed(&error),
            (Err(reply), _) => reply,
        }
    }

    /// Whether the user may still execute all queued commands.
    pub(super) fn permits_queued(&self) -> bool {
        let mut queued = self.multi.iter().flat_map(|multi| &multi.queued);
        queued.all(|(found, request)| self.permit(found, request).is_ok())
    }

    /// Checks and parses the queued commands. The error is the reply to EXEC.
    pub(super) fn end_multi(&mut self) -> Result<Transaction, Resp> {
        let multi = self.multi.take().ok_or_else(|| Resp::Error("ERR EXEC without MULTI".into()))?;
        let watched = self.watched.take();
        let guards = watched.iter().flat_map(WatchedKeys::guards).cloned().collect();
        self.publish_info();
        if multi.is_broken {
            return Err(Resp::Error("EXECABORT Transaction discarded because of previous errors.".into()));
        }
        if watched.is_some_and(|watched| self.server.service.node().have_changed(&watched)) {
            return Err(Resp::NullArray);
        }
        let mut db = self.db;
        let specs = multi.queued.iter().map(|(found, _)| *found).collect();
        let slots = multi.queued.into_iter().map(|(found, request)| self.slot(found, request, &mut db));
        let slots = slots.collect::<Parsed<_>>().map_err(|limit| Resp::Error(discarded(&limit.text)))?;
        let mut transaction = Transaction { slots, specs, guards, bytes: multi.bytes, has_quota: false };
        transaction.has_quota = self.server.service.node().has_quota(transaction.commands());
        transaction.set_versions_of_scripts(self.version);
        Ok(transaction)
    }

    /// Executes a transaction if its guards hold, and returns the reply to EXEC.
    pub(super) async fn execute_transaction(&mut self, transaction: Transaction) -> Resp {
        // Subscriptions begin before the entry, so that no message is lost between a read of the transaction and its SUBSCRIBE.
        for slot in &transaction.slots {
            if let Slot::Local(
                Local::Subscribe(kind @ (SubscriptionKind::Channel | SubscriptionKind::Pattern)),
                _,
                request,
            ) = slot
                && let Err(error) = self.begin_subscriptions(*kind, request.get(1..).unwrap_or_default()).await
                // Other errors are reported later, when the command is executed.
                && error.is_limit
            {
                return Resp::Error(discarded(&error.text));
            }
        }
        if transaction.commands().next().is_some() {
            return match self.write(&transaction.to_command()).await {
                Ok(executed) => self.reply_to_transaction(transaction, executed).await,
                Err(error) => self.failed(&error),
            };
        }
        match self.guards_hold(&transaction.guards).await {
            Ok(true) => self.reply_to_slots(transaction, Vec::new()).await,
            Ok(false) => Resp::NullArray,
            Err(reply) => reply,
        }
    }

    /// The reply to EXEC, from the outcome of the transaction's batch.
    pub(super) async fn reply_to_transaction(&mut self, mut transaction: Transaction, mut executed: Executed) -> Resp {
        // A shared entry has ended with such a transaction, so no later request has overtaken it.
        if matches!(&executed.0, Err(Refusal::OperationRefused { refusal, .. }) if refusal.is_incomplete()) {
            self.replace_by_calls(&mut transaction);
            match Box::pin(self.write(&transaction.to_command())).await {
                Ok(again) => executed = again,
                Err(error) => return self.failed(&error),
            }
        }
        match executed {
            (Ok(Reply::Batched(mut batched)), entries) => {
                for (command, outcome) in transaction.commands().zip(&mut batched.results) {
                    self.hide_names(command, outcome);
                    self.deliveries.note(command, outcome);
                }
                let results = call::split_batch(transaction.commands(), batched.results, entries);
                self.reply_to_slots(transaction, results).await
            }
            (Err(refusal), _) => refused_transaction(refusal),
            (Ok(_), _) => encode::mismatched(),
        }
    }

    /// Replaces the commands that the limits of a log entry can cut short by calls that the leader executes completely.
    fn replace_by_calls(&self, transaction: &mut Transaction) {
        for slot in &mut transaction.slots {
            if let Slot::Execute(_, Some((request, db))) = slot
                && let Ok(Call::Execute(call)) = self.complete(scripts::as_call(request, *db))
            {
                *slot = Slot::Execute(call, None);
            }
        }
        transaction.set_versions_of_scripts(self.version);
    }

    /// Executes the commands that the node answers by itself, and returns all replies in order.
    async fn reply_to_slots(&mut self, transaction: Transaction, results: Vec<Executed>) -> Resp {
        let Transaction { slots, specs, .. } = transaction;
        let mut results = results.into_iter();
        // The replies of the state machine have a limit of their own.
        let mut bytes_left = ENTRY_REPLY_BYTES_MAX;
        let mut replies = Vec::with_capacity(slots.len());
        let mut encoded = 0;
        for slot in slots {
            if !replies.is_empty() {
                leave_runtime_if_slow().await;
            }
            let version = self.version;
            let reply = match slot {
                Slot::Ready(reply) => reply,
                Slot::Execute(operation, _) => {
                    let executed = results.by_ref().take(operation.commands.len()).collect();
                    operation.reply_in_transaction(executed)
                }
                Slot::Local(..) if bytes_left == 0 => {
                    Resp::Error("ERR the replies before this one are too large for a transaction in Millstream".into())
                }
                Slot::Local(local, found, request) => {
                    let reply = Box::pin(self.execute_local(local, found, &request, false)).await.unwrap_or(Resp::Null);
                    bytes_left = bytes_left.saturating_sub(reply.bytes());
                    self.current_bytes += reply.bytes();
                    self.report_memory();
                    reply
                }
            };
            if self.version != version {
                encode_in_place(&mut replies[encoded..], version);
                encoded = replies.len();
            }
            replies.push(reply);
        }
        for (found, reply) in specs.into_iter().zip(&replies) {
            // The statistics count the time of the whole transaction for EXEC.
            self.server.statistics.count_call(found, Duration::ZERO, reply.is_error());
            if reply.is_error() {
                self.count_error(reply);
            }
        }
        Resp::Array(replies)
    }

    /// `db` is the database after the commands before this one. Fails if the command exceeds a limit that Redis does not have.
    fn slot(&self, found: &'static CommandSpec, request: Vec<Bytes>, db: &mut u8) -> Parsed<Slot> {
        if let Err(why) = self.permit(found, &request) {
            self.log_refusal(&why, found, None, RefusedIn::Transaction);
            return Ok(Slot::Ready(Resp::Error(format!(
                "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is \
                 no longer allowed for the following reason: {why}"
            ))));
        }
        // Only the call of a script can continue until it finds a key that the user may read.
        let must_search =
            found.name == "randomkey" && self.caller.as_ref().is_ok_and(|caller| !caller.account.may_read_all());
        let call =
            if must_search { self.complete(scripts::as_call(&request, *db)) } else { self.parse(found, &request, *db) };
        Ok(match call.map(|call| dispatch::without_waiting(found, call)) {
            Ok(Call::Reply(reply)) => Slot::Ready(reply),
            Ok(Call::Execute(operation)) => match operation.deferred_error() {
                Some(error) if error.is_limit => return Err(error),
                _ if operation.may_be_cut() && found.group == "stream" => {
                    Slot::Execute(operation, Some((request, *db)))
                }
                _ => Slot::Execute(operation, None),
            },
            Ok(Call::Local(local)) => {
                if local == Local::Select {
                    *db = dispatch::arguments(found, &request, *db).database().unwrap_or(*db);
                }
                Slot::Local(local, found, request)
            }
            Ok(
                Call::Range { .. } | Call::Read { .. } | Call::ReadGroup { .. } | Call::Pop { .. } | Call::Keys { .. },
            ) => Slot::Ready(encode::mismatched()),
            Err(error) if error.is_limit => return Err(error),
            Err(ErrorReply { text, .. }) => Slot::Ready(Resp::Error(text)),
        })
    }

    async fn guards_hold(&mut self, guards: &[Guard]) -> Result<bool, Resp> {
        if guards.is_empty() {
            return Ok(true);
        }
        let keys = guards.iter().map(Guard::key).cloned().collect();
        self.barrier_with_expiry(keys).await.map_err(|error| self.failed(&error))?;
        Ok(self.server.service.node().guards_hold(guards))
    }

    /// Passes a read barrier, after which the state's clock tells whether these keys have expired. The clock of this node may
    /// be ahead, so it only decides whether the leader is asked.
    pub(super) async fn barrier_with_expiry(&mut self, keys: Vec<Key>) -> service::Result<()> {
        self.barrier().await?;
        let keys = self.server.service.node().expired_keys(keys.iter());
        if keys.is_empty() {
            return Ok(());
        }
        let (outcome, _) = Box::pin(self.write(&WriteValues::internal(keys, KeyWrite::Nothing).into())).await?;
        outcome?;
        self.barrier().await
    }

    /// Updates what CLIENT LIST shows of this connection.
    pub(crate) fn publish_info(&self) {
        let queued = self.multi.as_ref().map(|multi| multi.queued.len());
        let watching = self.watched_count();
        let version = self.version;
        let db = self.db;
        self.client
            .with_info(|info| (info.queued, info.watching, info.version, info.db) = (queued, watching, version, db));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::errors;

    #[test]
    fn a_transaction_whose_reply_was_lost_is_not_reported_as_discarded() {
        let expected = Resp::Error("UNKNOWN it was done, but its reply was lost, and was too large to keep".into());
        assert_eq!(refused_transaction(Refusal::ReplyNotKept), expected);
        assert_eq!(errors::failed(&service::Error::Refused(Refusal::ReplyNotKept)), expected);
    }
}
