#!/usr/bin/env bash
# Measures a realistic queue behind backlogs, beside BullMQ; see usage below.
set -euo pipefail
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/values.sh
source "$here/values.sh"
# shellcheck source=SCRIPTDIR/../../client/node/tools.sh
source "$here/../../client/node/tools.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/bench/queue.sh [--backlogs LIST] [--parts LIST] [--no-bullmq] [--seconds N] [--rounds N] [--warm-up SECONDS]
                             [--limit SECONDS] [--attach COMMAND]

Runs a queue with 1,000 unequal tenants, jobs of 1 kB, retries, a retention and an archive on three nodes, and the same jobs with BullMQ
on three nodes and on one Redis with `appendfsync always`. Then measures single costs of such a queue on one node. Each row gets new
servers, whose data is in TMPDIR, by default /var/tmp. Prints Markdown, and fails if a load does. deploy/bench/README.md has the method.

Downloads Redis 8.8 with micromamba, and BullMQ with npm. Builds Millstream, unless MILLSTREAM_NODE names a node or MILLSTREAM_NO_BUILD=1.
The nodes inherit the environment, such as MILLSTREAM_ENGINE. A list has commas, and can be `none`.

  --backlogs LIST     the jobs that wait; the CPU times are compared with those of the first [0,100000,1000000]
  --parts LIST        the loads on one node [tenants,groups,capped-1k,capped-8k]
  --no-bullmq         measures only our library
  --seconds N         duration of a round, at least 5 [5]
  --rounds N          the rounds at the highest rate, and those at half of it [3]
  --warm-up SECONDS   time at the highest rate before the first round [5]
  --limit SECONDS     time limit of each row [900]
  --attach COMMAND    runs during Millstream's rounds at the highest rate, with the leader's process id as its last argument, and then
                      gets SIGINT. For example: 'perf record -g -o perf.data -p'
TEXT
}

backlogs=0,100000,1000000 parts=tenants,groups,capped-1k,capped-8k systems=(Millstream BullMQ-on-nodes BullMQ)
seconds=5 rounds=3 warm_up=5 limit=900 attach=
while (($# > 0)); do
  case $1 in
    --backlogs | --parts | --seconds | --rounds | --warm-up | --limit | --attach)
      (($# > 1)) || servers_fail "$1 needs a value" || exit 2
      name=${1#--}
      printf -v "${name/-/_}" %s "$2"
      shift
      ;;
    --no-bullmq) systems=(Millstream) ;;
    -h | --help) usage && exit ;;
    *) usage >&2 && exit 2 ;;
  esac
  shift
done
[[ $backlogs, =~ ^(none,|((0|[1-9][0-9]{0,7}),)+)$ && $parts, =~ ^(none,|((tenants|groups|capped-[18]k),)+)$ &&
  "$seconds $rounds $limit $warm_up" =~ ^([1-9][0-9]{0,4}\ ){3}[0-9]{1,4}$ && $seconds -ge 5 ]] || { usage >&2 && exit 2; }
IFS=, read -r -a backlog_list <<<"${backlogs#none}"
IFS=, read -r -a part_list <<<"${parts#none}"

create_servers_dir "${TMPDIR:-/var/tmp}"
servers_find_redis
servers_build
install_bullmq
library=$SERVERS_DIR/.library
install_node_package "$library"
# Node.js looks for a package beside the program that imports it, and in the folders above.
cp "$here"/{meters,queue,queue_parts}.mjs "$library"
ln -s "$(dirname "${bullmq[1]}")/node_modules" "$SERVERS_DIR/node_modules"
# The scrub reads all stored data at a fixed rate, which would count as a cost of the backlog.
export MILLSTREAM_SCRUB_BYTES=${MILLSTREAM_SCRUB_BYTES:-0}
status=0

remove_servers() {
  servers_stop
  rm -rf "${SERVERS_DIR:?}"/{nodes,archive,redis}
  await_quiet_disk
}

# Runs the program $1 with the other arguments, and writes its output to the file `result`. It is a background job, because the shell
# delays traps until a foreground job has ended.
load() {
  timeout --kill-after=5 "$limit" node "$library/$1" "${@:2}" >"$SERVERS_DIR/result" &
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

# Adds the row of the system $1 behind the backlog $2.
measure_queue() {
  local name leader address endpoints='' attached='' pids note='' rate micros all_micros bytes all_bytes p50 p99 p999 longest
  if [[ $1 == BullMQ ]]; then
    servers_start_redis redis "${durable[@]}"
    name='BullMQ, one Redis' address=$SERVERS_HOST:$SERVERS_PORT pids=("$SERVERS_PID")
  else
    mkdir "$SERVERS_DIR/archive"
    MILLSTREAM_ARCHIVE=$SERVERS_DIR/archive servers_start_nodes nodes 3
    leader=$(leader_index)
    name='BullMQ, three nodes' address=$SERVERS_HOST:${SERVERS_RESP_PORTS[leader]}
    if [[ $1 == Millstream ]]; then name='our library, three nodes' attached=$attach; fi
    endpoints=$(cluster_join "${SERVERS_CLIENT_PORTS[@]/#/$SERVERS_HOST:}")
    pids=("${SERVERS_NODE_PIDS[@]:leader}" "${SERVERS_NODE_PIDS[@]:0:leader}")
  fi
  load queue.mjs "${1%-on-nodes}" "$2" "$warm_up" "$seconds" "$rounds" "$address" "$endpoints" "$attached" "${pids[@]}" || note=' (**failed**)'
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
  for system in "${systems[@]}"; do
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
  if load queue_parts.mjs "$part" "$seconds" "$rounds" "$SERVERS_HOST:${SERVERS_RESP_PORTS[0]}" "${SERVERS_NODE_PIDS[0]}"; then
    rows+=("$(<"$SERVERS_DIR/result")")
  else
    rows+=("| $part | **failed** | |") status=1
  fi
  remove_servers
done
((${#rows[@]} == 0)) || printf '%s\n' '| one node | result | longest wait of another client, ms |' '|---|--:|--:|' "${rows[@]}" ''
printf '%d round(s) of %d s, %d cores for all processes, load %s.\n' "$rounds" "$seconds" "$(nproc)" "$(cut -d ' ' -f 2 /proc/loadavg)"
exit "$status"
