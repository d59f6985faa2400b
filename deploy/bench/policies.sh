#!/usr/bin/env bash
# Measures what defaults and each option of a policy cost, how fast a filter skips entries, and how well a rate limit is met, on three nodes.
# Prints the figures of docs/performance.md. Takes about three minutes.
# Downloads Redis 8.8 with micromamba for redis-cli, and builds Millstream unless MILLSTREAM_NO_BUILD=1.
#
# Usage: deploy/bench/policies.sh [ROUNDS]    [default: 5]
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"

rounds=${1:-5}
[[ $# -le 1 && $rounds =~ ^[1-9][0-9]?$ ]] || servers_fail "usage: deploy/bench/policies.sh [ROUNDS]" || exit 2
entries=100000
skipped_entries=2000000
patterns=1000
rate=1000
rate_seconds=10
# Each of them is added to a policy with a lease, backoff and dead letters. The limits are too high to hold anything back.
options=(
  ''
  'JITTER 20'
  'BREAKER 10 1000'
  'FILTER urgency IN 3 0 1 2'
  'RATE 1000000000 1000'
  'RATE 1000000000 1000 RATEBY tenant'
  'PRIORITY urgency'
  'FAIRBY tenant'
)

create_servers_dir "${TMPDIR:-/tmp}"

build_with_load
servers_find_redis
# The scrub reads all stored data at a fixed rate, which would count as a cost of the options.
export MILLSTREAM_SCRUB_BYTES=0
servers_start_nodes nodes 3
i=$(leader_index)
port=${SERVERS_RESP_PORTS[i]} endpoint=$SERVERS_HOST:${SERVERS_CLIENT_PORTS[i]} leader_pid=${SERVERS_NODE_PIDS[i]}
follower_port=${SERVERS_RESP_PORTS[(i + 1) % 3]}

load() { timeout 300 "$(cluster_binary millstream-bench-load)" "$1" "$SERVERS_HOST:$port" "${@:2}"; }
call() { timeout 60 redis-cli -e -h "$SERVERS_HOST" -p "$port" "$@"; }
applied_index() { "$(cluster_binary millstream)" --output json --endpoints "$endpoint" cluster status | number applied_index; }

# Creates the group again, with the options in the words of $1.
create_group() {
  local words
  read -r -a words <<<"$1"
  call xgroup destroy bench-policy group >/dev/null
  call xgroup create bench-policy group 0 >/dev/null
  call xgroup policy bench-policy group lease 30000 backoff 100 1000 maxdeliveries 5 deadletter bench-dead "${words[@]}" >/dev/null
}

load policy-fill "$entries" >/dev/null
# By option: the entries per second, and the CPU time of all nodes for each entry, of each round.
rates=() costs=()
for ((round = 0; round < rounds; round++)); do
  for i in "${!options[@]}"; do
    create_group "${options[i]}"
    cpu=$(cpu_ns "${SERVERS_NODE_PIDS[*]}") start=$EPOCHREALTIME
    drained=$(load policy-drain 16)
    ((drained == entries)) || servers_fail "the group with '${options[i]}' has delivered $drained of $entries entries"
    rates[i]+=" $(awk "BEGIN { print $entries / ($EPOCHREALTIME - $start) }")"
    costs[i]+=" $(awk "BEGIN { print ($(cpu_ns "${SERVERS_NODE_PIDS[*]}") - $cpu) / 1000 / $entries }")"
  done
done
printf '| option | entries per second (µs of CPU) |\n|---|--:|\n'
printf '| none | %s |\n' "$(cell "$(median "${rates[0]}")" "$(median "${costs[0]}")")"
for ((i = 1; i < ${#options[@]}; i++)); do
  printf '| %s | %s |\n' "${options[i]}" "$(cell "$(median "${rates[i]}")" "$(median "${costs[i]}")" "$(median "${rates[0]}")")"
done

# Sends XDEFAULTS with the subcommand $1 and the settings $2 for each pattern.
change_defaults() { seq -f "xdefaults $1 *pattern-%g:* ${2:-}" "$patterns" | call >/dev/null; }

rates=() costs=()
for ((round = 0; round < rounds; round++)); do
  for i in 0 1; do
    ((i == 0)) || change_defaults set 'retention maxlen 9'
    cpu=$(cpu_ns "${SERVERS_NODE_PIDS[*]}")
    read -r per_second _ appends <<<"$(load pipeline 16 2)"
    rates[i]+=" $per_second"
    costs[i]+=" $(awk "BEGIN { print ($(cpu_ns "${SERVERS_NODE_PIDS[*]}") - $cpu) / 1000 / $appends }")"
  done
  change_defaults del
done
printf '\nAppends per second (µs of CPU): %s without defaults, and %s with %d patterns.\n' \
  "$(cell "$(median "${rates[0]}")" "$(median "${costs[0]}")")" \
  "$(cell "$(median "${rates[1]}")" "$(median "${costs[1]}")" "$(median "${rates[0]}")")" "$patterns"

load policy-fill "$skipped_entries" >/dev/null
call xadd bench-policy '*' tenant last >/dev/null
skip_rates=
for ((round = 0; round < rounds; round++)); do
  create_group 'FILTER tenant EQ last'
  start=$EPOCHREALTIME
  [[ $(call xreadgroup group group consumer block 0 streams bench-policy '>') == *last ]] || servers_fail "the filter found nothing"
  skip_rates+=" $(awk "BEGIN { print $skipped_entries / ($EPOCHREALTIME - $start) }")"
done
printf '\nA filter skips %s entries per second.\n' "$(grouped "$(median "$skip_rates")")"

create_group "RATE $rate 1000 BREAKER 10 1000 FAIRBY tenant"
call xgroup setid bench-policy group '$' >/dev/null
call xreadgroup group group consumer block $((rate_seconds * 1000)) streams bench-policy '>' >/dev/null &
sleep 1
index=$(applied_index)
sleep $((rate_seconds - 2))
printf 'An idle group with a blocked reader writes %d log entries in %d s.\n' $(($(applied_index) - index)) $((rate_seconds - 2))
wait $!

port=$follower_port
create_group "RATE $rate 1000"
printf 'A limit of %d per second delivers %s' "$rate" "$(load policy-blocked 4 "$rate_seconds")"
(sleep $((rate_seconds / 2)) && kill -KILL "$leader_pid") &
printf ', and %s if the leader is killed in those %d s.\n' "$(load policy-blocked 4 "$rate_seconds")" "$rate_seconds"
