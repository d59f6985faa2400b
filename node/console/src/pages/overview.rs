//! The first page: the sums over all streams, what refuses writes or is probably a mistake, and the groups.

use askama::Template;
use axum::response::Response;
use millstream_node_admin::StreamFilter;
use millstream_streams::QuotaLimit;

use super::group_table::GroupTable;
use super::heads::badge;
use crate::failure::{Result, sentence};
use crate::frame::Frame;
use crate::parameters::Parameters;
use crate::visit::{Visit, render};
use crate::{links, text};

/// Further quotas that are reached are only counted.
const QUOTAS_MAX: usize = 5;

#[derive(Template)]
#[template(path = "overview.html")]
struct Overview<'a> {
    frame: &'a Frame,
    parameters: &'a Parameters,
    table: GroupTable<'a>,
    /// Sentences about the quotas that are reached.
    quotas: Vec<String>,
    /// Sentences about groups that hold up their streams, or whose policies have no effect.
    warnings: Vec<String>,
}

impl Overview<'_> {
    fn is_filtered(&self) -> bool {
        self.parameters.search("streams").is_some() || self.parameters.search("groups").is_some()
    }

    /// The sums of each filter have their own charts.
    fn series(&self) -> String {
        self.parameters.link("/", &["streams", "groups"], &[])
    }

    fn streams_link(&self) -> String {
        self.parameters.link("/streams", &["streams"], &[])
    }

    fn attention_link(&self) -> String {
        self.parameters.link("/", &["streams", "groups"], &[("show", "attention")])
    }
}

fn describe_quota(prefix: &[u8], limit: QuotaLimit, max: u64) -> String {
    let (amount, refused) = match limit {
        QuotaLimit::Bytes => (text::size(max), "appends"),
        QuotaLimit::Memory => (format!("{} of memory", text::size(max)), "new values, streams and scheduled entries"),
        QuotaLimit::Keys => (text::counted(max, "key", "keys"), "new keys"),
    };
    format!("The prefix \"{}\" has reached its quota of {amount}, and refuses {refused}.", text::line(prefix, 256))
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let Visit { admin, caller, frame, parameters, .. } = visit;
    let streams = StreamFilter::Containing(parameters.search("streams").unwrap_or_default());
    let table = GroupTable::read(visit, "/", streams).await?;
    let reached = admin.reached_quotas(caller);
    let mut quotas: Vec<_> =
        reached.iter().take(QUOTAS_MAX).map(|(prefix, limit, max)| describe_quota(prefix, *limit, *max)).collect();
    if QUOTAS_MAX < reached.len() {
        let further = text::counted((reached.len() - QUOTAS_MAX) as u64, "further limit is", "further limits are");
        quotas.push(format!("{further} reached."));
    }
    let warnings = admin.group_warnings(caller).await.into_iter().map(sentence).collect();
    Ok(render(&Overview { frame, parameters, table, quotas, warnings }))
}
