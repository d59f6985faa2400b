//! `millstream.v1.BatchService`: several commands and queries as one log entry (MULTI, EXEC, WATCH).

use bytes::Bytes;
use millstream_node_access::Caller;
use millstream_node_config::Limits;
use millstream_node_service::Error;
use millstream_proto::v1 as pb;
use millstream_proto::v1::batch_operation::Operation;
use millstream_proto::v1::batch_result::Result as Kind;
use millstream_streams::limits::{BATCH_GUARDS_MAX, BATCH_OPERATIONS_MAX};
use millstream_streams::{Batch, BatchMode, Command, Guard, Refusal, Reply};
use prost::Message;
use tokio::time::Instant;

use super::call::{Api, Call, Encoded, Envelope, RpcResult, Rpcs, session_of};
use super::codec::decode;
use super::errors::{ApiError, Result};
use super::groups::TOKEN_WAIT;
use super::parse::{self, must_be_true, stream_in, unknown_value, unset};
use super::response::{self, Payloads};

pub(super) const RPCS: Rpcs = &[("Batch", |api, caller, request| Box::pin(api.execute_batch(caller, request)))];

/// Converts the reply to an operation.
type Respond = fn(&Command, Reply, &mut Payloads) -> Result<Kind>;

/// An operation of a batch.
pub(super) struct Converted {
    /// Its name in the .proto, for the paths of errors.
    pub(super) name: &'static str,
    pub(super) command: Result<Command>,
    respond: Respond,
}

/// Converts an operation. Each variant of the `oneof` is the request of an rpc; its result has the same name.
macro_rules! operations {
    ($($variant:ident)*) => {
        pub(super) fn convert(operation: Operation, limits: &Limits) -> Converted {
            match operation {
                $(Operation::$variant(request) => converted(request, limits, |command, reply, payloads| {
                    Ok(Kind::$variant(response_of(Operation::$variant, command, reply, payloads)?))
                }),)*
            }
        }
    };
}

operations! {
    Append DeleteEntries Trim DeleteStream DeleteAll SetLastId ConfigureStream RecordIdempotency
    CreateGroup SetGroupPosition DeleteGroup CreateConsumer DeleteConsumer
    ReadGroup Ack AckAndDelete Nack Claim AutoClaim Settle Schedule CancelScheduled
    SetString SetHashFields DeleteHashFields
    Range Read GetStream InspectStream GetPending ListPending ListGroups ListConsumers
}

fn converted<C: Call>(mut request: C, limits: &Limits, respond: Respond) -> Converted {
    let Envelope { request: identity, options, wait } = request.take_envelope();
    let is_set = [("request", identity.is_some()), ("options", options.is_some()), ("wait", wait.is_some())];
    let command = match is_set.into_iter().find(|(_, is_set)| *is_set) {
        Some((field, _)) => Err(ApiError::invalid(field, "must not be set within a batch")),
        None => request.command(limits),
    };
    Converted { name: C::NAME, command, respond }
}

/// [`Call::response`] of the request that a variant holds.
fn response_of<C: Call>(
    _: fn(C) -> Operation,
    command: &Command,
    reply: Reply,
    payloads: &mut Payloads,
) -> Result<C::Response> {
    C::response(command, reply, payloads)
}

