#!/usr/bin/env bash
# Compares the memory and the expiry of many small keys in Millstream and Redis; see usage below.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../client/interop/redis/differential/servers.sh
source "$here/../../client/interop/redis/differential/servers.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/bench/keys.sh [--keys N] [--expiring N] [--elements N] [--seconds N] [memory | idle | expiry | large]...

Measures string keys whose names and values have 16 bytes each, on Redis with `appendfsync always` and at the leader of
three nodes. Each measurement has new servers, with their data in TMPDIR. Prints the results as Markdown.

  memory        the growth of the resident memory for each key; of three nodes, that of the one that has grown most
  idle          the CPU time of idle servers, with keys that do not expire, and with keys that expire in a day
  expiry        the longest latency of a client that writes and reads, before keys expire together and while they do
  large         the time of commands that examine or delete a whole collection

  --keys N      the number of keys for memory and idle [1000000]
  --expiring N  the number of keys for expiry [100000]
  --elements N  the size of the collections for large. With a million, a union can cause an election and fail [100000]
  --seconds N   how long idle and expiry observe the servers, each time. All keys must expire within this time [10]

Downloads Redis 8.8 with micromamba, unless SERVERS_REDIS names a redis-server. Builds Millstream first, unless
MILLSTREAM_NO_BUILD=1 or MILLSTREAM_NODE names a node.
TEXT
}

keys=1000000
expiring=100000
elements=100000
seconds=10
measurements=()
while (($# > 0)); do
  case $1 in
    --keys | --expiring | --elements | --seconds)
      [[ ${2:-} =~ ^[1-9][0-9]{0,7}$ ]] || servers_fail "$1 needs a positive number" || exit 2
      printf -v "${1#--}" %s "$2"
      shift
      ;;
    memory | idle | expiry | large) measurements+=("$1") ;;
    -h | --help)
      usage
      exit 0
      ;;
    *)
      servers_fail "unknown argument $1" || usage >&2
      exit 2
      ;;
  esac
  shift
done
((${#measurements[@]} > 0)) || measurements=(memory idle expiry large)

SERVERS_DIR=$(mktemp -d -t millstream-keys.XXXXXX)
# shellcheck disable=SC2317,SC2329 # called by the trap
clean_up() {
  local status=$?
  trap - EXIT
  trap '' INT TERM
  servers_stop
  rm -rf "$SERVERS_DIR"
  exit "$status"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# The start functions set `port` to that of Redis or of the leader.

start_redis() {
  servers_start_redis redis --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0
  port=$SERVERS_PORT
}

start_nodes() {
  servers_start_nodes three 3
  for port in "${SERVERS_RESP_PORTS[@]}"; do
    [[ $(redis-cli -h "$SERVERS_HOST" -p "$port" info replication) != *millstream_role:leader* ]] || return 0
  done
  servers_fail "no node leads"
}

# By server: the numbers that keys.py has printed.
declare -A results

# Makes the measurement $1 with $2 keys on each kind of server.
measure() {
  local server
  for server in redis nodes; do
    servers_say "$1: $server"
    "start_$server"
    results[$server]=$(timeout $((600 + 2 * seconds)) python3 -B "$here/keys.py" "$1" "$SERVERS_HOST:$port" "$2" "$seconds" \
      "${SERVERS_PIDS[@]}")
    servers_stop
    rm -rf "${SERVERS_DIR:?}"/*
  done
}

rows=()

# Adds a row with the description $2 for number $1 of the last measurement.
add_row() {
  rows+=("| $2 | $(cut -d ' ' -f "$1" <<<"${results[redis]}") | $(cut -d ' ' -f "$1" <<<"${results[nodes]}") |")
}

servers_find_redis
servers_build
for measurement in "${measurements[@]}"; do
  case $measurement in
    memory)
      measure memory "$keys"
      add_row 1 "resident bytes for each of $keys keys, in one process"
      add_row 2 "the same for each key from $((2 * keys)) to $((4 * keys))"
      ;;
    idle)
      measure idle "$keys"
      add_row 1 "idle CPU time of all processes with $keys keys, ms/s"
      add_row 2 "the same if they have a TTL"
      ;;
    expiry)
      measure expiry "$expiring"
      add_row 1 "longest latency in $seconds s before keys expire, ms"
      add_row 2 "the same while $expiring keys expire together"
      ;;
    large)
      measure large "$elements"
      add_row 1 "LREM on $elements elements, ms"
      add_row 2 "DEL of that list"
      add_row 3 "SUNIONSTORE of two such collections"
      add_row 4 "ZUNIONSTORE of two"
      ;;
  esac
done
printf '\n| | Redis | 3 nodes |\n|---|--:|--:|\n'
printf '%s\n' "${rows[@]}"
