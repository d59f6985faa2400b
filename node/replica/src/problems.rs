//! The problems of the cluster, from the facts of this node and those that its [probes](super::probes) have collected.

use std::cmp::Reverse;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_health::{Kind, LAG_MAX, Problem, QUOTA_PERCENT_MAX};
use millstream_proto::admin::v1::{HealthFacts, Member};
use millstream_streams::{QuotaInfo, QuotaLimit, State};
use millstream_text::{number, size};

use super::handle::Health;
use super::hold::HoldKind;
use super::leader::contact::LOST_ENTRIES;
use super::membership::feature_levels::TOO_OLD;
use super::snapshot::room;
use super::status::{MemberStatus, Status};
use super::subsystems::AddFacts;

/// The leader's report that a member is silent reaches the other members and their next probes within this time.
const REPORT_TIME: Duration = Duration::from_secs(1);
/// How long a probe waits for the state. Without any wait, the facts of a node under steady load would often be outdated.
pub(crate) const LOCK_WAIT_MAX: Duration = Duration::from_millis(5);
/// The facts are sent twice a second, so they name only the fullest quotas.
const QUOTA_PROBLEMS_MAX: usize = 10;

impl Health<'_> {
    /// The problems that `millstream cluster health` reports. Those of other members arrive within about a second.
    pub fn problems(self) -> Vec<Problem> {
        millstream_health::problems(&self.facts(&self.replica.status()), LAG_MAX)
    }

    /// The problems of the archive, whichever member has found them.
    pub fn archive_problems(self) -> Vec<String> {
        self.problems().into_iter().filter(|problem| problem.kind == Kind::Archive).map(|it| it.text).collect()
    }

    /// The facts of this node, which has this status, followed by those of the other members.
    pub fn facts(self, status: &Status) -> Vec<HealthFacts> {
        let mut others = self.replica.inner.shared.contact.reach.facts(status.leader_id);
        others.remove(&status.node_id);
        std::iter::once(self.own_facts(status)).chain(others.into_values()).collect()
    }

    /// Records why the node ignores the present files of a port's certificate; `None` if it uses them. The node works on with
    /// the certificate in its memory, so without a report, the mistake would show only at its next start.
    pub fn set_ignored_certificate(self, port: &'static str, reason: Option<String>) {
        let mut ignored = self.replica.inner.shared.ignored_certificates.lock();
        match reason {
            Some(reason) => ignored.insert(port, reason),
            None => ignored.remove(port),
        };
    }

    /// Sets what adds the unfinished rotations to the facts of this node. Only the first call counts.
    pub fn set_rotation_facts(self, add: AddFacts) {
        self.replica.inner.shared.rotation_facts.get_or_init(|| add);
    }

    /// The other members, or the other nodes of a standby, each with a name for messages and its peer address.
    pub fn other_nodes(self) -> Vec<(String, String)> {
        let shared = &self.replica.inner.shared;
        if shared.hold.is_standby() {
            let others = shared.config.other_initial_members();
            return others.map(|address| (format!("the node at {address}"), address.to_owned())).collect();
        }
        let membership = self.replica.inner.server.borrow().membership_config.clone();
        let others = membership.nodes().filter(|(id, _)| **id != shared.node_id());
        others.map(|(id, node)| (format!("node {id}"), node.peer_address.clone())).collect()
    }

    /// The cluster's `maxmemory` in bytes; `None` while a long command holds the state.
    pub fn maxmemory(self) -> Option<u64> {
        let is_locked = self.replica.inner.shared.stays_locked_for(LOCK_WAIT_MAX);
        (!is_locked).then(|| self.replica.with_state(|state| state.value_memory().1))
    }

    /// Repeats the last answer while a long command holds the state, because a waiting thread of the runtime sends no heartbeats.
    pub(super) fn answer_probe(self) -> Vec<HealthFacts> {
        let shared = &self.replica.inner.shared;
        if shared.stays_locked_for(LOCK_WAIT_MAX) {
            return shared.contact.last_answer.lock().clone();
        }
        let status = self.replica.status();
        let facts = match status.leader_id == Some(status.node_id) {
            true => self.facts(&status),
            false => vec![self.own_facts(&status)],
        };
        shared.contact.last_answer.lock().clone_from(&facts);
        facts
    }

    pub(super) fn own_facts(self, status: &Status) -> HealthFacts {
        let shared = &self.replica.inner.shared;
        let (reach, hold) = (&shared.contact.reach, &shared.hold);
        // A member that has just died counts as running for a lease.
        let has_run_since =
            |id, time| shared.contact.hears(id, time) || shared.config.raft.lease() + REPORT_TIME < time;
        let ids = || status.members.iter().map(|member| member.node_id);
        let member = |member: &MemberStatus| Member {
            node_id: member.node_id,
            voter: member.voter,
            matched_index: member.matched_index,
            answers: status.leader_id.map(|_| member.answers.unwrap_or(member.is_connected)),
            ..Member::default()
        };
        let mut facts = HealthFacts::default();
        facts.node_id = status.node_id;
        facts.leader_id = status.leader_id.unwrap_or(0);
        facts.term = status.term;
        facts.last_log_index = status.last_log_index;
        facts.applied_index = status.applied_index;
        facts.state_digest = format!("{:032x}", status.state_digest);
        facts.members = status.members.iter().map(member).collect();
        facts.nodes_without_room.clone_from(&status.nodes_without_room);
        facts.disk_missing_bytes = shared.free_space.missing_bytes();
        facts.data_to_delete_bytes = shared.free_space.data_to_delete_bytes();
        facts.disk_exhausted = shared.free_space.is_full();
        facts.states_disputed = status.comparison.disputed.clone().unwrap_or_default();
        facts.final_deletions_index = shared.finalization.final_index.load(Ordering::Acquire);
        facts.finalization_waits_for.clone_from(&shared.finalization.waits_for.lock());
        if shared.config.archive.store.is_some() {
            facts.archive_keeps_deleted_ms =
                shared.config.archive.deleted_data_time().as_millis().try_into().unwrap_or(u64::MAX);
        }
        facts.removed = status.removed;
        facts.preferred_leader = shared.config.preferred_leader;
        facts.members_of_other_clusters.clone_from(&status.members_of_other_clusters);
        facts.clock_offset_ms = status.clock_offset_ms;
        facts.cluster_time_offset_ms = status.cluster_time_offset_ms;
        facts.archive_problems = status.archive.as_ref().map(|archive| archive.problems.clone()).unwrap_or_default();
        facts
            .archive_problems
            .extend(status.hold.and_then(|kind| self.replica.with_state(|state| kind.problem(state))));
        // A standby is meant to stay one.
        facts.held = status.hold == Some(HoldKind::Held);
        facts.reached_members = ids().filter(|id| reach.is_reached(*id)).collect();
        facts.unreachable_members =
            ids().filter(|id| reach.unreachable_for(*id).is_some_and(|time| has_run_since(*id, time))).collect();
        facts.flags = self.replica.config().common_flags(self.replica.reads().users().anonymous(false).is_ok());
        let (value_bytes, keys) = self.replica.with_state(|state| (state.value_memory().0, state.request_key_memory()));
        facts.node_problems.extend(self.replica.config().memory_problem(value_bytes));
        facts.node_problems.extend(shared.ignored_certificates.lock().iter().map(|(port, reason)| {
            format!("it keeps its old certificate for {port}; correct the files before a restart: {reason}")
        }));
        let too_old = ids().filter(|id| shared.feature_levels.is_too_old(*id));
        facts.node_problems.extend(too_old.map(|id| format!("its peer {id} {TOO_OLD}")));
        if let Some(add) = shared.rotation_facts.get() {
            add(&self.replica.reads().users(), &mut facts);
        }
        if status.leader_id == Some(status.node_id) {
            let reverted = ids().filter(|id| shared.contact.has_lost_entries(*id));
            facts.node_problems.extend(reverted.map(|id| format!("its follower {id} {LOST_ENTRIES}")));
            // The facts do not say to which set a voter belongs, so the majority that follows from them can be too large.
            if 1 < status.voter_sets.len() {
                let problem = "its change of the voters is not complete; stop no node, because writes need a majority of both \
                               the former and the new voters";
                facts.node_problems.push(problem.to_owned());
            }
            facts.node_problems.extend(self.replica.members().unfinished_creation());
            // A script that waits for a healthy cluster may use those features next.
            if self.replica.members().is_upgrade_due() {
                facts.node_problems.push("it is still turning on the features of this version".to_owned());
            }
            facts.quota_problems = self.replica.with_state(quota_problems);
        }
        if let Some(time) = shared.sync_latency.slow() {
            facts.slow_disk = true;
            facts.node_problems.push(format!(
                "its disk is slow: a sync in {} takes {} ms; stop no other node, because writes would then wait for this disk",
                shared.config.data_dir.display(),
                time.as_millis()
            ));
        }
        if shared.free_space.is_short() && !facts.disk_exhausted && shared.checkpoints.is_freeing_space() {
            facts.node_problems.push("it is still freeing disk space; wait before you delete more".to_owned());
        }
        // A nearly full disk is a problem by itself.
        facts
            .node_problems
            .extend(room::problem(status.snapshot_missing_bytes).filter(|_| !shared.free_space.is_short()));
        (facts.request_key_bytes, facts.request_key_bytes_max) = (keys.bytes, keys.bytes_max);
        if let Some(archiver) = &self.replica.inner.archiver {
            archiver.add_facts(self.replica, &mut facts);
        }
        if !hold.is_standby() {
            // The expectations in the state of a standby are those of the cluster that it follows.
            let (_, expectations) = self.expectations();
            facts.expected_voters = expectations.voters;
            facts.unfinished_upgrade = self.replica.members().unfinished_upgrade().unwrap_or_default();
            facts.archive_problems.extend(self.unmet(&expectations));
            facts.hold_reason = hold.reason.lock().clone().filter(|_| facts.held).unwrap_or_default();
        }
        facts
    }
}

