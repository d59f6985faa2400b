//! What all pages of a stream show at their top, and all pages of a group.

use millstream_streams::redis::{CommandSpec, table};
use millstream_streams::{Answer, GroupHealth, GroupName, GroupReport, PolicyInfo, Query, StreamInfo, StreamName};

use crate::console::failure::{Failure, Result, if_permitted};
use crate::console::links;
use crate::console::visit::Visit;

pub(super) struct StreamHead {
    pub(super) name: StreamName,
    /// The counters, and the number of scheduled entries. `None` if the user may not see them.
    pub(super) info: Option<(StreamInfo, u64)>,
    pub(super) may_append: bool,
    pub(super) may_trim: bool,
}

impl StreamHead {
    pub(super) fn read(visit: &Visit) -> Result<Self> {
        let name = visit.parameters.stream()?;
        Ok(Self {
            info: if_permitted(visit.service.stream_for(&visit.caller, &name))?,
            may_append: may(visit, const { table::named("xadd") }, &name),
            may_trim: may(visit, const { table::named("xtrim") }, &name),
            name,
        })
    }

    pub(super) fn link(&self, path: &str) -> String {
        links::stream(path, &self.name)
    }

    pub(super) fn form_value(&self) -> String {
        links::form_value(self.name.db(), self.name.as_str(), self.name.as_bytes())
    }
}

pub(super) struct GroupHead {
    pub(super) report: GroupReport,
    pub(super) may_pause: bool,
    pub(super) may_move: bool,
}

impl GroupHead {
    pub(super) fn read(visit: &Visit) -> Result<Self> {
        let (stream, group) = visit.parameters.stream_and_group()?;
        let report = visit.service.group_for(&visit.caller, &stream, &group)?;
        let pause = if report.health == GroupHealth::Paused {
            const { table::named("xgroup|resume") }
        } else {
            const { table::named("xgroup|pause") }
        };
        Ok(Self {
            report,
            may_pause: may(visit, pause, &stream),
            may_move: may(visit, const { table::named("xgroup|setid") }, &stream),
        })
    }

    pub(super) fn link(&self, path: &str) -> String {
        links::group(path, &self.report.stream, &self.report.group)
    }

    pub(super) fn is_paused(&self) -> bool {
        self.report.health == GroupHealth::Paused
    }

    /// The names of the stream and of the group, as the values of form fields.
    pub(super) fn form_values(&self) -> (String, String) {
        let GroupReport { stream, group, .. } = &self.report;
        (
            links::form_value(stream.db(), stream.as_str(), stream.as_bytes()),
            links::form_value(0, group.as_str(), group.as_bytes()),
        )
    }
}

pub(in crate::console) async fn policy_info(
    visit: &Visit,
    stream: &StreamName,
    group: &GroupName,
) -> Result<PolicyInfo> {
    let query = Query::Policy { stream: stream.clone(), group: group.clone() };
    match visit.service.answer_for(&visit.caller, &query).await?.answer {
        Answer::Policy(info) => Ok(*info),
        _ => Err(Failure::mismatched()),
    }
}

/// Decides whether a page offers an action. The action checks the permission itself.
pub(super) fn may(visit: &Visit, action: &CommandSpec, stream: &StreamName) -> bool {
    visit.caller.check(action, [stream.as_bytes()].into_iter()).is_ok()
}

/// The class in the style sheet and the label of a group's condition.
pub(super) fn badge(health: &GroupHealth) -> (&'static str, &'static str) {
    match health {
        GroupHealth::Ok => ("good", "OK"),
        GroupHealth::DeadLetters => ("warn", "Dead letters"),
        GroupHealth::Behind => ("warn", "Behind"),
        GroupHealth::Paused => ("info", "Paused"),
        GroupHealth::Stuck => ("bad", "Stuck"),
    }
}
