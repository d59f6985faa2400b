#!/usr/bin/env bash
# Measures appends over HTTP beside gRPC, and many feeds; see usage below.
set -euo pipefail
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/common.sh
source "$here/common.sh"
# shellcheck source=SCRIPTDIR/../../node/interop/redis/install.sh
source "$CLUSTER_ROOT/node/interop/redis/install.sh"

usage() {
  cat <<'TEXT'
Usage: deploy/bench/http.sh [--nodes N] [--seconds N] [--feeds N] [appends] [feeds]

Measures the named parts, by default both, and prints tables as Markdown. deploy/bench/README.md has the method.

  --nodes N     the nodes of the cluster [3]
  --seconds N   the time of one round; feeds get three times as much [3]
  --feeds N     the number of feeds [1000]

Needs Node.js 26. Downloads Redis 8.8 for its redis-cli, and builds Millstream unless MILLSTREAM_NO_BUILD=1. The data is in TMPDIR, by
default /var/tmp. The default takes under two minutes.
TEXT
}

nodes=3 seconds=3 feeds=1000 parts=()
while (($# > 0)); do
  case $1 in
    --nodes | --seconds | --feeds)
      [[ ${2:-} =~ ^[1-9][0-9]{0,4}$ ]] || servers_fail "$1 needs a positive number" || exit 2
      printf -v "${1#--}" %s "$2"
      shift
      ;;
    appends) parts+=(appends) ;;
    feeds) parts+=(stream-feeds key-feeds) ;;
    -h | --help) usage && exit ;;
    *)
      servers_fail "unknown argument $1" || usage >&2
      exit 2
      ;;
  esac
  shift
done
((${#parts[@]} > 0)) || parts=(appends stream-feeds key-feeds)

create_servers_dir "${TMPDIR:-/var/tmp}"
servers_find_redis
require_node
cp "$here"/{http.mjs,meters.mjs,package.json} "$SERVERS_DIR"
(cd "$SERVERS_DIR" && npm install --silent --no-audit --no-fund)
ulimit -n "$(ulimit -Hn)"
export MILLSTREAM_HTTP_API=true
# Each part gets new nodes, because feeds would reuse the memory of an earlier part.
for part in "${parts[@]}"; do
  servers_start_nodes "$part" "$nodes"
  leader=$(leader_index)
  timeout $((30 * seconds + 120)) node "$SERVERS_DIR/http.mjs" "$part" "$seconds" "$feeds" \
    "http://$SERVERS_HOST:${SERVERS_CLIENT_PORTS[leader]}" "${SERVERS_NODE_PIDS[leader]}" "${SERVERS_NODE_PIDS[@]}"
  servers_stop
done
