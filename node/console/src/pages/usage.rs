//! What each user does, and how full the quotas are.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use askama::Template;
use axum::response::Response;
use millstream_proto::admin::v1::UserUsage;
use millstream_streams::{QuotaInfo, QuotaLimit};

use super::ROWS;
use crate::failure::Result;
use crate::frame::Frame;
use crate::visit::{Visit, render};
use crate::{recent_usage, text};

#[derive(Template)]
#[template(path = "usage.html")]
struct Usage<'a> {
    frame: &'a Frame,
    /// The nodes that have answered. The sums jump when they change, so they are part of the name of each chart.
    nodes: String,
    users: Vec<UserUsage>,
    /// `None` without the permission.
    quotas: Option<Vec<QuotaInfo>>,
    is_shortened: bool,
}

impl Usage<'_> {
    fn series(&self, user: &UserUsage) -> String {
        format!("{} {}", user.user, self.nodes)
    }

    /// The class in the style sheet and the label for the fullest limit.
    fn condition(&self, info: &QuotaInfo) -> (&'static str, String) {
        match percent(info) {
            100.. => ("bad", "Reached".to_owned()),
            _ if info.is_counting => ("plain", "Counting".to_owned()),
            percent => {
                (if percent < millstream_health::QUOTA_PERCENT_MAX { "good" } else { "warn" }, format!("{percent} %"))
            }
        }
    }

    /// The title and the text of each column.
    fn amounts(&self, info: &QuotaInfo) -> [(&'static str, String); 3] {
        [("Size", QuotaLimit::Bytes), ("Memory", QuotaLimit::Memory), ("Keys", QuotaLimit::Keys)].map(
            |(title, limit)| {
                let show =
                    |amount: u64| if limit == QuotaLimit::Keys { text::number(amount) } else { text::size(amount) };
                let mut text = show(info.usage.of(limit));
                if let Some((_, max)) = info.quota.limits().find(|(set, _)| *set == limit) {
                    text += &format!(" of {}", show(max));
                }
                (title, text)
            },
        )
    }
}

fn percent(info: &QuotaInfo) -> u64 {
    info.quota.limits().map(|(limit, max)| info.usage.percent_of(limit, max)).max().unwrap_or(0)
}

pub(crate) async fn show(visit: &Visit) -> Result<Response> {
    let mut answers = visit.admin.usage_for(&visit.caller).await?;
    let mut recent = visit.recent_usage.compare(&answers);
    if recent.is_none() {
        tokio::time::sleep(recent_usage::INTERVAL).await;
        answers = visit.admin.usage_for(&visit.caller).await?;
        recent = visit.recent_usage.compare(&answers);
    }
    let places: BTreeMap<_, _> =
        recent.into_iter().flatten().enumerate().map(|(place, usage)| (usage.user, place)).collect();
    let nodes = millstream_health::nodes(&answers.iter().map(|node| node.node_id).collect());
    let mut users = millstream_health::usage::busiest_first(answers.into_iter().flat_map(|node| node.users));
    // The rows have the totals, from which the browser computes rates.
    users.sort_by_key(|usage| places.get(&usage.user).copied());
    let mut is_shortened = ROWS < users.len();
    users.truncate(ROWS);
    let mut quotas = visit.admin.quotas_for(&visit.caller).ok();
    if let Some(quotas) = &mut quotas {
        is_shortened |= ROWS < quotas.len();
        quotas.sort_by_key(|info| Reverse(percent(info)));
        quotas.truncate(ROWS);
    }
    Ok(render(&Usage { frame: &visit.frame, nodes, users, quotas, is_shortened }))
}
