//! `millstream.admin.v1.ArchiveService`. The node that gets a call does the work, and sends its progress meanwhile.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{Stream, StreamExt};
use millstream_node_admin::{Admin, Released, Site, SwitchStep, Verification};
use millstream_node_archive::Content;
use millstream_node_service::{Caller, Error, HoldKind, Service, Unavailable};
use millstream_node_transport::grpc::Handler;
use millstream_node_world::spawn;
use millstream_proto::admin::v1 as pb;
use millstream_streams::{LocalLimits, OffloadInfo, Switch};
use parking_lot::Mutex;
use prost::Message;
use tonic::{Request, Response, Status};

use super::archive_call::{Call, key, point, window};
use super::call::Encoded;
use super::codec::{self, decode};
use super::credentials;
use super::errors::{ApiError, Result, is_refusal_by_hold};
use super::{audit, undo};

/// Time between two messages with the progress.
const INTERVAL: Duration = Duration::from_secs(1);

/// Returns the last message of a call.
type Rpc = fn(Call) -> BoxFuture<'static, Result<Encoded>>;

const RPCS: &[(&str, Rpc)] = &[
    ("GetArchive", |call| until_revoked(call, get_archive)),
    ("VerifyArchive", |call| until_revoked(call, verify_archive)),
    ("GetHistory", |call| until_revoked(call, undo::get_history)),
    ("RecoverKey", |call| write_until_revoked(call, undo::recover_key)),
    ("Undo", |call| write_until_revoked(call, undo::undo)),
    ("ListAuditRecords", |call| until_revoked(call, audit::list)),
    // These two return no data, and an interruption could leave both sites without writes.
    ("Release", |call| Box::pin(release(call))),
    ("SwitchSite", |call| Box::pin(switch_site(call))),
    ("ConfigureOffload", |call| write_until_revoked(call, configure_offload)),
];

/// Runs a method that only reads, as long as the login of its call is valid.
fn until_revoked<F>(call: Call, method: fn(Call) -> F) -> BoxFuture<'static, Result<Encoded>>
where
    F: Future<Output = Result<Encoded>> + Send + 'static,
{
    let (service, caller) = (call.admin.service.clone(), call.caller.clone());
    let work = Box::pin(method(call));
    Box::pin(async move { credentials::until_revoked(&service, &caller, work).await })
}

/// The same for a method that writes. Its error must not claim that nothing was done.
fn write_until_revoked<F>(mut call: Call, method: fn(Call) -> F) -> BoxFuture<'static, Result<Encoded>>
where
    F: Future<Output = Result<Encoded>> + Send + 'static,
{
    let (service, caller) = (call.admin.service.clone(), call.caller.clone());
    // Cancelled work must still be able to delete its temporary keys.
    call.caller.password = None;
    let work = Box::pin(method(call));
    Box::pin(async move {
        tokio::select! {
            biased;
            _ = credentials::revoked(&service, &caller) => {
                let problem = "the login of this call is no longer valid; a part of its work may have been done";
                Err(Unavailable::CommitUnknown(problem.into()).into())
            }
            result = work => result,
        }
    })
}

/// The handler of all methods.
pub(super) fn handler(admin: &Admin) -> Handler {
    let admin = admin.clone().for_streaming_calls();
    Arc::new(move |request, _| {
        let admin = admin.clone();
        let rpc = RPCS.iter().find(|(name, _)| request.uri().path().rsplit('/').next() == Some(name)).map(|it| it.1);
        let begin = move |request: Request<Bytes>| {
            let rpc = rpc.ok_or_else(|| Status::unimplemented("this node has no such method"))?;
            Ok(Response::new(messages(rpc, admin.clone(), credentials::of(&request)?, request.into_inner()).boxed()))
        };
        let method = tower::service_fn(move |request| ready(begin(request)));
        Box::pin(async move { Ok::<_, Infallible>(codec::server().server_streaming(method, request).await) })
    })
}

/// The work of a call ends when this stream is dropped.
fn messages(
    rpc: Rpc,
    admin: Admin,
    caller: Caller,
    request: Bytes,
) -> impl Stream<Item = std::result::Result<Encoded, Status>> {
    let text = Arc::new(Mutex::new("starting".to_owned()));
    let written = text.clone();
    let on_progress = Arc::new(move |text| *written.lock() = text);
    let work = rpc(Call { admin: admin.clone(), caller, request, on_progress });
    let work: BoxFuture<'static, _> =
        Box::pin(async move { work.await.map_err(|error| final_status(error, &admin.service)) });
    futures::stream::unfold(Some((work, text)), |state| async {
        let (mut work, text) = state?;
        if let Ok(last) = tokio::time::timeout(INTERVAL, &mut work).await {
            return Some((last, None));
        }
        // All responses have their progress in the same field.
        let progress = Some(pb::Progress { text: text.lock().clone() });
        Some((Ok(pb::GetArchiveResponse { progress, result: None }.encode_to_vec()), Some((work, text))))
    })
}

