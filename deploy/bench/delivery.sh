#!/usr/bin/env bash
# Measures what policies cost, and compares Consume with Redis. Prints Markdown. Takes about three minutes.
# Downloads Redis 8.8 with micromamba, and builds Millstream unless MILLSTREAM_NO_BUILD=1.
#
# Usage: deploy/bench/delivery.sh [ROUNDS]    [default: 5]
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../client/interop/redis/differential/servers.sh
source "$here/../../client/interop/redis/differential/servers.sh"

rounds=${1:-5}
[[ $# -le 1 && $rounds =~ ^[1-9][0-9]?$ ]] || servers_fail "usage: deploy/bench/delivery.sh [ROUNDS]" || exit 2
seconds=2
idle_seconds=20

SERVERS_DIR=$(mktemp -d)
trap 'servers_stop; rm -rf "$SERVERS_DIR"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

[[ ${MILLSTREAM_NO_BUILD:-} == 1 ]] || (cd "$SERVERS_ROOT" &&
  cargo build --release -p millstream-node -p millstream-cli -p millstream-client -p millstream-bench-load --bins >&2)
MILLSTREAM_NO_BUILD=1 servers_build
programs=$(dirname "$SERVERS_NODE")

servers_start_redis redis --appendonly yes --appendfsync always
redis=$SERVERS_HOST:$SERVERS_PORT redis_pid=$SERVERS_PID
# The scrub reads all stored data at a fixed rate, with or without leases, and would hide their cost.
export MILLSTREAM_SCRUB_BYTES=0
servers_start_nodes nodes 3
for i in 0 1 2; do
  if [[ $(redis-cli -p "${SERVERS_RESP_PORTS[i]}" info replication) == *millstream_role:leader* ]]; then
    leader=$SERVERS_HOST:${SERVERS_RESP_PORTS[i]} endpoint=$SERVERS_HOST:${SERVERS_CLIENT_PORTS[i]}
    leader_pid=${SERVERS_NODE_PIDS[i]}
  fi
done

load() { timeout 300 "$programs/millstream-bench-load" "$@"; }
millstream() { timeout 300 "$programs/millstream" --output json --endpoints "$endpoint" "$@"; }
# Prints the first number with the name $1 in the JSON on standard input.
number() { grep -o "\"$1\":[0-9.]*" | sed -n '1s/.*://p'; }
median() { printf '%s\n' "$@" | sort -g | sed -n "$((($# + 1) / 2))p"; }
calculate() { awk "BEGIN { printf \"$1\", $2 }"; }
# Prints the CPU time of these processes in nanoseconds.
cpu_ns() {
  local pid
  for pid; do cat "/proc/$pid"/task/*/schedstat; done | awk '{ sum += $1 } END { printf "%.0f", sum }'
}

# Prints the leader's use of a core in percent, and the log entries that it writes while no client works.
idle() {
  local index cpu
  sleep 10 # for checkpoints to finish
  index=$(millstream cluster status | number applied_index) cpu=$(cpu_ns "$leader_pid")
  sleep "$idle_seconds"
  calculate '%.2f | ' "($(cpu_ns "$leader_pid") - $cpu) / $idle_seconds / 1e7"
  printf '%d' $(($(millstream cluster status | number applied_index) - index))
}

printf '| idle cluster | CPU of the leader, %% of a core | log entries in %d s |\n|---|--:|--:|\n' "$idle_seconds"
printf '| no groups | %s |\n' "$(idle)"
leased=$(load lease-many "$leader")
printf '| %d leased entries | %s |\n\n' "$leased" "$(idle)"
redis-cli -p "${leader#*:}" del bench-leases >/dev/null

printf '| from the deadline to the reader, 16 clients | p50 ms | p99 ms |\n|---|--:|--:|\n'
for deadline in lease schedule; do
  times=$(load "$deadline" "$leader" 16 10)
  printf '| %s | %s | %s |\n' "$deadline" "$(calculate %.1f "${times% *} / 1000")" "$(calculate %.1f "${times#* } / 1000")"
done

# By load: the entries per second, and the CPU time of the servers for each entry, of each round.
declare -A rates costs
# Runs the group load $2 at the address $3 with $4 clients, and records it as $1. The other arguments are the server's processes.
measure() {
  local name=$1 before result rate
  load group-fill "$3" >/dev/null
  before=$(cpu_ns "${@:5}")
  result=$(load "$2" "$3" "$4" "$seconds")
  rate=$((${result% *} * 10))
  rates[$name]+=" $rate" costs[$name]+=" $(calculate %.1f "($(cpu_ns "${@:5}") - $before) / 1000 / $rate / $seconds")"
}
for ((round = 0; round < rounds; round++)); do
  measure redis group-filled "$redis" 1 "$redis_pid"
  measure plain group-filled "$leader" 16 "${SERVERS_NODE_PIDS[@]}"
  measure policy group-policy "$leader" 16 "${SERVERS_NODE_PIDS[@]}"
  rates[consume]+=" $(millstream bench consume --fill 500000 --seconds "$seconds" | number entries_per_second)"
done
for name in "${!rates[@]}"; do
  read -ra values <<<"${rates[$name]}" && rates[$name]=$(median "${values[@]}")
  read -ra values <<<"${costs[$name]:-–}" && costs[$name]=$(median "${values[@]}")
done
row() { printf '| %s | %s | %s | %s |\n' "$1" "${rates[$2]}" "$(calculate %.2f "${rates[$2]} / ${rates[$3]}")" "${costs[$2]}"; }
printf '\n| read and acknowledged | entries/s | ratio | server CPU per entry, µs |\n|---|--:|--:|--:|\n'
row "Redis, XREADGROUP COUNT 10 and XACK, one connection" redis redis
row "Consume, one connection" consume redis
row "XREADGROUP COUNT 10 and XACK, 16 clients, no policy" plain plain
row "the same with a lease, backoff and dead letters" policy plain
