//! The metrics of a node, collected for each request.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use millstream_health::Kind;
use millstream_node_access::Access;
use millstream_node_admin::Admin;
use millstream_node_metrics::Metrics;
use millstream_node_replica::{Leadership, Replica, Role, Status};
use millstream_node_watch::Channels;
use millstream_node_world::MARKS;
use millstream_streams::limits::DATABASES;
use millstream_streams::{Answer, EntryId, OffloadInfo, PolicyCounters, PolicyInfo, Query, StreamName};
use millstream_streams::{ClusterLimit, GroupName, GroupReport, RECENT_LOSS_MS};

use super::teams::{UserMetrics, quota_families};
use super::text::{Family, Value};

/// The first streams by name, which have metrics whatever their condition. Prometheus keeps time series for each.
const STREAMS_MAX: usize = 1_000;

/// What the metrics are read from.
#[derive(Clone)]
pub(crate) struct MetricsPage {
    pub(crate) admin: Admin,
    pub(crate) replica: Replica,
    pub(crate) users: Arc<UserMetrics>,
}

impl MetricsPage {
    /// All metrics.
    pub(super) async fn read(&self) -> Vec<Family> {
        let mut all = raft(&self.replica, &self.replica.status());
        if let Some(metrics) = &self.admin.service.metrics {
            all.extend(work(metrics));
        }
        all.extend(access(&self.admin.service.access));
        all.extend(self.users.families(self.admin.service.accounts().usage()));
        all.extend(quota_families(&self.replica.with_state(|state| state.quotas().collect::<Vec<_>>())));
        all.extend(subscriptions(self.replica.watch().channels()));
        all.extend(data(&self.admin, &self.replica).await);
        all
    }
}

