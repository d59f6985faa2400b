#!/usr/bin/env bash
# Compares Millstream with Redis, NATS JetStream and etcd; see usage below.
set -euo pipefail
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/values.sh
source "$here/values.sh"
# shellcheck source=SCRIPTDIR/systems.sh
source "$here/systems.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/bench/compare.sh [--seconds N] [--rounds N] [--other-node PROGRAM] [appends] [failover] [loads] [slow-disk]

Measures the named sections, by default all, and prints their tables as Markdown. deploy/bench/README.md has the method.

  appends    entries of 100 bytes from 1, 16 and 256 clients: Millstream, Redis with WAITAOF, NATS JetStream, etcd, and one Redis
  failover   the pause of writes after the leader of each replicated system was killed or stopped
  loads      pipelines, many streams, large entries, GET, a script, BullMQ, 100 groups and a replay: Millstream and one Redis
  slow-disk  appends of nine clients if each sync takes 2 or 20 ms: Millstream and one Redis. It needs cc

  --seconds N            the shortest duration of a round [5]
  --rounds N             how often each measurement is made [3]
  --other-node PROGRAM   also measures all but the failover with this build of millstream-node

Downloads Redis 8.8 with micromamba, and BullMQ with npm. Builds Millstream, unless MILLSTREAM_NO_BUILD=1. NATS is left out unless
nats-server is in the PATH, and etcd unless etcd and etcdctl are. The data is in TMPDIR, by default /var/tmp, which should be on a disk.
The nodes inherit the environment, such as MILLSTREAM_ENGINE.
TEXT
}

seconds=5 rounds=3 other_node='' sections=()
while (($# > 0)); do
  case $1 in
    --seconds | --rounds)
      [[ ${2:-} =~ ^[1-9][0-9]{0,4}$ ]] || servers_fail "$1 needs a positive number" || exit 2
      printf -v "${1#--}" %s "$2"
      shift
      ;;
    --other-node)
      [[ -f ${2:-} && -x $2 ]] || servers_fail "--other-node needs a program" || exit 2
      other_node=$(realpath "$2")
      shift
      ;;
    appends | failover | loads | slow-disk) sections+=("$1") ;;
    -h | --help) usage && exit ;;
    *)
      servers_fail "unknown argument $1" || usage >&2
      exit 2
      ;;
  esac
  shift
done
((${#sections[@]} > 0)) || sections=(appends failover loads slow-disk)

declare -A names=(
  [nodes]=Millstream [other]='Millstream, other build' [redis]='one Redis' [waitaof]='Redis with WAITAOF'
  [sentinel]='Redis with WAITAOF and Sentinel' [nats]='NATS JetStream' [etcd]=etcd
)
builds=(nodes ${other_node:+other})
counts=(1 16 256)
# Each has the name of the load, the number of clients, and a description.
loads=(
  'pipeline:16:pipelines of 16 XADD, 16 clients'
  'streams-pipeline:16:the same over 100,000 streams'
  'large:64:XADD of 8,192 bytes, 64 clients'
  'values-get:1:GET, pipelines of 100, 1 client'
  'values-writing:64:a script with four writes, 64 clients'
  'values-bullmq:50:BullMQ jobs, added and processed, 50 concurrent'
  'groups:1:deliveries to 100 waiting groups, with XACK'
  'replay:1:MB of a replay of 500 MB, after a restart'
)
# By measurement: a list with the result of each round. Pauses are in ms, and the other times in µs.
declare -A rate p50 p99 cpu leader_cpu pauses
declare -A address

# ---- measurements

# redis-benchmark has no limit of time, so this repeats short runs of load $1 with $2 clients until the round is long enough.
repeat_value_load() {
  local line per_second commands total=0 micros=0
  while ((micros < seconds * 1000000)); do
    line=$(seconds=1 run_value_load leader "$@") || return
    read -r per_second _ commands <<<"$line"
    total=$((total + commands)) micros=$((micros + commands * 1000000 / per_second))
  done
  echo "$((total * 1000000 / micros)) 0 $total"
}

# Runs load $1 with $2 clients. Prints the rate, the median latency and the number of operations; the generator adds the p99.
run_load() {
  case $1 in
    values-bullmq) run_value_load leader "$@" ;;
    values-*) repeat_value_load "$@" ;;
    *) timeout --kill-after=5 $((seconds + 60)) "$generator" "$1" "$leader" "$2" "$seconds" ;;
  esac
}

