#!/usr/bin/env bash
# Measures a compacted stream, beside one that only has a key field, and beside NATS JetStream; see usage below.
set -euo pipefail
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/systems.sh
source "$here/systems.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/bench/compaction.sh [--keys N] [keyed] [compacted] [nats]

Measures the named systems, by default all, each as one server, and prints a table as Markdown. deploy/bench/README.md has the method.

  --keys N    the keys of the table [10000000]

Downloads Redis 8.8 for redis-cli, and builds Millstream unless MILLSTREAM_NO_BUILD=1. NATS is left out unless nats-server is in the
PATH. The data is in TMPDIR, by default /var/tmp. The default size needs 8 GB of memory and half an hour.
TEXT
}

keys=10000000 systems=()
while (($# > 0)); do
  case $1 in
    --keys)
      [[ ${2:-} =~ ^[1-9][0-9]{2,8}$ ]] || servers_fail "$1 needs a number of at least 100" || exit 2
      keys=$2
      shift
      ;;
    keyed | compacted | nats) systems+=("$1") ;;
    -h | --help) usage && exit ;;
    *)
      servers_fail "unknown argument $1" || usage >&2
      exit 2
      ;;
  esac
  shift
done
((${#systems[@]} > 0)) || systems=(keyed compacted nats)
rows=()

load() { timeout 3600 "$generator" "table-$1" "$leader" "$keys" "${@:2}" </dev/null; }
disk() { du --summarize --block-size=1 "$folder" 2>/dev/null | cut -f 1 || true; }
per_key() { grouped "($1) / $keys"; }

# Runs `load` with these arguments, of which the last one is the number of updates. Sets `micros` to the CPU time of each, `rate`,
# `longest_ms` to the longest wait of another client, and `disk_max` and `memory_max` to the peaks in bytes.
measure() {
  local before pid seconds now
  before=$(cpu_micros "$leader_pid") disk_max=0 memory_max=0
  load "$@" >"$SERVERS_DIR/result" &
  pid=$!
  while kill -0 "$pid" 2>/dev/null; do
    now=$(disk) && disk_max=$((now > disk_max ? now : disk_max))
    now=$(anonymous_memory "$leader_pid") && memory_max=$((now > memory_max ? now : memory_max))
    sleep 1
  done
  wait "$pid"
  read -r seconds longest_ms <"$SERVERS_DIR/result"
  await_idle
  micros=$(grouped "($(cpu_micros "$leader_pid") - $before) / ${*: -1}" 1) rate=$(grouped "${*: -1} / $seconds")
}

# Adds the row of the last measurement. $2 is the memory of the server without entries, $3 its disk with one entry for each key, and $4
# its memory at rest.
add_row() {
  local disks memories
  disks="$(per_key "$3") | $(grouped "$disk_max / $3" 2) | $(grouped "$(disk) / $3" 2)"
  memories="$(per_key "$4 - $2") | $(per_key "$memory_max - $2")"
  rows+=("$1 | $micros | $rate | $disks | $memories | $longest_ms")
  servers_say "${rows[-1]}"
}

start_millstream() {
  servers_start_nodes nodes 1
  leader_index >/dev/null
  leader=$SERVERS_HOST:${SERVERS_RESP_PORTS[0]} leader_pid=${SERVERS_NODE_PIDS[0]} folder=$SERVERS_DIR/nodes/1/state
  await_idle
}

# $1 names the row, $2 is the number of updates of each key, and $3 the load that creates the stream.
measure_millstream() {
  local empty live
  start_millstream
  empty=$(anonymous_memory "$leader_pid")
  load "$3" 0 0 >/dev/null
  load update 0 "$keys" >/dev/null
  await_idle
  live=$(disk)
  measure update "$keys" $(($2 * keys))
  # A restart empties the caches, whose size does not depend on the keys.
  servers_stop && start_millstream
  add_row "$1" "$empty" "$live" "$(anonymous_memory "$leader_pid")"
}

# With more updates, its stream would be much longer than the compacted one, and its appends would cost more.
measure_keyed() { measure_millstream "only a key field, one update" 1 create; }
measure_compacted() { measure_millstream "compacted, five updates" 5 create-compacted; }

measure_nats() {
  local empty live
  hash nats-server 2>/dev/null || { servers_say "NATS is left out, because nats-server is not in the PATH" && return; }
  servers_pick_port
  folder=$SERVERS_DIR/nats
  spawn nats nats-server --jetstream --store_dir "$folder" --addr "$SERVERS_HOST" --port "$SERVERS_PORT"
  leader=$SERVERS_HOST:$SERVERS_PORT leader_pid=${SERVERS_PIDS[0]}
  servers_await "$SERVERS_PORT" "$leader_pid" "$SERVERS_DIR/nats.log"
  empty=$(anonymous_memory "$leader_pid")
  load nats-create 0 0 >/dev/null
  load nats-update 0 "$keys" >/dev/null
  await_idle
  live=$(disk)
  measure nats-update "$keys" $((keys / 20))
  add_row "$(nats-server --version | sed 's/nats-server: v/NATS /'), an update of every 20th key" "$empty" "$live" "$(anonymous_memory "$leader_pid")"
}

create_servers_dir "${TMPDIR:-/var/tmp}"
servers_find_redis
build_with_load
generator=$(cluster_binary millstream-bench-load)
for system in "${systems[@]}"; do
  "measure_$system"
  remove_system
done
printf '%s keys. The disk is a multiple of that with one entry for each key, and the memory is in bytes per key.\n\n' "$(grouped "$keys")"
printf '| system | µs of CPU time | updates per second | first disk, bytes per key | disk at its peak | disk at the end | memory at rest | memory at its peak | longest wait, ms |\n'
printf '|---|--:|--:|--:|--:|--:|--:|--:|--:|\n'
printf '| %s |\n' "${rows[@]}"