fn raft(replica: &Replica, status: &Status) -> Vec<Family> {
    let leads = matches!(status.role, Role::Leader);
    let has_leader = replica.leader().current() != Leadership::NoLeader;
    // 0 until the member has answered this leader.
    let lag = |matched: Option<u64>| {
        matched.filter(|matched| 0 < *matched).map(|matched| status.last_log_index.saturating_sub(matched) as f64)
    };
    let others = || status.members.iter().filter(|member| member.node_id != status.node_id);
    let members = |voter| status.members.iter().filter(|member| member.voter == voter).count() as f64;
    let log = &status.log_counts;
    let facts = replica.health().facts(status);
    let problems = millstream_health::problems(&facts, millstream_health::LAG_MAX);
    let count = |kind| problems.iter().filter(|problem| problem.kind == kind).count() as f64;
    let archive_problems = Some(count(Kind::Archive)).filter(|count| status.archive.is_some() || 0.0 < *count);
    let final_index = facts.first().map_or(0, |own| own.final_deletions_index);
    let is_finalizing = replica.with_state(|state| state.finalization()).is_some_and(|it| final_index < it.log_index);
    vec![
        Family::gauge("build_info", "The version of the node; always 1")
            .row([("version", env!("CARGO_PKG_VERSION"))], 1.0),
        Family::gauge("engine_info", "The storage engine of the node; always 1")
            .row([("engine", status.engine.name())], 1.0),
        Family::gauge("is_leader", "Whether the node leads").value(f64::from(leads)),
        Family::gauge("has_leader", "Whether the node knows a leader that can serve calls")
            .value(f64::from(has_leader)),
        Family::gauge("term", "The Raft term. It increases with each election").value(status.term as f64),
        Family::gauge("log_index", "Positions in the log")
            .row([("position", "first")], status.first_log_index as f64)
            .row([("position", "last")], status.last_log_index as f64)
            .row([("position", "durable")], status.durable_index as f64)
            .row([("position", "committed")], status.committed_index as f64)
            .row([("position", "applied")], status.applied_index as f64)
            .row([("position", "checkpoint")], status.checkpoint_index as f64),
        Family::gauge("members", "Members of the cluster")
            .row([("role", "voter")], members(true))
            .row([("role", "learner")], members(false)),
        Family::gauge("failures_tolerated", "Voters that can still fail while the cluster serves. Only with a leader")
            .rows(status.failures_tolerated().map(|count| ([] as [(&str, &str); 0], count as f64))),
        Family::gauge("clock_offset_seconds", "The node's wall clock minus the cluster's time")
            .value(status.clock_offset_ms as f64 / 1_000.0),
        Family::gauge("cluster_time_offset_seconds", "The cluster's time minus the time of a majority of the voters")
            .value(status.cluster_time_offset_ms as f64 / 1_000.0),
        Family::gauge("members_of_other_clusters", "Members that belong to another cluster than this node")
            .value(status.members_of_other_clusters.len() as f64),
        Family::gauge("member_lag_entries", "Log entries that a member does not have yet. Only on the leader").rows(
            others().filter_map(|member| Some(([("member", member.node_id.to_string())], lag(member.matched_index)?))),
        ),
        Family::gauge("member_answers", "Whether a member answers. Only on the leader").rows(
            others().filter_map(|member| Some(([("member", member.node_id.to_string())], f64::from(member.answers?)))),
        ),
        Family::gauge("feature_level", "The feature level of the cluster. Only on the leader")
            .rows(status.feature_level.map(|level| ([] as [(&str, &str); 0], f64::from(level)))),
        Family::gauge("upgrade_unfinished", "Whether the cluster still keeps the formats of an earlier version")
            .value(f64::from(millstream_health::unfinished_upgrade(&facts).is_some())),
        Family::gauge("finalization_unfinished", "Whether the node has yet to finish `millstream deletions finalize`")
            .value(f64::from(is_finalizing)),
        Family::gauge(
            "store_format",
            "The format of the state store: 2, or 1 if the disk was too full to migrate it at the start",
        )
        .value(f64::from(status.store_format)),
        Family::gauge(
            "archive_lag_seconds",
            "Age of the oldest entry that the archive lacks; on a standby, time since it was current",
        )
        .rows(status.archive.as_ref().map(|archive| ([] as [(&str, &str); 0], archive.lag.as_secs_f64()))),
        Family::gauge("archive_problems", "Problems of the archive, which `millstream cluster health` describes")
            .rows(archive_problems.map(|count| ([] as [(&str, &str); 0], count))),
        Family::gauge(
            "standby_source_stale",
            "Whether the cluster that a standby follows is silent, behind or replaced",
        )
        .rows(status.archive.as_ref().and_then(|it| Some(([] as [(&str, &str); 0], f64::from(it.is_source_stale?))))),
        Family::gauge("problems", "Problems of the cluster, which `millstream cluster health` describes")
            .rows(Kind::ALL.map(|(kind, name)| ([("kind", name)], count(kind)))),
        Family::gauge(
            "empty_start",
            "Whether the cluster began empty beside the archive of an earlier one, until that is accepted",
        )
        .value(f64::from(replica.health().has_empty_start())),
        Family::gauge("offloaded_entries", "Entries that are only in the object store")
            .value(offloaded(replica, |info| info.offloaded_entries)),
        Family::gauge("offloaded_bytes", "Size of the offloaded entries before compression")
            .value(offloaded(replica, |info| info.offloaded_bytes)),
        Family::gauge("offloaded_segments", "Objects with offloaded entries")
            .value(offloaded(replica, |info| info.segments)),
        Family::gauge("held", "Whether the node is held or a standby, and so accepts no writes")
            .value(f64::from(status.hold.is_some())),
        Family::counter("log_entries", "Entries written to the log").count(log.entries),
        Family::counter("log_bytes", "Bytes written to the log").count(log.bytes),
        Family::histogram("log_sync_seconds", "Duration of the syncs of the log")
            .record(replica.storage().sync_times()),
        Family::gauge("disk_slow", "Whether the syncs of the node's disk are slow")
            .value(f64::from(facts.first().is_some_and(|own| own.slow_disk))),
        Family::gauge("writes_refused", "Whether the cluster refuses new data for lack of disk space")
            .value(count(Kind::Writes)),
        Family::gauge("disk_free_bytes", "Free space for data").value(replica.storage().free_bytes() as f64),
        Family::gauge("snapshot_missing_bytes", "Free space that the node lacks to catch up from a snapshot")
            .value(status.snapshot_missing_bytes as f64),
        Family::gauge("memory_bytes", "Resident memory of the process")
            .value(millstream_node_metrics::resident_bytes() as f64),
        Family::counter("scrubs", "Complete checks of all stored data for damage").count(status.scrub.rounds),
        Family::gauge(
            "states_differ",
            "Whether the states of the nodes differ, and no majority agrees. Only on the leader",
        )
        .value(f64::from(status.comparison.disputed.is_some())),
    ]
}

