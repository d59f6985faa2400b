#!/usr/bin/env bash
# Measures the pages of the console with 100,000 streams and 10 million entries, and what ten open consoles cost. Prints Markdown.
# Takes about two minutes. Downloads Redis 8.8 with micromamba for its tools, and builds Millstream unless MILLSTREAM_NO_BUILD=1.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../../client/interop/redis/differential/servers.sh
source "$here/../../client/interop/redis/differential/servers.sh"
(($# == 0)) || servers_fail "usage: deploy/bench/console.sh" || exit 2

SERVERS_DIR=$(mktemp -d)
trap 'servers_stop; rm -rf "$SERVERS_DIR"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

servers_find_redis
# The scrub reads all stored data at a fixed rate, and would hide the cost of the consoles.
export MILLSTREAM_SCRUB_BYTES=0
SERVERS_CONSOLES=1 servers_start_nodes nodes 3
for i in 0 1 2; do
  if [[ $(redis-cli -p "${SERVERS_RESP_PORTS[i]}" info replication) == *millstream_role:leader* ]]; then leader=$i; fi
done
timeout 1800 python3 -B -u "$here/console.py" "${SERVERS_RESP_PORTS[leader]}" "${SERVERS_CONSOLE_PORTS[leader]}" "${SERVERS_NODE_PIDS[leader]}"
