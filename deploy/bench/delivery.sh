#!/usr/bin/env bash
# Measures consumer groups beside Redis, with and without a policy, and Consume; then the lateness of deadlines, and what leases
# cost an idle cluster. Prints the tables of docs/performance.md. Takes about two minutes.
# Downloads Redis 8.8 with micromamba, and builds Millstream unless MILLSTREAM_NO_BUILD=1.
#
# Usage: deploy/bench/delivery.sh [ROUNDS]    [default: 5]
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"

rounds=${1:-5}
[[ $# -le 1 && $rounds =~ ^[1-9][0-9]?$ ]] || servers_fail "usage: deploy/bench/delivery.sh [ROUNDS]" || exit 2
seconds=1
lateness_seconds=3
idle_seconds=10

create_servers_dir "${TMPDIR:-/tmp}"

build_with_load

# By server: its RESP address and its processes.
declare -A address pids
servers_start_redis redis "${durable[@]}"
address[redis]=$SERVERS_HOST:$SERVERS_PORT pids[redis]=$SERVERS_PID
start_replicated_redis
address[replicas]=$SERVERS_HOST:${replicated_ports[0]} pids[replicas]=${SERVERS_PIDS[*]: -3}
# The scrub reads all stored data at a fixed rate, with or without leases, and would hide their cost.
export MILLSTREAM_SCRUB_BYTES=0
servers_start_nodes nodes 3
i=$(leader_index)
leader=$SERVERS_HOST:${SERVERS_RESP_PORTS[i]} endpoint=$SERVERS_HOST:${SERVERS_CLIENT_PORTS[i]} leader_pid=${SERVERS_NODE_PIDS[i]}
address[nodes]=$leader pids[nodes]=${SERVERS_NODE_PIDS[*]}

load() { timeout 300 "$(cluster_binary millstream-bench-load)" "$@"; }
millstream() { timeout 300 "$(cluster_binary millstream)" --output json --endpoints "$endpoint" "$@"; }
# Sends the command in the other arguments to server $1.
call() { redis-cli -e -h "$SERVERS_HOST" -p "${address[$1]#*:}" "${@:2}" >/dev/null; }

# Waits until the leader has finished its checkpoints and uses less than 5 % of a core, for at most a minute.
await_idle_leader() {
  local waited before
  for ((waited = 0; waited < 60; waited++)); do
    before=$(cpu_ns "$leader_pid")
    sleep 1
    (($(cpu_ns "$leader_pid") - before >= 50000000)) || return 0
  done
  servers_say "the leader is still busy a minute after the load"
}

# Prints the leader's use of a core in percent, and the log entries that it writes while no client works.
idle() {
  local index cpu
  await_idle_leader
  index=$(millstream cluster status | number applied_index) cpu=$(cpu_ns "$leader_pid")
  sleep "$idle_seconds"
  printf '%s | ' "$(grouped "($(cpu_ns "$leader_pid") - $cpu) / $idle_seconds / 1e7" 1)"
  printf '%d' $(($(millstream cluster status | number applied_index) - index))
}

# By server and load: the entries per second, and the CPU time of the servers for each entry, of each round.
declare -A rates costs

# Adds a result of server $1 under the load named $2, which the other arguments run. They print the entries per second first.
measure() {
  local before result rate
  before=$(cpu_ns "${pids[$1]}")
  result=$("${@:3}")
  [[ $1 != replicas ]] || await_replicas
  rate=${result%% *}
  rates[$1,$2]+=" $rate"
  costs[$1,$2]+=" $(awk "BEGIN { print ($(cpu_ns "${pids[$1]}") - $before) / 1000 / $rate / $seconds }")"
  servers_say "$1, $2: $rate/s"
}

# Like measure, for the load $3 of the load generator with $4 clients, on a new group. Further arguments are its policy.
measure_group() {
  call "$1" xgroup create bench-group group 0
  (($# == 4)) || call "$1" xgroup policy bench-group group "${@:5}"
  measure "$1" "$2" load "$3" "${address[$1]}" "$4" "$seconds"
  call "$1" xgroup destroy bench-group group
}

consume() { millstream bench consume --stream bench-group --window 1000 --seconds "$seconds" | number entries_per_second; }

# Prints the row with the description $1 for the load named $2. For the nodes, $3 can name another load.
row() {
  local redis replicas=replicas,$2 nodes=nodes,${3:-$2}
  redis=$(median "${rates[redis,$2]}")
  printf '| %s | %s | %s | %s |\n' "$1" "$(cell "$redis" "$(median "${costs[redis,$2]}")")" \
    "$(cell "$(median "${rates[$replicas]}")" "$(median "${costs[$replicas]}")" "$redis")" \
    "$(cell "$(median "${rates[$nodes]}")" "$(median "${costs[$nodes]}")" "$redis")"
}

without_groups=$(idle)

for server in redis replicas nodes; do load group-fill "${address[$server]}" >/dev/null; done
await_replicas
for ((round = 0; round < rounds; round++)); do
  for server in redis replicas nodes; do measure_group "$server" one-client group 1; done
  for server in redis replicas nodes; do measure_group "$server" many-clients group 16; done
  measure_group nodes policy group 16 lease 30000 backoff 100 1000 maxdeliveries 5 deadletter bench-dead
  for server in redis replicas nodes; do measure_group "$server" large-reads group-1000 1; done
  measure nodes consume consume
done
printf '| load | Redis | 2 replicas | 3 nodes |\n|---|--:|--:|--:|\n'
row "XREADGROUP COUNT 10 and XACK, 1 client" one-client
row "the same, 16 clients" many-clients
row "XREADGROUP COUNT 1000 and XACK, 1 client" large-reads
row "the same, with \`Consume\` for Millstream" large-reads consume
printf '\nCPU time per entry with 16 clients: %s µs without a policy, and %s µs with a lease, backoff and dead letters.\n' \
  "$(grouped "$(median "${costs[nodes,many-clients]}")")" "$(grouped "$(median "${costs[nodes,policy]}")")"

printf '\n| from the deadline to a blocked reader | median, ms | p99, ms |\n|---|--:|--:|\n'
for deadline in 'lease:expired lease' 'schedule:scheduled entry'; do
  times=$(load "${deadline%:*}" "$leader" 16 "$lateness_seconds")
  printf '| %s | %s | %s |\n' "${deadline#*:}" "$(grouped "${times% *} / 1000")" "$(grouped "${times#* } / 1000")"
done

leased=$(load lease-many "$leader")
with_leases=$(idle)
printf '\n| idle leader, %d s | %% of a core | new log entries |\n|---|--:|--:|\n' "$idle_seconds"
printf '| no groups | %s |\n| %s leased entries | %s |\n' "$without_groups" "$(grouped "$leased")" "$with_leases"