/// What the node has counted.
fn work(metrics: &Metrics) -> Vec<Family> {
    let used = || metrics.calls.iter().filter(|(_, calls)| calls.outcomes().any(|(_, count)| 0 < count));
    let outcomes = used().flat_map(|(name, calls)| {
        calls
            .outcomes()
            .map(move |(outcome, count)| ([("operation", *name), ("outcome", outcome)], Value::Count(count)))
    });
    let times = used().map(|(name, calls)| ([("operation", *name)], Value::Times(calls.seconds.read())));
    let events = MARKS.iter().zip(&metrics.events);
    let events = events.map(|((name, _), count)| ([("event", *name)], Value::Count(count.load(Ordering::Relaxed))));
    let refusals = ClusterLimit::ALL.iter().zip(&metrics.limit_refusals);
    let refusals =
        refusals.map(|(limit, count)| ([("limit", limit.name())], Value::Count(count.load(Ordering::Relaxed))));
    let expiries = metrics.certificate_expiries().clone().into_iter();
    vec![
        Family::gauge("certificate_expiry_timestamp_seconds", "When a certificate in use expires, as Unix time")
            .rows(expiries.map(|((port, kind), at)| ([("port", port), ("kind", kind)], at as f64))),
        Family::counter("calls", "Commands and queries of the clients of this node, over all protocols").rows(outcomes),
        Family::histogram("call_seconds", "Duration of commands and queries, except those that waited for entries")
            .rows(times),
        Family::gauge("redis_clients", "Connections of Redis clients")
            .value(Arc::strong_count(&metrics.redis_clients).saturating_sub(1) as f64),
        Family::counter("refused_connections", "Connections that were refused or closed to keep open files in reserve")
            .rows(metrics.refused_connections().iter().map(|(port, count)| ([("port", *port)], Value::Count(*count)))),
        Family::counter(
            "limit_refusals",
            "Requests of the clients of this node that were refused at a limit of the cluster",
        )
        .rows(refusals),
        Family::counter("events", "Rare events").rows(events),
    ]
}

/// Refusals and changes of the users.
fn access(access: &Access) -> Vec<Family> {
    vec![
        Family::gauge("grpc_clients", "Connections of gRPC clients").value(access.connections.of_grpc().len() as f64),
        Family::counter("failed_logins", "Logins that the node has refused")
            .count(access.failed_logins.load(Ordering::Relaxed)),
        Family::counter("denied_calls", "Commands and calls that the node has refused for lack of a permission")
            .count(access.log.denied_calls()),
        Family::counter("user_changes", "Changes of the users by clients of this node")
            .count(access.user_changes.load(Ordering::Relaxed)),
    ]
}

/// Pub/sub on this node.
fn subscriptions(channels: &Channels) -> Vec<Family> {
    vec![
        Family::gauge("subscriptions", "Subscriptions of the clients of this node to channels and patterns")
            .value(channels.subscriptions() as f64),
        Family::counter("slow_subscribers", "Subscribers that were disconnected because they read too slowly")
            .count(channels.slow_subscribers.load(Ordering::Relaxed)),
    ]
}

