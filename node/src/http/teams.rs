//! The metrics of users and quotas.

use std::collections::BTreeMap;

use millstream_health::usage;
use millstream_proto::admin::v1::UserUsage;
use millstream_streams::{QuotaInfo, QuotaLimit};
use millstream_text::escape;
use parking_lot::Mutex;

use super::text::{Family, Value};

/// Of more users, those with the most load since the previous request have metrics.
const USERS_MAX: usize = 200;

/// The usage at the previous request, by user.
#[derive(Default)]
pub(crate) struct UserMetrics(Mutex<BTreeMap<String, UserUsage>>);

impl UserMetrics {
    fn choose(&self, all: Vec<UserUsage>) -> Vec<UserUsage> {
        let mut known = self.0.lock();
        let busiest = usage::busiest_first(all.iter().map(|it| usage::since(it, known.get(&it.user))));
        *known = all.into_iter().map(|it| (it.user.clone(), it)).collect();
        busiest.iter().take(USERS_MAX).filter_map(|it| known.get(&it.user).cloned()).collect()
    }

    pub(super) fn families(&self, all: Vec<UserUsage>) -> [Family; 7] {
        let users = self.choose(all);
        let rows = |value: fn(&UserUsage) -> Value| users.iter().map(move |it| ([("user", &*it.user)], value(it)));
        [
            Family::gauge("user_connections", "Connections of a user, over all protocols")
                .rows(rows(|it| Value::Gauge(it.connections as f64))),
            Family::counter("user_calls", "Redis commands and gRPC calls of a user")
                .rows(rows(|it| Value::Count(it.calls))),
            Family::counter("user_errors", "Calls of a user that have returned an error")
                .rows(rows(|it| Value::Count(it.errors))),
            Family::counter("user_received_bytes", "Bytes of the requests of a user")
                .rows(rows(|it| Value::Count(it.received_bytes))),
            Family::counter("user_sent_bytes", "Bytes of the responses to a user")
                .rows(rows(|it| Value::Count(it.sent_bytes))),
            Family::counter("user_script_seconds", "Time of the scripts of a user, while this node has led")
                .rows(rows(|it| Value::Total(it.script_us as f64 / 1e6))),
            Family::counter("user_throttled_seconds", "Time for which a user's max-write-rate has delayed its writes")
                .rows(rows(|it| Value::Total(it.throttled_us as f64 / 1e6))),
        ]
    }
}

pub(super) fn quota_families(quotas: &[QuotaInfo]) -> [Family; 2] {
    let rows = |value: fn(&QuotaInfo, QuotaLimit, u64) -> u64| {
        quotas.iter().flat_map(move |info| {
            info.quota.limits().map(move |(limit, max)| {
                let labels = [("prefix", escape::bytes_as_text(&info.prefix)), ("limit", limit.name().to_owned())];
                (labels, value(info, limit, max) as f64)
            })
        })
    };
    [
        Family::gauge("quota_limit", "A limit of the quota for a prefix, in bytes or keys").rows(rows(|_, _, max| max)),
        Family::gauge("quota_used", "What the keys with the prefix use of that limit")
            .rows(rows(|info, limit, _| info.usage.of(limit))),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_that_becomes_busy_gets_metrics_among_any_number_of_others() {
        let reading = |last_calls| {
            let user = |n| UserUsage {
                user: format!("u{n}"),
                calls: if n == 999 { last_calls } else { 5_000 },
                ..Default::default()
            };
            (0..1_000).map(user).collect()
        };
        let metrics = UserMetrics::default();
        assert!(metrics.choose(reading(1)).iter().all(|it| it.user != "u999"));
        let chosen = metrics.choose(reading(100));
        assert_eq!((chosen.len(), &*chosen[0].user, chosen[0].calls), (USERS_MAX, "u999", 100));
    }
}
