# shellcheck shell=bash
# What the benchmarks share: the build, the servers, and the numbers of the tables.

# The profile of the packages.
: "${CLUSTER_PROFILE:=dist}"
export CLUSTER_PROFILE
# shellcheck source=SCRIPTDIR/../../node/interop/redis/differential/servers.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../node/interop/redis/differential/servers.sh"
# shellcheck source=SCRIPTDIR/nodes.sh
source "$(dirname "${BASH_SOURCE[0]}")/nodes.sh"

# Redis syncs each write before it answers, as a node does.
# shellcheck disable=SC2034 # for the callers
durable=(--appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0)

# Creates SERVERS_DIR in the directory $1. When the script ends, the servers are stopped and their data is removed.
create_servers_dir() {
  SERVERS_DIR=$(mktemp -d -p "$1" millstream-bench.XXXXXX)
  trap 'trap "" INT TERM; servers_stop; rm -rf "$SERVERS_DIR"' EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM
}

# Waits until no sync has taken 50 ms for 5 s, but at most a minute. A disk can free the blocks of deleted files for half a minute.
# Meanwhile, some syncs take hundreds of milliseconds, which would count against the next system.
await_quiet_disk() {
  local started=$SECONDS quiet_since=$SECONDS before
  sync "$SERVERS_DIR"
  while ((SECONDS - quiet_since < 5 && SECONDS - started < 60)); do
    before=${EPOCHREALTIME//[.,]/}
    dd if=/dev/zero of="$SERVERS_DIR/.probe" count=1 conv=notrunc,fdatasync status=none
    ((${EPOCHREALTIME//[.,]/} - before < 50000)) || quiet_since=$SECONDS
    sleep 0.02
  done
}

# Builds the node, the command line and the load generator.
build_with_load() {
  cluster_build -p millstream-bench-load </dev/null >&2
  MILLSTREAM_NO_BUILD=1 servers_build
}

# Sets `slow_disk` to the library of slow_disk.c, for LD_PRELOAD.
build_slow_disk() {
  slow_disk=$SERVERS_DIR/.slow_disk.so
  cc -O2 -shared -fPIC -o "$slow_disk" "$CLUSTER_ROOT/deploy/bench/slow_disk.c"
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

# Prints the CPU time of these processes in µs.
cpu_micros() {
  local pid stat fields ticks=0
  for pid; do
    stat=$(<"/proc/$pid/stat") || return
    read -ra fields <<<"${stat##*) }"
    ticks=$((ticks + fields[11] + fields[12]))
  done
  echo $((ticks * 1000000 / $(getconf CLK_TCK)))
}

# Prints the median of the numbers in the list $1; the lower one if their count is even.
median() { xargs -n 1 <<<"$1" | sort -g | awk '{ numbers[NR] = $1 } END { print numbers[int((NR + 1) / 2)] }'; }

# Prints the number $1 with $2 decimals, by default none, and with commas between the thousands.
grouped() {
  awk "BEGIN { printf \"%.${2:-0}f\", $1 }" | sed -E ':again; s/^([0-9]+)([0-9]{3})/\1,\2/; t again'
}