/// The streams and groups.
async fn data(admin: &Admin, replica: &Replica) -> Vec<Family> {
    let report = admin.report_for_metrics().await;
    let extremes = &report.extremes;
    let chosen_groups: BTreeSet<_> = extremes.first_groups().iter().chain(extremes.worst_groups()).collect();
    let (count, streams) = replica.with_state(|state| {
        let mut names: BTreeSet<_> =
            state.list_streams(None, None, STREAMS_MAX).into_iter().map(|it| it.stream).collect();
        names.extend(extremes.streams().chain(chosen_groups.iter().map(|(stream, _)| stream)).cloned());
        let info = names.into_iter().filter_map(|stream| Some((state.stream_info(&stream).ok()?, stream)));
        (state.stream_count(), info.collect::<Vec<_>>())
    });
    let of_stream = |stream: &StreamName| [("stream", stream.to_string())];
    let redeliveries = admin.service.records().redeliveries();
    let (mut groups, mut policies, mut trimmed, mut redelivered) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for name @ (stream, group) in chosen_groups {
        let now_ms = admin.now_ms();
        let found =
            replica.with_state(|state| (state.group_report(stream, group, now_ms), state.policy_info(stream, group)));
        let (Ok(group), Ok(policy)) = found else { continue };
        let labels = of_group(name);
        if policy.policy.is_some() || policy.paused {
            policies.push((labels.clone(), policy));
        }
        // The alert takes a counter that appears for a new loss, and a group that is not among the first comes and goes.
        let has_old_loss = group.trimmed_unread_ago_ms.is_some_and(|ms| RECENT_LOSS_MS <= ms);
        if !has_old_loss || extremes.first_groups().binary_search(name).is_ok() {
            trimmed.push((labels.clone(), Value::Count(group.trimmed_unread)));
        }
        redelivered.push((labels.clone(), Value::Count(redeliveries.get(name).copied().unwrap_or(0))));
        groups.push((labels, group));
        // Other tasks of this thread must not wait.
        tokio::task::yield_now().await;
    }
    let rows = |value: fn(&GroupReport) -> Option<f64>| {
        groups.iter().filter_map(move |(labels, group)| Some((labels.clone(), value(group)?)))
    };
    let lag = rows(|it| Some(it.lag as f64));
    let pending = rows(|it| Some(it.pending as f64));
    let oldest = rows(|it| Some(seconds(it.longest_delivery.as_ref()?.held_ms)));
    let deliveries = rows(|it| (0 < it.pending).then_some(it.oldest_deliveries as f64));
    let most_deliveries = rows(|it| (0 < it.pending).then_some(it.most_deliveries as f64));
    let losses = rows(|it| it.trimmed_unread_ago_ms.filter(|ms| *ms < RECENT_LOSS_MS).map(seconds));
    let letters = extremes.latest_letters().iter();
    let letters = letters.map(|(name, at_ms)| (of_group(name), seconds(admin.now_ms().saturating_sub(*at_ms))));
    let entries = streams.iter().map(|(info, stream)| (of_stream(stream), info.length as f64));
    let added = streams.iter().map(|(info, stream)| (of_stream(stream), Value::Count(info.entries_added)));
    let bytes = streams.iter().map(|(info, stream)| (of_stream(stream), info.bytes as f64));
    let waiting = extremes.waiting_for_group().iter().map(|(stream, length)| (of_stream(stream), *length as f64));
    let scheduled: Vec<_> = replica.with_state(|state| {
        let counts = streams.iter().map(|(_, stream)| (stream, state.scheduled_count(stream)));
        counts.filter(|(_, count)| 0 < *count).map(|(stream, count)| (of_stream(stream), count as f64)).collect()
    });
    let (mut skipped_ticks, mut skipping) = (Vec::new(), Vec::new());
    for (_, stream) in &streams {
        for schedule in replica.with_state(|state| state.skipping_schedules(stream)) {
            let labels = [("stream", stream.to_string()), ("schedule", schedule.name.to_string())];
            skipping.push((labels, schedule.ticks as f64));
        }
        if let Some((full, overlap)) = replica.with_state(|state| state.skipped_ticks(stream)) {
            for (reason, count) in [("full", full), ("overlap", overlap)] {
                skipped_ticks.push(([("stream", stream.to_string()), ("reason", reason.to_owned())], count as f64));
            }
        }
    }
    let next_due =
        streams.iter().filter_map(|(_, stream)| Some((of_stream(stream), seconds_until_due(admin, stream)?)));
    let (keys, (value_bytes, value_bytes_max)) =
        replica.with_state(|state| ((0..DATABASES).map(|db| state.key_count(db)).sum::<usize>(), state.value_memory()));
    let request_keys = replica.with_state(|state| state.request_key_memory());
    let lateness = replica.with_state(|state| state.lateness(replica.time().now_ms_of(state)));
    let mut families = vec![
        Family::gauge("request_key_memory_bytes", "Approximate memory of the kept results of request keys")
            .value(request_keys.bytes as f64),
        Family::gauge("request_key_memory_limit_bytes", "The limit on that memory, request-keys-max-bytes")
            .value(request_keys.bytes_max as f64),
        Family::gauge("keys", "Number of keys of all types").value(keys as f64),
        Family::gauge("value_memory_bytes", "Approximate memory of the values that are not streams")
            .value(value_bytes as f64),
        Family::gauge("value_memory_limit_bytes", "The limit on that memory; 0 means none")
            .value(value_bytes_max as f64),
        Family::gauge("streams", "Number of streams").value(count as f64),
        Family::gauge("groups", "Number of groups").value(report.totals.groups as f64),
        Family::gauge("all_groups_lag_entries", "The sum of the lags of all groups").value(report.totals.lag as f64),
        Family::gauge("all_groups_max_lag_entries", "The greatest lag of any group").value(extremes.lag as f64),
        Family::gauge("all_groups_pending_entries", "The pending entries of all groups")
            .value(report.totals.pending as f64),
        Family::gauge(
            "all_groups_trimmed_unread_entries",
            "Entries that were trimmed before an existing group read them",
        )
        .value(extremes.trimmed_unread as f64),
        Family::gauge(
            "all_groups_oldest_pending_seconds",
            "Time since the oldest delivery that any consumer still has",
        )
        .value(seconds(extremes.delivery_ms)),
        Family::gauge("all_groups_oldest_unfinished_seconds", "Age of the oldest unread or pending entry of any group")
            .value(seconds(extremes.waiting_ms)),
        Family::gauge("stream_entries", "Entries of a stream").rows(entries),
        Family::gauge("stream_bytes", "Bytes of the entries of a stream").rows(bytes),
        Family::counter("stream_appended", "Entries ever appended to a stream").rows(added),
        Family::gauge(
            "stream_waiting_for_group_entries",
            "Entries that a retention keeps until their stream has a group, for the 100 longest such streams",
        )
        .rows(waiting),
        Family::gauge("stream_scheduled_entries", "Entries that are appended to a stream later").rows(scheduled),
        Family::gauge("stream_next_scheduled_seconds", "Time until the next scheduled entry is due").rows(next_due),
        // It is no counter, because it falls when a schedule is deleted.
        Family::gauge(
            "stream_skipped_ticks",
            "Ticks that the existing schedules of a stream have skipped: full or overlap",
        )
        .rows(skipped_ticks),
        Family::gauge("schedule_skipped_ticks", "Ticks that a schedule has skipped since its unfinished entry")
            .rows(skipping),
        Family::gauge("schedule_overdue_seconds", "Time for which the earliest scheduled entry or tick has been due")
            .value(lateness.schedules_ms as f64 / 1_000.0),
        Family::gauge("retry_overdue_seconds", "Time for which the earliest end of a lease or a backoff has been due")
            .value(lateness.retries_ms as f64 / 1_000.0),
        Family::counter("group_trimmed_unread_entries", "Entries that were trimmed before a group read them")
            .rows(trimmed),
        Family::gauge(
            "group_last_trimmed_unread_seconds",
            "Time since a group has lost an unread entry, up to an hour",
        )
        .rows(losses),
        Family::gauge("group_last_dead_letter_seconds", "Time since this node saw a new dead letter, up to an hour")
            .rows(letters),
        Family::gauge("group_lag_entries", "Entries that a group has not read yet").rows(lag),
        Family::gauge("group_pending_entries", "Entries that a group has received and not acknowledged").rows(pending),
        Family::gauge(
            "group_oldest_pending_seconds",
            "Time since the oldest delivery that a consumer still has. With a policy, an extension does not reset it",
        )
        .rows(oldest),
        Family::gauge("group_oldest_pending_deliveries", "Delivery count of the pending entry with the smallest id")
            .rows(deliveries),
        Family::gauge("group_pending_deliveries_max", "Highest delivery count among the first 100 pending entries")
            .rows(most_deliveries),
        Family::counter(
            "group_redeliveries",
            "Entries that clients of this node have received after an earlier delivery",
        )
        .rows(redelivered),
    ];
    families.extend(policy_families(&policies));
    families.extend(capacity_families(admin, replica, streams.iter().map(|(_, stream)| stream)));
    families
}

