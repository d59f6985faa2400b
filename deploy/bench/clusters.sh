#!/usr/bin/env bash
# Measures the appends of one, two and four clusters on one machine. A CPU limit for each node stands in for a machine of its own.
# Prints a Markdown table, and fails if something else than that limit has slowed a leader. Needs root, and cgroups of version 1 or 2.
# Downloads Redis 8.8 with micromamba for redis-cli, and builds Millstream unless MILLSTREAM_NO_BUILD=1.
#
# Usage: deploy/bench/clusters.sh [PERCENT]    the share of a core for each node [default: 5]
set -euo pipefail
shopt -s inherit_errexit

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"

percent=${1:-5}
[[ $# -le 1 && $percent =~ ^[1-9][0-9]?$ ]] || servers_fail "usage: deploy/bench/clusters.sh [PERCENT]" || exit 2

rounds=3
seconds=10
period_us=100000
throttled_percent_min=90
# Clusters, and the connections to each. More connections form larger batches, so the last two rows are the control: one cluster with
# as many connections as two and four clusters have together.
rows=("1 16" "2 16" "4 16" "1 32" "1 64")

if [[ -f /sys/fs/cgroup/cgroup.controllers ]]; then
  cgroup_version=2 cgroup=/sys/fs/cgroup/millstream-bench.$$
else
  cgroup_version=1 cgroup=/sys/fs/cgroup/cpu/millstream-bench.$$
fi

# The highest weight keeps other work on the machine from taking the CPU time that the limits allow.
create_cgroups() {
  mkdir "$cgroup" || servers_fail "cannot create the cgroup $cgroup; run this script as root"
  if ((cgroup_version == 2)); then
    echo +cpu >"$cgroup/cgroup.subtree_control"
    echo 10000 >"$cgroup/cpu.weight"
  else
    echo 262144 >"$cgroup/cpu.shares"
  fi
  mkdir "$cgroup/load"
}

clean_up() {
  trap '' INT TERM
  servers_stop
  rm -rf "$SERVERS_DIR"
  if [[ -d $cgroup ]]; then find "$cgroup" -depth -type d -delete; fi
}

# Moves the process $1 into a cgroup of its own, with the limit.
limit() {
  local folder=$cgroup/$1 quota_us=$((period_us * percent / 100))
  mkdir -p "$folder"
  if ((cgroup_version == 2)); then
    echo "$quota_us $period_us" >"$folder/cpu.max"
  else
    echo "$period_us" >"$folder/cpu.cfs_period_us"
    echo "$quota_us" >"$folder/cpu.cfs_quota_us"
  fi
  echo "$1" >"$folder/cgroup.procs"
}

# Prints the number of periods in which the process $1 has used up its limit.
throttled_periods() { awk '$1 == "nr_throttled" { print $2 }' "$cgroup/$1/cpu.stat"; }

# Loads the leader with the process $1 and the port $2 from $3 connections. Prints the appends per second, and the percentage of the
# periods in which the leader was throttled.
load_leader() {
  local before started_us result periods
  echo "$BASHPID" >"$cgroup/load/cgroup.procs"
  before=$(throttled_periods "$1") started_us=${EPOCHREALTIME//[.,]/}
  result=$(timeout $((seconds + 30)) "$(cluster_binary millstream-bench-load)" pipeline "$SERVERS_HOST:$2" "$3" "$seconds")
  # The kernel's own count of periods omits those in which the process was idle.
  periods=$(((${EPOCHREALTIME//[.,]/} - started_us) / period_us + 1))
  echo "${result%% *} $((100 * ($(throttled_periods "$1") - before) / periods))"
}

# Loads $1 new clusters at the same time, each from $2 connections. Sets `rate` to their sum, and `throttled` to the lowest percentage.
measure() {
  local n pid leader nodes=() leaders=() ports=() loads=()
  for ((n = 0; n < $1; n++)); do
    servers_start_nodes "data/$n" 3
    leader=$(leader_index)
    nodes+=("${SERVERS_NODE_PIDS[@]}") leaders+=("${SERVERS_NODE_PIDS[leader]}") ports+=("${SERVERS_RESP_PORTS[leader]}")
  done
  for pid in "${nodes[@]}"; do limit "$pid"; done
  for n in "${!leaders[@]}"; do
    load_leader "${leaders[n]}" "${ports[n]}" "$2" >"$SERVERS_DIR/data/$n.result" &
    loads+=("$!") SERVERS_PIDS+=("$!")
  done
  for pid in "${loads[@]}"; do wait "$pid"; done
  SERVERS_PIDS=("${nodes[@]}")
  for n in "${!ports[@]}"; do
    [[ $(redis-cli -h "$SERVERS_HOST" -p "${ports[n]}" info replication) == *millstream_role:leader* ]] ||
      servers_fail "a leader has changed during the measurement"
  done
  rate=$(awk '{ sum += $1 } END { print sum }' "$SERVERS_DIR"/data/*.result)
  throttled=$(cut -d ' ' -f 2 "$SERVERS_DIR"/data/*.result | sort -n | sed -n 1p)
  # A clean stop would be slow under the limit.
  for pid in "${nodes[@]}"; do echo "$pid" >"$cgroup/load/cgroup.procs"; done
  servers_stop
  rm -r "$SERVERS_DIR/data"
}

build_with_load
servers_find_redis
create_servers_dir "${TMPDIR:-/tmp}"
trap clean_up EXIT
create_cgroups

declare -A rates least_throttled
# The rows take turns, so that a change in the machine's speed affects all of them.
for ((round = 1; round <= rounds; round++)); do
  for row in "${rows[@]}"; do
    measure "${row% *}" "${row#* }"
    servers_say "round $round, ${row/ / × }: $rate appends a second, throttled in $throttled % of the periods"
    rates[$row]+=" $rate"
    if ((throttled <= ${least_throttled[$row]:-100})); then least_throttled[$row]=$throttled; fi
  done
done

echo "| clusters × connections to each | appends a second | relative to 1 × 16 | relative to the control | periods throttled |"
echo "|---|--:|--:|--:|--:|"
single=$(median "${rates[1 16]}")
for row in "${rows[@]}"; do
  rate=$(median "${rates[$row]}")
  control=$(median "${rates[1 $((${row% *} * ${row#* }))]}")
  ratios="$(grouped "$rate / $single" 1) | $(grouped "$rate / $control" 1)"
  echo "| ${row/ / × } | $(grouped "$rate") | $ratios | ${least_throttled[$row]} % |"
done
for row in "${rows[@]}"; do
  ((throttled_percent_min <= ${least_throttled[$row]})) ||
    servers_fail "the CPU limit has not decided the rate of ${row/ / × }; choose a lower PERCENT, or a faster disk in TMPDIR"
done
