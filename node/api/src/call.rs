//! Calls that are one command or query of the state machine. The same conversions serve a call of its own and an operation of a
//! batch.

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use millstream_node_access::Caller;
use millstream_node_admin::Admin;
use millstream_node_config::Limits;
use millstream_node_service::{Answered, Error, Freshness, Leadership, Service};
use millstream_proto::v1 as pb;
use millstream_streams::{ClusterLimit, Command, Query, Refusal, Reply, RequestId};
use prost::Message;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Response, Status};

use super::codec::decode;
use super::credentials;
use super::errors::{ApiError, Result};
use super::parse;
use super::response::{self, Payloads};

/// How long a call waits until this node knows its session.
const SESSION_WAIT: Duration = Duration::from_secs(1);
/// On a response that another node has evaluated as the leader: the address at which that node serves clients.
const LEADER: &str = "millstream-leader";

/// The result of a handler.
pub(super) type RpcResult<T> = std::result::Result<Response<T>, Status>;

/// An encoded response.
pub(super) type Encoded = Vec<u8>;

/// Handles an encoded request.
pub(super) type Rpc = for<'a> fn(&'a Api, &'a Caller, Bytes) -> BoxFuture<'a, RpcResult<Encoded>>;

/// The RPCs of a service, with their names.
pub(super) type Rpcs = &'static [(&'static str, Rpc)];

/// The handlers of all services.
pub(crate) struct Api {
    pub(super) service: Service,
    pub(super) admin: Admin,
}

/// The fields that a request has only outside of a batch.
#[derive(Default)]
pub(super) struct Envelope {
    pub(super) request: Option<pb::RequestIdentity>,
    pub(super) options: Option<pb::ReadOptions>,
    pub(super) wait: Option<prost_types::Duration>,
}

/// A request for one command or query.
pub(super) trait Call: Message + Default {
    type Response: Message;
    /// The name of its field in `BatchOperation` and `BatchResult`.
    const NAME: &'static str;

    fn take_envelope(&mut self) -> Envelope;

    /// Sets the fields that a response has only outside of a batch.
    fn complete(response: &mut Self::Response, header: pb::ResponseHeader, receipt: Option<pb::Receipt>);

    fn command(self, limits: &Limits) -> Result<Command>;

    /// Converts the reply to `command`. `payloads` are the entries that the reply names.
    fn response(command: &Command, reply: Reply, payloads: &mut Payloads) -> Result<Self::Response>;
}

/// The part of [`Call`] that is alike for all commands: `write_call!("ack", pb::AckResponse)`. With `wait`, the request has
/// that field.
macro_rules! write_call {
    ($name:literal, $response:ty $(, $wait:ident)?) => {
        type Response = $response;
        const NAME: &'static str = $name;

        fn take_envelope(&mut self) -> $crate::call::Envelope {
            let request = self.request.take();
            $crate::call::Envelope { request, $($wait: self.$wait.take(),)? ..Default::default() }
        }

        fn complete(
            response: &mut Self::Response,
            header: millstream_proto::v1::ResponseHeader,
            receipt: Option<millstream_proto::v1::Receipt>,
        ) {
response.header = Some(header);
response.receipt = receipt;
        }
    };
}

/// Generates the items of [`Call`] that all queries have in common.
macro_rules! query_call {
    ($name:literal, $response:ty $(, $wait:ident)?) => {
        type Response = $response;
        const NAME: &'static str = $name;

        fn take_envelope(&mut self) -> $crate::call::Envelope {
            let options = self.options.take();
            $crate::call::Envelope { options, $($wait: self.$wait.take(),)? ..Default::default() }
        }

        fn complete(
            response: &mut Self::Response,
            header: millstream_proto::v1::ResponseHeader,
            _: Option<millstream_proto::v1::Receipt>,
        ) {
            response.header = Some(header);
        }
    };
}

pub(super) use {query_call, write_call};

/// The handler of an RPC that is one command or query. Only the conversions are compiled for each of them.
pub(super) fn call<'a, C: Call>(api: &'a Api, caller: &'a Caller, request: Bytes) -> BoxFuture<'a, RpcResult<Encoded>> {
    let converted =
        decode(request).map(|mut request: C| (request.take_envelope(), request.command(&api.service.limits)));
    api.call(caller, converted, respond::<C>)
}

/// An instance of [`respond`].
type Respond = fn(&Command, Reply, Payloads, pb::ResponseHeader, Option<pb::Receipt>) -> Result<Encoded>;

/// Converts and encodes the reply to `command`.
pub(super) fn respond<C: Call>(
    command: &Command,
    reply: Reply,
    mut payloads: Payloads,
    header: pb::ResponseHeader,
    receipt: Option<pb::Receipt>,
) -> Result<Encoded> {
    let mut response = C::response(command, reply, &mut payloads)?;
    C::complete(&mut response, header, receipt);
    Ok(response.encode_to_vec())
}

/// The session of a request, unless it has a key.
pub(super) fn session_of(request: Option<RequestId>) -> Option<u64> {
    request.filter(|request| !request.is_key()).map(|request| request.session)
}

