#!/usr/bin/env bash
# Measures a stream with a key field, beside a scan on Redis and a filter by subject on NATS JetStream; see usage below.
set -euo pipefail
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/systems.sh
source "$here/systems.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/bench/key-field.sh [--keys N] [--nodes N] [millstream] [redis] [nats]

Measures the named systems, by default all, and prints a table as Markdown. deploy/bench/README.md has the method.

  --keys N    the keys of the large stream, each with ten entries; at least 10000 [2000000]
  --nodes N   the nodes of Millstream. Redis and NATS have one server [1]

Downloads Redis 8.8, and builds Millstream unless MILLSTREAM_NO_BUILD=1. NATS is left out unless nats-server 2.11 or later is in the
PATH. The data is in TMPDIR, by default /var/tmp. The default size needs 8 GB of memory and a quarter of an hour.
TEXT
}

keys=2000000 nodes=1 systems=()
while (($# > 0)); do
  case $1 in
    --keys | --nodes)
      [[ ${2:-} =~ ^[1-9][0-9]{0,8}$ ]] || servers_fail "$1 needs a positive number" || exit 2
      printf -v "${1#--}" %s "$2"
      shift
      ;;
    millstream | redis | nats) systems+=("$1") ;;
    -h | --help) usage && exit ;;
    *)
      servers_fail "unknown argument $1" || usage >&2
      exit 2
      ;;
  esac
  shift
