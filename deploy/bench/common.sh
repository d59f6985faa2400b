# shellcheck shell=bash
# What the benchmarks share: the build, the servers, and the cells of the tables.

# Published figures are those of the packaged programs.
: "${CLUSTER_PROFILE:=dist}"
export CLUSTER_PROFILE
# shellcheck source=SCRIPTDIR/../../sim-tests/interop/redis/differential/servers.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../sim-tests/interop/redis/differential/servers.sh"

# Redis syncs each write before it answers, as a node does.
durable=(--appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0)
# The ports of the primary and then of its replicas.
replicated_ports=()

# Creates SERVERS_DIR in the directory $1. When the script ends, the servers are stopped and their data is removed.
create_servers_dir() {
  SERVERS_DIR=$(mktemp -d -p "$1" millstream-bench.XXXXXX)
  trap 'trap "" INT TERM; servers_stop; rm -rf "$SERVERS_DIR"' EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM
}

# Builds the node, the command line and the load generator.
build_with_load() {
  cluster_build -p millstream-bench-load </dev/null >&2
  MILLSTREAM_NO_BUILD=1 servers_build
}

# Waits for a leader of the nodes that were started last, and prints its index in SERVERS_RESP_PORTS.
leader_index() {
  local waited i
  for ((waited = 0; waited < 100; waited++)); do
    for i in "${!SERVERS_RESP_PORTS[@]}"; do
      [[ $(redis-cli -h "$SERVERS_HOST" -p "${SERVERS_RESP_PORTS[i]}" info replication) == *millstream_role:leader* ]] || continue
      echo "$i"
      return
    done
    sleep 0.1
  done
  servers_fail "no node leads"
}

# Starts a Redis with two asynchronous replicas, which share the cores and the disk as three nodes do.
start_replicated_redis() {
  local replica
  # With the default limit, the primary disconnects a replica that falls behind, and then sends it a snapshot.
  servers_start_redis primary "${durable[@]}" --repl-diskless-sync-delay 0 --client-output-buffer-limit 'replica 0 0 0'
  replicated_ports=("$SERVERS_PORT")
  for replica in 1 2; do
    servers_start_redis "replica-$replica" "${durable[@]}" --replicaof "$SERVERS_HOST" "${replicated_ports[0]}"
    replicated_ports+=("$SERVERS_PORT")
  done
  await_replicas
}

# Waits until both replicas have all writes, so that their work counts for the load that caused it and not for the next one.
await_replicas() {
  [[ $(printf 'SET ready 1\nWAIT 2 30000\n' | redis-cli -h "$SERVERS_HOST" -p "${replicated_ports[0]}" | tail -n 1) == 2 ]] ||
    servers_fail "the replicas of Redis do not follow"
}

# Prints the first number with the name $1 in the JSON on standard input.
number() { grep -o "\"$1\":[0-9.]*" | sed -n '1s/.*://p'; }

# Prints the median of the numbers in the list $1; the lower one if their count is even.
median() { xargs -n 1 <<<"$1" | sort -g | awk '{ numbers[NR] = $1 } END { print numbers[int((NR + 1) / 2)] }'; }

# Prints the CPU time of the processes in the list $1 in nanoseconds.
cpu_ns() {
  local pid
  for pid in $1; do cat "/proc/$pid"/task/*/schedstat; done | awk '{ sum += $1 } END { printf "%.0f", sum }'
}

# Prints the number $1 with $2 decimals, by default none, and with commas between the thousands.
grouped() {
  awk "BEGIN { printf \"%.${2:-0}f\", $1 }" | sed -E ':again; s/^([0-9]+)([0-9]{3})/\1,\2/; t again'
}

# Prints the cell of the rate $1, followed by the CPU times in the list $2 in µs. If $3 is the rate of Redis, the cell has the
# ratio to that instead of the rate.
cell() {
  if [[ -n ${3:-} ]]; then grouped "$1 / $3" 2; else grouped "$1"; fi
  local micros times=
  for micros in $2; do times+="; $(grouped "$micros" "$(awk "BEGIN { print ($micros < 9.95) }")")"; done
  [[ -z $times ]] || printf ' (%s)' "${times#; }"
}
