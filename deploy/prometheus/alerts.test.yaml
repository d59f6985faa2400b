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
          - { labels: '{alertname="MillstreamOldPendingEntry"}', value: 1 }
          - { labels: '{alertname="MillstreamCorruption"}', value: 1 }
      - expr: 'count by (alertname) (ALERTS{alertstate="firing", alertname=~".*Leader|.*Stalled|.*GroupBehind"})'
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="MillstreamNoLeader"}', value: 1 }
          - { labels: '{alertname="MillstreamCommitsStalled"}', value: 1 }
          - { labels: '{alertname="MillstreamGroupBehind"}', value: 1 }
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