# Adds a round of load $2 with $3 clients to the measurement $1.
measure() {
  local before after leader_before leader_after line per_second middle operations high
  address[leader]=$leader
  [[ $2 != values-get ]] || fill_values leader
  before=$(cpu_micros "${SERVERS_PIDS[@]}")
  leader_before=$(cpu_micros "$leader_pid")
  line=$(run_load "$2" "$3" </dev/null) || servers_fail "the load $1 has failed with status $? (124 is a timeout)"
  after=$(cpu_micros "${SERVERS_PIDS[@]}")
  leader_after=$(cpu_micros "$leader_pid")
  read -r per_second middle operations high <<<"$line"
  rate[$1]+=" $per_second" p50[$1]+=" $middle" p99[$1]+=" $high"
  cpu[$1]+=" $(awk "BEGIN { print ($after - $before) / $operations }")"
  leader_cpu[$1]+=" $(awk "BEGIN { print ($leader_after - $leader_before) / $operations }")"
  servers_say "$1: $per_second per second"
}

is_loaded() { [[ $(redis-cli -h "$SERVERS_HOST" -p "${leader##*:}" ping) == PONG ]]; }

# Writes the stream of the replay, and restarts the system $1, so that a node has no entries in its own cache.
prepare_replay() {
  timeout 300 "$generator" replay-fill "$leader" >/dev/null
  servers_stop
  "start_$1"
  await "the server has not loaded its data" is_loaded
}

# ---- tables

# Prints the number $1, with one decimal if it is below 10.
rounded() { grouped "$1" "$(awk "BEGIN { print ($1 < 9.95) }")"; }

rate_cell() { grouped "$(median "${rate[$1]}")"; }
latency_cell() { echo "$(rounded "$(median "${p50[$1]}") / 1000") ($(rounded "$(median "${p99[$1]}") / 1000"))"; }
pause_cell() { echo "$(grouped "$(median "${pauses[$1]}")") ($(grouped "$(xargs -n 1 <<<"${pauses[$1]}" | sort -n | tail -n 1)"))"; }

cpu_cell() {
  rounded "$(median "${leader_cpu[$1]}")"
  [[ $1 == redis,* ]] || echo " ($(rounded "$(median "${cpu[$1]}")"))"
}

ratio_cell() {
  rate_cell "$1"
  [[ $1 == redis,* ]] || echo " ($(grouped "$(median "${rate[$1]}") / $(median "${rate[redis,${1#*,}]}")" 2))"
}

# Prints the caption $1, and the head of a table whose columns are the other arguments.
print_head() {
  printf '\n%s:\n\n|' "$1"
  printf ' %s |' "${@:2}"
  printf '\n|---|%s\n' "$(printf -- '--:|%.0s' "${@:3}")"
}

# Prints the row with the name $1. The function $2 prints a cell for each measurement in the other arguments.
print_row() {
  local key
  printf '| %s |' "$1"
  for key in "${@:3}"; do printf ' %s |' "$("$2" "$key")"; done
  printf '\n'
}

# ---- sections. The systems take turns in each round, because the speed of a machine varies.

compare_appends() {
  local systems=("${builds[@]}" waitaof "${installed[@]}" redis) round system count table
  for ((round = 0; round < rounds; round++)); do
    for system in "${systems[@]}"; do
      "start_$system"
      for count in "${counts[@]}"; do measure "$system,$count" "$append" "$count"; done
      remove_system
    done
  done
  for table in 'rate:Appends per second' 'latency:Latency in ms, median (p99)' 'cpu:CPU time per append in µs, leader (all servers)'; do
    print_head "${table#*:}" system '1 client' '16 clients' '256 clients'
    for system in "${systems[@]}"; do print_row "${names[$system]}" "${table%%:*}_cell" "${counts[@]/#/$system,}"; done
  done
}

