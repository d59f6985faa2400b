//! What all pages of a stream show at their top, and all pages of a group.

use millstream_node_admin::Explanation;
use millstream_proto::v1::Finding;
use millstream_streams::redis::{CommandSpec, table};
use millstream_streams::{
    Answer, CompactionInfo, GroupHealth, GroupName, GroupReport, KeyFieldInfo, OffloadInfo, PolicyInfo, Query,
    RECENT_LOSS_MS, StreamInfo, StreamName, Tombstone,
};

use crate::failure::{Failure, Result, if_permitted};
use crate::position::exact_duration;
use crate::visit::Visit;
use crate::{links, retention, text};

pub(super) struct StreamHead {
    pub(super) name: StreamName,
    /// The counters, and the number of scheduled entries. `None` if the user may not see them.
    pub(super) info: Option<(StreamInfo, u64)>,
    /// `None` unless old entries move to the object store, or are still there.
    pub(super) offload: Option<OffloadInfo>,
    /// The capacity as a sentence; `None` if there is none, or if the user may not see the counters.
    pub(super) capacity: Option<String>,
    /// `None` if there is no key field, or if the user may not see the counters.
    pub(super) key_field: Option<KeyFieldInfo>,
    /// `None` unless the stream is at its capacity or its quota.
    pub(super) full: Option<Explanation>,
    /// `None` unless the quota of the stream has no more memory.
    pub(super) memory_quota: Option<String>,
    pub(super) may_append: bool,
    pub(super) may_trim: bool,
    pub(super) may_configure: bool,
    pub(super) may_set_key_field: bool,
    pub(super) may_compact: bool,
    pub(super) may_erase: bool,
}

impl StreamHead {
    pub(super) fn read(visit: &Visit) -> Result<Self> {
        let name = visit.parameters.stream()?;
        let info = if_permitted(visit.admin.stream_for(&visit.caller, &name))?;
        let (capacity, key_field) = if info.is_some() {
            (visit.admin.capacity_of(&name), visit.admin.key_field_of(&name))
        } else {
            (None, None)
        };
        Ok(Self {
            full: info.as_ref().and_then(|_| visit.admin.explain_full_stream(&name)),
            memory_quota: info.as_ref().and_then(|_| visit.admin.describe_full_memory_quota(&name)),
            key_field,
            info,
            capacity: capacity.map(retention::describe_capacity),
            offload: visit.admin.offload_info(&name).filter(|it| 0 < it.segments || it.limits != Default::default()),
            may_append: may(visit, const { table::named("xadd") }, &name),
            may_trim: may(visit, const { table::named("xtrim") }, &name),
            may_configure: may(visit, const { table::named("xcfgset") }, &name),
            may_set_key_field: may(visit, const { table::named("xkeyfield") }, &name),
            may_compact: may(visit, const { table::named("xcompact") }, &name),
            may_erase: may(visit, const { table::named("xerase") }, &name),
            name,
        })
    }

    pub(super) fn retention(&self) -> Option<String> {
        self.info.as_ref().map(|(info, _)| retention::describe(&info.config.retention))
    }

    pub(super) fn compaction_sentence(&self) -> Option<String> {
        let CompactionInfo { settings, deleted, waits_for, .. } = self.key_field.as_ref()?.compaction.as_deref()?;
        let mut sentences =
            format!("Compaction keeps {} of each key.", text::counted(settings.keep, "entry", "entries"));
        if let Some(Tombstone { field, value, lifetime_ms }) = &settings.tombstone {
            let (field, value, lifetime) =
                (text::line(field, 200), text::line(value, 200), exact_duration(*lifetime_ms));
            sentences += &format!(" An entry with {field}={value} deletes its key after {lifetime}.");
        }
        sentences += &format!(" It has deleted {}.", text::counted(deleted, "entry", "entries"));
        if let Some(group) = waits_for {
            sentences += &format!(" It waits for the group {}.", text::name(group));
        }
        Some(sentences)
    }

