//! `millstream.admin.v1.ArchiveService`. The node that gets a call does the work, and sends its progress meanwhile.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{Stream, StreamExt};
use millstream_node_archive::{Content, Point, Until, Window};
use millstream_node_replica::{HistoryEvent, HoldKind, OnProgress, Released, Verification};
use millstream_node_service::{Caller, Error, Recovery, Service, Unavailable};
use millstream_node_transport::grpc::Handler;
use millstream_node_world::spawn;
use millstream_proto::admin::v1 as pb;
use millstream_proto::admin::v1::recover_key_request::Before;
use millstream_streams::limits::DATABASES;
use millstream_streams::{Key, LocalLimits, OffloadInfo};
use parking_lot::Mutex;
use prost::Message;
use tonic::{Request, Response, Status};

use super::call::Encoded;
use super::codec::{self, decode};
use super::credentials;
use super::errors::{ApiError, Result};

/// Time between two messages with the progress.
const INTERVAL: Duration = Duration::from_secs(1);

struct Call {
    service: Service,
    caller: Caller,
    request: Bytes,
    on_progress: OnProgress,
}

/// Returns the last message of a call.
type Rpc = fn(Call) -> BoxFuture<'static, Result<Encoded>>;

const RPCS: [(&str, Rpc); 6] = [
    ("GetArchive", |call| Box::pin(get_archive(call))),
    ("VerifyArchive", |call| Box::pin(verify_archive(call))),
    ("GetHistory", |call| Box::pin(get_history(call))),
    ("RecoverKey", |call| Box::pin(recover_key(call))),
    ("Release", |call| Box::pin(release(call))),
    ("ConfigureOffload", |call| Box::pin(configure_offload(call))),
];

/// The handler of all methods.
pub(super) fn handler(service: &Service) -> Handler {
    let service = service.clone().for_streaming_calls();
    Arc::new(move |request, _| {
        let service = service.clone();
        let rpc = RPCS.iter().find(|(name, _)| request.uri().path().rsplit('/').next() == Some(name)).map(|it| it.1);
        let begin = move |request: Request<Bytes>| {
            let rpc = rpc.ok_or_else(|| Status::unimplemented("this node has no such method"))?;
            Ok(Response::new(messages(rpc, service.clone(), credentials::of(&request)?, request.into_inner()).boxed()))
        };
        let method = tower::service_fn(move |request| ready(begin(request)));
        Box::pin(async move { Ok::<_, Infallible>(codec::server().server_streaming(method, request).await) })
    })
}

/// The work of a call ends when this stream is dropped.
fn messages(
    rpc: Rpc,
    service: Service,
    caller: Caller,
    request: Bytes,
) -> impl Stream<Item = std::result::Result<Encoded, Status>> {
    let text = Arc::new(Mutex::new("starting".to_owned()));
    let written = text.clone();
    let work = rpc(Call { service, caller, request, on_progress: Arc::new(move |text| *written.lock() = text) });
    futures::stream::unfold(Some((work, text)), |state| async {
        let (mut work, text) = state?;
        if let Ok(last) = tokio::time::timeout(INTERVAL, &mut work).await {
            return Some((last.map_err(Status::from), None));
        }
        // All responses have their progress in the same field.
        let progress = Some(pb::Progress { text: text.lock().clone() });
        Some((Ok(pb::GetArchiveResponse { progress, result: None }.encode_to_vec()), Some((work, text))))
    })
}

fn point(Point { log_index, unix_ms }: Point) -> Option<pb::RestorePoint> {
    Some(pb::RestorePoint { log_index, unix_ms })
}

fn window(Window { first, last }: Window) -> pb::RestoreWindow {
    pb::RestoreWindow { first: point(first), last: point(last) }
}

fn key(field: &str, database: u32, name: &[u8]) -> Result<Key> {
    let db = u8::try_from(database).ok().filter(|db| *db < DATABASES);
    let db = db.ok_or_else(|| ApiError::invalid("database", format!("must be less than {DATABASES}")))?;
    Key::from_bytes(db, name).map_err(|error| ApiError::invalid(field, error.to_string()))
}