compare_failover() {
  local systems=(nodes sentinel "${installed[@]}") round system signal pause
  for ((round = 0; round < rounds; round++)); do
    for system in "${systems[@]}"; do
      for signal in SIGKILL SIGSTOP; do
        "start_$system"
        # Otherwise the shell reports the killed job.
        disown "$leader_pid"
        pause=$(python3 -B "$here/failover.py" "$system" "$survivor" "$signal" "$leader_pid")
        remove_system
        pauses[$system,$signal]+=" $pause"
        servers_say "$system,$signal: $pause ms"
      done
    done
  done
  print_head 'Pause of writes in ms, median (longest)' system 'leader killed' 'leader stopped with SIGSTOP'
  for system in "${systems[@]}"; do print_row "${names[$system]}" pause_cell "$system",{SIGKILL,SIGSTOP}; done
}

compare_loads() {
  local systems=(redis "${builds[@]}") load name count round system table
  for load in "${loads[@]}"; do
    IFS=: read -r name count _ <<<"$load"
    for ((round = 0; round < rounds; round++)); do
      for system in "${systems[@]}"; do
        "start_$system"
        [[ $name != replay ]] || prepare_replay "$system"
        measure "$system,$name" "$name" "$count"
        remove_system
      done
    done
  done
  for table in 'ratio:Operations per second (ratio to Redis)' 'cpu:CPU time per operation in µs, leader (all servers)'; do
    print_head "${table#*:}" load "${names[redis]}" "${names[nodes]}" ${other_node:+"${names[other]}"}
    for load in "${loads[@]}"; do print_row "${load##*:}" "${table%%:*}_cell" "${systems[@]/%/,${load%%:*}}"; done
  done
}

# The median latency as a number of syncs.
syncs_cell() { grouped "$(median "${p50[$1]}") / ${1#*,}" 2; }

compare_slow_disk() {
  local systems=(redis "${builds[@]}") round system test micros load
  build_slow_disk
  for ((round = 0; round < rounds; round++)); do
    for system in "${systems[@]}"; do
      for test in 2000:xadd 20000:xadd-pauses; do
        IFS=: read -r micros load <<<"$test"
        LD_PRELOAD=$slow_disk SYNC_MICROS=$micros "start_$system"
        measure "$system,$micros" "$load" 9
        remove_system
      done
    done
  done
  print_head 'Nine clients and a slow disk' measurement "${names[redis]}" "${names[nodes]}" ${other_node:+"${names[other]}"}
  print_row 'syncs of 2 ms: appends per second (ratio to Redis)' ratio_cell "${systems[@]/%/,2000}"
  print_row 'syncs of 20 ms, clients with pauses: latency in syncs' syncs_cell "${systems[@]/%/,20000}"
}

create_servers_dir "${TMPDIR:-/var/tmp}"
servers_find_redis
[[ ${sections[*]} != *loads* ]] || install_bullmq
build_with_load
generator=$(cluster_binary millstream-bench-load)

installed=()
versions="$("$SERVERS_NODE" --version), $("$SERVERS_REDIS" --version | sed -E 's/.* v=([0-9.]+).*/Redis \1/')"
if hash nats-server 2>/dev/null; then
  installed+=(nats) versions+=", $(nats-server --version | sed 's/nats-server: v/NATS /')"
else
  servers_say "NATS is left out, because nats-server is not in the PATH"
fi
if hash etcd etcdctl 2>/dev/null; then
  installed+=(etcd) versions+=", $(etcd --version | sed -n 's/etcd Version:/etcd/p')"
else
  servers_say "etcd is left out, because etcd or etcdctl is not in the PATH"
fi

for section in "${sections[@]}"; do "compare_${section/-/_}"; done
printf '\n%d round(s) of %d s, %d cores for all processes, load %s; %s.\n' "$rounds" "$seconds" "$(nproc)" \
  "$(cut -d ' ' -f 2 /proc/loadavg)" "$versions"