/// The operations of a batch, and the batch itself.
pub(super) fn batch(request: pb::BatchRequest, limits: &Limits) -> Result<(Batch, Vec<(&'static str, Respond)>)> {
    let pb::BatchRequest { operations, guards, mode, request: _ } = request;
    if operations.is_empty() {
        return Err(ApiError::invalid("operations", "at least one operation is needed"));
    }
    if BATCH_OPERATIONS_MAX < operations.len() {
        return Err(ApiError::too_large("operations", BATCH_OPERATIONS_MAX as u64, "operations"));
    }
    if BATCH_GUARDS_MAX < guards.len() {
        return Err(ApiError::too_large("guards", BATCH_GUARDS_MAX as u64, "guards"));
    }
    let mode = match pb::BatchMode::try_from(mode) {
        Ok(pb::BatchMode::Unspecified | pb::BatchMode::AllOrNothing) => BatchMode::AllOrNothing,
        Ok(pb::BatchMode::ContinueOnError) => BatchMode::ContinueOnError,
        Err(_) => return Err(unknown_value("mode")),
    };
    let guards = guards.iter().enumerate().map(guard).collect::<Result<_>>()?;

    let mut commands = Vec::with_capacity(operations.len());
    let mut names = Vec::with_capacity(operations.len());
    for (n, operation) in operations.into_iter().enumerate() {
        let Some(operation) = operation.operation else { return Err(unset(format!("operations[{n}].operation"))) };
        let Converted { name, command, respond } = convert(operation, limits);
        if mode != BatchMode::AllOrNothing && matches!(command, Ok(Command::Settle(_))) {
            return Err(ApiError::invalid(
                "mode",
                "must be ALL_OR_NOTHING with `settle`, so that a lost lease fails the batch",
            ));
        }
        commands.push(command.map_err(|error| error.of_operation(n, name))?);
        names.push((name, respond));
    }
    Ok((Batch { operations: commands, guards, mode }, names))
}

fn guard((n, guard): (usize, &pb::Guard)) -> Result<Guard> {
    use pb::guard::Condition;
    let stream = stream_in(&format!("guards[{n}].stream"), &guard.stream)?;
    match guard.condition {
        Some(Condition::LastChangeIndex(last_change_index)) => Ok(Guard::Unchanged { stream, last_change_index }),
        Some(Condition::LastId(last_id)) => Ok(Guard::LastId { stream, last_id: parse::id(last_id) }),
        Some(Condition::Absent(true)) => Ok(Guard::Absent { stream }),
        Some(Condition::Absent(false)) => Err(must_be_true(format!("guards[{n}].absent"))),
        None => Err(unset(format!("guards[{n}].condition"))),
    }
}

impl Api {
    async fn execute_batch(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let mut request: pb::BatchRequest = decode(request)?;
        let identity = parse::request_id(request.request.take(), caller.user_id())?;
        let (batch, operations) = self::batch(request, &self.service.limits)?;
        let command = Command::Batch(batch);
        let caller = &*self.permit(caller, &command).await?;
        self.permit_session(caller, session_of(identity)).await?;
        let mut committed = match self.service.execute(identity, caller, &command).await {
            Ok(committed) => committed,
            Err(Error::Refused(Refusal::OperationRefused { operation, refusal })) => {
                let n = operation as usize;
                let Some((name, _)) = operations.get(n) else { return Err(ApiError::mismatched().into()) };
                return Err(ApiError::from(*refusal).of_operation(n, name).into());
            }
            Err(error) => return Err(self.failed(caller, error).into()),
        };
        let receipt = Some(response::receipt(&mut committed, identity));
        let Ok(Reply::Batched(batched)) = committed.outcome else { return Err(ApiError::mismatched().into()) };
        if operations.len() != batched.results.len() {
            return Err(ApiError::mismatched().into());
        }
        let tokens_by = Instant::now() + TOKEN_WAIT;
        let mut payloads = Payloads::new(committed.entries);
        let mut results = Vec::with_capacity(operations.len());
        let Command::Batch(batch) = &command else { return Err(ApiError::mismatched().into()) };
        for ((command, (_, respond)), outcome) in batch.operations.iter().zip(operations).zip(batched.results) {
            let mut result = match outcome {
                // The batch was applied, so the client needs the other results.
                Ok(reply) => respond(command, reply, &mut payloads).unwrap_or_else(|error| Kind::Error(error.into())),
                Err(refusal) => Kind::Error(ApiError::from(refusal).into()),
            };
            if let (Command::ReadGroup(read), Kind::ReadGroup(response)) = (command, &mut result) {
                self.add_tokens(read, committed.log_index, tokens_by, response).await;
            }
            results.push(pb::BatchResult { result: Some(result) });
        }
        self.executed(
            receipt,
            |header| Ok(pb::BatchResponse { header: Some(header), receipt, results }.encode_to_vec()),
        )
    }
}
