//! Converts openraft's requests and answers to messages of `millstream.internal.v1` and back. Their parts are in
//! [`millstream_node_types::wire`].

use millstream_node_types::wire::{
    WireError, entry_from_pb, entry_to_pb, log_id_to_pb, optional_log_id_from_pb, vote_from_pb, vote_to_pb,
};
use millstream_node_types::{LeaderId, TypeConfig, Vote};
use millstream_proto::internal::v1 as pb;
use openraft::errors::{RPCError, Unreachable};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest, VoteResponse,
};

/// A message with an envelope.
pub(super) trait Enveloped {
    fn envelope(&self) -> Option<&pb::Envelope>;
}

macro_rules! enveloped {
    ($($message:ident),* $(,)?) => {
        $(impl Enveloped for pb::$message {
            fn envelope(&self) -> Option<&pb::Envelope> {
                self.envelope.as_ref()
            }
        })*
    };
}

enveloped! {
    AppendResponse, VoteResponse, PreVoteResponse, TransferLeaderResponse, ReadIndexResponse,
    RegisterResponse, StreamAppendResponse, CompareDigestResponse, ExecuteResponse, StoredResponse, ConfirmResponse,
    DescribeResponse,
}

pub(super) fn append_to_pb(request: AppendEntriesRequest<TypeConfig>) -> pb::AppendEntries {
    pb::AppendEntries {
        vote: Some(vote_to_pb(&request.vote)),
        prev_log_id: request.prev_log_id.as_ref().map(log_id_to_pb),
        entries: request.entries.into_iter().map(entry_to_pb).collect(),
        leader_commit: request.leader_commit.as_ref().map(log_id_to_pb),
    }
}

pub(super) fn append_from_pb(append: Option<pb::AppendEntries>) -> Result<AppendEntriesRequest<TypeConfig>, WireError> {
    let append = append.ok_or(WireError::Absent("append"))?;
    Ok(AppendEntriesRequest {
        vote: present_vote(append.vote)?,
        prev_log_id: optional_log_id_from_pb(append.prev_log_id)?,
        entries: append.entries.into_iter().map(entry_from_pb).collect::<Result<_, _>>()?,
        leader_commit: optional_log_id_from_pb(append.leader_commit)?,
    })
}

/// The answer to an AppendEntries. The message has no field for openraft's hint at a conflict, so the leader searches.
pub(super) fn result_to_pb(result: AppendResult<TypeConfig>) -> pb::AppendResult {
    use pb::append_result::Result as Outcome;
    let outcome = match result {
        Ok(matched) => Outcome::Success(pb::Success { matched: matched.as_ref().map(log_id_to_pb) }),
        Err(AppendError::Conflict { log_id, hint: _ }) => {
            Outcome::Conflict(pb::Conflict { log_id: Some(log_id_to_pb(&log_id)) })
        }
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(vote_to_pb(&vote)),
    };
    pb::AppendResult { result: Some(outcome) }
}

pub(super) fn result_from_pb(result: Option<pb::AppendResult>) -> Result<AppendResult<TypeConfig>, WireError> {
    use pb::append_result::Result as Outcome;
    Ok(match result.and_then(|result| result.result).ok_or(WireError::Absent("result"))? {
        Outcome::Success(success) => Ok(optional_log_id_from_pb(success.matched)?),
        Outcome::PartialSuccess(part) => Ok(optional_log_id_from_pb(part.matched)?),
        Outcome::Conflict(conflict) => {
            let log_id = optional_log_id_from_pb(conflict.log_id)?;
            Err(AppendError::Conflict { log_id: log_id.ok_or(WireError::Absent("Conflict.log_id"))?, hint: None })
        }
        Outcome::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_pb(vote)?)),
    })
}

pub(super) fn vote_request_to_pb(request: &VoteRequest<TypeConfig>) -> pb::VoteArguments {
    let VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
    pb::VoteArguments {
        vote: Some(vote_to_pb(vote)),
        last_log_id: last_log_id.as_ref().map(log_id_to_pb),
        leader_transfer: leadership_transfer_from.is_some(),
    }
}

/// The message says that a leader has ordered the election, but not which one. So it overrides the lease of `followed`, the last vote
/// of this node. That is safe, because no read relies on a lease.
pub(super) fn vote_request_from_pb(
    arguments: Option<pb::VoteArguments>,
    followed: Option<LeaderId>,
) -> Result<VoteRequest<TypeConfig>, WireError> {
    let arguments = arguments.ok_or(WireError::Absent("arguments"))?;
    let last_log_id = optional_log_id_from_pb(arguments.last_log_id)?;
    let vote = present_vote(arguments.vote)?;
    let from = followed.filter(|_| arguments.leader_transfer).map(|leader_id| Vote { leader_id, committed: true });
    Ok(VoteRequest { vote, last_log_id, leadership_transfer_from: from })
}

pub(super) fn vote_response_to_pb(response: &VoteResponse<TypeConfig>) -> pb::VoteResult {
    let VoteResponse { vote, vote_granted, last_log_id } = response;
    pb::VoteResult {
        vote: Some(vote_to_pb(vote)),
        granted: *vote_granted,
        last_log_id: last_log_id.as_ref().map(log_id_to_pb),
    }
}

pub(super) fn vote_response_from_pb(result: Option<pb::VoteResult>) -> Result<VoteResponse<TypeConfig>, WireError> {
    let result = result.ok_or(WireError::Absent("result"))?;
    let last_log_id = optional_log_id_from_pb(result.last_log_id)?;
    Ok(VoteResponse::new(present_vote(result.vote)?, last_log_id, result.granted))
}

pub(super) fn transfer_from_pb(
    request: pb::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, WireError> {
    let last_log_id = optional_log_id_from_pb(request.last_log_id)?;
    Ok(TransferLeaderRequest::new(present_vote(request.from_leader)?, request.target_id, last_log_id))
}

pub(super) fn present_vote(vote: Option<pb::Vote>) -> Result<Vote, WireError> {
    vote_from_pb(vote.ok_or(WireError::Absent("vote"))?)
}

/// Any failure, as openraft's `Unreachable`: openraft backs off on this error only.
pub(super) fn unreachable(error: impl ToString) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::from_string(error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_election_of_a_transfer_overrides_the_lease() {
        let followed = Vote::new_committed(3, 2);
        for from in [None, Some(followed)] {
            let request = VoteRequest { vote: Vote::new(4, 1), last_log_id: None, leadership_transfer_from: from };
            let received = vote_request_from_pb(Some(vote_request_to_pb(&request)), Some(followed.leader_id));
            assert_eq!(received.ok(), Some(request));
        }
    }
}