/// An operator has chosen the site for these calls, so the client must not take a refused one to another site.
fn final_status(error: ApiError, service: &Service) -> Status {
    let status = Status::from(error);
    match service.node().hold_advice() {
        Some(advice) if is_refusal_by_hold(&status) => ApiError::invalid("node", advice).into(),
        _ => status,
    }
}

async fn get_archive(call: Call) -> Result<Encoded> {
    let pb::GetArchiveRequest {} = decode(call.request)?;
    let Content { location, cluster_id, windows, bases, bytes, other_cluster_ids, problems } =
        call.admin.archive_content().await?;
    let windows = windows.into_iter().map(window).collect();
    let result = pb::ArchiveContent { location, cluster_id, windows, bases, bytes, other_cluster_ids, problems };
    Ok(pb::GetArchiveResponse { progress: None, result: Some(result) }.encode_to_vec())
}

async fn verify_archive(call: Call) -> Result<Encoded> {
    let pb::VerifyArchiveRequest { all } = decode(call.request)?;
    let Verification { window: verified, log_entries, digests_compared } =
        call.admin.verify_archive(all, call.on_progress).await?;
    let result = pb::Verification { window: Some(window(verified)), log_entries, digests_compared };
    Ok(pb::VerifyArchiveResponse { progress: None, result: Some(result) }.encode_to_vec())
}

async fn configure_offload(call: Call) -> Result<Encoded> {
    let pb::ConfigureOffloadRequest { stream, database, limits } = decode(call.request)?;
    let limits = limits.map(|pb::LocalLimits { max_age_ms, max_bytes }| LocalLimits { max_age_ms, max_bytes });
    let OffloadInfo { limits, segments, offloaded_entries, offloaded_bytes, local_entries, local_bytes } =
        call.admin.configure_offload(&call.caller, &key("stream", database, &stream)?, limits).await?;
    let limits = Some(pb::LocalLimits { max_age_ms: limits.max_age_ms, max_bytes: limits.max_bytes });
    let result = pb::OffloadInfo { limits, local_entries, local_bytes, offloaded_entries, offloaded_bytes, segments };
    Ok(pb::ConfigureOffloadResponse { progress: None, result: Some(result) }.encode_to_vec())
}

async fn release(Call { admin, caller, request, .. }: Call) -> Result<Encoded> {
    let pb::ReleaseRequest {} = decode(request)?;
    // In a task, so that a client that leaves cannot stop it between the file and the memory.
    let released = spawn(async move { admin.release(&caller).await }).await;
    let Released { kind, at, problem } = released.unwrap_or(Err(Error::from(Unavailable::Stopped)))?;
    let result = pb::Released {
        was_held: kind.is_some(),
        was_standby: kind == Some(HoldKind::Standby),
        at: point(at),
        problem: problem.unwrap_or_default(),
    };
    Ok(pb::ReleaseResponse { progress: None, result: Some(result) }.encode_to_vec())
}

async fn switch_site(Call { admin, caller, request, .. }: Call) -> Result<Encoded> {
    let pb::SwitchSiteRequest { step, cluster_id, site_switch } = decode(request)?;
    let step = match pb::SwitchStep::try_from(step).map_err(|_| ApiError::invalid("step", "is not known"))? {
        pb::SwitchStep::Unspecified => None,
        pb::SwitchStep::Stop => Some(SwitchStep::Stop),
        pb::SwitchStep::CatchUp => Some(SwitchStep::CatchUp),
        pb::SwitchStep::HandOver => Some(SwitchStep::HandOver),
        pb::SwitchStep::TakeOver => Some(SwitchStep::TakeOver),
        pb::SwitchStep::Abort => Some(SwitchStep::Abort),
        pb::SwitchStep::ForceAbort => Some(SwitchStep::ForceAbort),
    };
    let pb::SiteSwitch { successor_id, standby, log_index, is_final } = site_switch.unwrap_or_default();
    let switch = Switch { successor_id, standby, stopped_at: log_index, is_final, found_by: None };
    let Site { cluster_id, standby, log_index, switch, source_seen } = match step {
        None => admin.site().await?,
        // In a task, so that a step gets its audit record also if the client leaves.
        Some(step) => spawn(async move { admin.switch_site(&caller, step, &cluster_id, switch).await })
            .await
            .unwrap_or(Err(Error::from(Unavailable::Stopped)))?,
    };
    let site_switch = switch.map(|Switch { successor_id, standby, stopped_at, is_final, .. }| pb::SiteSwitch {
        successor_id,
        standby,
        log_index: stopped_at,
        is_final,
    });
    let source_seen_ms = source_seen.map(|time| time.as_millis() as u64);
    let result = pb::Site { cluster_id, standby: standby.unwrap_or_default(), log_index, site_switch, source_seen_ms };
    Ok(pb::SwitchSiteResponse { progress: None, result: Some(result) }.encode_to_vec())
}
