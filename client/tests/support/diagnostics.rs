//! The DiagnosticsService of the fake nodes. It reports the groups that a test provides.

use millstream_client::proto as pb;
use millstream_proto::v1::diagnostics_service_server::DiagnosticsService;
use tonic::{Request, Response, Status};

use super::{Cluster, Node};

/// The most groups in a response.
const PAGE: usize = 3;

#[derive(Default)]
pub(super) struct Diagnostics {
    /// The worst first.
    groups: Vec<pb::GroupReport>,
    reports: Vec<pb::ReportRequest>,
    logins: Vec<String>,
}

impl Cluster {
    /// Provides the groups for Report, the worst first.
    pub(crate) fn set_groups(&self, groups: impl IntoIterator<Item = pb::GroupReport>) {
        self.world().diagnostics.groups = groups.into_iter().collect();
    }

    /// The metadata `authorization` of each call of Report; empty if it had none.
    pub(crate) fn report_logins(&self) -> Vec<String> {
        self.world().diagnostics.logins.clone()
    }

    pub(crate) fn report_requests(&self) -> Vec<pb::ReportRequest> {
        self.world().diagnostics.reports.clone()
    }
}

pub(crate) fn group(stream: &str, group: &str, health: pb::GroupHealth, lag: u64) -> pb::GroupReport {
    let (stream, group) = (stream.to_owned(), group.to_owned());
    pb::GroupReport { stream, group, health: health.into(), lag, entries_added: 1_000, ..Default::default() }
}

impl Diagnostics {
    /// With each call, two seconds pass, and each stream gets 100 entries, which its groups complete.
    fn report(&mut self, request: pb::ReportRequest) -> pb::ReportResponse {
        self.reports.push(request.clone());
        self.groups.iter_mut().for_each(|group| group.entries_added += 100);
        let mut groups = self.groups.clone();
        groups.retain(|group| group.stream.starts_with(&request.prefix));
        let mut response = pb::ReportResponse { time_ms: 2_000 * self.reports.len() as u64, ..Default::default() };
        let count = if request.count == 0 { PAGE } else { PAGE.min(request.count as usize) };
        let cursor = |group: &pb::GroupReport| pb::ReportCursor {
            stream: group.stream.clone(),
            group: Some(group.group.clone()),
        };
        match request.by_name {
            Some(after) => {
                groups.retain(|group| (&after.stream, after.group.as_ref()) < (&group.stream, Some(&group.group)));
                groups.sort_by_key(|group| (group.stream.clone(), group.group.clone()));
                response.next = (count < groups.len()).then(|| cursor(&groups[count - 1]));
            }
            None => {
                if request.prefix == "forgotten" {
                    response.waiting_for_group.push(pb::WaitingStream { stream: "forgotten".to_owned(), length: 5 });
                }
                response.totals = Some(pb::ReportTotals {
                    streams: groups.len() as u64,
                    groups: groups.len() as u64,
                    entries_added: groups.iter().map(|group| group.entries_added).sum(),
                    lag: groups.iter().map(|group| group.lag).sum(),
                    ..Default::default()
                });
            }
        }
        groups.truncate(count);
        pb::ReportResponse { groups, ..response }
    }
}

/// Repeats the names of the request without escaping them.
fn explanation(request: pb::ExplainRequest) -> pb::ExplainResponse {
    let pb::ExplainRequest { stream, group, id, .. } = request;
    match id {
        Some(pb::EntryId { ms, seq }) => pb::ExplainResponse {
            finding: pb::Finding::InFlight.into(),
            sentences: vec![format!("Consumer ada has entry {ms}-{seq}."), "It was delivered 2 times.".to_owned()],
            next_step: "Check ada.".to_owned(),
            consumer: Some("ada".to_owned()),
            related_id: Some(pb::EntryId { ms: 1, seq: 1 }),
            delivery_count: Some(2),
            ..Default::default()
        },
        None => pb::ExplainResponse {
            finding: pb::Finding::Stuck.into(),
            sentences: vec![format!("Group {group} of {stream} does not read.")],
            next_step: format!("Start a consumer of {group}."),
            ..Default::default()
        },
    }
}

#[tonic::async_trait]
impl DiagnosticsService for Node {
    async fn explain(&self, request: Request<pb::ExplainRequest>) -> Result<Response<pb::ExplainResponse>, Status> {
        self.step("explain", None, None, |_| explanation(request.into_inner())).await
    }

    async fn report(&self, request: Request<pb::ReportRequest>) -> Result<Response<pb::ReportResponse>, Status> {
        let login = request.metadata().get("authorization").and_then(|login| login.to_str().ok());
        self.cluster.world().diagnostics.logins.push(login.unwrap_or_default().to_owned());
        self.step("report", None, None, |world| world.diagnostics.report(request.into_inner())).await
    }
}
