# Run by test.sh: each alert fires when it should, and not before.
rule_files: [alerts.yaml]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - { series: 'up{job="millstream", instance="a"}', values: "1x4 0x20" }
      - { series: 'up{job="millstream", instance="b"}', values: "1x40" }
      - { series: 'millstream_has_leader{job="millstream", instance="a"}', values: "1x20 0x20" }
      - { series: 'millstream_has_leader{job="millstream", instance="b"}', values: "1x24 0x20" }
      - { series: 'millstream_is_leader{job="millstream", instance="b"}', values: "1x40" }
      - { series: 'millstream_log_index{job="millstream", instance="b", position="last"}', values: "0+1x40" }
      - { series: 'millstream_log_index{job="millstream", instance="b", position="committed"}', values: "0+1x20 20x20" }
      - { series: 'millstream_member_lag_entries{job="millstream", instance="b", member="1"}', values: "200000x40" }
      - { series: 'millstream_disk_free_bytes{job="millstream", instance="b"}', values: "1000000000x40" }
      - { series: 'millstream_value_memory_bytes{job="millstream", instance="b"}', values: "950x40" }
      - { series: 'millstream_value_memory_limit_bytes{job="millstream", instance="b"}', values: "1000x40" }
      - { series: 'millstream_value_memory_bytes{job="millstream", instance="c"}', values: "950x40" }
      - { series: 'millstream_value_memory_limit_bytes{job="millstream", instance="c"}', values: "0x40" }
      - { series: 'millstream_request_key_memory_bytes{job="millstream", instance="b"}', values: "700x40" }
      - { series: 'millstream_request_key_memory_limit_bytes{job="millstream", instance="b"}', values: "1000x40" }
      - { series: 'millstream_group_lag_entries{job="millstream", instance="b", stream="s", group="g"}', values: "200000x60" }
      - { series: 'millstream_group_oldest_pending_seconds{job="millstream", instance="b", stream="s", group="g"}', values: "4000x40" }
      - { series: 'millstream_events_total{job="millstream", instance="b", event="state_suspect"}', values: "0x4 1x40" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 45s, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - { labels: '{alertname="MillstreamNodeDown"}', value: 1 }
          - { labels: '{alertname="MillstreamMemberBehind"}', value: 1 }
          - { labels: '{alertname="MillstreamDiskSpace"}', value: 1 }
          - { labels: '{alertname="MillstreamValueMemory"}', value: 1 }
          - { labels: '{alertname="MillstreamRequestKeyMemory"}', value: 1 }
          - { labels: '{alertname="MillstreamOldPendingEntry"}', value: 1 }
          - { labels: '{alertname="MillstreamCorruption"}', value: 1 }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing", alertname=~".*Leader|.*Stalled|.*GroupBehind"})'
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="MillstreamNoLeader"}', value: 1 }
          - { labels: '{alertname="MillstreamCommitsStalled"}', value: 1 }
          - { labels: '{alertname="MillstreamGroupBehind"}', value: 1 }
  # One of two nodes has no space for a snapshot.
  - interval: 1m
    input_series:
      - { series: 'millstream_snapshot_missing_bytes{job="millstream", instance="a"}', values: "0x20" }
      - { series: 'millstream_snapshot_missing_bytes{job="millstream", instance="b"}', values: "1000000x20" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing", alertname="MillstreamSnapshotSpace"})', eval_time: 14m, exp_samples: [] }
      - expr: 'count by (instance) (ALERTS{alertstate="firing", alertname="MillstreamSnapshotSpace"})'
        eval_time: 16m
        exp_samples: [{ labels: '{instance="b"}', value: 1 }]
  # Two clusters, of which only one has a leader.
  - interval: 15s
    input_series:
      - { series: 'millstream_has_leader{job="millstream", namespace="shop", app_kubernetes_io_instance="a"}', values: "1x20" }
      - { series: 'millstream_has_leader{job="millstream", namespace="shop", app_kubernetes_io_instance="b"}', values: "0x20" }
    promql_expr_test:
      - expr: 'count by (app_kubernetes_io_instance) (ALERTS{alertstate="firing", alertname="MillstreamNoLeader"})'
        eval_time: 2m
        exp_samples: [{ labels: '{app_kubernetes_io_instance="b"}', value: 1 }]
  # A member turns out to belong to another cluster.
  - interval: 15s
    input_series:
      - { series: 'millstream_members_of_other_clusters{job="millstream", instance="a"}', values: "0x4 1x4" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertname="MillstreamTwoClusters"}) or vector(0)', eval_time: 1m, exp_samples: [{ value: 0 }] }
      - { expr: 'count(ALERTS{alertstate="firing", alertname="MillstreamTwoClusters"})', eval_time: 90s, exp_samples: [{ value: 1 }] }
  # The clock of a test begins at 0. The certificates have 30 days left after 10 minutes; then one is replaced by an older one.
  - interval: 5m
    input_series:
      - { series: 'millstream_certificate_expiry_timestamp_seconds{instance="a", port="clients", kind="certificate"}', values: "2592600x6 260000x6" }
      - { series: 'millstream_certificate_expiry_timestamp_seconds{instance="a", port="peers", kind="certificate"}', values: "2592600x12" }
      - { series: 'millstream_certificate_expiry_timestamp_seconds{instance="a", port="peers", kind="ca"}', values: "300000000x12" }
    promql_expr_test:
      - { expr: "count(ALERTS) or vector(0)", eval_time: 9m, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname, kind) (ALERTS{alertstate="firing"})'
        eval_time: 11m
        exp_samples: [{ labels: '{alertname="MillstreamCertificateExpiresSoon", kind="certificate"}', value: 1 }]
      - expr: 'count by (severity) (ALERTS{alertstate="firing"})'
        eval_time: 40m
        exp_samples: [{ labels: '{severity="warning"}', value: 1 }, { labels: '{severity="critical"}', value: 1 }]
  # An entry that is claimed every minute is never old.
  - interval: 1m
    input_series:
      - { series: 'millstream_group_pending_deliveries_max{instance="a", stream="s", group="g"}', values: "1+1x20" }
      - { series: 'millstream_group_oldest_pending_seconds{instance="a", stream="s", group="g"}', values: "30x20" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 14m, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples: [{ labels: '{alertname="MillstreamEntryRedelivered"}', value: 1 }]
  # A group with a policy gets a dead letter after ten minutes.
  - interval: 1m
    input_series:
      - { series: 'millstream_group_dead_letters_total{instance="a", stream="s", group="g"}', values: "0x9 1x60" }
      - { series: 'millstream_group_stage_entries{instance="a", stream="s", group="g", stage="dead"}', values: "1x15 0x55" }
      - { series: 'millstream_group_stage_entries{instance="a", stream="s", group="g", stage="held"}', values: "100000x15 5x55" }
      - { series: 'millstream_group_circuit_open{instance="a", stream="s", group="g"}', values: "1x15 0x55" }
      - { series: 'millstream_group_paused{instance="a", stream="s", group="g"}', values: "1x70" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 4m, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="MillstreamDeadLetters"}', value: 1 }
          - { labels: '{alertname="MillstreamDeadLettersWait"}', value: 1 }
          - { labels: '{alertname="MillstreamKeyBlocksGroup"}', value: 1 }
          - { labels: '{alertname="MillstreamCircuitOpen"}', value: 1 }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 65m
        exp_samples: [{ labels: '{alertname="MillstreamGroupPaused"}', value: 1 }]
  # A node that is only behind does not count. The schedules are late on all nodes after ten minutes, and the retries after twenty.
  - interval: 1m
    input_series:
      - { series: 'millstream_schedule_overdue_seconds{instance="a"}', values: "100x30" }
      - { series: 'millstream_schedule_overdue_seconds{instance="b"}', values: "0x9 100x20" }
      - { series: 'millstream_retry_overdue_seconds{instance="a"}', values: "0x19 100x10" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 11m, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 13m
        exp_samples: [{ labels: '{alertname="MillstreamSchedulesOverdue"}', value: 1 }]
      - { expr: 'count(ALERTS{alertstate="firing", alertname="MillstreamRetriesOverdue"})', eval_time: 23m, exp_samples: [{ value: 1 }] }
  # Only one schedule keeps skipping. The jobs of another one outlast a few ticks, and the third has skipped one.
  - interval: 1m
    input_series:
      - { series: 'millstream_schedule_skipped_ticks{instance="a", stream="s", schedule="stuck"}', values: "1+1x20" }
      - { series: 'millstream_schedule_skipped_ticks{instance="a", stream="s", schedule="slow"}', values: "2+1x6 2+1x6 2+1x6" }
      - { series: 'millstream_schedule_skipped_ticks{instance="a", stream="s", schedule="once"}', values: "1x20" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 15m, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname, schedule) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="MillstreamScheduleSkips", schedule="stuck"}', value: 1 }]
  # Member 3 is no target any more, and the leader changes while it is down.
  - interval: 15s
    input_series:
      - { series: 'millstream_member_answers{instance="a", member="2"}', values: "1x6 stale" }
      - { series: 'millstream_member_answers{instance="a", member="3"}', values: "1x3 0x2 stale" }
      - { series: 'millstream_member_answers{instance="b", member="3"}', values: "_x7 0x5 1x5" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 105s, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname, member) (ALERTS{alertstate="firing"})'
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="MillstreamMemberDown", member="3"}', value: 1 }]
      - { expr: "count(ALERTS) or vector(0)", eval_time: 4m, exp_samples: [{ value: 0 }] }
  # Only a cluster of three or more members is expected to survive a failure.
  - interval: 1m
    input_series:
      - { series: 'millstream_members{namespace="one-voter", instance="a", role="voter"}', values: "1x10" }
      - { series: 'millstream_members{namespace="one-voter", instance="a", role="learner"}', values: "2x10" }
      - { series: 'millstream_failures_tolerated{namespace="one-voter", instance="a"}', values: "0x10" }
      - { series: 'millstream_members{namespace="one-down", instance="b", role="voter"}', values: "3x10" }
      - { series: 'millstream_failures_tolerated{namespace="one-down", instance="b"}', values: "0x10" }
      - { series: 'millstream_members{namespace="healthy", instance="c", role="voter"}', values: "3x10" }
      - { series: 'millstream_failures_tolerated{namespace="healthy", instance="c"}', values: "1x10" }
      - { series: 'millstream_members{namespace="two", instance="d", role="voter"}', values: "2x10" }
      - { series: 'millstream_failures_tolerated{namespace="two", instance="d"}', values: "0x10" }
      - { series: 'millstream_members{namespace="two", instance="e", role="voter"}', values: "2x10" }
      - { series: 'millstream_failures_tolerated{namespace="two", instance="e"}', values: "0x10" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 4m, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MillstreamNoFailureTolerated", namespace="one-voter"}', value: 1 }
          - { labels: '{alertname="MillstreamNoFailureTolerated", namespace="one-down"}', value: 1 }
  # Offsets beyond 2 s in both directions. A single node that lags does not describe the time of its cluster.
  - interval: 15s
    input_series:
      - { series: 'millstream_clock_offset_seconds{instance="ahead"}', values: "2.5x10" }
      - { series: 'millstream_clock_offset_seconds{instance="behind"}', values: "-2.5x10" }
      - { series: 'millstream_clock_offset_seconds{instance="right"}', values: "2 -2 2 -2 2 -2 2 -2 2 -2" }
      - { series: 'millstream_cluster_time_offset_seconds{namespace="ahead", instance="a"}', values: "3600x10" }
      - { series: 'millstream_cluster_time_offset_seconds{namespace="ahead", instance="b"}', values: "0x10" }
      - { series: 'millstream_cluster_time_offset_seconds{namespace="behind", instance="c"}', values: "-2.5x10" }
      - { series: 'millstream_cluster_time_offset_seconds{namespace="right", instance="d"}', values: "2x10" }
      - { series: 'millstream_cluster_time_offset_seconds{namespace="right", instance="e"}', values: "0x10" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 45s, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname, namespace, instance) (ALERTS{alertstate="firing"})'
        eval_time: 90s
        exp_samples:
          - { labels: '{alertname="MillstreamClockOffset", instance="ahead"}', value: 1 }
          - { labels: '{alertname="MillstreamClockOffset", instance="behind"}', value: 1 }
          - { labels: '{alertname="MillstreamClusterTimeOffset", namespace="ahead"}', value: 1 }
          - { labels: '{alertname="MillstreamClusterTimeOffset", namespace="behind"}', value: 1 }
  # Only the limit at which requests were refused recently.
  - interval: 1m
    input_series:
      - { series: 'millstream_limit_refusals_total{instance="a", limit="reply-max-bytes"}', values: "0 0 3x20" }
      - { series: 'millstream_limit_refusals_total{instance="a", limit="script-max-memory"}', values: "0x22" }
    promql_expr_test:
      - expr: 'count by (alertname, limit) (ALERTS{alertstate="firing"})'
        eval_time: 4m
        exp_samples: [{ labels: '{alertname="MillstreamLimitReached", limit="reply-max-bytes"}', value: 1 }]
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 20m, exp_samples: [{ value: 0 }] }
  # An archive that is behind causes one alert, and not two.
  - interval: 1m
    input_series:
      - { series: 'millstream_archive_lag_seconds{instance="behind"}', values: "0+60x15" }
      - { series: 'millstream_archive_problems{instance="behind"}', values: "1x15" }
      - { series: 'millstream_archive_lag_seconds{instance="shared"}', values: "1x15" }
      - { series: 'millstream_archive_problems{instance="shared"}', values: "1x15" }
      - { series: 'millstream_standby_source_stale{instance="abandoned"}', values: "0 0 1x13" }
      - { series: 'millstream_standby_source_stale{instance="current"}', values: "0x15" }
      - { series: 'millstream_events_total{instance="gap", event="archive_gap"}', values: "0 0 1x13" }
      - { series: 'millstream_events_total{instance="lost", event="offload_damaged"}', values: "0 0 1x13" }
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="MillstreamArchiveBehind", instance="behind"}', value: 1 }
          - { labels: '{alertname="MillstreamArchiveProblem", instance="shared"}', value: 1 }
          - { labels: '{alertname="MillstreamStandbySourceStale", instance="abandoned"}', value: 1 }
          - { labels: '{alertname="MillstreamArchiveGap", instance="gap"}', value: 1 }
          - { labels: '{alertname="MillstreamSegmentDamaged", instance="lost"}', value: 1 }
  # A held cluster causes one alert until its release. A standby causes none.
  - interval: 1m
    input_series:
      - { series: 'millstream_held{namespace="held", instance="a"}', values: "1x8 0x4" }
      - { series: 'millstream_held{namespace="held", instance="b"}', values: "1x8 0x4" }
      - { series: 'millstream_standby_source_stale{namespace="standby", instance="c"}', values: "0x12" }
      - { series: 'millstream_held{namespace="standby", instance="c"}', values: "1x12" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 30s, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 1m
        exp_samples: [{ labels: '{alertname="MillstreamClusterHeld", namespace="held"}', value: 1 }]
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 10m, exp_samples: [{ value: 0 }] }
  # A standby with one node left, and one with an isolated node. The same kinds at a cluster have other alerts.
  - interval: 1m
    input_series:
      - { series: 'millstream_standby_source_stale{namespace="alone", instance="a"}', values: "0x5" }
      - { series: 'millstream_problems{namespace="alone", instance="a", kind="member"}', values: "2x5" }
      - { series: 'millstream_problems{namespace="alone", instance="a", kind="tolerance"}', values: "1x5" }
      - { series: 'millstream_standby_source_stale{namespace="two", instance="b"}', values: "0x5" }
      - { series: 'millstream_problems{namespace="two", instance="b", kind="member"}', values: "1x5" }
      - { series: 'millstream_problems{namespace="two", instance="b", kind="tolerance"}', values: "0x5" }
      - { series: 'millstream_standby_source_stale{namespace="two", instance="c"}', values: "0x5" }
      - { series: 'millstream_problems{namespace="two", instance="c", kind="tolerance"}', values: "1x5" }
      - { series: 'millstream_problems{namespace="cluster", instance="d", kind="member"}', values: "1x5" }
      - { series: 'millstream_problems{namespace="cluster", instance="d", kind="tolerance"}', values: "1x5" }
    promql_expr_test:
      - expr: 'count by (alertname, namespace) (ALERTS{alertstate="firing"})'
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="MillstreamStandbyNodeMissing", namespace="alone"}', value: 1 }
          - { labels: '{alertname="MillstreamStandbyWithoutMajority", namespace="alone"}', value: 1 }
          - { labels: '{alertname="MillstreamStandbyNodeMissing", namespace="two"}', value: 1 }
  # A lasting problem of a member fires. A short one does not, and a standby has another alert.
  - interval: 1m
    input_series:
      - { series: 'millstream_problems{namespace="lasting", instance="a", kind="member"}', values: "1x35" }
      - { series: 'millstream_problems{namespace="lasting", instance="b", kind="member"}', values: "0x35" }
      - { series: 'millstream_problems{namespace="short", instance="c", kind="member"}', values: "1x20 0x15" }
      - { series: 'millstream_standby_source_stale{namespace="standby", instance="d"}', values: "0x35" }
      - { series: 'millstream_problems{namespace="standby", instance="d", kind="member"}', values: "1x35" }
    promql_expr_test:
      - expr: 'count by (namespace) (ALERTS{alertname="MillstreamMemberDegraded", alertstate="firing"})'
        eval_time: 20m
        exp_samples: []
      - expr: 'count by (namespace) (ALERTS{alertname="MillstreamMemberDegraded", alertstate="firing"})'
        eval_time: 31m
        exp_samples: [{ labels: '{namespace="lasting"}', value: 1 }]
  # Refused connections fire at once, and the alert ends five minutes after the last one.
  - interval: 1m
    input_series:
      - { series: 'millstream_refused_connections_total{instance="a", port="redis"}', values: "0x4 7x20" }
    promql_expr_test:
      - { expr: 'count(ALERTS) or vector(0)', eval_time: 4m, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="MillstreamConnectionsRefused"}', value: 1 }]
      - { expr: 'count(ALERTS) or vector(0)', eval_time: 12m, exp_samples: [{ value: 0 }] }
  # An empty start fires at once, and fewer voters after the time for a replacement. Both end when they are accepted.
  - interval: 1m
    input_series:
      - { series: 'millstream_empty_start{instance="a"}', values: "1x20 0x5" }
      - { series: 'millstream_problems{instance="a", kind="voters"}', values: "1x20 0x5" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 0m
        exp_samples: [{ labels: '{alertname="MillstreamEmptyStart"}', value: 1 }]
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples:
          - { labels: '{alertname="MillstreamEmptyStart"}', value: 1 }
          - { labels: '{alertname="MillstreamFewerVoters"}', value: 1 }
      - { expr: 'count(ALERTS) or vector(0)', eval_time: 22m, exp_samples: [{ value: 0 }] }
  # All nodes report these problems, and each causes one alert.
  - interval: 1m
    input_series:
      - { series: 'millstream_problems{instance="a", kind="connection"}', values: "1x40" }
      - { series: 'millstream_problems{instance="b", kind="connection"}', values: "1x40" }
      - { series: 'millstream_problems{instance="a", kind="flag"}', values: "2x40" }
      - { series: 'millstream_problems{instance="b", kind="flag"}', values: "2x40" }
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="MillstreamMemberUnreachable"}', value: 1 }]
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="MillstreamMemberUnreachable"}', value: 1 }
          - { labels: '{alertname="MillstreamFlagsDiffer"}', value: 1 }
  # A recent loss, also of a new group. An old one does not count, even on a new node.
  - interval: 1m
    input_series:
      - { series: 'millstream_group_trimmed_unread_entries_total{instance="a", group="recent"}', values: "0x20 7x30" }
      - { series: 'millstream_group_trimmed_unread_entries_total{instance="b", group="recent"}', values: "0x20 7x30" }
      - { series: 'millstream_group_trimmed_unread_entries_total{instance="a", group="new"}', values: "_x20 7x30" }
      - { series: 'millstream_group_trimmed_unread_entries_total{instance="a", group="old"}', values: "7x50" }
      - { series: 'millstream_group_trimmed_unread_entries_total{instance="b", group="old"}', values: "_x20 7x30" }
      - { series: 'millstream_group_trimmed_unread_entries_total{instance="a", group="never"}', values: "_x20 0x30" }
      - { series: 'millstream_group_last_trimmed_unread_seconds{instance="a", group="unlisted"}', values: "_x20 0+60x30" }
    promql_expr_test:
      - expr: 'count by (alertname, group) (ALERTS{alertstate="firing"})'
        eval_time: 22m
        exp_samples:
          - { labels: '{alertname="MillstreamUnreadEntriesTrimmed", group="recent"}', value: 1 }
          - { labels: '{alertname="MillstreamUnreadEntriesTrimmed", group="new"}', value: 1 }
          - { labels: '{alertname="MillstreamUnreadEntriesTrimmed", group="unlisted"}', value: 1 }
      - { expr: 'count(ALERTS) or vector(0)', eval_time: 40m, exp_samples: [{ value: 0 }] }
  # A stream that stays full or keeps refusing appends, but not one that absorbs a burst.
  - interval: 15s
    input_series:
      - { series: 'millstream_stream_full{instance="a", stream="full"}', values: "1x40" }
      - { series: 'millstream_stream_full{instance="b", stream="full"}', values: "1x40" }
      - { series: 'millstream_stream_full{instance="a", stream="busy"}', values: "0x40" }
      - { series: 'millstream_stream_refused_appends_total{instance="a", stream="busy"}', values: "0+5x40" }
      - { series: 'millstream_stream_full{instance="a", stream="burst"}', values: "1x4 0x36" }
      - { series: 'millstream_stream_refused_appends_total{instance="a", stream="burst"}', values: "0+5x4 20x36" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 4m, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname, stream) (ALERTS{alertstate="firing"})'
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="MillstreamStreamFull", stream="full"}', value: 1 }
          - { labels: '{alertname="MillstreamStreamFull", stream="busy"}', value: 1 }
  # A stream that stays without a group, but not one whose workers start a little after its producer.
  - interval: 1m
    input_series:
      - { series: 'millstream_stream_waiting_for_group_entries{instance="a", stream="forgotten"}', values: "1+5x20" }
      - { series: 'millstream_stream_waiting_for_group_entries{instance="b", stream="forgotten"}', values: "1+5x20" }
      - { series: 'millstream_stream_waiting_for_group_entries{instance="a", stream="new"}', values: "1+5x5 stale" }
    promql_expr_test:
      - { expr: 'count(ALERTS{alertstate="firing"}) or vector(0)', eval_time: 5m, exp_samples: [{ value: 0 }] }
      - expr: 'count by (alertname, stream) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples: [{ labels: '{alertname="MillstreamStreamWithoutGroup", stream="forgotten"}', value: 1 }]
  # All targets of one cluster disappear, and later return at another address. The other cluster loses only one.
  - interval: 1m
    input_series:
      - { series: 'up{job="millstream", namespace="shop", instance="a"}', values: "1 1 stale" }
      - { series: 'up{job="millstream", namespace="shop", instance="b"}', values: "_x20 1x5" }
      - { series: 'up{job="millstream", namespace="test", instance="c"}', values: "1 1 stale" }
      - { series: 'up{job="millstream", namespace="test", instance="d"}', values: "1x25" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamClusterMissing"}', eval_time: 2m, exp_samples: [] }
      - expr: 'count by (namespace) (ALERTS{alertstate="firing", alertname="MillstreamClusterMissing"})'
        eval_time: 3m
        exp_samples: [{ labels: '{namespace="shop"}', value: 1 }]
      - expr: 'count by (namespace) (ALERTS{alertstate="firing", alertname="MillstreamClusterMissing"})'
        eval_time: 19m
        exp_samples: [{ labels: '{namespace="shop"}', value: 1 }]
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamClusterMissing"}', eval_time: 21m, exp_samples: [] }
  # One cluster keeps electing, and the other has a rolling restart.
  - interval: 1m
    input_series:
      - { series: 'millstream_term{job="millstream", namespace="shop"}', values: "1+1x6 7x20" }
      - { series: 'millstream_term{job="millstream", namespace="test"}', values: "1+1x5 6x20" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamFrequentElections"}', eval_time: 5m, exp_samples: [] }
      - expr: 'count by (namespace) (ALERTS{alertstate="firing", alertname="MillstreamFrequentElections"})'
        eval_time: 7m
        exp_samples: [{ labels: '{namespace="shop"}', value: 1 }]
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamFrequentElections"}', eval_time: 20m, exp_samples: [] }
  # Full disks cause one alert for the cluster, which a moment with room does not end.
  - interval: 15s
    input_series:
      - { series: 'millstream_writes_refused{job="millstream", instance="a"}', values: "0x3 1 0 1 0x9" }
      - { series: 'millstream_writes_refused{job="millstream", instance="b"}', values: "0x3 1 0 1 0x9" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamWritesRefused"}', eval_time: 45s, exp_samples: [] }
      - expr: 'count by (severity) (ALERTS{alertstate="firing", alertname="MillstreamWritesRefused"})'
        eval_time: 75s
        exp_samples: [{ labels: '{severity="critical"}', value: 1 }]
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamWritesRefused"}', eval_time: 3m, exp_samples: [] }
  # One disk is slow most of the time, and the other for a moment.
  - interval: 30s
    input_series:
      - { series: 'millstream_disk_slow{job="millstream", instance="a"}', values: "0x4 1 1 1 0 1 1 1 0x9" }
      - { series: 'millstream_disk_slow{job="millstream", instance="b"}', values: "0x6 1 0x14" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamDiskSlow"}', eval_time: 3m, exp_samples: [] }
      - expr: 'count by (instance) (ALERTS{alertstate="firing", alertname="MillstreamDiskSlow"})'
        eval_time: 5m
        exp_samples: [{ labels: '{instance="a"}', value: 1 }]
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamDiskSlow"}', eval_time: 9m, exp_samples: [] }
  # A group gets its metrics only with its dead letter.
  - interval: 1m
    input_series:
      - { series: 'millstream_group_dead_letters_total{job="millstream", stream="s", group="g"}', values: "_ _ 1x20" }
      - { series: 'millstream_group_last_dead_letter_seconds{job="millstream", stream="s", group="g"}', values: "_ _ 0+60x20" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamDeadLetters"}', eval_time: 1m, exp_samples: [] }
      - expr: 'count by (group) (ALERTS{alertstate="firing", alertname="MillstreamDeadLetters"})'
        eval_time: 2m
        exp_samples: [{ labels: '{group="g"}', value: 1 }]
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamDeadLetters"}', eval_time: 18m, exp_samples: [] }
  # A team approaches its quota, and then deletes data.
  - interval: 1m
    input_series:
      - { series: 'millstream_quota_limit{job="millstream", prefix="shop:", limit="max_keys"}', values: "100x9" }
      - { series: 'millstream_quota_used{job="millstream", prefix="shop:", limit="max_keys"}', values: "79x2 80x2 10x3" }
    promql_expr_test:
      - { expr: 'ALERTS{alertname="MillstreamQuota"}', eval_time: 2m, exp_samples: [] }
      - expr: 'count by (prefix) (ALERTS{alertstate="firing", alertname="MillstreamQuota"})'
        eval_time: 5m
        exp_samples: [{ labels: '{prefix="shop:"}', value: 1 }]
      - { expr: 'ALERTS{alertname="MillstreamQuota"}', eval_time: 7m, exp_samples: [] }
