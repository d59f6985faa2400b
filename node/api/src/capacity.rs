//! The calls of `millstream.v1.StreamService` for the capacity of a stream.

use millstream_node_config::Limits;
use millstream_proto::v1 as pb;
use millstream_streams::{Answer, Capacity, Command, Query, Reply, SetCapacity};

use super::call::{Call, query_call, write_call};
use super::errors::{ApiError, Result};
use super::parse::stream;
use super::response::Payloads;

/// The state machine checks the limits.
pub(super) fn parse(pb::Capacity { max_length, max_bytes, max_unfinished }: pb::Capacity) -> Capacity {
    Capacity { max_length, max_bytes, max_unfinished }
}

pub(super) fn message(Capacity { max_length, max_bytes, max_unfinished }: Capacity) -> pb::Capacity {
    pb::Capacity { max_length, max_bytes, max_unfinished }
}

impl Call for pb::SetCapacityRequest {
    write_call!("set_capacity", pb::SetCapacityResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(SetCapacity { stream: stream(&self.stream)?, capacity: parse(self.capacity.unwrap_or_default()) }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetCapacityResponse> {
        let Reply::CapacitySet(_) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::SetCapacityResponse::default())
    }
}

impl Call for pb::GetCapacityRequest {
    query_call!("get_capacity", pb::GetCapacityResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(Query::Capacity(stream(&self.stream)?).into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::GetCapacityResponse> {
        let Reply::Answer(Answer::Capacity(info)) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::GetCapacityResponse {
            header: None,
            capacity: Some(message(info.capacity)),
            length: info.length,
            bytes: info.bytes,
            unfinished: info.unfinished,
            full: info.reached().is_some(),
            waits_for_group: info.waits_for_group,
        })
    }
}
