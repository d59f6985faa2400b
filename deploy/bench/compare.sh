#!/usr/bin/env bash
# Compares Millstream with Redis under the same load; see usage below.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/values.sh
source "$here/values.sh"
# shellcheck source=SCRIPTDIR/failover.sh
source "$here/failover.sh"
# shellcheck source=SCRIPTDIR/versions.sh
source "$here/versions.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/bench/compare.sh [--seconds N] [--rounds N] [--limit SECONDS] [--dir DIR]
                               [--only-appends | --only-mixed | --only-values | --only-storage | --only-failover |
                                --versions PROGRAM]

Measures appends of 100 bytes with 1, 16 and 256 clients, all on this machine: Redis with `appendfsync always`,
alone and with two replicas, and Millstream with one and three nodes. Each client has one connection and waits for
each answer. The servers take turns, because the speed of a machine varies.
Then measures reads and mixed pipelines on Redis, alone and with two replicas, and at the leader and a follower of three
nodes, and likewise the loads on values: SET, ZADD, GET, scripts and BullMQ. The storage loads follow, on new servers:
appends to 100,000 streams, and appends of 8,192 bytes. Last comes the pause of writes after each kind of leader was killed
or stopped; a leader of Millstream is killed ten times in each round. Prints the medians as the tables of docs/performance.md.

Downloads Redis 8.8 with micromamba, unless SERVERS_REDIS names a redis-server.
Builds Millstream first, unless MILLSTREAM_NO_BUILD=1.
The loads on values use redis-benchmark, which comes with that Redis, and install BullMQ into the user's cache folder.
The nodes inherit the environment, so MILLSTREAM_ENGINE selects their storage engine, and MILLSTREAM_THREADS their threads.

  --seconds N       duration of each measurement; the storage loads take three times as long. SET, ZADD and GET
                    send a number of commands that is proportional to it [2]
  --rounds N        how often each one is made [5]
  --limit SECONDS   time limit of all measurements together, without installation and build [1800]
  --dir DIR         where the servers keep their data, in a new directory that is removed at the end [TMPDIR or /tmp].
                    It should be on a disk, since the time to sync matters
  --only-appends    measures only the appends
  --only-mixed      measures only the reads and mixed pipelines
  --only-values     measures only the loads on values
  --only-storage    measures only the storage loads
  --only-failover   measures only the pauses after a failure
  --versions PROGRAM
                    instead compares this version with the packaged millstream-node of another one; can be repeated
TEXT
}

seconds=2
rounds=5
limit=1800
# The sections that are measured.
appends=true mixed=true values=true storage=true failover=true
other_nodes=()
parent=${TMPDIR:-/tmp}
while (($# > 0)); do
  case $1 in
    --seconds | --rounds | --limit)
      [[ ${2:-} =~ ^[1-9][0-9]{0,4}$ ]] || servers_fail "$1 needs a positive number" || exit 2
      printf -v "${1#--}" %s "$2"
      shift
      ;;
    --dir)
      [[ -d ${2:-} ]] || servers_fail "--dir needs a directory" || exit 2
      parent=$2
      shift
      ;;
    --only-appends) mixed=false values=false storage=false failover=false ;;
    --only-mixed) appends=false values=false storage=false failover=false ;;
    --only-values) appends=false mixed=false storage=false failover=false ;;
    --only-storage) appends=false mixed=false values=false failover=false ;;
    --only-failover) appends=false mixed=false values=false storage=false ;;
    --versions)
      [[ -f ${2:-} && -x $2 ]] || servers_fail "--versions needs a program" || exit 2
      other_nodes+=("$(realpath "$2")")
      appends=false mixed=false values=false storage=false failover=false
      shift
      ;;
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
$appends || $mixed || $values || $storage || $failover || [[ -n ${other_nodes[*]} ]] ||
  servers_fail "the --only options exclude each other" || exit 2

create_servers_dir "$parent"