fn of_group((stream, group): &(StreamName, GroupName)) -> [(&'static str, String); 2] {
    [("stream", stream.to_string()), ("group", group.to_string())]
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1_000.0
}

/// Returns `None` if the stream has no scheduled entries, and 0 if one is overdue.
fn seconds_until_due(admin: &Admin, stream: &StreamName) -> Option<f64> {
    let query = Query::Scheduled { stream: stream.clone(), start: EntryId::MIN, count: 1 };
    let Answer::Scheduled(page) = admin.service.node().look_up_quickly(&query, usize::MAX)?.ok()?.answer else {
        return None;
    };
    page.entries.first().map(|(ticket, _)| ticket.ms.saturating_sub(admin.now_ms()) as f64 / 1_000.0)
}

/// Those of `streams` that have a capacity, and any other stream that has refused an append.
fn capacity_families<'a>(
    admin: &Admin,
    replica: &Replica,
    streams: impl Iterator<Item = &'a StreamName>,
) -> [Family; 2] {
    let has_capacity = |stream: &StreamName| admin.capacity_of(stream).is_some();
    let can_be_full = |stream: &StreamName| has_capacity(stream) || replica.with_state(|state| state.has_quota(stream));
    let mut counts = admin.service.metrics.as_ref().map(|it| it.refused_appends.read(can_be_full)).unwrap_or_default();
    for stream in streams.filter(|stream| has_capacity(stream)) {
        // Prometheus sees the first increase only if the counter was 0 before.
        counts.entry(stream.clone()).or_default();
    }
    let labels = |stream: &StreamName| [("stream", stream.to_string())];
    let full = counts.keys().map(|stream| (labels(stream), f64::from(admin.explain_full_stream(stream).is_some())));
    let refused = counts.iter().map(|(stream, count)| (labels(stream), Value::Count(*count)));
    [
        Family::gauge("stream_full", "Whether a stream has reached its capacity or its quota").rows(full),
        Family::counter(
            "stream_refused_appends",
            "Appends of this node's clients that a full stream or a quota has refused",
        )
        .rows(refused),
    ]
}

