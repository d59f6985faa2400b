//! The calls Explain and Report.

mod explain;
mod report;
mod waiting;
mod warnings;

use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine;
use millstream_proto::v1::diagnostics_service_client::DiagnosticsServiceClient;
use tonic::transport::Channel;

use crate::resp::support::Redis;
use crate::support::{Cluster, channel};

fn client(cluster: &Cluster, id: u64) -> DiagnosticsServiceClient<Channel> {
    DiagnosticsServiceClient::new(channel(cluster.network.clone(), id))
}

/// A request of a user whose password is `secret`.
fn as_user<T>(user: &str, message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    let credentials = base64::engine::general_purpose::STANDARD.encode(format!("{user}:secret"));
    request.metadata_mut().insert("authorization", format!("Basic {credentials}").parse().expect("ASCII"));
    request
}

/// Executes requests, none of which may fail.
pub(crate) async fn prepare(redis: &mut Redis, lines: &[&str]) {
    for line in lines {
        let reply = redis.ask(line).await;
        assert!(!reply.starts_with('-'), "{line}: {reply}");
    }
}

/// The `ms` of an id that is this many seconds old.
fn ms_ago(seconds: u64) -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() as u64 - seconds * 1_000
}