counts=(1 16 256)
# By server: its processes, the address of its leader, and the protocol of its appends.
declare -A pids address protocol
# For three nodes: the process of the leader.
declare -A leader_pids
servers=()
# By server, workload and number of clients: the result of each round, and at the end their median.
declare -A rate p50 cpu leader_cpu
# With the same keys, over all rounds: the number of commands, the longest wait of another client in µs, and the bytes
# that the server's processes wrote to the disk.
declare -A total longest written

# ---- measurement

# The CPU time of the processes in the list $1 in clock ticks.
cpu_ticks() {
  local pid stat fields ticks=0
  for pid in $1; do
    stat=$(<"/proc/$pid/stat")
    read -ra fields <<<"${stat##*) }"
    ticks=$((ticks + fields[11] + fields[12]))
  done
  printf '%d' "$ticks"
}

# Prints the rate and the median latency in µs of server $1 under workload $2 with $3 clients. All loads but those of gRPC
# add the number of commands, and those with many streams the longest wait of another client in µs.
run_load() {
  local limited=(timeout --kill-after=5 $((seconds + 60))) output
  case $2 in
    append) "${limited[@]}" "$load" "${protocol[$1]}" "${address[$1]}" "$3" "$seconds" ;;
    values-*) run_value_load "$@" ;;
    grpc-*)
      local verb=("${2#grpc-}")
      [[ $2 != grpc-keys ]] || verb=(append --request-keys)
      output=$("${limited[@]}" "$millstream" --output json --endpoints "$endpoints" bench "${verb[@]}" --clients "$3" \
        --seconds "$seconds") || return
      [[ $output =~ \"(appends|entries)_per_second\":([0-9]+) ]] || servers_fail "no rate in: $output" || return
      printf '%d 0' "${BASH_REMATCH[2]}"
      ;;
    *) "${limited[@]}" "$load" "$2" "${address[$1]}" "$3" "$seconds" ;;
  esac
}

# Adds a result of server $1 under workload $2 with $3 clients.
measure() {
  local key=$1,$2,$3 before after leader_before leader_after line per_second latency commands waited
  ((SECONDS < limit)) || servers_fail "the time limit of $limit s has passed"
  before=$(cpu_ticks "${pids[$1]}") leader_before=$(cpu_ticks "${leader_pids[$1]:-}")
  line=$(run_load "$@" </dev/null)
  [[ $1 != replicas && $1 != wait ]] || await_replicas
  after=$(cpu_ticks "${pids[$1]}") leader_after=$(cpu_ticks "${leader_pids[$1]:-}")
  read -r per_second latency commands waited <<<"$line"
  commands=${commands:-$((per_second * seconds))}
  rate[$key]+=" $per_second" p50[$key]+=" $latency"
  total[$key]=$((${total[$key]:-0} + commands))
  ((${waited:-0} <= ${longest[$key]:-0})) || longest[$key]=$waited
  cpu[$key]+=" $(awk "BEGIN { print ($after - $before) * 1e6 / $(getconf CLK_TCK) / $commands }")"
  [[ -z ${leader_pids[$1]:-} ]] ||
    leader_cpu[$key]+=" $(awk "BEGIN { print ($leader_after - $leader_before) * 1e6 / $(getconf CLK_TCK) / $commands }")"
  servers_say "$1, $2 ($3): $per_second/s${waited:+, longest wait $((waited / 1000)) ms}"
}

# Measures with $1 clients, round by round, each of the other arguments: SERVER:WORKLOAD.
take_turns() {
  local round turn
  for ((round = 0; round < rounds; round++)); do
    for turn in "${@:2}"; do measure "${turn%:*}" "${turn#*:}" "$1"; done
  done
}

# Replaces each list in the array named $1 by its median.
keep_medians() {
  local -n results=$1
  local key
  for key in "${!results[@]}"; do
    results["$key"]=$(xargs -n 1 <<<"${results[$key]}" | sort -g | sed -n "$(((rounds + 1) / 2))p")
  done
}

# ---- servers

# Adds the last $2 processes as server $1, with protocol $3 at address $4.
add_server() {
  servers+=("$1")
  pids[$1]=${SERVERS_PIDS[*]: -$2} protocol[$1]=$3 address[$1]=$4
}

