# shellcheck shell=bash
# The Redis servers and the cells of the tables that the benchmarks share. Needs the functions of servers.sh.

# Redis syncs each write before it answers, as a node does.
durable=(--appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0)
# The ports of the primary and then of its replicas.
replicated_ports=()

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

# Prints the cell of the rate $1, followed by the CPU time $2 in µs if there is one. If $3 is the rate of Redis, the cell has the
# ratio to that instead of the rate.
cell() {
  if [[ -n ${3:-} ]]; then grouped "$1 / $3" 2; else grouped "$1"; fi
  [[ -z $2 ]] || printf ' (%s)' "$(grouped "$2" "$(awk "BEGIN { print ($2 < 9.95) }")")"
}
