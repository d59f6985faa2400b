//! The gRPC API.
//!
//! - [`streams`], [`groups`], [`delivery`], [`defaults`], [`diagnostics`], [`batch`], [`sessions`], [`cluster`], [`archive`]: a file for each service,
//!   with the conversions of its messages. [`consume`]: the streaming call of deliveries.
//! - [`call`]: the one handler for all calls that are one command or query of the state machine.
//! - [`parse`], [`response`]: parts of requests and responses. [`codec`]: their bytes.
//! - [`errors`]: errors with their reasons. [`advice`]: what they say about holds and other nodes.
//! - [`router`]: the handler of each path, and what applies to every call, such as deadlines. [`credentials`]: who calls.
//! - [`users`]: the service for users. [`quotas`]: that for quotas. [`values`]: that for strings and hashes.
//! - [`metered`] counts each call for its user. [`known_cluster`] refuses the clients of other clusters.
//! - [`health`]: the health service, `grpc.health.v1`.
//! - [`http`]: the same API over HTTP and JSON.

mod advice;
mod archive;
mod archive_call;
mod audit;
mod batch;
mod bug_report;
mod call;
mod capacity;
mod cluster;
mod codec;
mod consume;
mod credentials;
mod defaults;
mod deletions;
mod delivery;
mod diagnostics;
mod errors;
mod groups;
mod health;
mod http;
mod key_field;
mod known_cluster;
mod metered;
mod parse;
mod policy;
mod quotas;
mod response;
mod router;
mod schedules;
mod sessions;
mod streams;
#[cfg(test)]
mod tests;
mod undo;
mod users;
mod values;

use std::sync::Arc;

pub use self::http::handler as http_handler;
pub use bug_report::BugReport;
use call::Api;
use millstream_node_admin::Admin;
use millstream_node_service::{CONNECTION_AGE_MIN, Service};
use millstream_node_transport::grpc::{Dismissal, Handler};
use millstream_proto::admin::v1::user_service_server::UserServiceServer;
use millstream_proto::admin::v1::{archive_service_server, cluster_service_server};
use millstream_proto::v1::{
    batch_service_server, consumer_group_service_server, defaults_service_server, delivery_service_server,
    diagnostics_service_server, quota_service_server, session_service_server, stream_service_server,
    value_service_server,
};
use prost::Message;
use prost_types::FileDescriptorSet;
use router::Router;
use tokio::sync::watch;
use tonic::codec::CompressionEncoding::Gzip;

/// The services for clients, with health and reflection. Streaming calls of consumers end when `stopping` is set.
pub fn handler(admin: Admin, bug_report: BugReport, stopping: watch::Receiver<bool>) -> Result<Handler, String> {
    let service = admin.service.clone();
    let request_bytes_max = router::request_bytes_max(&service);
    let (health, reporter) = health::service();
    let services = public_services()?;
    health::follow(service.clone(), reporter, services.clone());
    let api = Arc::new(Api { service, admin });

    // Two versions of one protocol: many tools speak only the older.
    let reflection = || {
        services
            .iter()
            .fold(tonic_reflection::server::Builder::configure(), |builder, name| builder.with_service_name(name))
            .include_reflection_service(false)
            .register_encoded_file_descriptor_set(millstream_proto::DESCRIPTORS)
            // `google.rpc`: without it, tools cannot decode the details of errors.
            .register_encoded_file_descriptor_set(tonic_types::pb::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET)
            .register_encoded_file_descriptor_set(tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET)
            .with_service_name(health::SERVICE_NAME)
            .with_service_name(tonic_reflection::pb::v1::server_reflection_server::SERVICE_NAME)
            .with_service_name(tonic_reflection::pb::v1alpha::server_reflection_server::SERVICE_NAME)
    };
    let reflection_v1 = reflection().build_v1().map_err(|error| error.to_string())?;
    let reflection_v1alpha = reflection().build_v1alpha().map_err(|error| error.to_string())?;
    let router = Router::new(api.clone(), request_bytes_max)
        .rpcs(stream_service_server::SERVICE_NAME, streams::RPCS)
        .rpcs(consumer_group_service_server::SERVICE_NAME, groups::RPCS)
        .method(consume::PATH, consume::handler(&api.admin, request_bytes_max, stopping))
        .rpcs(delivery_service_server::SERVICE_NAME, delivery::RPCS)
        .rpcs(defaults_service_server::SERVICE_NAME, defaults::RPCS)
        .rpcs(diagnostics_service_server::SERVICE_NAME, diagnostics::RPCS)
        .rpcs(batch_service_server::SERVICE_NAME, batch::RPCS)
        .rpcs(session_service_server::SERVICE_NAME, sessions::RPCS)
        .rpcs(quota_service_server::SERVICE_NAME, quotas::RPCS)
        .rpcs(value_service_server::SERVICE_NAME, values::RPCS)
        .method(cluster::BACKUP, cluster::backups(api.admin.clone()))
        .method(bug_report::PATH, bug_report::handler(bug_report))
        .rpcs(cluster_service_server::SERVICE_NAME, cluster::RPCS)
        .method(archive_service_server::SERVICE_NAME, archive::handler(&api.admin))
        .server(UserServiceServer::from_arc(api).accept_compressed(Gzip))
        .public_server(health.accept_compressed(Gzip))
        .public_server(reflection_v1.accept_compressed(Gzip))
        .public_server(reflection_v1alpha.accept_compressed(Gzip));
    Ok(Arc::new(move |request, connection| router.call(request, connection)))
}

/// Ends all connections while the node is cut off or has an obstacle. Clients connect again without an error, so their reads continue.
pub fn dismissal(service: Service) -> Dismissal {
    let service = Arc::new(service);
    Arc::new(move || {
        let service = service.clone();
        Box::pin(async move {
            tokio::time::sleep(CONNECTION_AGE_MIN).await;
            tokio::select! {
                biased;
                _ = service.node().obstructed() => {}
                // Calls fail from now on, and the retries of a stub would soon be used up.
                () = service.node().cut_off() => {}
            }
        })
    })
}

/// The full names of all services in the `.proto` files, except those for other nodes.
fn public_services() -> Result<Vec<String>, String> {
    let files = FileDescriptorSet::decode(millstream_proto::DESCRIPTORS).map_err(|error| error.to_string())?.file;
    let public = files.iter().filter(|file| !file.package().starts_with("millstream.internal."));
    Ok(public.flat_map(|file| file.service.iter().map(move |it| format!("{}.{}", file.package(), it.name()))).collect())
}
