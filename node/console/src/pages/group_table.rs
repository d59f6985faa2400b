//! The table of groups that the overview and the page of a stream share.

use std::sync::Arc;

use millstream_node_admin::{GroupColumn, GroupFilter, GroupList, Report, StreamFilter};

use super::sorted_list::{Column, Kind, Pager, SortedList};
use crate::failure::{Failure, Result};
use crate::visit::Visit;

const COLUMNS: &[Column<GroupColumn>] = &[
    Column { key: GroupColumn::Name, name: "name", label: "Group", kind: Kind::Name },
    Column { key: GroupColumn::Condition, name: "condition", label: "Condition", kind: Kind::Condition },
    Column { key: GroupColumn::Lag, name: "lag", label: "Lag", kind: Kind::Number },
    Column { key: GroupColumn::Pending, name: "pending", label: "Pending", kind: Kind::Number },
    Column { key: GroupColumn::OldestPending, name: "oldest", label: "Oldest pending", kind: Kind::Number },
    Column { key: GroupColumn::DeadLetters, name: "dead-letters", label: "Dead letters", kind: Kind::Number },
    Column { key: GroupColumn::Consumers, name: "consumers", label: "Consumers", kind: Kind::Number },
];

/// Each filter with its name in the address and its label.
const FILTERS: [(GroupFilter, &str, &str); 8] = [
    (GroupFilter::All, "", "All"),
    (GroupFilter::Unhealthy, "attention", "Need attention"),
    (GroupFilter::Stuck, "stuck", "Stuck"),
    (GroupFilter::Paused, "paused", "Paused"),
    (GroupFilter::Behind, "behind", "Behind"),
    (GroupFilter::WithDeadLetters, "dead-letters", "With dead letters"),
    (GroupFilter::WithLag, "lag", "With lag"),
    (GroupFilter::WithPending, "pending", "With pending entries"),
];

pub(super) struct GroupTable<'a> {
    pub(super) list: SortedList<'a, GroupColumn>,
    pub(super) report: Arc<Report>,
    pub(super) pager: Pager,
    /// The groups can belong to different streams.
    pub(super) names_streams: bool,
    filter: GroupFilter,
}

/// A link to the groups that pass a filter.
pub(super) struct Choice {
    pub(super) label: &'static str,
    pub(super) count: u64,
    pub(super) link: String,
    pub(super) is_current: bool,
}

impl<'a> GroupTable<'a> {
    pub(super) async fn read(visit: &'a Visit, path: &'static str, streams: StreamFilter) -> Result<Self> {
        let Visit { admin, caller, frame, parameters, .. } = visit;
        let list = SortedList::new(path, parameters, COLUMNS, GroupColumn::Condition)?;
        let named = FILTERS.into_iter().find(|(_, name, _)| *name == parameters.text("show"));
        let (filter, ..) = named.ok_or_else(|| Failure::invalid("The list has no such filter."))?;
        let names_streams = !matches!(streams, StreamFilter::One(_));
        let name = parameters.search("groups").unwrap_or_default();
        let wanted = GroupList { streams, name, filter, rows: list.rows };
        let report = admin.list_groups(caller, &wanted).await?;
        let pager = list.pager(report.count_of(filter), frame.now_ms.saturating_sub(report.time_ms));
        Ok(Self { list, report, pager, names_streams, filter })
    }

    /// The present filter, and the others that have groups.
    pub(super) fn choices(&self) -> Vec<Choice> {
        let kept = ["stream", "streams", "groups", "sort", "order"];
        let choices = FILTERS.into_iter().map(|(filter, name, label)| Choice {
            label,
            count: self.report.count_of(filter),
            link: self.list.parameters.link(self.list.path, &kept, &[("show", name)]),
            is_current: filter == self.filter,
        });
        choices.filter(|choice| choice.is_current || 0 < choice.count).collect()
    }

    /// The address of the groups that contribute to a sum, the largest part first. `name` is that of a filter and of a column.
    pub(super) fn link_to_parts(&self, name: &str) -> String {
        self.list.parameters.link(self.list.path, &["streams", "groups"], &[("show", name), ("sort", name)])
    }
}
