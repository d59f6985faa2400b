#!/usr/bin/env bash
# Tests the alerts, the metrics and the dashboard: first by Prometheus's own tool, then with three nodes and a Prometheus
# that sees a leader fail. It also reads one node through the exporter for Redis. Needs python3, and apt-get if a program is
# missing. Only the programs that it downloads remain, in the user's cache folder.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../local/cluster.sh
source "$here/../local/cluster.sh"

cluster_begin

# Each alert names its own section of the manual, and that page has no section for an alert that is gone.
runbook=docs/operations/alerts.md
alerts=$(sed -n 's/^ *- alert: //p' "$here/alerts.yaml")
diff <(sort <<<"$alerts") <(sed -n 's/^### //p' "$here/../../$runbook" | sort) ||
  cluster_fail "the alerts (<) differ from the sections of $runbook (>)"
diff <(echo "${alerts,,}") <(sed -n "s|^ *runbook: \"$runbook#\(.*\)\"$|\1|p" "$here/alerts.yaml") ||
  cluster_fail "each alert (<) needs the annotation runbook with its own section (>)"

# Unpacked, not installed: the packages would start services.
if ! { command -v prometheus && command -v promtool && command -v prometheus-redis-exporter; } >/dev/null; then
  packages=(prometheus prometheus-redis-exporter)
  cache=${XDG_CACHE_HOME:-$HOME/.cache}/millstream/monitoring
  if [[ ! -f $cache/complete ]]; then
    cluster_say "downloading prometheus"
    rm -rf "$cache"
    mkdir -p "$cache"
    (cd "$cache" &&
      { apt-get download -qq "${packages[@]}" || { apt-get update -qq && apt-get download -qq "${packages[@]}"; }; } &&
      for package in *.deb; do dpkg -x "$package" .; done) >"$work/install.log" 2>&1
    touch "$cache/complete"
  fi
  PATH=$cache/usr/bin:$PATH
fi
promtool check rules "$here/alerts.yaml"
(cd "$here" && promtool test rules alerts.test.yaml reminders.test.yaml)

# The query for autoscaling is tested as the manual prints it.
scaling=$(sed -n '/^ *query: |$/,/^[^ ]/s/^ \{10\}//p' "$here/../../docs/operations/autoscaling.md" | tr '\n' ' ')
echo "groups: [{ name: autoscaling, rules: [{ record: work, expr: '$scaling' }] }]" >"$work/autoscaling.yaml"
cp "$here/autoscaling.test.yaml" "$work"
(cd "$work" && promtool test rules autoscaling.test.yaml)

cluster_build
cluster_start

port=$(cluster_free_port 26420)
exporter_port=$(cluster_free_port $((port + 1)))
targets=()
for node in 1 2 3; do targets+=("'$(cluster_address metrics "$node")'"); done
cat >"$work/prometheus.yaml" <<YAML
global: { scrape_interval: 1s, evaluation_interval: 1s }
rule_files: ['$here/alerts.yaml']
scrape_configs:
  - job_name: millstream
    static_configs: [{ targets: [$(cluster_join "${targets[@]}")], labels: { namespace: shop } }]
  - job_name: redis
    static_configs: [{ targets: ['$CLUSTER_HOST:$exporter_port'] }]
YAML
prometheus --config.file="$work/prometheus.yaml" --storage.tsdb.path="$work/data" --log.level=warn \
  --web.listen-address="$CLUSTER_HOST:$port" </dev/null >"$work/prometheus.log" 2>&1 &
prometheus-redis-exporter --redis.addr="redis://$(cluster_address redis 1)" --check-streams=orders \
  --web.listen-address="$CLUSTER_HOST:$exporter_port" </dev/null >"$work/exporter.log" 2>&1 &

ask() { timeout 60 python3 "$here/queries.py" "http://$CLUSTER_HOST:$port" "$@" </dev/null; }
millstream() { timeout 30 "$(cluster_binary millstream)" "$@" </dev/null >/dev/null; }
millstream quota set orders --max-keys 10
millstream append orders customer=Ada
millstream group create orders billing 0
millstream append orders customer=Bob
millstream read-group billing worker-1 'orders=>' --count 1
ask 'count(up{job="millstream"} == 1) == 3' 'sum(millstream_is_leader) == 1' \
  'max(millstream_group_pending_entries{group="billing"}) == 1' 'redis_stream_length{stream="orders"} == 2' \
  'redis_stream_group_messages_pending{group="billing"} == 1'
ask 'count(millstream_failures_tolerated == 1) == 3' 'count(millstream_engine_info{engine="sled"}) == 3' \
  'count(abs(millstream_clock_offset_seconds) <= 2) == 3' 'count(abs(millstream_cluster_time_offset_seconds) <= 2) == 3' \
  'redis_memory_used_bytes / redis_memory_max_bytes < 0.001'
ask --dashboard "$here/grafana.json"

leader=$(cluster_leader)
cluster_fault kill "$leader"
cluster_say "waiting for the next leader"
ask 'count(up{job="millstream"} == 1) == 2' 'sum(millstream_is_leader) == 1' 'count(ALERTS{alertname="MillstreamNodeDown"}) == 1' \
  "ALERTS{alertname=\"MillstreamMemberDown\", member=\"$leader\"}" 'ALERTS{alertname="MillstreamNoFailureTolerated"}' \
  'absent(ALERTS{alertname!~"Millstream(Node|Member)Down", alertstate="firing"})'
cluster_fault restart "$leader"
ask 'count(up{job="millstream"} == 1) == 3' 'absent(ALERTS{alertname=~"Millstream(NodeDown|MemberDown|NoFailureTolerated)"})'

cluster_say "following jobs with the query for autoscaling"
for id in 1 2 3; do millstream append jobs tenant=a --id "$id-0"; done
millstream group create jobs workers 0
millstream policy set jobs workers --fairness-field tenant --min-backoff 1h --max-backoff 1h
millstream read-group workers worker-1 'jobs=>' --count 1
ask 'max(millstream_group_lag_entries{stream="jobs"}) == 2' "($scaling) == 3"
millstream nack jobs workers 1-0
millstream read-group workers worker-1 'jobs=>' --count 2
millstream ack jobs workers 2-0 3-0
ask 'min(millstream_group_stage_entries{stream="jobs", stage="in_backoff"}) == 1' "($scaling) == 1"
millstream ack jobs workers 1-0
millstream schedule add jobs tenant=a --delay 1h
ask 'millstream_stream_next_scheduled_seconds{stream="jobs"} > 3000' "($scaling) == 0"
millstream schedule add jobs tenant=a --delay 110s
ask "($scaling) == 1"

cluster_say "filling and trimming a stream"
millstream capacity orders --maxlen 2
ask 'ALERTS{alertname="MillstreamStreamFull", stream="orders"}'
millstream trim orders --maxlen 0
ask 'ALERTS{alertname="MillstreamUnreadEntriesTrimmed", group="billing"}' 'absent(ALERTS{alertname="MillstreamStreamFull"})'
millstream quota set orders --max-keys 1
ask 'ALERTS{alertname="MillstreamQuota", prefix="orders", limit="max_keys"}'
cluster_say "the metrics, the alerts and the dashboard work"
