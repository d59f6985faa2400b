#!/usr/bin/env bash
# Measures queues, beside BullMQ and RabbitMQ; see usage below.
set -euo pipefail
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/values.sh
source "$here/values.sh"
# shellcheck source=SCRIPTDIR/builds.sh
source "$here/builds.sh"
# shellcheck source=SCRIPTDIR/systems.sh
source "$here/systems.sh"
# shellcheck source=SCRIPTDIR/../../.ci/checks/tools.sh
source "$here/../../.ci/checks/tools.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/bench/queue.sh [--backlogs LIST] [--parts LIST] [--unfinished LIST] [--sync-ms N] [--no-bullmq] [--no-rabbitmq]
                             [--other-checkout DIR --other-node FILE] [--seconds N] [--rounds N] [--warm-up SECONDS]
                             [--limit SECONDS] [--attach COMMAND]

Runs a queue with 1,000 unequal tenants, jobs of 1 kB, retries, a retention and an archive on three nodes, and the same jobs with BullMQ
on three nodes and on one Redis with `appendfsync always`. Then measures single costs of such a queue on one node; a plain queue with a
fixed number of unfinished jobs, beside three nodes of RabbitMQ; and the time from an append to its handler on slow disks. The data is in
TMPDIR, by default /var/tmp. Prints Markdown, and fails if a load does. deploy/bench/README.md has the method.

Downloads Redis 8.8 and RabbitMQ 4.2 with micromamba, and their clients with npm. Builds Millstream, unless MILLSTREAM_NODE names a node or
MILLSTREAM_NO_BUILD=1. The nodes inherit the environment, such as MILLSTREAM_ENGINE. A list has commas, and can be `none`.

  --backlogs LIST     the jobs that wait; the CPU times are compared with those of the first [0,100000,1000000]
  --parts LIST        the loads on one node [tenants,groups,capped-1k,capped-8k]
  --unfinished LIST   the loads of the plain queue, each as JOBS:BYTES [1:1000,16:1000,500:1000,64:64000]
  --sync-ms N         duration of a sync of the slow disks, or `none` [20]
  --no-bullmq         leaves out BullMQ
  --no-rabbitmq       leaves out RabbitMQ
  --other-checkout DIR, --other-node FILE
                      also measures the library of this checkout on nodes of this program, except in the loads on one node
  --seconds N         duration of a round; at least 5, unless --backlogs is `none` [5]
  --rounds N          the rounds at the highest rate, and those at half of it [3]
  --warm-up SECONDS   time at the highest rate before the first round [5]
  --limit SECONDS     time limit of each row [900]
  --attach COMMAND    runs during Millstream's rounds at the highest rate, with the leader's process id as its last argument, and then
                      gets SIGINT. For example: 'perf record -g -o perf.data -p'
TEXT
}

backlogs=0,100000,1000000 parts=tenants,groups,capped-1k,capped-8k unfinished=1:1000,16:1000,500:1000,64:64000 sync_ms=20
bullmq_systems=(BullMQ-on-nodes BullMQ) rabbitmq=(RabbitMQ) other_checkout='' other_node=''
seconds=5 rounds=3 warm_up=5 limit=900 attach=
while (($# > 0)); do
  case $1 in
    --backlogs | --parts | --unfinished | --sync-ms | --other-checkout | --other-node | --seconds | --rounds | --warm-up | --limit | --attach)
      (($# > 1)) || servers_fail "$1 needs a value" || exit 2
      name=${1#--}
      printf -v "${name/-/_}" %s "$2"
      shift
      ;;
    --no-bullmq) bullmq_systems=() ;;
    --no-rabbitmq) rabbitmq=() ;;
    -h | --help) usage && exit ;;
    *) usage >&2 && exit 2 ;;
  esac
  shift
done
[[ $backlogs, =~ ^(none,|((0|[1-9][0-9]{0,7}),)+)$ && $parts, =~ ^(none,|((tenants|groups|capped-[18]k),)+)$ &&
  $unfinished, =~ ^(none,|([1-9][0-9]{0,3}:[1-9][0-9]{0,5},)+)$ && $sync_ms =~ ^(none|[1-9][0-9]?)$ &&
  "$seconds $rounds $limit $warm_up" =~ ^([1-9][0-9]{0,4}\ ){3}[0-9]{1,4}$ && ($seconds -ge 5 || $backlogs == none) ]] ||
  { usage >&2 && exit 2; }