impl Api {
    /// Executes a command on the leader, or answers a query from the state of this node.
    fn call<'a>(
        &'a self,
        caller: &'a Caller,
        request: Result<(Envelope, Result<Command>)>,
        respond: Respond,
    ) -> BoxFuture<'a, RpcResult<Encoded>> {
        Box::pin(async move {
            let (Envelope { request: identity, options, .. }, command) = request?;
            let identity = parse::request_id(identity, caller.user_id())?;
            let freshness = parse::freshness(options)?;
            let command = command?;
            if let Command::Query(query) = &command {
                // Boxed, because the future of a command would otherwise be as large.
                let answered = Box::pin(self.query(caller, &command, query, freshness)).await?;
                return self.answered(&command, answered, respond);
            }
            let caller = &*self.permit(caller, &command).await?;
            self.permit_session(caller, session_of(identity)).await?;
            let executed = self.service.execute(identity, caller, &command).await;
            let mut committed = executed.map_err(|error| self.failed(caller, error))?;
            let receipt = Some(response::receipt(&mut committed, identity));
            let reply = committed.outcome.map_err(ApiError::from)?;
            let payloads = Payloads::new(committed.entries);
            self.executed(receipt, |header| respond(&command, reply, payloads, header, receipt))
        })
    }

    /// The error of a command. A refusal for lack of memory for request keys says when the next ones expire.
    #[cold]
    pub(super) fn failed(&self, caller: &Caller, error: Error) -> ApiError {
        let Error::Refused(refusal @ Refusal::TooManyRequestKeys) = error else { return error.into() };
        self.service.records().note_refusal(ClusterLimit::RequestKeys, caller.name(), &refusal.to_string());
        let memory = self.service.node().request_key_memory();
        let wait_ms = memory.next_expiry_ms.unwrap_or(0).saturating_sub(self.admin.now_ms());
        ApiError::too_many_request_keys(memory.bytes_max, Duration::from_millis(wait_ms))
    }

    /// Answers the `query` that `command` consists of.
    async fn query(&self, caller: &Caller, command: &Command, query: &Query, freshness: Freshness) -> Result<Answered> {
        let caller = &*self.permit(caller, command).await?;
        let bytes_max = match query {
            // Two entries, whatever their size.
            Query::Stream(_) => usize::MAX,
            // Half of the response for entries, half for groups, consumers and pending entries.
            Query::Details { .. } => self.service.limits.response_bytes_max / 2,
            _ => self.service.limits.response_bytes_max,
        };
        let answered = self.service.query(query, freshness, bytes_max).await;
        // Also before a refusal, which would reveal whether the stream exists.
        self.still_permits(caller, command)?;
        Ok(answered?)
    }

    /// Refuses what the user has no permission for. Returns the caller whose permission was checked: it is newer if the users of
    /// this node were out of date.
    pub(super) async fn permit<'c>(&self, caller: &'c Caller, command: &Command) -> Result<Cow<'c, Caller>> {
        if caller.check_command(command).is_ok() {
            return Ok(Cow::Borrowed(caller));
        }
        let again =
            credentials::permit_again(&self.service, caller, command.name(), |caller| caller.check_command(command));
        Ok(Cow::Owned(Box::pin(again).await?))
    }

    /// Refuses the session of another user, as if it did not exist: its id is a log index, which is easy to guess.
    pub(super) async fn permit_session(&self, caller: &Caller, session: Option<u64>) -> Result<()> {
        let Some(session) = session else { return Ok(()) };
        let is_own = || self.service.node().is_session_of(session, caller.name());
        if caller.is_unrestricted() || is_own() == Some(true) {
            return Ok(());
        }
        // This node may not have applied the command that opened it.
        let opened = self.service.barrier(Freshness::Local { min_applied_index: session });
        let is_known = matches!(tokio::time::timeout(SESSION_WAIT, opened).await, Ok(Ok(())));
        if !is_known || is_own() == Some(false) {
            return Err(ApiError::session_not_found(session));
        }
        Ok(())
    }

    /// Checks the permission again after a read, whose state may be newer than the first check.
    pub(super) fn still_permits(&self, caller: &Caller, command: &Command) -> Result<()> {
        let node = self.service.node();
        if node.users_changed_at() != caller.users_at {
            caller.renewed(&node.users(), command)?;
        }
        Ok(())
    }

    /// The response to a query.
    pub(super) fn answered(&self, command: &Command, answered: Answered, respond: Respond) -> RpcResult<Encoded> {
        let Answered { answer, entries } = answered;
        let payloads = Payloads::new(entries.into_iter().map(Some).collect());
        Ok(Response::new(respond(command, answer.into(), payloads, self.header(), None)?))
    }

    /// The response to a command. If another node has executed it as the leader, the header describes that node, and the
    /// metadata name its address, so that the client can go there directly.
    pub(super) fn executed(
        &self,
        receipt: Option<pb::Receipt>,
        encode: impl FnOnce(pb::ResponseHeader) -> Result<Encoded>,
    ) -> RpcResult<Encoded> {
        let mut header = self.header();
        let leader = match self.service.node().leadership() {
            Leadership::Follower { leader } => Some(leader),
            Leadership::Leader { .. } | Leadership::NoLeader => None,
        };
        if let Some(leader) = &leader {
            // The leader has applied the command; how much more, this node does not know.
            let log_index = receipt.as_ref().map_or(0, |receipt| receipt.log_index);
            header.node_id = leader.node_id;
            header.applied_index = header.applied_index.max(log_index);
        }
        let mut response = Response::new(encode(header)?);
        let address = leader.map(|leader| leader.client_address).filter(|address| !address.is_empty());
        if let Some(address) = address.and_then(|address| AsciiMetadataValue::try_from(address).ok()) {
            response.metadata_mut().insert(LEADER, address);
        }
        Ok(response)
    }

    /// Describes this node and how new its state is.
    pub(super) fn header(&self) -> pb::ResponseHeader {
        response::header(&self.service.node().position())
    }
}
