#!/usr/bin/env bash
# Counts the elections of three healthy nodes under a full load, heavy commands, and another writer that slows down the syncs of
# their disk. Fails if there is one, or if a heavy command fails. Needs about 4 GiB of memory and 10 GiB in TMPDIR.
# Downloads Redis 8.8 with micromamba for redis-cli, and builds Millstream unless MILLSTREAM_NO_BUILD=1.
#
# Usage: deploy/bench/elections.sh [MINUTES]    [default: 20]
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"

minutes=${1:-20}
[[ $# -le 1 && $minutes =~ ^[1-9][0-9]{0,2}$ ]] || servers_fail "usage: deploy/bench/elections.sh [MINUTES]" || exit 2

create_servers_dir "${TMPDIR:-/tmp}"

servers_find_redis
servers_start_nodes nodes 3
end=$((SECONDS + 60 * minutes))

# Sends a command to the node with the number $1, which counts from 0.
call() {
  timeout 120 redis-cli -e -h "$SERVERS_HOST" -p "${SERVERS_RESP_PORTS[$1]}" "${@:2}" ||
    echo "$2 has failed at node $(($1 + 1)) after $SECONDS s" | tee -a "$SERVERS_DIR/failures" >&2
}
term() { call 0 info replication | sed -n 's/^millstream_term:\([0-9]*\).*/\1/p'; }

# Repeats a command until the end. A signal ends it at once, together with the command.
repeat() {
  trap 'kill $! 2>/dev/null; exit' TERM
  while ((SECONDS < end)); do
    "$@" >/dev/null 2>&1 &
    wait $! || true
  done
}

# Sends the heavy commands to the node with the number $1.
heavy_commands() {
  local fill="for n = 1, 500000 do redis.call('SADD', KEYS[1], n) end"
  call "$1" eval "$fill" 1 set
  call "$1" sunionstore union set set
  call "$1" zunionstore sorted 2 set union
  call "$1" zremrangebyrank sorted 0 -2
  call "$1" smembers set
  seq 500 | sed 's/.*/SPOP union 1000/' | call "$1" --pipe
  head -c $((60 << 20)) /dev/zero | call "$1" -x set large
  call "$1" rename large renamed
  call "$1" eval 'local sum = 0 for n = 1, 1e8 do sum = sum + n end return sum' 0
  call "$1" xtrim load maxlen 0
  call "$1" flushall
}

: >"$SERVERS_DIR/failures"
first_term=$(term)
for port in "${SERVERS_RESP_PORTS[@]}"; do
  repeat redis-benchmark -h "$SERVERS_HOST" -p "$port" -c 32 -P 4 -n 100000 xadd load '*' field "$(printf '%0100d' 0)" &
  SERVERS_PIDS+=("$!")
done
repeat dd if=/dev/zero of="$SERVERS_DIR/other-writer" bs=1M count=256 conv=fsync &
SERVERS_PIDS+=("$!")

for ((rounds = 0; SECONDS < end; rounds++)); do heavy_commands $((rounds % 3)) >/dev/null; done
elections=$(($(term) - first_term))
failures=$(wc -l <"$SERVERS_DIR/failures")
printf '%d elections in %d minutes, with %d rounds of heavy commands, of which %d commands failed.\n' \
  "$elections" "$minutes" "$rounds" "$failures"
((elections == 0 && failures == 0))
