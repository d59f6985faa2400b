# shellcheck shell=bash
# Starts and stops the servers that the test suites compare: Redis 8.8 and nodes. Sourced by run.sh in this
# folder and by other suites. Needs bash 4.1, coreutils, and micromamba to download Redis once.
#
# The caller sets SERVERS_DIR to an empty folder and calls servers_stop in its EXIT trap. Only processes that were started
# here receive signals.
#
# MILLSTREAM_NODE: a node binary; without it, one is built. SERVERS_REDIS: another redis-server.

# shellcheck source=SCRIPTDIR/../../../../deploy/local/cluster.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../../../deploy/local/cluster.sh"

# shellcheck disable=SC2034 # for the callers
SERVERS_ROOT=$CLUSTER_ROOT
SERVERS_HOST=$CLUSTER_HOST
SERVERS_DIR=${SERVERS_DIR:-}
SERVERS_PIDS=()
SERVERS_NODE=${MILLSTREAM_NODE:-}
# Set by the functions that start a server.
SERVERS_PORT=
SERVERS_PID=
# The next port to try.
SERVERS_NEXT=${MILLSTREAM_SERVERS_PORT:-26100}

servers_say() { printf '%s\n' "$*" >&2; }

servers_fail() {
  printf 'error: %s\n' "$*" >&2
  return 1
}

servers_listens() { (exec 3<>"/dev/tcp/$SERVERS_HOST/$1") 2>/dev/null; }

# Sets SERVERS_PORT to a port where nothing listens. Each port is returned once.
servers_pick_port() {
  while servers_listens "$SERVERS_NEXT"; do ((SERVERS_NEXT += 1)); done
  SERVERS_PORT=$SERVERS_NEXT
  ((SERVERS_NEXT += 1))
}

# Installs the Debian package $1 if the program $2 is missing. A policy-rc.d prevents Debian from starting the
# service of the package at its standard port.
servers_install() {
  local package=$1 program=$2 hook=/usr/sbin/policy-rc.d ours=false status=0
  ! command -v "$program" >/dev/null || return 0
  servers_say "installing $package"
  if [[ ! -e $hook ]]; then
    printf '#!/bin/sh\nexit 101\n' >"$hook"
    chmod +x "$hook"
    ours=true
  fi
  { apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "$package"; } \
    >"$SERVERS_DIR/install.log" 2>&1 </dev/null || status=$?
  if $ours; then rm -f "$hook"; fi
  ((status == 0)) || tail -n 20 "$SERVERS_DIR/install.log" >&2
  return "$status"
}

# Sets SERVERS_REDIS to the reference, which it downloads from conda-forge into the user's cache folder, and puts its
# redis-cli into the PATH. Does nothing if SERVERS_REDIS is set.
servers_find_redis() {
  local version=8.8.0
  local folder=${XDG_CACHE_HOME:-$HOME/.cache}/millstream/redis-$version
  [[ -z ${SERVERS_REDIS:-} ]] || return 0
  if [[ ! -f $folder/complete ]]; then
    command -v micromamba >/dev/null ||
      servers_fail "micromamba is missing, which downloads Redis $version. Install it, or set SERVERS_REDIS to the path of a redis-server $version" ||
      return
    servers_say "downloading Redis $version"
    rm -rf "$folder"
    micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge \
      "redis-server=$version" </dev/null >&2 || servers_fail "Redis $version cannot be downloaded" || return
    touch "$folder/complete"
  fi
  SERVERS_REDIS=$folder/bin/redis-server
  PATH=$PATH:$folder/bin
}

# Waits until a process listens at port $1. Fails with the end of the log $3 if the process $2 ends before.
servers_await() {
  local waited
  for ((waited = 0; waited < 300; waited++)); do
    ! servers_listens "$1" || return 0
    kill -0 "$2" 2>/dev/null || break
    sleep 0.1
  done
  tail -n 10 "$3" >&2
  servers_fail "nothing listens at port $1"
}

# Starts a Redis named $1 at a free port, with the other arguments as options.
servers_start_redis() {
  local name=$1
  shift
  servers_find_redis
  servers_pick_port
  mkdir -p "$SERVERS_DIR/$name"
  "$SERVERS_REDIS" --port "$SERVERS_PORT" --bind "$SERVERS_HOST" --save '' --dir "$SERVERS_DIR/$name" \
    "$@" </dev/null >"$SERVERS_DIR/$name.log" 2>&1 &
  SERVERS_PID=$!
  SERVERS_PIDS+=("$SERVERS_PID")
  servers_await "$SERVERS_PORT" "$SERVERS_PID" "$SERVERS_DIR/$name.log"
}

# Sets SERVERS_NODE to a node binary.
servers_build() {
  [[ -z $SERVERS_NODE ]] || return 0
  # shellcheck disable=SC2119 # nothing else to build
  cluster_build </dev/null >&2
  SERVERS_NODE=$(cluster_binary millstream-node)
}

# Starts $1 nodes with `millstream dev`. Sets SERVERS_RESP_ADDRESSES to the addresses of their RESP servers, in order.
servers_start_cluster() {
  local description
  servers_build
  mkfifo "$SERVERS_DIR/started"
  "$(cluster_binary millstream)" dev --nodes "$1" --node-program "$SERVERS_NODE" --no-proxies --no-console --free-ports \
    --data-dir "$SERVERS_DIR/cluster" --output json </dev/null >"$SERVERS_DIR/started" &
  SERVERS_PIDS+=("$!")
  read -r description <"$SERVERS_DIR/started" || servers_fail "the cluster did not start" || return
  # shellcheck disable=SC2034 # for the callers
  mapfile -t SERVERS_RESP_ADDRESSES < <(cluster_field redis <<<"$description")
}

# Stops the servers that were started here: with SIGTERM, after ten seconds with SIGKILL.
servers_stop() {
  local pid waited
  for pid in "${SERVERS_PIDS[@]}"; do kill -TERM "$pid" 2>/dev/null || true; done
  for pid in "${SERVERS_PIDS[@]}"; do
    for ((waited = 0; waited < 100; waited++)); do
      kill -0 "$pid" 2>/dev/null || break
      sleep 0.1
    done
    kill -KILL "$pid" 2>/dev/null || true
    wait "$pid" 2>/dev/null || true
  done
  SERVERS_PIDS=()
}
