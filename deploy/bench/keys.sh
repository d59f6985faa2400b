#!/usr/bin/env bash
# Compares the memory and the expiry of many small keys in Millstream and Redis; see usage below.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/bench/keys.sh [--keys N] [--expiring N] [--elements N] [--seconds N] [memory | idle | expiry | large | stall | backlog]...

Measures string keys whose names and values have 16 bytes each, on Redis with `appendfsync always` and at the leader of
three nodes. Each measurement has new servers, with their data in TMPDIR. Prints the table of docs/performance.md.

  memory        the growth of the resident memory for each key; of three nodes, that of the one that has grown most
  idle          the CPU time of idle servers, with keys that do not expire, and with keys that expire in a day
  expiry        the longest latency of a client that writes and reads, before keys expire together and while they do
  large         the time of commands that examine or delete a whole collection
  stall         the longest latency of a client during RENAME of a list of 800 MiB, and during FLUSHALL ASYNC
  backlog       the CPU time of a script that adds one job and takes another, with 10,000 jobs waiting and with as many as keys

  --keys N      the number of keys for memory, idle, stall and backlog [1000000]
  --expiring N  the number of keys for expiry [100000]
  --elements N  the size of the collections for large [100000]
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
    memory | idle | expiry | large | stall | backlog) measurements+=("$1") ;;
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
((${#measurements[@]} > 0)) || measurements=(memory idle expiry large stall backlog)

create_servers_dir "${TMPDIR:-/tmp}"

# The start functions set `port` to that of Redis or of the leader.

start_redis() {
  servers_start_redis redis "${durable[@]}"
  port=$SERVERS_PORT
}

start_nodes() {
  local i
  servers_start_nodes three 3
  i=$(leader_index)
  port=${SERVERS_RESP_PORTS[i]}
}

# By server: the numbers that keys.py has printed.
declare -A results

# Makes the measurement $1 with $2 keys on each kind of server.
measure() {
  local server
  # A node writes checkpoints, and keeps freed memory for at least 10 s.
  local -A settle=([redis]=1 [nodes]=30)
  for server in redis nodes; do
    servers_say "$1: $server"
    "start_$server"
    results[$server]=$(timeout $((600 + 2 * seconds)) python3 -B "$here/keys.py" "$1" "$SERVERS_HOST:$port" "$2" "$seconds" \
      "${settle[$server]}" "${SERVERS_PIDS[@]}")
    servers_stop
    rm -rf "${SERVERS_DIR:?}"/*
  done
}

# Prints a row with the description $1. The other arguments select numbers of the last measurement.
print_row() {
  local server field cells
  printf '| %s |' "$1"
  for server in redis nodes; do
    cells=
    for field in "${@:2}"; do cells+=" / $(grouped "$(cut -d ' ' -f "$field" <<<"${results[$server]}")")"; done
    printf '%s |' "${cells# /}"
  done
  printf '\n'
}

servers_find_redis
servers_build
printf '| | Redis | 3 nodes |\n|---|--:|--:|\n'
for measurement in "${measurements[@]}"; do
  case $measurement in
    memory)
      measure memory "$keys"
      print_row "resident bytes per key in one process, first $(grouped "$keys") keys" 1
      print_row "the same from $(grouped $((2 * keys))) to $(grouped $((4 * keys))) keys" 2
      ;;
    idle)
      measure idle "$keys"
      print_row "idle CPU time with $(grouped "$keys") keys, without / with a TTL, ms/s" 1 2
      ;;
    expiry)
      measure expiry "$expiring"
      print_row "longest latency before / while $(grouped "$expiring") keys expire together, ms" 1 2
      ;;
    large)
      measure large "$elements"
      print_row "LREM / DEL on a list of $(grouped "$elements") elements, ms" 1 2
      print_row "SUNIONSTORE / ZUNIONSTORE of two such collections, ms" 3 4
      ;;
    stall)
      measure stall "$keys"
      print_row "longest latency during RENAME of 800 MiB / FLUSHALL ASYNC of $(grouped "$keys") keys, ms" 1 2
      ;;
    backlog)
      measure backlog "$keys"
      print_row "CPU time of a job with 10,000 / $(grouped "$keys") waiting, µs" 1 2
      ;;
  esac
done
