# Run by test.sh, which writes the query of docs/operations/autoscaling.md into autoscaling.yaml as the rule `work`.
rule_files: [autoscaling.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'millstream_group_lag_entries{instance="a", stream="jobs", group="workers"}', values: "4999 0 0 0 0 stale" }
      - { series: 'millstream_group_pending_entries{instance="a", stream="jobs", group="workers"}', values: "1 3 0 0 0 stale" }
      - { series: 'millstream_stream_next_scheduled_seconds{instance="a", stream="jobs"}', values: "_ _ 150 90 stale" }
      - { series: 'millstream_group_lag_entries{instance="b", stream="jobs", group="workers"}', values: "4999 0 0 0 0 stale" }
      - { series: 'millstream_group_pending_entries{instance="b", stream="jobs", group="workers"}', values: "1 3 0 0 0 stale" }
      - { series: 'millstream_stream_next_scheduled_seconds{instance="b", stream="jobs"}', values: "_ _ 150 90 stale" }
      - { series: 'millstream_group_lag_entries{instance="a", stream="jobs", group="other"}', values: "9x5" }
      - { series: 'millstream_group_pending_entries{instance="a", stream="jobs", group="other"}', values: "9x5" }
    promql_expr_test:
      # A backlog counts once, although each node reports it.
      - { expr: work, eval_time: 0m, exp_samples: [{ labels: work, value: 5000 }] }
      # Entries in flight or in backoff.
      - { expr: work, eval_time: 1m, exp_samples: [{ labels: work, value: 3 }] }
      # A scheduled entry that is not due soon.
      - { expr: work, eval_time: 2m, exp_samples: [{ labels: work, value: 0 }] }
      # The same one a minute later.
      - { expr: work, eval_time: 3m, exp_samples: [{ labels: work, value: 1 }] }
      # No work.
      - { expr: work, eval_time: 4m, exp_samples: [{ labels: work, value: 0 }] }
      # Missing metrics must not look like no work.
      - { expr: work, eval_time: 5m, exp_samples: [] }