/// Describes the limits of quotas that are nearly or completely used.
fn quota_problems(state: &State) -> Vec<String> {
    let mut found = Vec::new();
    for QuotaInfo { prefix, quota, usage, .. } in state.quotas() {
        for (limit, max) in quota.limits() {
            let percent = usage.percent_of(limit, max);
            if QUOTA_PERCENT_MAX <= percent {
                found.push((percent, prefix.clone(), limit, max));
            }
        }
    }
    found.sort_by_key(|(percent, ..)| Reverse(*percent));
    let mut problems = Vec::new();
    for (percent, prefix, limit, max) in found.iter().take(QUOTA_PROBLEMS_MAX) {
        let max = match limit {
            QuotaLimit::Bytes => size::format(*max),
            QuotaLimit::Memory => format!("{} of memory", size::format(*max)),
            QuotaLimit::Keys => format!("{} keys", number::grouped(*max)),
        };
        let effect = if *percent < 100 { "" } else { ", and writes that need more are refused" };
        let prefix = String::from_utf8_lossy(prefix);
        problems.push(format!(
            "the prefix '{prefix}' uses {percent} % of its quota of {max}{effect}; delete data, or run `millstream quota set`"
        ));
    }
    if QUOTA_PROBLEMS_MAX < found.len() {
        problems.push("further quotas are nearly used up; see `millstream quota list`".to_owned());
    }
    problems
}