async fn get_archive(call: Call) -> Result<Encoded> {
    let pb::GetArchiveRequest {} = decode(call.request)?;
    let Content { location, cluster_id, windows, bases, bytes, other_cluster_ids, problems } =
        call.service.archive_content().await?;
    let windows = windows.into_iter().map(window).collect();
    let result = pb::ArchiveContent { location, cluster_id, windows, bases, bytes, other_cluster_ids, problems };
    Ok(pb::GetArchiveResponse { progress: None, result: Some(result) }.encode_to_vec())
}

async fn verify_archive(call: Call) -> Result<Encoded> {
    let pb::VerifyArchiveRequest { all } = decode(call.request)?;
    let Verification { window: verified, log_entries, digests_compared } =
        call.service.verify_archive(all, call.on_progress).await?;
    let result = pb::Verification { window: Some(window(verified)), log_entries, digests_compared };
    Ok(pb::VerifyArchiveResponse { progress: None, result: Some(result) }.encode_to_vec())
}

async fn configure_offload(call: Call) -> Result<Encoded> {
    let pb::ConfigureOffloadRequest { stream, database, limits } = decode(call.request)?;
    let limits = limits.map(|pb::LocalLimits { max_age_ms, max_bytes }| LocalLimits { max_age_ms, max_bytes });
    let OffloadInfo { limits, segments, offloaded_entries, offloaded_bytes, local_entries, local_bytes } =
        call.service.configure_offload(&call.caller, &key("stream", database, &stream)?, limits).await?;
    let limits = Some(pb::LocalLimits { max_age_ms: limits.max_age_ms, max_bytes: limits.max_bytes });
    let result = pb::OffloadInfo { limits, local_entries, local_bytes, offloaded_entries, offloaded_bytes, segments };
    Ok(pb::ConfigureOffloadResponse { progress: None, result: Some(result) }.encode_to_vec())
}

async fn get_history(call: Call) -> Result<Encoded> {
    let pb::GetHistoryRequest { key: name, database, since_unix_ms } = decode(call.request)?;
    let key = key("key", database, &name)?;
    let (history, records) = call.service.history(&call.caller, &key, since_unix_ms, call.on_progress).await?;
    let events = history.events.into_iter().zip(records).map(|(event, record)| {
        let HistoryEvent { at, command, effect, removed, commands, .. } = event;
        let (user, address) = record.map(|record| (record.user, record.address)).unwrap_or_default();
        pb::HistoryEvent { at: point(at), command, effect: effect.to_owned(), removed, commands, user, address }
    });
    let result = pb::History {
        events: events.collect(),
        omitted: history.omitted,
        searched: history.searched.into_iter().map(window).collect(),
        problems: history.problems,
        exists: history.last.is_some(),
    };
    Ok(pb::GetHistoryResponse { progress: None, result: Some(result) }.encode_to_vec())
}

async fn recover_key(call: Call) -> Result<Encoded> {
    let pb::RecoverKeyRequest { key: name, database, target, before } = decode(call.request)?;
    let source = key("key", database, &name)?;
    let target = key("target", database, &target.unwrap_or(name))?;
    let until = match before.ok_or_else(|| ApiError::invalid("before", "a time or a log index is needed"))? {
        Before::BeforeUnixMs(unix_ms) => Until::BeforeTime(unix_ms),
        Before::BeforeLogIndex(index) => Until::BeforeIndex(index),
    };
    let Recovery { from, summary, was_present, notes } =
        call.service.recover(&call.caller, source, &target, until, call.on_progress).await?;
    let key_type = summary.kind.name().to_owned();
    let result = pb::Recovery {
        from: point(from),
        key_type,
        length: summary.length,
        groups: summary.groups,
        was_present,
        notes,
    };
    Ok(pb::RecoverKeyResponse { progress: None, result: Some(result) }.encode_to_vec())
}

async fn release(Call { service, caller, request, .. }: Call) -> Result<Encoded> {
    let pb::ReleaseRequest {} = decode(request)?;
    // In a task, so that a client that leaves cannot stop it between the file and the memory.
    let released = spawn(async move { service.release(&caller).await }).await;
    let Released { kind, at, problem } = released.unwrap_or(Err(Error::from(Unavailable::Stopped)))?;
    let result = pb::Released {
        was_held: kind.is_some(),
        was_standby: kind == Some(HoldKind::Standby),
        at: point(at),
        problem: problem.unwrap_or_default(),
    };
    Ok(pb::ReleaseResponse { progress: None, result: Some(result) }.encode_to_vec())
}
