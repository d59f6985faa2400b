//! Connections of the generated gRPC client. It makes one attempt at one node, so the workload controls each retry.

use std::time::Duration;

use hyper_util::rt::TokioIo;
use millstream_proto::v1::delivery_service_client::DeliveryServiceClient;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Response, Status};

use crate::clients::Workload;
use crate::entropy::Rng;

/// Time limit for a response, and for the answer to a ping.
const DEADLINE: Duration = Duration::from_secs(3);

pub(super) type Deliveries = DeliveryServiceClient<Channel>;

/// A client of a random node. Pings end its calls when the node is gone.
pub(super) fn connect(workload: &Workload, rng: &mut Rng) -> Deliveries {
    let address = workload.endpoints[rng.below(workload.endpoints.len() as u64) as usize].clone();
    let net = workload.net.clone();
    let connector = tower::service_fn(move |_: Uri| {
        let connecting = net.connect(&address);
        async move { connecting.await.map(TokioIo::new) }
    });
    let endpoint =
        Endpoint::from_static("http://node").http2_keep_alive_interval(DEADLINE).keep_alive_timeout(DEADLINE);
    DeliveryServiceClient::new(endpoint.connect_with_connector_lazy(connector))
}

/// Waits for a response. Returns `None` after an error or the deadline; the outcome is then unknown.
pub(super) async fn answer<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Option<T> {
    Some(tokio::time::timeout(DEADLINE, call).await.ok()?.ok()?.into_inner())
}
