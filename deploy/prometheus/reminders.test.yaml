# Run by test.sh: the alerts that wait for a day, which would take long at the interval of alerts.test.yaml.
rule_files: [alerts.yaml]
evaluation_interval: 20m
tests:
  # One upgrade is finished after 23 hours, and the other is not. A scrape is missing.
  - interval: 5m
    input_series:
      - { series: 'millstream_upgrade_unfinished{job="millstream", namespace="shop"}', values: "1x99 stale 1x200" }
      - { series: 'millstream_upgrade_unfinished{job="millstream", namespace="test"}', values: "1x276 0x20" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing", alertname="MillstreamUpgradeUnfinished"}', eval_time: 23h, exp_samples: [] }
      - expr: 'count by (namespace) (ALERTS{alertstate="firing", alertname="MillstreamUpgradeUnfinished"})'
        eval_time: 24h1m
        exp_samples: [{ labels: '{namespace="shop"}', value: 1 }]
