//! The table of all RPCs: path, messages, and whether a retry is safe.

use bytes::Bytes;
use millstream_proto::admin::v1 as admin;
use millstream_proto::v1 as pb;
use prost::Message as _;

use super::message::Request;
use crate::Error;
use crate::transport::grpc;

mod sealed {
    pub trait Sealed {}
}

/// A request that [`crate::Client::call`] can send: one of [`crate::proto`].
pub trait Rpc: sealed::Sealed + prost::Message + Clone + Sync + 'static {
    /// The response message.
    type Response: prost::Message + Default + Sync + 'static;
    #[doc(hidden)]
    const PATH: &'static str;
    /// The call changes data, so it must not be retried without a request identity.
    #[doc(hidden)]
    const MUTATES: bool;
    /// The methods without a default body are implemented for each type, so that they are compiled with this library.
    #[doc(hidden)]
    fn boxed(self) -> Box<dyn Request>;
    /// Decodes a response.
    #[doc(hidden)]
    fn response(encoded: Bytes) -> Result<Self::Response, Error>;
    #[doc(hidden)]
    fn identity(&mut self) -> Option<&mut Option<pb::RequestIdentity>> {
        None
    }
    #[doc(hidden)]
    fn options(&mut self) -> Option<&mut Option<pb::ReadOptions>> {
        None
    }
    #[doc(hidden)]
    fn wait(&mut self) -> Option<&mut Option<prost_types::Duration>> {
        None
    }
}

impl<R: Rpc> Request for R {
    fn path(&self) -> &'static str {
        R::PATH
    }

    fn mutates(&self) -> bool {
        R::MUTATES
    }

    fn identity(&mut self) -> Option<&mut Option<pb::RequestIdentity>> {
        Rpc::identity(self)
    }

    fn options(&mut self) -> Option<&mut Option<pb::ReadOptions>> {
        Rpc::options(self)
    }

    fn wait(&mut self) -> Option<&mut Option<prost_types::Duration>> {
        Rpc::wait(self)
    }

    fn body(&self) -> Vec<u8> {
        grpc::body(self)
    }
}

/// The error for a response that cannot be decoded. Another attempt would get the same response.
pub(crate) fn undecodable(mutates: bool, error: &prost::DecodeError) -> Error {
    let message = format!("cannot decode the response: {error}");
    if mutates { Error::OutcomeUnknown { message } } else { Error::Unavailable { reason: None, message } }
}

/// `mutation`: has a request identity. `query`: has read options. `plain`: neither; a retry is harmless. `waiting`:
/// also has a `wait`.
macro_rules! rpcs {
    ($($service:literal $package:ident { $($method:literal $request:ident => $response:ident: $($kind:ident)+;)+ })+) => {
        /// The path and message names of each RPC.
        #[cfg(test)]
        const TABLE: &[[&str; 3]] =
            &[$($([concat!("/", $service, "/", $method), stringify!($request), stringify!($response)]),+),+];
    $($(
        impl sealed::Sealed for $package::$request {}
        impl Rpc for $package::$request {
            type Response = $package::$response;
            const PATH: &'static str = concat!("/", $service, "/", $method);
            const MUTATES: bool = rpcs!(@mutates $($kind)+);
            fn boxed(self) -> Box<dyn Request> {
                Box::new(self)
            }
            fn response(encoded: Bytes) -> Result<Self::Response, Error> {
                Self::Response::decode(encoded).map_err(|error| undecodable(Self::MUTATES, &error))
            }
            $(rpcs!(@method $kind);)+
        }
    )+)+};
    (@mutates mutation $($rest:ident)*) => { true };
    (@mutates $($rest:ident)+) => { false };
    (@method mutation) => {
        fn identity(&mut self) -> Option<&mut Option<pb::RequestIdentity>> {
            Some(&mut self.request)
        }
    };
    (@method query) => {
        fn options(&mut self) -> Option<&mut Option<pb::ReadOptions>> {
            Some(&mut self.options)
        }
    };
    (@method waiting) => {
        fn wait(&mut self) -> Option<&mut Option<prost_types::Duration>> {
            Some(&mut self.wait)
        }
    };
    (@method plain) => {};
}