start_redis() {
  servers_start_redis redis "${durable[@]}"
  add_server redis 1 xadd "$SERVERS_HOST:$SERVERS_PORT"
}

start_redis_replicas() {
  start_replicated_redis
  add_server replicas 3 xadd "$SERVERS_HOST:${replicated_ports[0]}"
  add_server wait 3 xadd-wait "$SERVERS_HOST:${replicated_ports[0]}"
}

start_one_node() {
  servers_start_nodes one 1
  add_server one 1 xadd "$SERVERS_HOST:${SERVERS_RESP_PORTS[0]}"
}

# Sets `leader` to the RESP address of the leader of server $1, by default `three`.
find_leader() {
  local i
  i=$(leader_index) || return
  leader=$SERVERS_HOST:${SERVERS_RESP_PORTS[i]}
  leader_pids[${1:-three}]=${SERVERS_NODE_PIDS[i]}
}

start_three_nodes() {
  local port
  servers_start_nodes three 3
  endpoints=$(printf ",$SERVERS_HOST:%d" "${SERVERS_CLIENT_PORTS[@]}")
  endpoints=${endpoints#,}
  find_leader
  add_server three 3 xadd "$leader"
  note_leader "$leader" "${SERVERS_RESP_PORTS[@]/#/$SERVERS_HOST:}"
  # The same nodes, called at a follower. Not in `servers`, which all get the appends.
  for port in "${SERVERS_RESP_PORTS[@]}"; do
    [[ $SERVERS_HOST:$port == "$leader" ]] || address[follower]=$SERVERS_HOST:$port
  done
  pids[follower]=${pids[three]} protocol[follower]=xadd leader_pids[follower]=${leader_pids[three]}
}

# ---- tables

# Prints $1 / $2 with two digits, or a dash if one is missing.
ratio() {
  if [[ -n ${1:-} && -n ${2:-} ]]; then awk "BEGIN { printf \"%.2f\", $1 / $2 }"; else printf '–'; fi
}

print_rates() {
  local server name count key
  printf '| server | 1 client | ms | 16 clients | ms | 256 clients | ms |\n|---|--:|--:|--:|--:|--:|--:|\n'
  while IFS=: read -r server name; do
    [[ -n ${rate[$server,append,1]:-} ]] || continue
    printf '| %s |' "$name"
    for count in "${counts[@]}"; do
      key=$server,append,$count
      printf ' %s | %s |' "$(cell "${rate[$key]}" "$(cpu_time "$key")")" "$(grouped "${p50[$key]} / 1000" 2)"
    done
    printf '\n'
  done <<'TEXT'
redis:Redis, `appendfsync always`
replicas:the same with 2 asynchronous replicas
wait:the same with `WAIT 1` after each XADD
one:Millstream, 1 node
three:Millstream, 3 nodes
TEXT
}

# Prints the cells of workload $1 with $2 clients: the rate of Redis, and the ratio to it for each of the other arguments,
# SERVER or SERVER:WORKLOAD.
cells() {
  local redis=redis,$1,$2 turn key
  printf ' %s |' "$(cell "${rate[$redis]}" "$(cpu_time "$redis")")"
  for turn in "${@:3}"; do
    [[ $turn == *:* ]] || turn+=:$1
    key=${turn/:/,},$2
    printf ' %s |' "$(cell "${rate[$key]}" "$(cpu_time "$key")" "${rate[$redis]}")"
  done
}

print_ratios() {
  cat <<TEXT
| load | Redis | 2 replicas | 3 nodes |
|---|--:|--:|--:|
| XADD, 1 client |$(cells append 1 replicas three)
| XADD, 16 clients |$(cells append 16 replicas three)
| XADD, 256 clients |$(cells append 256 replicas three)
| the same, with one gRPC connection to Millstream |$(cells append 256 replicas three:grpc-append)
| the same, with request keys instead of a session |$(cells append 256 replicas three:grpc-keys)
| pipelines of 16 XADD, 16 clients |$(cells pipeline 16 replicas three)
| pipelines of 100, as gRPC batches for Millstream |$(cells batch 16 replicas three:grpc-batch)
TEXT
}

# The reads and mixed pipelines: workload, clients, description.
mixed_loads() {
  cat <<'TEXT'
xlen-100:1:XLEN, pipeline of 100
xadd-xack:1:1,000 pairs of XADD and XACK in a pipeline
del:1:30,000 DEL in a pipeline
del-missing:1:the same for keys that do not exist
xadd-xlen:1:1,000 pairs of XADD and XLEN
xadd-xtrim:1:1,000 pairs of XADD and XTRIM
multi:1:1,000 MULTI blocks of XADD and XACK
claim:1:1,000 pairs of XREADGROUP and XCLAIM
xlen:1:XLEN, no pipeline
xrange:16:XRANGE of 100 entries, 16 clients
xadd:256:XADD, 256 clients
TEXT
}

measure_mixed() {
  local workload clients
  while IFS=: read -r workload clients _; do
    take_turns "$clients" {redis,replicas,three,follower}":$workload"
  done < <(mixed_loads)
}

# Prints the CPU time of measurement $1. `del` has none: it would include the creation of its streams, which its rate leaves out.
cpu_time() {
  [[ $1 == *,del,* ]] || printf '%s' "${cpu[$1]}${leader_cpu[$1]:+ ${leader_cpu[$1]}}"
}

print_mixed() {
  printf '\nReads and mixed pipelines: commands/s of Redis, ratios to that, and (µs of CPU time per command):\n\n'
  print_against_redis mixed_loads
}

# Prints the table of the loads that the function $1 lists.
print_against_redis() {
  local workload clients name
  printf '| load | Redis | 2 replicas | at the leader | at a follower |\n|---|--:|--:|--:|--:|\n'
  while IFS=: read -r workload clients name; do
    printf '| %s |%s\n' "$name" "$(cells "$workload" "$clients" replicas three follower)"
  done < <("$1")
}

# The storage loads: workload, clients, description.
storage_loads() {
  cat <<'TEXT'
streams-pipeline:16:100 bytes to 100,000 streams, 16 clients with pipelines of 16
streams:256:100 bytes to 100,000 streams, 256 clients
large:64:8,192 bytes to one stream, 64 clients
TEXT
}

# Prints the bytes written to the device that has the data, by all programs; 0 if there is no such device. The counter of a
# process is no substitute: it counts a whole folio of the page cache, up to 2 MiB, for each small write.
disk_bytes() {
  local counters fields=()
  counters=/sys/dev/block/$(stat -c '%Hd:%Ld' "$SERVERS_DIR")/stat
  [[ ! -r $counters ]] || read -ra fields <"$counters"
  printf '%d' $((${fields[6]:-0} * 512))
}

# Waits until the disk gets less than 1 MiB in a second, for at most a minute.
await_idle_disk() {
  local waited before
  for ((waited = 0; waited < 60; waited++)); do
    before=$(disk_bytes)
    sleep 1
    (($(disk_bytes) - before >= 1 << 20)) || return 0
  done
  servers_say "the disk is still busy a minute after the load"
}

# Replaces all servers by empty ones: Redis alone and with replicas, and three nodes.
replace_servers() {
  servers_stop
  rm -rf "${SERVERS_DIR:?}"/*
  start_redis
  start_redis_replicas
  start_three_nodes
}

# Frees the memory and the append-only files of the Redis servers at these ports, of which the first is the primary. With large
# entries, both grow by gigabytes in each round.
empty_redis() {
  local port
  redis-cli -e -h "$SERVERS_HOST" -p "$1" flushall sync >/dev/null
  (($# == 1)) || await_replicas
  for port; do redis-cli -e -h "$SERVERS_HOST" -p "$port" bgrewriteaof >/dev/null; done
  await_idle_disk
}

# Measures storage workload $1 with $2 clients. A round is long enough for several checkpoints.
measure_storage_load() {
  local seconds=$((3 * seconds)) round before bytes=0
  replace_servers
  for ((round = 0; round < rounds; round++)); do
    measure redis "$1" "$2"
    [[ $1 != large ]] || empty_redis "${address[redis]##*:}"
    measure replicas "$1" "$2"
    [[ $1 != large ]] || empty_redis "${replicated_ports[@]}"
    find_leader
    address[three]=$leader
    before=$(disk_bytes)
    measure three "$1" "$2"
    # Checkpoints that lag behind count as written bytes, and must not slow down the next round of Redis.
    await_idle_disk
    bytes=$((bytes + $(disk_bytes) - before))
  done
  written[three,$1,$2]=$bytes
}

measure_storage() {
  local loads load_line workload clients
  mapfile -t loads < <(storage_loads)
  for load_line in "${loads[@]}"; do
    IFS=: read -r workload clients _ <<<"$load_line"
    measure_storage_load "$workload" "$clients"
  done
}

# Prints the longest wait of measurement $1 in ms, or a dash if it has none.
longest_wait() {
  if [[ -n ${longest[$1]:-} ]]; then grouped "${longest[$1]} / 1000"; else printf '–'; fi
}

print_storage() {
  local workload clients name three bytes
  printf '\nStorage loads, in rounds of %d s: appends/s of Redis, ratios to that, and (µs of CPU time per append). For the\n' $((3 * seconds))
  printf 'nodes, over all rounds: the longest wait of another client, and the bytes written per node and byte of payload:\n\n'
  printf '| load | Redis | 2 replicas | 3 nodes | wait, ms | bytes written |\n|---|--:|--:|--:|--:|--:|\n'
  while IFS=: read -r workload clients name; do
    three=three,$workload,$clients bytes=100
    [[ $workload != large ]] || bytes=8192
    printf '| %s |%s %s |' "$name" "$(cells "$workload" "$clients" replicas three)" "$(longest_wait "$three")"
    # A file system in memory counts no written bytes.
    printf ' %s |\n' "$(ratio "${written[$three]#0}" $((3 * bytes * ${total[$three]})))"
  done < <(storage_loads)
}

measure_appends() {
  start_one_node
  take_turns 1 "${servers[@]/%/:append}"
  take_turns 16 "${servers[@]/%/:append}"
  take_turns 256 "${servers[@]/%/:append}" three:grpc-{append,keys}
  take_turns 16 {redis,replicas,three}:pipeline
  take_turns 16 {redis,replicas}:batch three:grpc-batch
}

print_appends() {
  printf '\nAppends/s, (µs of CPU time of all servers per append), and the median latency:\n\n'
  print_rates
  printf '\nAppends/s of Redis, and ratios to that:\n\n'
  print_ratios
}

servers_find_redis
if $values || [[ -n ${other_nodes[*]} ]]; then install_bullmq; fi
build_with_load
millstream=$(cluster_binary millstream) load=$(cluster_binary millstream-bench-load)

SECONDS=0
if $appends || $mixed; then
  start_redis
  start_redis_replicas
  start_three_nodes
fi
if $appends; then measure_appends; fi
if $mixed; then measure_mixed; fi
if $values; then measure_values; fi
if $storage; then measure_storage; fi
if $failover; then measure_failover; fi
if [[ -n ${other_nodes[*]} ]]; then measure_versions; fi
for name in rate p50 cpu leader_cpu; do keep_medians "$name"; done

if $appends; then print_appends; fi
if $mixed; then print_mixed; fi
if $values; then print_values; fi
if $storage; then print_storage; fi
if $failover; then print_failover; fi
if [[ -n ${other_nodes[*]} ]]; then print_versions; fi
printf '\nA second CPU time is that of the leader alone.\nMedians of %d rounds of %d s, %d cores for servers and clients, load %s; %s.\n' "$rounds" "$seconds" "$(nproc)" \
  "$(cut -d ' ' -f 2 /proc/loadavg)" "$("$SERVERS_REDIS" --version | grep -o 'v=[0-9.]*' | sed 's/v=/Redis /')"