choose_builds "$other_checkout" "$other_node" || exit 2
IFS=, read -r -a backlog_list <<<"${backlogs#none}"
IFS=, read -r -a part_list <<<"${parts#none}"

create_servers_dir "${TMPDIR:-/var/tmp}"
servers_find_redis
servers_build
for build in "${builds[@]}"; do
  install_node_library "$build"
  cp "$here"/{meters,queue*}.mjs "$SERVERS_DIR/.$build"
done
if [[ $backlogs != none ]] && ((${#bullmq_systems[@]} > 0)); then
  install_bullmq
  # Node.js also looks for a package in the folders above the program.
  ln -s "$(dirname "${bullmq[1]}")/node_modules" "$SERVERS_DIR/node_modules"
fi
[[ $unfinished == none ]] || ((${#rabbitmq[@]} == 0)) || install_conda_tool rabbitmq-server 4.2.5
# The scrub reads all stored data at a fixed rate, which would count as a cost of the backlog.
export MILLSTREAM_SCRUB_BYTES=${MILLSTREAM_SCRUB_BYTES:-0}
status=0

remove_servers() {
  servers_stop
  rm -rf "${SERVERS_DIR:?}"/{this,other,nodes,archive,redis,rabbitmq}
  await_quiet_disk
}

# Runs the program $2 with the library of the build $1 and the other arguments, and writes its output to the file `result`. It is a
# background job, because the shell delays traps until a foreground job has ended.
load() {
  timeout --kill-after=5 "$limit" node "$SERVERS_DIR/.$1/$2" "${@:3}" >"$SERVERS_DIR/result" &
  SERVERS_PIDS+=("$!")
  local code=0
  wait $! || code=$?
  unset 'SERVERS_PIDS[-1]'
  ((code != 124)) || servers_say "the load has reached the limit of $limit s"
  return "$code"
}

# By system: the leader's CPU time per job behind the first backlog.
declare -A first_micros
rows=()

# Adds the row of the system or the build $1 behind the backlog $2.
measure_queue() {
  local name leader address endpoints='' attached='' pids note='' rate micros all_micros bytes all_bytes p50 p99 p999 longest
  local build=this library=BullMQ
  if [[ $1 == BullMQ ]]; then
    servers_start_redis redis "${durable[@]}"
    name='BullMQ, one Redis' address=$SERVERS_HOST:$SERVERS_PORT pids=("$SERVERS_PID")
  else
    mkdir "$SERVERS_DIR/archive"
    case $1 in
      this) name='our library, three nodes' library=Millstream attached=$attach ;;
      other) name='the other build' library=Millstream build=other ;;
      *) name='BullMQ, three nodes' ;;
    esac
    MILLSTREAM_ARCHIVE=$SERVERS_DIR/archive start_build "$build"
  fi
  load "$build" queue.mjs "$library" "$2" "$warm_up" "$seconds" "$rounds" "$address" "$endpoints" "$attached" "${pids[@]}" ||
    note=' (**failed**)'
  [[ $1 == BullMQ || $(leader_index) == "$leader" ]] || note+=' (**the leader has changed**)'
  [[ -z $note ]] || status=1
  remove_servers

  local row
  row="| $name$note | $(grouped "$2") |"
  if read -r rate micros all_micros bytes all_bytes p50 p99 p999 longest <"$SERVERS_DIR/result"; then
    : "${first_micros[$1]:=$micros}"
    row+=" $(grouped "$rate") | $(grouped "$micros") ($(grouped "$all_micros")) | $(grouped "$micros / ${first_micros[$1]}" 2) |"
    row+=" $p50 | $p99 | $p999 | $(grouped "$bytes" 1) ($(grouped "$all_bytes" 1)) | $(grouped "$longest") |"
  fi
  rows+=("$row")
}

for backlog in "${backlog_list[@]}"; do
  for system in "${builds[@]}" "${bullmq_systems[@]}"; do
    # BullMQ's jobs are hashes, which stay in memory.
    if [[ $system == BullMQ-on-nodes ]] && ((backlog > 800000)); then
      servers_say "BullMQ on three nodes is left out behind $backlog jobs, which exceed the default maxmemory"
      continue
    fi
    measure_queue "$system" "$backlog"
  done
done
if ((${#rows[@]} > 0)); then
  printf '| system | backlog | jobs per second | µs of CPU per job: leader (all servers) | to the first backlog | latency, ms: median |'
  printf ' p99 | p99.9 | bytes written per payload byte: leader (all servers) | longest wait of another client, ms |\n'
  printf '|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n'
  printf '%s\n' "${rows[@]}" ''
fi

rows=()
for part in "${part_list[@]}"; do
  servers_start_nodes nodes 1
  if load this queue_parts.mjs "$part" "$seconds" "$rounds" "$SERVERS_HOST:${SERVERS_RESP_PORTS[0]}" "${SERVERS_NODE_PIDS[0]}"; then
    rows+=("$(<"$SERVERS_DIR/result")")
  else
    rows+=("| $part | **failed** | |") status=1
  fi
  remove_servers
done
((${#rows[@]} == 0)) || printf '%s\n' '| one node | result | longest wait of another client, ms |' '|---|--:|--:|' "${rows[@]}" ''

declare -A titles=([this]='this build' [other]='other build' [RabbitMQ]=RabbitMQ)

# Adds the column of the system $1 to `head`, `line` and `rows`, from the lines of the file `result`. A line may begin with a rate and a
# tab. The rates of this build come first, and are compared with the others.
add_column() {
  local i results rate cell
  head+=" ${titles[$1]} |" line+='--:|'
  mapfile -t results <"$SERVERS_DIR/result"
  for i in "${!rows[@]}"; do
    cell=${results[i]:-**failed**}
    if [[ $cell == *$'\t'* ]]; then
      IFS=$'\t' read -r rate cell <<<"$cell"
      [[ $1 != this ]] || our_rates[i]=$rate
      [[ $1 == this || -z ${our_rates[i]:-} ]] || cell+=": $(grouped "${our_rates[i]} / $rate" 2)"
    fi
    rows[i]+=" $cell |"
  done
}

if [[ $unfinished != none ]]; then
  rows=() our_rates=() head='| unfinished jobs | bytes |' line='|--:|--:|'
  for part in ${unfinished//,/ }; do rows+=("| $(grouped "${part%:*}") | $(grouped "${part#*:}") |"); done
  for system in "${builds[@]}" "${rabbitmq[@]}"; do
    if [[ $system == RabbitMQ ]]; then
      start_rabbitmq
      load this queue_unfinished.mjs RabbitMQ "$unfinished" "$warm_up" "$seconds" "$rounds" "$leader" "${pids[@]}" || status=1
    else
      start_build "$system"
      load "$system" queue_unfinished.mjs Millstream "$unfinished" "$warm_up" "$seconds" "$rounds" "$endpoints" "${pids[@]}" || status=1
    fi
    remove_servers
    add_column "$system"
  done
  printf '%s\n' "Jobs per second (µs of CPU per job: client, all servers), and the ratio of this build's rate to the others:" '' \
    "$head" "$line" "${rows[@]}" ''
fi

if [[ $sync_ms != none ]]; then
  build_slow_disk
  rows=('| '{Consume,XREADGROUP}' | '{leader,follower}' |') head='| worker | at |' line='|---|---|'
  for build in "${builds[@]}"; do
    LD_PRELOAD=$slow_disk SYNC_MICROS=$((1000 * sync_ms)) start_build "$build"
    addresses=()
    for node in "$leader" $(((leader + 1) % 3)); do
      addresses+=("$SERVERS_HOST:${SERVERS_CLIENT_PORTS[node]}" "$SERVERS_HOST:${SERVERS_RESP_PORTS[node]}")
    done
    load "$build" queue_delay.mjs "$sync_ms" "${addresses[@]}" || status=1
    [[ $(leader_index) == "$leader" ]] || servers_fail "the leader has changed" || status=1
    remove_servers
    add_column "$build"
  done
  printf '%s\n' "The median time from an append to its handler in ms (in syncs of $sync_ms ms):" '' "$head" "$line" "${rows[@]}" ''
fi
printf '%d round(s) of %d s, %d cores for all processes, load %s.\n' "$rounds" "$seconds" "$(nproc)" "$(cut -d ' ' -f 2 /proc/loadavg)"
exit "$status"