/// The groups that have a policy or are paused, with their labels.
fn policy_families(groups: &[([(&'static str, String); 2], PolicyInfo)]) -> Vec<Family> {
    let counter = |name, help, count: fn(&PolicyCounters) -> u64| {
        let rows = groups.iter().map(|(labels, info)| (labels.clone(), Value::Count(count(&info.counters))));
        Family::counter(name, help).rows(rows)
    };
    let gauge = |name, help, value: fn(&PolicyInfo) -> f64| {
        Family::gauge(name, help).rows(groups.iter().map(|(labels, info)| (labels.clone(), value(info))))
    };
    let stages = groups.iter().flat_map(|([stream, group], info)| {
        let PolicyInfo { in_flight, ready, in_backoff, held, dead, .. } = *info;
        [("in_flight", in_flight), ("ready", ready), ("in_backoff", in_backoff), ("held", held), ("dead", dead)]
            .map(|(stage, count)| ([stream.clone(), group.clone(), ("stage", stage.to_owned())], count as f64))
    });
    vec![
        gauge("group_paused", "Whether a group is paused", |it| it.paused.into()),
        gauge("group_circuit_open", "Whether the circuit breaker of a group is open", |it| it.is_circuit_open.into()),
        gauge("group_deferred_entries", "Entries that a group has passed and will read later", |it| {
            it.deferred.unwrap_or(0) as f64
        }),
        Family::gauge("group_stage_entries", "Pending and waiting entries of a group with a policy, by stage")
            .rows(stages),
        counter("group_failed_deliveries", "Deliveries that have failed, including expired leases", |it| it.failed),
        counter("group_expired_leases", "Deliveries that were not acknowledged in time", |it| it.leases_expired),
        counter("group_dead_letters", "Entries that were appended to the dead-letter stream", |it| it.dead_lettered),
        counter("group_expired_entries", "Entries that have missed their deadlines", |it| it.expired.unwrap_or(0)),
        counter("group_redriven", "Dead letters that were returned to a group", |it| it.redriven),
        counter("group_filtered", "Entries that the filter of a group has skipped", |it| it.filtered.unwrap_or(0)),
    ]
}

/// The sum of a figure over the streams that may have segments.
fn offloaded(replica: &Replica, figure: fn(&OffloadInfo) -> u64) -> f64 {
    replica.with_state(|state| state.offload_infos().map(|(_, info)| figure(&info)).sum::<u64>() as f64)
}