rpcs! {
    "millstream.v1.StreamService" pb {
        "Append" AppendRequest => AppendResponse: mutation;
        "Range" RangeRequest => RangeResponse: query;
        "History" HistoryRequest => HistoryResponse: query;
        "Read" ReadRequest => ReadResponse: query waiting;
        "DeleteEntries" DeleteEntriesRequest => DeleteEntriesResponse: mutation;
        "EraseKey" EraseKeyRequest => EraseKeyResponse: mutation;
        "Trim" TrimRequest => TrimResponse: mutation;
        "GetStream" GetStreamRequest => GetStreamResponse: query;
        "InspectStream" InspectStreamRequest => InspectStreamResponse: query;
        "SetLastId" SetLastIdRequest => SetLastIdResponse: mutation;
        "ConfigureStream" ConfigureStreamRequest => ConfigureStreamResponse: mutation;
        "SetCapacity" SetCapacityRequest => SetCapacityResponse: mutation;
        "GetCapacity" GetCapacityRequest => GetCapacityResponse: query;
        "SetKeyField" SetKeyFieldRequest => SetKeyFieldResponse: mutation;
        "GetKeyField" GetKeyFieldRequest => GetKeyFieldResponse: query;
        "SetCompaction" SetCompactionRequest => SetCompactionResponse: mutation;
        "GetCompaction" GetCompactionRequest => GetCompactionResponse: query;
        "RecordIdempotency" RecordIdempotencyRequest => RecordIdempotencyResponse: mutation;
        "ListStreams" ListStreamsRequest => ListStreamsResponse: query;
        "DeleteStream" DeleteStreamRequest => DeleteStreamResponse: mutation;
        "DeleteAll" DeleteAllRequest => DeleteAllResponse: mutation;
    }
    "millstream.v1.ConsumerGroupService" pb {
        "CreateGroup" CreateGroupRequest => CreateGroupResponse: mutation;
        "SetGroupPosition" SetGroupPositionRequest => SetGroupPositionResponse: mutation;
        "DeleteGroup" DeleteGroupRequest => DeleteGroupResponse: mutation;
        "CreateConsumer" CreateConsumerRequest => CreateConsumerResponse: mutation;
        "DeleteConsumer" DeleteConsumerRequest => DeleteConsumerResponse: mutation;
        "ReadGroup" ReadGroupRequest => ReadGroupResponse: mutation waiting;
        "Ack" AckRequest => AckResponse: mutation;
        "AckAndDelete" AckAndDeleteRequest => AckAndDeleteResponse: mutation;
        "Nack" NackRequest => NackResponse: mutation;
        "Claim" ClaimRequest => ClaimResponse: mutation;
        "AutoClaim" AutoClaimRequest => AutoClaimResponse: mutation;
        "GetPending" GetPendingRequest => GetPendingResponse: query;
        "ListPending" ListPendingRequest => ListPendingResponse: query;
        "ListGroups" ListGroupsRequest => ListGroupsResponse: query;
        "ListConsumers" ListConsumersRequest => ListConsumersResponse: query;
    }
    "millstream.v1.DeliveryService" pb {
        "DeclareQueue" DeclareQueueRequest => DeclareQueueResponse: mutation;
        "SetPolicy" SetPolicyRequest => SetPolicyResponse: mutation;
        "GetPolicy" GetPolicyRequest => GetPolicyResponse: query;
        "PauseGroup" PauseGroupRequest => PauseGroupResponse: mutation;
        "ResumeGroup" ResumeGroupRequest => ResumeGroupResponse: mutation;
        "Settle" SettleRequest => SettleResponse: mutation;
        "Redrive" RedriveRequest => RedriveResponse: mutation;
        "Schedule" ScheduleRequest => ScheduleResponse: mutation;
        "ListScheduled" ListScheduledRequest => ListScheduledResponse: query;
        "CancelScheduled" CancelScheduledRequest => CancelScheduledResponse: mutation;
        "RunScheduled" RunScheduledRequest => RunScheduledResponse: mutation;
        "SetRecurringSchedule" SetRecurringScheduleRequest => SetRecurringScheduleResponse: mutation;
        "ListSchedules" ListSchedulesRequest => ListSchedulesResponse: query;
        "PauseSchedule" PauseScheduleRequest => PauseScheduleResponse: mutation;
        "ResumeSchedule" ResumeScheduleRequest => ResumeScheduleResponse: mutation;
        "TriggerSchedule" TriggerScheduleRequest => TriggerScheduleResponse: mutation;
        "DeleteSchedule" DeleteScheduleRequest => DeleteScheduleResponse: mutation;
    }
    "millstream.v1.DefaultsService" pb {
        "SetDefaults" SetDefaultsRequest => SetDefaultsResponse: mutation;
        "DeleteDefaults" DeleteDefaultsRequest => DeleteDefaultsResponse: mutation;
        "ListDefaults" ListDefaultsRequest => ListDefaultsResponse: query;
        "PreviewDefaults" PreviewDefaultsRequest => PreviewDefaultsResponse: plain;
        "ApplyDefaults" ApplyDefaultsRequest => ApplyDefaultsResponse: mutation;
    }
    "millstream.v1.QuotaService" pb {
        "SetQuota" SetQuotaRequest => SetQuotaResponse: mutation;
        "DeleteQuota" DeleteQuotaRequest => DeleteQuotaResponse: mutation;
        "ListQuotas" ListQuotasRequest => ListQuotasResponse: query;
    }
    "millstream.v1.ValueService" pb {
        "SetString" SetStringRequest => SetStringResponse: mutation;
        "GetString" GetStringRequest => GetStringResponse: query;
        "SetHashFields" SetHashFieldsRequest => SetHashFieldsResponse: mutation;
        "DeleteHashFields" DeleteHashFieldsRequest => DeleteHashFieldsResponse: mutation;
        "GetHashFields" GetHashFieldsRequest => GetHashFieldsResponse: query;
    }
    "millstream.v1.DiagnosticsService" pb {
        "Explain" ExplainRequest => ExplainResponse: query;
        "Report" ReportRequest => ReportResponse: query;
    }
    "millstream.v1.BatchService" pb {
        "Batch" BatchRequest => BatchResponse: mutation;
    }
    "millstream.v1.SessionService" pb {
        "OpenSession" OpenSessionRequest => OpenSessionResponse: plain;
        "CloseSession" CloseSessionRequest => CloseSessionResponse: plain;
    }
    "millstream.admin.v1.ClusterService" admin {
        "GetStatus" GetStatusRequest => GetStatusResponse: plain;
        "AddLearner" AddLearnerRequest => AddLearnerResponse: plain;
        "ChangeVoters" ChangeVotersRequest => ChangeVotersResponse: plain waiting;
        "TransferLeader" TransferLeaderRequest => TransferLeaderResponse: plain;
        "AcceptProblem" AcceptProblemRequest => AcceptProblemResponse: plain;
        "FinishUpgrade" FinishUpgradeRequest => FinishUpgradeResponse: plain;
        "FinalizeDeletions" FinalizeDeletionsRequest => FinalizeDeletionsResponse: plain;
        "GetDeletions" GetDeletionsRequest => GetDeletionsResponse: plain;
        "GetBugReport" GetBugReportRequest => GetBugReportResponse: plain;
    }
    "millstream.admin.v1.UserService" admin {
        "SetUser" SetUserRequest => SetUserResponse: plain;
        "DeleteUsers" DeleteUsersRequest => DeleteUsersResponse: plain;
        "ListUsers" ListUsersRequest => ListUsersResponse: plain;
        "GetUsage" GetUsageRequest => GetUsageResponse: plain;
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    #[test]
    fn the_table_holds_every_rpc_and_nothing_else() {
        let files = prost_types::FileDescriptorSet::decode(millstream_proto::DESCRIPTORS).expect("descriptors");
        let mut expected = Vec::new();
        for file in files.file.iter().filter(|file| !file.package().contains("internal")) {
            for service in &file.service {
                let path = |method: &str| format!("/{}.{}/{method}", file.package(), service.name());
                let message = |name: &str| name.rsplit('.').next().unwrap_or_default().to_owned();
                let row = |rpc: &prost_types::MethodDescriptorProto| {
                    [path(rpc.name()), message(rpc.input_type()), message(rpc.output_type())]
                };
                // `archive`, `backup` and `consumer` handle the streaming RPCs.
                expected.extend(service.method.iter().filter(|rpc| !rpc.server_streaming()).map(row));
            }
        }
        let mut table: Vec<_> = TABLE.iter().map(|row| row.map(str::to_owned)).collect();
        expected.sort();
        table.sort();
        assert_eq!(table, expected);
    }

    #[test]
    fn paths_and_kinds() {
        assert_eq!(pb::AppendRequest::PATH, "/millstream.v1.StreamService/Append");
        assert_eq!(admin::GetStatusRequest::PATH, "/millstream.admin.v1.ClusterService/GetStatus");
        let mutates = [pb::AppendRequest::MUTATES, pb::ReadGroupRequest::MUTATES];
        let repeatable = [pb::ReadRequest::MUTATES, pb::OpenSessionRequest::MUTATES];
        assert_eq!((mutates, repeatable), ([true; 2], [false; 2]));
    }
}
