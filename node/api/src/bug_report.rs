//! `ClusterService.GetBugReport`. The program collects the content, because only it has the metrics and the log.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use millstream_node_transport::grpc::Handler;
use millstream_proto::admin::v1 as pb;
use prost::Message;
use tonic::{Request, Response, Status};

use super::codec::{self, decode};

pub(super) const PATH: &str = "/millstream.admin.v1.ClusterService/GetBugReport";

/// Collects the sections of this node's bug report, by their titles.
pub type BugReport = Arc<dyn Fn() -> BoxFuture<'static, BTreeMap<String, String>> + Send + Sync>;

pub(super) fn handler(collect: BugReport) -> Handler {
    Arc::new(move |request, _| {
        let collect = collect.clone();
        let report = tower::service_fn(move |request| answer(collect.clone(), request));
        Box::pin(async move { Ok::<_, Infallible>(codec::server().unary(report, request).await) })
    })
}

async fn answer(collect: BugReport, request: Request<Bytes>) -> Result<Response<Vec<u8>>, Status> {
    decode::<pb::GetBugReportRequest>(request.into_inner())?;
    let mut response = pb::GetBugReportResponse::default();
    response.sections = collect().await;
    Ok(Response::new(response.encode_to_vec()))
}
