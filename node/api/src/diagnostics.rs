//! `millstream.v1.DiagnosticsService`.

use bytes::Bytes;
use millstream_node_access::Caller;
use millstream_node_service::Freshness;
use millstream_proto::v1 as pb;
use millstream_streams::limits::NAME_BYTES_MAX;
use millstream_streams::redis::table;
use millstream_streams::{GroupHealth, GroupReport, ReportCursor};
use prost::Message;
use tonic::Response;

use super::call::{Api, Encoded, RpcResult, Rpcs};
use super::codec::decode;
use super::errors::{ApiError, Result};
use super::parse::{self, PAGE_DEFAULT};
use super::{credentials, response};

/// The bytes of a group in a report, besides its names.
const ROW_BYTES: usize = 152;

pub(super) const RPCS: Rpcs = &[
    ("Explain", |api, caller, request| Box::pin(api.explain(caller, request))),
    ("Report", |api, caller, request| Box::pin(api.report(caller, request))),
];

impl Api {
    async fn explain(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let pb::ExplainRequest { stream, group, id, options } = decode(request)?;
        let stream = parse::stream(&stream)?;
        let group = parse::group(&group)?;
        let caller = self.after_barrier(caller, parse::freshness(options)?).await?;
        let check = |caller: &Caller| caller.check(const { table::named("xpending") }, [stream.as_bytes()].into_iter());
        let caller = match check(&caller) {
            Ok(()) => caller,
            Err(_) => {
                credentials::permit_again(&self.service, &caller, "explain", check).await.map_err(ApiError::from)?
            }
        };
        let explained = self.admin.explain(&caller, (&stream, &group), id.map(parse::id), true).await;
        let explained = explained.map_err(ApiError::from)?;
        let response = pb::ExplainResponse {
            header: Some(self.header()),
            finding: explained.finding.into(),
            sentences: explained.sentences,
            next_step: explained.next_step,
            consumer: explained.consumer.map(|consumer| consumer.to_string()),
            related_id: explained.related_id.map(response::id),
            delivery_count: explained.delivery_count,
        };
        Ok(Response::new(response.encode_to_vec()))
    }

    async fn report(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let pb::ReportRequest { prefix, count, by_name, options } = decode(request)?;
        if NAME_BYTES_MAX < prefix.len() {
            return Err(ApiError::too_large("prefix", NAME_BYTES_MAX as u64, "bytes").into());
        }
        let prefix = (!prefix.is_empty()).then(|| parse::stream_in("prefix", &prefix)).transpose()?;
        let count = parse::count("count", count, PAGE_DEFAULT)? as usize;
        let by_name = by_name.map(cursor).transpose()?;
        let caller = self.after_barrier(caller, parse::freshness(options)?).await?;
        let mut response = pb::ReportResponse { time_ms: self.admin.now_ms(), ..Default::default() };
        if let Some(after) = by_name {
            let page = self.admin.report_by_name(&caller, prefix.as_ref(), after, count).await;
            let (groups, mut next) = page.map_err(ApiError::from)?;
            let fitting = self.fitting(&groups);
            if let Some(last) = fitting.last().filter(|_| fitting.len() < groups.len()) {
                next = Some((last.stream.clone(), Some(last.group.clone())));
            }
            response.groups = self.report_rows(fitting);
            response.next = next.map(|(stream, group)| pb::ReportCursor {
                stream: stream.to_string(),
                group: group.map(|group| group.to_string()),
            });
        } else {
            let report = self.admin.report(&caller, prefix.as_ref(), count).await.map_err(ApiError::from)?;
            response.groups = self.report_rows(self.fitting(&report.groups));
            response.totals = Some(report.totals);
            response.time_ms = report.time_ms;
            for (stream, length) in &report.waiting_for_group {
                response.waiting_for_group.push(pb::WaitingStream { stream: stream.to_string(), length: *length });
            }
        }
        response.header = Some(self.header());
        Ok(Response::new(response.encode_to_vec()))
    }

    /// Passes a read barrier. Returns the caller as of the state after it, which may be newer than the first permission.
    async fn after_barrier(&self, caller: &Caller, freshness: Freshness) -> Result<Caller> {
        self.service.barrier(freshness).await?;
        Ok(caller.current(&self.service.node().users())?)
    }

    fn report_rows(&self, groups: &[GroupReport]) -> Vec<pb::GroupReport> {
        let full = self.admin.full_streams(groups.iter().map(|group| &group.stream));
        groups.iter().map(|report| group(report, full.contains(&report.stream))).collect()
    }

    /// The first groups that fit into a response, and at least one.
    fn fitting<'a>(&self, groups: &'a [GroupReport]) -> &'a [GroupReport] {
        let mut bytes = 0;
        let fits = |group: &&GroupReport| {
            bytes += ROW_BYTES + group.stream.as_str().len() + group.group.as_str().len();
            bytes <= self.service.limits.response_bytes_max
        };
        groups.get(..groups.iter().take_while(fits).count().max(1)).unwrap_or_default()
    }
}

/// Returns `None` for the cursor before all groups.
fn cursor(pb::ReportCursor { stream, group }: pb::ReportCursor) -> Result<Option<ReportCursor>> {
    if stream.is_empty() {
        return Ok(None);
    }
    Ok(Some((parse::stream_in("by_name.stream", &stream)?, group.as_deref().map(parse::group).transpose()?)))
}

fn group(report: &GroupReport, stream_full: bool) -> pb::GroupReport {
    let health = match report.health {
        GroupHealth::Ok => pb::GroupHealth::Ok,
        GroupHealth::DeadLetters => pb::GroupHealth::DeadLetters,
        GroupHealth::Behind => pb::GroupHealth::Behind,
        GroupHealth::Paused => pb::GroupHealth::Paused,
        GroupHealth::Stuck => pb::GroupHealth::Stuck,
    };
    pb::GroupReport {
        stream: report.stream.to_string(),
        group: report.group.to_string(),
        health: health.into(),
        lag: report.lag,
        pending: report.pending,
        oldest_pending_id: report.oldest_pending.map(|(id, _)| response::id(id)),
        oldest_pending_ms: report.oldest_pending.map(|(_, ms)| ms),
        waiting_ms: report.waiting_ms,
        dead_letters: report.dead_letters,
        consumers: report.consumers,
        entries_added: report.entries_added,
        trimmed_unread: report.trimmed_unread,
        trimmed_unread_ago_ms: report.trimmed_unread_ago_ms,
        stream_full,
    }
}