    pub(super) fn key_field_sentence(&self) -> Option<String> {
        let KeyFieldInfo { field, indexed, length, .. } = self.key_field.as_ref()?;
        let field = text::line(field.as_ref()?, 200);
        Some(match indexed {
            Some(indexed) => {
                let (indexed, length) = (text::number(*indexed), text::number(*length));
                format!(
                    "The key field is {field}. Lookups are refused until all entries are indexed: {indexed} of {length}."
                )
            }
            None => format!("The key field is {field}."),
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
    /// The class in the style sheet and the label beside the name.
    pub(super) badge: (&'static str, &'static str),
    pub(super) tenants_on_hold: u64,
    pub(super) may_pause: bool,
    pub(super) may_resume: bool,
    pub(super) may_move: bool,
}

impl GroupHead {
    pub(super) async fn read(visit: &Visit) -> Result<Self> {
        let (stream, group) = visit.parameters.stream_and_group()?;
        let report = visit.admin.group_for(&visit.caller, &stream, &group).await?;
        let tenants_on_hold = visit.admin.tenants_on_hold(&stream, &group);
        // Resuming also closes a circuit breaker, and ends the holds of tenants.
        let is_stopped = report.health == GroupHealth::Paused || 0 < tenants_on_hold;
        Ok(Self {
            badge: badge(&report),
            tenants_on_hold,
            may_pause: !report.is_paused && may(visit, const { table::named("xgroup|pause") }, &stream),
            may_resume: is_stopped && may(visit, const { table::named("xgroup|resume") }, &stream),
            may_move: may(visit, const { table::named("xgroup|setid") }, &stream),
            report,
        })
    }

    /// Replaces "OK" if the page explains a problem that is no condition of the group.
    pub(super) fn with_warning(self, explanation: Option<&Explanation>) -> Self {
        let badge = match explanation.filter(|_| self.report.health == GroupHealth::Ok).map(|it| it.finding) {
            Some(Finding::StreamFull) => ("warn", "Stream full"),
            Some(Finding::FilterMatchesNothing) => ("warn", "Check the filter"),
            Some(Finding::FieldMissing) => ("warn", "Check the policy"),
            Some(Finding::HoldsRetention) => ("warn", "Holds the retention"),
            Some(Finding::HoldsCompaction) => ("warn", "Holds up compaction"),
            _ => self.badge,
        };
        Self { badge, ..self }
    }

    pub(super) fn resume_label(&self) -> &'static str {
        if self.report.health == GroupHealth::Paused { "Resume" } else { "End the holds" }
    }

    pub(super) fn link(&self, path: &str) -> String {
        links::group(path, &self.report.stream, &self.report.group)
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

pub(crate) async fn policy_info(visit: &Visit, stream: &StreamName, group: &GroupName) -> Result<PolicyInfo> {
    let query = Query::Policy { stream: stream.clone(), group: group.clone() };
    match visit.admin.answer_for(&visit.caller, &query).await?.answer {
        Answer::Policy(info) => Ok(*info),
        _ => Err(Failure::mismatched()),
    }
}

/// The dead-letter stream of the group that the address names.
pub(crate) async fn dead_letter_stream(visit: &Visit) -> Result<StreamName> {
    let (stream, group) = visit.parameters.stream_and_group()?;
    let letters = policy_info(visit, &stream, &group).await?.policy.and_then(|policy| policy.dead_letter_stream);
    letters.ok_or_else(|| Failure::invalid("The group has no dead-letter stream."))
}

/// Decides whether a page offers an action. The action checks the permission itself.
pub(super) fn may(visit: &Visit, action: &CommandSpec, stream: &StreamName) -> bool {
    visit.caller.check(action, [stream.as_bytes()].into_iter()).is_ok()
}

/// The class in the style sheet and the label of a group's condition.
pub(super) fn badge(report: &GroupReport) -> (&'static str, &'static str) {
    match report.health {
        GroupHealth::Ok => ("good", "OK"),
        GroupHealth::DeadLetters => ("warn", "Dead letters"),
        GroupHealth::Behind if report.trimmed_unread_ago_ms.is_some_and(|ms| ms < RECENT_LOSS_MS) => {
            ("bad", "Lost entries")
        }
        GroupHealth::Behind => ("warn", "Behind"),
        GroupHealth::Paused if report.is_paused => ("info", "Paused"),
        GroupHealth::Paused => ("warn", "Circuit open"),
        GroupHealth::Stuck if report.is_skipping => ("bad", "Skipping"),
        GroupHealth::Stuck => ("bad", "Stuck"),
    }
}
