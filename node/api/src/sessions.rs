//! `millstream.v1.SessionService`.

use bytes::Bytes;
use millstream_node_access::Caller;
use millstream_proto::v1 as pb;
use millstream_streams::limits::SESSION_IDLE_MS_MAX;
use millstream_streams::{CloseSession, OpenSession, Reply};
use prost::Message;

use super::call::{Api, Encoded, RpcResult, Rpcs};
use super::codec::decode;
use super::errors::ApiError;

pub(super) const RPCS: Rpcs = &[
    ("OpenSession", |api, caller, request| Box::pin(api.open(caller, request))),
    ("CloseSession", |api, caller, request| Box::pin(api.close(caller, request))),
];

impl Api {
    async fn open(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let pb::OpenSessionRequest {} = decode(request)?;
        let command = OpenSession { owner: Some(caller.name().to_owned()) }.into();
        let committed = self.service.execute(None, caller, &command).await.map_err(ApiError::from)?;
        let Ok(Reply::SessionOpened(opened)) = committed.outcome else { return Err(ApiError::mismatched().into()) };
        let session_id = opened.session;
        let response = |header| pb::OpenSessionResponse { header, session_id, idle_ms_max: SESSION_IDLE_MS_MAX };
        self.executed(None, |header| Ok(response(Some(header)).encode_to_vec()))
    }

    async fn close(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let pb::CloseSessionRequest { session_id: session } = decode(request)?;
        self.permit_session(caller, Some(session)).await?;
        let committed =
            self.service.execute(None, caller, &CloseSession { session }.into()).await.map_err(ApiError::from)?;
        let Ok(Reply::SessionClosed(closed)) = committed.outcome else { return Err(ApiError::mismatched().into()) };
        let response = |header| pb::CloseSessionResponse { header, closed: closed.existed };
        self.executed(None, |header| Ok(response(Some(header)).encode_to_vec()))
    }
}
