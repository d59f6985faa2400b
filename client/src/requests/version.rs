//! Keeps conditions and names of 0.7.0 from an earlier node, which would ignore them and still add the entry.

use std::any::Any;
use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;
use millstream_proto::v1 as pb;
use millstream_proto::v1::batch_operation::Operation;

use crate::{Client, Error};

impl Client {
    /// The check that must precede `request`, if it needs one. It is boxed because it makes a call itself.
    pub(crate) fn version_check(&self, request: &dyn Any) -> Option<BoxFuture<'_, Result<(), Error>>> {
        if self.shared.knows_0_7.load(Ordering::Relaxed) {
            return None;
        }
        let field = field_of_0_7(request)?;
        Some(Box::pin(async move {
            self.require_version::<pb::GetKeyFieldRequest>("0.7.0", field).await?;
            self.shared.knows_0_7.store(true, Ordering::Relaxed);
            Ok(())
        }))
    }
}

fn field_of_0_7(request: &dyn Any) -> Option<&'static str> {
    if let Some(append) = request.downcast_ref::<pb::AppendRequest>() {
        return append.if_key_last_id.is_some().then_some("if_key_last_id");
    }
    if let Some(schedule) = request.downcast_ref::<pb::ScheduleRequest>() {
        return (!schedule.name.is_empty()).then_some("name");
    }
    request.downcast_ref::<pb::BatchRequest>()?.operations.iter().find_map(|it| match &it.operation {
        Some(Operation::Append(append)) => field_of_0_7(append),
        Some(Operation::Schedule(schedule)) => field_of_0_7(schedule),
        _ => None,
    })
}