done
small_keys=10000 rounds=3
((small_keys <= keys)) || servers_fail "--keys must be at least $small_keys" || exit 2
((${#systems[@]} > 0)) || systems=(millstream redis nats)

# By measurement: the µs of CPU time per operation in each round, the longest wait in ms, and the seconds of the last round.
declare -A cpu waits seconds
rows=()

load() { timeout 3600 "$generator" "keys-$1" "$leader" "${@:2}" </dev/null; }

# Adds a round to the measurement $1. The other arguments are LOAD STREAM KEYS FIRST COUNT.
measure() {
  local before line
  before=$(cpu_micros "${SERVERS_PIDS[@]}")
  line=$(load "${@:2}")
  await_idle
  cpu[$1]+=" $(awk "BEGIN { print ($(cpu_micros "${SERVERS_PIDS[@]}") - $before) / $6 }")"
  seconds[$1]=${line% *} waits[$1]+=" ${line#* }"
  servers_say "$1: µs of CPU time${cpu[$1]}; longest wait in ms${waits[$1]}"
}

micros() { grouped "$(median "${cpu[$1]}")" "${2:-0}"; }
ratio() { grouped "$(median "${cpu[$1]}") / $(median "${cpu[$2]}")" 2; }
longest() { for name; do xargs -n 1 <<<"${waits[$name]}"; done | sort -n | tail -n 1; }
memory() { anonymous_memory "$leader_pid"; }

start_millstream() {
  local index
  servers_start_nodes nodes "$nodes"
  index=$(leader_index)
  leader=$SERVERS_HOST:${SERVERS_RESP_PORTS[index]} leader_pid=${SERVERS_NODE_PIDS[index]}
  await_idle
}

measure_millstream() {
  local round kind first=0 count memory_before index_bytes
  start_millstream
  load fill small "$small_keys" 0 0 >/dev/null
  load index small 0 0 0 >/dev/null
  load fill large "$keys" 0 0 >/dev/null
  # A restart empties the caches, which would hide the memory of the index.
  servers_stop && start_millstream
  memory_before=$(memory)
  measure index index large "$keys" 0 $((keys * 10))
  index_bytes=$(redis-cli -h "$SERVERS_HOST" -p "${leader##*:}" xinfo keyfield large | sed -n '/^index-bytes$/{n;p}')
  servers_stop && start_millstream
  rows+=("memory of the index, bytes per entry|$(grouped "($(memory) - $memory_before) / $keys / 10" 1)")
  rows+=("size of the index, bytes per entry|$(grouped "$index_bytes / $keys / 10" 1)")
  rows+=("indexing: seconds, and µs per entry|$(grouped "${seconds[index]}"), $(micros index 1)")
  for ((round = 0; round < rounds; round++)); do
    measure small history small "$small_keys" $((round * 30000)) 30000
    measure large history large "$keys" $((round * 30000)) 10000
  done
  rows+=(
    "history in the small stream, µs|$(micros small)"
    "history in the large stream, µs (ratio)|$(micros large) ($(ratio large small))"
  )
  for kind in '' -pipelines; do
    count=$((keys / rounds / 4))
    [[ -z $kind ]] || count=$((3 * count))
    for ((round = 0; round < rounds; round++)); do
      measure "plain$kind" "append$kind" plain "$keys" "$first" "$count"
      measure "conditional$kind" "conditional$kind" large "$keys" "$first" "$count"
      measure "keyed$kind" "append$kind" large "$keys" "$first" "$count"
      first=$((first + count))
    done
    rows+=(
      "append${kind/-/ in } without a key field, µs|$(micros "plain$kind" 1)"
      "the same with a key field, µs (ratio)|$(micros "keyed$kind" 1) ($(ratio "keyed$kind" "plain$kind"))"
      "the same with a condition, µs (ratio)|$(micros "conditional$kind" 1) ($(ratio "conditional$kind" "plain$kind"))"
    )
  done
  rows+=(
    "longest wait of another client during indexing, ms|$(longest index)"
    "the same during histories and appends with a key field|$(longest large {keyed,conditional}{,-pipelines})"
    "the same during appends without one|$(longest plain{,-pipelines})"
  )
}

measure_redis() {
  servers_start_redis redis --appendonly no
  leader=$SERVERS_HOST:$SERVERS_PORT leader_pid=$SERVERS_PID
  load fill large "$keys" 0 0 >/dev/null
  measure scan scan large "$keys" 0 1
  rows+=("Redis: history by a scan, µs|$(micros scan)" "Redis: memory, bytes per entry|$(grouped "$(memory) / $keys / 10")")
}

measure_nats() {
  hash nats-server 2>/dev/null || { servers_say "NATS is left out, because nats-server is not in the PATH" && return; }
  servers_pick_port
  spawn nats nats-server --jetstream --store_dir "$SERVERS_DIR/nats" --addr "$SERVERS_HOST" --port "$SERVERS_PORT"
  leader=$SERVERS_HOST:$SERVERS_PORT leader_pid=${SERVERS_PIDS[0]}
  servers_await "$SERVERS_PORT" "$leader_pid" "$SERVERS_DIR/nats.log"
  load nats-fill small "$small_keys" 0 0 >/dev/null
  load nats-fill large "$keys" 0 0 >/dev/null
  await_idle
  measure nats-small nats-history small "$small_keys" 0 2000
  measure nats-large nats-history large "$keys" 0 500
  rows+=(
    "$(nats-server --version | sed 's/nats-server: v/NATS /'): history in the small stream, µs|$(micros nats-small)"
    "NATS: history in the large stream, µs (ratio)|$(micros nats-large) ($(ratio nats-large nats-small))"
    "NATS: memory after those reads, bytes per entry|$(grouped "$(memory) / $keys / 10")"
  )
}

create_servers_dir "${TMPDIR:-/var/tmp}"
servers_find_redis
build_with_load
generator=$(cluster_binary millstream-bench-load)
for system in "${systems[@]}"; do
  "measure_$system"
  remove_system
done
printf '%s entries, %s keys, %d node(s). Times in µs are the CPU time of all servers.\n\n' "$(grouped $((keys * 10)))" "$(grouped "$keys")" "$nodes"
printf '| measurement | result |\n|---|--:|\n'
printf '| %s |\n' "${rows[@]/|/ | }"
