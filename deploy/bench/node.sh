#!/usr/bin/env bash
# Compares jobs that are added and processed with the library for Node.js on three nodes, and with BullMQ on one Redis with
# `appendfsync always`. Both have 50 concurrent handlers, and take turns. Prints the medians. The data is in TMPDIR, by default /var/tmp.
#
# Usage: deploy/bench/node.sh [SECONDS [ROUNDS]]     [default: 10 5]
set -euo pipefail
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/values.sh
source "$here/values.sh"
# shellcheck source=SCRIPTDIR/../../client/node/tools.sh
source "$here/../../client/node/tools.sh"

seconds=${1:-10} rounds=${2:-5}
[[ $# -le 2 && "$seconds $rounds" =~ ^[1-9][0-9]{0,3}\ [1-9][0-9]?$ ]] ||
  servers_fail "usage: deploy/bench/node.sh [SECONDS [ROUNDS]]" || exit 2
declare -A rates server_micros client_micros

# Runs one load and records it under the name $1. $2 lists the processes of its servers; the other arguments are its command.
measure() {
  local before rate jobs user system TIMEFORMAT='%U %S'
  before=$(cpu_ns "$2")
  { time timeout --kill-after=5 $((seconds + 60)) "${@:3}" 50 "$seconds" >"$SERVERS_DIR/result" 2>&3; } 3>&2 2>"$SERVERS_DIR/time"
  read -r rate _ jobs <"$SERVERS_DIR/result"
  read -r user system <"$SERVERS_DIR/time"
  rates[$1]+=" $rate"
  server_micros[$1]+=" $((($(cpu_ns "$2") - before) / 1000 / jobs))"
  client_micros[$1]+=" $(awk "BEGIN { print ($user + $system) * 1e6 / $jobs }")"
  servers_say "$1: $rate jobs per second"
}

# Prints the row of the load $1 with the description $2.
print_row() {
  local rate
  rate=$(median "${rates[$1]}")
  printf '| %s | %s | %s | %s | %s |\n' "$2" "$(grouped "$rate")" "$(grouped "$rate / $(median "${rates[bullmq]}")" 2)" \
    "$(grouped "$(median "${server_micros[$1]}")")" "$(grouped "$(median "${client_micros[$1]}")")"
}

create_servers_dir "${TMPDIR:-/var/tmp}"
install_bullmq
install_node_package "$SERVERS_DIR/library"
cp "$here/node.mjs" "$SERVERS_DIR/library"
servers_start_redis redis "${durable[@]}"
redis_pid=$SERVERS_PID redis_address=$SERVERS_HOST:$SERVERS_PORT
servers_start_nodes three 3
endpoints=$(cluster_join "${SERVERS_CLIENT_PORTS[@]/#/$SERVERS_HOST:}")

for ((round = 0; round < rounds; round++)); do
  measure bullmq "$redis_pid" "${bullmq[@]}" "$redis_address"
  measure library "${SERVERS_NODE_PIDS[*]}" node "$SERVERS_DIR/library/node.mjs" "$endpoints"
done

echo '| jobs added and processed, 50 concurrent | per second | ratio | µs of CPU per job, all servers | client, with its start |'
echo '|---|--:|--:|--:|--:|'
print_row bullmq 'BullMQ, one Redis'
print_row library 'millstream-client, three nodes'
