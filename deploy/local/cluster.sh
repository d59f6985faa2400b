# shellcheck shell=bash
# Builds the programs, and runs `millstream dev` (docs/guide/chaos.md) for the test suites. Sourced by run.sh beside this file and by
# other scripts; needs bash and cargo. The functions that run.sh does not use also need coreutils.

CLUSTER_ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
CLUSTER_HOST=127.0.0.1
CLUSTER_PROFILE=${CLUSTER_PROFILE:-release} # a profile of Cargo.toml: dev, release or dist

cluster_say() { printf '%s\n' "$*"; }

cluster_fail() {
  printf 'error: %s\n' "$*" >&2
  return 1
}

# Says how long the build will take. Some crates wait for each other, so more than six cores help little.
cluster_build_time() {
  local cpu_minutes=18 cores
  if [[ -x $(cluster_binary millstream-node) ]]; then
    echo "a few seconds if nothing has changed"
    return
  fi
  if [[ $CLUSTER_PROFILE == dev ]]; then cpu_minutes=9; elif [[ $CLUSTER_PROFILE == dist ]]; then cpu_minutes=26; fi
  cores=$(nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)
  echo "the first build takes about $((cpu_minutes / (cores < 6 ? cores : 6) + 1)) minutes with $cores fast CPU core(s)"
}

# Builds what a local cluster needs, and what the arguments name besides. The packages are the same for all callers, so
# that none rebuilds what another has built with other features.
# MILLSTREAM_NO_BUILD=1: the programs of CLUSTER_PROFILE are there already.
cluster_build() {
  [[ ${MILLSTREAM_NO_BUILD:-} != 1 ]] || return 0
  local targets=(-p millstream-node -p millstream-cli -p millstream-client --bins)
  if [[ $CLUSTER_PROFILE == dev ]]; then
    # With all packages and any example, the libraries get the same features as in `cargo test --workspace`.
    targets=(--workspace --bin millstream-node --bin millstream --example append_and_read)
  fi
  cluster_say "building (${CLUSTER_PROFILE/dev/not optimised}): $(cluster_build_time)"
  (cd "$CLUSTER_ROOT" && cargo build --profile "$CLUSTER_PROFILE" "${targets[@]}" "$@")
}

# Builds the command line and the load generator, for a node that comes from another build.
cluster_build_clients() {
  [[ ${MILLSTREAM_NO_BUILD:-} != 1 ]] || return 0
  (cd "$CLUSTER_ROOT" && cargo build --profile "$CLUSTER_PROFILE" --locked -p millstream-cli -p millstream-bench-load)
}

cluster_binary() {
  local target=${CARGO_TARGET_DIR:-target}
  [[ $target == /* ]] || target=$CLUSTER_ROOT/$target
  printf '%s/%s/%s' "$target" "${CLUSTER_PROFILE/dev/debug}" "$1"
}

cluster_join() {
  local IFS=,
  printf '%s' "$*"
}

cluster_is_taken() { (exec 3<>"/dev/tcp/$CLUSTER_HOST/$1") 2>/dev/null; }

# Prints the first port from $1 on where nothing listens.
cluster_free_port() {
  local port=$1
  while cluster_is_taken "$port"; do port=$((port + 1)); done
  echo "$port"
}

# Prints each number or text with the name $1 in the JSON on standard input.
cluster_field() { grep -oE "\"$1\":\"?[^\",}]*" | sed -E 's/^[^:]*:"?//'; }

# Creates the temporary folder `work`. When the script ends, its background jobs are stopped and the folder is removed.
cluster_begin() {
  work=$(mktemp -d)
  CLUSTER_DIR=$work/cluster
  CLUSTER_COMMAND=("$(cluster_binary millstream)" dev --no-proxies --no-console --free-ports --data-dir "$CLUSTER_DIR")
  CLUSTER_PID=
  trap cluster_end EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM
}

cluster_end() {
  local status=$? pid
  trap '' INT TERM
  for pid in $(jobs -pr); do kill "$pid" 2>/dev/null || true; done
  [[ -z $CLUSTER_PID ]] || wait "$CLUSTER_PID" || status=1
  wait
  if ((status != 0 && status != 77)); then tail -n 10 "$work"/*.log "$CLUSTER_DIR"/*.log 2>/dev/null | cut -c 1-300 >&2 || true; fi
  rm -rf "$work"
  exit "$status"
}

# Runs a command with three nodes. It is a background job, because the shell delays traps until a foreground job has ended.
cluster_run() {
  "${CLUSTER_COMMAND[@]}" -- "$@" &
  wait $!
}

# Starts three nodes for the rest of the script. Exports MILLSTREAM_ENDPOINTS, and sets CLUSTER_JSON to their description.
cluster_start() {
  mkfifo "$work/started"
  "${CLUSTER_COMMAND[@]}" --output json >"$work/started" &
  CLUSTER_PID=$!
  read -r CLUSTER_JSON <"$work/started" || cluster_fail "the cluster did not start" || return
  MILLSTREAM_ENDPOINTS=$(cluster_field grpc <<<"$CLUSTER_JSON" | paste -s -d , -)
  export MILLSTREAM_ENDPOINTS
}

# Prints an address of node $2. $1 is grpc, redis or metrics.
cluster_address() { cluster_field "$1" <<<"$CLUSTER_JSON" | sed -n "$2p"; }

# Injects or repairs a fault, such as: kill 2
cluster_fault() { MILLSTREAM_LOCAL_DIR=$CLUSTER_DIR "$(cluster_binary millstream)" dev "$@" >/dev/null; }

# Prints a line of JSON for each member of the cluster at MILLSTREAM_ENDPOINTS.
cluster_status() { timeout 10 "$(cluster_binary millstream)" cluster status </dev/null 2>/dev/null || true; }

# Waits for a leader and prints its id.
cluster_leader() {
  local deadline=$((SECONDS + 20))
  until cluster_status | grep '"role":"leader"' | cluster_field node | grep -m 1 .; do
    ((SECONDS < deadline)) || cluster_fail "no node leads" || return
    sleep 0.2
  done
}
